#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "worker/links/link_maker.h"
#include "worker/store/parameter_store.h"

namespace grapevine::links {

// Identifies the current boot of the machine. The same in all of its containers.
std::string BootId();

// Links stores in host memory on one host. Each end copies its weights piece by piece into memory
// that both share, where a piece stays in the cache until the other end has mixed it. So each
// weight is read from main memory and written there only once. Lives on one thread.
class HostLinkMaker final : public LinkMaker {
 public:
  explicit HostLinkMaker(store::ParameterStore& store) : store_(store) {}

  // Identifies the boot and the PID namespace: processes can be linked only if they see each other,
  // so usually only within a container.
  std::string Location() const override;
  int MostLinks(api::Transport choice) const override {
    return choice == api::Transport::kGrpc ? 0 : 64;
  }
  std::unique_ptr<Link> Invite(std::string_view location, std::string& invitation) override;
  std::unique_ptr<Link> Join(std::string_view invitation) override;

 private:
  store::ParameterStore& store_;
};

}  // namespace grapevine::links
