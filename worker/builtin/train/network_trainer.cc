#include "worker/builtin/train/network_trainer.h"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <deque>
#include <limits>
#include <stop_token>
#include <thread>
#include <utility>
#include <vector>

#include "api/health_rules.h"
#include "base/check.h"
#include "base/mutex.h"
#include "worker/builtin/dataset/prefetch.h"
#include "worker/builtin/optimizer/clip.h"
#include "worker/train/progress_meter.h"

namespace grapevine::train {
namespace {

constexpr size_t kLossWindow = 20;
// A step is a forward pass and a backward pass, which is twice the work.
constexpr double kStepOverForward = 3;

int StalenessBucket(uint64_t staleness) {
  if (staleness <= 1) return static_cast<int>(staleness);
  return std::min(kStalenessBuckets - 1, 1 + static_cast<int>(std::bit_width(staleness - 1)));
}

}  // namespace

class NetworkTrainer::Loop {
 public:
  Loop(TrainerOptions options, Learner& learner, nn::Model& model, const dataset::Dataset& dataset,
       store::ParameterStore& store, LeaseQueue& leases)
      : options_(std::move(options)),
        learner_(learner),
        model_(model),
        dataset_(dataset),
        store_(store),
        leases_(leases),
        schedule_(options_.schedule),
        prefetch_({.batch_size = options_.batch_size,
                   .seed = options_.seed,
                   .threads = options_.prefetch_threads,
                   .placements = options_.placements},
                  dataset, [&leases] { return leases.Next(); }) {
    learner_.SetCheck([this](double length, double rate) {
      checked_ = true;
      return Accepts(length, rate);
    });
  }

  void Start() {
    prefetch_.Start();
    thread_ = std::jthread([this](const std::stop_token& stop) { Run(stop); });
  }

  void Stop() {
    leases_.Stop();
    {
      MutexLock lock(mutex_);
      stopped_ = true;
      changed_.NotifyAll();
    }
    thread_.request_stop();
    prefetch_.Interrupt();
    if (thread_.joinable()) thread_.join();
    prefetch_.Stop();
  }

  void Pause() {
    MutexLock lock(mutex_);
    paused_ = true;
    epochs_ = 0;
    progress_meter_.SetProgress(progress_meter_.members(), 0);
    prefetch_.Interrupt();
    while (in_step_) changed_.Wait(mutex_);
  }

  void Resume() {
    MutexLock lock(mutex_);
    paused_ = false;
    changed_.NotifyAll();
  }

  void SetProgress(uint32_t members, double epochs) {
    MutexLock lock(mutex_);
    progress_meter_.SetProgress(members, epochs);
  }

  void SetGuard(const GuardSettings& settings) {
    MutexLock lock(mutex_);
    progress_meter_.guard.Set(settings);
  }

  void AddJob(std::function<void(bool cancelled)> job) {
    {
      MutexLock lock(mutex_);
      if (!stopped_) {
        jobs_.push_back(std::move(job));
        changed_.NotifyAll();
        prefetch_.Interrupt();
        return;
      }
    }
    job(true);
  }

  absl::StatusOr<Evaluation> Evaluate() {
    return train::Evaluate(model_, dataset_, Weights(store_), ThisPass());
  }

  absl::StatusOr<Finalized> Finalize() {
    const int64_t samples = dataset_.size(dataset::Split::kTest);
    if (samples == 0) return absl::FailedPreconditionError("the test set is empty");
    const std::span<float> weights = Weights(store_);
    if (auto status = Recalibrate(model_, dataset_, weights, ThisPass()); !status.ok()) {
      return status;
    }
    store_.Load(weights);
    const double rate = kStepOverForward * counts().samples_per_second;
    return Finalized{.test_samples = samples,
                     .evaluation_seconds = rate > 0 ? static_cast<double>(samples) / rate : 0};
  }

  absl::StatusOr<SliceSums> EvaluateSlice(const store::ParameterStore* weights,
                                          const Slice& slice) {
    return train::EvaluateSlice(model_, dataset_, Weights(weights != nullptr ? *weights : store_),
                                slice, ThisPass());
  }

