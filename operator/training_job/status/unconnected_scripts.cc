#include "operator/training_job/status/unconnected_scripts.h"

#include <algorithm>
#include <string_view>
#include <vector>

#include "api/object_fields.h"
#include "base/text.h"
#include "fmt/format.h"
#include "fmt/ranges.h"

namespace grapevine::training_job {
namespace {

using Words = std::vector<std::string>;

// The command of a group's workers, as the user wrote it.
Words CommandOf(const api::TrainingJobSpec& spec, const std::string& name) {
  const std::vector<api::WorkerGroup> groups = api::GroupsOf(spec);
  const auto group = std::ranges::find(groups, name, &api::WorkerGroup::name);
  if (group == groups.end()) return {};
  const auto& containers = api::Child(api::Child(group->pod_template, "spec"), "containers");
  if (!containers.is_array() || containers.empty()) return {};
  Words words;
  for (const char* part : {"command", "args"}) {
    for (const nlohmann::json& word : api::Child(containers[0], part)) {
      if (word.is_string()) words.push_back(word.get<std::string>());
      // `grapevine submit` puts this file in front of the user's command.
      if (word == "/grapevine/packed/start.py") words.clear();
    }
  }
  return words;
}

bool IsPython(std::string_view program) {
  program.remove_prefix(program.rfind('/') + 1);
  return program.starts_with("python");
}

// The command with `python -m grapevine`. Its options are left out, since they may hold secrets.
std::string WithGrapevine(Words words) {
  constexpr size_t kMost = 200;  // bytes; an event's note may have 1024
  std::string python = "python";
  if (words.size() > 1 && IsPython(words[0])) {
    const bool unbuffered = words[1] == "-u" && words.size() > 2;
    const auto script = words.begin() + (unbuffered ? 2 : 1);
    if (*script == "-m" || !script->starts_with('-')) {
      python = words[0] + (unbuffered ? " -u" : "");
      words.erase(words.begin(), script);
    }
  }
  const auto rest = std::ranges::find_if(words, [](const std::string& word) {
    return (word.starts_with('-') && word != "-m") || word.find_first_of("= \n") != word.npos;
  });
  Words shown = {python, "-m", "grapevine"};
  shown.insert(shown.end(), words.begin(), rest);
  const std::string text = fmt::format("{}", fmt::join(shown, " "));
  const bool whole = !words.empty() && rest == words.end() && text.size() <= kMost;
  return whole ? text : fmt::format("{} ...", Beginning(text, kMost));
}

}  // namespace

UnconnectedScripts CheckUnconnectedScripts(const Observed& observed) {
  if (!observed.job.spec.scripted || observed.coordinator.had_registrants) return {};
  const WorkerPod* first = nullptr;
  for (const WorkerPod& pod : observed.pods) {
    if (!pod.active() || pod.state != WorkerPod::State::kRunning || !pod.running_since) continue;
    if (first == nullptr || *pod.running_since < *first->running_since) first = &pod;
  }
  if (first == nullptr) return {};
  const Duration left = kConnectTime - Duration(observed.wall - *first->running_since);
  if (left > 0s) return {.due_in = left};
  return {.warning = fmt::format(
              "no script has connected to the job after 2 minutes; unless the scripts are still "
              "loading or cannot reach the coordinator, each one trains alone: {}",
              HowToConnect(observed.job.spec, *first))};
}

std::string HowToConnect(const api::TrainingJobSpec& spec, const WorkerPod& pod) {
  constexpr std::string_view kOwnLoop = "a training loop of your own must call grapevine.join()";
  const Words command = CommandOf(spec, pod.group);
  if (!std::ranges::search(command, Words{"-m", "grapevine"}).empty()) {
    return fmt::format(
        "{}, and a child process with Hugging Face's Trainer must inherit PYTHONPATH and be able "
        "to import grapevine",
        kOwnLoop);
  }
  return fmt::format("{}, and Hugging Face's Trainer needs the command `{}`", kOwnLoop,
                     WithGrapevine(command));
}

}  // namespace grapevine::training_job
