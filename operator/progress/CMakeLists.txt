grapevine_library(operator_progress
  SOURCES continuation.cc intervals.cc ledger.cc pace.cc shares.cc
  DEPS base api absl::status absl::statusor
  PRIVATE_DEPS fmt::fmt)
