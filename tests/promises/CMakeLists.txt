if(NOT GRAPEVINE_SANITIZE)  # nothing compiled is looked at but texts
  add_test(NAME promises_schemas_test COMMAND python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/schemas_test.py)
  if(GRAPEVINE_GRPC)
    add_test(NAME promises_test
      COMMAND python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/promises_test.py $<TARGET_FILE_DIR:grapevine>)
  endif()
endif()
