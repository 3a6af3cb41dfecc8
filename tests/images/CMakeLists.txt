# `./dev images` runs images_test.py, and `./dev release` runs dist_test.py.
if(NOT GRAPEVINE_SANITIZE)  # nothing compiled is run
  add_test(NAME release_test COMMAND python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/release_test.py)
  set_tests_properties(release_test PROPERTIES TIMEOUT 120)
endif()
