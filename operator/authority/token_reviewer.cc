#include "operator/authority/token_reviewer.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "fmt/format.h"

namespace grapevine::authority {
namespace {

const controller::Resource kTokenReviews = {"authentication.k8s.io", "v1", "tokenreviews",
                                            /*cluster_wide=*/true};

}  // namespace

TokenReviewer::TokenReviewer(controller::ApiClient* client, const Clock* clock,
                             std::string audience)
    : client_(client), clock_(clock), audience_(std::move(audience)) {
  for (int i = 0; i < kThreads; ++i) threads_.emplace_back([this] { Run(); });
}

TokenReviewer::~TokenReviewer() {
  std::map<std::string, std::deque<Request>> waiting;
  {
    MutexLock lock(mutex_);
    ending_ = true;
    waiting.swap(waiting_);
    changed_.NotifyAll();
  }
  for (const auto& [name_space, requests] : waiting) {
    for (const Request& request : requests) {
      request.done(absl::UnavailableError("the operator is shutting down"));
    }
  }
  for (std::thread& thread : threads_) thread.join();
}

void TokenReviewer::Review(std::string token, PodClaim claim,
                           std::function<void(const absl::Status&)> done) {
  if (token.empty()) return done(absl::UnauthenticatedError("it sent no token"));
  if (token.size() > kMaxTokenBytes) {
    return done(absl::PermissionDeniedError(
        fmt::format("its token must have at most {} bytes, got {}", kMaxTokenBytes, token.size())));
  }
  Request request{std::move(token), std::move(claim), std::move(done),
                  clock_->Now() + kQueueTimeout};
  std::optional<Request> rejected;
  {
    MutexLock lock(mutex_);
    if (ending_ || !QueueLocked(request, rejected)) rejected = std::move(request);
    changed_.NotifyOne();
  }
  if (!rejected) return;
  rejected->done(absl::UnavailableError("too many token reviews are pending"));
}

bool TokenReviewer::QueueLocked(Request& request, std::optional<Request>& rejected) {
  std::deque<Request>& own = waiting_[request.claim.name_space];
  if (count_ >= kMaxWaiting) {
    std::deque<Request>& most = std::ranges::max_element(waiting_, {}, [](const auto& each) {
                                  return each.second.size();
                                })->second;
    if (most.size() <= own.size() + 1) {
      if (own.empty()) waiting_.erase(request.claim.name_space);
      return false;
    }
    rejected = std::move(most.back());
    most.pop_back();
    --count_;
  }
  own.push_back(std::move(request));
  ++count_;
  return true;
}

TokenReviewer::Request TokenReviewer::NextLocked() {
  auto queue = waiting_.upper_bound(last_served_);
  if (queue == waiting_.end()) queue = waiting_.begin();
  last_served_ = queue->first;
  Request next = std::move(queue->second.front());
  queue->second.pop_front();
  if (queue->second.empty()) waiting_.erase(queue);
  --count_;
  return next;
}

void TokenReviewer::Run() {
  while (true) {
    Request request;
    {
      MutexLock lock(mutex_);
      while (count_ == 0 && !ending_) changed_.Wait(mutex_);
      if (ending_) return;
      request = NextLocked();
    }
    request.done(Answer(request));
  }
}

absl::Status TokenReviewer::Answer(const Request& request) {
  if (clock_->Now() > request.deadline) {
    return absl::UnavailableError("the API server took too long to check its token");
  }
  const absl::StatusOr<nlohmann::json> answer =
      client_->Create(kTokenReviews, TokenReviewOf(request.token, audience_));
  if (answer.ok()) return CheckTokenReview(*answer, audience_, request.claim);
  // The same if the operator has no permission to ask: that is not the worker's fault.
  LogWarn("cannot review the token of pod {}/{}: {}", request.claim.name_space, request.claim.pod,
          answer.status().ToString());
  return absl::UnavailableError("the API server could not check its token");
}

}  // namespace grapevine::authority
