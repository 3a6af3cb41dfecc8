#pragma once

#include <map>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "base/clock.h"
#include "base/mutex.h"
#include "operator/controller/reconciler.h"
#include "prometheus/collectable.h"
#include "prometheus/labels.h"
#include "prometheus/metric_family.h"

namespace grapevine::metrics {

// The work that is under way in a queue, at each scrape: workqueue_unfinished_work_seconds is the
// sum of the times since each name was taken, workqueue_longest_running_processor_seconds the
// longest of them. Both grow while a thread hangs; all other metrics then stand still. Thread-safe.
class WorkCollector final : public prometheus::Collectable {
 public:
  // `clock` must outlive it; nullptr for the machine's.
  WorkCollector(prometheus::Labels queue, const Clock* clock);

  // Only one thread works on a name at a time.
  void Begin(const controller::Request& request);
  void End(const controller::Request& request);

  std::vector<prometheus::MetricFamily> Collect() const override;

 private:
  const prometheus::Labels queue_;
  const RealClock real_clock_;
  const Clock& clock_;
  mutable Mutex mutex_;
  std::map<controller::Request, Time> since_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grapevine::metrics
