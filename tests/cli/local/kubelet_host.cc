#include <unistd.h>

#include <cstdio>
#include <cstdlib>
#include <thread>

#include "cli/local/api_server.h"
#include "cli/local/process_kubelet.h"

// A process for a test to kill: runs one pod, prints the pid of its child, and waits for its end.
// The argument is the folder for the pod's log.
int main(int argc, char** argv) {
  if (argc != 2) return EXIT_FAILURE;
  using namespace grapevine;  // NOLINT(google-build-using-namespace)
  RealClock clock;
  local::ApiServer server;
  local::ProcessKubelet kubelet(&server, &clock, {.log_directory = argv[1]});
  kubelet.Start();
  const nlohmann::json pod = {
      {"metadata", {{"name", "worker"}, {"namespace", "default"}}},
      {"spec", {{"containers", {{{"name", "worker"}, {"command", {"sleep", "600"}}}}}}}};
  if (!server.Create({"", "v1", "pods"}, pod).ok()) return EXIT_FAILURE;
  std::optional<pid_t> pid;
  while (!pid) {
    std::this_thread::sleep_for(1ms);
    pid = kubelet.PidOf({"default", "worker"});
  }
  std::printf("%d\n", *pid);
  std::fflush(stdout);
  pause();
}
