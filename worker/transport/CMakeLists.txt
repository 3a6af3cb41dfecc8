grapevine_library(worker_transport
  SOURCES connection.cc fragments.cc frame_stream.cc text_frame.cc tls_session.cc
  DEPS base worker_wire
  PRIVATE_DEPS base_tls absl::strings fmt::fmt OpenSSL::SSL OpenSSL::Crypto)
if(GRAPEVINE_GRPC)
  add_subdirectory(grpc)
endif()
