grapevine_test(cli_slurm_test
  SOURCES requeued_run_test.cc scontrol_test.cc task_test.cc
  DEPS cli_slurm)
grapevine_test(cli_slurm_modes_test SINGLE_THREADED SOURCES requeue_key_test.cc
  DEPS cli_slurm tests_failing_volume)
