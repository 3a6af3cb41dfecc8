#pragma once

#include <cstddef>
#include <cstdint>
#include <random>
#include <vector>

namespace grapevine::script {

// A network with one hidden layer, which Adam trains on noisy outputs of a fixed network of the
// same shape. Every sample is new, so larger batches give a lower loss in as many steps.
//
// Thread-compatible.
class Student {
 public:
  static constexpr size_t kInputs = 16;
  static constexpr size_t kHidden = 16;
  static constexpr size_t kWeights = kHidden * (kInputs + 1);

  // Students with the same `task` have the same teacher and initial weights. `samples` is the seed
  // of this one's samples.
  Student(uint64_t task, uint64_t samples);

  std::vector<float>& weights() { return weights_; }
  void Step(int batch, double rate);
  // The mean squared distance from the teacher's outputs, on samples that depend only on the task.
  double Loss() const;

 private:
  const uint64_t task_;
  std::mt19937_64 random_;
  std::vector<float> teacher_, weights_;
  std::vector<double> mean_, mean_square_;  // of the gradients
  int steps_ = 0;
};

}  // namespace grapevine::script
