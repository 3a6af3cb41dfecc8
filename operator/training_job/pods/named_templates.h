#pragma once

#include <map>
#include <optional>
#include <string>

#include "api/training_job.h"
#include "base/clock.h"
#include "operator/controller/api_client.h"

namespace grapevine::training_job {

extern const controller::Resource kPodTemplates;

// Why no pod can be made from a PodTemplate. It never fails a job: somebody else may repair it.
struct TemplateProblem {
  std::string reason;  // TemplateMissing | TemplateUnreadable | TemplateIncomplete
  std::string message;

  bool operator==(const TemplateProblem&) const = default;
};

// What the API server has said about the PodTemplates that a job names. Both are by their names.
struct NamedTemplates {
  api::BaseTemplates found;
  std::map<std::string, TemplateProblem> lacking;
};

// The groups that want pods and cannot get any because of their templateFrom, by name. A group's
// problem is empty if the server has not been asked about its PodTemplate yet. Pure.
using TemplateProblems = std::map<std::string, TemplateProblem>;
TemplateProblems JudgeTemplates(const api::TrainingJobSpec& spec,
                                const std::map<std::string, TemplateProblem>& lacking);

// Reads the PodTemplates of one job: when it names others, every kTemplatesWait while one is
// lacking, and else every kTemplatesRefresh. If the server does not answer, the last answer stays.
// Thread-compatible.
class TemplateReader {
 public:
  static constexpr Duration kTemplatesWait = 2s;
  static constexpr Duration kTemplatesRefresh = 10s;

  // Looks in the job's namespace, and then in `shared_name_space` unless that is empty. Makes at
  // most two API calls for each name.
  const NamedTemplates& Read(controller::ApiClient& client, const api::TrainingJob& job,
                             const std::string& shared_name_space, Time now);

  // Has the next Read ask the server if there are answers from before `time`. Returns whether there
  // are.
  bool ExpireBefore(Time time);

 private:
  NamedTemplates templates_;
  std::optional<Time> read_at_;
};

}  // namespace grapevine::training_job
