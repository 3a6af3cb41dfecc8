grapevine_library(worker_checkpoint
  SOURCES checkpoint.cc retention.cc safetensors.cc
  DEPS worker_store api base absl::status absl::statusor
  PRIVATE_DEPS fmt::fmt nlohmann_json::nlohmann_json)
