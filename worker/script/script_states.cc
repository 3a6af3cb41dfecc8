#include "worker/script/script_states.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "api/object_fields.h"
#include "base/log.h"
#include "worker/script/message_fields.h"

namespace grapevine::script {
namespace {

using nlohmann::json;

constexpr char kNoMemory[] = "cannot allocate memory for the script's state";
constexpr char kStopped[] = "training was stopped";

bool HasFiles(const Message& message) {
  return !message.files.empty() && std::ranges::count(message.files, nullptr) == 0;
}

// Why the script sends no state.
std::optional<std::string> ErrorIn(const Message& message) {
  const json error = message.body.value("error", json());
  return error.is_string() ? std::optional(error.get<std::string>()) : std::nullopt;
}

gossip::SharedBytes BytesOf(const std::shared_ptr<MappedFile>& file) {
  return {.bytes = file->bytes(), .owner = file};
}

// Null for none, and without memory: the script then leaves no tensor out.
std::shared_ptr<MappedFile> FileOf(const gossip::Digests& digests) {
  if (digests.empty()) return nullptr;
  const std::span<const std::byte> bytes = std::as_bytes(std::span(digests));
  std::shared_ptr<MappedFile> file = MappedFile::Make(bytes.size());
  if (file) std::ranges::copy(bytes, file->bytes().begin());
  return file;
}

gossip::Digests Common(const gossip::Digests& sorted, gossip::Digests others) {
  std::ranges::sort(others);
  gossip::Digests common;
  std::ranges::set_intersection(sorted, others, std::back_inserter(common));
  return common;
}

}  // namespace

ScriptStates::ScriptStates(ScriptLink& link, const Clock& clock, gossip::Digests frozen,
                           std::function<bool(bool)> is_ready)
    : link_(link), clock_(clock), is_ready_(std::move(is_ready)), frozen_(std::move(frozen)) {
  std::ranges::sort(frozen_);
}

gossip::Digests ScriptStates::frozen() const {
  MutexLock lock(mutex_);
  return frozen_;
}

std::optional<gossip::SharedBytes> ScriptStates::ForJoiner(const gossip::Digests& has,
                                                           bool untrained) {
  DropOld();
  gossip::Digests common;
  {
    MutexLock lock(mutex_);
    if (offered_) return offered_;
    common = Common(frozen_, has);
    const auto found = recent_.find({common, untrained});
    if (found != recent_.end()) return found->second.state;
    if (asked_) return std::nullopt;
    asked_.emplace(common, untrained);
  }
  const Request request{.body = {{"kind", "state"}, {"whole", false}, {"untrained", untrained}},
                        .digests = FileOf(common),
                        .since = clock_.Now()};
  link_.Post([this, request] {
    if (stopped_) return;
    unasked_.push_back(request);
    Ask();
  });
  return std::nullopt;
}

std::optional<gossip::SharedBytes> ScriptStates::Carry(uint64_t publication) {
  {
    MutexLock lock(mutex_);
    const std::optional<Recent>& carry = carry_[publication >= kBuffers];
    if (carry && carry->publication >= publication) return carry->state;
    if (std::exchange(asked_for_carry_, true)) return std::nullopt;
  }
  link_.Send({{"kind", "carry_state"}, {"number", publication}});
  return std::nullopt;
}

void ScriptStates::OnCarry(const Message& message) {
  MutexLock lock(mutex_);
  asked_for_carry_ = false;
  if (!HasFiles(message)) return LogError("cannot pass on the script's objects: {}", kNoMemory);
  const uint64_t publication = PublicationIn(message.body);
  carry_[publication >= kBuffers] = {
      .state = BytesOf(message.files[0]), .at = clock_.Now(), .publication = publication};
}

void ScriptStates::Offer(gossip::SharedBytes state) {
  MutexLock lock(mutex_);
  offered_ = std::move(state);
}

bool ScriptStates::EndOffer() {
  MutexLock lock(mutex_);
  return std::exchange(offered_, std::nullopt).has_value();
}

void ScriptStates::DropOld() {
  const Time now = clock_.Now();
  MutexLock lock(mutex_);
  std::erase_if(recent_, [now](const auto& entry) { return now - entry.second.at >= kLasts; });
  for (std::optional<Recent>& carry : carry_) {
    if (carry && now - carry->at >= kLasts) carry.reset();
  }
}

void ScriptStates::Save(std::optional<std::vector<std::string>> stored, Saved done) {
  json request{{"kind", "state"}, {"whole", true}};
  if (stored) request["stored"] = *stored;
  link_.Post([this, request = std::move(request), done = std::move(done)]() mutable {
    if (stopped_) return done(absl::CancelledError(kStopped));
    saves_.push_back(std::move(done));
    ++unanswered_;
    unasked_.push_back({.body = request, .since = clock_.Now()});
    Ask();
  });
}

void ScriptStates::Ask() {
  for (; !unasked_.empty(); unasked_.pop_front()) {
    const Request& next = unasked_.front();
    if (clock_.Now() < next.since + kReadyTimeout && !is_ready_(next.body["whole"])) return;
    link_.Send(next.body, next.digests);
  }
}

void ScriptStates::OnState(const Message& message) {
  if (message.body.value("whole", json(false)) == true) return OnSaved(message);
  MutexLock lock(mutex_);
  const std::optional<LeftOut> asked = std::exchange(asked_, std::nullopt);
  if (!asked) return;
  if (const auto error = ErrorIn(message))
    return LogError("cannot serve a state transfer: {}", *error);
  if (!HasFiles(message)) return LogError("cannot serve a state transfer: {}", kNoMemory);
  // The script has reported before this which tensors have changed, and they are in the state.
  recent_[{Common(frozen_, asked->first), asked->second}] = {.state = BytesOf(message.files[0]),
                                                             .at = clock_.Now()};
}

void ScriptStates::OnSaved(const Message& message) {
  if (saves_.empty()) return;
  const Saved done = std::move(saves_.front());
  saves_.pop_front();
  --unanswered_;
  if (const auto error = ErrorIn(message)) return done(absl::DataLossError(*error));
  if (!HasFiles(message)) return done(absl::ResourceExhaustedError(kNoMemory));
  SavedState saved{.state = BytesOf(message.files[0]),
                   .frozen_name = api::Text(message.body, "frozen")};
  if (message.files.size() > 1) saved.frozen = BytesOf(message.files[1]);
  done(std::move(saved));
}

void ScriptStates::OnFrozen(const Message& message) {
  gossip::Digests digests;
  if (HasFiles(message)) {
    const std::span<const std::byte> bytes = message.files[0]->bytes();
    digests.resize(bytes.size() / sizeof(uint64_t));
    const std::span<std::byte> target = std::as_writable_bytes(std::span(digests));
    std::ranges::copy(bytes.first(target.size()), target.begin());
  }
  std::ranges::sort(digests);
  MutexLock lock(mutex_);
  frozen_ = std::move(digests);
  recent_.clear();  // they may leave out a tensor that has changed
}

void ScriptStates::OnSteps(int64_t steps) {
  if (steps == 0 || std::exchange(stepped_, true)) return;
  MutexLock lock(mutex_);
  recent_.clear();
}

void ScriptStates::Stop() {
  stopped_ = true;
  unanswered_ = 0;
  unasked_.clear();
  for (const Saved& done : std::exchange(saves_, {})) done(absl::CancelledError(kStopped));
}

}  // namespace grapevine::script
