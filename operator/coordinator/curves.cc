#include "operator/coordinator/curves.h"

#include <algorithm>

#include "api/curve_limits.h"

namespace grapevine::coordinator {
namespace {

// A worker that hangs holds all later points open.
constexpr size_t kMostOpen = 100'000;

int64_t RoundedUp(int64_t step) {
  int64_t unit = 1;
  while (step / unit >= 10'000) unit *= 10;
  return (step + unit - 1) / unit * unit;
}

}  // namespace

void Curves::Add(const std::string& name, int64_t step, double value) {
  if (name.empty() || name.size() > api::kLongestCurveName || step < 0 || step > kLastStep) return;
  if (curves_.size() == api::kMostCurves && !curves_.contains(name)) return;
  step = RoundedUp(step);
  if (step <= curves_[name].closed_step) return;
  Sum& sum = open_[{step, name}];
  sum.total += value;
  ++sum.count;
}

std::vector<topology::v1::Point> Curves::Close(int64_t before) {
  std::vector<topology::v1::Point> points;
  while (!open_.empty() && (open_.begin()->first.first < before || open_.size() > kMostOpen)) {
    const auto closed = open_.extract(open_.begin());
    topology::v1::Point& point = points.emplace_back();
    point.set_step(closed.key().first);
    point.set_name(closed.key().second);
    point.set_value(closed.mapped().total / static_cast<double>(closed.mapped().count));
  }
  if (points.empty()) return points;
  auto drawn = std::make_shared<DrawnCurves>(*drawn_);
  for (const auto& point : points) Draw(point, curves_[point.name()], (*drawn)[point.name()]);
  drawn_ = std::move(drawn);
  return points;
}

void Curves::Draw(const topology::v1::Point& point, Curve& curve, DrawnCurve& drawn) {
  if (curve.ends_between) drawn.pop_back();
  while (!drawn.empty() && drawn.back().first >= point.step()) drawn.pop_back();
  if (drawn.size() == kMostDrawn) {
    for (size_t i = 0; i < kMostDrawn / 2; ++i) drawn[i] = drawn[2 * i];
    drawn.resize(kMostDrawn / 2);
    curve.stride *= 2;
  }
  drawn.emplace_back(point.step(), point.value());
  curve.closed_step = point.step();
  curve.ends_between = curve.closed++ % curve.stride != 0;
}

void Curves::Reopen() {
  for (auto& [name, curve] : curves_) curve.closed_step = -1;
}

}  // namespace grapevine::coordinator
