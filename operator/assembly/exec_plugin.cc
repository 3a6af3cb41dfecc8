#include "operator/assembly/exec_plugin.h"

#include <utility>

#include "base/log.h"
#include "base/run_to_end.h"
#include "base/text.h"
#include "fmt/format.h"
#include "operator/kube/credentials.h"
#include "operator/kube/https.h"

namespace grapevine::assembly {
namespace {

constexpr size_t kMostSaid = 500;  // in an error, or in the log

Command CommandOf(const kube::ExecPlugin& plugin, const std::string& info) {
  // A plugin may start an agent that keeps its keys.
  Command command{.arguments = {plugin.command}, .may_leave_daemons = true};
  command.arguments.insert(command.arguments.end(), plugin.arguments.begin(),
                           plugin.arguments.end());
  std::map<std::string, std::string> variables = plugin.environment;
  variables["KUBERNETES_EXEC_INFO"] = info;
  for (const auto& [name, value] : variables) {
    command.environment.push_back(fmt::format("{}={}", name, value));
  }
  for (std::string& variable : kube::InheritedEnvironment()) {
    if (!variables.contains(variable.substr(0, variable.find('=')))) {
      command.environment.push_back(std::move(variable));
    }
  }
  return command;
}

}  // namespace

absl::StatusOr<std::string> RunExecPlugin(const kube::ExecPlugin& plugin, const std::string& info) {
  const auto [status, output, errors] = RunToEnd(CommandOf(plugin, info), kube::kPluginLimit);
  std::string said = errors.empty() && !status.ok() ? output : errors;
  said.resize(Beginning(said, kMostSaid).size());
  said.resize(said.find_last_not_of(" \r\n") + 1);
  if (status.ok()) {
    if (!said.empty()) LogInfo("output of the credential plugin {}: {}", plugin.command, said);
    return output;
  }
  if (said.empty()) return status;
  return absl::Status(status.code(), fmt::format("{}: {}", std::string(status.message()), said));
}

}  // namespace grapevine::assembly
