grapevine_library(worker_transport_grpc
  SOURCES completions.cc frame_bytes.cc grpc_link.cc grpc_transport.cc hello.cc peer_stream.cc stream_settings.cc
  DEPS worker_transport base base_grpc_listener base_tls_link absl::status absl::statusor
  PRIVATE_DEPS api base_tls worker_wire gRPC::grpc++ fmt::fmt)
