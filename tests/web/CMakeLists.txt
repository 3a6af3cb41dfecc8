grapevine_compile_quickly()

add_executable(simulated-job simulated_job.cc)
target_link_libraries(simulated-job PRIVATE grapevine_flags operator_graph operator_web fmt::fmt)

# With the Python of `./dev tools python`, which drives the browser. Skipped without it or without Chromium.
set(variables GRAPEVINE_PROGRAMS=${PROJECT_BINARY_DIR} GRAPEVINE_SIMULATED_JOB=$<TARGET_FILE:simulated-job>
  GRAPEVINE_KUBERNETES=${GRAPEVINE_KUBERNETES} PYTHONPATH=${PROJECT_SOURCE_DIR}/tests/python)
foreach(name page_test page_run_test page_cluster_test)
  add_test(NAME ${name}
    COMMAND python3 -B ${PROJECT_SOURCE_DIR}/tests/python/in_environment.py "${GRAPEVINE_PYTHON}" playwright
      ${CMAKE_CURRENT_SOURCE_DIR}/${name}.py
    WORKING_DIRECTORY ${PROJECT_SOURCE_DIR})
  set_tests_properties(${name} PROPERTIES TIMEOUT 600 SKIP_RETURN_CODE 77 LABELS "processes;slow" PROCESSORS 2
    ENVIRONMENT "${variables}")
endforeach()
