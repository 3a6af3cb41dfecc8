grapevine_library(worker_links
  SOURCES host_link.cc links.cc shared_memory.cc
  DEPS base worker_gossip worker_store worker_transport worker_wire
  PRIVATE_DEPS fmt::fmt)
