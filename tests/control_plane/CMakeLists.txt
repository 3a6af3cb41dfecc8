grapevine_compile_quickly()

# A Kubernetes control plane for tests, and nodes without machines.
add_library(tests_control_plane STATIC control_plane.cc places.cc program.cc scratch_folder.cc shared_control_plane.cc
  test_kubelet.cc)
target_link_libraries(tests_control_plane PUBLIC grapevine_flags operator_controller cli_local GTest::gtest)
# In one file alone: an absolute path is nothing that a compiler cache can share.
set_source_files_properties(places.cc PROPERTIES COMPILE_DEFINITIONS
  "GRAPEVINE_SOURCE_ROOT=\"${PROJECT_SOURCE_DIR}\";GRAPEVINE_KUBERNETES=\"${GRAPEVINE_KUBERNETES}\"")

grapevine_cluster_test(control_plane_cluster_test SOURCES control_plane_test.cc kubelets_test.cc DEPS operator_kube)
grapevine_test(tests_control_plane_test SOURCES scratch_folder_test.cc test_kubelet_test.cc DEPS tests_control_plane)

# Between a client and that control plane, to do wrong.
add_library(tests_api_proxy STATIC api_proxy.cc)
target_link_libraries(tests_api_proxy PUBLIC grapevine_flags operator_kube PRIVATE fmt::fmt)
