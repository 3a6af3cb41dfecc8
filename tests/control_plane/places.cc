#include "tests/control_plane/places.h"

#include <unistd.h>

#include <cstdlib>
#include <vector>

#include "fmt/format.h"

namespace grapevine::cluster {
namespace {

std::optional<std::string> FolderWith(const std::vector<std::string>& programs) {
  const char* const named = std::getenv("GRAPEVINE_KUBERNETES");
  std::string folder = named == nullptr ? GRAPEVINE_KUBERNETES : named;
  for (const std::string& program : programs) {
    if (access(fmt::format("{}/{}", folder, program).c_str(), X_OK) != 0) return std::nullopt;
  }
  return folder;
}

}  // namespace

std::string SourceRoot() { return GRAPEVINE_SOURCE_ROOT; }

std::optional<std::string> KubernetesPrograms() {
  return FolderWith({"etcd", "kube-apiserver", "kubectl"});
}

std::optional<std::string> ChartPrograms() { return FolderWith({"helm", "helm-unittest"}); }

}  // namespace grapevine::cluster
