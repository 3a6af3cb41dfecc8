grapevine_test(paper_test SINGLE_THREADED SOURCES averaging_test.cc DEPS operator_graph fmt::fmt)
grapevine_test(paper_gossip_test SINGLE_THREADED
  SOURCES all_reduce_test.cc bipartite_deadlock_test.cc simulated_time_test.cc
  DEPS simulation_gossip_world simulation_job_world worker_builtin_optimizer)

if(GRAPEVINE_GRPC AND NOT GRAPEVINE_SANITIZE)  # worker_assembly links gRPC
  add_executable(simulate simulate.cc)
  target_link_libraries(simulate PRIVATE grapevine_flags operator_training_job simulation_imitated_worker
    simulation_job_world worker_assembly worker_builtin_backend_onednn worker_builtin_train fmt::fmt)
  add_test(NAME paper_tables COMMAND python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/tables.py
    --simulate $<TARGET_FILE:simulate> --seeds 1 --epochs 1)
  set_tests_properties(paper_tables PROPERTIES PROCESSORS 2 LABELS slow
    PASS_REGULAR_EXPRESSION "Speed-up of 16.* D-PSGD . [0-9]")
endif()
