grapevine_library(operator_machines
  SOURCES fingerprints.cc fleet.cc invitation.cc pod_mirror.cc slurm.cc
  DEPS api api_machine base operator_controller
  PRIVATE_DEPS base_tls absl::strings fmt::fmt)
