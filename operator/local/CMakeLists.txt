grapevine_library(operator_local
  SOURCES api_server.cc child_process.cc gpus.cc label_selector.cc output_lines.cc pod_process.cc
          process_kubelet.cc process_tree.cc run_to_end.cc this_machine.cc visible_gpus.cc
  DEPS operator_api operator_base operator_controller
  PRIVATE_DEPS fmt::fmt)
