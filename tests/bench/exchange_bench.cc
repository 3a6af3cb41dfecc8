// How long two processes take to average their models, with links in clear and encrypted, against
// the same bytes over raw TCP in the same interleaved run: models in host memory, or in a GPU's.
// With --transport Auto they do it through memory that both reach. The process starts itself a
// second time as the other end.

#include <fcntl.h>
#include <fmt/format.h>
#include <sched.h>
#include <signal.h>
#include <spawn.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <iostream>
#include <limits>
#include <optional>
#include <string>
#include <thread>
#include <type_traits>
#include <vector>

#include "base/check.h"
#include "tests/bench/raw_duplex.h"
#include "tests/bench/watched_transport.h"
#include "tests/worker/transport/apart_transport.h"
#include "tests/worker/transport/test_authority.h"
#include "worker/builtin/train/compute.h"
#include "worker/builtin/train/cuda/cuda_compute.h"
#include "worker/driver/driver.h"
#include "worker/links/host_link.h"
#include "worker/store/host_store.h"
#include "worker/transport/grpc/grpc_transport.h"

namespace grapevine::bench {
namespace {

constexpr int kWarmUps = 2;
constexpr Duration kPatience = 60s;

struct Case {
  const char* name;
  size_t elements;
  int rounds_factor;  // short exchanges are repeated more often
};
constexpr Case kCases[] = {{"100 MiB", (100 << 20) / sizeof(float), 1},
                           {"1 MiB", (1 << 20) / sizeof(float), 10}};

Time Now() { return std::chrono::steady_clock::now(); }

double CpuSeconds() {
  rusage usage;
  GRAPEVINE_CHECK(getrusage(RUSAGE_SELF, &usage) == 0);
  const auto seconds = [](const timeval& t) {
    return static_cast<double>(t.tv_sec) + 1e-6 * static_cast<double>(t.tv_usec);
  };
  return seconds(usage.ru_utime) + seconds(usage.ru_stime);
}

// Fixed-size messages between the two processes, by which they keep step.
class OtherProcess {
 public:
  explicit OtherProcess(int socket) : socket_(socket) {}
  ~OtherProcess() { close(socket_); }

  template <typename T>
  void Tell(const T& value) {
    static_assert(std::is_trivially_copyable_v<T>);
    GRAPEVINE_CHECK(write(socket_, &value, sizeof value) == sizeof value);
  }
  template <typename T>
  T Hear() {
    T value;
    GRAPEVINE_CHECK(recv(socket_, &value, sizeof value, MSG_WAITALL) == sizeof value);
    return value;
  }

 private:
  const int socket_;
};

struct Address {
  char text[64] = {};
};

// As text that fits into a message between the processes.
struct Certified {
  char key[1024] = {};
  char certificate[2048] = {};
  char trusted[2048] = {};
};

// Null for the CPU, whose models need no more than host memory.
using Gpu = std::unique_ptr<train::Compute>;

Gpu OpenDevice(const std::string& device) {
  if (device == "CPU") return nullptr;
  auto gpu = train::cuda::OpenCompute(backend::cuda::Precision::kFloat32);
  if (gpu.ok()) return *std::move(gpu);
  fmt::print(stderr, "{}\n", std::string(gpu.status().message()));
  std::exit(1);
}

std::unique_ptr<store::ParameterStore> MakeStore(train::Compute* gpu, size_t elements) {
  if (gpu == nullptr) return std::make_unique<store::HostStore>(elements, wire::kChunkElements);
  auto store = gpu->MakeStore(elements, wire::kChunkElements);
  GRAPEVINE_CHECK(store.ok());
  return *std::move(store);
}

std::unique_ptr<links::LinkMaker> MakeLinkMaker(train::Compute* gpu, store::ParameterStore& store) {
  if (gpu == nullptr) return std::make_unique<links::HostLinkMaker>(store);
  return gpu->MakeLinkMaker(store);
}

// Threads that are started during its life run on one processor of those that this process may use:
// the first or the second.
class OwnProcessor {
 public:
  explicit OwnProcessor(bool first) {
    GRAPEVINE_CHECK(sched_getaffinity(0, sizeof allowed_, &allowed_) == 0);
    cpu_set_t own;
    CPU_ZERO(&own);
    int left = first || CPU_COUNT(&allowed_) == 1 ? 0 : 1, processor = 0;
    while (!CPU_ISSET(processor, &allowed_) || left-- > 0) ++processor;
    CPU_SET(processor, &own);
    GRAPEVINE_CHECK(sched_setaffinity(0, sizeof own, &own) == 0);
  }
  ~OwnProcessor() { sched_setaffinity(0, sizeof allowed_, &allowed_); }
  OwnProcessor(const OwnProcessor&) = delete;
  OwnProcessor& operator=(const OwnProcessor&) = delete;

