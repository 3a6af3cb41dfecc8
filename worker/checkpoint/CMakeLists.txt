grapevine_library(worker_checkpoint
  SOURCES checkpoint.cc checksums.cc file.cc finite_check.cc frozen_files.cc model_export.cc
    retention.cc safetensors.cc tensor_file.cc
  DEPS worker_store api base absl::status absl::statusor
  PRIVATE_DEPS worker_train worker_wire fmt::fmt nlohmann_json::nlohmann_json PkgConfig::ISAL)