  // Runs `work` on the trainer thread and passes its result to `done`.
  template <typename Found>
  void Answer(std::function<absl::StatusOr<Found>()> work,
              std::function<void(absl::StatusOr<Found>)> done) {
    AddJob([this, work = std::move(work), done = std::move(done)](bool cancelled) {
      if (cancelled) return done(absl::CancelledError("training was stopped"));
      absl::StatusOr<Found> found = work();
      const absl::Status readable = dataset_.Readable();
      done(readable.ok() ? std::move(found) : readable);
    });
  }

  TrainerCounts counts() const {
    MutexLock lock(mutex_);
    return progress_meter_.counts;
  }

 private:
  struct BegunStep {
    Time at;
    Draw draw;
    int64_t samples = 0;
    double learning_rate = 0;
  };

  void Run(const std::stop_token& stop) {
    while (!stop.stop_requested()) {
      if (DoJob() || WaitWhilePaused()) continue;
      // Null when there is something else to do.
      const Time asked = clock_.Now();
      const dataset::PreparedBatch* batch = prefetch_.Next();
      Tell(Activity::Kind::kWaitForBatch, asked);
      if (const absl::Status readable = dataset_.Readable(); !readable.ok()) {
        Fail(readable);
        continue;
      }
      if (batch == nullptr) continue;
      if (!MayStep()) continue;  // the batch stays for when training goes on
      const dataset::PreparedBatch* const next = prefetch_.AfterNext();
      if (leases_.Start(batch->draw)) Step(*batch, next);
      prefetch_.Release();
      if (options_.await_exchanges) {
        EndSteps();
        AwaitExchanges();
      } else if (next == nullptr) {
        EndSteps();  // it may be long until there is another one
      }
    }
    EndSteps();
    while (DoJob()) continue;
  }

  void AwaitExchanges() {
    const Time begun = clock_.Now();
    options_.await_exchanges();
    const Duration waited = clock_.Now() - begun;
    Tell(Activity::Kind::kWaitForMembers, begun);
    waited_ += ToSeconds(waited);
    MutexLock lock(mutex_);
    progress_meter_.counts.waited_seconds += ToSeconds(waited);
  }

  // Runs the job that has waited longest, if there is one; after Stop, only cancels it.
  bool DoJob() {
    std::function<void(bool)> job;
    bool cancelled = false;
    {
      MutexLock lock(mutex_);
      if (jobs_.empty()) return false;
      job = std::move(jobs_.front());
      jobs_.pop_front();
      cancelled = stopped_;
    }
    if (cancelled) {
      job(true);
      return true;
    }
    EndSteps();
    const Time begun = clock_.Now();
    options_.on_rest(true);
    job(false);
    options_.on_rest(false);
    Tell(Activity::Kind::kEvaluation, begun);
    return true;
  }

  // True if it had to wait; false if training may go on.
  bool WaitWhilePaused() {
    {
      MutexLock lock(mutex_);
      if (!paused_) return false;
    }
    EndSteps();
    const Time begun = clock_.Now();
    options_.on_rest(true);
    {
      MutexLock lock(mutex_);
      while (paused_ && !stopped_ && jobs_.empty()) changed_.Wait(mutex_);
    }
    options_.on_rest(false);
    Tell(Activity::Kind::kPause, begun);
    return true;
  }

  // Reports an activity that ends now.
  void Tell(Activity::Kind kind, Time begun, Duration blocked = {}) {
    options_.on_activity({.kind = kind, .begun = begun, .ended = clock_.Now(), .blocked = blocked});
  }

  bool MayStep() {
    MutexLock lock(mutex_);
    if (paused_ || stopped_) return false;
    in_step_ = true;
    return true;
  }

  // Afterwards none is under way.
  void EndSteps() {
    while (!begun_.empty()) EndStep();
    MutexLock lock(mutex_);
    in_step_ = false;
    changed_.NotifyAll();
  }

