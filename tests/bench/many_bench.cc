// What grows with the number of members on one machine: threads, sockets and memory of each, and
// the processor time of an exchange. Each is a process, as workers are, and gossips back to back
// over gRPC with everyone on the other side.

#include <fmt/format.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <atomic>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <memory>
#include <span>
#include <string>
#include <thread>
#include <vector>

#include "base/check.h"
#include "worker/driver/driver.h"
#include "worker/links/host_link.h"
#include "worker/store/host_store.h"
#include "worker/transport/grpc/grpc_transport.h"

namespace grapevine::bench {
namespace {

namespace fs = std::filesystem;

constexpr size_t kElements = (1 << 20) / sizeof(float);
constexpr int kMostMembers = 1000;

// Of one member, or the sum of all.
struct Reading {
  double threads = 0;
  double sockets = 0;
  double mebibytes = 0;  // of its own
  double cpu_seconds = 0;
  double exchanges = 0;  // begun by it
};

// What the processes share.
struct Board {
  std::atomic<int> listening = 0;
  std::atomic<int> done = 0;
  char addresses[kMostMembers][32] = {};
  Reading before[kMostMembers];
  Reading after[kMostMembers];
};

Reading Read(const gossip::Driver& driver) {
  Reading reading;
  std::ifstream status("/proc/self/status");
  for (std::string word; status >> word;) {
    if (word == "Threads:") status >> reading.threads;
    if (word == "RssAnon:") status >> reading.mebibytes;
  }
  reading.mebibytes /= 1024;
  const fs::directory_iterator files("/proc/self/fd");
  reading.sockets = std::count_if(begin(files), end(files), [](const fs::directory_entry& file) {
    std::error_code closed;
    return fs::read_symlink(file, closed).string().starts_with("socket:");
  });
  rusage usage;
  GRAPEVINE_CHECK(getrusage(RUSAGE_SELF, &usage) == 0);
  for (const timeval& time : {usage.ru_utime, usage.ru_stime}) {
    reading.cpu_seconds +=
        static_cast<double>(time.tv_sec) + 1e-6 * static_cast<double>(time.tv_usec);
  }
  reading.exchanges = static_cast<double>(driver.counts().begun.completed);
  return reading;
}

Reading SumOf(std::span<const Reading> readings) {
  Reading sum;
  for (const Reading& each : readings) {
    sum.threads += each.threads;
    sum.sockets += each.sockets;
    sum.mebibytes += each.mebibytes;
    sum.cpu_seconds += each.cpu_seconds;
    sum.exchanges += each.exchanges;
  }
  return sum;
}

void AwaitAll(std::atomic<int>& there, int count) {
  ++there;
  while (there < count) std::this_thread::sleep_for(1ms);
}

void RunMember(int self, int count, std::chrono::seconds time, Board& board) {
  const RealClock clock;
  const auto transport = *transport::GrpcTransport::Create({});
  store::HostStore store(kElements, wire::kChunkElements);
  links::HostLinkMaker link_maker(store);
  gossip::Driver driver(
      {.seed = static_cast<uint64_t>(self), .policy = {.transport = api::Transport::kGrpc}},
      *transport, store, link_maker, clock);
  const auto id = [](int member) { return static_cast<gossip::MemberId>(member) + 1; };
  driver.SetIdentity({.job_uid = "bench", .member = id(self), .layout_hash = 1});
  driver.SetStarved(true);
  driver.Start();
  transport->address().copy(board.addresses[self], sizeof board.addresses[self] - 1);
  AwaitAll(board.listening, count);
  gossip::View view{.epoch = 1,
                    .side = self % 2 == 0 ? api::Side::kActive : api::Side::kPassive,
                    .neighbours = {}};
  for (int i = 1 - self % 2; i < count; i += 2) {
    view.neighbours.push_back({.member = id(i), .address = board.addresses[i]});
  }
  driver.SetView(std::move(view));
  std::this_thread::sleep_for(time);  // until most have met most
  board.before[self] = Read(driver);
  std::this_thread::sleep_for(time);
  board.after[self] = Read(driver);
  AwaitAll(board.done, count);
  std::_Exit(0);  // at once, so that none wonders where the others are
}

bool Run(int count, std::chrono::seconds time) {
  void* const memory =
      mmap(nullptr, sizeof(Board), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  GRAPEVINE_CHECK(memory != MAP_FAILED);
  Board& board = *new (memory) Board;
  for (int i = 0; i < count; ++i) {
    const pid_t child = fork();
    GRAPEVINE_CHECK(child >= 0);
    if (child != 0) continue;
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    RunMember(i, count, time, board);
  }
  for (int i = 0; i < count; ++i) {
    int status = 0;
    if (wait(&status) < 0 || status != 0) return false;
  }
  const Reading before = SumOf({board.before, static_cast<size_t>(count)});
  const Reading after = SumOf({board.after, static_cast<size_t>(count)});
  const double exchanges = after.exchanges - before.exchanges;
  fmt::print(
      "{:3} members: {:.1f} threads, {:.1f} sockets and {:.1f} MiB each; {:.0f} exchanges/s, "
      "{:.0f} "
      "for each second of a core\n",
      count, after.threads / count, after.sockets / count, after.mebibytes / count,
      exchanges / static_cast<double>(time.count()),
      exchanges / (after.cpu_seconds - before.cpu_seconds));
  std::fflush(stdout);
  munmap(memory, sizeof(Board));
  return true;
}

int Main(int argc, char** argv) {
  CLI::App app("Many members on one machine");
  std::vector<int> counts = {4, 16, 64};
  int seconds = 5;
  app.add_option("--members", counts, "How many, one run after the other")
      ->check(CLI::Range(2, kMostMembers));
  app.add_option("--seconds", seconds, "To warm up, and then again to measure")
      ->check(CLI::Range(1, 1000));
  CLI11_PARSE(app, argc, argv);
  const bool fine = std::ranges::all_of(
      counts, [&](int count) { return Run(count, std::chrono::seconds(seconds)); });
  return fine ? 0 : 1;
}

}  // namespace
}  // namespace grapevine::bench

int main(int argc, char** argv) { return grapevine::bench::Main(argc, argv); }
