grapevine_library(simulation_transport SOURCES in_process_transport.cc DEPS worker_transport PRIVATE_DEPS fmt::fmt)

add_library(simulation_gossip_world STATIC gossip_world.cc)
target_link_libraries(simulation_gossip_world PUBLIC worker_driver PRIVATE fmt::fmt)
grapevine_test(simulation_gossip_test SINGLE_THREADED SOURCES gossip_world_test.cc hand_overs_test.cc thin_links_test.cc
  DEPS simulation_gossip_world)
grapevine_test(simulation_long_exchanges_test SINGLE_THREADED SOURCES long_exchanges_test.cc
  DEPS simulation_gossip_world)
grapevine_test(simulation_mixing_threads_test SOURCES mixing_threads_test.cc DEPS simulation_gossip_world)

add_library(simulation_learning STATIC script_learning.cc student.cc)
target_link_libraries(simulation_learning PUBLIC worker_script PRIVATE simulation_gossip_world)
grapevine_test(simulation_learning_test SINGLE_THREADED SOURCES script_learning_test.cc DEPS simulation_learning)

add_library(simulation_job_world STATIC job_world.cc)
target_link_libraries(simulation_job_world PUBLIC operator_graph worker_driver worker_store worker_transport)
grapevine_test(simulation_job_test SINGLE_THREADED SOURCES job_world_test.cc DEPS simulation_job_world)

if(GRAPEVINE_GRPC)  # the worker's session is in the folder that links it
  grapevine_test(simulation_takeover_test SOURCES takeover_world.cc takeover_world_test.cc
    DEPS cli_local operator_training_job worker_control fmt::fmt)
endif()

add_library(simulation_imitated_worker STATIC imitated_worker.cc in_process_worker.cc)
target_link_libraries(simulation_imitated_worker PUBLIC grapevine_flags operator_coordinator)

add_library(simulation_operator_world STATIC operator_world.cc scripted_cluster.cc simulated_api.cc
  simulated_operator.cc)
target_link_libraries(simulation_operator_world PUBLIC simulation_imitated_worker cli_local operator_training_job
  PRIVATE fmt::fmt)
grapevine_test(simulation_operator_test SOURCES operator_world_test.cc DEPS simulation_operator_world TIMEOUT 300)
