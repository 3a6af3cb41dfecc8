grapevine_test(cli_slurm_test
  SOURCES requeued_run_test.cc scontrol_test.cc task_test.cc
  DEPS cli_slurm)
