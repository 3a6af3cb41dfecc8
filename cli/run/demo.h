#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace grapevine::cli {

// The text of examples/digits.yaml.
extern const std::string_view kDemoJob;

// The arguments of `grapevine run` that `grapevine demo` with `arguments` stands for. The job file
// that they name need not exist: its text is kDemoJob. --events in `arguments` replaces the demo's
// events.
std::vector<std::string> DemoArguments(const std::vector<std::string>& arguments);

}  // namespace grapevine::cli
