// Operators that end while real workers train: another one leads, and the workers do not notice.

#include <algorithm>
#include <csignal>
#include <cstdio>
#include <functional>
#include <map>
#include <memory>
#include <numeric>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "absl/strings/ascii.h"
#include "api/labels.h"
#include "api/training_job.h"
#include "fmt/format.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "operator/training_job/apply.h"
#include "tests/eventually.h"
#include "tests/operator/metrics/scrape.h"
#include "tests/programs/cluster_fixture.h"
#include "tests/programs/records.h"
#include "tests/read_file.h"

namespace grapevine::programs {
namespace {

using controller::WatchEvent;
using nlohmann::json;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::SizeIs;

constexpr int64_t kTrainingSet = 1437;  // samples of the digits

// Who held the lease, in turn; empty where it was given back. Thread-safe.
class HolderRecord {
 public:
  void OnEvent(const WatchEvent& event) {
    if (event.type != WatchEvent::Type::kAdded && event.type != WatchEvent::Type::kModified) return;
    const std::string holder = event.object.value("/spec/holderIdentity"_json_pointer, "");
    MutexLock lock(mutex_);
    if (!holders_.empty() && holders_.back() == holder) return;
    holders_.push_back(holder);
    changed_at_ = RealClock().Now();
  }
  std::vector<std::string> holders() const {
    MutexLock lock(mutex_);
    return holders_;
  }
  Time changed_at() const {
    MutexLock lock(mutex_);
    return changed_at_;
  }

 private:
  mutable Mutex mutex_;
  std::vector<std::string> holders_ ABSL_GUARDED_BY(mutex_);
  Time changed_at_ ABSL_GUARDED_BY(mutex_){};
};

int64_t Sum(const std::vector<int64_t>& numbers) {
  return std::accumulate(numbers.begin(), numbers.end(), int64_t{0});
}

size_t Count(const std::string& text, const std::string& what) {
  size_t count = 0;
  for (size_t at = 0; (at = text.find(what, at)) != std::string::npos; at += what.size()) ++count;
  return count;
}

// Enough for three changes of leaders: workers that have a core each take as many more steps.
int DataEpochs() {
  return 1500 * std::clamp(static_cast<int>(std::thread::hardware_concurrency()), 2, 4);
}

class TakeoverTest : public ClusterTest {
 protected:
  struct Figures {
    double steps = 0;
    double exchanges = 0;  // begun by it, and averages of all members
  };

  void SetUp() override {
    ClusterTest::SetUp();
    Watch(training_job::kPods, [this](const WatchEvent& event) { pods_.OnEvent(event); });
    Watch(training_job::kCommunicationGraphs,
          [this](const WatchEvent& event) { graphs_.OnEvent(event); });
    Watch({"coordination.k8s.io", "v1", "leases"},
          [this](const WatchEvent& event) { holders_.OnEvent(event); });
  }
  void TearDown() override { watches_.clear(); }

  void Watch(const controller::Resource& resource,
             const std::function<void(const WatchEvent&)>& on_event) {
    auto watch = client_->OpenWatch(resource, name_space_, {}, on_event);
    ASSERT_TRUE(watch.ok()) << watch.status();
    watches_.push_back(*std::move(watch));
  }

  static bool WaitUntil(const std::function<bool()>& done) {
    return Eventually(done, /*limit=*/100s, /*turn=*/20ms);
  }

  api::TrainingJobStatus Status() {
    const auto job = client_->Get(training_job::kTrainingJobs, name_space_, job_);
    EXPECT_TRUE(job.ok()) << job.status();
    return job.ok() ? api::StatusFromJson(job->value("status", json::object()))
                    : api::TrainingJobStatus();
  }
  bool Succeeded() { return api::IsTrue(Status().conditions, api::kSucceeded); }
  // Waits for as long as the job makes progress.
  bool AwaitSuccess() {
    while (!Succeeded()) {
      const int64_t samples = Status().progress.samples;
      if (!WaitUntil([&] { return Succeeded() || Status().progress.samples > samples; }))
        return false;
    }
    return WaitUntil([&] { return pods_.running().empty(); });
  }

