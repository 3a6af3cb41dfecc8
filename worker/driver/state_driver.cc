#include "worker/driver/state_driver.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/log.h"
#include "base/shared_mapping.h"
#include "base/text.h"

namespace grapevine::gossip {
namespace {

constexpr char kNotFinite[] = "the weights or their momentum are not finite";

uint64_t DigestOf(std::span<const std::byte> bytes) {
  return Fnv1a({reinterpret_cast<const char*>(bytes.data()), bytes.size()});
}

bool HasDigest(std::span<const std::byte> bytes, const transport::Payload& digest) {
  uint64_t expected = 0;
  if (digest.size() != sizeof expected) return false;
  wire::Gather(digest.pieces, std::as_writable_bytes(std::span(&expected, 1)));
  return DigestOf(bytes) == expected;
}

bool Opens(Kind kind) { return kind == Kind::kStateOpen || kind == Kind::kCarryOpen; }

void LogRejected(MemberId donor, std::string_view why) {
  LogWarn("rejecting the state of member {} and asking the next worker: {}", donor, why);
}

}  // namespace

StateDriver::StateDriver(transport::Transport& transport, const store::ParameterStore& store,
                         std::optional<ScriptState> script,
                         std::function<void(uint64_t, uint64_t)> on_transfer,
                         std::function<void(const Effect&)> pass_on)
    : transport_(transport),
      store_(store),
      script_(std::move(script)),
      on_transfer_(std::move(on_transfer)),
      pass_on_(std::move(pass_on)),
      snapshots_(grid_.chunk_elements * sizeof(float), 2 * Donor::kSlots * Joiner::kAhead),
      gathered_(grid_.chunk_elements) {}

void StateDriver::SetIdentity(MemberId member) {
  member_ = member;
  donor_.Reset();
  joiner_.Cancel();
  EndCopy(absl::UnavailableError("this worker got a new member id"));
}

void StateDriver::Copy(Time now, std::vector<Neighbour> donors, store::ParameterStore* into,
                       std::function<void(absl::Status)> done) {
  if (carry_) {
    joiner_.Cancel();
    EndCopy(absl::CancelledError("a state transfer has begun"));
  }
  GRAPEVINE_CHECK(!joiner_.active());
  GRAPEVINE_CHECK(into == nullptr || into->elements() == store_.elements());
  copy_done_ = std::move(done);
  copy_into_ = into;
  donor_.SetOpen(false);
  Effects effects;
  joiner_.Start(now, member_, std::move(donors), effects,
                script_ && into != nullptr ? script_->initial_digest() : 0);
  Do(now, effects);
}

void StateDriver::CopyCarry(Time now, Neighbour chief, uint64_t publication,
                            std::function<void(absl::Status)> done) {
  if (carry_ && publication < *carry_) {  // a copy of buffers has the higher number, and can wait
    joiner_.Cancel();
    EndCopy(absl::CancelledError("a copy of the script's objects has begun"));
  }
  if (joiner_.active()) return done(absl::UnavailableError("another copy is under way"));
  copy_done_ = std::move(done);
  copy_into_ = nullptr;
  carry_ = publication;
  Effects effects;
  joiner_.Start(now, member_, {std::move(chief)}, effects, /*initial=*/0, Kind::kCarryOpen);
  Do(now, effects);
}

void StateDriver::EndCopy(absl::Status status) {
  carry_.reset();
  donor_.SetOpen(true);
  on_transfer_(0, 0);
  if (auto done = std::exchange(copy_done_, nullptr)) done(std::move(status));
}

Time StateDriver::Advance(Time now) {
  Effects effects;
  donor_.OnTime(now, effects);
  if (donor_.joiners() == 0) script_states_.clear();
  joiner_.OnTime(now, effects);
  Do(now, effects);
  return effects.wake_at;
}

bool StateDriver::OnFrame(Time now, MemberId peer, const transport::Frame& arrived) {
  if (arrived.header.kind < Kind::kStateOpen || arrived.header.kind > Kind::kStateClose) {
    return false;
  }
  transport::Frame frame = arrived;
  const Header& header = frame.header;
  if (header.kind == Kind::kStateChunk && joiner_.Concerns(peer, header)) {
    if (header.payload_bytes > 0) {
      may_be_equal_ = false;
    } else if (copy_into_ != nullptr && header.chunk < grid_.chunks()) {
      frame.payload = OwnWeights(header.chunk);  // which the donor's checksum has to confirm
      frame.header.payload_bytes = static_cast<uint32_t>(frame.payload.size());
    }
  }
  Effects effects;
  const bool fine = Opens(header.kind)                   ? Open(now, peer, frame, effects)
                    : header.kind == Kind::kStateRequest ? OnRequest(now, peer, frame, effects)
                    : header.kind == Kind::kStateClose
                        ? donor_.OnFrame(now, peer, header, effects)
                        : joiner_.OnFrame(now, peer, header, effects);
  if (!fine) ++rejected_;
  if (fine && header.kind == Kind::kStateAccept && joiner_.Concerns(peer, header)) {
    may_be_equal_ = copy_into_ != nullptr;
    received_ = 0;
    NoteReceived(0);
  }
  Do(now, effects, frame.payload);
  return true;
}

void StateDriver::OnProgress(Time now, MemberId peer) {
  donor_.OnProgress(now, peer);
  joiner_.OnProgress(now, peer);
}

void StateDriver::OnLost(Time now, MemberId peer) {
  donor_.OnLost(peer);
  Effects effects;
  joiner_.OnLost(now, peer, effects);
  Do(now, effects);
}

void StateDriver::Do(Time now, const Effects& effects, const transport::Payload& arrived) {
  for (const Effect& effect : effects.list) {
    if (effect.kind == Effect::Kind::kSendState) {
      SendChunk(effect.peer, effect.header, arrived);
    } else if (effect.kind == Effect::Kind::kLoad) {
      const bool sound = IsOfScript(effect.header)
                             ? LoadScriptState(effect.peer, effect.header, arrived)
                             : LoadValues(effect.peer, effect.header, arrived.pieces);
      if (!sound) ++rejected_;
      NoteReceived(effect.header.payload_bytes);
      Effects next;
      joiner_.OnLoaded(now, sound, next);
      Do(now, next);
    } else if (effect.kind == Effect::Kind::kCopied) {
      script_state_ = {};
      if (script_ && copy_into_ != nullptr) script_->take();
      EndCopy(absl::OkStatus());
    } else if (effect.kind == Effect::Kind::kCopyFailed) {
      EndCopy(absl::UnavailableError("no worker completed the state transfer"));
    } else if (effect.kind == Effect::Kind::kSend && Opens(effect.header.kind)) {
      SendOpen(effect);
    } else if (effect.kind == Effect::Kind::kSend && effect.header.kind == Kind::kStateRequest) {
      SendRequest(effect);
    } else {
      pass_on_(effect);
    }
  }
}

// A joiner gets all of the script's state as it was when the joiner asked.
bool StateDriver::Open(Time now, MemberId joiner, const transport::Frame& frame, Effects& effects) {
  Header header = frame.header;
  if (!script_) {
    return header.kind == Kind::kStateOpen && donor_.OnFrame(now, joiner, header, effects);
  }
  const InitialOffer* offer = script_->initial_offer();
  const bool initial =
      offer != nullptr && header.initial_digest != 0 && header.initial_digest == offer->digest;
  Digests has(frame.payload.size() / sizeof(uint64_t));
  if (!has.empty()) {
    const std::span<std::byte> bytes = std::as_writable_bytes(std::span(has));
    if (bytes.size() != frame.payload.size() ||
        wire::ChecksumOf(frame.payload.pieces) != header.crc32c) {
      return false;
    }
    wire::Gather(frame.payload.pieces, bytes);
    header.payload_bytes = 0;
  }
  const bool is_carry = header.kind == Kind::kCarryOpen;
  if (is_carry && has.size() != 1) return false;
  std::optional<SharedBytes> state = is_carry
                                         ? script_->read_carry(has[0])
                                         : script_->read(initial ? offer->frozen : has, initial);
  donor_.SetScriptState(state ? std::optional(state->bytes.size()) : std::nullopt);
  if (!donor_.OnFrame(now, joiner, header, effects)) return false;
  Header& answer = effects.list.back().header;
  if (answer.kind != Kind::kStateAccept) return true;
  script_states_[joiner] = {.state = *std::move(state), .initial = initial ? offer : nullptr};
  if (initial) LogInfo("member {} starts with the initial weights: a transfer is slow", joiner);
  if (offer != nullptr) answer.initial_digest = offer->digest;
  return true;
}

void StateDriver::SendOpen(const Effect& open) {
  auto digests = std::make_shared<Digests>(script_ ? script_->frozen() : Digests());
  if (carry_) *digests = {*carry_};
  if (digests->empty()) return pass_on_(open);
  // The tensors whose digests do not fit are transferred.
  digests->resize(std::min(digests->size(), wire::kMaxPayloadBytes / sizeof(uint64_t)));
  const std::span<const std::byte> bytes = std::as_bytes(std::span(*digests));
  Header header = open.header;
  header.payload_bytes = static_cast<uint32_t>(bytes.size());
  header.crc32c = wire::Crc32c(bytes);
  transport_.Send(open.peer,
                  {.header = header, .payload = {.pieces = {bytes}, .owner = std::move(digests)}});
}

void StateDriver::SendRequest(const Effect& request) {
  Header header = request.header;
  if (!may_be_equal_ || header.chunk >= grid_.chunks()) return pass_on_(request);
  const auto digest = std::make_shared<uint64_t>(DigestOf(OwnWeights(header.chunk).pieces[0]));
  header.payload_bytes = sizeof(uint64_t);
  transport_.Send(request.peer, {.header = header,
                                 .payload = {.pieces = {std::as_bytes(std::span(digest.get(), 1))},
                                             .owner = digest}});
}

bool StateDriver::OnRequest(Time now, MemberId joiner, const transport::Frame& frame,
                            Effects& effects) {
  Header header = frame.header;
  if (header.payload_bytes == sizeof(uint64_t)) header.payload_bytes = 0;
  return donor_.OnFrame(now, joiner, header, effects);
}

transport::Payload StateDriver::OwnWeights(uint32_t chunk) const {
  const auto values = std::make_shared<std::vector<float>>(grid_.ElementsOf(chunk));
  if (script_ && !script_->initial_weights.empty()) {
    std::ranges::copy(script_->initial_weights.subspan(grid_.OffsetOf(chunk), values->size()),
                      values->begin());
  } else {
    copy_into_->Snapshot(chunk, *values);
  }
  return {.pieces = {std::as_bytes(std::span(*values))}, .owner = values};
}

void StateDriver::NoteReceived(size_t bytes) {
  if (carry_) return;
  const uint64_t weights = grid_.elements * sizeof(float);
  const uint64_t rest = script_ ? (joiner_.chunks() - grid_.chunks()) * wire::kChunkBytes : weights;
  received_ = std::min(received_ + bytes, weights + rest);
  on_transfer_(received_, weights + rest);
}

void StateDriver::SendChunk(MemberId joiner, Header header, const transport::Payload& digest) {
  SharedBytes chunk;
  if (IsOfScript(header)) {
    chunk = script_states_[joiner].state;
    chunk.bytes = chunk.bytes.subspan((header.chunk - grid_.chunks()) * wire::kChunkBytes,
                                      header.payload_bytes);
    // The transport reads the chunk later.
    chunk.owner = {chunk.bytes.data(), [chunk](const void*) { DropPages(chunk.bytes); }};
  } else if (script_ && script_states_[joiner].initial != nullptr) {
    header.crc32c = script_states_[joiner].initial->checksums[header.chunk];
    header.payload_bytes = 0;
    return transport_.Send(joiner, {.header = header, .payload = {}});
  } else {
    std::shared_ptr<store::ChunkPool::Block> block = snapshots_.Take();
    // The joiner has more requests in flight than allowed. It gets no answer and times out.
    if (!block) return;
    const std::span<float> values(reinterpret_cast<float*>(block->bytes.data()),
                                  header.payload_bytes / sizeof(float));
    if (header.chunk < grid_.chunks()) {
      store_.Snapshot(header.chunk, values);
    } else {
      store_.SnapshotMomentum(header.chunk - grid_.chunks(), values);
    }
    chunk = {.bytes = std::as_bytes(values), .owner = std::move(block)};
  }
  header.crc32c = wire::Crc32c(chunk.bytes);
  if (!IsOfScript(header) &&
      wire::Verify(Encoding::kFloat32, chunk.bytes.size() / sizeof(float), header.crc32c,
                   {&chunk.bytes, 1}) == wire::Soundness::kNotFinite) {
    LogWarn("refusing a state transfer to member {}: {}", joiner, kNotFinite);
    header = {.kind = Kind::kStateRefuse, .exchange = header.exchange};
    transport_.Send(joiner, {.header = header, .payload = {}});
    return;
  }
  if (HasDigest(chunk.bytes, digest)) {
    header.payload_bytes = 0;
    return transport_.Send(joiner, {.header = header, .payload = {}});
  }
  transport_.Send(joiner, {.header = header,
                           .payload = {.pieces = {chunk.bytes}, .owner = std::move(chunk.owner)}});
}

// A chunk of weights or momentum.
bool StateDriver::LoadValues(MemberId donor, const Header& header, wire::Pieces pieces) {
  if (header.chunk >= 2 * grid_.chunks()) return false;
  const uint32_t chunk = header.chunk % grid_.chunks();
  const std::span<float> values = std::span(gathered_).first(grid_.ElementsOf(chunk));
  const wire::Soundness found =
      wire::Verify(Encoding::kFloat32, values.size(), header.crc32c, pieces);
  if (found == wire::Soundness::kNotFinite) LogRejected(donor, kNotFinite);
  if (found != wire::Soundness::kSound) return false;
  if (copy_into_ == nullptr) return true;
  wire::Gather(pieces, std::as_writable_bytes(values));
  if (header.chunk < grid_.chunks()) {
    copy_into_->LoadWeights(chunk, values);
  } else {
    copy_into_->LoadMomentum(chunk, values);
  }
  return true;
}

bool StateDriver::LoadScriptState(MemberId donor, const Header& header,
                                  const transport::Payload& payload) {
  const size_t first = (header.chunk - grid_.chunks()) * wire::kChunkBytes;
  const size_t bytes = payload.size();
  if (bytes == 0 || wire::ChecksumOf(payload.pieces) != header.crc32c) return false;
  if (first == 0) {
    script_state_ = script_->allocate((joiner_.chunks() - grid_.chunks()) * wire::kChunkBytes);
  }
  if (first + bytes > script_state_.size()) return false;
  wire::Gather(payload.pieces, script_state_.subspan(first, bytes));
  DropPages(script_state_.subspan(first, bytes));
  if (carry_ || header.chunk + 1 < joiner_.chunks()) return true;
  const absl::Status status = script_->check(script_state_.first(first + bytes));
  if (!status.ok()) LogRejected(donor, std::string(status.message()));
  return status.ok();
}

}  // namespace grapevine::gossip
