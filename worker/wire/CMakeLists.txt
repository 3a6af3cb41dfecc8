grapevine_library(worker_wire
  SOURCES average.cc delta.cc message.cc
  DEPS api absl::inlined_vector absl::status absl::statusor
  PRIVATE_DEPS base fmt::fmt PkgConfig::ISAL)
