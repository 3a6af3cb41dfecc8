grapevine_compile_quickly()

# Under ThreadSanitizer, protobuf's header makes a map larger than the installed library has it, and its first use
# crashes. A header of the same name hides the sanitizer from it.
if(GRAPEVINE_SANITIZE MATCHES "thread")
  set(protobuf_headers ${PROJECT_BINARY_DIR}/protobuf)
  file(CONFIGURE OUTPUT ${protobuf_headers}/google/protobuf/map_field.h CONTENT [[
#pragma push_macro("__SANITIZE_THREAD__")
#undef __SANITIZE_THREAD__
#include_next <google/protobuf/map_field.h>
#pragma pop_macro("__SANITIZE_THREAD__")
]])
endif()

# Makes the library `messages` of a .proto file, and the library `service` where there is gRPC.
function(grapevine_protocol file messages service)
  add_library(${messages} STATIC ${file})
  target_link_libraries(${messages} PUBLIC protobuf::libprotobuf)
  target_include_directories(${messages} SYSTEM PUBLIC ${PROJECT_BINARY_DIR} ${protobuf_headers})
  protobuf_generate(TARGET ${messages} LANGUAGE cpp IMPORT_DIRS ${PROJECT_SOURCE_DIR}
    PROTOC_OUT_DIR ${CMAKE_CURRENT_BINARY_DIR})
  if(GRAPEVINE_GRPC)
    add_library(${service} STATIC ${file})
    target_link_libraries(${service} PUBLIC ${messages} gRPC::grpc++)
    protobuf_generate(TARGET ${service} LANGUAGE grpc IMPORT_DIRS ${PROJECT_SOURCE_DIR}
      PROTOC_OUT_DIR ${CMAKE_CURRENT_BINARY_DIR} GENERATE_EXTENSIONS .grpc.pb.h .grpc.pb.cc
      PLUGIN "protoc-gen-grpc=$<TARGET_FILE:gRPC::grpc_cpp_plugin>")
  endif()
endfunction()

grapevine_protocol(topology.proto api_proto api_grpc)
grapevine_protocol(machine.proto api_machine api_machine_grpc)

grapevine_library(api
  SOURCES checkpoint_file.cc communication_graph.cc decimal.cc field_reader.cc object_fields.cc object_meta.cc pod_template.cc training_job.cc validation.cc versions.cc worker_group.cc yaml.cc
  DEPS absl::status absl::statusor nlohmann_json::nlohmann_json
  PRIVATE_DEPS base fmt::fmt yaml-cpp)
