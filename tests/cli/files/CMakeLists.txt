grapevine_test(cli_files_test
  SOURCES checkpoint_header_test.cc job_file_test.cc object_name_test.cc private_write_test.cc report_test.cc
    run_deletion_test.cc run_folder_test.cc run_lock_test.cc run_record_test.cc run_recorder_test.cc
    run_request_test.cc stored_run_test.cc
  DEPS cli_files fmt::fmt)
if(TARGET cli_files_test)
  target_compile_definitions(cli_files_test PRIVATE OVERRIDE_CASES="${CMAKE_CURRENT_SOURCE_DIR}/override_cases.json")
endif()
