#include "worker/script/script_batches.h"

#include <algorithm>
#include <utility>

#include "worker/train/permutation.h"

namespace grapevine::script {
namespace {

constexpr size_t kOrdersKept = 2;   // the next epoch opens while the last one ends
constexpr size_t kDoneKept = 4096;  // more than a script accumulates

}  // namespace

void ScriptBatches::SetBatching(const api::Batching& job) {
  job_ = job;
  leases_.SetBatchesPerEpoch(job.batches());
}

std::optional<nlohmann::json> ScriptBatches::Answer(const Request& request) {
  nlohmann::json drawn = nlohmann::json::array();
  nlohmann::json started = nlohmann::json::array();
  for (int64_t number = 0; number < std::min(request.want, kMostDraws); ++number) {
    Batch batch = Cut(/*even_short=*/request.waits && number == 0);
    if (batch.empty()) break;
    drawn.push_back(WriteOrder(batch, number));
    drawn_.push_back(std::move(batch));
  }
  for (int64_t i = 0; i < request.start && !drawn_.empty(); ++i) started.push_back(Start());
  if (request.waits && drawn.empty() && started.empty()) return std::nullopt;
  return nlohmann::json{{"drawn", std::move(drawn)}, {"started", std::move(started)}};
}

std::pair<int64_t, int64_t> ScriptBatches::SamplesOf(const Piece& piece) const {
  const int64_t earlier = piece.draw.batch * job_.batch_size - job_.SamplesBefore(piece.draw.batch);
  const int64_t end = job_.SamplesBefore(piece.draw.batch + 1);
  return {std::min(piece.first - earlier, end), std::min(piece.end - earlier, end)};
}

std::optional<ScriptBatches::Piece> ScriptBatches::NextPiece() {
  while (!uncut_.empty()) {
    const Piece piece = uncut_.front();
    uncut_.pop_front();
    if (leases_.MayStart(piece.draw)) return piece;
  }
  const auto draw = leases_.TryNext();
  if (!draw) return std::nullopt;
  const int64_t first = draw->batch * job_.batch_size;
  if (job_.step_batches > 1) return Piece{*draw, first, first + job_.batch_size};
  const int64_t end = first + train::BatchSamples(draw->batch, job_.samples, job_.batch_size);
  // The job may count more samples than there are, if it has rounded them up to whole batches.
  const int64_t own_end = std::max(model_.samples, model_.dataset_samples);
  return Piece{
      .draw = *draw, .first = first, .end = first < own_end ? std::min(end, own_end) : end};
}

// A short batch waits for the next lease, unless its epoch has nothing more for it.
ScriptBatches::Batch ScriptBatches::Cut(bool even_short) {
  Batch batch;
  for (int64_t room = model_.step_samples(); room > 0;) {
    std::optional<Piece> piece = NextPiece();
    if (!piece) {
      if (even_short || batch.empty() || batch.back().end + 1 >= job_.samples) break;
      uncut_.assign(batch.begin(), batch.end());
      return {};
    }
    if (!batch.empty() && (piece->draw.epoch != batch[0].draw.epoch ||
                           piece->draw.leased() != batch[0].draw.leased())) {
      uncut_.push_front(*piece);
      break;
    }
    if (piece->end - piece->first > room) {
      Piece rest = *piece;
      piece->end = rest.first += room;
      if (const auto [first, end] = SamplesOf(rest); first < end) {
        uncut_.push_front(rest);
        piece->last = false;
      }
    }
    room -= piece->end - piece->first;
    batch.push_back(*piece);
  }
  return batch;
}

// If only a part of the batch was taken back, the rest is cut again. So are all later batches,
// since a lease is worked through in order.
bool ScriptBatches::Start() {
  Batch batch = std::move(drawn_.front());
  drawn_.pop_front();
  const size_t pieces = batch.size();
  std::erase_if(batch, [this](const Piece& piece) { return !leases_.Start(piece.draw); });
  if (batch.empty()) return false;
  if (batch.size() == pieces) {
    started_.push_back(std::move(batch));
    return true;
  }
  for (Batch& later : drawn_) {
    batch.insert(batch.end(), later.begin(), later.end());
    later.clear();
  }
  uncut_.insert(uncut_.begin(), batch.begin(), batch.end());
  return false;
}

ScriptBatches::Work ScriptBatches::WorkOf(int64_t count) const {
  Work work;
  for (auto batch = started_.begin(); count > 0 && batch != started_.end(); --count, ++batch) {
    for (const Piece& piece : *batch) {
      const auto [first, end] = SamplesOf(piece);
      work.samples += end - first;
      if (!piece.draw.leased()) work.unleased += end - first;
    }
  }
  return work;
}

ScriptBatches::Work ScriptBatches::Done(int64_t count) {
  const Work work = WorkOf(count);
  for (; count > 0 && !started_.empty(); --count) {
    if (done_.size() == kDoneKept) done_.pop_front();
    done_.push_back(std::move(started_.front()));
    started_.pop_front();
    for (const Piece& piece : done_.back()) {
      if (piece.last) leases_.Done(piece.draw);
    }
  }
  return work;
}

std::vector<api::BatchRange> ScriptBatches::TakeLastDone(int64_t count) {
  std::vector<api::BatchRange> ranges;
  for (; count > 0 && !done_.empty(); --count, done_.pop_back()) {
    for (const Piece& piece : done_.back()) {
      const train::Draw& draw = piece.draw;
      if (piece.last && draw.leased()) ranges.push_back({draw.epoch, draw.batch, draw.batch + 1});
    }
  }
  return ranges;
}

ScriptBatches::Work ScriptBatches::Skip() {
  Work all;
  while (true) {
    while (!drawn_.empty()) {
      std::erase_if(drawn_.front(), [](const Piece& piece) { return !piece.draw.leased(); });
      Start();
    }
    const Work work = Done(std::ssize(started_));
    all.samples += work.samples;
    all.unleased += work.unleased;
    // Drawn only now that the others are done: once the queue is found empty, on_starved reports
    // only leases that come later.
    const std::optional<Piece> next = NextPiece();
    if (!next || !next->draw.leased())
      return all;  // without the coordinator, random ones never end
    drawn_.push_back({*next});
  }
}

nlohmann::json ScriptBatches::WriteOrder(const Batch& batch, int64_t number) {
  const train::Draw& draw = batch[0].draw;
  const std::span<int32_t> out = model_.order().subspan(number * model_.step_samples());
  int64_t samples = 0;
  for (const Piece& piece : batch) {
    const auto [first, end] = SamplesOf(piece);
    for (int64_t i = first; i < end; ++i) out[samples++] = static_cast<int32_t>(i);
  }
  // An epoch's last step may have fewer samples than there are workers.
  if (samples == 0) out[samples++] = static_cast<int32_t>(draw.batch % job_.samples);
  if (model_.dataset_samples > 0) {
    if (model_.shuffled && !orders_.contains(draw.epoch)) {
      if (orders_.size() == kOrdersKept) orders_.erase(orders_.begin());
      orders_[draw.epoch] = train::Permutation(seed_, draw.epoch, model_.dataset_samples);
    }
    const std::vector<int32_t>* const order = model_.shuffled ? &orders_[draw.epoch] : nullptr;
    for (int32_t& sample : out.first(samples)) {
      sample = static_cast<int32_t>(sample % model_.dataset_samples);
      if (order != nullptr) sample = (*order)[sample];
    }
  }
  const int64_t lowest = SamplesOf(std::ranges::min(batch, {}, &Piece::first)).first;
  nlohmann::json written{draw.epoch, lowest, samples, draw.leased()};
  if (draw.place) written.push_back(*draw.place * job_.batch_size / model_.batch_size);
  return written;
}

}  // namespace grapevine::script
