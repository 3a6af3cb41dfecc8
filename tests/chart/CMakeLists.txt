grapevine_compile_quickly()

# Helm, for tests of the chart.
add_library(tests_chart STATIC helm.cc)
target_link_libraries(tests_chart PUBLIC grapevine_flags tests_control_plane PRIVATE api)

grapevine_test(chart_test LABELS tree SOURCES chart_test.cc DEPS tests_chart api)
target_compile_definitions(chart_test PRIVATE GRAPEVINE_VERSION="${PROJECT_VERSION}")
