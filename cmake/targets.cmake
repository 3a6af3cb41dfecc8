# Each folder is one target. It links exactly the folders that it includes; tests/tidy checks that.

set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)
set(CMAKE_POSITION_INDEPENDENT_CODE ON)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)

# The programs need the libraries of the GCC that is on PATH, which may be newer than the system's. clang uses its
# standard library too.
function(grapevine_gcc_file name path)
  execute_process(COMMAND g++ -print-file-name=${name} OUTPUT_VARIABLE found OUTPUT_STRIP_TRAILING_WHITESPACE
    COMMAND_ERROR_IS_FATAL ANY)
  file(REAL_PATH ${found} found)
  set(${path} ${found} PARENT_SCOPE)
endfunction()
foreach(library libgcc_s.so.1 libgomp.so.1 libstdc++.so.6)
  grapevine_gcc_file(${library} path)
  install(FILES ${path} RENAME ${library} DESTINATION lib COMPONENT libraries)  # for a Python wheel
endforeach()
cmake_path(GET path PARENT_PATH CMAKE_BUILD_RPATH)
if(CMAKE_CXX_COMPILER_ID MATCHES "Clang")
  grapevine_gcc_file(crtbegin.o path)
  cmake_path(GET path PARENT_PATH path)
  string(APPEND CMAKE_CXX_FLAGS " --gcc-install-dir=${path}")
  add_link_options(-L${CMAKE_BUILD_RPATH})
elseif(CMAKE_CXX_COMPILER_VERSION VERSION_LESS 16)
  message(FATAL_ERROR "GCC ${CMAKE_CXX_COMPILER_VERSION} is too old, 16 is needed")
endif()

add_library(grapevine_flags INTERFACE)
target_include_directories(grapevine_flags INTERFACE ${PROJECT_SOURCE_DIR})
target_compile_options(grapevine_flags INTERFACE -Wall -Wextra -Wno-missing-field-initializers)
if(GRAPEVINE_JOINED) # g++ warns of anonymous namespaces in included sources
  target_compile_options(grapevine_flags INTERFACE $<$<CXX_COMPILER_ID:GNU>:-Wno-subobject-linkage>)
endif()
if(CMAKE_CXX_COMPILER_ID MATCHES "Clang")
  # -Wno-pass-failed: sanitizers keep some loops from being vectorised. The other two disabled warnings are about
  # Debian's Abseil and Boost, which are older than C++23.
  target_compile_options(grapevine_flags INTERFACE -Werror -Wthread-safety -Wno-pass-failed
    -Wno-cpp -Wno-deprecated-declarations
    "SHELL:-Xclang -fno-pch-timestamp")
else()
  # The ggc parameters make g++ collect garbage less often: that saves a twelfth of the time and costs a twentieth more
  # memory. The disabled warnings are about Debian's Abseil and cpprestsdk, and about lookups whose key is a temporary
  # string.
  target_compile_options(grapevine_flags INTERFACE -fpch-preprocess
    "SHELL:--param ggc-min-expand=10000" "SHELL:--param ggc-min-heapsize=2000000"
    -Wno-cpp -Wno-array-bounds -Wno-dangling-reference)
endif()
if(GRAPEVINE_SANITIZE)
  target_compile_options(grapevine_flags INTERFACE
    -fsanitize=${GRAPEVINE_SANITIZE} -fno-omit-frame-pointer -fno-sanitize-recover=all)
  target_link_options(grapevine_flags INTERFACE -fsanitize=${GRAPEVINE_SANITIZE})
endif()

# A precompiled header holds the slowest common includes. Outside the tests only g++ uses it, so that a missing
# #include is an error when ./dev lint parses each source by itself with clang.
# Sources with their own flags cannot use it, and read the headers without a warning.
set(CMAKE_PCH_WARN_INVALID OFF)
set(GRAPEVINE_PRELUDE <absl/status/statusor.h> <fmt/format.h> <nlohmann/json.hpp>)
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  file(WRITE ${PROJECT_BINARY_DIR}/prelude.cc "")
  add_library(grapevine_prelude OBJECT ${PROJECT_BINARY_DIR}/prelude.cc)
  target_link_libraries(grapevine_flags INTERFACE fmt::fmt)
  target_link_libraries(grapevine_prelude PRIVATE grapevine_flags)
  target_precompile_headers(grapevine_prelude PRIVATE ${GRAPEVINE_PRELUDE})
