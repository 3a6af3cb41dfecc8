grapevine_library(worker_gossip
  SOURCES adaptive_timeout.cc donor.cc engine.cc exchange.cc finish.cc hand_over.cc joiner.cc link_fitter.cc
    gossip_counts.cc link_speed.cc pairing.cc parting.cc peer_sampler.cc round.cc exchange_limit.cc fresh_parts.cc
    tree_average.cc
  DEPS api base worker_wire absl::inlined_vector)
