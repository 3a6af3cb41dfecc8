grapevine_library(cli_output
  SOURCES message_format.cc progress_line.cc
  DEPS fmt::fmt)
