#pragma once

#include <map>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "nlohmann/json.hpp"

namespace grapevine::nodes {

// Each node trains with its own code and data. Fingerprints show if they differ from the head's.

// By path. A fingerprint has the size of a file and a hash of its first MiB.
using Fingerprints = std::map<std::string, std::string>;

// Of the Python files that a pod template's command names.
Fingerprints OfScript(const nlohmann::json& pod_template);
// Of some files in `folder` and in its direct subfolders.
Fingerprints OfDataset(const std::string& folder);

// InvalidArgument names the first file that is missing here, or differs.
absl::Status CheckScript(const Fingerprints& of_head);
// The same, but it is enough if one of the files is here: a folder may have others beside the data.
absl::Status CheckDataset(const Fingerprints& of_head, const std::string& folder);

}  // namespace grapevine::nodes
