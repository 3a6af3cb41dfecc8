#include "operator/coordinator/stall_detector.h"

#include <algorithm>

#include "api/health_rules.h"
#include "fmt/format.h"

namespace grapevine::coordinator {
namespace {

using topology::v1::Activity;

const char* Where(Activity::Place place) {
  switch (place) {
    case Activity::PLACE_LOADER:
      return " in its data loader";
    case Activity::PLACE_STEP:
      return " in a training step";
    case Activity::PLACE_EVALUATION:
      return " while evaluating or saving";
    case Activity::PLACE_OTHER:
      return " outside its loop over batches";
    case Activity::PLACE_AFTER_FINISH:
      return " after the job's final result";
    default:
      return "";
  }
}

}  // namespace

void StallDetector::OnReport(const topology::v1::Report& report, Time now) {
  if (!report.has_activity()) return;
  const Activity& activity = report.activity();
  steps_ = report.steps();
  reported_at_ = now;
  if (activity_ && activity.place() != Activity::PLACE_WAITING &&
      activity.place() == activity_->place() && activity.count() == activity_->count()) {
    pause_ = std::max(pause_, now - since_);
    return;
  }
  if (activity_ && Activity::Place_IsValid(activity_->place())) {
    Duration& longest = longest_[activity_->place()];
    longest = std::max(longest, pause_);
  }
  activity_ = activity;
  since_ = now;
  pause_ = {};
}

bool StallDetector::evaluates(Time now) const {
  return activity_ && activity_->place() == Activity::PLACE_EVALUATION &&
         now - reported_at_ < kReportLasts;
}

bool StallDetector::may_be_writing() const {
  return activity_ && (activity_->place() == Activity::PLACE_EVALUATION ||
                       activity_->place() == Activity::PLACE_AFTER_FINISH);
}

bool StallDetector::stalled() const {
  if (!activity_) return false;
  const Activity::Place place = activity_->place();
  const bool in_steps = place == Activity::PLACE_LOADER || place == Activity::PLACE_STEP;
  if (pause_ <
      (in_steps && steps_ >= api::kCompilingSteps ? api::kLeastStallInSteps : api::kLeastStall))
    return false;
  const auto longest = longest_.find(place);
  return longest == longest_.end() || pause_ >= api::kStallFactor * longest->second;
}

std::string StallDetector::Describe() const {
  return fmt::format("no progress for {:.0f} s{}", ToSeconds(pause_), Where(activity_->place()));
}

}  // namespace grapevine::coordinator
