# In one file alone: an absolute path is nothing that a compiler cache can share.
set_source_files_properties(monitoring_files.cc PROPERTIES
  COMPILE_DEFINITIONS "GRAPEVINE_SOURCE_ROOT=\"${PROJECT_SOURCE_DIR}\"")
grapevine_test(monitoring_test
  SOURCES alerts_test.cc dashboards_test.cc exported_names_test.cc monitoring_files.cc promql.cc promql_test.cc
  DEPS api operator_metrics worker_metrics fmt::fmt nlohmann_json::nlohmann_json)

# monitoring_script(NAME ARGS...): NAME.py as a test, skipped where the machine lacks what it needs.
function(monitoring_script name)
  add_test(NAME monitoring_${name} COMMAND python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/${name}.py ${ARGN})
  set_tests_properties(monitoring_${name} PROPERTIES TIMEOUT 200 SKIP_RETURN_CODE 77 LABELS slow)
endfunction()

if(NOT GRAPEVINE_SANITIZE)  # nothing compiled is looked at by the first two, and the third goes by what workers do in seconds
  set(monitoring ${PROJECT_SOURCE_DIR}/monitoring)
  file(GLOB dashboards CONFIGURE_DEPENDS ${monitoring}/dashboards/*.json)
  monitoring_script(rules_test --programs "${GRAPEVINE_PROMETHEUS}" --rules ${monitoring}/alerts)
  monitoring_script(types_test --package "${GRAPEVINE_GRAFANA_TYPES}" ${dashboards})
  if(GRAPEVINE_GRPC)
    monitoring_script(panels_test --programs "${GRAPEVINE_PROMETHEUS}" --grapevine $<TARGET_FILE:grapevine>)
    set_tests_properties(monitoring_panels_test PROPERTIES LABELS "processes;slow")
  endif()
endif()
