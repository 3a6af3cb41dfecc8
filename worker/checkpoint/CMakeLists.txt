grapevine_protocol(event.proto worker_checkpoint_proto)

grapevine_library(worker_checkpoint
  SOURCES checkpoint.cc checksums.cc event_file.cc file.cc finite_check.cc frozen_files.cc model_export.cc
    retention.cc safetensors.cc tensor_file.cc
  DEPS worker_store api api_proto base absl::status absl::statusor
  PRIVATE_DEPS worker_checkpoint_proto worker_train worker_wire fmt::fmt nlohmann_json::nlohmann_json PkgConfig::ISAL)
