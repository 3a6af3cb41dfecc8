grapevine_test(operator_kube_test SINGLE_THREADED
  SOURCES credentials_test.cc json_text_test.cc kubeconfig_test.cc list_decoder_test.cc proxy_test.cc watch_decoder_test.cc
  DEPS operator_kube absl::strings fmt::fmt)
if(NOT GRAPEVINE_SANITIZE MATCHES "thread")  # it cannot see into cpprestsdk
  grapevine_test(operator_kube_client_test
    SOURCES client_troubles_test.cc http_api_client_test.cc https_test.cc scripted_server.cc
    SLOW_CASES *.AQuietWatchIsNotGivenUpOnAsACallIs
    DEPS operator_kube base_tls OpenSSL::SSL fmt::fmt)
endif()
grapevine_cluster_test(operator_kube_server_test SOURCES real_server_test.cc DEPS operator_kube fmt::fmt)
