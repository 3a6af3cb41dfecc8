#include "operator/web/web_ui.h"

#include <algorithm>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace grapevine::web {
namespace {

using nlohmann::json;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::StartsWith;

JobNow Named(const std::string& name) {
  JobNow now;
  now.job.metadata = {.name = name, .name_space = "ml"};
  now.coordinator.graph = std::make_shared<const graph::Graph>();
  return now;
}

JobSource TwoJobs() {
  return {
      .list = [] { return std::vector{Named("digits").job.metadata, Named("\xff").job.metadata}; },
      .stats = [](const coordinator::JobKey&) { return coordinator::JobStats(); },
      .job = [](const coordinator::JobKey& key) -> std::optional<JobNow> {
        if (key.name != "digits" && key.name != "\xff") return std::nullopt;
        return Named(key.name);
      }};
}

HttpAnswer Get(WebUi& page, const std::string& path,
               const std::map<std::string, std::string>& headers = {}) {
  return page.Answer({.method = "GET", .path = path, .headers = headers});
}

TEST(WebUi, ListsTheJobs) {
  WebUi page({.source = TwoJobs()});
  const HttpAnswer answer = Get(page, "/api/jobs");
  EXPECT_EQ(answer.type, "application/json");
  const json state = json::parse(answer.body);
  EXPECT_EQ(state["jobs"]["ml/digits"]["name"], "digits");
  EXPECT_TRUE(state["jobs"].contains("ml/\uFFFD")) << "what is not UTF-8 is replaced";
  EXPECT_EQ(state["buttons"], false);
}

TEST(WebUi, ShowsOneJobWithItsPast) {
  WebUi page({.source = TwoJobs()});
  page.Note({"ml", "digits"}, true, "a member left", "MemberLeft");
  const json job = json::parse(Get(page, "/api/jobs/ml/digits").body);
  EXPECT_EQ(job["namespace"], "ml");
  EXPECT_EQ(job["events"][0]["text"], "MemberLeft");
  EXPECT_THAT(job["history"]["seconds"], IsEmpty());
  EXPECT_EQ(job["seconds"], 0);
  for (const char* path : {"/api/jobs/", "/api/jobs/ml", "/api/jobs/ml/other",
                           "/api/jobs/ml/digits/more", "/api/jobs/ml/digits/a/b/c"}) {
    EXPECT_EQ(Get(page, path).status, 404) << path;
  }
}

JobSource JobWithASecret() {
  JobSource source = TwoJobs();
  source.job = [](const coordinator::JobKey& key) {
    JobNow now = Named(key.name);
    for (const char* type : {api::kFailed, api::kCheckpointFailing, api::kWorkerWarning}) {
      now.job.status.conditions.push_back(
          {.type = type, .status = "True", .reason = "Why", .message = "url?sig=SECRET"});
    }
    now.job.status.unhealthy_workers = {{.reason = "Stalled", .message = "SECRET"}};
    return now;
  };
  return source;
}

TEST(WebUi, WithoutATokenItLeavesOutAllMessages) {
  WebUi page({.source = JobWithASecret()});
  page.Note({"ml", "digits"}, true, "1 pod failed: SECRET", "WorkerFailed");
  for (const char* path : {"/api/jobs", "/api/jobs/ml/digits"}) {
    EXPECT_THAT(Get(page, path).body, ::testing::Not(HasSubstr("SECRET")));
    EXPECT_THAT(Get(page, path, {{"accept", "text/event-stream"}}).stream(),
                ::testing::Not(HasSubstr("SECRET")));
  }
  const json job = json::parse(Get(page, "/api/jobs/ml/digits").body);
  EXPECT_EQ(job["message"], "Why");
  EXPECT_EQ(job["warnings"], json::array({"Why", "Why"}));
  EXPECT_EQ(job["events"][0]["text"], "WorkerFailed");
  EXPECT_EQ(job["describeCommand"], "kubectl --namespace ml describe trainingjob digits");
}

TEST(WebUi, WithATokenItShowsTheMessages) {
  WebUi page({.source = JobWithASecret(), .token = "s3cr"});
  page.Note({"ml", "digits"}, true, "1 pod failed: SECRET", "WorkerFailed");
  const json job =
      json::parse(Get(page, "/api/jobs/ml/digits", {{"authorization", "Bearer s3cr"}}).body);
  EXPECT_EQ(job["message"], "url?sig=SECRET");
  EXPECT_EQ(job["unhealthyWorkers"][0]["message"], "SECRET");
  EXPECT_EQ(job["events"][0]["text"], "1 pod failed: SECRET");
  EXPECT_FALSE(job.contains("describeCommand"));
}

TEST(WebUi, StreamsToWhoAsksForIt) {
  WebUi page({.source = TwoJobs()});
  const HttpAnswer answer = Get(page, "/api/jobs/ml/digits", {{"accept", "text/event-stream"}});
  EXPECT_EQ(answer.type, "text/event-stream");
  ASSERT_TRUE(answer.stream);
  EXPECT_THAT(answer.stream(), HasSubstr("event: state\ndata: {"));
  EXPECT_EQ(answer.stream(), "");
  EXPECT_EQ(Get(page, "/api/jobs/ml/no", {{"accept", "text/event-stream"}}).status, 404);
}

TEST(WebUi, ServesItsFilesUnderAStrictPolicy) {
  WebUi page({.source = TwoJobs()});
  const HttpAnswer index = Get(page, "/");
  EXPECT_THAT(index.type, StartsWith("text/html"));
  EXPECT_THAT(index.headers.at("Content-Security-Policy"), StartsWith("default-src 'none'"));
  for (const char* file : {"page.js", "page.css", "icon.svg", "uplot/uPlot.iife.min.js"}) {
    EXPECT_THAT(index.body, HasSubstr(file));
    EXPECT_EQ(Get(page, "/" + std::string(file)).status, 200) << file;
  }
  EXPECT_EQ(Get(page, "/../web_ui.h").status, 404);
}

TEST(WebUi, ServesTheModulesThatItsScriptImports) {
  WebUi page({.source = TwoJobs()});
  std::vector<std::string> paths = {"/page.js"};
  for (size_t i = 0; i < paths.size(); ++i) {
    const HttpAnswer script = Get(page, paths[i]);
    EXPECT_THAT(script.type, StartsWith("text/javascript")) << paths[i];
    for (size_t at = 0; (at = script.body.find("'./", at)) != std::string::npos;) {
      at += 2;
      const std::string path = script.body.substr(at, script.body.find('\'', at) - at);
      if (!std::ranges::contains(paths, path)) paths.push_back(path);
    }
  }
  EXPECT_EQ(paths.size(), 10u);
}

TEST(WebUi, AnOperatorWithoutJobsSaysWhereTheyAre) {
  std::string elsewhere = "other leads";
  WebUi page({.source = TwoJobs(), .elsewhere = [&] { return elsewhere; }});
  EXPECT_EQ(Get(page, "/").status, 200);
  const HttpAnswer answer = Get(page, "/api/jobs");
  EXPECT_EQ(answer.status, 503);
  EXPECT_EQ(answer.body, "other leads");
  elsewhere.clear();
  EXPECT_EQ(Get(page, "/api/jobs").status, 200);
}

class TokenTest : public ::testing::Test {
 protected:
  HttpAnswer Ask(const char* method, const std::string& path,
                 const char* authorization = "Bearer s3cr") {
    return page_.Answer(
        {.method = method, .path = path, .headers = {{"authorization", authorization}}});
  }

