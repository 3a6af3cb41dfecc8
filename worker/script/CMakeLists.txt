grapevine_library(worker_script
  SOURCES background_pass.cc exchange_plan.cc exchange_planner.cc idle_cores.cc mapped_file.cc merge.cc extrapolation.cc
    script_activity.cc script_batches.cc script_link.cc script_model.cc script_notices.cc script_states.cc
    script_trainer.cc script_exchange.cc hand_over_state.cc message_fields.cc rounded_merge.cc update_meter.cc
    script_store.cc initial_weights.cc chief_news.cc logged_numbers.cc
  DEPS api worker_driver worker_gossip worker_train worker_store base worker_wire
  PRIVATE_DEPS fmt::fmt nlohmann_json::nlohmann_json)
