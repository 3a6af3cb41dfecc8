#include "tests/tidy/layers.h"

#include <algorithm>
#include <set>

#include "fmt/format.h"

namespace grapevine::tidy {
namespace {

// F0 values, F1 pure logic, F2 engines, F3 adapters, F4 assembly.
struct Room {
  std::string_view path;  // a folder, or the beginning of a file's path where one file differs
  int floor;
  std::vector<std::string_view> same_floor;  // rooms of its own floor that it may include
};

// From the bottom up. Except for the assembly (F4), a room must not include a room that comes after
// it, unless `same_floor` grants that.
const std::vector<Room>& Rooms() {
  static const std::vector<Room> rooms{
      {"operator", 4, {"operator/assembly"}},
      {"base", 0, {}},
      {"api", 0, {"base"}},
      {"operator/graph", 1, {}},
      {"operator/membership", 1, {}},
      {"operator/progress", 1, {}},
      {"operator/controller", 2, {}},
      {"operator/coordinator", 2, {}},
      {"operator/authority", 2, {"operator/controller"}},
      {"operator/training_job", 2, {"operator/controller", "operator/coordinator"}},
      {"cli/nodes", 2, {"operator/controller"}},
      {"cli/local", 3, {}},
      {"operator/grpc", 3, {}},
      {"cli/console", 3, {}},
      {"operator/metrics", 3, {}},
      {"operator/health", 3, {}},
      {"operator/web", 3, {}},
      {"operator/kube", 3, {}},
      {"operator/assembly", 4, {}},
      {"worker", 4, {"worker/assembly"}},
      {"worker/wire", 1, {}},
      {"worker/store/parameter_layout", 1, {}},
      {"worker/store", 2, {}},
      {"worker/transport", 2, {}},
      {"worker/gossip", 1, {"worker/wire"}},
      {"worker/links", 2, {"worker/store", "worker/transport"}},
      {"worker/driver", 2, {"worker/links", "worker/store", "worker/transport"}},
      {"worker/transport/grpc", 3, {}},
      {"worker/builtin/backend", 2, {}},
      {"tests/reference_backend", 2, {"worker/builtin/backend"}},
      {"worker/builtin/backend/onednn", 3, {}},
      {"worker/builtin/backend/cuda", 3, {}},
      {"worker/builtin/nn", 2, {"worker/builtin/backend", "worker/store"}},
      {"worker/builtin/optimizer", 2, {}},
      {"worker/builtin/dataset", 2, {}},
      {"worker/train",
       2,
       {"worker/builtin/backend", "worker/builtin/dataset", "worker/links", "worker/builtin/nn",
        "worker/builtin/optimizer", "worker/store"}},
      {"worker/builtin/train/cuda", 3, {"worker/builtin/backend/cuda"}},
      {"worker/script",
       2,
       {"worker/builtin/dataset", "worker/driver", "worker/store", "worker/train"}},
      {"worker/checkpoint", 3, {}},
      {"worker/control", 3, {}},
      {"worker/metrics", 3, {}},
      {"worker/assembly", 4, {}},
  };
  return rooms;
}

bool StartsWithPart(std::string_view path, std::string_view part) {
  return path.starts_with(part) &&
         (path.size() == part.size() || path[part.size()] == '/' || path[part.size()] == '.');
}

// The innermost room of a file, or null: for tests, libraries, and folders that the table lacks.
const Room* RoomOf(std::string_view path) {
  const Room* innermost = nullptr;
  for (const Room& room : Rooms()) {
    const bool inside =
        room.floor == 4 ? FolderOf(path) == room.path : StartsWithPart(path, room.path);
    if (inside && (innermost == nullptr || room.path.size() > innermost->path.size())) {
      innermost = &room;
    }
  }
  return innermost;
}

bool IsOurs(std::string_view path) {
  return path.starts_with("operator/") || path.starts_with("worker/");
}

// Why `from` may not include `to`; empty where it may.
std::string Objection(const Room& from, const Room& to) {
  const bool worker = from.path.starts_with("worker");
  if (worker && to.path.starts_with("operator") && to.floor != 0) {
    return "the worker uses only api and base of the operator";
  }
  if (!worker && to.path.starts_with("worker")) return "the operator uses nothing of the worker";
  if (from.path == to.path) return "";
  if (to.floor > from.floor) {
    return fmt::format("F{} must not look up to F{}", from.floor, to.floor);
  }
  if (to.floor < from.floor) {
    const bool above = from.floor != 4 && &to > &from;  // both are in Rooms()
    return above ? fmt::format("{} stands above {}", to.path, from.path) : "";
  }
  const bool granted =
      std::find(from.same_floor.begin(), from.same_floor.end(), to.path) != from.same_floor.end();
  if (granted) return "";
  if (to.floor == 3) return "adapters never include each other";
  return fmt::format("not granted on F{}", from.floor);
}

// api_proto -> api: the longest folder whose name the target begins with.
std::string FolderOfTarget(std::string_view target) {
  std::string longest;
  for (const Room& room : Rooms()) {
    std::string name(room.path);
    std::replace(name.begin(), name.end(), '/', '_');
    const bool named =
        target.starts_with(name) && (target.size() == name.size() || target[name.size()] == '_');
    if (room.floor != 4 && named && room.path.size() > longest.size()) longest = room.path;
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

std::map<std::string, std::set<std::string>> IncludedFolders(const SourceTree& tree) {
  std::map<std::string, std::set<std::string>> included;
  for (const auto& [path, text] : tree) {
    if (!IsOurs(path) || !(IsHeader(path) || IsSource(path))) continue;
    for (const Include& include : IncludesOf(text)) {
      if (IsOurs(include.path)) included[FolderOf(path)].insert(FolderOf(include.path));
    }
  }
  return included;
}

struct Outsider {
  std::string_view header;              // the beginning of what is included
  std::vector<std::string_view> rooms;  // who may; the assembly always may
};

const std::vector<Outsider>& Outsiders() {
  static const std::vector<Outsider> outsiders{
      {"grpc",
       {"base/grpc_listener", "base/tls_link", "operator/grpc", "worker/transport/grpc",
        "worker/control"}},
      {"prometheus/", {"base/metrics_exposer", "operator/metrics", "worker/metrics"}},
      {"oneapi/", {"worker/builtin/backend/onednn"}},
      {"dnnl", {"worker/builtin/backend/onednn"}},
      {"cuda_runtime", {"worker/builtin/backend/cuda"}},
      {"cudnn", {"worker/builtin/backend/cuda"}},
      {"cublas", {"worker/builtin/backend/cuda"}},
      {"nccl", {"worker/builtin/backend/cuda"}},
      {"cpprest/", {"operator/kube/https"}},
      {"pplx/", {"operator/kube/https"}},
      {"openssl/",
       {"base/certificate", "base/pem", "base/secret", "operator/kube/https",
        "worker/transport/connection", "worker/transport/tls_session"}},
      {"curses.h", {"cli/console"}},
      {"ncurses", {"cli/console"}},
      {"CLI/", {}},
  };
  return outsiders;
}

constexpr std::string_view kImpure[] = {
    "thread",        "fstream",  "iostream",     "filesystem", "spdlog/",
    "random_device", "unistd.h", "base/mutex.h", "base/log.h",
};

}  // namespace

int FloorOf(std::string_view path) {
  const Room* room = RoomOf(path);
  return room == nullptr ? -1 : room->floor;
}

Findings CheckIncludes(const SourceTree& tree) {
  Findings findings;
  for (const auto& [path, text] : tree) {
    if (!IsOurs(path) || !(IsHeader(path) || IsSource(path))) continue;
    const Room* from = RoomOf(path);
    if (from == nullptr) {
      findings.push_back(fmt::format("{}:1: its folder has no room in layers.cc", path));
      continue;
    }
    for (const Include& include : IncludesOf(text)) {
      const Room* to = RoomOf(include.path);
      const bool lost = IsOurs(include.path) && to == nullptr;
      const std::string objection = lost ? "its folder has no room in layers.cc"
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
    const Room* room = RoomOf(folder + "/x");
    if (room == nullptr || room->floor == 4) continue;  // executables link what holds the rest
    const std::set<std::string> linked = LinkedFolders(cmake->second);
    for (const std::string& other : included) {
      if (other == folder || linked.contains(other)) continue;
      findings.push_back(fmt::format("{}:1: includes {}, links it not", cmake->first, other));
    }
    for (const std::string& other : linked) {
      if (other == folder || included.contains(other)) continue;
      findings.push_back(
          fmt::format("{}:1: links {}, includes nothing of it", cmake->first, other));
    }
  }
  return findings;
}

Findings CheckOutside(const SourceTree& tree) {
  Findings findings;
  for (const auto& [path, text] : tree) {
    const Room* room = IsOurs(path) ? RoomOf(path) : nullptr;
    if (room == nullptr || room->floor == 4 || !(IsHeader(path) || IsSource(path))) continue;
    const auto may = [&path = path](const Outsider& outsider) {
      return std::any_of(outsider.rooms.begin(), outsider.rooms.end(),
                         [&](std::string_view allowed) { return StartsWithPart(path, allowed); });
    };
    for (const Include& include : IncludesOf(text)) {
      for (const Outsider& outsider : Outsiders()) {
        if (!include.path.starts_with(outsider.header) || may(outsider)) continue;
        findings.push_back(
            fmt::format("{}:{}: may not include {}", path, include.line, include.path));
      }
      for (const std::string_view impure : kImpure) {
        if (room->floor != 1 || !include.path.starts_with(impure)) continue;
        findings.push_back(
            fmt::format("{}:{}: pure logic includes {}", path, include.line, include.path));
      }
    }
  }
  return findings;
}

}  // namespace grapevine::tidy
