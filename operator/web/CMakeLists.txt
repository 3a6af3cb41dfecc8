# What browsers get is compiled in. uplot/ is that library as npm has it, version 1.6.32.
set(files charts.js controls.js feed.js graph.js icon.svg index.html job.js jobs.js page.css page.js rows.js text.js
  token.js uplot/uPlot.iife.min.js uplot/uPlot.min.css)
set(texts ${CMAKE_CURRENT_BINARY_DIR}/static_files.inc)
add_custom_command(OUTPUT ${texts}
  COMMAND ${CMAKE_COMMAND} -D "FILES=${files}" -D OUTPUT=${texts} -P embed.cmake
  DEPENDS embed.cmake ${files}
  WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR}
  VERBATIM)
add_custom_target(operator_web_files DEPENDS ${texts}) # ./dev lint needs them without the library
set_source_files_properties(static_files.cc PROPERTIES
  INCLUDE_DIRECTORIES ${CMAKE_CURRENT_BINARY_DIR} OBJECT_DEPENDS ${texts})

grapevine_library(operator_web
  SOURCES history_store.cc feed.cc chart_values.cc history.cc job_json.cc merge_patch.cc web_ui.cc static_files.cc
  DEPS api base operator_coordinator nlohmann_json::nlohmann_json
  PRIVATE_DEPS base_tls fmt::fmt)
add_dependencies(operator_web operator_web_files)
