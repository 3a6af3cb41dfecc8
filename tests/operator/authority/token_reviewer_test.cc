#include "operator/authority/token_reviewer.h"

#include <future>
#include <memory>

#include "cli/local/api_server.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/manual_clock.h"
#include "tests/operator/authority/reviewed_pod.h"

namespace grapevine::authority {
namespace {

using ::testing::HasSubstr;

class TokenReviewerTest : public ::testing::Test {
 protected:
  std::future<absl::Status> Review(TokenReviewer& keeper, const std::string& token = "t",
                                   const PodClaim& claim = kClaim) {
    auto verdict = std::make_shared<std::promise<absl::Status>>();
    keeper.Review(token, claim,
                  [verdict](const absl::Status& status) { verdict->set_value(status); });
    return verdict->get_future();
  }

  local::ApiServer server_;
  Reviewer client_{server_};
  ManualClock clock_;
};

TEST_F(TokenReviewerTest, AsksForEachOneEachTime) {
  TokenReviewer keeper(&client_, &clock_, kAudience);
  EXPECT_TRUE(Review(keeper).get().ok());
  EXPECT_TRUE(Review(keeper).get().ok());
  EXPECT_EQ(client_.asked, 2);
}

TEST_F(TokenReviewerTest, WhoIsSomebodyElseIsDeniedAndWhoIsNobodyMayComeAgain) {
  TokenReviewer keeper(&client_, &clock_, kAudience);
  client_.review->at("status")["user"]["username"] = "system:serviceaccount:theirs:default";
  EXPECT_TRUE(absl::IsPermissionDenied(Review(keeper).get()));
  client_.review->at("status")["authenticated"] = false;
  EXPECT_TRUE(absl::IsUnauthenticated(Review(keeper).get()));
}

TEST_F(TokenReviewerTest, NoServerIsAskedAboutNoToken) {
  TokenReviewer keeper(&client_, &clock_, kAudience);
  EXPECT_TRUE(absl::IsUnauthenticated(Review(keeper, "").get()));
  const absl::Status status =
      Review(keeper, std::string(TokenReviewer::kMaxTokenBytes + 1, 't')).get();
  EXPECT_TRUE(absl::IsPermissionDenied(status));
  EXPECT_THAT(std::string(status.message()), HasSubstr("must have at most 16384 bytes"));
  EXPECT_EQ(client_.asked, 0);
}

TEST_F(TokenReviewerTest, AServerThatDoesNotSayDeniesNobody) {
  for (const absl::Status& trouble :
       {absl::UnavailableError("away"), absl::PermissionDeniedError("tokenreviews is forbidden"),
        absl::InvalidArgumentError("422")}) {
    client_.review = trouble;
    TokenReviewer keeper(&client_, &clock_, kAudience);
    const absl::Status status = Review(keeper).get();
    EXPECT_TRUE(absl::IsUnavailable(status)) << status;
    EXPECT_THAT(std::string(status.message()), testing::Not(HasSubstr("forbidden")));
  }
}

TEST_F(TokenReviewerTest, WhoHasWaitedTooLongIsSentAwayUnasked) {
  std::promise<void> open;
  client_.gate = open.get_future().share();
  TokenReviewer keeper(&client_, &clock_, kAudience);
  std::vector<std::future<absl::Status>> first;
  first.reserve(TokenReviewer::kThreads);
  for (int i = 0; i < TokenReviewer::kThreads; ++i) first.push_back(Review(keeper));
  while (client_.asked < TokenReviewer::kThreads) std::this_thread::yield();
  std::future<absl::Status> late = Review(keeper);
  clock_.Advance(TokenReviewer::kQueueTimeout + 1s);
  open.set_value();
  for (auto& each : first) EXPECT_TRUE(each.get().ok());
  EXPECT_TRUE(absl::IsUnavailable(late.get()));
  EXPECT_EQ(client_.asked, TokenReviewer::kThreads);
}

TEST_F(TokenReviewerTest, ManyOfOneNamespaceKeepNobodyOfAnotherOut) {
  std::promise<void> open;
  client_.gate = open.get_future().share();
  TokenReviewer keeper(&client_, &clock_, kAudience);
  std::vector<std::future<absl::Status>> many;
  many.reserve(TokenReviewer::kThreads);
  for (int i = 0; i < TokenReviewer::kThreads; ++i) many.push_back(Review(keeper));
  while (client_.asked < TokenReviewer::kThreads) std::this_thread::yield();
  for (size_t i = 0; i < TokenReviewer::kMaxWaiting; ++i) many.push_back(Review(keeper));
  std::future<absl::Status> other =
      Review(keeper, "t", {.name_space = "theirs", .pod = "p", .pod_uid = "u"});
  EXPECT_TRUE(absl::IsUnavailable(many.back().get()));  // it has given up its place
  open.set_value();
  EXPECT_TRUE(absl::IsPermissionDenied(other.get()));  // asked about; the reviewer knows "ml" alone
}

TEST_F(TokenReviewerTest, MoreThanItCanHoldAndWhoWaitsAtItsEndMayComeAgain) {
  std::promise<void> open;
  client_.gate = open.get_future().share();
  std::vector<std::future<absl::Status>> asked;
  std::jthread opener;
  {
    TokenReviewer keeper(&client_, &clock_, kAudience);
    for (int i = 0; i < TokenReviewer::kThreads; ++i) asked.push_back(Review(keeper));
    while (client_.asked < TokenReviewer::kThreads) std::this_thread::yield();
    for (size_t i = 0; i < TokenReviewer::kMaxWaiting; ++i) asked.push_back(Review(keeper));
    EXPECT_TRUE(absl::IsUnavailable(Review(keeper).get()));
    opener = std::jthread([&] {
      while (asked.back().wait_for(0s) != std::future_status::ready) std::this_thread::yield();
      open.set_value();
    });
  }
  EXPECT_TRUE(asked.front().get().ok());
  EXPECT_TRUE(absl::IsUnavailable(asked.back().get()));
}

}  // namespace
}  // namespace grapevine::authority
