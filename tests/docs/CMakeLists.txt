if(NOT GRAPEVINE_SANITIZE)  # nothing compiled is looked at but texts
  add_test(NAME docs_test COMMAND python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/docs_test.py)
  set_tests_properties(docs_test PROPERTIES LABELS tree)
  if(GRAPEVINE_GRPC)
    add_test(NAME docs_cli_test
      COMMAND python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/cli_test.py $<TARGET_FILE_DIR:grapevine>)
  endif()
endif()
