grapevine_compile_quickly()

add_executable(imitated-script imitated_script.cc streamed_worker.cc)
target_link_libraries(imitated-script PRIVATE simulation_imitated_worker api_grpc base base_tls base_tls_link
  gRPC::grpc++)

add_library(preloaded-volume MODULE preloaded_volume.cc)
target_link_libraries(preloaded-volume PRIVATE tests_failing_volume)

grapevine_test(programs_run_test SOURCES run_output_test.cc run_process.cc run_stop_test.cc run_test.cc
    run_token_test.cc run_volume_test.cc
  DEPS base fmt::fmt nlohmann_json::nlohmann_json PNG::PNG
  SLOW_CASES Run.WithApsgd* Run.WithDpsgd* Run.WithAllReduce* Run.LearnsAsWithOneWorker* Run.GoesOnWhileWorkersJoin*
    Run.InterruptOnce* Run.FewExchangesAreTorn RunStop.CtrlZ* RunToken.AReplacement*
  LABELS processes TIMEOUT 300)
target_compile_definitions(programs_run_test PRIVATE GRAPEVINE_SOURCE_DIR="${PROJECT_SOURCE_DIR}"
  GRAPEVINE_BINARY="$<TARGET_FILE:grapevine>" GRAPEVINE_IMITATED_SCRIPT="$<TARGET_FILE:imitated-script>"
  GRAPEVINE_PRELOADED_VOLUME="$<TARGET_FILE:preloaded-volume>" GRAPEVINE_VERSION="${PROJECT_VERSION}")
add_dependencies(programs_run_test grapevine grapevine-worker imitated-script preloaded-volume)

add_test(NAME programs_stored_runs_test
  COMMAND python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/stored_runs_test.py $<TARGET_FILE:grapevine>)
set_tests_properties(programs_stored_runs_test PROPERTIES LABELS processes TIMEOUT 600)

grapevine_test(programs_worker_test SOURCES worker_exit_test.cc
  DEPS operator_grpc fmt::fmt nlohmann_json::nlohmann_json LABELS processes)
target_compile_definitions(programs_worker_test PRIVATE
  GRAPEVINE_WORKER_BINARY="$<TARGET_FILE:grapevine-worker>")
add_dependencies(programs_worker_test grapevine-worker)

if(NOT GRAPEVINE_SANITIZE)  # workers would train for minutes, and lives take longer than one waits for them
  grapevine_cluster_test(programs_cluster_test SOURCES cluster_fixture.cc cluster_life_test.cc cluster_test.cc operator_process.cc
      pod_token.cc streamed_worker.cc unhealthy_worker_test.cc
    DEPS api api_grpc base_tls_link operator_kube cli_local operator_training_job simulation_imitated_worker fmt::fmt
      gRPC::grpc++)

  # Not run for every change: how far its jobs train while the leader changes depends on the machine's speed.
  grapevine_cluster_test(programs_takeover_test SOURCES cluster_fixture.cc operator_process.cc pod_token.cc records.cc
      takeover_test.cc
    DEPS api operator_kube cli_local operator_training_job absl::strings fmt::fmt)

  grapevine_cluster_test(programs_chart_test SOURCES chart_install_test.cc operator_process.cc pod_token.cc
    DEPS tests_chart operator_kube cli_local fmt::fmt)

  grapevine_cluster_test(programs_security_test SOURCES cluster_fixture.cc operator_process.cc pod_token.cc security_test.cc
    DEPS api api_grpc base_tls base_tls_link operator_kube cli_local
      worker_transport_grpc absl::strings fmt::fmt gRPC::grpc++)

  # Alone: a scheduler would give nodes to the pods of others too.
  grapevine_cluster_test(programs_room_test SOURCES cluster_fixture.cc operator_process.cc pod_token.cc room_test.cc
      placement_test.cc
    DEPS api operator_kube cli_local operator_training_job fmt::fmt)

  foreach(name cluster takeover chart security room)
    target_compile_definitions(programs_${name}_test PRIVATE GRAPEVINE_BINARY="$<TARGET_FILE:grapevine>"
      GRAPEVINE_WORKER_BINARY="$<TARGET_FILE:grapevine-worker>")
    add_dependencies(programs_${name}_test grapevine grapevine-worker)
  endforeach()

  grapevine_cluster_test(programs_api_faults_test SOURCES api_faults_test.cc job_life.cc records.cc streamed_worker.cc
    DEPS tests_api_proxy simulation_imitated_worker operator_assembly api_grpc operator_kube fmt::fmt gRPC::grpc++)
endif()
