#include "cli/run/demo.h"

#include <algorithm>

namespace grapevine::cli {

const std::string_view kDemoJob{
#include "cli/run/demo_job.inc"  // made by CMake
};

std::vector<std::string> DemoArguments(const std::vector<std::string>& arguments) {
  std::vector<std::string> all{"run", "digits.yaml"};
  const bool has_events = std::ranges::any_of(
      arguments, [](const std::string& each) { return each.starts_with("--events"); });
  if (!has_events) all.insert(all.end(), {"--events", "20%:scale=6,40%:kill=1,60%:slow=1x10"});
  all.insert(all.end(), arguments.begin(), arguments.end());
  return all;
}

}  // namespace grapevine::cli
