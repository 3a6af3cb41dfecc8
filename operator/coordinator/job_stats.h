#pragma once

#include <cstdint>
#include <limits>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "api/exchange_histogram.h"
#include "api/exchange_spec.h"
#include "api/meeting.h"
#include "api/member.h"
#include "api/worker_health.h"
#include "base/clock.h"
#include "operator/coordinator/histogram.h"
#include "operator/graph/graph.h"

namespace grapevine::coordinator {

using api::MemberId;

// What the console, the report and the metrics show about a job: plain values from one moment.

// One member's totals since it registered; gauges are from its last report.
struct MemberStats {
  MemberId id = 0;
  std::string pod;
  std::string device;  // the GPU that it computes on; empty for a CPU
  api::Side side = api::Side::kActive;
  bool alive = false;  // in the roster now
  int64_t steps = 0;
  int64_t samples = 0;
  double samples_per_second = 0;
  double loss = 0;  // NaN before the first step
  double mean_staleness_steps = 0;
  double trainer_seconds = 0;
  double blocked_seconds = 0;   // of these, spent waiting for the store or for gossip
  double copy_seconds = 0;      // a joiner's copy of its donor's state; 0 for others
  int64_t exchanges = 0;        // completed ones, begun by either side
  int64_t averages = 0;         // of all members at once, in which it took part
  int64_t missed_averages = 0;  // that it began and did not complete
  int64_t bytes_sent = 0;
  int64_t bytes_received = 0;
  // With whom it completed exchanges that it began. Of more than kMostPartners, the first are
  // forgotten.
  struct Partner {
    MemberId member = 0;
    int64_t exchanges = 0;
  };
  std::vector<Partner> partners;

  static constexpr size_t kMostPartners = 64;
};

// Totals over all members ever admitted. Each exchange is counted once, by the member that began
// it.
struct ExchangeTotals {
  int64_t completed = 0;
  int64_t busy = 0;
  int64_t refused = 0;
  int64_t timed_out = 0;
  int64_t torn = 0;
  api::ExchangeBuckets seconds{};
  double seconds_max = 0;
};

// A change of the roster. It was `noticed` when it was detected, and `published` when the last new
// view was queued for its stream.
struct RosterChange {
  MemberId member = 0;
  std::string pod;
  bool joined = false;  // else it left
  bool lost = false;    // it left unexpectedly: stream broken, silent, or its process ended
  std::string reason;
  std::string device;  // of one that joined, as in MemberStats
  Time noticed{};
  Time published{};
};

struct Evaluation {
  MemberId member = 0;
  double data_epochs = 0;  // when it was requested
  double loss = 0;         // NaN if unknown: a script need not report it
  double accuracy = 0;     // a fraction; NaN if unknown
  int64_t samples = 0;     // of the test set, that were evaluated; 0 for a script
  Time at{};
  std::map<std::string, double> metrics;  // other metrics of a script, by name
};

using DrawnCurve = std::vector<std::pair<int64_t, double>>;  // steps, ascending, and values
using DrawnCurves = std::map<std::string, DrawnCurve>;       // by name
inline constexpr char kResultCurves[] = "result/";  // begins the name of each number of the result

inline constexpr double kEditsBounds[] = {1, 2, 5, 10, 20, 50, 100, 200, 500, 1000, 2000, 5000};
inline constexpr double kPublishBounds[] = {1e-4, 3e-4, 1e-3, 3e-3, 1e-2, 3e-2, 0.1, 0.3, 1, 3};

enum class Stage : uint8_t {
  kWaiting,  // the roster is empty
  kTraining,
  kFinishing,   // no more gradients; exchanges make the models agree
  kFinalizing,  // the final weights are saved and evaluated
  kDone,
};
std::string_view StageName(Stage stage);  // "waiting", "training", ...

struct JobStats {
  Stage stage = Stage::kWaiting;
  std::vector<MemberStats> members;  // all ever admitted, by ascending id
  int64_t joined = 0;                // ever admitted, including the first members
  int64_t left = 0;                  // of these, left in an orderly way
  int64_t lost = 0;                  // of these, left unexpectedly
  MemberId chief = 0;                // of a script; at the end, the member that finalizes; 0: none
  std::vector<api::UnhealthyWorker> unhealthy;  // see HealthLog
  std::map<std::string, std::string> warnings;  // of workers, by reason
  std::vector<std::string> summary;             // lines that say what the job does with its script
  ExchangeTotals exchanges;
  // Completed ones, recently, or averages of all members if these take their place. nullopt until
  // known.
  std::optional<double> exchanges_per_second;
  std::optional<api::ExchangeStatus> exchange;
  int64_t bytes_sent = 0;  // see StatsAggregator::bytes_sent

  uint64_t graph_epoch = 0;
  int64_t graph_changes = 0;  // epochs published
  size_t graph_members = 0;
  size_t graph_edges = 0;
  // One value per epoch: Publication.edits, and the time from noticed to published.
  Histogram graph_edits{kEditsBounds};
  Histogram publish_seconds{kPublishBounds};
  std::vector<RosterChange> changes;  // the last kMaxChanges, oldest first

  int64_t samples = 0;         // done, each counted once
  int64_t samples_before = 0;  // of these, already done when the first roster began
  int64_t samples_total = 0;
  double data_epochs = 0;                    // samples divided by the size of the training set
  int64_t total_data_epochs = 0;             // of the whole job; 0 until a script has reported it
  double fraction = 0;                       // of the job, 0 to 1
  std::optional<double> samples_per_second;  // recently; nullopt until known
  std::optional<double> remaining_seconds;   // nullopt while the rate is unknown or 0
  // Mean over the members; NaN before the first step.
  double loss = std::numeric_limits<double>::quiet_NaN();
  std::optional<double> consensus_distance;   // estimate of sqrt(mean ||x_i - mean x||^2)
  std::vector<Evaluation> evaluations;        // oldest first, the last kMaxEvaluations
  std::optional<Evaluation> result;           // of the final weights
  std::shared_ptr<const DrawnCurves> curves;  // see Curves::drawn; null for an unknown job
  std::string final_checkpoint;
  std::optional<api::Meeting> meeting;  // once exchanges have stopped

  static constexpr size_t kMaxChanges = 256;
  static constexpr size_t kMaxEvaluations = 1024;
};

}  // namespace grapevine::coordinator
