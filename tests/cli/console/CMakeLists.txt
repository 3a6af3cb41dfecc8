grapevine_test(cli_console_test SINGLE_THREADED
  SOURCES run_session_test.cc run_view_test.cc stop_notice_test.cc summary_test.cc
  DEPS cli_console fmt::fmt)
