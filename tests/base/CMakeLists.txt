grapevine_test(base_test
  SOURCES backoff_test.cc certificate_test.cc check_test.cc child_process_test.cc clock_test.cc deadlock_search_test.cc
    http_server_test.cc inbox_test.cc last_message_test.cc log_test.cc mutex_test.cc open_files_test.cc
    openssl_cleanup_test.cc printable_test.cc process_tree_test.cc resource_limits_test.cc secret_test.cc
    shared_mapping_test.cc supervisor_test.cc tcp_address_test.cc text_file_test.cc text_test.cc thread_pool_test.cc
    volume_read_test.cc
  DEPS base base_tls OpenSSL::Crypto spdlog::spdlog)
