#include "cli/run/local_operator.h"

#include "fmt/format.h"
#include "gmock/gmock.h"
#include "tests/operator/metrics/scrape.h"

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

// Whoever reaches the machine could press them.
TEST(LocalOperator, TheWebUiHasButtonsOnALoopbackAddressOnly) {
  const nlohmann::json job = {
      {"apiVersion", "grapevine.dev/v1alpha1"},
      {"kind", "TrainingJob"},
      {"metadata", {{"namespace", "default"}, {"name", "digits"}}},
      {"spec",
       {{"suspend", true}, {"training", {{"model", "mlp"}, {"dataset", {{"name", "digits"}}}}}}}};
  for (const bool loopback : {true, false}) {
    LocalOperator local({.metrics_address = loopback ? "127.0.0.1:0" : "0.0.0.0:0"});
    const absl::Status started = local.Start(job);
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

}  // namespace
}  // namespace grapevine::cli
