#include "base/supervisor.h"

#include <utility>

#include "base/check.h"
#include "fmt/format.h"

namespace grapevine {
namespace {

absl::Status ErrorOfPart(const Part& part, const absl::Status& status) {
  return {status.code(), fmt::format("{}: {}", part.name, std::string(status.message()))};
}

}  // namespace

Supervisor::Supervisor(std::vector<Part> parts) : parts_(std::move(parts)) {
  for (const Part& part : parts_) {
    GRAPEVINE_CHECK(!part.name.empty() && part.start && part.stop);
  }
}

Supervisor::~Supervisor() { Stop().IgnoreError(); }

absl::Status Supervisor::Start() {
  GRAPEVINE_CHECK(running_ == 0);
  for (const Part& part : parts_) {
    if (const absl::Status started = part.start(); !started.ok()) {
      error_ = ErrorOfPart(part, started);
      return Stop();
    }
    ++running_;
  }
  return absl::OkStatus();
}

absl::Status Supervisor::Stop() {
  while (running_ > 0) {
    const Part& part = parts_[--running_];
    if (const absl::Status stopped = part.stop(); !stopped.ok())
      error_.Update(ErrorOfPart(part, stopped));
  }
  return error_;
}

}  // namespace grapevine
