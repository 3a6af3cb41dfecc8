#pragma once

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "nlohmann/json.hpp"
#include "tests/control_plane/scratch_folder.h"

namespace grapevine::chart {

// What a text of several YAML documents holds; an error for one that is none.
absl::StatusOr<std::vector<nlohmann::json>> Documents(const std::string& text);

// charts/grapevine of this source tree.
std::string ChartFolder();

// The chart, packaged as it is published, and Helm to use it. Thread-compatible.
class Helm {
 public:
  // NotFound without Helm.
  static absl::StatusOr<Helm> Make();

  const std::string& package() const { return package_; }  // a .tgz
  const std::string& folder() const { return scratch_.path(); }

  // What Helm printed.
  absl::StatusOr<std::string> Run(std::vector<std::string> arguments) const;
  // The objects of a release `grapevine`, with those of `helm test`, as text.
  absl::StatusOr<std::string> Template(const std::string& name_space,
                                       const std::vector<std::string>& options) const;

 private:
  Helm(std::string program, cluster::ScratchFolder scratch);

  std::string program_;
  cluster::ScratchFolder scratch_;
  std::string package_;
};

}  // namespace grapevine::chart
