#include "worker/script/script_exchange.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "api/health_rules.h"
#include "worker/script/extrapolation.h"

namespace grapevine::script {
namespace {

constexpr double kMostThreads = 8;  // more do not get more out of the memory

}  // namespace

ScriptExchange::ScriptExchange(Session session, ScriptLink& link, const Clock& clock,
                               ScriptStore& store, int64_t script_every)
    : session_(std::move(session)),
      link_(link),
      clock_(clock),
      store_(store),
      script_every_(script_every),
      pass_(store.elements(), [this] {
        link_.Post([this] {
          pass_.Finish();
          session_.on_change();
        });
      }) {
  SetOverrides({});
}

void ScriptExchange::SetMembers(uint32_t members) {
  MutexLock lock(mutex_);
  members_ = std::max(members, 1u);
}

void ScriptExchange::SetGuard(const train::GuardSettings& settings) {
  MutexLock lock(mutex_);
  guard_.Set(settings);
}

void ScriptExchange::SetOverrides(const ScriptOverrides& overrides) {
  MutexLock lock(mutex_);
  planner_.Set(CombineSettings(overrides.exchanges, script_every_));
  lr_scale_ = overrides.lr_scale;
}

ExchangePlan ScriptExchange::PlanForScript() const {
  ExchangePlan plan = planner_.Plan(members_);
  if (session_.awaits_state()) plan.every = 1;
  return plan;
}

void ScriptExchange::AddPlan(nlohmann::json& message) const {
  MutexLock lock(mutex_);
  const ExchangePlan plan = PlanForScript();
  message["members"] = members_;
  message["plan"] = {{"every", plan.every},
                     {"wait", plan.wait},
                     {"exchange_steps", std::max(planner_.ExchangeSteps(plan),
                                                 static_cast<double>(plan.exchange_after))},
                     {"lr_scale", lr_scale_}};
}

train::TrainerCounts ScriptExchange::AddCounts(train::TrainerCounts counts) const {
  MutexLock lock(mutex_);
  counts.updates = guard_.counts();
  counts.skipped_steps += not_finite_;
  counts.staleness_sum = static_cast<double>(staleness_);
  return counts;
}

std::string ScriptExchange::warning() const {
  MutexLock lock(mutex_);
  return planner_.warning();
}

void ScriptExchange::NoteReport(const ScriptReport& report) {
  unmerged_.Add(report.steps);
  steps_since_exchange_ += report.steps.count;
  steps_since_whole_ += report.steps.count;
  MutexLock lock(mutex_);
  if (report.training_changed) guard_.Restart();
  if (report.step_seconds) planner_.NoteSteps(report.steps.count, *report.step_seconds);
}

void ScriptExchange::NoteExchange(Duration took, double share, Duration chunk_delay) {
  const double before = std::exchange(exchange_cpu_seconds_, ThreadCpuSeconds());
  MutexLock lock(mutex_);
  planner_.NoteExchange(ToSeconds(took), exchange_cpu_seconds_ - before, share);
  planner_.NoteChunkDelay(ToSeconds(chunk_delay));
}

double ScriptExchange::ShareOf(const ModelPart& part) const {
  return part ? static_cast<double>(part->size()) / store_.chunks() : 1;
}

void ScriptExchange::OnWeights(HandOver hand_over) {
  {
    MutexLock lock(mutex_);
    if (hand_over.copy_seconds > 0) {
      planner_.NoteCopy(hand_over.copy_seconds,
                        (ShareOf(written_) + (hand_over.part ? ShareOf(next_) : 1)) / 2);
    }
    // A part has to reach the engine, which names the next one.
    const ExchangePlan plan = PlanForScript();
    hand_over.due &= hand_over.part || steps_since_exchange_ + plan.every > plan.exchange_after;
  }
  added_ahead_ = written_ahead_;
  if (!hand_over.part) steps_since_whole_ = 0;
  state_.OnWeights(hand_over);
  if (state_.script_finished()) FinishPasses();
}

void ScriptExchange::RequestWeights() {
  state_.WantWeights();
  Advance();
}

void ScriptExchange::Advance() {
  const auto next = [this] { return state_.Next(session_.asks_for_batch()); };
  for (auto action = next(); action != HandOverState::Action::kNone; action = next()) Do(action);
}

void ScriptExchange::FinishPasses() {
  for (Advance(); state_.in_pass(); Advance()) pass_.Finish();
}

void ScriptExchange::Do(HandOverState::Action action) {
  using enum HandOverState::Action;
  switch (action) {
    case kNone:
      return;
    case kRequestWeights:
      if (state_.script_finished()) store_.ForgetUpdates();  // which makes room for the floats
      return link_.Send({{"kind", "request_weights"}, {"exact", state_.script_finished()}});
    case kMerge:
      return Merge();
    case kAwaitExchanges:
      return AwaitExchanges();
    case kWriteChanges:
      return WriteChanges();
    case kSendChanges:
      return SendBuffer({{"add", true}});
    case kSendNewWeights:
    case kSendLastWeights:
      return SendWeights(/*discarded=*/action == kSendLastWeights);
    case kReportLastStep:
      store_.End();
      return session_.on_last_step();
  }
}

void ScriptExchange::StartPass(std::function<void()> work, std::function<void()> then) {
  pass_.Start(
      [this, work = std::move(work)] {
        const Time began = clock_.Now();
        const double cpu_before = ThreadCpuSeconds();
        work();
        pass_seconds_ += ToSeconds(clock_.Now() - began);
        pass_cpu_seconds_ += ThreadCpuSeconds() - cpu_before;
      },
      std::move(then));
}

void ScriptExchange::Merge() {
  cores_.Update(clock_.Now(), ProcessCpuSeconds());
  const Steps steps = std::exchange(unmerged_, {});
  merged_ = state_.last().part ? next_ : ModelPart();
  if (merged_) steps_per_part_ += (static_cast<double>(steps.count) - steps_per_part_) / 4;
  ScriptStore::Update update{.chunks = merged_ ? *merged_ : store_.AllChunks(),
                             .rounded = state_.last().rounded,
                             .steps = steps.count};
  {
    MutexLock lock(mutex_);
    update.goes_on = state_.trains_on() && members_ > 1;
    update.exchange_steps = planner_.ExchangeSteps(planner_.Plan(members_));
    // A member that is alone gains nothing from a faster pass.
    const double most_threads = members_ > 1 ? kMostThreads : 1;
    store_.pool().SetThreads(
        static_cast<int>(std::clamp(cores_.idle() + cores_.own(), 1.0, most_threads)));
  }
  pass_seconds_ = pass_cpu_seconds_ = 0;
  StartPass(
      [this, steps, update = std::move(update), job_step = state_.last().job_step]() mutable {
        updates_.Add(steps);
        accepted_ = Accepts(store_.MeasureUpdate(update));
        update.goes_on &= !edited_;  // the next steps do not repeat an edit
        if (accepted_ && edited_) session_.on_edit(job_step);
        if (!accepted_) update.chunks.clear();
        store_.AddUpdate(update);
      },
      [this] { NoteMerged(); });
}

// A part that is not accepted stays with the script, whose next hand-over has the whole model.
bool ScriptExchange::Accepts(const UpdateNorms& norms) {
  using Verdict = train::UpdateGuard::Verdict;
  if (merged_ && updates_.has_large_steps()) return false;
  const train::Update update = updates_.Measure(merged_, norms);
  const train::Update alone = updates_.MeasureAlone(merged_, norms);
  MutexLock lock(mutex_);
  if (merged_ && !(guard_.IsHealthy(update) && guard_.IsHealthy(alone))) return false;
  // The guard has no scale in the first steps, nor after a restart.
  const double usual = guard_.Scale().length > 0 ? guard_.Scale().length : last_length_;
  edited_ = samples_steps_ && train::UpdateGuard::IsEdit(alone) &&
            alone.length > api::kOverMedianLength * usual;
  if (alone.rate > 0 && std::isfinite(alone.length) && (!edited_ || usual == 0))
    last_length_ = alone.length;
  if (merged_ && edited_) return false;  // peers must get all of it at once
  if (update.length <= 2 * guard_.Scale().length) updates_.AcceptLargeSteps();
  if (!updates_.Take(merged_, norms)) return true;
  const Verdict verdict = guard_.Judge(update);
  not_finite_ += verdict == Verdict::kNotFinite ? 1 : 0;
  const bool counts = verdict == Verdict::kNotFinite && !guard_.rejects();
  not_finite_in_a_row_ = counts ? not_finite_in_a_row_ + 1 : 0;
  return verdict == Verdict::kAccepted;
}

void ScriptExchange::NoteMerged() {
  bool diverged = false;
  {
    MutexLock lock(mutex_);
    staleness_ += store_.mixes() - mixes_;
    diverged = not_finite_in_a_row_ == api::kMostNotFinite;
  }
  const bool discarded = !accepted_ && !merged_;
  state_.OnMerged(accepted_);
  if (!accepted_ || state_.job_finished()) next_.reset();
  if (!discarded) return;
  if (!diverged) return session_.on_discarded();
  session_.on_failure(absl::InternalError(
      "training diverged: the model's weights are no longer finite, even after repeated resets "
      "to the last finite weights; try a lower learning rate or gradient clipping, or "
      "script.learningRateRamp if several workers diverge in their first steps"));
}

void ScriptExchange::AwaitExchanges() {
  ExchangePlan plan;
  {
    MutexLock lock(mutex_);
    planner_.NoteIdleCores(cores_.idle());
    planner_.NoteHandOver(clock_.Now(), members_);
    plan = planner_.Plan(members_);
  }
  // An exchange that comes early does not move the next one.
  steps_since_exchange_ = std::min<int64_t>(0, steps_since_exchange_ - plan.exchange_after);
  // The script follows the plan that it got last. If it waits by that one only, it must not be kept
  // for as long as exchanges in the background may take.
  const bool outdated = state_.last().waits && plan.wait == 0;
  // A GPU may end its copy too late for the next step, so hand-overs can be rarer than planned.
  const double rarer = std::clamp(steps_per_part_ / static_cast<double>(plan.every), 1.0, 3.0);
  const gossip::HandedOver hand_over{.exchanges = plan.exchanges,
                                     .asks = plan.asks,
                                     .within = FromSeconds(outdated ? 0 : plan.hold),
                                     .script_waits = state_.last().waits,
                                     .step = FromSeconds(plan.step),
                                     .job_step = state_.last().job_step,
                                     .rare = plan.exchange_after > 1,
                                     .part = merged_,
                                     .next_share = plan.part * rarer};
  session_.on_hand_over(hand_over, [this, number = ++hand_overs_](ModelPart next) {
    link_.Post([this, number, next = std::move(next)] {
      if (number != hand_overs_ || !state_.awaits_exchanges()) return;
      next_ = next;
      state_.OnExchanged();
      session_.on_change();
    });
  });
}

void ScriptExchange::WriteChanges() {
  mixes_ = store_.mixes();
  written_ = merged_ && !written_ahead_ ? store_.MixedChunks() : ModelPart();
  std::optional<float> lookahead;
  if (MutexLock lock(mutex_);
      state_.trains_on() && members_ > 1 && !merged_ && !session_.awaits_state()) {
    lookahead = LookaheadSteps(members_);
  }
  written_ahead_ = lookahead.has_value();
  StartPass(
      [this, lookahead] {
        store_.WriteChanges(written_ ? *written_ : store_.AllChunks(), lookahead);
      },
      [this] {
        state_.OnWritten();
        MutexLock lock(mutex_);
        planner_.NoteMerge(pass_seconds_, pass_cpu_seconds_,
                           (ShareOf(written_) + ShareOf(merged_)) / 2);
      });
}

void ScriptExchange::SendWeights(bool discarded) {
  mixes_ = store_.mixes();
  written_.reset();
  added_ahead_ = written_ahead_ = false;
  store_.WriteWeights();
  nlohmann::json message{{"add", false}};
  if (discarded) message["discarded"] = true;
  SendBuffer(std::move(message));
}

void ScriptExchange::SendBuffer(nlohmann::json message) {
  message["kind"] = "buffer";
  AddPlan(message);
  samples_steps_ = message["members"] > 1;
  if (session_.awaits_state()) next_.reset();
  if (written_) message["changes"] = RangesOf(*written_, store_.grid());
  if (next_) message["next_part"] = RangesOf(*next_, store_.grid());
  session_.send_buffer(std::move(message));
}

}  // namespace grapevine::script
