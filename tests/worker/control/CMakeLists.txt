grapevine_test(worker_control_test SOURCES coordinator_host_test.cc relay.cc session_proof_test.cc session_test.cc topology_client_test.cc
  SLOW_CASES *.ASlowCoordinatorIsReachedAfterTwoQuickTries
  DEPS worker_control operator_grpc fmt::fmt)
