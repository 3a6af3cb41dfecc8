#include "tests/simulation/student.h"

#include <array>
#include <cmath>
#include <numeric>

namespace grapevine::script {
namespace {

constexpr size_t kRow = Student::kInputs + 1;  // a unit's input weights, then its output weight
constexpr int kTestSamples = 1000;
constexpr float kNoise = 0.5f;
constexpr double kBeta1 = 0.9, kBeta2 = 0.99;

std::vector<float> Gaussians(std::mt19937_64& random, size_t count, float deviation) {
  std::normal_distribution<float> normal(0, deviation);
  std::vector<float> values(count);
  for (float& value : values) value = normal(random);
  return values;
}

struct Activations {
  std::array<float, Student::kHidden> hidden{};
  float output = 0;
};

Activations Forward(const std::vector<float>& weights, const std::vector<float>& input) {
  Activations result;
  for (size_t unit = 0; unit < Student::kHidden; ++unit) {
    const float* row = &weights[unit * kRow];
    result.hidden[unit] = std::tanh(std::inner_product(input.begin(), input.end(), row, 0.0f));
    result.output += result.hidden[unit] * row[Student::kInputs];
  }
  return result;
}

}  // namespace

Student::Student(uint64_t task, uint64_t samples)
    : task_(task), random_(task), mean_(kWeights), mean_square_(kWeights) {
  teacher_ = Gaussians(random_, kWeights, 0.5f);
  weights_ = Gaussians(random_, kWeights, 0.25f);
  random_.seed(random_() + samples);
}

void Student::Step(int batch, double rate) {
  std::vector<double> gradient(kWeights);
  for (int sample = 0; sample < batch; ++sample) {
    const std::vector<float> input = Gaussians(random_, kInputs, 1);
    const Activations own = Forward(weights_, input);
    const float wanted = Forward(teacher_, input).output + Gaussians(random_, 1, kNoise)[0];
    const float error = (own.output - wanted) / static_cast<float>(batch);
    for (size_t unit = 0; unit < kHidden; ++unit) {
      const float hidden = own.hidden[unit];
      const float back = error * weights_[unit * kRow + kInputs] * (1 - hidden * hidden);
      for (size_t i = 0; i < kInputs; ++i) gradient[unit * kRow + i] += back * input[i];
      gradient[unit * kRow + kInputs] += error * hidden;
    }
  }
  ++steps_;
  const double length =
      rate * std::sqrt(1 - std::pow(kBeta2, steps_)) / (1 - std::pow(kBeta1, steps_));
  for (size_t i = 0; i < kWeights; ++i) {
    mean_[i] = kBeta1 * mean_[i] + (1 - kBeta1) * gradient[i];
    mean_square_[i] = kBeta2 * mean_square_[i] + (1 - kBeta2) * gradient[i] * gradient[i];
    weights_[i] -= static_cast<float>(length * mean_[i] / (std::sqrt(mean_square_[i]) + 1e-8));
  }
}

double Student::Loss() const {
  std::mt19937_64 random(~task_);
  double sum = 0;
  for (int sample = 0; sample < kTestSamples; ++sample) {
    const std::vector<float> input = Gaussians(random, kInputs, 1);
    sum += std::pow(Forward(weights_, input).output - Forward(teacher_, input).output, 2);
  }
  return sum / kTestSamples;
}

}  // namespace grapevine::script
