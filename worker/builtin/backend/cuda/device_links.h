#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "worker/builtin/backend/cuda/device_store.h"
#include "worker/links/link_maker.h"

namespace grapevine::backend::cuda {

// Links stores in GPU memory. Those on the same GPU average in place; others average over NCCL, if
// the job asks for it. Lives on one thread.
class DeviceLinkMaker final : public links::LinkMaker {
 public:
  explicit DeviceLinkMaker(DeviceStore& store);

  std::string Location() const override { return location_; }
  std::unique_ptr<links::Link> Reach(std::string_view location) override;
  int MostLinks(api::Transport choice) const override {
    return choice == api::Transport::kNccl ? 8 : 0;  // each takes GPU memory
  }
  std::unique_ptr<links::Link> Invite(std::string_view location, std::string& invitation) override;
  std::unique_ptr<links::Link> Join(std::string_view invitation) override;

 private:
  class Reached;
  class Linked;

  std::unique_ptr<links::Link> LinkedBy(
      const std::function<std::unique_ptr<GpuLink>(Device&)>& link);

  DeviceStore& store_;
  std::string location_;
};

}  // namespace grapevine::backend::cuda
