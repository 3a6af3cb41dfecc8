grapevine_library(cli_faults
  SOURCES fault_injector.cc fault_plan.cc
  DEPS base
  PRIVATE_DEPS absl::strings fmt::fmt)
