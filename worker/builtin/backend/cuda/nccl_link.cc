#include <nccl.h>

#include "absl/strings/escaping.h"
#include "base/log.h"
#include "worker/builtin/backend/cuda/libraries.h"

namespace grapevine::backend::cuda {
namespace {

// Multiprocessors of a GPU that a link may use; training needs the rest.
constexpr int kMostBlocks = 4;

// Thread-compatible.
class NcclLink final : public GpuLink {
 public:
  // `rank`: 0 for the end that made the id, 1 for the end that received it.
  NcclLink(const ncclUniqueId& id, int rank) : other_(1 - rank) {
    if (MakeUrgentStream(&stream_) != cudaSuccess) {
      cudaGetLastError();  // clears the error: a full GPU is not a broken one
      state_ = State::kBroken;
      return;
    }
    ncclConfig_t config = NCCL_CONFIG_INITIALIZER;
    config.blocking = 0;
    config.maxCTAs = kMostBlocks;
    Note(ncclCommInitRankConfig(&link_, 2, id, rank, &config));
  }
  // Aborts what is under way.
  ~NcclLink() override {
    if (link_ != nullptr) ncclCommAbort(link_);
    if (stream_ != nullptr) cudaStreamDestroy(stream_);
  }
  NcclLink(const NcclLink&) = delete;
  NcclLink& operator=(const NcclLink&) = delete;

  State Advance() override {
    if (state_ == State::kBroken) return state_;
    ncclResult_t result = ncclSuccess;
    const ncclResult_t answer = ncclCommGetAsyncError(link_, &result);
    Note(answer == ncclSuccess ? result : answer);
    if (state_ == State::kBroken || result == ncclInProgress) return state_;
    if (state_ == State::kSwapping) {
      const cudaError_t error = cudaStreamQuery(stream_);
      if (error == cudaErrorNotReady) {
        cudaGetLastError();  // clears the error: not a failure
        return state_;
      }
      MustWork(error, "exchanging over NCCL");
    }
    return state_ = State::kReady;
  }

  void BeginSwap(const float* mine, float* theirs, size_t size) override {
    state_ = State::kSwapping;
    Note(ncclGroupStart());
    Note(ncclSend(mine, size, ncclFloat32, other_, link_, stream_));
    Note(ncclRecv(theirs, size, ncclFloat32, other_, link_, stream_));
    Note(ncclGroupEnd());
  }

 private:
  void Note(ncclResult_t result) {
    if (result == ncclSuccess || result == ncclInProgress || state_ == State::kBroken) return;
    LogWarn("an NCCL link failed: {}", ncclGetErrorString(result));
    state_ = State::kBroken;
  }

  const int other_;
  Stream stream_ = nullptr;
  ncclComm_t link_ = nullptr;
  State state_ = State::kOpening;
};

}  // namespace

std::unique_ptr<GpuLink> InviteOverNccl(std::string& invitation) {
  ncclUniqueId id;
  if (ncclGetUniqueId(&id) != ncclSuccess) return nullptr;
  invitation = absl::BytesToHexString({id.internal, sizeof id.internal});
  return std::make_unique<NcclLink>(id, 0);
}

std::unique_ptr<GpuLink> JoinOverNccl(const std::string& invitation) {
  ncclUniqueId id;
  if (invitation.size() != 2 * sizeof id.internal) return nullptr;
  absl::HexStringToBytes(invitation).copy(id.internal, sizeof id.internal);
  return std::make_unique<NcclLink>(id, 1);
}

}  // namespace grapevine::backend::cuda