endif()

# Compiles this folder and its subfolders with -O1, which saves a quarter of the compile time.
# Use it for code that waits more than it computes.
macro(grapevine_compile_quickly)
  add_compile_options($<$<AND:$<CONFIG:Release>,$<COMPILE_LANGUAGE:CXX>>:-O1>)
endmacro()

# Unity build: replaces the sources in the variable `sources` by files that include up to 13 of them each.
# Headers are parsed less often, and a change still compiles quickly. Sources with their own flags stay separate: set
# these flags before the call. The paths are relative, so that checkouts share the compiler cache.
function(grapevine_join name sources)
  set(joined "")
  set(rest "")
  foreach(source ${${sources}})
    set(apart OFF)
    foreach(property COMPILE_DEFINITIONS COMPILE_OPTIONS INCLUDE_DIRECTORIES)
      get_source_file_property(value ${source} ${property})
      if(value)
        set(apart ON)
      endif()
    endforeach()
    if(apart)
      list(APPEND rest ${source})
    else()
      file(RELATIVE_PATH path ${PROJECT_SOURCE_DIR} ${CMAKE_CURRENT_SOURCE_DIR}/${source})
      list(APPEND joined "#include \"${path}\"\n")
    endif()
  endforeach()
  list(LENGTH joined count)
  math(EXPR parts "(${count} + 12) / 13")
  set(at 0)
  while(at LESS count)
    math(EXPR size "(${count} + ${parts} - 1) / ${parts}") # the parts are about equally large
    list(SUBLIST joined ${at} ${size} part)
    list(JOIN part "" text)
    file(CONFIGURE OUTPUT ${name}.joined${at}.cc CONTENT "${text}")
    list(APPEND rest ${CMAKE_CURRENT_BINARY_DIR}/${name}.joined${at}.cc)
    math(EXPR at "${at} + ${size}")
  endwhile()
  set(${sources} ${rest} PARENT_SCOPE)
endfunction()

# grapevine_library(operator_graph SOURCES a.cc b.cc DEPS base PRIVATE_DEPS dnnl::dnnl)
# A header-only folder leaves SOURCES out.
function(grapevine_library name)
  cmake_parse_arguments(PARSE_ARGV 1 ARG "" "" "SOURCES;DEPS;PRIVATE_DEPS")
  if(ARG_SOURCES)
    if(GRAPEVINE_JOINED)
      grapevine_join(${name} ARG_SOURCES)
    endif()
    add_library(${name} STATIC ${ARG_SOURCES})
    target_link_libraries(${name} PUBLIC grapevine_flags ${ARG_DEPS} PRIVATE ${ARG_PRIVATE_DEPS})
    if(TARGET grapevine_prelude)
      target_precompile_headers(${name} REUSE_FROM grapevine_prelude)
    endif()
  else()
    add_library(${name} INTERFACE)
    target_link_libraries(${name} INTERFACE grapevine_flags ${ARG_DEPS})
  endif()
endfunction()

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

# Makes the library `messages` of a .proto file, and, where there is gRPC, that of its service
# if a third argument names one.
# It calls protoc itself, because the folder in which protobuf_generate expects the output depends on CMake's version.
function(grapevine_protocol file messages)
  set(service ${ARGN})
  cmake_path(GET file STEM name)
  set(stem ${CMAKE_CURRENT_BINARY_DIR}/${name})
  set(protoc protobuf::protoc -I ${PROJECT_SOURCE_DIR} ${CMAKE_CURRENT_SOURCE_DIR}/${file})
  add_custom_command(OUTPUT ${stem}.pb.h ${stem}.pb.cc DEPENDS ${file} protobuf::protoc VERBATIM
    COMMAND ${protoc} --cpp_out=${PROJECT_BINARY_DIR})
  add_library(${messages} STATIC ${stem}.pb.cc)
  target_link_libraries(${messages} PUBLIC protobuf::libprotobuf)
  target_include_directories(${messages} SYSTEM PUBLIC ${PROJECT_BINARY_DIR} ${protobuf_headers})
  if(GRAPEVINE_GRPC AND service)
    add_custom_command(OUTPUT ${stem}.grpc.pb.h ${stem}.grpc.pb.cc DEPENDS ${file} protobuf::protoc VERBATIM
      COMMAND ${protoc} --grpc_out=${PROJECT_BINARY_DIR} --plugin=protoc-gen-grpc=$<TARGET_FILE:gRPC::grpc_cpp_plugin>)
    add_library(${service} STATIC ${stem}.grpc.pb.cc)
    target_link_libraries(${service} PUBLIC ${messages} gRPC::grpc++)
    target_compile_options(${service} PRIVATE -Wno-cpp)
  endif()
