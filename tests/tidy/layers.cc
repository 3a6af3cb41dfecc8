#include "tests/tidy/layers.h"

#include <algorithm>
#include <set>

#include "fmt/format.h"

namespace grapevine::tidy {
namespace {

// Layers: 0 values, 1 pure logic, 2 engines, 3 adapters, 4 assembly.
struct Component {
  std::string_view path;  // a folder, or the beginning of a file's path where one file differs
  int layer;
  std::vector<std::string_view> same_layer;  // components of its own layer that it may include
};

// From the bottom up. Except for the assembly, a component must not include one that comes after
// it, unless `same_layer` allows that.
const std::vector<Component>& Components() {
  static const std::vector<Component> kComponents{
      {"base", 0, {}},
      {"api", 0, {"base"}},
      {"operator/graph", 1, {}},
      {"operator/membership", 1, {}},
      {"operator/progress", 1, {}},
      {"operator/controller", 2, {}},
      {"operator/coordinator", 2, {}},
      {"operator/authority", 2, {"operator/controller"}},
      {"operator/training_job", 2, {"operator/controller", "operator/coordinator"}},
      {"operator/grpc", 3, {}},
      {"operator/metrics", 3, {}},
      {"operator/health", 3, {}},
      {"operator/web", 3, {}},
      {"operator/kube", 3, {}},
      {"operator/assembly", 4, {}},
      {"cli/output", 2, {}},
      {"cli/files", 2, {}},
      {"cli/faults", 2, {}},
      {"cli/commands", 3, {}},
      {"cli/console", 3, {}},
      {"cli/local", 3, {}},
      {"cli/slurm", 3, {"cli/local"}},
      {"cli/nodes", 3, {"cli/local", "cli/slurm"}},
      {"cli/run", 4, {}},
      {"cli", 4, {"cli/run"}},
      {"worker/wire", 1, {}},
      {"worker/store/parameter_layout", 1, {}},
      {"worker/store", 2, {}},
      {"worker/transport", 2, {}},
      {"worker/gossip", 1, {"worker/wire"}},
      {"worker/links", 2, {"worker/store", "worker/transport"}},
      {"worker/driver", 2, {"worker/links", "worker/store", "worker/transport"}},
      {"worker/transport/grpc", 3, {}},
      {"worker/train", 2, {}},
      {"worker/script", 2, {"worker/driver", "worker/store", "worker/train"}},
      {"worker/builtin/backend", 2, {}},
      {"worker/builtin/backend/onednn", 3, {}},
      {"worker/builtin/backend/cuda", 3, {}},
      {"worker/builtin/nn", 2, {"worker/builtin/backend", "worker/store"}},
      {"worker/builtin/optimizer", 2, {}},
      {"worker/builtin/dataset", 2, {"worker/train"}},
      {"worker/builtin/train",
       2,
       {"worker/builtin/backend", "worker/builtin/dataset", "worker/builtin/nn",
        "worker/builtin/optimizer", "worker/links", "worker/store", "worker/train"}},
      {"worker/builtin/train/cuda", 3, {"worker/builtin/backend/cuda"}},
      {"worker/checkpoint", 3, {}},
      {"worker/codes", 3, {}},
      {"worker/control", 3, {}},
      {"worker/metrics", 3, {}},
      {"worker/assembly", 4, {}},
      {"worker", 4, {"worker/assembly"}},
  };
  return kComponents;
}

bool StartsWithPart(std::string_view path, std::string_view part) {
  return path.starts_with(part) &&
         (path.size() == part.size() || path[part.size()] == '/' || path[part.size()] == '.');
}

// The innermost component of a file, or null: for tests, libraries, and folders that the table
// lacks.
const Component* ComponentOf(std::string_view path) {
  const Component* innermost = nullptr;
  for (const Component& component : Components()) {
    const bool inside = component.layer == 4 ? FolderOf(path) == component.path
                                             : StartsWithPart(path, component.path);
    if (inside && (innermost == nullptr || component.path.size() > innermost->path.size())) {
      innermost = &component;
    }
  }
  return innermost;
}

std::string_view TopFolderOf(std::string_view path) { return path.substr(0, path.find('/')); }

// Why `from` may not include `to`; empty where it may.
std::string Objection(const Component& from, const Component& to) {
  const std::string_view from_top = TopFolderOf(from.path), to_top = TopFolderOf(to.path);
  if (from.path == to.path || (from_top == "cli" && to_top == "operator")) return "";
  if (from_top != to_top && to.layer != 0) {
    return fmt::format("{}/ must not include {}/", from_top, to_top);
  }
  if (to.layer > from.layer) {
    return fmt::format("layer {} must not include layer {}", from.layer, to.layer);
  }
  if (to.layer < from.layer) {
    const bool later = from.layer != 4 && &to > &from;  // both are in Components()
    return later ? fmt::format("{} comes after {}", to.path, from.path) : "";
  }
  const bool granted =
      std::find(from.same_layer.begin(), from.same_layer.end(), to.path) != from.same_layer.end();
  if (granted) return "";
  if (to.layer == 3) return "adapters never include each other";
  return fmt::format("not allowed within layer {}", from.layer);
}

// api_proto -> api: the longest folder whose name the target begins with.
std::string FolderOfTarget(std::string_view target) {
  std::string longest;
  for (const Component& component : Components()) {
    std::string name(component.path);
    std::replace(name.begin(), name.end(), '/', '_');
    const bool named =
        target.starts_with(name) && (target.size() == name.size() || target[name.size()] == '_');
    const bool program = component.layer == 4 && component.path == TopFolderOf(component.path);
    if (!program && named && component.path.size() > longest.size()) longest = component.path;
  }
  return longest;
}

std::set<std::string> LinkedFolders(std::string_view cmake) {
  std::set<std::string> folders;
  for (const char* command : {"grapevine_library", "target_link_libraries"}) {
    for (const auto& call : CallsOf(command, cmake)) {
      for (const std::string& word : call) folders.insert(FolderOfTarget(word));
    }
  }
  folders.erase("");
  return folders;
}

// The folder whose target has the file. The subfolders of training_job/ are parts of one target.
std::string TargetFolderOf(std::string_view path) {
  constexpr std::string_view kTrainingJob = "operator/training_job";
  return StartsWithPart(path, kTrainingJob) ? std::string(kTrainingJob) : FolderOf(path);
}

std::map<std::string, std::set<std::string>> IncludedFolders(const SourceTree& tree) {
  std::map<std::string, std::set<std::string>> included;
  for (const auto& [path, text] : tree) {
    if (!IsProduct(path) || !(IsHeader(path) || IsSource(path))) continue;
    for (const Include& include : IncludesOf(text)) {
      if (!IsProduct(include.path)) continue;
      included[TargetFolderOf(path)].insert(TargetFolderOf(include.path));
    }
  }
  return included;
}

struct Outsider {
  std::string_view header;                   // the beginning of what is included
  std::vector<std::string_view> components;  // who may; the assembly always may
};

const std::vector<Outsider>& Outsiders() {
  static const std::vector<Outsider> kOutsiders{
      {"grpc",
       {"base/grpc_listener", "base/tls_link", "operator/grpc", "cli/nodes/run_client",
        "cli/nodes/run_service", "worker/transport/grpc", "worker/control"}},
      {"prometheus/", {"base/metrics_exposer", "operator/metrics", "worker/metrics"}},
      {"oneapi/", {"worker/builtin/backend/onednn"}},
      {"dnnl", {"worker/builtin/backend/onednn"}},
      {"cuda_runtime", {"worker/builtin/backend/cuda"}},
      {"cudnn", {"worker/builtin/backend/cuda"}},
      {"cublas", {"worker/builtin/backend/cuda"}},
      {"nccl", {"worker/builtin/backend/cuda"}},
      {"boost/asio", {"base/http_server", "operator/kube/https"}},
      {"boost/beast", {"base/http_server"}},
      {"cpprest/", {"operator/kube/https"}},
      {"pplx/", {"operator/kube/https"}},
      {"openssl/",
       {"base/certificate", "base/openssl_cleanup", "base/pem", "base/secret",
        "operator/kube/https", "worker/transport/connection", "worker/transport/tls_session"}},
      {"curses.h", {"cli/console"}},
      {"ncurses", {"cli/console"}},
      {"CLI/", {}},
  };
  return kOutsiders;
}

constexpr std::string_view kImpure[] = {
    "thread",        "fstream",  "iostream",     "filesystem", "spdlog/",
    "random_device", "unistd.h", "base/mutex.h", "base/log.h",
};

}  // namespace

int LayerOf(std::string_view path) {
  const Component* component = ComponentOf(path);
  return component == nullptr ? -1 : component->layer;
}

Findings CheckIncludes(const SourceTree& tree) {
  Findings findings;
  for (const auto& [path, text] : tree) {
    if (!IsProduct(path) || !(IsHeader(path) || IsSource(path))) continue;
    const Component* from = ComponentOf(path);
    if (from == nullptr) {
      findings.push_back(fmt::format("{}:1: its folder is not listed in layers.cc", path));
      continue;
    }
    for (const Include& include : IncludesOf(text)) {
      const Component* to = ComponentOf(include.path);
      const bool lost = IsProduct(include.path) && to == nullptr;
      const std::string objection = lost ? "its folder is not listed in layers.cc"
                                    : to ? Objection(*from, *to)
                                         : "";
      if (objection.empty()) continue;
      findings.push_back(
          fmt::format("{}:{}: includes {}: {}", path, include.line, include.path, objection));
    }
  }
  return findings;
}

Findings CheckLinks(const SourceTree& tree) {
  Findings findings;
  for (const auto& [folder, included] : IncludedFolders(tree)) {
    const auto cmake = tree.find(folder + "/CMakeLists.txt");
    if (cmake == tree.end()) {
      findings.push_back(fmt::format("{}:1: has no CMakeLists.txt", folder));
      continue;
    }
    const Component* component = ComponentOf(folder + "/x");
    if (component == nullptr || component->layer == 4)
      continue;  // executables link what holds the rest
    const std::set<std::string> linked = LinkedFolders(cmake->second);
    for (const std::string& other : included) {
      if (other == folder || linked.contains(other)) continue;
      findings.push_back(
          fmt::format("{}:1: includes {}, but does not link it", cmake->first, other));
    }
    for (const std::string& other : linked) {
      if (other == folder || included.contains(other)) continue;
      findings.push_back(
          fmt::format("{}:1: links {}, but includes nothing of it", cmake->first, other));
    }
  }
  return findings;
}

Findings CheckOutside(const SourceTree& tree) {
  Findings findings;
  for (const auto& [path, text] : tree) {
    const Component* component = IsProduct(path) ? ComponentOf(path) : nullptr;
    if (component == nullptr || component->layer == 4 || !(IsHeader(path) || IsSource(path)))
      continue;
    const auto may = [&path = path](const Outsider& outsider) {
      return std::any_of(outsider.components.begin(), outsider.components.end(),
                         [&](std::string_view allowed) { return StartsWithPart(path, allowed); });
    };
    for (const Include& include : IncludesOf(text)) {
      for (const Outsider& outsider : Outsiders()) {
        if (!include.path.starts_with(outsider.header) || may(outsider)) continue;
        findings.push_back(
            fmt::format("{}:{}: may not include {}", path, include.line, include.path));
      }
      for (const std::string_view impure : kImpure) {
        if (component->layer != 1 || !include.path.starts_with(impure)) continue;
        findings.push_back(
            fmt::format("{}:{}: pure logic includes {}", path, include.line, include.path));
      }
    }
  }
  return findings;
}

}  // namespace grapevine::tidy
