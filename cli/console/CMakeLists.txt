find_package(Curses REQUIRED)

grapevine_library(cli_console
  SOURCES display.cc run_session.cc run_view.cc stop_notice.cc summary.cc terminal.cc
  DEPS api base cli_faults cli_files cli_output operator_coordinator operator_training_job
  PRIVATE_DEPS absl::strings fmt::fmt ${CURSES_LIBRARIES})
