grapevine_library(operator_progress
  SOURCES intervals.cc ledger.cc
  DEPS base api absl::status absl::statusor
  PRIVATE_DEPS fmt::fmt)
