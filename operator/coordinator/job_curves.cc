#include "operator/coordinator/job_curves.h"

#include <algorithm>
#include <cmath>
#include <limits>
#include <utility>

#include "api/curve_limits.h"

namespace grapevine::coordinator {
namespace {

constexpr int64_t kNever = std::numeric_limits<int64_t>::max();

bool Trains(const Registrant& registrant) {
  return registrant.standing == Standing::kMember && !registrant.rules.leaving;
}

}  // namespace

// Only a script knows how many batches its steps have.
int64_t JobCurves::Step() const {
  if (config_.scripted) return script_step_;
  return leasing_.ledger() ? leasing_.ledger()->batches_done() : 0;
}

void JobCurves::OnReport(Registrant& registrant, const topology::v1::Report& report) {
  for (const topology::v1::Point& point : report.logged()) {
    // Each script is at step 0 before its loop, wherever the job is.
    if (point.step() > 0 || began_at_zero_) curves_.Add(point.name(), point.step(), point.value());
    script_step_ = std::max(script_step_, point.step());
  }
  if (!report.has_logged_before()) return;
  registrant.logged_before = report.logged_before();
  script_step_ = std::max(script_step_, report.logged_before());
}

void JobCurves::OnEvaluation(const Evaluation& evaluation) {
  if (leasing_.ledger() == nullptr) return;
  const auto in_epoch = static_cast<double>(leasing_.ledger()->options().batching().batches());
  const int64_t step = std::llround(evaluation.data_epochs * in_epoch);
  curves_.Add("test_loss", step, evaluation.loss);
  curves_.Add("test_accuracy", step, evaluation.accuracy);
}

void JobCurves::OnResult(const std::optional<Evaluation>& result) {
  if (!result) return;
  std::map<std::string, double> numbers = result->metrics;
  numbers.insert({{"loss", result->loss}, {"accuracy", result->accuracy}});
  for (const auto& [name, value] : numbers) {
    if (!std::isnan(value)) curves_.Add(kResultCurves + name, Step(), value);
  }
}

void JobCurves::OnStart() {
  Send(/*training=*/false);
  unsent_.clear();
  curves_.Reopen();
  script_step_ = 0;
  sampled_step_ = Step();
  began_at_zero_ = leasing_.ledger()->samples_done() == 0;
  restarts_ = true;
}

int64_t JobCurves::FirstOpenStep() const {
  if (!config_.scripted) return Step();
  int64_t first = kNever;
  for (const auto& [id, registrant] : registrants_.by_id) {
    if (Trains(registrant)) first = std::min(first, registrant.logged_before.value_or(kNever));
  }
  return first;
}

// The last one, as long as no other is in a better state. A worker that leaves still reads the
// answer to its last message.
Registrant* JobCurves::Writer() {
  const auto rank = [this](const Registrant& registrant) {
    return std::pair(Trains(registrant), registrant.id == writer_);
  };
  Registrant* best = nullptr;
  for (auto& [id, registrant] : registrants_.by_id) {
    if (!registrant.sink || registrant.rules.lacks_checkpoints) continue;
    if (best == nullptr || rank(registrant) > rank(*best)) best = &registrant;
  }
  return best;
}

void JobCurves::Send(bool training) {
  if (!config_.scripted && std::exchange(sampled_step_, Step()) < Step()) {
    if (const double loss = aggregator_.Loss(); !std::isnan(loss))
      curves_.Add("loss", Step(), loss);
  }
  const std::vector<topology::v1::Point> closed =
      curves_.Close(training ? FirstOpenStep() : kNever);
  if (config_.curves_folder.empty()) return;
  unsent_.append_range(closed);
  Registrant* const writer = unsent_.empty() ? nullptr : Writer();
  while (writer != nullptr && !unsent_.empty()) {
    HubMessage message;
    topology::v1::WriteCurves& request = *message.mutable_write_curves();
    request.set_folder(config_.curves_folder);
    request.set_new_file(std::exchange(writer_, writer->id) != writer->id);
    request.set_restarts(std::exchange(restarts_, false));
    const auto end = unsent_.begin() + std::min(unsent_.size(), api::kMostUnsentPoints);
    request.mutable_points()->Add(unsent_.begin(), end);
    unsent_.erase(unsent_.begin(), end);
    coordinator::Send(*writer, message);
  }
  if (unsent_.size() > api::kMostUnsentPoints) unsent_.resize(api::kMostUnsentPoints);
}

}  // namespace grapevine::coordinator
