// Serves the page over a made-up job, for tests and for work on the page itself:
//
//   simulated-job MEMBERS SECONDS [ADDRESS]
//
// It has so many members, of which one is replaced every so many seconds (0: none).
// The first line of the output is the page's address.

#include <chrono>
#include <cmath>
#include <cstdlib>
#include <memory>
#include <thread>
#include <vector>

#include "base/http_server.h"
#include "base/mutex.h"
#include "fmt/format.h"
#include "operator/graph/planner.h"
#include "operator/web/web_ui.h"

namespace grapevine {
namespace {

// A job whose members train at made-up speeds, with the graph that the operator would plan.
// Thread-safe.
class SimulatedJob {
 public:
  explicit SimulatedJob(int members) {
    now_.job.metadata = {
        .name = "simulated",
        .uid = "1",
        .creation_timestamp = api::FormatWallTime(std::chrono::system_clock::now())};
    now_.job.spec.workers = {.replicas = members, .max_replicas = members};
    now_.job.status.conditions = {{.type = api::kRunning, .status = "True"}};
    now_.stats.stage = coordinator::Stage::kTraining;
    now_.coordinator.known = true;
    now_.coordinator.graph = std::make_shared<const graph::Graph>();
    for (int i = 0; i < members; ++i) Join();
    Publish();
  }

  web::JobNow Now() {
    MutexLock lock(mutex_);
    now_.at = clock_.Now();
    return now_;
  }

  // The oldest member is lost, and a new one joins.
  void Replace() {
    MutexLock lock(mutex_);
    coordinator::MemberStats& oldest = now_.stats.members.front();
    now_.stats.changes = {
        {.member = oldest.id, .pod = oldest.pod, .lost = true, .noticed = clock_.Now()}};
    ++now_.stats.lost;
    now_.stats.members.erase(now_.stats.members.begin());
    now_.coordinator.registrants.erase(now_.coordinator.registrants.begin());
    Join();
    Publish();
  }

  // A second of training.
  void Train() {
    MutexLock lock(mutex_);
    ++seconds_;
    coordinator::JobStats& stats = now_.stats;
    stats.loss = 2.3 * std::exp(-seconds_ / 60.0) + 0.05;
    stats.fraction = 1 - std::exp(-seconds_ / 600.0);
    curves_["loss"].emplace_back(25 * seconds_, stats.loss);
    stats.curves = std::make_shared<coordinator::DrawnCurves>(curves_);
    stats.samples_per_second = 0;
    for (coordinator::MemberStats& member : stats.members) {
      member.samples_per_second = 800 + 400 * std::sin(static_cast<double>(member.id));
      member.steps += 25;
      member.exchanges += 12;
      member.partners.clear();
      for (const api::MemberId other : now_.coordinator.graph->Neighbours(member.id)) {
        member.partners.push_back({.member = other, .exchanges = seconds_});
      }
      member.loss = stats.loss;
      *stats.samples_per_second += member.samples_per_second;
    }
    stats.exchanges_per_second = 6.0 * static_cast<double>(stats.members.size());
  }

 private:
  void Join() {
    const api::MemberId id = ++last_;
    const std::string pod = fmt::format("simulated-{}-0", id);
    now_.coordinator.registrants.push_back(
        {.rules = {.id = id, .pod = pod},
         .address = fmt::format("10.0.{}.{}:7071", id / 250, id % 250)});
    now_.stats.members.push_back({.id = id, .pod = pod, .alive = true});
    ++now_.stats.joined;
  }

  void Publish() {
    std::vector<api::MemberId> ids;
    for (const coordinator::MemberStats& member : now_.stats.members) ids.push_back(member.id);
    now_.coordinator.graph = std::make_shared<const graph::Graph>(
        graph::Plan(*now_.coordinator.graph, ids, graph::Policy(), random_).next);
    now_.stats.graph_members = ids.size();
    ++now_.coordinator.epoch;
  }

  const RealClock clock_;
  Mutex mutex_;
  web::JobNow now_;
  coordinator::DrawnCurves curves_;
  graph::Rng random_{1};
  api::MemberId last_ = 0;
  int seconds_ = 0;
};

int Serve(int members, double seconds, const std::string& address) {
  SimulatedJob job(members);
  web::WebUi page({.source = {.list = [&] { return std::vector{job.Now().job.metadata}; },
                              .stats = [&](const auto&) { return job.Now().stats; },
                              .job =
                                  [&](const coordinator::JobKey& key) {
                                    return key.name == "simulated" ? std::optional(job.Now())
                                                                   : std::nullopt;
                                  }}});
  const auto server =
      HttpServer::Serve(address, [&](const HttpRequest& request) { return page.Answer(request); });
  if (!server.ok()) {
    fmt::print(stderr, "{}\n", server.status().ToString());
    return 1;
  }
  fmt::print("http://127.0.0.1:{}/\n", (*server)->port());
  std::fflush(stdout);
  std::jthread replaces([&](const std::stop_token& stop) {
    while (seconds > 0 && !stop.stop_requested()) {
      std::this_thread::sleep_for(FromSeconds(seconds));
      job.Replace();
    }
  });
  while (true) {
    job.Train();
    std::this_thread::sleep_for(1s);
  }
}

}  // namespace
}  // namespace grapevine

int main(int argc, char** argv) {
  if (argc < 3) {
    fmt::print(stderr, "usage: simulated-job MEMBERS SECONDS [ADDRESS]\n");
    return 2;
  }
  return grapevine::Serve(std::atoi(argv[1]), std::atof(argv[2]),
                          argc > 3 ? argv[3] : "127.0.0.1:0");
}
