grapevine_library(worker_builtin_backend SOURCES output_shapes.cc
  DEPS base absl::status absl::statusor fmt::fmt)
add_subdirectory(onednn)
add_subdirectory(cuda)
