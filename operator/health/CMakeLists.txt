grapevine_library(operator_health
  SOURCES health_server.cc
  DEPS absl::status absl::statusor
  PRIVATE_DEPS base fmt::fmt)
