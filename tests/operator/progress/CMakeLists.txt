grapevine_test(operator_progress_test SINGLE_THREADED
  SOURCES continuation_test.cc intervals_test.cc ledger_test.cc ledger_twin_test.cc ledger_takeover_test.cc
    pace_test.cc shares_test.cc
  DEPS operator_progress)