  bool Submit(const std::string& algorithm, int data_epochs, int workers) {
    job_ = absl::AsciiStrToLower(algorithm);
    json job = Example("digits.yaml");
    job["metadata"]["name"] = job_;
    job["spec"]["algorithm"] = algorithm;
    job["spec"]["training"]["epochs"] = data_epochs;
    job["spec"]["workers"]["replicas"] = workers;
    pods_.Allow(workers);
    return Kubectl({"apply"}, job.dump()).ok() && AwaitMembers(workers);
  }
  bool AwaitMembers(int members) {
    return WaitUntil([&] { return Status().workers.members == members; });
  }
  bool Scale(int workers) {
    pods_.Allow(workers);
    return Kubectl({"scale", fmt::format("tj/{}", job_), fmt::format("--replicas={}", workers)})
               .ok() &&
           AwaitMembers(workers);
  }

  std::map<std::string, std::optional<pid_t>> Processes() {
    std::map<std::string, std::optional<pid_t>> processes;
    for (const auto& [pod, uid] : pods_.running()) {
      processes[pod] = kubelet_->PidOf({name_space_, pod});
    }
    return processes;
  }
  std::string WorkerLog(const std::string& pod) {
    return ReadFile(plane_.folder() + "/" + pod + ".log");
  }
  // The numbers that follow `text` in the worker's log, in turn.
  std::vector<int64_t> Logged(const std::string& pod, const std::string& text) {
    const std::string log = WorkerLog(pod);
    std::vector<int64_t> numbers;
    for (size_t at = 0; (at = log.find(text, at)) != std::string::npos;) {
      at += text.size();
      numbers.push_back(std::stoll(log.substr(at)));
    }
    return numbers;
  }
  std::map<std::string, Figures> Measure() {
    std::map<std::string, Figures> figures;
    for (const auto& [pod, uid] : pods_.running()) {
      const auto port = static_cast<int>(Logged(pod, "metrics on port ").at(0));
      const auto value = [&](const char* series) { return metrics::ScrapedValue(port, series); };
      figures[pod] = {value("grapevine_worker_steps_total"),
                      value("grapevine_worker_exchanges_total{result=\"completed\"}") +
                          value("grapevine_worker_averages_total{result=\"completed\"}")};
    }
    return figures;
  }
  // Whether each worker has made a step, and any has completed an exchange.
  bool HaveTrainedSince(const std::map<std::string, Figures>& before) {
    double exchanges = 0;
    for (const auto& [pod, figures] : Measure()) {
      if (figures.steps <= before.at(pod).steps) return false;
      exchanges += figures.exchanges - before.at(pod).exchanges;
    }
    return exchanges > 0;
  }

  // `from` leads and ends by this signal, `to` waits for it: until it has all members.
  void HandOver(OperatorProcess& from, int signal, OperatorProcess& to) {
    ASSERT_FALSE(Succeeded()) << "the job is too short for this machine";
    const auto processes = Processes();
    const auto pods = pods_.running();
    const auto before = Measure();
    to.Signal(SIGSTOP);  // so that the workers' progress does not depend on it
    const Time begun = clock_.Now();
    from.Signal(signal);
    EXPECT_TRUE(WaitUntil([&] { return HaveTrainedSince(before); }));
    to.Signal(SIGCONT);
    const bool served = WaitUntil([&] { return Count(to.Log(), "the coordinator listens") > 0; });
    const Time served_at = clock_.Now();
    ASSERT_TRUE(served) << to.Log();
    from.Wait();
    EXPECT_TRUE(WaitUntil([&] { return Count(to.Log(), " has reconnected") == pods.size(); }))
        << to.Log();
    std::printf(
        "signal %d: another one has the lease after %.2f s, serves after %.2f s, has all %zu "
        "members after %.2f s\n",
        signal, ToSeconds(holders_.changed_at() - begun), ToSeconds(served_at - begun), pods.size(),
        ToSeconds(clock_.Now() - begun));
    EXPECT_EQ(pods_.running(), pods);
    EXPECT_EQ(Processes(), processes);
  }

