set_source_files_properties(authority_record_test.cc PROPERTIES
  COMPILE_DEFINITIONS "GRAPEVINE_SOURCE_ROOT=\"${PROJECT_SOURCE_DIR}\"")
grapevine_test(operator_authority_test
  SOURCES admission_test.cc authority_record_test.cc authority_test.cc token_reviewer_test.cc token_review_test.cc
  DEPS operator_authority cli_local absl::strings)
