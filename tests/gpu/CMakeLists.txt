add_test(NAME cuda_driver_test
  COMMAND python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/driver_test.py $<TARGET_FILE:grapevine>)
set_tests_properties(cuda_driver_test PROPERTIES TIMEOUT 300 LABELS cuda
  ENVIRONMENT "PYTHONPATH=${PROJECT_SOURCE_DIR}/tests/python")
