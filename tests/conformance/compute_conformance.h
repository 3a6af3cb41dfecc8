#pragma once

#include <functional>
#include <memory>
#include <ostream>
#include <string>

#include "gtest/gtest.h"
#include "worker/builtin/train/compute.h"

namespace grapevine::train {

// The contracts of parameter_store.h and learner.h as tests, the same wherever a job is computed:
// steps come to what the reference backend's come to on the CPU. List compute_conformance.cc among
// the sources of the test:
//
//   INSTANTIATE_TEST_SUITE_P(Onednn, ComputeConformance, ::testing::Values(ComputeCase{...}));
struct ComputeCase {
  std::string name;
  std::function<std::unique_ptr<Compute>()> make;  // null skips the test: nothing to run it on
  double tolerance = 1e-3;  // of an update's difference from the reference's, by its length

  friend void PrintTo(const ComputeCase& one, std::ostream* out) { *out << one.name; }
};

inline std::string NameOfCompute(const ::testing::TestParamInfo<ComputeCase>& one) {
  return one.param.name;
}

class ComputeConformance : public ::testing::TestWithParam<ComputeCase> {
 protected:
  void SetUp() override {
    if (compute_ == nullptr) GTEST_SKIP() << "no device for " << GetParam().name;
  }

  const std::unique_ptr<Compute> compute_ = GetParam().make();
};

}  // namespace grapevine::train
