grapevine_library(worker_builtin_optimizer SOURCES clip.cc schedule.cc sgd.cc DEPS base)
