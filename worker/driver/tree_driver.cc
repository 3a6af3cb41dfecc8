#include "worker/driver/tree_driver.h"

#include <span>
#include <utility>

#include "worker/wire/average.h"

namespace grapevine::gossip {
namespace {

// Snapshots and sums of a whole window, and as many that the transport still sends.
constexpr size_t kMostBlocks = 4 * TreeAverage::kWindow;

std::span<float> FloatsOf(std::span<std::byte> bytes) {
  return {reinterpret_cast<float*>(bytes.data()), bytes.size() / sizeof(float)};
}

}  // namespace

TreeDriver::TreeDriver(transport::Transport& transport, store::ParameterStore& store,
                       const wire::ExchangePolicy& policy, Duration least_timeout)
    : transport_(transport),
      store_(store),
      average_(store.grid(), least_timeout, /*awaits_call=*/policy.star),
      blocks_(store.grid().chunk_elements * sizeof(float), kMostBlocks) {}

void TreeDriver::SetIdentity(MemberId member) {
  average_.SetIdentity(member);
  own_.clear();
  sums_.clear();
  added_.fill(nullptr);
}

bool TreeDriver::OnFrame(Time now, MemberId peer, const transport::Frame& frame) {
  const Header& header = frame.header;
  bool sound = true;
  switch (header.kind) {
    case Kind::kSum:
    case Kind::kMean:
      sound = header.chunk < store_.chunks() &&
              wire::Verify(Encoding::kFloat32, store_.ChunkElements(header.chunk), header.crc32c,
                           frame.payload.pieces) == wire::Soundness::kSound;
      break;
    case Kind::kCall:
    case Kind::kLeaveOut:
      break;
    default:
      return false;
  }
  Do(now, average_.OnFrame(now, peer, header, sound), frame);
  return true;
}

void TreeDriver::Do(Time now, const TreeAverage::Effects& effects,
                    const transport::Frame& arrived) {
  for (const TreeEffect& effect : effects) {
    if (!Do(effect, arrived)) return Do(now, average_.GiveUp(now, effects.back()), arrived);
  }
}

bool TreeDriver::Do(const TreeEffect& effect, const transport::Frame& arrived) {
  switch (effect.kind) {
    case TreeEffect::Kind::kSend:
      transport_.Send(effect.peer, {.header = effect.header, .payload = {}});
      return true;
    case TreeEffect::Kind::kKeep:
      sums_[effect.peer].push_back(arrived.payload);
      return true;
    case TreeEffect::Kind::kForget:
      sums_.erase(effect.peer);
      return true;
    case TreeEffect::Kind::kAdd:
      return Add(effect);
    case TreeEffect::Kind::kSum:
    case TreeEffect::Kind::kMean:
      return Sum(effect);
    case TreeEffect::Kind::kTake:
      Take(effect, arrived.header, arrived.payload);
      return true;
    case TreeEffect::Kind::kLetGo:
      own_.clear();
      added_.fill(nullptr);
      return true;
  }
  return true;
}

bool TreeDriver::Add(const TreeEffect& effect) {
  std::deque<transport::Payload>& kept = sums_[effect.peer];
  const transport::Payload payload = std::move(kept.front());
  kept.pop_front();
  Block& sum = added_[effect.header.chunk % added_.size()];
  if (sum) {
    wire::AddInto(FloatsOf(sum->bytes.first(payload.size())), payload.pieces);
    return true;
  }
  sum = blocks_.Take();
  if (sum) wire::Gather(payload.pieces, sum->bytes.first(payload.size()));
  return sum != nullptr;
}

bool TreeDriver::Sum(const TreeEffect& effect) {
  Header header = effect.header;
  const Block own = blocks_.Take();
  if (!own) return false;
  const auto own_bytes = own->bytes.first(header.payload_bytes);
  store_.Snapshot(header.chunk, FloatsOf(own_bytes));
  own_.push_back(own);
  Block sum = std::exchange(added_[header.chunk % added_.size()], nullptr);
  if (sum) {
    const std::span<const std::byte> piece = own_bytes;
    wire::AddInto(FloatsOf(sum->bytes.first(piece.size())), {&piece, 1});
  } else {
    sum = own;
  }
  const auto bytes = sum->bytes.first(header.payload_bytes);
  const bool is_mean = effect.kind == TreeEffect::Kind::kMean;
  if (is_mean) {
    for (float& value : FloatsOf(bytes)) value /= static_cast<float>(header.members);
  }
  header.crc32c = wire::Crc32c(bytes);
  const transport::Payload payload{.pieces = {bytes}, .owner = std::move(sum)};
  if (is_mean) {
    Take(effect, header, payload);
  } else {
    transport_.Send(effect.peer, {.header = header, .payload = payload});
  }
  return true;
}

void TreeDriver::Take(const TreeEffect& effect, const Header& header,
                      const transport::Payload& mean) {
  Header down = header;
  for (const ExchangeId& pass : effect.below) {
    down.exchange = pass;
    transport_.Send(pass.active, {.header = down, .payload = mean});
  }
  const Block own = std::move(own_.front());
  own_.pop_front();
  const auto snapshot = own->bytes.first(header.payload_bytes);
  doubled_.resize(header.payload_bytes / sizeof(float));
  wire::DoubleDifference(snapshot, mean.pieces, doubled_);
  const std::span<const std::byte> piece = std::as_bytes(std::span(doubled_));
  store_.Mix(store_.grid().RangeOf(header.chunk), Encoding::kFloat32, snapshot, {&piece, 1});
}

}  // namespace grapevine::gossip
