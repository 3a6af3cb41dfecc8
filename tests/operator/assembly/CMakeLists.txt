grapevine_test(operator_assembly_test SOURCES exec_plugin_test.cc joined_run_test.cc local_operator_test.cc
  DEPS operator_assembly base_tls fmt::fmt)
target_compile_definitions(operator_assembly_test PRIVATE GRAPEVINE_VERSION="${PROJECT_VERSION}")
