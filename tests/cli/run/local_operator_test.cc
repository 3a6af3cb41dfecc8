#include "cli/run/local_operator.h"

#include <filesystem>

#include "fmt/format.h"
#include "gmock/gmock.h"
#include "tests/operator/metrics/scrape.h"
#include "tests/read_file.h"
#include "tests/temporary_folder.h"

namespace grapevine::cli {
namespace {

using ::testing::HasSubstr;
using ::testing::SizeIs;
using ::testing::StartsWith;

// What a browser on this machine gets.
std::string Browse(int port, const std::string& request) {
  return metrics::Ask(
      port,
      fmt::format("{0} HTTP/1.1\r\nHost: 127.0.0.1:{1}\r\nOrigin: http://127.0.0.1:{1}\r\n\r\n",
                  request, port));
}

nlohmann::json SuspendedJob() {
  return {
      {"apiVersion", "grapevine.dev/v1alpha1"},
      {"kind", "TrainingJob"},
      {"metadata", {{"namespace", "default"}, {"name", "digits"}}},
      {"spec",
       {{"suspend", true}, {"training", {{"model", "mlp"}, {"dataset", {{"name", "digits"}}}}}}}};
}

// Whoever reaches the machine could press them.
TEST(LocalOperator, TheWebUiHasButtonsOnALoopbackAddressOnly) {
  for (const bool loopback : {true, false}) {
    LocalOperator local({.metrics_address = loopback ? "127.0.0.1:0" : "0.0.0.0:0"});
    const absl::Status started = local.Start(SuspendedJob());
    ASSERT_TRUE(started.ok()) << started;
    const std::string url = local.Url();
    const int port = std::stoi(url.substr(url.rfind(':') + 1));
    EXPECT_THAT(Browse(port, "GET /api/jobs"), HasSubstr(fmt::format("\"buttons\":{}", loopback)));
    EXPECT_THAT(Browse(port, "POST /api/jobs/default/digits/stop"),
                StartsWith(loopback ? "HTTP/1.1 202" : "HTTP/1.1 403"));
    EXPECT_THAT(local.TakeButtonPresses(), SizeIs(loopback ? 1 : 0));
    local.Stop(files::JobResult::kStopped);
  }
}

TEST(LocalOperator, TheTokenOfTheButtonsIsOnlyInAPrivateFile) {
  namespace fs = std::filesystem;
  const TemporaryFolder folder;
  const std::string file = folder.path() + "/web-ui.key";
  LocalOperator local({.metrics_address = "127.0.0.1:0", .web_token_file = file});
  ASSERT_TRUE(local.Start(SuspendedJob()).ok());
  const std::string url = local.ButtonsUrl();
  ASSERT_THAT(url, StartsWith(local.Url() + "#token="));
  EXPECT_EQ(ReadFile(file), url + "\n");
  EXPECT_EQ(fs::status(file).permissions(), fs::perms::owner_read | fs::perms::owner_write);
  EXPECT_EQ(local.Tick({}).at(0).plain, "for the web UI's buttons, open the address in " + file);
  const int port = std::stoi(url.substr(url.rfind(':') + 1));
  for (const char* request :
       {"GET /", "GET /metrics", "GET /api/token", "GET /api/jobs", "GET /api/jobs/default/digits",
        "POST /api/jobs/default/digits/stop"}) {
    EXPECT_THAT(Browse(port, request), ::testing::Not(HasSubstr(url.substr(url.find('=') + 1))));
  }
  EXPECT_THAT(local.TakeButtonPresses(), SizeIs(0));
  local.Stop(files::JobResult::kStopped);
  EXPECT_FALSE(fs::exists(file));
}

}  // namespace
}  // namespace grapevine::cli
