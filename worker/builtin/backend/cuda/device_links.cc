#include "worker/builtin/backend/cuda/device_links.h"

#include <algorithm>
#include <array>
#include <cstdint>
#include <random>
#include <span>
#include <utility>

#include "fmt/format.h"
#include "worker/builtin/backend/cuda/operations.h"

namespace grapevine::backend::cuda {
namespace {

constexpr std::string_view kLocationPrefix = "cuda ";

// Stored after the weights, so that another process can check what it has reached.
using Token = std::array<uint32_t, DeviceStore::kMarkFloats>;

std::string ToText(const Token& token) { return fmt::format("{:08x}", fmt::join(token, "")); }

}  // namespace

// Lives on one thread.
class DeviceLinkMaker::Reached final : public links::Link {
 public:
  Reached(DeviceStore& own, float* weights) : own_(own), weights_(weights) {}
  ~Reached() override {
    MutexLock lock(own_.mutex_);
    own_.device_->Leave(weights_);
  }
  Reached(const Reached&) = delete;
  Reached& operator=(const Reached&) = delete;

  State Advance() override { return State::kReady; }
  size_t mixed() const override { return 0; }
  // Takes about a millisecond per GiB.
  void BeginAverage(const links::Averaging& /*terms*/) override {
    MutexLock lock(own_.mutex_);
    AverageInPlace(own_.device_->stream(), own_.elements(), own_.scratch_.get(), own_.weights(),
                   weights_, own_.sums_on_gpu_.get());
    sums_ = own_.TakeSums();
  }
  wire::MixResult sums() const override { return sums_; }

 private:
  DeviceStore& own_;
  float* const weights_;  // of the other store
  wire::MixResult sums_;
};

// Averages piece by piece, so that its memory does not grow with the model. Lives on one thread.
class DeviceLinkMaker::Linked final : public links::Link {
 public:
  Linked(DeviceStore& own, std::unique_ptr<GpuLink> link)
      : own_(own),
        piece_(std::min(own.elements(), kPiece)),
        mine_(piece_, *own.device_),
        theirs_(piece_, *own.device_),
        link_(std::move(link)) {}
  ~Linked() override {
    link_.reset();
    MutexLock lock(own_.mutex_);
    mine_ = {};
    theirs_ = {};
  }
  Linked(const Linked&) = delete;
  Linked& operator=(const Linked&) = delete;

  State Advance() override {
    switch (link_->Advance()) {
      case GpuLink::State::kOpening:
        return State::kOpening;
      case GpuLink::State::kSwapping:
        return State::kAveraging;
      case GpuLink::State::kBroken:
        return State::kBroken;
      case GpuLink::State::kReady:
        break;
    }
    if (at_ < own_.elements()) {
      MixPiece();
      if (at_ < own_.elements()) {
        BeginPiece();
        return State::kAveraging;
      }
    }
    return State::kReady;
  }

  void BeginAverage(const links::Averaging& /*terms*/) override {
    sums_ = {};
    at_ = 0;
    BeginPiece();
  }
  size_t mixed() const override { return at_; }
  wire::MixResult sums() const override { return sums_; }

 private:
  static constexpr size_t kPiece = size_t{1} << 22;

  size_t size() const { return std::min(piece_, own_.elements() - at_); }

  void BeginPiece() {
    MutexLock lock(own_.mutex_);
    own_.device_->Copy(own_.weights() + at_, mine_.get(), size() * sizeof(float));
    own_.device_->Wait();
    link_->BeginSwap(mine_.get(), theirs_.get(), size());
  }

  void MixPiece() {
    MutexLock lock(own_.mutex_);
    MixChunk(own_.device_->stream(), Encoding::kFloat32,
             reinterpret_cast<const std::byte*>(mine_.get()),
             reinterpret_cast<const std::byte*>(theirs_.get()), size(), own_.scratch_.get(),
             own_.weights() + at_, own_.sums_on_gpu_.get());
    const wire::MixResult sums = own_.TakeSums();
    sums_.distance_sq += sums.distance_sq;
    sums_.norm_sq += sums.norm_sq;
    at_ += size();
  }

  DeviceStore& own_;
  const size_t piece_;
  Buffer<float> mine_, theirs_;
  std::unique_ptr<GpuLink> link_;
  size_t at_ = own_.elements();  // the elements before it have been mixed
  wire::MixResult sums_;
};

DeviceLinkMaker::DeviceLinkMaker(DeviceStore& store) : store_(store) {
  Token token;
  std::random_device random;
  for (uint32_t& word : token) word = random();
  MutexLock lock(store_.mutex_);
  store_.device_->Copy(token.data(), store_.weights() + store_.elements(), sizeof token);
  location_ = fmt::format("{}{} {}", kLocationPrefix, ToText(token),
                          store_.device_->LocationOf(store_.weights()));
}

std::unique_ptr<links::Link> DeviceLinkMaker::Invite(std::string_view location,
                                                     std::string& invitation) {
  if (!location.starts_with(kLocationPrefix)) return nullptr;  // not on a GPU
  return LinkedBy([&](Device& device) { return device.Invite(invitation); });
}

std::unique_ptr<links::Link> DeviceLinkMaker::Join(std::string_view invitation) {
  return LinkedBy([&](Device& device) { return device.Join(std::string(invitation)); });
}

std::unique_ptr<links::Link> DeviceLinkMaker::LinkedBy(
    const std::function<std::unique_ptr<GpuLink>(Device&)>& link) {
  auto made = Made<links::Link>([&]() -> std::unique_ptr<links::Link> {
    MutexLock lock(store_.mutex_);
    std::unique_ptr<GpuLink> end = link(*store_.device_);
    if (end == nullptr) return nullptr;
    return std::make_unique<Linked>(store_, std::move(end));
  });
  return made.ok() ? *std::move(made) : nullptr;
}

std::unique_ptr<links::Link> DeviceLinkMaker::Reach(std::string_view location) {
  if (!location.starts_with(kLocationPrefix) || location == location_) return nullptr;
  location.remove_prefix(kLocationPrefix.size());
  const size_t space = location.find(' ');
  if (space == std::string_view::npos || space + 1 == location.size()) return nullptr;
  MutexLock lock(store_.mutex_);
  void* const reached = store_.device_->Reach(std::string(location.substr(space + 1)));
  if (reached == nullptr) return nullptr;
  auto* const weights = static_cast<float*>(reached);
  Token token;
  store_.device_->Copy(weights + store_.elements(), token.data(), sizeof token);
  if (ToText(token) != location.substr(0, space)) {
    store_.device_->Leave(reached);
    return nullptr;
  }
  return std::make_unique<Reached>(store_, weights);
}

}  // namespace grapevine::backend::cuda
