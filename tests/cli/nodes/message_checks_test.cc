#include "cli/nodes/message_checks.h"

#include <functional>

#include "cli/local/pod_process.h"
#include "gmock/gmock.h"

namespace grapevine::nodes {
namespace {

using nlohmann::json;
using ::testing::HasSubstr;

json PendingPod() {
  return json::parse(R"({"metadata": {"name": "job-lab-0-0", "uid": "u1"},
      "spec": {"containers": [{"terminationMessagePolicy": "FallbackToLogsOnError"}]},
      "status": {"phase": "Pending"}})");
}

TEST(ReadPodStatus, KeepsWhatAKubeletReports) {
  const json pod = PendingPod();
  for (const json& status :
       {local::RunningStatus(pod, {}), local::ExitedStatus(pod, {.code = 0}, "", {}),
        local::ExitedStatus(pod, {.code = 1}, "ValueError: no\n", {}),
        local::NotStartedStatus(pod, absl::NotFoundError("no python"), {})}) {
    EXPECT_EQ(ReadPodStatus(status.dump(), pod, {}).value(), status);
  }
}

TEST(ReadPodStatus, ANodeCannotPassAFailureOffAsADisruption) {
  const json failed = local::ExitedStatus(PendingPod(), {.code = 1}, "", {});
  json reported = failed;
  reported["reason"] = "NodeLost";
  reported["conditions"].push_back({{"type", "DisruptionTarget"}, {"status", "True"}});
  EXPECT_EQ(ReadPodStatus(reported.dump(), PendingPod(), {}).value(), failed);
}

TEST(ReadPodStatus, RejectsWhatNoKubeletReports) {
  const auto ended = [](const char* phase, const json& code) {
    json status = {{"phase", phase}};
    status["containerStatuses"][0]["state"]["terminated"]["exitCode"] = code;
    return status.dump();
  };
  const std::string running = R"({"phase": "Running", "a": )";
  for (const std::string& text :
       {std::string("{"), std::string(R"({"phase": "Failed"})"), ended("Pending", 1),
        ended("Succeeded", 1), ended("Failed", 0), ended("Failed", "1"), ended("Failed", 1UL << 32),
        running + "\"\xff\"}", running + '"' + std::string(1 << 20, 'a') + "\"}",
        running + std::string(30'000, '[') + std::string(30'000, ']') + "}"}) {
    EXPECT_FALSE(ReadPodStatus(text, PendingPod(), {}).has_value()) << text.substr(0, 100);
  }
}

TEST(ReadDescribedJob, NamesTheInvalidField) {
  using Description = machine::v1::Description;
  json job = json::parse(R"({"apiVersion": "grapevine.dev/v1alpha1", "kind": "TrainingJob",
      "metadata": {"name": "job", "uid": "u1"}, "spec": {"checkpoint": {"path": "/runs/"},
      "training": {"model": "mlp", "dataset": {"name": "digits"}}}})");
  Description valid;
  valid.set_job_json(job.dump());
  valid.set_folder("/home/me");
  valid.set_mark("/runs/u1/.mark-abc");
  (*valid.mutable_script())["../train.py"] = "";
  (*valid.mutable_dataset())["train/0.bin"] = "";
  const auto error = [&](const std::function<void(Description&)>& change) {
    Description changed = valid;
    change(changed);
    return std::string(ReadDescribedJob(changed).status().message());
  };
  EXPECT_EQ(error([](Description&) {}), "");
  EXPECT_EQ(error([](Description& d) { d.clear_mark(); }), "");
  EXPECT_THAT(error([](Description& d) { d.set_mark("/runs/u2/.mark-a"); }),
              HasSubstr("mark must"));
  EXPECT_THAT(error([](Description& d) { d.set_mark("/runs/u1/.."); }), HasSubstr("mark must"));
  EXPECT_THAT(error([](Description& d) { d.set_folder("a\nb"); }),
              HasSubstr("folder must be an absolute path, got 'a\\nb'"));
  EXPECT_THAT(error([](Description& d) { d.set_probe_port(65536); }), HasSubstr("probe_port must"));
  EXPECT_THAT(error([](Description& d) { (*d.mutable_script())["notes"] = ""; }),
              HasSubstr("script must"));
  for (const char* file : {"/a", "a/../../b"}) {
    EXPECT_THAT(error([&](Description& d) { (*d.mutable_dataset())[file] = ""; }),
                HasSubstr("dataset must"));
  }
  EXPECT_NE(error([](Description& d) { d.set_job_json("{"); }), "");
  job["metadata"]["uid"] = "../u1";
  EXPECT_THAT(error([&](Description& d) { d.set_job_json(job.dump()); }), HasSubstr("uid must"));
}

TEST(CheckWelcome, TakesANameAndAnAddress) {
  const auto accepts = [](const char* name, const char* host) {
    machine::v1::Welcome welcome;
    welcome.set_name(name);
    welcome.set_host(host);
    return CheckWelcome(welcome).ok();
  };
  EXPECT_TRUE(accepts("lab-2", "10.0.0.2"));
  EXPECT_TRUE(accepts("lab", "fe80::1%25eth0"));
  EXPECT_FALSE(accepts("../lab", "10.0.0.2"));
  EXPECT_FALSE(accepts("", "10.0.0.2"));
  EXPECT_FALSE(accepts("lab", "10.0.0.2\n"));
}

}  // namespace
}  // namespace grapevine::nodes
