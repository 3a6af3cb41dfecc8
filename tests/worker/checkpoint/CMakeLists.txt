grapevine_test(worker_checkpoint_test SOURCES checkpoint_test.cc event_file_test.cc finite_check_test.cc
    frozen_files_test.cc model_export_test.cc retention_test.cc safetensors_test.cc tensor_file_test.cc volume_test.cc
  DEPS worker_checkpoint nlohmann_json::nlohmann_json fmt::fmt)

# Without sanitizers, since it is also preloaded into other programs.
add_library(tests_failing_volume OBJECT failing_volume.cc)
target_include_directories(tests_failing_volume PUBLIC ${PROJECT_SOURCE_DIR})
target_link_libraries(tests_failing_volume PUBLIC ${CMAKE_DL_LIBS})

# A program of its own, since it replaces functions of the C library.
grapevine_test(worker_checkpoint_faults_test SINGLE_THREADED SOURCES volume_faults_test.cc
  DEPS worker_checkpoint tests_failing_volume fmt::fmt)
