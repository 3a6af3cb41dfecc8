grapevine_test(worker_links_test
  SOURCES host_link_test.cc links_test.cc shared_memory_test.cc
  DEPS tests_link_conformance worker_links worker_store simulation_transport)
