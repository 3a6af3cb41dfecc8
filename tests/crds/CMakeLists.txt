set_source_files_properties(crd_text_test.cc PROPERTIES
  COMPILE_DEFINITIONS "GRAPEVINE_SOURCE_ROOT=\"${PROJECT_SOURCE_DIR}\"")
grapevine_test(crds_test SINGLE_THREADED LABELS tree SOURCES crd_text_test.cc DEPS api)
grapevine_cluster_test(crds_cluster_test
  SOURCES communication_graph_crd_test.cc training_job_crd_test.cc training_job_rules_test.cc
  DEPS api)
