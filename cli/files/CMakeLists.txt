grapevine_library(cli_files
  SOURCES job_file.cc report.cc run_folder.cc
  DEPS api base operator_coordinator
  PRIVATE_DEPS absl::strings fmt::fmt)