  std::vector<std::string> pressed_;
  WebUi page_{{.source = TwoJobs(),
               .press = [this](char key, const std::string& pod) { pressed_.push_back(key + pod); },
               .token = "s3cr"}};
};

TEST_F(TokenTest, ButtonsStandForTheKeysOfTheTerminal) {
  const std::string job = "/api/jobs/ml/digits/";
  for (const char* verb : {"more", "fewer", "kill/digits-0-0", "slow", "stop"}) {
    EXPECT_EQ(Ask("POST", job + verb).status, 202) << verb;
  }
  EXPECT_THAT(pressed_, ElementsAre("+", "-", "kdigits-0-0", "s", "q"));
  EXPECT_EQ(Ask("POST", job + "dance").status, 404);
  EXPECT_EQ(Ask("POST", "/api/jobs/ml/other/kill").status, 404);
  EXPECT_EQ(Ask("POST", "/").status, 405);
}

TEST_F(TokenTest, IsNeededForAllButTheStaticFiles) {
  for (const char* wrong : {"", "Bearer ", "Bearer s3c", "Bearer s3cre", "Bearer s3cx", "s3cr"}) {
    EXPECT_EQ(Ask("POST", "/api/jobs/ml/digits/stop", wrong).status, 403) << wrong;
    for (const char* path : {"/api/jobs", "/api/jobs/ml/digits", "/api/jobs/ml/other"}) {
      EXPECT_EQ(Ask("GET", path, wrong).status, 403) << wrong;
    }
    EXPECT_EQ(Ask("GET", "/api/token", wrong).body, R"({"valid":false})") << wrong;
  }
  EXPECT_THAT(pressed_, IsEmpty());
  EXPECT_THAT(Get(page_, "/api/jobs", {{"accept", "text/event-stream"}}).body,
              HasSubstr("web-ui.key"));
  EXPECT_EQ(Get(page_, "/").status, 200);
  EXPECT_EQ(Ask("GET", "/api/token").body, R"({"valid":true})");
  EXPECT_EQ(json::parse(Ask("GET", "/api/jobs/ml/digits").body)["needsToken"], true);
}

TEST(Buttons, AreNotThereOnACluster) {
  WebUi page({.source = TwoJobs()});
  EXPECT_EQ(Get(page, "/api/jobs", {{"host", "example.org"}}).status, 200);
  EXPECT_EQ(page.Answer({.method = "POST",
                         .path = "/api/jobs/ml/digits/kill",
                         .headers = {{"host", "localhost"}, {"origin", "http://localhost"}}})
                .status,
            403);
}

TEST(IsLoopback, KnowsThisMachine) {
  for (const char* own :
       {"localhost", "localhost:80", "127.0.0.1:0", "127.1.2.3", "[::1]:80", "[::1]"}) {
    EXPECT_TRUE(IsLoopback(own)) << own;
  }
  for (const char* other : {"", ":80", "0.0.0.0:80", "127.0.0.1.example.org", "example.org:80",
                            "localhost.example.org", "[::]:80", "10.0.0.1:80"}) {
    EXPECT_FALSE(IsLoopback(other)) << other;
  }
}

}  // namespace
}  // namespace grapevine::web
