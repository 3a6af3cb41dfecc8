#include "operator/training_job/pods/checkpoint_volume.h"

#include <algorithm>
#include <filesystem>
#include <vector>

#include "api/object_fields.h"
#include "fmt/format.h"

namespace grapevine::training_job {
namespace {

using nlohmann::json;

struct Mount {
  std::string path;  // normal, and ends with a slash
  std::string name;
  json source;          // the volume without its name, and the folder on it
  bool lasts = false;   // and is writable
  bool shared = false;  // by all nodes
};

std::string AsFolder(const std::string& path) {
  return (std::filesystem::path(path) / "").lexically_normal().string();
}

Mount ReadMount(const json& mount, const json& volume) {
  Mount read{.path = AsFolder(api::Text(mount, "mountPath")), .name = api::Text(mount, "name")};
  if (!volume.is_object()) return read;
  read.source = volume;
  read.source.erase("name");
  const auto has = [&](const char* kind) { return volume.contains(kind); };
  const auto is_read_only = [](const json& each) { return api::Child(each, "readOnly") == true; };
  const auto of_pod = {"emptyDir",  "ephemeral",   "configMap", "secret",
                       "projected", "downwardAPI", "image"};
  read.lasts = !read.source.empty() && std::ranges::none_of(of_pod, has) && !is_read_only(mount) &&
               std::none_of(volume.begin(), volume.end(), is_read_only);
  // An expression usually gives each pod a folder of its own.
  read.shared = (has("persistentVolumeClaim") || has("nfs")) && !mount.contains("subPathExpr");
  read.source["subPath"] = api::Text(mount, "subPath");
  return read;
}

std::vector<Mount> MountsOf(const api::WorkerGroup& group) {
  const json& spec = api::Child(group.pod_template, "spec");
  const json& containers = api::Child(spec, "containers");
  std::vector<Mount> mounts;
  if (!containers.is_array() || containers.empty()) return mounts;
  for (const json& mount : api::Child(containers[0], "volumeMounts")) {
    mounts.push_back(
        ReadMount(mount, api::Entry(spec, "volumes", "name", api::Text(mount, "name"))));
  }
  return mounts;
}

// The innermost one; a mount that does not last if there is none.
Mount MountAt(const api::WorkerGroup& group, const std::string& path) {
  Mount found;
  for (Mount& mount : MountsOf(group)) {
    const bool above = AsFolder(path).starts_with(mount.path);
    if (above && mount.path.size() > found.path.size()) found = std::move(mount);
  }
  return found;
}

bool IsForResults(const Mount& mount) {
  const auto words = {"checkpoint", "ckpt", "model", "output", "result"};
  return std::ranges::any_of(
      words, [text = mount.path + mount.name](const char* word) { return text.contains(word); });
}

}  // namespace

std::string DefaultCheckpointPath(const api::TrainingJobSpec& spec) {
  const std::vector<api::WorkerGroup> groups = api::GroupsOf(spec);
  std::vector<Mount> mounts = MountsOf(groups.front());
  std::ranges::stable_partition(mounts, IsForResults);
  for (const Mount& mount : mounts) {
    std::string path = mount.path.ends_with("/checkpoints/")
                           ? mount.path.substr(0, mount.path.size() - 1)
                           : mount.path + "checkpoints";
    const bool usable = std::ranges::all_of(groups, [&](const api::WorkerGroup& group) {
      const Mount own = MountAt(group, path);
      return own.lasts && own.shared && own.path == mount.path && own.source == mount.source;
    });
    if (usable) return path;
  }
  return "";
}

std::string WhyModelMayBeLost(const api::TrainingJobSpec& spec) {
  const std::string& path = spec.checkpoint.path;
  if (path.empty()) {
    return "the job writes no checkpoints, so it starts again if all workers are lost; mount a "
           "writable PersistentVolumeClaim in all workers, or set checkpoint.path";
  }
  const bool lasts = std::ranges::all_of(api::GroupsOf(spec), [&](const api::WorkerGroup& group) {
    return MountAt(group, path).lasts;
  });
  return lasts ? ""
               : fmt::format(
                     "checkpoints are lost with their pods, because {} is not on a "
                     "writable, persistent volume in all workers",
                     path);
}

}  // namespace grapevine::training_job
