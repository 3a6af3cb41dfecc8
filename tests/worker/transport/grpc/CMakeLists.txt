grapevine_test(worker_transport_grpc_test
  SOURCES apart_test.cc frame_bytes_test.cc grpc_transport_test.cc hello_test.cc moving_frames_test.cc
          tls_test.cc
  SLOW_CASES *.PeersTakeNoThreads
  DEPS worker_transport_grpc worker_gossip worker_driver worker_links worker_store api base_tls
       base_tls_link fmt::fmt gRPC::grpc++)
