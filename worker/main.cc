// grapevine-worker: trains one copy of the model and gossips. The environment says who it is and
// where the coordinator is; everything else comes with the coordinator's answer, so one command
// line serves every job.

#include <csignal>
#include <cstdio>
#include <string>

#include "CLI/CLI.hpp"
#include "base/log.h"
#include "base/open_files.h"
#include "base/openssl_cleanup.h"
#include "base/printable.h"
#include "base/program_exit.h"
#include "base/resource_limits.h"
#include "worker/assembly/work.h"
#include "worker/checkpoint/model_export.h"

namespace grapevine {
namespace {

int Export(const std::string& checkpoint, const std::string& file) {
  const absl::Status status = checkpoint::ExportModel(checkpoint, file);
  if (!status.ok()) {
    return Fail({status.code(),
                 Printable("cannot export to " + file + ": " + std::string(status.message()))});
  }
  std::puts(Printable("wrote the model of " + checkpoint + " to " + file).c_str());
  return 0;
}

}  // namespace
}  // namespace grapevine

int main(int argc, char** argv) {
  using namespace grapevine;
  // Before any thread is started, so that only the main thread gets them.
  const sigset_t signals = worker::BlockSignals();
  ExplainResourceFailures();
  DisableOpenSslCleanup();
  CLI::App app(
      "A Grapevine worker: trains one replica of a model, or runs as the sidecar of a training "
      "script, and averages the model with other workers.",
      "grapevine-worker");
  app.set_version_flag("--version", "grapevine-worker " GRAPEVINE_VERSION);
  std::string format = "text";
  app.add_option("--log-format", format, "Log format")->check(CLI::IsMember({"text", "json"}));
  worker::WorkOptions options;
  app.add_option(
         "--profile", options.profile,
         "Write a trace of steps, waits and exchanges to this file; open it in ui.perfetto.dev")
      ->envname("GRAPEVINE_PROFILE");
  app.add_option(
      "--guest", options.script_socket,
      "Run as the sidecar of the script on this socket descriptor (set by the Python package)");
  app.add_option("--package-release", options.package_release,
                 "Release of that Python package, which must be the same as this program's");
  std::string checkpoint;
  std::string exported;
  app.add_option("--export", exported,
                 "Only write the model of --checkpoint to this file (set by grapevine export)")
      ->needs(app.add_option("--checkpoint", checkpoint, "The checkpoint for --export"));
  CLI11_PARSE(app, argc, argv);
  if (!exported.empty()) {
    sigprocmask(SIG_UNBLOCK, &signals, nullptr);
    return Export(checkpoint, exported);
  }
  if (format == "json") options.log_format = LogFormat::kJson;
  options.release = GRAPEVINE_VERSION;
  RaiseOpenFilesLimit();
  return worker::Work(options, signals);
}