  // Begins the batch's step. If the learner works ahead, the step before it ends meanwhile, and
  // this one goes on.
  void Step(const dataset::PreparedBatch& batch, const dataset::PreparedBatch* next) {
    const double learning_rate = LearningRate();
    begun_.push_back({.at = clock_.Now(),
                      .draw = batch.draw,
                      .samples = batch.samples,
                      .learning_rate = learning_rate});
    learner_.Begin(View(batch), learning_rate);
    if (begun_.size() > 1) EndStep();
    if (next != nullptr) learner_.Fetch(View(*next));
    if (!learner_.works_ahead()) EndStep();
  }

  // Ends the step that was begun first.
  void EndStep() {
    const BegunStep step = begun_.front();
    begun_.pop_front();
    const StepOutcome outcome = learner_.End();
    const Time begun = std::max(step.at, ended_);  // until then the step before it was computed
    ended_ = clock_.Now();
    Note(step, outcome, begun);
    leases_.Done(step.draw);
  }

  bool Accepts(double length, double rate) {
    const Update update{length, rate, /*harmless=*/optimizer::RelativeLimit::kHarmlessStep};
    MutexLock lock(mutex_);
    return progress_meter_.Judge(update) == UpdateGuard::Verdict::kAccepted;
  }

  void Note(const BegunStep& step, const StepOutcome& outcome, Time begun) {
    Tell(Activity::Kind::kStep, begun, outcome.blocked);
    const bool checked = std::exchange(checked_, false);
    if (!checked) {  // the guard still counts it
      Accepts(outcome.applied ? 0 : std::numeric_limits<double>::quiet_NaN(), step.learning_rate);
    }
    if (!outcome.applied) {
      Skip(step, /*finite=*/checked);
      return;
    }
    skipped_in_a_row_ = 0;
    options_.on_step();

    losses_.push_back(outcome.loss);
    if (losses_.size() > kLossWindow) losses_.pop_front();
    double loss = 0;
    for (double one : losses_) loss += one / static_cast<double>(losses_.size());
    const double seconds = ToSeconds(clock_.Now() - begun);

    MutexLock lock(mutex_);
    ++progress_meter_.counts.steps;
    progress_meter_.AddSamples(step.samples, step.draw.leased() ? 0 : step.samples);
    progress_meter_.counts.loss = loss;
    progress_meter_.counts.learning_rate = step.learning_rate;
    progress_meter_.NoteRate(step.samples, seconds + std::exchange(waited_, 0));
    progress_meter_.counts.trainer_seconds += seconds;
    progress_meter_.counts.blocked_seconds += ToSeconds(outcome.blocked);
    progress_meter_.counts.staleness_sum += static_cast<double>(outcome.staleness);
    ++progress_meter_.counts.staleness[StalenessBucket(outcome.staleness)];
    ++progress_meter_.counts.step_seconds[api::ExchangeBucket(seconds)];
  }

  TrainingBatch View(const dataset::PreparedBatch& batch) const {
    TrainingBatch view{.labels = std::span(batch.labels).first(batch.samples),
                       .number = batch.number};
    if (options_.placements) {
      view.placements = std::span(batch.placements).first(batch.samples);
    } else {
      view.images = std::span(batch.images).first(batch.samples * dataset_.shape().elements());
    }
    return view;
  }

  // The weights to evaluate. The buffer is allocated at first use, since few members evaluate.
  std::span<float> Weights(const store::ParameterStore& store) {
    weights_.resize(store.elements());
    store.Read(weights_);
    return weights_;
  }

  // Follows the job's progress and not the epoch of the batch, since leases of different
  // epochs are out at the same time.
  double LearningRate() {
    MutexLock lock(mutex_);
    epochs_ = std::max(epochs_, progress_meter_.Epochs(dataset_.size(dataset::Split::kTrain)));
    return schedule_.NextRate(epochs_, static_cast<int>(progress_meter_.members()), store_.mixes());
  }

