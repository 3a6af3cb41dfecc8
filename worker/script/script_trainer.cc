#include "worker/script/script_trainer.h"

#include <algorithm>
#include <utility>

#include "api/object_fields.h"
#include "base/log.h"

namespace grapevine::script {

using nlohmann::json;

ScriptTrainer::ScriptTrainer(ScriptTrainerOptions options, ScriptLink& link,
                             std::shared_ptr<const ScriptModel> model, ScriptStore& store,
                             train::LeaseQueue& leases)
    : options_(std::move(options)),
      link_(link),
      model_(std::move(model)),
      store_(store),
      leases_(leases),
      exchange_(SessionForExchange(), link, clock_, store, model_->every),
      batches_(options_.seed, *model_, leases) {}

ScriptExchange::Session ScriptTrainer::SessionForExchange() {
  return {.on_hand_over = options_.on_hand_over,
          .on_edit = options_.on_edit,
          .asks_for_batch = [this] { return request_.has_value(); },
          .awaits_state = [this] { return states_.waits_to_ask(); },
          .on_change = [this] { Serve(); },
          .send_buffer =
              [this](json message) {
                if (message["add"] == false && initial_.OnWeights()) message["initial"] = true;
                link_.Send(message, std::exchange(donated_, nullptr));
              },
          .on_last_step =
              [this] {
                options_.on_last_step();
                AskToFinalize();
              },
          .on_discarded = options_.on_report_due,
          .on_failure = options_.on_failure};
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
    exchange_.FinishPasses();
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
    if (!left_) state_.OnPause();  // else the script may yet take the changes of its last exchange
    exchange_.FinishPasses();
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
    state_.OnJobFinished();
    exchange_.FinishPasses();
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
  exchange_.SetMembers(members);
  MutexLock lock(mutex_);
  progress_meter_.SetProgress(members, epochs);
}

void ScriptTrainer::SetGuard(const train::GuardSettings& settings) { exchange_.SetGuard(settings); }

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
    // The coordinator calls each second, so the ends of waits are noted here.
    NoteWaiting();
    states_.Ask();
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
  return exchange_.AddCounts(progress_meter_.counts);
}

std::vector<api::BatchRange> ScriptTrainer::TakeUntrained() {
  MutexLock lock(mutex_);
  return std::exchange(untrained_, {});
}

void ScriptTrainer::LoadOwnStart() {
  link_.Do([this] {
    if (!state_.has_begun()) store_.Load(model_->weights());
  });
}

std::span<std::byte> ScriptTrainer::AllocateState(size_t bytes) {
  donor_buffer_ = MappedFile::MakeForState(bytes);
  if (donor_buffer_) return donor_buffer_->bytes();
  LogError("cannot allocate {} bytes for a state transfer", bytes);
  return {};
}

void ScriptTrainer::TakeState() {
  link_.Post([this, state = std::move(donor_buffer_)]() mutable { donated_ = std::move(state); });
}

// Whether that is done. A checkpoint has the script's weights, which must have no lookahead. A
// joiner gets the store's, which must have the same steps as the rest of the state.
bool ScriptTrainer::PrepareForState(bool checkpoint) {
  if (!state_.may_train() || state_.script_finished() || left_) return true;
  if (checkpoint ? !exchange_.looks_ahead() : !exchange_.lacks_steps()) return true;
  // Such a script is between two batches, and makes no step for now.
  if (request_ && !request_->skips && (request_->waits || request_->start == 0))
    exchange_.RequestWeights();
  return false;
}

void ScriptTrainer::Restore(std::shared_ptr<MappedFile> state, const std::string& weights_of,
                            std::function<void(absl::Status)> done) {
  link_.Post([this, state = std::move(state), weights_of, done = std::move(done)]() mutable {
    exchange_.FinishPasses();
    // The script may have begun with these weights, but a joiner needs the optimisers' state too.
    if (weights_of.empty()) initial_.Withdraw();
    restored_ = std::move(done);
    state_.OnLoad();
    link_.Send({{"kind", "load"}, {"weights_of", weights_of}}, state);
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
  store_.WriteWeights();
  state_.OnFinalize();
  json request{{"kind", "finalize"}};
  AddChief(request);
  link_.Send(request);
}

void ScriptTrainer::On(const Message& message) {
  const json& body = message.body;
  const json& kind = body["kind"];
  if (logged_.Note(body)) {
    if (logged_.is_half_full()) options_.on_report_due();
    return;
  }
  NoteReport(ReportIn(body));
  if (kind != "next" && kind != "status") exchange_.FinishPasses();
  if (kind == "next") {
    request_ = RequestIn(body);
    if (!has_model_.exchange(true)) options_.on_report_due();
    Serve();
  } else if (kind == "weights") {
    exchange_.OnWeights(HandOverIn(body));
    Serve();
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
    exchange_.FinishPasses();
  } else if (kind == "finalized") {
    OnFinalized(ResultIn(body));
  } else if (kind == "closed") {
    states_.Stop();
  } else if (kind == "signalled") {
    options_.on_signal();
  } else if (kind == "leave" || kind == "ending") {
    left_ = true;
    states_.Ask();
  } else {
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
  exchange_.NoteReport(report);
  if (report.steps.count > 0 && steps_began_) {
    const Time now = clock_.Now();
    options_.on_activity(
        {.begun = *std::exchange(steps_began_, now), .ended = now, .steps = report.steps.count});
  }
  MutexLock lock(mutex_);
  std::ranges::copy(batches_.TakeLastDone(report.untrained), std::back_inserter(untrained_));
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
  exchange_.Advance();
  states_.Ask();
  if (request_ && state_.may_train()) AnswerNext();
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
  if (request_->waits || !steps_began_) steps_began_ = clock_.Now();
  request_.reset();
  if (batches_.working() && !working_since_) working_since_ = clock_.Now();
  (*answer)["kind"] = "next";
  (*answer)["over"] = state_.job_finished();
  exchange_.AddPlan(*answer);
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