endfunction()

function(grapevine_test_program name)
  cmake_parse_arguments(PARSE_ARGV 1 ARG "" "" "SOURCES;DEPS")
  if(GRAPEVINE_JOINED)
    grapevine_join(${name} ARG_SOURCES)
  endif()
  add_executable(${name} ${ARG_SOURCES})
  target_link_libraries(${name} PRIVATE ${ARG_DEPS} tests_main)
  if(NOT "gRPC::grpc++" IN_LIST ARG_DEPS)  # gRPC adds -pthread, which invalidates the precompiled header
    target_precompile_headers(${name} REUSE_FROM tests_main)
  endif()
endfunction()

# grapevine_test(operator_graph_test SOURCES graph_test.cc DEPS operator_graph LABELS tree)
# Each folder of tests is one program. ctest runs its cases as separate tests, in parallel.
# Test sources use tests_main's precompiled header and flags that compile quickly; the code under test is optimised.
# SINGLE_THREADED leaves the program out under ThreadSanitizer.
# The label `tree` marks tests that read the working tree, so stray files can make them fail.
# Plain `./dev test` builds the target quick_tests, and leaves out tests with the label `slow`.
# SLOW_CASES: patterns of cases that get this label, because a very busy machine can make them fail.
function(grapevine_test name)
  cmake_parse_arguments(PARSE_ARGV 1 ARG "SINGLE_THREADED" "TIMEOUT" "SOURCES;DEPS;LABELS;SLOW_CASES")
  if(ARG_SINGLE_THREADED AND GRAPEVINE_SANITIZE MATCHES "thread")
    return()
  endif()
  if(NOT ARG_TIMEOUT)
    set(ARG_TIMEOUT 120)
  endif()
  if(GRAPEVINE_SANITIZE)  # instrumented code is several times slower
    math(EXPR ARG_TIMEOUT "4 * ${ARG_TIMEOUT}")
  endif()
  grapevine_test_program(${name} SOURCES ${ARG_SOURCES} DEPS ${ARG_DEPS})
  if(NOT slow IN_LIST ARG_LABELS)
    add_dependencies(quick_tests ${name})
  endif()
  list(JOIN ARG_SLOW_CASES : slow_cases)
  if(slow_cases)
    gtest_discover_tests(${name} DISCOVERY_TIMEOUT 60 TEST_FILTER ${slow_cases}
      PROPERTIES TIMEOUT ${ARG_TIMEOUT} LABELS slow)
  endif()
  gtest_discover_tests(${name} DISCOVERY_TIMEOUT 60 TEST_FILTER *-${slow_cases}
    PROPERTIES TIMEOUT ${ARG_TIMEOUT} LABELS "${ARG_LABELS}")
endfunction()

# Adds tests that share a Kubernetes control plane. Starting one takes seconds, so the whole program is one test for
# ctest. It is skipped if the control plane is not installed.
function(grapevine_cluster_test name)
  if(NOT TARGET tests_control_plane)  # left out under ThreadSanitizer
    return()
  endif()
  cmake_parse_arguments(PARSE_ARGV 1 ARG "" "" "SOURCES;DEPS")
  grapevine_test_program(${name} SOURCES ${ARG_SOURCES} DEPS tests_control_plane ${ARG_DEPS})
  add_test(NAME ${name} COMMAND ${name})
  # These tests run one at a time and start first: together they take about as long as all others.
  set_tests_properties(${name} PROPERTIES TIMEOUT 900 LABELS "cluster;slow" RESOURCE_LOCK control_plane COST 1000
    SKIP_REGULAR_EXPRESSION "no Kubernetes programs: ./dev tools")
endfunction()
