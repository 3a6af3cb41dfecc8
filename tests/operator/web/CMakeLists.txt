grapevine_test(operator_web_test
  SOURCES history_store_test.cc feed_test.cc history_test.cc job_json_test.cc merge_patch_test.cc web_ui_test.cc
  DEPS operator_web fmt::fmt)
