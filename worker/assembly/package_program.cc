#include "worker/assembly/package_program.h"

#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <fstream>
#include <sstream>
#include <string>
#include <vector>

#include "base/run_to_end.h"
#include "fmt/format.h"

namespace grapevine::worker {
namespace {

using Path = std::filesystem::path;

constexpr Duration kInterpreterLimit = 60s;

std::vector<std::string> LinesOf(std::istream&& text, char end = '\n') {
  std::vector<std::string> lines;
  for (std::string line; std::getline(text, line, end);) {
    if (!line.empty()) lines.push_back(line);
  }
  return lines;
}

// The folder that Python puts first in sys.path for this command; none if that is not clear.
std::vector<Path> ScriptFolderOf(const std::vector<std::string>& command) {
  for (size_t i = 1; i < command.size(); ++i) {
    if (command[i] == "-m" || command[i] == "-c") return {"."};
    std::error_code error;
    const Path script = std::filesystem::canonical(command[i], error);
    if (!error) return {script.parent_path()};
  }
  return {};
}

// Ways to start the process's interpreter again, best first. Its command selects the virtual
// environment, but the script may have changed its current folder or its process title.
std::vector<Path> InterpretersOf(const Path& process, const std::string& program) {
  std::vector<Path> found = {program};
  if (const char* start = std::getenv("PWD"); start != nullptr && found[0].has_parent_path())
    found.push_back(start / found[0]);
  if (const char* active = std::getenv("VIRTUAL_ENV")) found.push_back(Path(active) / "bin/python");
  std::error_code error;
  found.push_back(std::filesystem::read_symlink(process / "exe", error));
  std::erase_if(found,
                [](const Path& each) { return !each.filename().string().starts_with("python"); });
  return found;
}

std::vector<Path> ImportFoldersOf(const Path& interpreter) {
  const Command command{
      .arguments = {interpreter, "-c", R"(import sys; print(*sys.path, sep="\n"))"},
      .environment = OwnEnvironment()};
  const auto lines = LinesOf(std::istringstream(RunToEnd(command, kInterpreterLimit).output));
  return {lines.begin(), lines.end()};
}

// The folders from which the process has loaded PyTorch or NumPy. A script may add one to sys.path.
std::vector<Path> LibraryFoldersOf(const Path& process) {
  std::vector<Path> folders;
  for (const std::string& line : LinesOf(std::ifstream(process / "maps"))) {
    for (const char* library : {"/torch/lib/", "/numpy/core/", "/numpy/_core/"}) {
      const size_t begin = line.find('/');
      const size_t end = line.rfind(library);
      if (end != std::string::npos) folders.emplace_back(line.substr(begin, end + 1 - begin));
    }
  }
  return folders;
}

// Packages up to 0.3 state no version, but only they have _worker.py.
bool IsEarlierPackage(const Path& package) {
  const auto names_0_4 = [](const std::string& line) {
    return line.starts_with("__version__ = \"0.4.");
  };
  std::error_code error;
  return std::filesystem::exists(package / "_worker.py", error) ||
         std::ranges::any_of(LinesOf(std::ifstream(package / "__init__.py")), names_0_4);
}

// The first in these folders; empty if there is none.
Path EarlierPackageIn(const std::vector<Path>& folders) {
  for (const Path& folder : folders) {
    if (IsEarlierPackage(folder / "grapevine")) return folder / "grapevine";
  }
  return {};
}

Path EarlierPackageOf(const Path& process) {
  const auto command = LinesOf(std::ifstream(process / "cmdline"), '\0');
  Path package = EarlierPackageIn(ScriptFolderOf(command));
  for (const Path& interpreter : InterpretersOf(process, command.empty() ? "" : command[0])) {
    if (package.empty()) package = EarlierPackageIn(ImportFoldersOf(interpreter));
  }
  return package.empty() ? EarlierPackageIn(LibraryFoldersOf(process)) : package;
}

}  // namespace

Path FindPackageProgram(int script_socket) {
  ucred script{};  // not the parent process, which may be a wrapper
  socklen_t size = sizeof(script);
  if (getsockopt(script_socket, SOL_SOCKET, SO_PEERCRED, &script, &size) != 0) return {};
  const Path package = EarlierPackageOf(fmt::format("/proc/{}", script.pid));
  const Path program = package / "bin/grapevine-worker";
  std::error_code error;
  const bool usable = !package.empty() && std::filesystem::exists(program, error) &&
                      !std::filesystem::equivalent(program, "/proc/self/exe", error);
  return usable ? program : Path();
}

}  // namespace grapevine::worker
