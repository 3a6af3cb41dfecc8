// grapevine-worker: trains one copy of the model and gossips. The environment says who it is and
// where the coordinator is; everything else comes with the coordinator's answer, so one command
// line serves every job.

#include <csignal>
#include <string>

#include "CLI/CLI.hpp"
#include "base/log.h"
#include "base/open_files.h"
#include "base/openssl_cleanup.h"
#include "base/resource_limits.h"
#include "worker/assembly/work.h"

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
  CLI11_PARSE(app, argc, argv);
  if (format == "json") options.log_format = LogFormat::kJson;
  options.release = GRAPEVINE_VERSION;
  RaiseOpenFilesLimit();
  return worker::Work(options, signals);
}
