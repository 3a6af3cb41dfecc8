#pragma once

#include <functional>
#include <string>

#include "base/clock.h"
#include "gtest/gtest.h"
#include "nlohmann/json.hpp"
#include "tests/eventually.h"

namespace grapevine::local {

// For tests of what a kubelet makes of pods.
class KubeletFixture : public ::testing::Test {
 protected:
  // The pod, as the API server has it; null for none.
  virtual nlohmann::json Get(const std::string& name) = 0;

  // Until `done` holds of the pod; null once it is gone.
  nlohmann::json WaitFor(const std::string& name,
                         const std::function<bool(const nlohmann::json&)>& done) {
    nlohmann::json pod;
    EXPECT_TRUE(Eventually([&] { return done(pod = Get(name)); })) << name << ": " << pod;
    return pod;
  }
  nlohmann::json WaitForPhase(const std::string& name, const std::string& phase) {
    return WaitFor(
        name, [&](const nlohmann::json& pod) { return pod.at("status").at("phase") == phase; });
  }
  void WaitUntilGone(const std::string& name) {
    WaitFor(name, [](const nlohmann::json& pod) { return pod.is_null(); });
  }
  static nlohmann::json TerminatedOf(const nlohmann::json& pod) {
    return pod["status"]["containerStatuses"][0]["state"]["terminated"];
  }

  const RealClock clock_;
};

}  // namespace grapevine::local
