find_package(Curses REQUIRED)

grapevine_library(operator_console
  SOURCES display.cc faults.cc job_file.cc report.cc run_folder.cc run_session.cc script.cc terminal.cc run_view.cc
  DEPS api base operator_topology
  PRIVATE_DEPS absl::strings fmt::fmt ${CURSES_LIBRARIES})
