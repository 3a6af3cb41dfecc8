grapevine_library(cli_local
  SOURCES api_server.cc gpus.cc label_selector.cc pod_process.cc process_kubelet.cc this_machine.cc
    visible_gpus.cc
  DEPS api base operator_controller
  PRIVATE_DEPS fmt::fmt)
