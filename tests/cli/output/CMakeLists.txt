grapevine_test(cli_output_test
  SOURCES message_format_test.cc messages_test.cc progress_line_test.cc
  DEPS cli_output)
