#include "operator/training_job/pods/pod_reader.h"

#include <algorithm>
#include <cstdlib>
#include <string_view>

#include "absl/strings/str_replace.h"
#include "api/labels.h"
#include "api/object_fields.h"
#include "api/object_meta.h"
#include "base/text.h"
#include "fmt/format.h"
#include "operator/controller/object_store.h"
#include "operator/training_job/status/pod_problems.h"

namespace grapevine::training_job {
namespace {

using nlohmann::json;

// Limit for slots and incarnations: ours never come near it, and the next number does not overflow.
constexpr int64_t kMostNumbered = 1'000'000'000;

std::optional<int64_t> ToInt(const std::map<std::string, std::string>& map, const char* key) {
  auto it = map.find(key);
  return it == map.end() ? std::nullopt : ParseNumber<int64_t>(it->second);
}

// The conditions that a cached pod has.
bool IsKeptWithTime(const json& condition) {
  const std::string type = api::Text(condition, "type");
  return type == "Ready" || type == api::kDisruptionTargetCondition;
}
bool IsKept(const json& condition) {
  return IsKeptWithTime(condition) || (api::Text(condition, "type") == "PodScheduled" &&
                                       api::Text(condition, "status") != "True");
}

bool HasCondition(const json& status, const char* type) {
  return api::Text(api::Entry(status, "conditions", "type", type), "status") == "True";
}

bool HasStarted(const json& status) {
  for (const char* containers : {"initContainerStatuses", "containerStatuses"}) {
    for (const json& container : api::Child(status, containers)) {
      const json& state = api::Child(container, "state");
      const json& terminated = api::Child(state, "terminated");
      // The kubelet reports this for a container that it does not find.
      const bool unknown = api::Text(terminated, "reason") == "ContainerStatusUnknown";
      if (state.contains("running") || (terminated.is_object() && !unknown)) return true;
    }
  }
  return false;
}

// True if a kubelet refused the pod. There are as many reasons for it as there are resources, and
// more with each release, so all count but those that are the pod's own fault.
bool IsRefused(const json& status) {
  // The pod asks for something that no kubelet allows.
  constexpr std::string_view kOwnFault[] = {"DeadlineExceeded", "SysctlForbidden"};
  const std::string reason = api::Text(status, "reason");
  return api::Text(status, "phase") == "Failed" && !reason.empty() && !HasStarted(status) &&
         !HasCondition(status, api::kDisruptionTargetCondition) &&
         std::ranges::find(kOwnFault, reason) == std::end(kOwnFault);
}

// True if the cluster took or refused the pod: by its condition, or else by the kubelet's reason.
// An eviction without the condition is a failure: the pod has used more storage than it may.
bool IsDisrupted(const json& status) {
  constexpr std::string_view kEnded[] = {"Preempting", "NodeLost", "NodeShutdown", "Shutdown",
                                         "Terminated"};
  return HasCondition(status, api::kDisruptionTargetCondition) ||
         std::ranges::find(kEnded, api::Text(status, "reason")) != std::end(kEnded) ||
         IsRefused(status);
}

// Null if the kubelet has not reported it yet, or if the pod is older than the annotation.
const json& WorkerContainer(const json& pod) {
  static const json kNone;
  const json& annotations = api::Child(api::Child(pod, "metadata"), "annotations");
  const std::string name = api::Text(annotations, kWorkerContainerAnnotation);
  if (name.empty()) return kNone;
  return api::Entry(api::Child(pod, "status"), "containerStatuses", "name", name);
}

const json& EndOfContainer(const json& container) {
  return api::Child(api::Child(container, "state"), "terminated");
}

bool EndedByOperator(const json& pod) {
  return api::Child(api::Child(pod, "spec"), "activeDeadlineSeconds") == kEndPodSeconds;
}

// Why the kubelet ended or refused the whole pod; empty when its containers ended by themselves.
std::string ReasonOf(const json& pod) {
  return EndedByOperator(pod) ? "" : api::Text(api::Child(pod, "status"), "reason");
}

std::optional<api::WallTime> ReplacedAt(const json& pod) {
  if (!EndedByOperator(pod)) return std::nullopt;
  const json& annotations = api::Child(api::Child(pod, "metadata"), "annotations");
  return api::ParseWallTime(api::Text(annotations, kReplacedAtAnnotation));
}

WorkerPod::State StateOf(const api::ObjectMeta& metadata, const json& pod) {
  // However it ended: a failure stays counted when the pod is deleted.
  if (!metadata.deletion_timestamp.empty()) return WorkerPod::State::kTerminating;
  const std::string phase = api::Text(api::Child(pod, "status"), "phase");
  if (ReplacedAt(pod)) {  // its exit code only tells how it has reacted to SIGTERM
    return phase == "Failed" || phase == "Succeeded" ? WorkerPod::State::kReplaced
                                                     : WorkerPod::State::kTerminating;
  }
  if (phase == "Failed" && !ReasonOf(pod).empty()) return WorkerPod::State::kFailed;
  if (const json& end = EndOfContainer(WorkerContainer(pod)); end.is_object()) {
    return api::Child(end, "exitCode") == 0 ? WorkerPod::State::kSucceeded
                                            : WorkerPod::State::kFailed;
  }
  if (phase == "Failed") return WorkerPod::State::kFailed;
  if (phase == "Succeeded") return WorkerPod::State::kSucceeded;
  return phase == "Running" ? WorkerPod::State::kRunning : WorkerPod::State::kPending;
}

// True if the worker has ended, but other containers keep the pod's resources.
bool Lingers(const json& pod) {
  if (!EndOfContainer(WorkerContainer(pod)).is_object() || EndedByOperator(pod)) return false;
  const json& containers = api::Child(api::Child(pod, "status"), "containerStatuses");
  return std::ranges::any_of(
      containers, [](const json& container) { return !EndOfContainer(container).is_object(); });
}

bool EndedWithError(const json& container) {
  const json& code = api::Child(EndOfContainer(container), "exitCode");
  return code.is_number() && code != 0;
}

// The init container that kept the pod's containers from starting; null if there is none. It is the
// last one with an error: those before it may be sidecars, which the kubelet has then killed.
const json& FailedInitContainer(const json& pod) {
  static const json kNone;
  const json& status = api::Child(pod, "status");
  for (const json& container : api::Child(status, "containerStatuses")) {
    if (!api::Child(container, "state").contains("waiting")) return kNone;
  }
  const json* failed = &kNone;
  for (const json& container : api::Child(status, "initContainerStatuses")) {
    if (EndedWithError(container)) failed = &container;
  }
  return *failed;
}

// The end of the worker's container, if it is known; else that of a failed init container; else
// that of the first container that failed; else that of the first one that ended.
const json& Terminated(const json& pod) {
  static const json kNone;
  const json* first = &kNone;
  if (const json& worker = EndOfContainer(WorkerContainer(pod)); worker.is_object()) return worker;
  if (const json& init = FailedInitContainer(pod); init.is_object()) return EndOfContainer(init);
  for (const json& container : api::Child(api::Child(pod, "status"), "containerStatuses")) {
    const json& terminated = EndOfContainer(container);
    if (!terminated.is_object()) continue;
    if (EndedWithError(container)) return terminated;
    if (first->is_null()) first = &terminated;
  }
  return *first;
}

// The line of a Python traceback that names the exception: the first one after its frames that is
// not indented. Empty if there is no traceback, or that line is cut off.
std::string_view ExceptionIn(std::string_view text) {
  const size_t frame = text.rfind("\n  File \"");  // of a long traceback, the beginning is cut off
  if (frame == std::string_view::npos) return "";
  text.remove_prefix(frame + 1);
  for (size_t end = text.find('\n'); end != std::string_view::npos; end = text.find('\n')) {
    text.remove_prefix(end + 1);
    if (!text.empty() && text.front() != ' ' && text.front() != '\n') {
      return text.substr(0, text.find_first_of("\r\n"));
    }
  }
  return "";
}

// The first word of a field in torchrun's summary: "  rank      : 1 (local_rank: 1)".
std::string_view FieldIn(std::string_view summary, std::string_view name) {
  const size_t colon = summary.find(": ", summary.find(name));
  if (colon == summary.npos) return "";
  summary.remove_prefix(colon + 2);
  return summary.substr(0, summary.find_first_of(" \n"));
}

// Why the first rank failed, if `text` ends with torchrun's own traceback and its summary. The
// rank's exception is in the summary if the script recorded it, or else before torchrun's.
std::string FailureOfRank(std::string_view text) {
  const size_t root = text.rfind("\nRoot Cause (first observed failure):");
  if (root == text.npos) return "";
  const std::string_view summary = text.substr(root);
  const std::string_view rank = FieldIn(summary, "\n  rank ");
  const std::string_view code = FieldIn(summary, "\n  exitcode ");
  if (code.starts_with('-')) return fmt::format("rank {} got signal {}", rank, code.substr(1));
  const size_t own = text.rfind("\nTraceback (most recent call last):", root);
  const std::string_view before = text.substr(0, own == text.npos ? 0 : own);
  for (const std::string& traceback :
       {absl::StrReplaceAll(std::string(summary), {{"\n  ", "\n"}}),
        absl::StrReplaceAll(std::string(before), {{fmt::format("[rank{}]: ", rank), ""}})}) {
    const std::string_view exception = ExceptionIn(traceback);
    if (!exception.empty()) return fmt::format("rank {}: {}", rank, exception);
  }
  return fmt::format("rank {} ended with exit code {}", rank, code);
}

// The exception of a child process, if `text` ends with that of a launcher that reports only the
// child's exit status. Else empty.
std::string_view ExceptionOfChild(std::string_view text) {
  if (!ExceptionIn(text).starts_with("subprocess.CalledProcessError")) return "";
  const size_t own = text.rfind("\nTraceback (most recent call last):");
  return own == text.npos ? "" : ExceptionIn(text.substr(0, own));
}

// The last line that is not from our own log at level info or warn.
std::string_view LastLine(std::string_view text) {
  while (!text.empty()) {
    const size_t begin = text.rfind('\n') + 1;  // 0 for the first line
    const std::string_view line = text.substr(begin);
    const auto has = [line](const char* level) { return line.contains(level); };
    if (!line.empty() && !has("Z info ") && !has("Z warn ")) return line;
    text = text.substr(0, begin > 0 ? begin - 1 : 0);
  }
  return "";
}

// The reason for a program's end, from the end of its log: the exception that ended a rank or a
// script; else the last error in our own log, without the time and the fields; else the last line.
std::string LastWords(std::string_view text) {
  constexpr size_t kMost = 400;
  if (const std::string failure = FailureOfRank(text); !failure.empty()) {
    return std::string(Beginning(failure, kMost));
  }
  if (const auto exception = ExceptionOfChild(text); !exception.empty()) {
    return std::string(Beginning(fmt::format("child process: {}", exception), kMost));
  }
  if (const auto exception = ExceptionIn(text); !exception.empty()) {
    return std::string(Beginning(exception, kMost));
  }
  constexpr std::string_view kError = "Z error ";
  while (!text.empty() && std::string_view("\n\r ").contains(text.back())) {
    text.remove_suffix(1);
  }
  if (const size_t error = text.rfind(kError); error != std::string_view::npos) {
    text.remove_prefix(error + kError.size());
    text = text.substr(0, std::min(text.find('\n'), text.find(" job=")));
  } else {
    text = LastLine(text);
  }
  return std::string(Beginning(text, kMost));
}

// PyTorch's error does not say who has the port.
std::string WithRemedy(std::string words) {
  if (!words.contains("EADDRINUSE")) return words;
  return words +
         "; the workers of a node cannot share a fixed MASTER_PORT, so start the script with "
         "`torchrun --standalone`, or let it choose a free port";
}

// When the pod ended; empty if unknown.
std::string EndOf(const json& pod) {
  std::string end = api::Text(Terminated(pod), "finishedAt");
  if (!end.empty()) return end;
  // A kubelet that evicts or refuses a pod may not report how its containers ended.
  for (const json& condition : api::Child(api::Child(pod, "status"), "conditions")) {
    if (!IsKeptWithTime(condition)) continue;
    end = std::max(end, api::Text(condition, "lastTransitionTime"));
  }
  return end;
}

void TrimContainer(json& container) {
  api::Keep(container, {"name", "state"});
  json* state = api::Inner(container, "state");
  if (state == nullptr || !state->is_object()) return;
  TrimWaiting(*state);
  json* terminated = api::Inner(*state, "terminated");
  if (terminated == nullptr || !terminated->is_object()) return;
  const std::string words = LastWords(api::Text(*terminated, "message"));
  if (!words.empty()) (*terminated)["message"] = words;
}

// "exit code 139 (SIGSEGV)". A process that a signal ends has the code 128 + the signal's number,
// here that of Linux.
std::string DescribeExit(int64_t code) {
  constexpr std::pair<int, const char*> kSignals[] = {
      {1, "SIGHUP"},   {2, "SIGINT"},   {3, "SIGQUIT"}, {4, "SIGILL"},
      {6, "SIGABRT"},  {7, "SIGBUS"},   {8, "SIGFPE"},  {9, "SIGKILL"},
      {11, "SIGSEGV"}, {13, "SIGPIPE"}, {15, "SIGTERM"}};
  for (const auto& [signal, name] : kSignals) {
    if (code == 128 + signal) return fmt::format("exit code {} ({})", code, name);
  }
  return fmt::format("exit code {}", code);
}

bool WasKilled(const json& pod) {
  constexpr int kOfSigkill = 137;
  const json& end = Terminated(pod);
  return !ReasonOf(pod).empty() || api::Text(end, "reason") == "OOMKilled" ||
         api::Child(end, "exitCode") == kOfSigkill;
}

std::string CauseOf(const json& pod) {
  const json& terminated = Terminated(pod);
  std::string cause;
  const auto add = [&](const std::string& more) {
    if (!more.empty()) cause += (cause.empty() ? "" : ": ") + more;
  };
  add(ReasonOf(pod));  // Evicted, NodeLost
  if (const json& init = FailedInitContainer(pod); init.is_object()) {
    add("init container " + api::Text(init, "name"));
  }
  if (const std::string reason = api::Text(terminated, "reason"); reason != "Error") add(reason);
  const json& code = api::Child(terminated, "exitCode");
  if (code.is_number_integer()) add(DescribeExit(code.get<int64_t>()));
  add(WithRemedy(LastWords(api::Text(terminated, "message"))));
  return cause;
}

}  // namespace

std::optional<WorkerPod> ReadWorkerPod(const json& object, const std::string& job_uid) {
  if (controller::ControllerUidOf(object) != job_uid) return std::nullopt;
  const api::ObjectMeta metadata = api::MetadataOf(object);
  const auto slot = ToInt(metadata.labels, api::kSlotLabel);
  const auto incarnation = ToInt(metadata.labels, api::kIncarnationLabel);
  const auto is_ours = [](std::optional<int64_t> number) {
    return number && *number >= 0 && *number <= kMostNumbered;
  };
  if (!is_ours(slot) || !is_ours(incarnation)) return std::nullopt;
  const json& spec = api::Child(object, "spec");
  const json& status = api::Child(object, "status");
  WorkerPod pod{
      .name = metadata.name,
      .uid = metadata.uid,
      .group =
          api::Text(api::Child(api::Child(object, "metadata"), "labels"), api::kWorkerGroupLabel),
      .slot = static_cast<int32_t>(*slot),
      .incarnation = static_cast<int32_t>(*incarnation),
      .state = StateOf(metadata, object),
      .assigned = !api::Text(spec, "nodeName").empty(),
      .ready = HasCondition(status, "Ready") && !metadata.labels.contains(kStartingLabel),
      .starting = metadata.labels.contains(kStartingLabel),
      .lingers = Lingers(object),
      .disrupted = IsDisrupted(status),
      .avoids_nodes = metadata.annotations.contains(kAvoidsNodesAnnotation),
      .queued = metadata.labels.contains(api::kQueueNameLabel),
      .deletion_cost = ToInt(metadata.annotations, api::kPodDeletionCostAnnotation).value_or(0),
      .created = metadata.creation_timestamp,
      .pod_group = api::Text(api::Child(spec, "schedulingGroup"), "podGroupName"),
      .node = api::Text(spec, "nodeName"),
      .node_timeouts = ReadNodeTimeouts(spec)};
  auto hash = metadata.annotations.find(api::kTemplateHashAnnotation);
  if (hash != metadata.annotations.end()) pod.template_hash = hash->second;
  const json& running = api::Child(api::Child(WorkerContainer(object), "state"), "running");
  pod.running_since = api::ParseWallTime(api::Text(running, "startedAt"));
  if (pod.finished_by_itself()) pod.finished = EndOf(object);
  if (pod.state == WorkerPod::State::kTerminating && metadata.deletion_timestamp.empty()) {
    pod.ending_since = ReplacedAt(object);
  }
  const std::string version = api::Text(api::Child(object, "metadata"), "resourceVersion");
  pod.version = std::strtoull(version.c_str(), nullptr, 10);
  if (pod.state == WorkerPod::State::kPending) pod.problem = ReadPodProblem(status);
  if (pod.state == WorkerPod::State::kFailed &&
      metadata.annotations.contains(kEndedInOrderAnnotation)) {
    pod.state = WorkerPod::State::kSucceeded;
    pod.excuse = WorkerPod::Excuse::kRecorded;
  }
  if (pod.state == WorkerPod::State::kFailed) {
    pod.killed = WasKilled(object);
    pod.cause = CauseOf(object);
    if (IsRefused(status)) pod.problem = ReadRefusal(status);
  }
  return pod;
}

void TrimWorkerPod(json& pod) {
  if (!pod.is_object()) return;
  api::Keep(pod, {"metadata", "spec", "status"});
  if (json* metadata = api::Inner(pod, "metadata")) {
    api::Keep(*metadata, {"name", "namespace", "uid", "resourceVersion", "creationTimestamp",
                          "deletionTimestamp", "labels", "annotations", "ownerReferences"});
    if (json* labels = api::Inner(*metadata, "labels")) {
      api::Keep(*labels,
                {api::kJobNameLabel, api::kJobUidLabel, api::kWorkerGroupLabel, api::kSlotLabel,
                 api::kIncarnationLabel, api::kQueueNameLabel, kStartingLabel});
    }
    if (json* annotations = api::Inner(*metadata, "annotations")) {
      api::Keep(*annotations, {api::kPodDeletionCostAnnotation, api::kTemplateHashAnnotation,
                               kWorkerContainerAnnotation, kReplacedAtAnnotation,
                               kAvoidsNodesAnnotation, kEndedInOrderAnnotation});
    }
    if (json* owners = api::Inner(*metadata, "ownerReferences")) {
      for (json& owner : *owners) api::Keep(owner, {"uid", "controller"});
    }
  }
  if (json* spec = api::Inner(pod, "spec")) {
    api::Keep(*spec, {"nodeName", "tolerations", "activeDeadlineSeconds", "schedulingGroup"});
    TrimTolerations(*spec);
  }
  json* status = api::Inner(pod, "status");
  if (status == nullptr) return;
  api::Keep(*status, {"phase", "reason", "message", "conditions", "containerStatuses",
                      "initContainerStatuses"});
  if (IsRefused(*status)) {
    TrimMessage(*status);
  } else if (status->is_object()) {
    status->erase("message");
  }
  if (json* conditions = api::Inner(*status, "conditions"); conditions && conditions->is_array()) {
    std::erase_if(conditions->get_ref<json::array_t&>(),
                  [](const json& condition) { return !IsKept(condition); });
    for (json& condition : *conditions) {
      const bool scheduling = api::Text(condition, "type") == "PodScheduled";
      scheduling ? api::Keep(condition, {"type", "status", "reason", "message"})
                 : api::Keep(condition, {"type", "status", "lastTransitionTime"});
    }
  }
  for (const char* name : {"containerStatuses", "initContainerStatuses"}) {
    json* containers = api::Inner(*status, name);
    if (containers == nullptr || !containers->is_array()) continue;
    for (json& container : *containers) TrimContainer(container);
  }
}

}  // namespace grapevine::training_job
