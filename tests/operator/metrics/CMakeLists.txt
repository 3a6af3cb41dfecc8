grapevine_test(operator_metrics_test SOURCES job_collector_test.cc operator_metrics_test.cc
  SLOW_CASES *.EndsAtOnceWhereverItIsServed
  DEPS operator_metrics fmt::fmt)
