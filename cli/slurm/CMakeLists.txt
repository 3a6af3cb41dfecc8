grapevine_library(cli_slurm
  SOURCES requeued_run.cc scontrol.cc task.cc
  DEPS cli_files cli_local cli_output
  PRIVATE_DEPS api base base_tls absl::strings fmt::fmt)
