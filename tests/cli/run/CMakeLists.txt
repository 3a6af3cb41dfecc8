grapevine_test(cli_run_test
  SOURCES local_operator_test.cc
  DEPS cli_run base_tls fmt::fmt)
