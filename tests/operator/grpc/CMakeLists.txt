grapevine_test(operator_grpc_test SOURCES topology_service_test.cc
  DEPS operator_grpc api api_grpc base_tls base_tls_link fmt::fmt gRPC::grpc++)
