grapevine_library(cli_files
  SOURCES checkpoint_header.cc job_file.cc object_name.cc private_write.cc report.cc run_deletion.cc run_folder.cc
    run_lock.cc run_record.cc run_recorder.cc run_request.cc stored_run.cc
  DEPS api base operator_coordinator
  PRIVATE_DEPS base_tls absl::strings fmt::fmt)
