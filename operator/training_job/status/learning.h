#pragma once

#include <optional>
#include <string>

#include "operator/training_job/observed.h"

namespace grapevine::training_job {

// How long the loss may be no better than guessing, as it is at the start of any job: for so many
// steps of each member, and for this share of the job.
inline constexpr int64_t kGraceSteps = 100;
inline constexpr double kGraceShare = 0.05;

// The lowest loss that is no better than guessing: ln(classes), the loss of a model that gives each
// class the same probability, less 2 % for the noise in a mean over a few batches. Infinity if the
// spec does not tell.
double GuessingLoss(const api::TrainingJobSpec& spec);

// A warning if a job trains or has a result, but has learned nothing; otherwise nullopt. The text
// stays the same as long as the problem does. The loss on a test set can be as high as that of
// guessing if a model is overconfident. So the final loss counts only if it is far higher, or if
// the accuracy or the training loss is bad too. Pure.
std::optional<std::string> JudgeLearning(const Observed& observed);

// A warning if the job has diverged. What an earlier leader has written into the condition Diverged
// stays, since nobody else knows it. Until the job ends (`over`), the text stays that of the
// condition. Pure.
std::optional<std::string> FindDivergence(const Observed& observed, bool over);

// Whether the job fails for it. That takes two things, since a healthy job may show either:
// updates that were not finite or too large, and a final model that is of no use. For a script,
// that is one whose loss is not finite; for a built-in model, also one that is no better than
// guessing. Pure.
bool HasEndedDiverged(const Observed& observed);

}  // namespace grapevine::training_job
