grapevine_test(cli_run_test
  SOURCES failed_start_test.cc local_operator_test.cc
  DEPS cli_run base_tls fmt::fmt)
