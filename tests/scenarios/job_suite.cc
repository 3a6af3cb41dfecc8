#include <algorithm>
#include <map>
#include <regex>
#include <set>
#include <stdexcept>

#include "api/labels.h"
#include "api/training_job.h"
#include "api/validation.h"
#include "fmt/format.h"
#include "fmt/ranges.h"
#include "operator/training_job/apply.h"
#include "operator/training_job/pods/auxiliary_resources.h"
#include "operator/training_job/pods/claims.h"
#include "tests/scenarios/scenario.h"
#include "tests/simulation/scripted_cluster.h"

namespace grapevine::scenarios {
namespace {

using nlohmann::json;
using training_job::kDisruptionBudgets;
using training_job::kPods;
using training_job::kServices;
using training_job::kTrainingJobs;
using training_job::kVolumeClaims;

constexpr char kSpace[] = "default";
constexpr char kJob[] = "w";

// A word of a scenario, in which _ stands for a space.
std::string Words(std::string text) {
  std::ranges::replace(text, '_', ' ');
  return text;
}

absl::Status StatusOf(const std::string& why) {
  if (why == "quota") return absl::ResourceExhaustedError("exceeded quota: pods");
  if (why == "forbidden") return absl::PermissionDeniedError("a policy forbids it");
  if (why == "invalid") return absl::InvalidArgumentError("spec.containers: required");
  throw std::runtime_error(fmt::format("nothing is refused as {}", why));
}

// What a worker that writes to such a disk says of it.
absl::Status DiskOf(const std::string& how) {
  if (how == "fine") return absl::OkStatus();
  if (how == "full") return absl::ResourceExhaustedError("writing: No space left on device");
  if (how == "readonly") return absl::PermissionDeniedError("creating: Read-only file system");
  if (how == "gone") return absl::NotFoundError("creating: Stale file handle");
  if (how == "broken") return absl::UnavailableError("flushing: Input/output error");
  if (how == "hangs") return absl::DeadlineExceededError(how);
  throw std::runtime_error(fmt::format("no disk is {}", how));
}

// apply minReplicas=2 replicas=4 suspend=true   makes the job, or changes these fields of its spec:
//                        those of workers by their names, all others by their paths below spec
// apply script=train.py  the pods run this command; no built-in model is trained
// scale 3, suspend, resume, delete
// label w KEY=VALUE, annotate w-1-0 KEY=VALUE   the job's or a pod's; "none" takes it off
// pod w-1-0 failed exit=1 says=out_of_memory    see simulation::ScriptedCluster::Fate; * at its
// end: all those pod w-2-* pending reason=ImagePullBackOff says=no_such_image node n1
// unreachable|gone|back, nodes full|free orphan w-1-0           its owner reference is lost
// stranger w-1-0         a pod with the job's label that is nobody's
// refuse pods why=quota|forbidden|invalid, allow pods
// disk w-0-* full|readonly|gone|broken|hangs|fine    what these pods write checkpoints to
// claim data ReadWriteOnce    makes a PersistentVolumeClaim; "apply claim=data" mounts it
// operator stop|start|restart
// image worker:1 old|fits   its workers speak protocol 1, or the operator's
// wait 30
// show [conditions|workers|pods|nodes|times|progress|result|auxiliary|events ...]   or the usual
// of them show template w-0-0    what a pod was made with
class JobSuite final : public Suite {
 public:
  std::string Run(const Command& command) override {
    const std::string& name = command.name;
    static const std::regex kOfThisRelease("(release|coordinator speaks) [0-9.]+");
    if (name == "show") return std::regex_replace(Show(command), kOfThisRelease, "$1 N");
    if (name == "wait") {
      cluster_.Run(command.Seconds());
    } else if (name == "pod") {
      cluster_.Decree({.pods = command.Word(0),
                       .state = command.Word(1),
                       .reason = command.Text("reason", ""),
                       .message = Words(command.Text("says", "")),
                       .exit_code = static_cast<int>(command.Number("exit", 1))});
    } else if (name == "node") {
      cluster_.SetNode(command.Word(0), command.Word(1));
    } else if (name == "nodes") {
      cluster_.full = command.Word(0) == "full";
    } else if (name == "disk") {
      cluster_.SetDisk(command.Word(0), DiskOf(command.Word(1)));
    } else if (name == "refuse") {
      cluster_.Refuse(command.Word(0), StatusOf(command.Text("why", "")));
    } else if (name == "allow") {
      cluster_.Refuse(command.Word(0), absl::OkStatus());
    } else if (name == "image") {
      cluster_.protocols[command.Word(0)] = command.Word(1) == "old" ? 1 : api::kProtocol;
    } else if (name == "operator") {
      if (command.Word(0) != "start") cluster_.StopOperator();
      if (command.Word(0) != "stop") cluster_.StartOperator();
    } else {
      Ask(command);
    }
    return "";
  }

