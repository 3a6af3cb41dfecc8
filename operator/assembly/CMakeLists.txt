# Compiles the job of `grapevine demo` in, from its only copy in examples/.
set(job ${PROJECT_SOURCE_DIR}/examples/digits.yaml)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${job})
file(READ ${job} text)
file(CONFIGURE OUTPUT ${PROJECT_BINARY_DIR}/operator/assembly/demo_job.inc CONTENT "R\"yaml(@text@)yaml\"\n" @ONLY)
set_source_files_properties(door.cc joined_run.cc PROPERTIES
  COMPILE_DEFINITIONS GRAPEVINE_VERSION="${PROJECT_VERSION}")
set_source_files_properties(demo.cc PROPERTIES INCLUDE_DIRECTORIES ${PROJECT_BINARY_DIR})

grapevine_library(operator_assembly
  SOURCES cluster_operator.cc demo.cc door.cc exec_plugin.cc job_engine.cc join.cc joined_run.cc local_operator.cc
          operate.cc pod_setup.cc run.cc wait.cc
  DEPS operator_authority operator_console operator_controller operator_grpc operator_health operator_kube operator_local
       operator_machines operator_metrics operator_page operator_topology
       operator_training_job api base base_tls_link
  PRIVATE_DEPS base_tls absl::strings fmt::fmt)
