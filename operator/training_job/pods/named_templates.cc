#include "operator/training_job/pods/named_templates.h"

#include <algorithm>
#include <set>
#include <utility>
#include <vector>

#include "api/object_fields.h"
#include "api/pod_template.h"
#include "fmt/format.h"
#include "fmt/ranges.h"

namespace grapevine::training_job {
namespace {

using nlohmann::json;

// What a merged template lacks to run a training script; nullptr: nothing.
const char* LackForScript(const json& pod_template) {
  const json& containers = api::Child(api::Child(pod_template, "spec"), "containers");
  const json worker = containers.is_array() && !containers.empty() ? containers[0] : json();
  if (api::Child(worker, "command").empty()) {
    return "command: a job without spec.training needs one that runs a training script";
  }
  if (api::Text(worker, "image").empty()) {
    return "image with Python: a training script needs one with PyTorch and the package "
           "grapevine-train";
  }
  return nullptr;
}

// Adds the answer about `name` to `templates`. The next namespace is only asked if there is surely
// none in the one before: otherwise pods might be made from the wrong template.
void ReadNamed(controller::ApiClient& client, const std::vector<std::string>& name_spaces,
               const std::string& name, const api::BaseTemplates& before,
               NamedTemplates& templates) {
  for (const std::string& name_space : name_spaces) {
    const auto object = client.Get(kPodTemplates, name_space, name);
    if (absl::IsNotFound(object.status())) continue;
    if (object.ok()) {
      templates.found[name] = api::TemplateIn(*object);
    } else if (before.contains(name) && !absl::IsPermissionDenied(object.status())) {
      templates.found[name] = before.at(name);
    } else {
      templates.lacking[name] = {
          "TemplateUnreadable",
          fmt::format("the operator cannot read PodTemplate {} in namespace {}: {}", name,
                      name_space, std::string(object.status().message()))};
    }
    return;
  }
  templates.lacking[name] = {
      "TemplateMissing",
      fmt::format("PodTemplate {} does not exist in namespace {}; pods are created once it does",
                  name, fmt::join(name_spaces, " or "))};
}

}  // namespace

const controller::Resource kPodTemplates = {"", "v1", "podtemplates"};

TemplateProblems JudgeTemplates(const api::TrainingJobSpec& spec,
                                const std::map<std::string, TemplateProblem>& lacking) {
  TemplateProblems problems;
  const std::vector<api::WorkerGroup> groups = api::GroupsOf(spec);
  for (size_t i = 0; i < groups.size(); ++i) {
    const api::WorkerGroup& group = groups[i];
    if (group.template_from.empty() || group.replicas == 0) continue;
    if (!spec.base_templates.contains(group.template_from)) {
      const auto why = lacking.find(group.template_from);
      problems[group.name] = why == lacking.end() ? TemplateProblem() : why->second;
    } else if (const char* lack = spec.scripted ? LackForScript(group.pod_template) : nullptr) {
      problems[group.name] = {
          "TemplateIncomplete",
          fmt::format("the first containers of PodTemplate {} and of {}.template have no {}",
                      group.template_from, api::PathOfGroup(i), lack)};
    }
  }
  return problems;
}

const NamedTemplates& TemplateReader::Read(controller::ApiClient& client,
                                           const api::TrainingJob& job,
                                           const std::string& shared_name_space, Time now) {
  const std::set<std::string> names = api::TemplateNamesOf(job.spec);
  const bool same = names.size() == templates_.found.size() + templates_.lacking.size() &&
                    std::ranges::all_of(names, [&](const std::string& name) {
                      return templates_.found.contains(name) || templates_.lacking.contains(name);
                    });
  const Duration valid = templates_.lacking.empty() ? kTemplatesRefresh : kTemplatesWait;
  if (same && read_at_ && now - *read_at_ < valid) return templates_;
  std::vector<std::string> name_spaces = {job.metadata.name_space};
  if (!shared_name_space.empty() && shared_name_space != job.metadata.name_space) {
    name_spaces.push_back(shared_name_space);
  }
  const NamedTemplates before = std::exchange(templates_, {});
  for (const std::string& name : names) {
    ReadNamed(client, name_spaces, name, before.found, templates_);
  }
  read_at_ = now;
  return templates_;
}

bool TemplateReader::ExpireBefore(Time time) {
  if (templates_.found.empty() || !read_at_ || *read_at_ >= time) return false;
  read_at_.reset();
  return true;
}

}  // namespace grapevine::training_job
