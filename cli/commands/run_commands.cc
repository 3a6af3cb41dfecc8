#include "cli/commands/run_commands.h"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <iostream>
#include <thread>
#include <utility>

#include "absl/strings/ascii.h"
#include "api/checkpoint_file.h"
#include "base/json_dump.h"
#include "base/printable.h"
#include "base/text.h"
#include "cli/commands/run_text.h"
#include "cli/files/job_file.h"
#include "cli/files/run_deletion.h"
#include "cli/files/run_request.h"
#include "cli/files/stored_run.h"
#include "cli/output/log_reader.h"
#include "fmt/format.h"

namespace grapevine::commands {
namespace {

namespace fs = std::filesystem;

constexpr Duration kWatchTurn = 200ms;
constexpr Duration kAnswerLimit = 60s;  // NFS may show a new file that late
constexpr DumpOptions kJsonStyle{.indent = 2, .ascii = true};

void Print(std::string_view text) { std::cout << text << std::flush; }
void Remark(const std::string& line) { std::cerr << Printable(line) << '\n'; }

void PrintLog(std::string_view text) {
  std::string printed;
  for (size_t end; (end = text.find_first_of("\n\t")) != text.npos; text.remove_prefix(end + 1)) {
    printed += Printable(text.substr(0, end)) + text[end];
  }
  Print(printed + Printable(text));
}

absl::StatusOr<files::StoredRun> Find(const std::string& run) {
  return files::FindRun(run, files::kDefaultCheckpointPath);
}

absl::StatusOr<files::StoredRun> FindRunning(const std::string& name) {
  absl::StatusOr<files::StoredRun> run = Find(name);
  if (!run.ok() || run->record.state == files::kRunningState) return run;
  return absl::FailedPreconditionError(
      fmt::format("{} is not running; its state is {}", run->Title(), run->record.state));
}

absl::Status CheckNotRunning(const files::StoredRun& run) {
  return run.running ? absl::FailedPreconditionError(run.StillRunning()) : absl::OkStatus();
}

absl::Status Confirm(const std::vector<files::StoredRun>& runs) {
  if (isatty(STDIN_FILENO) == 0) {
    return absl::InvalidArgumentError("delete asks first; without a terminal, pass --yes");
  }
  for (const files::StoredRun& run : runs) {
    Remark(fmt::format("{}: {}, with {}", run.Title(), run.folder.path(),
                       Counted(std::ssize(run.checkpoints), "checkpoint")));
    if (run.record.state == files::kUnknownState) {
      Remark("warning: it has no record, so it may be that of a job that runs on Kubernetes");
    }
  }
  std::cerr << fmt::format("Delete {} with checkpoints and logs? [y/N] ",
                           Counted(std::ssize(runs), "run"));
  std::string answer;
  std::getline(std::cin, answer);
  absl::AsciiStrToLower(&answer);
  if (answer == "y" || answer == "yes") return absl::OkStatus();
  return absl::CancelledError("nothing was deleted");
}

absl::Status Remove(const files::RunFolder& folder) {
  const files::StoredRun run = files::ReadRun(folder);  // it may have been resumed meanwhile
  if (absl::Status status = CheckNotRunning(run); !status.ok()) return status;
  const absl::StatusOr<files::KeptFiles> kept = files::DeleteRun(run);
  if (!kept.ok()) return kept.status();
  Print(Printable("deleted " + run.Title()) + "\n");
  for (const std::string& path : kept->foreign) {
    Print(Printable("kept " + path) + ": the run has not written it\n");
  }
  for (const std::string& path : kept->needed) {
    Print(Printable("kept " + path) + ": a kept checkpoint needs it\n");
  }
  return absl::OkStatus();
}

// A job takes each safetensors file there for a checkpoint, or for a part of one.
bool IsInRunFolder(const fs::path& file) {
  constexpr int kDeepest = 3;  // from/frozen/FILE
  std::error_code ignored;
  // Either a link or its target may have the run's UID as its name.
  for (fs::path folder :
       {fs::canonical(file.parent_path(), ignored), file.lexically_normal().parent_path()}) {
    for (int depth = 0; depth < kDeepest; ++depth, folder = folder.parent_path()) {
      if (files::ReadRun(files::RunFolder(folder)).is_own_folder) return true;
    }
  }
  return false;
}

}  // namespace

absl::Status List(const std::string& checkpoints, bool as_json) {
  auto runs = files::ListRuns(checkpoints);
  if (absl::IsNotFound(runs.status()) && checkpoints == files::kDefaultCheckpointPath) {
    runs.emplace();
  }
  if (!runs.ok()) return runs.status();
  if (as_json) {
    nlohmann::json list = nlohmann::json::array();
    for (const files::StoredRun& run : *runs) list.push_back(RunJson(run));
    Print(DumpJson(list, kJsonStyle) + "\n");
  } else if (runs->empty()) {
    Remark("there are no runs in " + checkpoints);
  } else {
    Print(RunTable(*runs));
  }
  for (const files::StoredRun& run : *runs) {
    if (!run.problem.ok()) Remark("warning: " + std::string(run.problem.message()));
  }
  return absl::OkStatus();
}

absl::Status Show(const std::string& run, bool as_json) {
  const auto found = Find(run);
  if (found.ok())
    Print(as_json ? DumpJson(RunJson(*found), kJsonStyle) + "\n" : RunDetails(*found));
  return found.status();
}

absl::Status Logs(const std::string& run, bool follow) {
  const auto found = Find(run);
  if (!found.ok()) return found.status();
  const files::RunFolder& folder = found->folder;
  if (access(folder.output_file().c_str(), R_OK) != 0) {
    return absl::NotFoundError(fmt::format("cannot read {}: {}; the workers' logs are in {}",
                                           folder.output_file(), std::strerror(errno),
                                           folder.logs()));
  }
  output::LogReader log(folder.output_file());
  PrintLog(log.ReadEarlier());
  while (follow && files::ReadRun(folder).running) {
    PrintLog(log.Read());
    std::this_thread::sleep_for(kWatchTurn);
  }
  PrintLog(log.ReadToEnd());
  if (const files::StoredRun now = files::ReadRun(folder);
      now.record.state == files::kCrashedState) {
    Remark(fmt::format("{} has crashed: {}", now.Title(), now.record.message));
  }
  return absl::OkStatus();
}

absl::Status Scale(const std::string& run, int workers) {
  const auto found = FindRunning(run);
  if (!found.ok()) return found.status();
  const files::RunRecord& record = found->record;
  absl::Status status = files::CheckScale(workers, record.min_workers, record.max_workers);
  if (!status.ok()) return status;
  status = files::SendRequest(found->folder, files::RequestKind::kScale, workers, kAnswerLimit);
  if (!status.ok()) return status;
  Print(Printable(fmt::format("{}: scaling to {}", found->Title(), Counted(workers, "worker"))) +
        "\n");
  return absl::OkStatus();
}

absl::Status Stop(const std::string& run) {
  auto found = FindRunning(run);
  if (!found.ok()) return found.status();
  absl::Status status =
      files::SendRequest(found->folder, files::RequestKind::kStop, 0, kAnswerLimit);
  if (!status.ok()) return status;
  Remark(found->Title() + " is stopping: the models are averaged, then a checkpoint is written");
  while ((found = files::ReadRun(found->folder))->running) std::this_thread::sleep_for(kWatchTurn);
  Print(RunTable({*found}));
  return absl::OkStatus();
}

absl::Status Export(const std::string& run, const std::string& file, const std::string& worker) {
  // So a slip does not replace a script's own model.pt by a file of another format.
  if (!file.ends_with(api::kCheckpointExtension)) {
    return absl::InvalidArgumentError(
        fmt::format("the file's name must end in {}, got {}", api::kCheckpointExtension, file));
  }
  const auto found = Find(run);
  if (!found.ok()) return found.status();
  const absl::StatusOr<std::string> checkpoint = found->Checkpoint();
  if (!checkpoint.ok()) return checkpoint.status();
  std::error_code error;
  const fs::path target = fs::absolute(file, error);
  if (fs::equivalent(target, *checkpoint, error) || IsInRunFolder(target)) {
    return absl::InvalidArgumentError(
        fmt::format("the file must be outside of the run's folder, got {}", file));
  }
  if (fs::exists(target, error) && !fs::is_regular_file(target, error)) {
    return absl::InvalidArgumentError(fmt::format("{} must be a regular file", file));
  }
  execl(worker.c_str(), worker.c_str(), ("--checkpoint=" + *checkpoint).c_str(),
        ("--export=" + file).c_str(), nullptr);
  return absl::UnavailableError(fmt::format("cannot run {}: {}", worker, std::strerror(errno)));
}

absl::Status Delete(const std::vector<std::string>& runs, bool confirmed) {
  std::vector<files::StoredRun> all;
  for (const std::string& run : runs) {
    absl::StatusOr<files::StoredRun> found =
        files::FindExactRun(run, files::kDefaultCheckpointPath);
    if (!found.ok()) return found.status();
    if (absl::Status status = CheckNotRunning(*found); !status.ok()) return status;
    const auto is_same = [&found](const files::StoredRun& other) {
      std::error_code ignored;
      return fs::equivalent(other.folder.path(), found->folder.path(), ignored);
    };
    if (std::ranges::none_of(all, is_same)) all.push_back(*std::move(found));
  }
  if (absl::Status status = confirmed ? absl::OkStatus() : Confirm(all); !status.ok())
    return status;
  for (const files::StoredRun& run : all) {
    if (absl::Status status = Remove(run.folder); !status.ok()) return status;
  }
  return absl::OkStatus();
}

}  // namespace grapevine::commands