  // Nobody's training began again, and what counts was trained on.
  void ExpectTrainedOnce(int workers) {
    const api::TrainingJobStatus status = Status();
    EXPECT_EQ(status.workers.restarts, 0);
    EXPECT_EQ(status.workers.disrupted, 0);
    EXPECT_EQ(pods_.made(), static_cast<size_t>(workers));
    EXPECT_THAT(pods_.deleted(), IsEmpty());
    EXPECT_THAT(pods_.violations(), IsEmpty());
    EXPECT_THAT(graphs_.violations(), IsEmpty());
    int64_t leased = 0;
    int64_t unleased = 0;
    for (int slot = 0; slot < workers; ++slot) {
      const std::string pod = fmt::format("{}-{}-0", job_, slot);
      SCOPED_TRACE(WorkerLog(pod));
      EXPECT_THAT(Logged(pod, "trained on "), SizeIs(1));
      EXPECT_THAT(Logged(pod, "registered with address 127.0.0."), SizeIs(1));
      const std::vector<int64_t> views = Logged(pod, "graph version ");
      EXPECT_EQ(std::ranges::adjacent_find(views, std::greater<>()), views.end());
      const int64_t more = Sum(Logged(pod, " steps; "));
      leased += Sum(Logged(pod, "trained on ")) - more;
      unleased += more;
    }
    std::printf("%ld samples count, %ld were trained on by lease, %ld without\n",
                status.progress.samples, leased, unleased);
    EXPECT_GE(leased, status.progress.samples);
    EXPECT_GT(unleased, 0);  // leases end while nobody is there to give others
  }

  std::string job_;  // its name, of each test another: the workers' logs stay
  PodRecord pods_{0};
  GraphRecord graphs_;
  HolderRecord holders_;
  std::vector<std::unique_ptr<controller::Watch>> watches_;  // last: they call the records
};

TEST_F(TakeoverTest, WorkersTrainOnWhateverBecomesOfTheirLeaders) {
  auto first = StartOperator("first");
  StartKubelet();
  ASSERT_TRUE(Submit("ADPSGD", DataEpochs(), 2)) << first->Log();

  // After each change of leaders the new one changes the graph.
  auto second = StartOperator("second");
  EXPECT_THAT(metrics::Scrape(first->WebUiPort(), "/api/jobs"), HasSubstr(job_));
  EXPECT_THAT(metrics::Scrape(first->MetricsPort(), "/api/jobs"), HasSubstr("HTTP/1.1 404"));
  EXPECT_TRUE(WaitUntil([&] {  // once it has read the lease
    return metrics::Scrape(second->WebUiPort(), "/api/jobs").find("The leader is ") !=
           std::string::npos;
  }));
  ASSERT_NO_FATAL_FAILURE(HandOver(*first, SIGTERM, *second));
  EXPECT_EQ(first->Wait().code, 0) << first->Log();
  ASSERT_TRUE(Scale(3)) << second->Log();
  auto third = StartOperator("third");
  ASSERT_NO_FATAL_FAILURE(HandOver(*second, SIGKILL, *third));
  ASSERT_TRUE(Scale(4)) << third->Log();
  auto fourth = StartOperator("fourth");
  ASSERT_NO_FATAL_FAILURE(HandOver(*third, SIGKILL, *fourth));
  ASSERT_TRUE(AwaitSuccess()) << fourth->Log();

  // Only who leaves in order gives the lease back.
  const auto holders = holders_.holders();
  ASSERT_EQ(holders.size(), 5u);
  EXPECT_EQ(holders[1], "");
  const api::TrainingJobStatus status = Status();
  EXPECT_EQ(status.progress.samples, DataEpochs() * kTrainingSet);
  EXPECT_GE(status.result.value_or(api::ResultStatus()).accuracy.value_or(0), 0.97);
  EXPECT_GE(graphs_.epochs().size(), 3u);
  ExpectTrainedOnce(4);
}

// Members that wait for each other keep the tree that they have, and the next coordinator names
// another.
TEST_F(TakeoverTest, WithAllReduceToo) {
  auto first = StartOperator("first");
  StartKubelet();
  ASSERT_TRUE(Submit("AllReduce", /*data_epochs=*/100'000, 2)) << first->Log();
  auto second = StartOperator("second");
  ASSERT_NO_FATAL_FAILURE(HandOver(*first, SIGKILL, *second));
  ASSERT_TRUE(Scale(3)) << second->Log();
  ASSERT_TRUE(Kubectl({"annotate", fmt::format("tj/{}", job_),
                       fmt::format("{}=true", api::kStopRequestedAnnotation)})
                  .ok());
  ASSERT_TRUE(WaitUntil([&] {
    return api::IsTrue(Status().conditions, api::kFailed) && pods_.running().empty();
  })) << second->Log();
  EXPECT_GE(Status().result.value_or(api::ResultStatus()).accuracy.value_or(0), 0.9);
  ExpectTrainedOnce(3);
}

}  // namespace
}  // namespace grapevine::programs
