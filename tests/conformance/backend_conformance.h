#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <ostream>
#include <string>

#include "gtest/gtest.h"
#include "worker/builtin/backend/backend.h"
#include "worker/builtin/nn/network.h"

namespace grapevine::backend {

// The contract of backend.h as tests, the same for every implementation: outputs, gradients and
// statistics agree with the reference on random shapes, and gradients agree with finite
// differences. List backend_conformance.cc among the sources of the test and instantiate both
// suites, or the first alone for a backend whose numbers are coarser than float32:
//
//   INSTANTIATE_TEST_SUITE_P(Onednn, BackendConformance, ::testing::Values(BackendCase{...}));
//   INSTANTIATE_TEST_SUITE_P(Onednn, Float32Conformance, ::testing::Values(BackendCase{...}));
struct BackendCase {
  std::string name;
  std::function<std::shared_ptr<Backend>()> make;  // null skips the test: nothing to run it on
  // Of the difference from the reference, by the reference's length. 0 holds each element to
  // float32's precision instead.
  double tolerance = 0;

  friend void PrintTo(const BackendCase& one, std::ostream* out) { *out << one.name; }
};

inline std::string NameOfBackend(const ::testing::TestParamInfo<BackendCase>& one) {
  return one.param.name;
}

class BackendConformance : public ::testing::TestWithParam<BackendCase> {
 protected:
  void SetUp() override {
    if (backend_ == nullptr) GTEST_SKIP() << "no device for " << GetParam().name;
  }

  // Makes the operations under test and returns the output of the last one.
  using Build = std::function<Tensor*(nn::NetworkBuilder& net)>;

  // Training twice (nothing may be left over from the first step), then inference. `kinks`: what
  // comes behind a normalisation lies close to the kink of a max(0, ·), where coarse rounding moves
  // such a share of it as the tolerance to the other side; the gradients' length may then differ by
  // the share's root.
  void ExpectAgrees(const Shape& images, const Build& build, uint32_t seed, bool kinks = false);

  const std::shared_ptr<Backend> backend_ = GetParam().make();
};

class Float32Conformance : public BackendConformance {
 protected:
  // Each parameter's gradient against (f(w + h) − f(w − h)) / 2h.
  void ExpectDifferentiates(const Shape& images, const Build& build);
};

}  // namespace grapevine::backend
