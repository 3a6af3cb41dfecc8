set_source_files_properties(http_api_client.cc PROPERTIES
  COMPILE_DEFINITIONS "GRAPEVINE_VERSION=\"${PROJECT_VERSION}\"")
# This check would report the library's objects of hidden types as errors, which they are not.
if(GRAPEVINE_SANITIZE MATCHES "undefined")
  set_source_files_properties(https.cc PROPERTIES COMPILE_OPTIONS -fno-sanitize=vptr)
endif()
# In C++23, clang rejects a unique_ptr to an incomplete type in the library's json.h.
if(CMAKE_CXX_COMPILER_ID MATCHES "Clang")
  set_property(SOURCE https.cc APPEND PROPERTY COMPILE_OPTIONS -std=c++20)
endif()
grapevine_library(operator_kube
  SOURCES credentials.cc http_api_client.cc https.cc json_text.cc kubeconfig.cc list_decoder.cc proxy.cc watch_decoder.cc
  DEPS api base operator_controller absl::status absl::statusor nlohmann_json::nlohmann_json
  PRIVATE_DEPS cpprestsdk::cpprest OpenSSL::SSL OpenSSL::Crypto Boost::system absl::strings fmt::fmt)
# The library's macro U breaks headers of other libraries.
target_compile_definitions(operator_kube PRIVATE _TURN_OFF_PLATFORM_STRING)
# g++ sees an overflow in the library's stream buffers where there is none.
target_compile_options(operator_kube PRIVATE $<$<CXX_COMPILER_ID:GNU>:-Wno-stringop-overflow>)
