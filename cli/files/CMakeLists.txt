grapevine_library(cli_files
  SOURCES job_file.cc object_name.cc report.cc run_folder.cc run_lock.cc
  DEPS api operator_coordinator
  PRIVATE_DEPS base absl::strings fmt::fmt)
