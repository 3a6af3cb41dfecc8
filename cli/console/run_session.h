#pragma once

#include <functional>
#include <map>
#include <optional>
#include <random>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "api/training_job.h"
#include "base/clock.h"
#include "cli/console/run_view.h"
#include "cli/faults/fault_plan.h"
#include "cli/files/report.h"
#include "cli/output/message_format.h"
#include "operator/coordinator/job_stats.h"
#include "operator/training_job/status/health_reports.h"

namespace grapevine::console {

// The actions on a job and its workers. None blocks for long.
struct JobControls {
  std::function<absl::Status(int replicas)> scale;
  std::function<absl::Status(const std::string& pod)> kill;
  std::function<absl::Status(const std::string& pod, double factor)> slow;
  std::function<absl::Status(const std::string& pod, double seconds)> pause;
  std::function<absl::Status()> stop;  // with a final average and a checkpoint
  std::function<std::string(const std::string& pod)> state;  // "slowed", "paused" or ""
  // Faults and scaling do not affect workers on other nodes.
  std::function<bool(const std::string& pod)> is_remote = [](const std::string&) { return false; };
  std::function<int()> remote_workers = [] { return 0; };
  // Chooses the pod that goes when the job is next scaled down.
  std::function<absl::Status(const std::string& pod)> remove_first;
  // Gets the reason if a key has no effect.
  std::function<void(const std::string& why)> on_refused = [](const std::string&) {};
  // Gets each message at once, with its line in the plain style.
  std::function<void(const output::Message& message, const std::string& line)> record;
};

// The user's side of one `grapevine run`: fires the entries of --events on time, does what
// keys ask for, records the effects, and keeps the text for the screen, the plain lines and the
// report. It reads no clock and controls no process itself: the caller passes in both.
// Thread-compatible.
class RunSession {
 public:
  RunSession(api::TrainingJob job, std::vector<faults::Fault> plan, JobControls controls,
             Time started);

  // Call this about ten times a second: it takes the job's current state, then fires the events
  // that are due.
  void Tick(Time now, coordinator::JobStats stats, api::TrainingJobStatus status);

  // + - k s r q; others are ignored. -, k, s and r affect `pod`; if it is empty, any worker, or
  // for r all slowed ones. k spares the last worker.
  void OnKey(char key, Time now, const std::string& pod = "");
  // A terminal repeats a key that is held. k then counts once.
  void OnTerminalKey(char key, Time now);
  void RequestStop(Time now);
  void Scale(int replicas, Time now);
  int replicas() const { return desired_; }

  // Adds `message` to the output, and to the live view's events unless it is a detail.
  void Add(Time now, const output::Message& message);

  // The job has Succeeded, Failed or was stopped.
  bool over() const;
  // 0 Succeeded with every event fired; 1 otherwise; 2 bad input that a worker found; 130 Stopped.
  int ExitStatus() const;

  RunView View(Time now) const;
  files::Outcome MakeOutcome(Time now) const;
  // The messages since the last call, each after its time.
  std::vector<std::string> TakeLines(output::Style style, bool with_details = true);
  // The chief's pod; empty if there is none.
  std::string chief() const;

 private:
  struct Fired {
    size_t record;  // of records_
    faults::Action::Kind kind;
    Time at;
    std::set<std::string> pods;  // the affected ones
    bool grows = false;          // a scale to more workers
    Time until = Time::max();    // later changes are not caused by it
  };

  std::string Stamped(Time now, const std::string& text) const;
  void Remove(const std::string& pod, Time now);
  void Kill(const std::string& pod, Time now);
  void RestoreSpeed(const std::string& pod, Time now);
  void FireKey(const faults::Action& action, Time now);
  void Refuse(const output::Message& why, Time now);
  void FireDue(Time now);
  // Returns false if it had no effect: there is no matching worker, or a scale is refused.
  bool Fire(const faults::Action& action, size_t record, Time now);
  bool Inject(const faults::Action& action, Fired& fired, Time now);
  std::vector<std::string> PickTargets(const faults::Action& action);
  void MatchToFault(const coordinator::RosterChange& change);
  void ReportChanges(Time now);
  void ReportWarnings(Time now);
  void ReportHealth(Time now);
  void ReportSlowLink(Time now);
  double Elapsed(Time now) const { return ToSeconds(now - started_); }
  // Stopped also while the job is not over.
  files::JobResult Result() const;
  std::string State() const;
  const api::Condition* FindTrue(const char* type) const;

  const api::TrainingJob job_;
  const std::vector<faults::Fault> plan_;
  const JobControls controls_;
  const Time started_;
  std::mt19937_64 rng_;

  int desired_;
  coordinator::JobStats stats_;
  api::TrainingJobStatus status_;
  std::vector<bool> fired_;
  std::vector<files::EventRecord> records_;  // those of --events first, then those of keys
  std::vector<Fired> awaiting_;              // fired, not yet noticed
  int64_t changes_reported_ = 0;
  size_t evaluations_reported_ = 0;
  double best_accuracy_ = 0;  // the best one reported
  Time next_accuracy_;        // when to report one that is no better
  training_job::HealthReports health_reports_;
  size_t summary_reported_ = 0;  // lines
  bool warning_reported_ = false;
  bool unsaved_reported_ = false;
  bool meeting_reported_ = false;
  std::map<std::string, std::string> warnings_reported_;  // by condition
  std::set<std::string> encodings_reported_;              // of slow links
  std::string failed_script_;                             // the last one
  coordinator::Stage stage_reported_ = coordinator::Stage::kWaiting;
  std::optional<Time> first_member_;
  std::optional<Time> training_end_;
  bool stop_requested_ = false;
  Time kill_repeats_until_{};
  std::vector<std::string> events_;  // for the screen, the last kMaxEvents
  std::vector<std::pair<Time, output::Message>> unprinted_;

  static constexpr size_t kMaxEvents = 100;
  static constexpr size_t kMaxUnprinted = 100'000;  // while nobody reads the output
};

}  // namespace grapevine::console
