#include "operator/authority/doorkeeper.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "fmt/format.h"

namespace grapevine::authority {
namespace {

const controller::Resource kTokenReviews = {"authentication.k8s.io", "v1", "tokenreviews",
                                            /*cluster_wide=*/true};

}  // namespace

Doorkeeper::Doorkeeper(controller::ApiClient* client, const Clock* clock, std::string audience)
    : client_(client), clock_(clock), audience_(std::move(audience)) {
  for (int i = 0; i < kThreads; ++i) threads_.emplace_back([this] { Run(); });
}

Doorkeeper::~Doorkeeper() {
  std::map<std::string, std::deque<Question>> waiting;
  {
    MutexLock lock(mutex_);
    ending_ = true;
    waiting.swap(waiting_);
    changed_.NotifyAll();
  }
  for (const auto& [name_space, questions] : waiting) {
    for (const Question& question : questions) {
      question.done(absl::UnavailableError("the operator is ending"));
    }
  }
  for (std::thread& thread : threads_) thread.join();
}

void Doorkeeper::Ask(std::string token, PodClaim claim,
                     std::function<void(const absl::Status&)> done) {
  if (token.empty()) return done(absl::UnauthenticatedError("it sent no token"));
  if (token.size() > kMaxTokenBytes) {
    return done(absl::PermissionDeniedError(
        fmt::format("its token has {} bytes, allowed are {}", token.size(), kMaxTokenBytes)));
  }
  Question question{std::move(token), std::move(claim), std::move(done), clock_->Now() + kPatience};
  std::optional<Question> sent_away;
  {
    MutexLock lock(mutex_);
    if (ending_ || !QueueLocked(question, sent_away)) sent_away = std::move(question);
    changed_.NotifyOne();
  }
  if (!sent_away) return;
  sent_away->done(absl::UnavailableError("too many workers wait for their tokens to be checked"));
}

bool Doorkeeper::QueueLocked(Question& question, std::optional<Question>& sent_away) {
  std::deque<Question>& own = waiting_[question.claim.name_space];
  if (count_ >= kMaxWaiting) {
    std::deque<Question>& most = std::ranges::max_element(waiting_, {}, [](const auto& each) {
                                   return each.second.size();
                                 })->second;
    if (most.size() <= own.size() + 1) {
      if (own.empty()) waiting_.erase(question.claim.name_space);
      return false;
    }
    sent_away = std::move(most.back());
    most.pop_back();
    --count_;
  }
  own.push_back(std::move(question));
  ++count_;
  return true;
}

Doorkeeper::Question Doorkeeper::NextLocked() {
  auto turn = waiting_.upper_bound(last_turn_);
  if (turn == waiting_.end()) turn = waiting_.begin();
  last_turn_ = turn->first;
  Question next = std::move(turn->second.front());
  turn->second.pop_front();
  if (turn->second.empty()) waiting_.erase(turn);
  --count_;
  return next;
}

void Doorkeeper::Run() {
  while (true) {
    Question question;
    {
      MutexLock lock(mutex_);
      while (count_ == 0 && !ending_) changed_.Wait(mutex_);
      if (ending_) return;
      question = NextLocked();
    }
    question.done(Answer(question));
  }
}

absl::Status Doorkeeper::Answer(const Question& question) {
  if (clock_->Now() > question.ask_by) {
    return absl::UnavailableError("the API server took too long to check its token");
  }
  const absl::StatusOr<nlohmann::json> answer =
      client_->Create(kTokenReviews, TokenReviewOf(question.token, audience_));
  if (answer.ok()) return CheckTokenReview(*answer, audience_, question.claim);
  // The same if the operator has no permission to ask: that is not the worker's fault.
  LogWarn("cannot review the token of pod {}/{}: {}", question.claim.name_space, question.claim.pod,
          answer.status().ToString());
  return absl::UnavailableError("the API server could not check its token");
}

}  // namespace grapevine::authority
