#include "worker/script/script_trainer.h"

#include <algorithm>
#include <utility>

#include "api/health_rules.h"
#include "api/object_fields.h"
#include "base/log.h"

namespace grapevine::script {
namespace {

using nlohmann::json;
using Action = HandOverState::Action;

constexpr double kMostThreads = 8;  // more do not get more out of the memory

}  // namespace

ScriptTrainer::ScriptTrainer(ScriptTrainerOptions options, ScriptLink& link,
                             std::shared_ptr<const ScriptModel> model, store::HostStore& store,
                             train::LeaseQueue& leases)
    : options_(std::move(options)),
      link_(link),
      model_(std::move(model)),
      store_(store),
      leases_(leases),
      buffer_(model_->weights(), model_->layout.trained_size, store,
              [this] {
                link_.Post([this] {
                  buffer_.FinishPass();
                  Serve();
                });
              }),
      batches_(options_.seed, *model_, leases),
      planner_(store.elements()) {
  SetOverrides({});
}

ScriptTrainer::~ScriptTrainer() { Stop(); }

void ScriptTrainer::Start() {
  link_.Do([this] {
    link_.SetReceiver([this](const Message& message) {
      activity_.NoteMessage();
      On(message);
      NoteWaiting();
    });
  });
}

void ScriptTrainer::Stop() {
  if (stopped_.exchange(true)) return;
  leases_.Stop();
  link_.Do([this] {
    link_.SetReceiver(nullptr);
    state_.OnPause();
    FinishPasses();
    request_.reset();
    const absl::Status stopped = absl::CancelledError("training was stopped");
    if (auto done = std::exchange(finalize_, nullptr)) done(stopped);
    if (auto done = std::exchange(restored_, nullptr)) done(stopped);
    states_.Stop();
  });
  link_.Do([] {});  // after the task that the last pass has posted
}

void ScriptTrainer::Pause() {
  link_.Do([this] {
    state_.OnPause();
    FinishPasses();
  });
  MutexLock lock(mutex_);
  progress_meter_.SetProgress(progress_meter_.members(), 0);
}

void ScriptTrainer::Resume() {
  link_.Post([this] {
    state_.OnResume();
    Serve();
  });
}

void ScriptTrainer::TakeWeights() {
  link_.Post([this] { state_.OnNewWeights(); });
}

void ScriptTrainer::Finish() {
  link_.Post([this] {
    state_.OnJobFinished(/*has_all_steps=*/request_ && request_->waits);
    FinishPasses();
    Serve();
  });
}

void ScriptTrainer::Wake() {
  link_.Post([this] {
    // The job begins again from a checkpoint, and the script has left its loop.
    if (state_.script_finished() && !state_.job_finished() && leases_.unstarted() > 0)
      link_.Send({{"kind", "went_back"}});
    Serve();
  });
}

void ScriptTrainer::NoteExchange(std::optional<Duration> took, double share, Duration chunk_delay) {
  const double before = std::exchange(exchange_cpu_seconds_, ThreadCpuSeconds());
  const double cpu_seconds = exchange_cpu_seconds_ - before;
  {
    MutexLock lock(mutex_);
    planner_.NoteExchange(took ? ToSeconds(*took) : cpu_seconds, cpu_seconds, share);
    planner_.NoteChunkDelay(ToSeconds(chunk_delay));
  }
  if (!tells_mixed_.exchange(false)) return;
  // On the link's thread, so that it follows a buffer that is being handed back.
  link_.Post([this] {
    FinishPasses();
    if (state_.with_script() && !state_.script_finished()) link_.Send({{"kind", "mixed"}});
  });
}

void ScriptTrainer::AwaitCheckpoint(bool follows) {
  link_.Post([this, follows] { saves_ = follows; });
}

void ScriptTrainer::NoteSaved() {
  link_.Post([this] {
    if (std::exchange(saves_, false)) link_.Send({{"kind", "saved"}});
  });
}

void ScriptTrainer::SetProgress(uint32_t members, double epochs) {
  states_.DropOld();
  initial_.OnProgress(epochs / model_->total_epochs());
  MutexLock lock(mutex_);
  progress_meter_.SetProgress(members, epochs);
}

void ScriptTrainer::SetGuard(const train::GuardSettings& settings) {
  MutexLock lock(mutex_);
  progress_meter_.guard.Set(settings);
}

void ScriptTrainer::SetBatching(const api::Batching& job) {
  link_.Do([&] { batches_.SetBatching(job); });
}

void ScriptTrainer::SetChief(Chief chief) {
  const bool was_chief = activity_.role().is_chief;
  activity_.SetRole(chief.is_chief, chief.resign);
  if (!was_chief && activity_.role().is_chief) link_.Post([this] { AskToFinalize(); });
  chief_.Set(std::move(chief), clock_.Now());
}

void ScriptTrainer::SetStalled(bool stalled) {
  link_.Post([this, stalled] {
    NoteWaiting();  // the coordinator calls each second, so the end of a wait is noted here
    if (!std::exchange(stalled_, stalled) && stalled) activity_.PrintStacks();
    if (stalled && state_.job_finished() && !state_.script_finished()) options_.on_last_step();
  });
}

void ScriptTrainer::SetStoppedAt(std::optional<double> epochs) {
  MutexLock lock(mutex_);
  stopped_at_ = epochs;
}

void ScriptTrainer::NoteWaiting() {
  activity_.SetWaiting(activity_.has_final_model()
                           ? finalized_ && saves_
                           : state_.paused() || request_ || state_.script_finished());
}

void ScriptTrainer::SetOverrides(const ScriptOverrides& overrides) {
  MutexLock lock(mutex_);
  planner_.Set(CombineSettings(overrides.exchanges, model_->every));
  lr_scale_ = overrides.lr_scale;
}

std::string ScriptTrainer::RareExchangesWarning() const {
  MutexLock lock(mutex_);
  return planner_.warning();
}

ExchangePlan ScriptTrainer::Plan() const {
  MutexLock lock(mutex_);
  return planner_.Plan(progress_meter_.members());
}

void ScriptTrainer::AddPlan(const ExchangePlan& plan, json& message) const {
  MutexLock lock(mutex_);
  // The measured time of a throttled exchange leaves out its pauses.
  const double cycle_steps = static_cast<double>(plan.every) / plan.part;
  message["members"] = progress_meter_.members();
  message["plan"] = {{"every", plan.every},
                     {"fetches", plan.fetches},
                     {"wait", plan.wait},
                     {"exchange_steps", std::max(cycle_steps, planner_.ExchangeSteps())},
                     {"lr_scale", lr_scale_}};
}

void ScriptTrainer::AddChief(json& message) {
  const ScriptActivity::Role role = activity_.role();
  message["is_chief"] = role.is_chief;
  message["term"] = role.term;
  chief_.AddTo(message, clock_.Now());
}

uint32_t ScriptTrainer::Members() const {
  MutexLock lock(mutex_);
  return progress_meter_.members();
}

double ScriptTrainer::Epochs() const {
  MutexLock lock(mutex_);
  return std::min(progress_meter_.Epochs(model_->samples), model_->total_epochs());
}

train::TrainerCounts ScriptTrainer::counts() const {
  MutexLock lock(mutex_);
  return progress_meter_.counts;
}

void ScriptTrainer::LoadOwnStart() {
  link_.Do([this] {
    if (!state_.has_begun()) store_.Load(model_->weights());
  });
}

std::span<std::byte> ScriptTrainer::AllocateState(size_t bytes) {
  donor_buffer_ = MappedFile::Make(bytes);
  if (donor_buffer_) return donor_buffer_->bytes();
  LogError("cannot allocate {} bytes for a state transfer", bytes);
  return {};
}

void ScriptTrainer::TakeState() {
  link_.Post([this, state = std::move(donor_buffer_)]() mutable { donated_ = std::move(state); });
}

void ScriptTrainer::Restore(std::shared_ptr<MappedFile> state,
                            std::function<void(absl::Status)> done) {
  link_.Post([this, state = std::move(state), done = std::move(done)]() mutable {
    FinishPasses();
    restored_ = std::move(done);
    state_.OnLoad();
    link_.Send({{"kind", "load"}}, state);
  });
}

void ScriptTrainer::Finalize(std::function<void(absl::StatusOr<train::Finalized>)> done) {
  link_.Post([this, done = std::move(done)]() mutable {
    if (auto earlier = std::exchange(finalize_, std::move(done))) {
      earlier(absl::CancelledError("replaced by a newer request"));
    }
    AskToFinalize();
  });
}

void ScriptTrainer::AskToFinalize() {
  if (!finalize_ || !state_.script_finished()) return;
  if (result_) return std::exchange(finalize_, nullptr)(train::Finalized{.result = result_});
  if (!state_.is_final() || !activity_.BeginFinalEvaluation()) return;
  buffer_.WriteWeights();
  state_.OnFinalize();
  json request{{"kind", "finalize"}};
  AddChief(request);
  link_.Send(request);
}

void ScriptTrainer::On(const Message& message) {
  const json& body = message.body;
  const json& kind = body["kind"];
  NoteReport(ReportIn(body));
  if (kind != "next" && kind != "status") FinishPasses();
  if (kind == "next") {
    request_ = RequestIn(body);
    if (!has_model_.exchange(true)) options_.on_report_due();
    Serve();
  } else if (kind == "weights") {
    OnWeights(HandOverIn(body));
  } else if (kind == "request_buffer") {
    state_.OnExchanged();
    Serve();
  } else if (kind == "loaded") {
    OnLoaded();
  } else if (kind == "state") {
    states_.OnState(message);
  } else if (kind == "carry_state") {
    states_.OnCarry(message);
  } else if (kind == "copy_carry") {
    CopyCarry(PublicationIn(body));
  } else if (kind == "initialized") {
    initial_.Withdraw();
  } else if (kind == "frozen") {
    states_.OnFrozen(message);
  } else if (kind == "status") {
    link_.Send(Status());
  } else if (kind == "publish") {
    chief_.Publish(api::Text(body, "text"));
    options_.on_report_due();
  } else if (notices_.Take(body)) {
    options_.on_report_due();
  } else if (kind == "finish") {
    state_.OnScriptFinished();
    FinishPasses();
  } else if (kind == "finalized") {
    OnFinalized(ResultIn(body));
  } else if (kind == "closed") {
    states_.Stop();
  } else if (kind != "leave" && kind != "ending") {
    LogError("the script sent an unexpected message of kind {}", kind.dump());
  }
}

void ScriptTrainer::CopyCarry(uint64_t publication) {
  gossip::Neighbour chief = chief_.peer();
  const json answer{{"kind", "carry"}, {"number", publication}};
  if (chief.address.empty()) return link_.Send(answer);
  options_.copy_carry(std::move(chief), publication, [this, answer](const absl::Status& status) {
    link_.Send(answer, status.ok() ? ReleaseState() : nullptr);
  });
}

void ScriptTrainer::OnWeights(const HandOver& hand_over) {
  if (MutexLock lock(mutex_); hand_over.copy_seconds > 0) {
    planner_.NoteCopy(hand_over.copy_seconds, buffer_.CopiedShare(hand_over.part));
  }
  state_.OnWeights(hand_over);
  if (state_.script_finished()) FinishPasses();
  Serve();
}

void ScriptTrainer::OnLoaded() {
  state_.OnLoaded();
  store_.Load(model_->weights());
  if (auto done = std::exchange(restored_, nullptr)) done(absl::OkStatus());
  Serve();
}

json ScriptTrainer::Status() const {
  const train::TrainerCounts now = counts();
  json answer = options_.status();
  answer["kind"] = "status";
  answer["progress"] = std::min(1.0, Epochs() / model_->total_epochs());
  answer["staleness"] = now.steps > 0 ? now.staleness_sum / static_cast<double>(now.steps) : 0;
  answer["members"] = Members();
  return answer;
}

void ScriptTrainer::NoteReport(const ScriptReport& report) {
  NoteBatches(report.skipped, report.done);
  states_.OnSteps(report.steps.count);
  unmerged_.Add(report.steps);
  MutexLock lock(mutex_);
  if (report.training_changed) progress_meter_.guard.Restart();
  if (report.step_seconds) planner_.NoteSteps(report.steps.count, *report.step_seconds);
  train::TrainerCounts& counts = progress_meter_.counts;
  counts.steps += report.steps.count;
  counts.skipped_steps += report.resets;
  if (report.loss) counts.loss = *report.loss;
  if (report.learning_rate) counts.learning_rate = *report.learning_rate;
}

// The meter gets them before the leases do. Otherwise it might add them to a progress from the
// coordinator that has them already.
void ScriptTrainer::NoteBatches(int64_t skipped, int64_t done) {
  const Time now = clock_.Now();
  const double seconds = working_since_ ? ToSeconds(now - *working_since_) : 0;
  const ScriptBatches::Work left_out = batches_.WorkOf(skipped);
  {
    MutexLock lock(mutex_);
    progress_meter_.SkipSamples(left_out.samples - left_out.unleased);
  }
  batches_.Done(skipped);
  const ScriptBatches::Work work = batches_.WorkOf(done);
  {
    MutexLock lock(mutex_);
    progress_meter_.AddSamples(work.samples, work.unleased);
    progress_meter_.NoteRate(work.samples, seconds);
    progress_meter_.counts.trainer_seconds += seconds;
  }
  batches_.Done(done);
  if (working_since_) working_since_ = batches_.working() ? std::optional(now) : std::nullopt;
}

// Does everything that is possible now. Called after every change.
void ScriptTrainer::Serve() {
  Advance();
  if (request_ && state_.may_train()) AnswerNext();
}

void ScriptTrainer::Advance() {
  const auto next = [this] { return state_.Next(request_.has_value()); };
  for (Action action = next(); action != Action::kNone; action = next()) Do(action);
}

// Afterwards no other thread uses the buffer, and the script has been sent what the passes made.
void ScriptTrainer::FinishPasses() {
  for (Advance(); state_.in_pass(); Advance()) buffer_.FinishPass();
}

void ScriptTrainer::Do(Action action) {
  switch (action) {
    case Action::kNone:
      return;
    case Action::kRequestWeights:
      return link_.Send({{"kind", "request_weights"}});
    case Action::kMerge:
      return Merge();
    case Action::kAwaitExchanges:
      return AwaitExchanges();
    case Action::kWriteChanges:
      return WriteChanges();
    case Action::kSendChanges:
      return SendBuffer({{"add", true}});
    case Action::kSendNewWeights:
    case Action::kSendLastWeights:
      return SendWeights(/*discarded=*/action == Action::kSendLastWeights);
    case Action::kReportLastStep:
      options_.on_last_step();
      return AskToFinalize();
  }
}

void ScriptTrainer::AwaitExchanges() {
  {
    MutexLock lock(mutex_);
    planner_.NoteIdleCores(cores_.idle());
    planner_.NoteHandOver(clock_.Now(), progress_meter_.members());
  }
  const ExchangePlan plan = Plan();
  // The script follows the plan that it got last. If it waits by that one only, it must not be kept
  // for as long as exchanges in the background may take.
  const bool outdated = state_.last().waits && plan.wait == 0;
  const gossip::HandedOver hand_over{.exchanges = plan.exchanges,
                                     .asks = plan.asks,
                                     .within = FromSeconds(outdated ? 0 : plan.hold),
                                     .script_waits = state_.last().waits,
                                     .step = FromSeconds(plan.step),
                                     .cycle = FromSeconds(plan.cycle)};
  options_.on_hand_over(hand_over, [this, number = ++hand_overs_] {
    link_.Post([this, number] {
      if (number != hand_overs_) return;
      state_.OnExchanged();
      Serve();
    });
  });
}

// Before the pass, which may miss what is mixed meanwhile. Returns whether the whole model was
// exchanged since the last time.
bool ScriptTrainer::BeginHandBack() {
  tells_mixed_ = state_.last().listens;
  const uint64_t mixes = store_.mixes();
  return std::exchange(mixes_, mixes) != mixes;
}

void ScriptTrainer::WriteChanges() {
  bool looks_ahead = (BeginHandBack() || predictor_.lookahead()) && state_.trains_on();
  if (MutexLock lock(mutex_); edited_) looks_ahead = false;  // the next steps do not repeat an edit
  const float lookahead =
      predictor_.lookahead().value_or(Lookahead(Members(), buffer_.update().steps));
  buffer_.WriteChanges(clock_.Now(), looks_ahead ? lookahead : 0, [this] {
    state_.OnWritten();
    MutexLock lock(mutex_);
    planner_.NoteMerge(buffer_.update().seconds, buffer_.update().cpu_seconds,
                       buffer_.CopiedShare(state_.last().part));
  });
}

void ScriptTrainer::SendWeights(bool discarded) {
  BeginHandBack();
  predictor_.Clear();
  buffer_.WriteWeights();
  json message{{"add", false}};
  if (discarded) message["discarded"] = true;
  if (initial_.OnWeights()) message["initial"] = true;
  SendBuffer(std::move(message));
}

void ScriptTrainer::SendBuffer(json message) {
  const ExchangePlan plan = Plan();
  message["kind"] = "buffer";
  AddPlan(plan, message);
  if (const Part& part = buffer_.written()) message["changes"] = RangesOf(*part, store_.grid());
  if (const Part& part =
          buffer_.PlanNext(clock_.Now(), state_.job_finished() ? ExchangePlan() : plan)) {
    message["next_part"] = RangesOf(*part, store_.grid());
  }
  link_.Send(message, std::exchange(donated_, nullptr));
}

// Adds the script's update to the store.
void ScriptTrainer::Merge() {
  cores_.Update(clock_.Now(), ProcessCpuSeconds());
  // A member that is alone gains nothing from a faster pass.
  const double most_threads = Members() > 1 ? kMostThreads : 1;
  store_.SetThreads(static_cast<int>(std::clamp(cores_.idle() + cores_.own(), 1.0, most_threads)));
  const Steps steps = std::exchange(unmerged_, {});
  const bool trains_on = state_.trains_on();
  const auto accepts = [this, steps, trains_on](const UpdateNorms& norms) {
    updates_.Add(steps);
    const bool accepted = Accepts(norms);
    predictor_.Predict(buffer_.update().steps, accepted && trains_on ? StepsToPredictFor() : 0);
    return accepted;
  };
  buffer_.Merge(state_.last().part, steps.count, accepts, [this] { NoteMerged(); });
}

// On the thread of the pass.
bool ScriptTrainer::Accepts(const UpdateNorms& norms) {
  using Verdict = train::UpdateGuard::Verdict;
  const Part& part = buffer_.update().part;
  if (part && updates_.has_large_steps()) return false;
  const train::Update update = updates_.Measure(part, norms);
  MutexLock lock(mutex_);
  const train::UpdateGuard& guard = progress_meter_.guard;
  if (part && !(guard.IsHealthy(update) && guard.IsHealthy(updates_.MeasureAlone(part, norms)))) {
    return false;
  }
  if (update.length <= 2 * guard.Scale().length) updates_.AcceptLargeSteps();
  if (!updates_.Take(part, norms)) return true;
  const Verdict verdict = progress_meter_.Judge(update);
  edited_ = train::UpdateGuard::IsEdit(update) &&
            update.length > api::kOverMedianLength * progress_meter_.counts.updates.scale.length;
  const bool counts = verdict == Verdict::kNotFinite && !guard.rejects();
  not_finite_ = counts ? not_finite_ + 1 : 0;
  return verdict == Verdict::kAccepted;
}

double ScriptTrainer::StepsToPredictFor() const {
  MutexLock lock(mutex_);
  return edited_ || progress_meter_.members() < 2 ? 0 : planner_.ExchangeSteps();
}

void ScriptTrainer::NoteMerged() {
  bool diverged = false;
  const uint64_t staleness = store_.mixes() - mixes_;
  {
    MutexLock lock(mutex_);
    progress_meter_.counts.staleness_sum += static_cast<double>(staleness);
    diverged = not_finite_ == api::kMostNotFinite;
  }
  state_.OnMerged(buffer_.update().discarded);
  if (!buffer_.update().discarded) return;
  if (!diverged) {
    options_.on_report_due();
  } else {
    options_.on_failure(absl::InternalError(
        "training diverged: the model's weights are no longer finite, even after repeated resets "
        "to the last finite weights; try a lower learning rate or gradient clipping, or "
        "script.learningRateRamp if several workers diverge in their first steps"));
  }
}

void ScriptTrainer::AnswerNext() {
  const bool stops = request_->skips && !state_.job_finished();
  if (!stops_early_.exchange(stops) && stops) options_.on_report_due();
  if (stops) {  // until Finish
    const ScriptBatches::Work skipped = batches_.Skip();
    MutexLock lock(mutex_);
    return progress_meter_.SkipSamples(skipped.samples - skipped.unleased);
  }
  std::optional<json> answer = state_.job_finished() ? json::object() : batches_.Answer(*request_);
  if (!answer) return;  // until Wake
  request_.reset();
  if (batches_.working() && !working_since_) working_since_ = clock_.Now();
  (*answer)["kind"] = "next";
  (*answer)["over"] = state_.job_finished();
  AddPlan(Plan(), *answer);
  (*answer)["data_epochs"] = Epochs();
  if (MutexLock lock(mutex_); stopped_at_) (*answer)["stopped_at"] = *stopped_at_;
  AddChief(*answer);
  link_.Send(*answer);
}

void ScriptTrainer::OnFinalized(train::ScriptResult result) {
  state_.OnFinalized();
  store_.Load(model_->weights());
  auto done = std::exchange(finalize_, nullptr);
  if (!done) return;
  result_ = result;
  finalized_ = true;
  activity_.NoteResult();
  done(train::Finalized{.result = std::move(result)});
  if (!saves_) link_.Send({{"kind", "saved"}});
}

}  // namespace grapevine::script
