grapevine_test(worker_checkpoint_test SOURCES checkpoint_test.cc finite_check_test.cc frozen_files_test.cc
    retention_test.cc safetensors_test.cc volume_test.cc
  DEPS worker_checkpoint nlohmann_json::nlohmann_json fmt::fmt)
