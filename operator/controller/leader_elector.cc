#include "operator/controller/leader_elector.h"

#include <utility>

#include "api/object_meta.h"
#include "base/check.h"
#include "base/log.h"
#include "fmt/format.h"

namespace grapevine::controller {
namespace {

using nlohmann::json;

const Resource kLeases{"coordination.k8s.io", "v1", "leases"};
// If a leader has not noticed for this long that its lease has expired, it counts as hung.
constexpr Duration kHung = 20s;

}  // namespace

LeaderElector::LeaderElector(ApiClient* client, const Clock* clock, LeaderElectorOptions options)
    : client_(client), clock_(clock), options_(std::move(options)), state_(options_.leader) {}

LeaderElector::~LeaderElector() { Stop(); }

void LeaderElector::Start() {
  GRAPEVINE_CHECK(!thread_.joinable());
  thread_ = std::thread([this] { Run(); });
}

void LeaderElector::Stop() {
  {
    MutexLock lock(mutex_);
    stopped_ = true;
    changed_.NotifyAll();
  }
  if (thread_.joinable()) thread_.join();
}

bool LeaderElector::leading() const {
  MutexLock lock(mutex_);
  return leading_ && !OverdueLocked();
}

bool LeaderElector::lost() const {
  MutexLock lock(mutex_);
  return lost_ || (leading_ && OverdueLocked());
}

// This goes by the clock, because the thread may be waiting for an answer that never comes.
bool LeaderElector::OverdueLocked() const {
  return clock_->Now() - renewed_at_ >= options_.leader.renew_deadline;
}

std::string LeaderElector::holder() const {
  MutexLock lock(mutex_);
  return holder_;
}

absl::Status LeaderElector::Health() const {
  MutexLock lock(mutex_);
  if (!leading_ || clock_->Now() - renewed_at_ < options_.leader.length + kHung) {
    return absl::OkStatus();
  }
  return absl::UnavailableError("the lease has expired, but its leader has not noticed");
}

void LeaderElector::Run() {
  using Step = LeaderState::Step;
  while (true) {
    {
      MutexLock lock(mutex_);
      if (stopped_) break;
    }
    const LeaderState::Next next = state_.NextStep(clock_->Now());
    switch (next.step) {
      case Step::kWait:
        Wait(next.until);
        break;
      case Step::kRead:
        Read();
        break;
      case Step::kCreate:
      case Step::kTake:
      case Step::kRenew:
        Write(next.step);
        break;
      case Step::kLost: {
        LogError("{} is no longer the leader: it could not renew the lease {}/{}, or lost it",
                 options_.leader.identity, options_.name_space, options_.name);
        MutexLock lock(mutex_);
        leading_ = false;
        lost_ = true;
        return;
      }
    }
  }
  if (state_.leading()) Release();
}

void LeaderElector::Read() {
  auto lease = client_->Get(kLeases, options_.name_space, options_.name);
  const Time now = clock_->Now();
  if (!lease.ok() && !absl::IsNotFound(lease.status())) {
    Warn(fmt::format("cannot be read: {}", std::string(lease.status().message())), read_trouble_);
    return state_.OnFailed(now);
  }
  read_trouble_.clear();
  if (!lease.ok()) return state_.OnRead(std::nullopt, now);
  const LeaseRecord record = ReadLease(*lease);
  state_.OnRead(record, now);
  last_ = *std::move(lease);
  MutexLock lock(mutex_);
  holder_ = record.holder;
}

void LeaderElector::Write(LeaderState::Step step) {
  const LeaseRecord ours = state_.Ours();
  const Time began = clock_->Now();
  if (step != LeaderState::Step::kRenew) acquired_at_ = api::FormatMicroTime(options_.wall());
  auto written = Put(ours, step == LeaderState::Step::kCreate);
  if (!written.ok()) {
    const absl::Status& status = written.status();
    // If the lease cannot even be created, its namespace does not exist.
    const bool gone = absl::IsNotFound(status) && step != LeaderState::Step::kCreate;
    if (absl::IsAborted(status) || absl::IsAlreadyExists(status) || gone) {
      state_.OnConflict();
    } else {
      Warn(fmt::format("cannot be written: {}", std::string(status.message())), write_trouble_);
      state_.OnFailed(clock_->Now());
    }
    return;
  }
  state_.OnWritten(ReadLease(*written), began);
  last_ = *std::move(written);
  write_trouble_.clear();
  MutexLock lock(mutex_);
  renewed_at_ = began;
  if (leading_) return;
  LogInfo("{} is now the leader and holds the lease {}/{}", options_.leader.identity,
          options_.name_space, options_.name);
  leading_ = true;
}

absl::StatusOr<json> LeaderElector::Put(const LeaseRecord& record, bool create) {
  json lease = create ? json::object() : last_;
  lease["apiVersion"] = "coordination.k8s.io/v1";
  lease["kind"] = "Lease";
  lease["metadata"]["namespace"] = options_.name_space;
  lease["metadata"]["name"] = options_.name;
  json& spec = lease["spec"];
  spec["holderIdentity"] = record.holder;
  spec["leaseDurationSeconds"] = static_cast<int>(ToSeconds(record.length));
  spec["leaseTransitions"] = record.transitions;
  spec["acquireTime"] = acquired_at_;
  spec["renewTime"] = api::FormatMicroTime(options_.wall());
  return create ? client_->Create(kLeases, lease) : client_->Update(kLeases, lease);
}

void LeaderElector::Wait(Time until) {
  MutexLock lock(mutex_);
  while (!stopped_ && clock_->Now() < until) changed_.WaitUntil(mutex_, until);
}

void LeaderElector::Warn(std::string trouble, std::string& told) const {
  if (trouble == told) return;
  told = std::move(trouble);
  LogWarn("the lease {}/{} {}", options_.name_space, options_.name, told);
}

void LeaderElector::Release() {
  const absl::Status status = Put(state_.Released(), false).status();
  if (!status.ok()) {
    LogWarn("the lease {}/{} cannot be released: {}", options_.name_space, options_.name,
            std::string(status.message()));
  }
  MutexLock lock(mutex_);
  leading_ = false;
}

}  // namespace grapevine::controller
