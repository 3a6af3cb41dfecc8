#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "nlohmann/json.hpp"
#include "worker/script/script_model.h"
#include "worker/train/lease_queue.h"

namespace grapevine::script {

// Hands a script its batches, which it cuts from the job's: one of the script's has the samples for
// a step of all its processes, and may be a part of one of the job's, or several. Each goes through
// three stages, in the same order: drawn, so that the script can prepare it; started, unless the
// coordinator has taken it back meanwhile; done. One of the job's is done with its last sample.
//
// Thread-compatible. Borrows model and leases, which must outlive it.
class ScriptBatches {
 public:
  // `seed`: for the order of samples, the same for all members.
  ScriptBatches(uint64_t seed, const ScriptModel& model, train::LeaseQueue& leases)
      : seed_(seed), model_(model), leases_(leases), job_(model.batching()) {}

  // The job's batches, if they are not of the script's own size.
  void SetBatching(const api::Batching& job);

  struct Request {
    int64_t start = 0;   // how many of those drawn shall start
    int64_t want = 0;    // how many more to draw
    bool waits = false;  // for at least one, even a short one
    bool skips = false;  // all that are left in the job: the script has stopped early
  };
  // "drawn": [epoch, its lowest position in it, samples, whether it is leased] for each batch,
  // and then its place if it has one: see topology::v1::Lease.
  // Its samples are then in ScriptModel::order(), one batch after the other: their numbers, or
  // their positions if the script draws by itself. "started": for each batch in turn, whether it
  // may start. nullopt if there is none and the request waits.
  std::optional<nlohmann::json> Answer(const Request& request);

  struct Work {
    int64_t samples = 0;
    int64_t unleased = 0;  // of these, drawn at random
  };
  // Of the first `count` started batches.
  Work WorkOf(int64_t count) const;
  // Marks them as done.
  Work Done(int64_t count);
  // The job's batches in the last `count` that are done. Each is returned only once.
  std::vector<api::BatchRange> TakeLastDone(int64_t count);
  // Counts all that are leased as done, though nobody trains on them.
  Work Skip();

  bool working() const { return !started_.empty(); }

 private:
  // Positions [first, end) of an epoch, all in one of the job's batches. They count the batches of
  // an epoch's last step as whole ones, so that each stays a batch of its own.
  struct Piece {
    train::Draw draw;
    int64_t first = 0;
    int64_t end = 0;
    bool last = true;  // of that batch
  };
  using Batch = std::vector<Piece>;

  std::pair<int64_t, int64_t> SamplesOf(const Piece& piece) const;  // [first, end)
  std::optional<Piece> NextPiece();
  Batch Cut(bool even_short);
  bool Start();
  nlohmann::json WriteOrder(const Batch& batch, int64_t number);

  const uint64_t seed_;
  const ScriptModel& model_;
  train::LeaseQueue& leases_;
  api::Batching job_;
  std::deque<Piece> uncut_;  // taken from the leases, and in no batch yet
  std::deque<Batch> drawn_;
  std::deque<Batch> started_;
  std::deque<Batch> done_;                          // the last ones
  std::map<int64_t, std::vector<int32_t>> orders_;  // by epoch, those in use
};

}  // namespace grapevine::script
