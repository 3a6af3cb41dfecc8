grapevine_library(tests_reference_backend
  SOURCES batch_norm.cc conv2d.cc linear.cc memory.cc pool2d.cc reference_backend.cc shortcut.cc
  DEPS base worker_builtin_backend)
