grapevine_test(cli_faults_test
  SOURCES fault_injector_test.cc fault_plan_test.cc
  DEPS cli_faults fmt::fmt)
