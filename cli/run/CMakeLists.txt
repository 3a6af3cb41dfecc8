# Compiles the job of `grapevine demo` in, from its only copy in examples/.
set(job ${PROJECT_SOURCE_DIR}/examples/digits.yaml)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${job})
file(READ ${job} text)
file(CONFIGURE OUTPUT ${PROJECT_BINARY_DIR}/cli/run/demo_job.inc CONTENT "R\"yaml(@text@)yaml\"\n" @ONLY)
set_source_files_properties(demo.cc PROPERTIES INCLUDE_DIRECTORIES ${PROJECT_BINARY_DIR})

grapevine_library(cli_run
  SOURCES demo.cc local_operator.cc resume.cc run.cc
  DEPS api base cli_console cli_faults cli_files cli_local cli_nodes_join cli_output cli_slurm operator_assembly
  PRIVATE_DEPS base_tls absl::strings fmt::fmt)
