# Boost.Beast compiles slowly, so it stays out of the unity build and is optimised less. g++ warns that
# ThreadSanitizer ignores Asio's fences, which a server with one thread does not need.
set_source_files_properties(http_server.cc PROPERTIES
  COMPILE_OPTIONS "-O1;$<$<CXX_COMPILER_ID:GNU>:-Wno-tsan>" SKIP_PRECOMPILE_HEADERS ON)
grapevine_library(base
  SOURCES child_process.cc http_server.cc last_message.cc log.cc open_files.cc printable.cc process_tree.cc
    resource_limits.cc run_to_end.cc shared_mapping.cc supervisor.cc tcp_address.cc text_file.cc thread_pool.cc
  DEPS absl::core_headers absl::status absl::statusor absl::synchronization fmt::fmt Threads::Threads
  PRIVATE_DEPS absl::strings absl::time Boost::headers nlohmann_json::nlohmann_json spdlog::spdlog)
# A target of its own, so that only programs that serve metrics link prometheus-cpp.
grapevine_library(base_metrics
  SOURCES metrics_exposer.cc
  DEPS absl::statusor prometheus-cpp::core
  PRIVATE_DEPS base fmt::fmt)
# Keys, certificates and encrypted links.
grapevine_library(base_tls
  SOURCES certificate.cc openssl_cleanup.cc pem.cc secret.cc
  DEPS absl::status absl::statusor
  PRIVATE_DEPS fmt::fmt OpenSSL::Crypto)
if(GRAPEVINE_GRPC)
  # Private, although its header uses gRPC's types: linking gRPC adds -pthread, and targets with that flag cannot use
  # the precompiled headers.
  grapevine_library(base_tls_link SOURCES tls_link.cc PRIVATE_DEPS gRPC::grpc++)
  grapevine_library(base_grpc_listener
    SOURCES grpc_listener.cc
    DEPS base absl::statusor
    PRIVATE_DEPS gRPC::grpc++)
endif()
