// What a session does about certificates.

#include <limits>
#include <string>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/worker/control/session_fixture.h"

namespace grapevine::control {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

class ProvingTest : public SessionTest {
 protected:
  static proto::Certificate CertificateOf(const std::string& text, double renew_in_seconds) {
    proto::Certificate certificate;
    certificate.set_certificate(text);
    certificate.set_renew_in_seconds(renew_in_seconds);
    return certificate;
  }
  // Tokens of the messages that carry a proof, in their order.
  std::vector<std::string> Proofs() {
    std::vector<std::string> found;
    for (const auto& message : Sent()) {
      if (message.has_register_()) found.push_back(message.register_().proof().token());
      if (message.has_renew()) found.push_back(message.renew().proof().token());
    }
    return found;
  }

  SessionOptions Options() {
    SessionOptions options = options_;
    options.wall = [this] { return wall_; };
    options.prove = [this]() -> absl::StatusOr<proto::Proof> {
      if (!trouble_.ok()) return trouble_;
      proto::Proof proof;
      proof.set_token(std::to_string(++proofs_));
      return proof;
    };
    return options;
  }

  std::chrono::system_clock::time_point wall_ = std::chrono::system_clock::now();
  absl::Status trouble_;
  int proofs_ = 0;
  Session proving_{Options(), parts_,
                   [this](const proto::WorkerMessage& message) { sent_.push_back(message); }};
};

TEST_F(ProvingTest, RegistersWithAProofAndRenewsItsCertificateInTime) {
  proving_.OnConnected();
  EXPECT_THAT(Proofs(), ElementsAre("1"));
  proto::HubMessage assign = AssignMessage(7);
  *assign.mutable_assign()->mutable_certificate() = CertificateOf("first", 100);
  proving_.OnMessage(assign);
  EXPECT_THAT(parts_.Take(), ElementsAre("certificate first", "build u1 as 7"));
  proving_.Tick(now_);
  proving_.Tick(now_ + 99s);
  EXPECT_THAT(Proofs(), IsEmpty());
  proving_.Tick(now_ + 100s);
  proving_.Tick(now_ + 101s);
  EXPECT_THAT(Proofs(), ElementsAre("2"));
  // No answer comes.
  proving_.Tick(now_ + 100s + Session::kRenewAgain);
  EXPECT_THAT(Proofs(), ElementsAre("3"));
  proto::HubMessage renewed;
  *renewed.mutable_certificate() = CertificateOf("second", 100);
  proving_.OnMessage(renewed);
  EXPECT_THAT(parts_.Take(), ElementsAre("certificate second"));
  proving_.Tick(now_ + 200s);
  proving_.Tick(now_ + 299s);
  EXPECT_THAT(Proofs(), IsEmpty());
  proving_.Tick(now_ + 300s);
  EXPECT_THAT(Proofs(), ElementsAre("4"));
}

// While the machine is suspended the steady clock stands still, and certificates end all the same.
TEST_F(ProvingTest, RenewsItsCertificateAfterASuspension) {
  proving_.OnConnected();
  proto::HubMessage assign = AssignMessage(7);
  *assign.mutable_assign()->mutable_certificate() = CertificateOf("first", 12 * 3600);
  proving_.OnMessage(assign);
  proving_.Tick(now_);
  wall_ += std::chrono::hours(11);
  proving_.Tick(now_ + 1s);
  EXPECT_THAT(Proofs(), ElementsAre("1"));
  wall_ += std::chrono::hours(14);
  proving_.Tick(now_ + 2s);
  proving_.Tick(now_ + 3s);
  EXPECT_THAT(Proofs(), ElementsAre("2"));
  wall_ -= std::chrono::hours(25);  // set right by hand, say
  proving_.Tick(now_ + 2s + Session::kRenewAgain);
  EXPECT_THAT(Proofs(), ElementsAre("3"));
}

TEST_F(ProvingTest, ProvesItselfAnewOnEachStream) {
  proving_.OnConnected();
  proving_.OnDisconnected();
  proving_.OnConnected();
  EXPECT_THAT(Proofs(), ElementsAre("1", "2"));
}

TEST_F(ProvingTest, WithoutATokenItRegistersAndTheCoordinatorJudges) {
  trouble_ = absl::NotFoundError("no token");
  proving_.OnConnected();
  EXPECT_THAT(Proofs(), ElementsAre(""));
}

TEST_F(ProvingTest, ACertificateThatSaysNoTimeIsNotRenewed) {
  proving_.OnConnected();
  proto::HubMessage assign = AssignMessage(7);
  *assign.mutable_assign()->mutable_certificate() =
      CertificateOf("c", std::numeric_limits<double>::quiet_NaN());
  proving_.OnMessage(assign);
  Sent();
  for (int i = 0; i < 3; ++i) proving_.Tick(now_ + i * 1000s);
  EXPECT_THAT(Proofs(), IsEmpty());
}

}  // namespace
}  // namespace grapevine::control
