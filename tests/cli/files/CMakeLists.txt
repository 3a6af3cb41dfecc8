grapevine_test(cli_files_test
  SOURCES job_file_test.cc report_test.cc run_folder_test.cc
  DEPS cli_files fmt::fmt)
