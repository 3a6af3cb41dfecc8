grapevine_test(worker_transport_test
  SOURCES connection_test.cc fragments_test.cc frame_stream_test.cc tls_session_test.cc
  DEPS api base_tls worker_wire worker_transport absl::status fmt::fmt)
if(GRAPEVINE_GRPC)
  add_subdirectory(grpc)
endif()