 private:
  cpu_set_t allowed_;
};

gossip::MemberId Id(bool active) { return active ? 1 : 2; }

// What this process shows in encrypted exchanges; the first one makes both.
std::shared_ptr<const TlsIdentity> Identify(bool first, OtherProcess& other) {
  if (first) {
    const transport::TestAuthority authority;
    const auto theirs = authority.Member(Id(false), "bench");
    Certified text;
    theirs->key.copy(text.key, sizeof text.key - 1);
    theirs->certificate.copy(text.certificate, sizeof text.certificate - 1);
    theirs->trusted.copy(text.trusted, sizeof text.trusted - 1);
    other.Tell(text);
    return authority.Member(Id(true), "bench");
  }
  const auto text = other.Hear<Certified>();
  return std::make_shared<const TlsIdentity>(
      TlsIdentity{.key = text.key, .certificate = text.certificate, .trusted = text.trusted});
}

// Whole numbers, so that averages are exact and differ between elements, members and rounds.
float Value(int64_t element, bool active, int round) {
  return static_cast<float>(active ? 2 * (element % 100'003) + round
                                   : 6 * (element % 50'021) + 4 * round);
}

struct Choices {
  int rounds = 12;
  std::string device = "CPU";
  std::string transport = "TCP";
  std::string encoding = "Float32";
  std::string model = "all";  // or one of kCases
  bool paced = false;
};

api::Transport TransportOf(const Choices& choices) {
  if (choices.transport == "GRPC") return api::Transport::kGrpc;
  if (choices.transport == "NCCL") return api::Transport::kNccl;
  return api::Transport::kAuto;
}

api::Encoding EncodingOf(const Choices& choices) {
  return choices.encoding == "Delta4" ? api::Encoding::kDelta4 : api::Encoding::kFloat32;
}

// One end of the exchange: the production store, engine, driver and transport.
class Member {
 public:
  // In clear without an identity.
  Member(train::Compute* gpu, size_t elements, bool active, const Choices& choices,
         const std::shared_ptr<const TlsIdentity>& identity, OtherProcess& other)
      : active_(active),
        transport_(*transport::GrpcTransport::Create(Options(identity))),
        apart_(*transport_),
        watched_(choices.transport == "Auto" ? static_cast<transport::Transport&>(*transport_)
                                             : apart_),
        store_(MakeStore(gpu, elements)),
        link_maker_(MakeLinkMaker(gpu, *store_)),
        driver_({.policy = {.encoding = EncodingOf(choices), .transport = TransportOf(choices)},
                 // Otherwise the first exchange ends after half a second, to measure the link.
                 .least_timeout = kPatience},
                watched_, *store_, *link_maker_, clock_) {
    Address mine, theirs;
    transport_->address().copy(mine.text, sizeof mine.text - 1);
    other.Tell(mine);
    theirs = other.Hear<Address>();
    driver_.SetIdentity(
        {.job_uid = "bench", .member = Id(active_), .layout_hash = store_->elements()});
    driver_.SetView({.epoch = 1,
                     .side = active_ ? api::Side::kActive : api::Side::kPassive,
                     .neighbours = {{.member = Id(!active_), .address = theirs.text}}});
    // Two hosts share no processor. Left to itself, Linux often puts both ends of a connection on
    // one and leaves the other idle.
    std::optional<OwnProcessor> own;
    if (choices.transport != "Auto") own.emplace(active);
    driver_.Start();
  }
  ~Member() { driver_.Stop(Now()); }

  void Load(int round) {
    std::vector<float> values;
    for (uint32_t chunk = 0; chunk < store_->chunks(); ++chunk) {
      values.resize(store_->ChunkElements(chunk));
      for (size_t i = 0; i < values.size(); ++i) {
        values[i] = Value(store_->ChunkOffset(chunk) + i, active_, round);
      }
      store_->LoadWeights(chunk, values);
    }
  }

  // Returns when the exchange was complete at this end.
  Time Exchange() {
    if (active_) driver_.NoteStep();
    const Time end = watched_.AwaitExchanges(++exchanges_, Now() + kPatience);
    GRAPEVINE_CHECK(end != Time::max());
    return end;
  }

  void Check(int round) {
    std::vector<float> values(store_->elements());
    store_->Read(values);
    for (size_t i = 0; i < values.size(); ++i) {
      GRAPEVINE_CHECK(values[i] == (Value(i, true, round) + Value(i, false, round)) / 2);
    }
  }

 private:
  static transport::GrpcOptions Options(const std::shared_ptr<const TlsIdentity>& identity) {
    if (identity == nullptr) return {};
    return {.identity = [identity] { return identity; }, .name_space = "ns"};
  }

  const bool active_;
  RealClock clock_;
  std::unique_ptr<transport::GrpcTransport> transport_;
  transport::ApartTransport apart_;
  WatchedTransport watched_;
  const std::unique_ptr<store::ParameterStore> store_;
  const std::unique_ptr<links::LinkMaker> link_maker_;
  gossip::Driver driver_;
  int exchanges_ = 0;
};

struct Lap {
  Time end;
  double cpu_seconds;
};

template <typename Work>
Lap Measure(Work work) {
  const double before = CpuSeconds();
  const Time end = work();
  return {.end = end, .cpu_seconds = CpuSeconds() - before};
}

std::unique_ptr<RawDuplex> Connect(size_t bytes, bool first, OtherProcess& other) {
  if (!first) {
    return std::make_unique<RawDuplex>(ConnectToLoopback(other.Hear<int>()), bytes, std::byte{2});
  }
  int port = 0;
  const int listener = ListenOnLoopback(port);
  other.Tell(port);
  auto raw = std::make_unique<RawDuplex>(AcceptOne(listener), bytes, std::byte{1});
  close(listener);
  return raw;
}

struct Figures {
  std::vector<double> ms;
  std::vector<double> cpu_seconds;
};

// Both processes at the same work, from the first one's start to the later one's end. `told`: the
// other one begins when it is told so; else its gossip thread begins, and its main thread, which
// has no part in the work, must not take a processor just then.
template <typename Work>
void Together(bool first, OtherProcess& other, Figures* figures, bool told, Work work) {
  if (!first) {
    other.Tell('r');
    if (told) other.Hear<char>();
    other.Tell(Measure(work));
    return;
  }
  other.Hear<char>();
  std::this_thread::sleep_for(1ms);  // lets the other one fall asleep in its wait
  const Time start = Now();
  if (told) other.Tell('g');
  const Lap mine = Measure(work);
  const Lap theirs = other.Hear<Lap>();
  if (figures == nullptr) return;
  figures->ms.push_back(1e3 * ToSeconds(std::max(mine.end, theirs.end) - start));
  figures->cpu_seconds.push_back(mine.cpu_seconds + theirs.cpu_seconds);
}

double Median(std::vector<double> values) {
  std::nth_element(values.begin(), values.begin() + values.size() / 2, values.end());
  return values[values.size() / 2];
}

void RunCase(const Case& c, const Choices& choices, bool first, train::Compute* gpu,
             OtherProcess& other) {
  const size_t bytes = c.elements * sizeof(float);
  const auto raw = Connect(bytes, first, other);
  Member member(gpu, c.elements, first, choices, nullptr, other);
  Member encrypted(gpu, c.elements, first, choices, Identify(first, other), other);
  Figures tcp, exchange, tls;
  for (int round = -kWarmUps; round < choices.rounds * c.rounds_factor; ++round) {
    // The first exchange begins to link the two.
    if (round == 1 - kWarmUps) {
      std::this_thread::sleep_for(choices.transport == "NCCL" ? Duration(5s) : 500ms);
    }
    if (first && choices.paced && round >= 0) {
      std::cin.ignore(std::numeric_limits<std::streamsize>::max(), '\n');
      if (!std::cin) std::_Exit(0);  // the other end goes too
    }
    member.Load(round);
    encrypted.Load(round);
    Together(first, other, round < 0 ? nullptr : &tcp, /*told=*/true, [&] {
      raw->Run();
      return Now();
    });
    Together(first, other, round < 0 ? nullptr : &exchange, /*told=*/false,
             [&] { return member.Exchange(); });
    Together(first, other, round < 0 ? nullptr : &tls, /*told=*/false,
             [&] { return encrypted.Exchange(); });
    if (EncodingOf(choices) == api::Encoding::kFloat32) {  // the only exact one
      member.Check(round);
      encrypted.Check(round);
    }
    if (first && choices.paced && round >= 0) {
      fmt::print("{} {} {}\n", exchange.ms.back(), tcp.ms.back(), tls.ms.back());
      std::fflush(stdout);
    }
    GRAPEVINE_CHECK(std::ranges::count(raw->received(), std::byte(first ? 2 : 1)) ==
                    static_cast<ptrdiff_t>(bytes));
  }
  if (first && !choices.paced) {
    const double gigabytes = 2e-9 * static_cast<double>(bytes);  // one model each way
    const double ratio = Median(exchange.ms) / Median(tcp.ms);
    fmt::print(
        "{}: exchange {:.3f} ms, raw TCP {:.3f} ms, ratio {:.3f}; "
        "encrypted {:.3f} ms, {:.3f} of that in clear; "
        "CPU s/GB: exchange {:.2f}, encrypted {:.2f}, raw TCP {:.2f}; medians of {}\n",
        c.name, Median(exchange.ms), Median(tcp.ms), ratio, Median(tls.ms),
        Median(tls.ms) / Median(exchange.ms), Median(exchange.cpu_seconds) / gigabytes,
        Median(tls.cpu_seconds) / gigabytes, Median(tcp.cpu_seconds) / gigabytes,
        exchange.ms.size());
    std::fflush(stdout);
  }
  // Neither end goes away before the other has finished its checks.
  other.Tell('e');
  other.Hear<char>();
}

int RunBoth(const Choices& choices, int socket, bool first) {
  OtherProcess other(socket);
  const Gpu gpu = OpenDevice(choices.device);
  for (const Case& c : kCases) {
    if (choices.model == "all" || choices.model == c.name) {
      RunCase(c, choices, first, gpu.get(), other);
    }
  }
  return 0;
}

int StartOther(const Choices& choices, int& socket) {
  int ends[2];
  GRAPEVINE_CHECK(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) == 0);
  GRAPEVINE_CHECK(fcntl(ends[1], F_SETFD, 0) == 0);
  socket = ends[0];
  std::string self = "/proc/self/exe", rounds = fmt::format("--rounds={}", choices.rounds),
              device = "--device=" + choices.device, transport = "--transport=" + choices.transport,
              model = "--model=" + choices.model, encoding = "--encoding=" + choices.encoding,
              second = fmt::format("--second={}", ends[1]);
  char* arguments[] = {self.data(),  rounds.data(),   device.data(), transport.data(),
                       model.data(), encoding.data(), second.data(), nullptr};
  pid_t child = 0;
  GRAPEVINE_CHECK(posix_spawn(&child, self.c_str(), nullptr, nullptr, arguments, environ) == 0);
  close(ends[1]);
  return child;
}

int Main(int argc, char** argv) {
  CLI::App app("Pairwise exchange against raw TCP, two processes on loopback");
  Choices choices;
  int second = -1;
  app.add_option("--rounds", choices.rounds,
                 "Measured rounds of the 100 MiB case; the 1 MiB case has ten times as many")
      ->check(CLI::Range(1, 1000));
  app.add_option("--device", choices.device, "Where the models lie")
      ->check(CLI::IsMember({"CPU", "GPU"}));
  app.add_option("--transport", choices.transport,
                 "As in a job's exchange.transport, or TCP: Auto between two hosts")
      ->check(CLI::IsMember({"TCP", "Auto", "GRPC", "NCCL"}));
  app.add_option("--encoding", choices.encoding, "As in a job's exchange.encoding")
      ->check(CLI::IsMember({"Float32", "Delta4"}));
  app.add_option("--second", second, "Set by the first process: the socket to it")->group("");
  app.add_option("--model", choices.model, "Of this size alone")
      ->check(CLI::IsMember({"all", kCases[0].name, kCases[1].name}));
  app.add_flag(
      "--paced", choices.paced,
      "Await a line of input before each round and print its milliseconds after it: of the "
      "exchange, of raw TCP, of the encrypted exchange");
  CLI11_PARSE(app, argc, argv);
  if (second >= 0) {
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    setenv("NCCL_HOSTID", "second", 1);  // NCCL refuses two processes of one host on one GPU
    return RunBoth(choices, second, /*first=*/false);
  }
  int socket = -1;
  const pid_t child = StartOther(choices, socket);
  RunBoth(choices, socket, /*first=*/true);
  int status = 0;
  GRAPEVINE_CHECK(waitpid(child, &status, 0) == child);
  return status == 0 ? 0 : 1;
}

}  // namespace
}  // namespace grapevine::bench

int main(int argc, char** argv) { return grapevine::bench::Main(argc, argv); }
