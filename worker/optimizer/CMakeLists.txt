grapevine_library(worker_optimizer SOURCES clip.cc schedule.cc sgd.cc DEPS base)