  // Leaves the weights as they are. One bad batch, or one bad exchange that later ones average out,
  // must not end a job; many bad steps in a row mean that the weights themselves are bad.
  void Skip(const BegunStep& step, bool finite) {
    {
      MutexLock lock(mutex_);
      progress_meter_.AddSamples(step.samples, step.draw.leased() ? 0 : step.samples);
      if (finite || progress_meter_.guard.rejects()) return;
    }
    if (++skipped_in_a_row_ != api::kMostNotFinite) return;
    Fail(absl::InternalError(
        fmt::format("training diverged: loss or gradient not finite in {} steps in a row, at "
                    "learning rate {:.4g}; try a lower learningRate, a number for maxGradientNorm, "
                    "learningRateScaling Sqrt or a longer warm-up",
                    api::kMostNotFinite, step.learning_rate)));
  }

  void Fail(const absl::Status& why) {
    {
      MutexLock lock(mutex_);
      paused_ = true;
    }
    if (!std::exchange(failed_, true)) options_.on_failure(why);
  }

  Pass ThisPass() {
    return {.batch_size = model_.batch_size(),
            .threads = options_.prefetch_threads,
            .stop = thread_.get_stop_token()};
  }

  const TrainerOptions options_;
  const RealClock clock_;
  Learner& learner_;
  nn::Model& model_;
  const dataset::Dataset& dataset_;
  store::ParameterStore& store_;
  LeaseQueue& leases_;

  // Used by the trainer thread only.
  optimizer::Schedule schedule_;
  std::vector<float> weights_;
  std::deque<double> losses_;
  double waited_ = 0;            // seconds for other members, since the last step
  std::deque<BegunStep> begun_;  // at most two
  Time ended_ = Time::min();     // the last one that has ended
  int skipped_in_a_row_ = 0;
  bool checked_ = false;  // the learner has called the check in the step under way
  bool failed_ = false;

  dataset::Prefetch prefetch_;
  std::jthread thread_;

  mutable Mutex mutex_;  // locked before the prefetch's mutex
  CondVar changed_;
  bool paused_ ABSL_GUARDED_BY(mutex_) = true;
  bool stopped_ ABSL_GUARDED_BY(mutex_) = false;
  bool in_step_ ABSL_GUARDED_BY(mutex_) = false;
  double epochs_ ABSL_GUARDED_BY(mutex_) = 0;  // latest estimate
  std::deque<std::function<void(bool cancelled)>> jobs_ ABSL_GUARDED_BY(mutex_);
  ProgressMeter progress_meter_ ABSL_GUARDED_BY(mutex_);
};

NetworkTrainer::NetworkTrainer(TrainerOptions options, Learner& learner, nn::Model& model,
                               const dataset::Dataset& dataset, store::ParameterStore& store,
                               LeaseQueue& leases)
    : loop_(std::make_unique<Loop>(std::move(options), learner, model, dataset, store, leases)) {}

NetworkTrainer::~NetworkTrainer() { Stop(); }

void NetworkTrainer::Start() { loop_->Start(); }
void NetworkTrainer::Stop() { loop_->Stop(); }
void NetworkTrainer::Pause() { loop_->Pause(); }
void NetworkTrainer::Resume() { loop_->Resume(); }
void NetworkTrainer::SetProgress(uint32_t members, double epochs) {
  loop_->SetProgress(members, epochs);
}
void NetworkTrainer::SetGuard(const GuardSettings& settings) { loop_->SetGuard(settings); }
TrainerCounts NetworkTrainer::counts() const { return loop_->counts(); }

void NetworkTrainer::Evaluate(std::function<void(absl::StatusOr<Evaluation>)> done) {
  loop_->Answer<Evaluation>([loop = loop_.get()] { return loop->Evaluate(); }, std::move(done));
}

void NetworkTrainer::Finalize(std::function<void(absl::StatusOr<Finalized>)> done) {
  loop_->Answer<Finalized>([loop = loop_.get()] { return loop->Finalize(); }, std::move(done));
}

void NetworkTrainer::EvaluateSlice(std::shared_ptr<const store::ParameterStore> weights,
                                   const Slice& slice,
                                   std::function<void(absl::StatusOr<SliceSums>)> done) {
  loop_->Answer<SliceSums>([loop = loop_.get(), weights = std::move(weights),
                            slice] { return loop->EvaluateSlice(weights.get(), slice); },
                           std::move(done));
}

}  // namespace grapevine::train
