#include "worker/script/script_activity.h"

#include <atomic>
#include <csignal>
#include <thread>

#include "base/clock.h"
#include "base/log.h"

namespace grapevine::script {
namespace {

constexpr int kTerm = 0;
constexpr int kWordsOfRank = 3;
constexpr Duration kPrintTime = 20ms;  // so that the stacks of two ranks do not mix

constexpr int PlaceOf(int rank) { return 1 + kWordsOfRank * rank; }

std::atomic_ref<uint32_t> WordIn(MappedFile& memory, int index) {
  return std::atomic_ref(reinterpret_cast<uint32_t*>(memory.bytes().data())[index]);
}

}  // namespace

ScriptActivity::ScriptActivity()
    : memory_(MappedFile::Make(PlaceOf(kMostRanks) * sizeof(uint32_t))) {
  if (!memory_) LogError("cannot allocate shared memory, so a stalled script is not detected");
}

uint32_t ScriptActivity::Word(int index) const {
  return memory_ ? WordIn(*memory_, index).load() : 0;
}

bool ScriptActivity::AnyRankIn(Place place) const {
  for (int rank = 0; rank < kMostRanks; ++rank) {
    if (static_cast<Place>(Word(PlaceOf(rank)) % 256) == place) return true;
  }
  return false;
}

void ScriptActivity::NoteMessage() {
  MutexLock lock(mutex_);
  ++messages_;
}

void ScriptActivity::SetWaiting(bool waits) {
  MutexLock lock(mutex_);
  waits_ = waits;
}

void ScriptActivity::NoteResult() {
  MutexLock lock(mutex_);
  has_result_ = true;
}

ScriptActivity::Place ScriptActivity::place() const {
  MutexLock lock(mutex_);
  if (waits_) return Place::kWaiting;
  if (has_result_) return Place::kAfterFinish;
  if (has_final_model_) return Place::kEvaluation;
  // Ranks wait for each other in their steps, so a rank that is elsewhere is the one that is late.
  for (const Place place : {Place::kEvaluation, Place::kLoader, Place::kOther, Place::kStep}) {
    if (AnyRankIn(place)) return place;
  }
  return Place::kOther;
}

uint64_t ScriptActivity::count() const {
  MutexLock lock(mutex_);
  uint64_t count = messages_;
  for (int rank = 0; rank < kMostRanks; ++rank) count += Word(PlaceOf(rank)) / 256;
  return count;
}

void ScriptActivity::SetRole(bool named, uint64_t resign) {
  MutexLock lock(mutex_);
  request_ = has_final_model_ ? 0 : resign;
  const bool is_chief = named && request_ == 0;
  if (role_.is_chief && !is_chief && memory_) ++WordIn(*memory_, kTerm);
  role_.is_chief = is_chief;
  if (is_chief) role_.term = Word(kTerm);
  resigned_ = !is_chief && (resigned_ || request_ != 0);
}

ScriptActivity::Role ScriptActivity::role() const {
  MutexLock lock(mutex_);
  return role_;
}

uint64_t ScriptActivity::Resigned() const {
  MutexLock lock(mutex_);
  return request_ != 0 && !AnyRankIn(Place::kEvaluation) ? request_ : 0;
}

bool ScriptActivity::BeginFinalEvaluation() {
  MutexLock lock(mutex_);
  has_final_model_ |= !resigned_;
  return has_final_model_;
}

bool ScriptActivity::has_final_model() const {
  MutexLock lock(mutex_);
  return has_final_model_;
}

void ScriptActivity::PrintStacks() const {
  for (int rank = 0; rank < kMostRanks; ++rank) {
    const auto process = static_cast<pid_t>(Word(PlaceOf(rank) + 1));
    if (process <= 0) continue;
    LogWarn("the script makes no progress; the stacks of rank {} (process {}) follow", rank,
            process);
    kill(process, static_cast<int>(Word(PlaceOf(rank) + 2)));
    std::this_thread::sleep_for(kPrintTime);
  }
}

}  // namespace grapevine::script