 private:
  // What a user asks of the API server.
  void Ask(const Command& command) {
    const std::string& name = command.name;
    if (name == "apply") {
      Apply(command);
    } else if (name == "scale") {
      Patch(kTrainingJobs, kJob, {{"spec", {{"workers", {{"replicas", WordAsNumber(command)}}}}}});
    } else if (name == "suspend" || name == "resume") {
      Patch(kTrainingJobs, kJob, {{"spec", {{"suspend", name == "suspend"}}}});
    } else if (name == "delete") {
      Check(cluster_.server().Delete(kTrainingJobs, kSpace, kJob, {}));
    } else if (name == "label" || name == "annotate") {
      json values;
      for (const auto& [key, value] : command.options) {
        values[key] = value == "none" ? json() : json(value);
      }
      const bool job = command.Word(0) == kJob;
      Patch(job ? kTrainingJobs : kPods, command.Word(0),
            {{"metadata", {{name == "label" ? "labels" : "annotations", values}}}});
    } else if (name == "orphan") {
      Patch(kPods, command.Word(0), {{"metadata", {{"ownerReferences", nullptr}}}});
    } else if (name == "claim") {
      Check(cluster_.server()
                .Create(kVolumeClaims,
                        {{"metadata", {{"name", command.Word(0)}, {"namespace", kSpace}}},
                         {"spec", {{"accessModes", {command.Word(1)}}}}})
                .status());
    } else if (name == "stranger") {
      Check(cluster_.server()
                .Create(kPods, {{"metadata",
                                 {{"name", command.Word(0)},
                                  {"namespace", kSpace},
                                  {"labels", {{api::kJobNameLabel, kJob}}}}}})
                .status());
    } else {
      throw std::runtime_error("unknown command " + name);
    }
  }

  static int64_t WordAsNumber(const Command& command) { return std::stoll(command.Word(0)); }

  static void Check(const absl::Status& status) {
    if (!status.ok()) throw std::runtime_error(std::string(status.message()));
  }

  void Patch(const controller::Resource& resource, const std::string& name, const json& patch) {
    Check(cluster_.server().Patch(resource, kSpace, name, patch).status());
  }

