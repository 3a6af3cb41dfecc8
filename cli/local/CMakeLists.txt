grapevine_library(cli_local
  SOURCES api_server.cc gpus.cc host.cc pod_output.cc pod_process.cc
    private_file.cc probe_port.cc process_kubelet.cc stop_signals.cc visible_gpus.cc
  DEPS api base cli_output operator_controller
  PRIVATE_DEPS Boost::headers fmt::fmt)
