#include "cli/console/run_session.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "absl/strings/str_join.h"
#include "absl/strings/strip.h"
#include "api/leave_reason.h"
#include "api/meeting.h"
#include "base/program_exit.h"
#include "cli/output/messages.h"
#include "fmt/format.h"
#include "operator/coordinator/last_evaluation.h"

namespace grapevine::console {
namespace {

using coordinator::Stage;

constexpr double kKeySlowdown = 10;
constexpr Duration kKeyRepeat = 1s;  // longer than the delay before a held key repeats
// Between two lines about accuracy, unless it is the best so far.
constexpr Duration kAccuracyPeriod = 1s;
// How long another worker waits for worker 1 before it acts as the chief; see _job/chief.py.
constexpr Duration kChiefWait = 5s;

// True for the reasons with which a worker says that its input is wrong, so that it can never take
// part.
bool IsBadInput(std::string_view reason) {
  return reason == "InvalidDevice" || reason == "InvalidDataset" || reason == "InvalidModel" ||
         reason == "InvalidCheckpoint";
}

bool IsWarning(const api::Condition& condition) {
  return condition.reason == api::kNotLearning || condition.reason == api::kModelsApart ||
         condition.reason == api::kDiverged || condition.reason == api::kNotSaved;
}

// Leaves out unhealthy workers, which get their own lines. `condition` may be null.
std::string WarningOf(const api::Condition* condition) {
  return condition == nullptr ? "" : training_job::WithoutUnhealthyWorkers(condition->message);
}

// The message of a finished job's condition, without the good news that comes before a problem.
std::string ProblemOf(const api::Condition& condition) {
  return std::string(absl::StripPrefix(condition.message, "training is complete; "));
}

}  // namespace

RunSession::RunSession(api::TrainingJob job, std::vector<faults::Fault> plan, JobControls controls,
                       Time started)
    : job_(std::move(job)),
      plan_(std::move(plan)),
      controls_(std::move(controls)),
      started_(started),
      rng_(static_cast<uint64_t>(job_.spec.training.seed)),
      desired_(job_.spec.workers.replicas),
      fired_(plan_.size(), false) {
  for (const faults::Fault& event : plan_) records_.push_back({.what = event.text});
}

void RunSession::Tick(Time now, coordinator::JobStats stats, api::TrainingJobStatus status) {
  stats_ = std::move(stats);
  status_ = std::move(status);
  if (!first_member_ && stats_.joined > 0) first_member_ = now;
  if (first_member_ && !training_end_ && stats_.stage > Stage::kTraining) training_end_ = now;
  if (first_member_ && now - *first_member_ < kChiefWait && stats_.chief != 1 && !training_end_ &&
      stats_.left + stats_.lost == 0) {
    stats_.chief = 0;
  }
  ReportHealth(now);
  ReportChanges(now);
  for (; summary_reported_ < stats_.summary.size(); ++summary_reported_) {
    Add(now, output::Info("script: " + stats_.summary[summary_reported_]));
  }
  ReportWarnings(now);
  ReportSlowLink(now);
  FireDue(now);
}

void RunSession::OnKey(char key, Time now, const std::string& pod) {
  switch (key) {
    case '+':
      return Scale(desired_ + 1, now);
    case '-':
      return Remove(pod, now);
    case 'k':
      return Kill(pod, now);
    case 's':
      return FireKey(
          {.kind = faults::Action::Kind::kSlow, .workers = 1, .amount = kKeySlowdown, .pod = pod},
          now);
    case 'r':
      return RestoreSpeed(pod, now);
    case 'q':
      return RequestStop(now);
    default:
      return;
  }
}

void RunSession::OnTerminalKey(char key, Time now) {
  if (key == 'k' && now < std::exchange(kill_repeats_until_, now + kKeyRepeat)) return;
  OnKey(key, now);
}

void RunSession::Remove(const std::string& pod, Time now) {
  if (!pod.empty() && desired_ > job_.spec.workers.min_replicas) {
    const bool is_here =
        !PickTargets({.kind = faults::Action::Kind::kKill, .workers = 1, .pod = pod}).empty();
    if (!is_here || !controls_.remove_first(pod).ok()) {
      return Refuse(output::kNoTarget("remove " + pod), now);
    }
  }
  Scale(desired_ - 1, now);
}

void RunSession::Kill(const std::string& pod, Time now) {
  const auto survives = [this](const coordinator::MemberStats& member) {
    return member.alive && std::ranges::none_of(awaiting_, [&](const Fired& fired) {
             return fired.kind == faults::Action::Kind::kKill && fired.pods.contains(member.pod);
           });
  };
  if (std::ranges::count_if(stats_.members, survives) == 1) {
    return Refuse(output::Info("kill=1 refused: no other worker has the model"), now);
  }
  FireKey({.kind = faults::Action::Kind::kKill, .workers = 1, .pod = pod}, now);
}

void RunSession::RestoreSpeed(const std::string& pod, Time now) {
  for (const coordinator::MemberStats& member : stats_.members) {
    if (!member.alive || !(pod.empty() || pod == member.pod)) continue;
    if (controls_.state(member.pod) != "slowed" || !controls_.slow(member.pod, 1).ok()) continue;
    Add(now, output::Info(member.pod + " has its full speed again"));
  }
}

void RunSession::FireKey(const faults::Action& action, Time now) {
  records_.push_back({.what = action.Text()});
  if (Fire(action, records_.size() - 1, now)) return;
  records_.pop_back();
  Refuse(output::kNoTarget(action.Text()), now);
}

void RunSession::Refuse(const output::Message& why, Time now) {
  Add(now, why);
  controls_.on_refused(why.text);
}

void RunSession::Scale(int replicas, Time now) {
  const faults::Action action{.kind = faults::Action::Kind::kScale, .workers = replicas};
  records_.push_back({.what = action.Text()});
  if (!Fire(action, records_.size() - 1, now)) records_.pop_back();
}

void RunSession::RequestStop(Time now) {
  if (stop_requested_) return;
  stop_requested_ = true;
  const absl::Status status = controls_.stop();
  Add(now,
      output::Info(status.ok() ? "stopping: the models are averaged, then a checkpoint is written"
                               : fmt::format("cannot stop: {}", std::string(status.message()))));
}

void RunSession::FireDue(Time now) {
  if (over() || stop_requested_ || stats_.stage > Stage::kTraining) return;
  for (size_t i = 0; i < plan_.size(); ++i) {
    if (fired_[i] || !plan_[i].trigger.Reached(now - started_, stats_.fraction)) continue;
    fired_[i] = Fire(plan_[i].action, i, now);
  }
}

bool RunSession::Fire(const faults::Action& action, size_t record, Time now) {
  Fired fired{.record = record, .kind = action.kind, .at = now};
  if (action.kind == faults::Action::Kind::kScale) {
    const absl::Status status = controls_.scale(action.workers);
    if (!status.ok()) {
      Add(now, output::Info(
                   fmt::format("{} refused: {}", action.Text(), std::string(status.message()))));
      return false;
    }
    Add(now, output::Info(fmt::format("{} (was {})", action.Text(), desired_)));
    fired.grows = action.workers > desired_;
    desired_ = action.workers;
  } else if (!Inject(action, fired, now)) {
    return false;
  }
  records_[record].at = Elapsed(now);
  if (action.kind == faults::Action::Kind::kPause) fired.until = now + FromSeconds(action.amount);
  if (action.kind == faults::Action::Kind::kKill) {
    // If a killed worker was also paused, it is lost because of the kill.
    for (Fired& earlier : awaiting_) {
      for (const std::string& pod : fired.pods) earlier.pods.erase(pod);
    }
  }
  if (action.kind != faults::Action::Kind::kSlow) awaiting_.push_back(std::move(fired));
  return true;
}

bool RunSession::Inject(const faults::Action& action, Fired& fired, Time now) {
  for (const std::string& pod : PickTargets(action)) {
    absl::Status status;
    switch (action.kind) {
      case faults::Action::Kind::kKill:
        status = controls_.kill(pod);
        break;
      case faults::Action::Kind::kSlow:
        status = controls_.slow(pod, action.amount);
        break;
      case faults::Action::Kind::kPause:
        status = controls_.pause(pod, action.amount);
        break;
      case faults::Action::Kind::kScale:
        break;
    }
    if (status.ok()) fired.pods.insert(pod);
  }
  if (fired.pods.empty()) return false;
  Add(now, output::Info(fmt::format("{}: {}", action.Text(), absl::StrJoin(fired.pods, ", "))));
  return true;
}

std::vector<std::string> RunSession::PickTargets(const faults::Action& action) {
  // Slowing or pausing a worker that is slowed or paused already would show no effect. But it can
  // be killed.
  const bool any = action.kind == faults::Action::Kind::kKill;
  std::vector<std::string> pods;
  for (const coordinator::MemberStats& member : stats_.members) {
    if (!action.pod.empty() && member.pod != action.pod) continue;
    if (controls_.is_remote(member.pod)) continue;
    if (member.alive && (any || controls_.state(member.pod).empty())) pods.push_back(member.pod);
  }
  std::shuffle(pods.begin(), pods.end(), rng_);
  if (static_cast<int>(pods.size()) > action.workers) pods.resize(action.workers);
  return pods;
}

void RunSession::MatchToFault(const coordinator::RosterChange& change) {
  for (auto it = awaiting_.begin(); it != awaiting_.end(); ++it) {
    const bool ours = it->kind == faults::Action::Kind::kScale
                          ? (it->grows ? change.joined : !change.joined && !change.lost)
                          : !change.joined && it->pods.contains(change.pod);
    if (!ours || change.noticed < it->at || change.noticed > it->until) continue;
    records_[it->record].noticed_after = ToSeconds(change.noticed - it->at);
    records_[it->record].published_after = ToSeconds(change.published - change.noticed);
    awaiting_.erase(it);
    return;
  }
}

void RunSession::ReportChanges(Time now) {
  const int64_t all = stats_.joined + stats_.left + stats_.lost;
  const auto kept = static_cast<int64_t>(stats_.changes.size());
  for (int64_t i = kept - std::min(kept, all - changes_reported_); i < kept; ++i) {
    const coordinator::RosterChange& change = stats_.changes[i];
    const char* verb = change.joined ? "joined" : change.lost ? "lost" : "left";
    const bool failed = change.reason.starts_with(api::kScriptFailed);
    const bool done = !change.joined && !change.lost && !failed && training_end_;
    std::string how = change.reason;
    if (change.joined) how += ", on " + (change.device.empty() ? "the CPU" : change.device);
    output::Message message = output::kWorkerChanged(change.member, change.pod, verb, how);
    message.text = done ? "" : output::WithoutPods(message.text);
    Add(change.noticed, message);
    MatchToFault(change);
    if (failed) failed_script_ = fmt::format("{}: {}", change.pod, change.reason);
  }
  changes_reported_ = all;
  const size_t evaluations = stats_.evaluations.size();
  for (size_t i = std::min(evaluations_reported_, evaluations); i < evaluations; ++i) {
    const coordinator::Evaluation& found = stats_.evaluations[i];
    if (found.accuracy <= best_accuracy_ && now < next_accuracy_) continue;
    Add(now, output::kEvaluated(found.accuracy * 100, found.loss, found.data_epochs, found.member));
    best_accuracy_ = std::max(best_accuracy_, found.accuracy);
    next_accuracy_ = now + kAccuracyPeriod;
  }
  evaluations_reported_ = evaluations;
  const std::optional<api::Meeting>& meeting = stats_.meeting;
  if (meeting && !meeting_reported_ && meeting->way != api::Meeting::Way::kNone) {
    Add(now, meeting->way == api::Meeting::Way::kTree
                 ? output::kAveragedByTree(meeting->seconds)
                 : output::kAveragedByExchanges(meeting->seconds));
  }
  if (meeting && !meeting_reported_ && !meeting->left.empty()) {
    Add(now, output::Info(fmt::format("{} left during the final average, so the final model may "
                                      "lack steps that were not yet exchanged",
                                      absl::StrJoin(meeting->left, ", "))));
  }
  meeting_reported_ = meeting.has_value();
  if (stats_.stage != stage_reported_) {
    stage_reported_ = stats_.stage;
    Add(now, output::Info(fmt::format("now {}", coordinator::StageName(stage_reported_))));
  }
}

void RunSession::ReportWarnings(Time now) {
  const api::Condition* running = FindTrue(api::kRunning);
  const bool warns = running != nullptr && running->reason == api::kNotLearning;
  if (warns && !warning_reported_) Add(now, output::Warning(running->message));
  warning_reported_ = warns;
  const api::Condition* failing = FindTrue(api::kCheckpointFailing);
  if (failing != nullptr && !unsaved_reported_) Add(now, output::Warning(failing->message));
  unsaved_reported_ = failing != nullptr;
  for (const char* type : {api::kWorkerWarning, api::kModelsApart, api::kDiverged}) {
    const std::string warning = WarningOf(FindTrue(type));
    if (warning.empty() || warning == warnings_reported_[type]) continue;
    warnings_reported_[type] = warning;
    Add(now, output::Warning(warning));
  }
}

void RunSession::ReportHealth(Time now) {
  for (const auto& report : health_reports_.Update(status_.unhealthy_workers, now)) {
    Add(now, report.warning ? output::Warning(report.text) : output::Info(report.text));
  }
}

void RunSession::ReportSlowLink(Time now) {
  const std::optional<api::ExchangeStatus>& exchange = stats_.exchange;
  if (!exchange || exchange->megabits_per_second == 0) return;
  if (!encodings_reported_.insert(exchange->encoding).second) return;
  Add(now, output::kSlowLink(exchange->megabits_per_second, exchange->encoding));
}

std::string RunSession::Stamped(Time now, const std::string& text) const {
  return fmt::format("{:6.1f}s  {}", Elapsed(now), text);
}

void RunSession::Add(Time now, const output::Message& message) {
  if (controls_.record)
    controls_.record(message, Stamped(now, message.Line(output::Style::kPlain)));
  if (unprinted_.size() < kMaxUnprinted) unprinted_.emplace_back(now, message);
  if (message.kind == output::Kind::kDetail || message.text.empty()) return;
  events_.push_back(Stamped(now, message.Line(output::Style::kTerminal)));
  if (events_.size() > kMaxEvents) events_.erase(events_.begin());
}

std::vector<std::string> RunSession::TakeLines(output::Style style, bool with_details) {
  std::vector<std::string> lines;
  for (const auto& [time, message] : std::exchange(unprinted_, {})) {
    if (style == output::Style::kTerminal && message.text.empty()) continue;
    if (!with_details && message.kind == output::Kind::kDetail) continue;
    lines.push_back(Stamped(time, message.Line(style)));
  }
  return lines;
}

std::string RunSession::chief() const {
  const auto found = std::ranges::find(stats_.members, stats_.chief, &coordinator::MemberStats::id);
  return found == stats_.members.end() ? "" : found->pod;
}

const api::Condition* RunSession::FindTrue(const char* type) const {
  const api::Condition* found = api::FindCondition(status_.conditions, type);
  return found != nullptr && found->status == "True" ? found : nullptr;
}

bool RunSession::over() const {
  return FindTrue(api::kSucceeded) != nullptr || FindTrue(api::kFailed) != nullptr;
}

files::JobResult RunSession::Result() const {
  if (const api::Condition* failed = FindTrue(api::kFailed)) {
    return failed->reason == "Stopped" ? files::JobResult::kStopped : files::JobResult::kFailed;
  }
  return over() ? files::JobResult::kSucceeded : files::JobResult::kStopped;
}

std::string RunSession::State() const {
  if (over()) return files::ToString(Result());
  if (stop_requested_) return "Stopping";
  if (stats_.stage == Stage::kFinishing || stats_.stage == Stage::kFinalizing) return "Finishing";
  if (FindTrue(api::kDiverged) != nullptr) return api::kDiverged;
  if (FindTrue(api::kDegraded) != nullptr) return "Degraded";
  return FindTrue(api::kRunning) != nullptr ? "Running" : "Starting";
}

int RunSession::ExitStatus() const {
  if (Result() == files::JobResult::kStopped) return kStopped;
  const api::Condition* failed = FindTrue(api::kFailed);
  if (failed != nullptr && IsBadInput(failed->reason)) return kBadInput;
  const bool all_fired =
      std::all_of(fired_.begin(), fired_.end(), [](bool fired) { return fired; });
  return Result() == files::JobResult::kSucceeded && all_fired ? 0 : kFailure;
}

RunView RunSession::View(Time now) const {
  RunView view{.job = job_.metadata.name,
               .algorithm = api::ToString(job_.spec.algorithm),
               .state = State(),
               .elapsed_seconds = Elapsed(now)};
  view.remaining_seconds = stats_.remaining_seconds;
  view.fraction = stats_.fraction;
  view.data_epochs = stats_.data_epochs;
  view.total_data_epochs = stats_.total_data_epochs;
  view.samples_per_second = stats_.samples_per_second.value_or(0);
  view.loss = stats_.loss;
  if (const coordinator::Evaluation* last = LastEvaluation(stats_)) view.accuracy = last->accuracy;
  if (view.accuracy && std::isnan(*view.accuracy)) view.accuracy.reset();
  view.exchanges_per_second = stats_.exchanges_per_second.value_or(0);
  view.consensus_distance = stats_.consensus_distance.value_or(std::nan(""));
  view.graph_version = stats_.graph_epoch;
  view.edges = stats_.graph_edges;
  view.spectral_gap = status_.graph.spectral_gap;
  view.desired_workers = desired_ + api::AllReplicas(job_.spec) - job_.spec.workers.replicas +
                         controls_.remote_workers();
  std::set<api::MemberId> suspect;
  for (const api::UnhealthyWorker& worker : status_.unhealthy_workers) {
    if (worker.state != api::kSuspect) continue;
    suspect.insert(worker.member);
    view.newest_suspect = training_job::DescribeHealth(worker);
  }
  for (const coordinator::MemberStats& member : stats_.members) {
    if (!member.alive) continue;
    std::string state = controls_.state(member.pod);
    if (state.empty()) state = suspect.contains(member.id) ? "unhealthy" : "training";
    view.members.push_back({.id = member.id,
                            .pod = member.pod,
                            .device = member.device,
                            .side = member.side == api::Side::kActive ? "active" : "passive",
                            .state = std::move(state),
                            .steps = member.steps,
                            .samples_per_second = member.samples_per_second,
                            .loss = member.loss,
                            .mean_staleness_steps = member.mean_staleness_steps,
                            .exchanges = member.exchanges});
  }
  view.events = events_;
  return view;
}

files::Outcome RunSession::MakeOutcome(Time now) const {
  files::Outcome outcome{.job = job_.metadata.name,
                         .uid = job_.metadata.uid,
                         .algorithm = api::ToString(job_.spec.algorithm),
                         .result = Result(),
                         .seconds = Elapsed(now)};
  if (const api::Condition* failed = FindTrue(api::kFailed)) {
    outcome.reason = failed->reason;
    outcome.message = failed->reason == api::kDiverged ? ProblemOf(*failed) : failed->message;
  }
  const api::Condition* succeeded = FindTrue(api::kSucceeded);
  const std::string warning = WarningOf(FindTrue(api::kWorkerWarning));
  std::vector<std::string> warnings;
  if (succeeded != nullptr && IsWarning(*succeeded)) warnings.push_back(ProblemOf(*succeeded));
  if (!warning.empty()) warnings.push_back(warning);
  if (succeeded != nullptr && !failed_script_.empty()) warnings.push_back(failed_script_);
  outcome.warning = absl::StrJoin(warnings, "; ");
  if (first_member_)
    outcome.training_seconds = ToSeconds(training_end_.value_or(now) - *first_member_);
  outcome.events = records_;
  outcome.unhealthy_workers = status_.unhealthy_workers;
  outcome.diverged = WarningOf(FindTrue(api::kDiverged));
  outcome.stats = stats_;
  return outcome;
}

}  // namespace grapevine::console
