grapevine_test(api_test SINGLE_THREADED
  SOURCES batch_range_test.cc checkpoint_file_test.cc communication_graph_test.cc decimal_test.cc field_path_test.cc field_reader_test.cc
          object_fields_test.cc object_meta_test.cc pod_template_test.cc training_job_test.cc validation_test.cc
          worker_group_test.cc yaml_test.cc
  DEPS api)