  void Apply(const Command& command) {
    auto found = cluster_.server().Get(kTrainingJobs, kSpace, kJob);
    const bool is_new = !found.ok();
    json job = is_new ? json{{"apiVersion", api::kApiVersion},
                             {"kind", api::kTrainingJobKind},
                             {"metadata",
                              {{"name", kJob},
                               {"namespace", kSpace},
                               {"uid", fmt::format("job-{}", ++jobs_)}}}}
                      : *std::move(found);
    if (is_new) {
      job["spec"] = {
          {"training", {{"model", "mlp"}, {"dataset", {{"name", "digits"}}}, {"epochs", 100'000}}},
          {"workers", {{"maxReplicas", 8}}}};
      job["spec"]["workers"]["template"]["spec"]["containers"] = {
          {{"name", "worker"}, {"image", "worker:1"}}};
    }
    for (const auto& [path, value] : command.options) {
      if (path == "script") {
        job["spec"].erase("training");
        job["spec"]["workers"]["template"]["spec"]["containers"][0]["command"] = {value};
        continue;
      }
      if (path == "claim") {
        const json claim = {{"name", "v"}, {"persistentVolumeClaim", {{"claimName", value}}}};
        job["spec"]["workers"]["template"]["spec"]["volumes"] = json::array({claim});
        continue;
      }
      static const std::set<std::string> kOfWorkers = {"replicas", "minReplicas", "maxReplicas",
                                                       "removeFirst"};
      const bool of_workers = kOfWorkers.contains(path);
      Check(api::ApplyOverride(job,
                               fmt::format("{}{}={}", of_workers ? "workers." : "", path, value)));
    }
    Check((is_new ? cluster_.server().Create(kTrainingJobs, job)
                  : cluster_.server().Update(kTrainingJobs, job))
              .status());
  }

  // --- what there is ---

  std::string Show(const Command& command) {
    if (!command.words.empty() && command.Word(0) == "template") {
      return ShowTemplate(command.Word(1));
    }
    std::vector<std::string> parts = command.words;
    if (parts.empty()) parts = {"conditions", "workers", "pods", "events"};
    auto job = cluster_.server().Get(kTrainingJobs, kSpace, kJob);
    api::TrainingJobStatus status;
    if (job.ok()) status = api::StatusFromJson(job->value("status", json::object()));
    std::string text = job.ok() ? "" : "no job\n";
    for (const std::string& part : parts) {
      const bool of_status =
          part == "workers" || part == "times" || part == "progress" || part == "result";
      if (job.ok() || !of_status) text += ShowPart(part, status);
    }
    return text.empty() ? "nothing\n" : text;
  }

  std::string ShowPart(const std::string& part, const api::TrainingJobStatus& status) {
    if (part == "conditions") return ShowConditions(status);
    if (part == "pods") return ShowPods("/status/phase");
    if (part == "nodes") return ShowPods("/spec/nodeName");
    if (part == "auxiliary") return ShowAuxiliaryResources();
    if (part == "events") return cluster_.TakeEvents();
    if (part == "result") return ShowResult(status);
    if (part == "times") {
      return fmt::format("started: {}, completed: {}\n", TimeOf(status.start_time),
                         TimeOf(status.completion_time));
    }
    if (part == "progress") {
      return fmt::format("trained: {} data epochs, {} %\n", status.progress.data_epoch,
                         status.progress.percent);
    }
    if (part != "workers") throw std::runtime_error("nothing is called " + part);
    const api::WorkersStatus& workers = status.workers;
    return fmt::format("workers: {} desired, {} active, {} members, {} restarts, {} disrupted\n",
                       workers.desired, workers.active, workers.members, workers.restarts,
                       workers.disrupted);
  }

  // Those that are true, and Running in any case.
  static std::string ShowConditions(const api::TrainingJobStatus& status) {
    std::string text;
    for (const api::Condition& condition : status.conditions) {
      const bool on = condition.status == "True";
      if (!on && condition.type != api::kRunning) continue;
      text += fmt::format("{}{}: {}{}{}\n", on ? "" : "not ", condition.type, condition.reason,
                          condition.message.empty() ? "" : ": ", condition.message);
    }
    return text;
  }

  static std::string ShowResult(const api::TrainingJobStatus& status) {
    if (!status.result) return "no result\n";
    return fmt::format("result of {}: accuracy {}\n", status.result->pod,
                       status.result->accuracy.value_or(0));
  }

  std::string ShowPods(const char* by) {
    std::map<std::string, std::vector<std::string>> groups;
    for (const json& pod : cluster_.List(kPods)) {
      const bool deleted = pod.at("metadata").contains("deletionTimestamp");
      const std::string group = pod.value(json::json_pointer(by), "nowhere");
      groups[deleted ? "Terminating" : group].push_back(controller::KeyOf(pod).name);
    }
    std::string text;
    for (const auto& [group, names] : groups) {
      text += fmt::format("{}: {}\n", group, fmt::join(names, " "));
    }
    return text.empty() ? "no pods\n" : text;
  }

  std::string ShowAuxiliaryResources() {
    std::string text;
    for (const json& budget : cluster_.List(kDisruptionBudgets)) {
      text += fmt::format("disruption budget {}: minAvailable {}\n", controller::KeyOf(budget).name,
                          budget.at("spec").at("minAvailable").dump());
    }
    for (const json& service : cluster_.List(kServices)) {
      text += fmt::format("service {}: clusterIP {}\n", controller::KeyOf(service).name,
                          service.at("spec").at("clusterIP").get<std::string>());
    }
    return text.empty() ? "no auxiliary resources\n" : text;
  }

  std::string ShowTemplate(const std::string& name) {
    const auto pod = cluster_.server().Get(kPods, kSpace, name);
    Check(pod.status());
    std::string text;
    for (const json& container : pod->at("spec").at("containers")) {
      text += fmt::format("container {}: {}, {} variables\n", container.value("name", "?"),
                          container.value("image", "no image"),
                          container.value("env", json::array()).size());
    }
    for (const json& term :
         pod->at("spec").value(json::json_pointer("/affinity/podAffinity/"
                                                  "requiredDuringSchedulingIgnoredDuringExecution"),
                               json::array())) {
      text += fmt::format("beside others by {}\n", term.value("topologyKey", "?"));
    }
    for (const auto& [key, value] : pod->at("metadata").at("labels").items()) {
      text += fmt::format("label {}={}\n", key, value.get<std::string>());
    }
    return text;
  }

  std::string TimeOf(const std::string& text) const {
    const auto time = api::ParseWallTime(text);
    if (!time) return "never";
    const auto begun = cluster_.Wall() - cluster_.now();
    return fmt::format("{} s",
                       std::chrono::duration_cast<std::chrono::seconds>(*time - begun).count());
  }

  simulation::ScriptedCluster cluster_;
  int jobs_ = 0;
};

}  // namespace

std::unique_ptr<Suite> MakeJobSuite() { return std::make_unique<JobSuite>(); }

}  // namespace grapevine::scenarios
