if(NOT GRAPEVINE_SANITIZE)  # nothing compiled is run
  add_test(NAME dev_test COMMAND python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/dev_test.py)
  set_tests_properties(dev_test PROPERTIES TIMEOUT 120)
endif()
