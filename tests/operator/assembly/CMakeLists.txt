grapevine_test(operator_assembly_test
  SOURCES exec_plugin_test.cc
  DEPS operator_assembly base_tls fmt::fmt)
