grapevine_library(worker_driver
  SOURCES chunk_mixer.cc driver.cc pacer.cc peer_log.cc state_driver.cc tree_driver.cc
  DEPS base worker_gossip worker_links worker_store worker_transport worker_wire)
