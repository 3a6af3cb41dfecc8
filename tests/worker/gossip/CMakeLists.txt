grapevine_test(worker_gossip_test SINGLE_THREADED
  SOURCES adaptive_timeout_test.cc donor_test.cc engine_test.cc exchange_test.cc finish_test.cc hand_over_test.cc joiner_test.cc
    link_fitter_test.cc link_speed_test.cc pairing_test.cc peer_sampler_test.cc round_test.cc
    edit_order_test.cc exchange_limit_test.cc fresh_parts_test.cc parting_test.cc
    gossip_counts_test.cc tree_average_test.cc
  DEPS worker_gossip fmt::fmt)
