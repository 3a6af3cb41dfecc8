#include "cli/nodes/joined_run.h"

#include <malloc.h>

#include <atomic>

#include "api/identity.h"
#include "base/certificate.h"
#include "cli/nodes/credentials_folder.h"
#include "cli/nodes/run_service.h"
#include "cli/run/local_operator.h"
#include "fmt/format.h"
#include "gmock/gmock.h"
#include "tests/short_tests.h"
#include "tests/temporary_folder.h"

namespace grapevine::nodes {
namespace {

// A server that greets as the test says.
class JoinRunTest : public ::testing::Test {
 protected:
  JoinRunTest() {
    greeting_.set_authority(authority_.certificate);
    greeting_.set_release(GRAPEVINE_VERSION);
    greeting_.set_unix_seconds(now_.time_since_epoch() / 1s);
  }

  // `signer` is the authority of the server's certificate.
  std::string Refusal(const KeyAndCertificate& signer, const std::string& token) {
    const KeyAndCertificate pair = MakeServer(signer, api::kTopologyName, day_).value();
    auto identity = std::make_shared<const TlsIdentity>(TlsIdentity{pair.key, pair.certificate});
    coordinator::Coordinator coordinator(clock_, [](const coordinator::JobKey&) {});
    const auto server = grpc_service::TopologyServer::Start(
        coordinator, {.identity = [&] { return identity; },
                      .extra_service = MakeRunService(
                          {.token = "another",
                           .greet = [this] { return greeting_; },
                           .on_wrong_token = [this](const std::string&) { ++tokens_seen_; }})});
    const auto joined = JoinRun({fmt::format("127.0.0.1:{}", (*server)->port()), token}, {});
    return std::string(joined.status().message());
  }
  std::string Refusal() { return Refusal(authority_, token_); }

  const RealClock clock_;
  const api::WallTime now_ = std::chrono::system_clock::now();
  const Validity day_{now_ - 3600s, now_ + 86400s};
  const KeyAndCertificate authority_ = MakeAuthority(day_).value();
  const std::string token_ = MakeToken(authority_.certificate);
  machine::v1::Greeting greeting_;
  std::atomic<int> tokens_seen_ = 0;
};

TEST_F(JoinRunTest, AWrongSecretIsNamed) {
  EXPECT_THAT(Refusal(), ::testing::StartsWith("the token is wrong for the head at 127.0.0.1:"));
  EXPECT_EQ(tokens_seen_, 1);
}

TEST_F(JoinRunTest, NoOtherServerGetsTheToken) {
  EXPECT_THAT(Refusal(authority_, MakeToken("another")),
              ::testing::StartsWith("the token is wrong"));
  EXPECT_THAT(Refusal(MakeAuthority(day_).value(), token_),
              ::testing::StartsWith("no head answers"));
  EXPECT_EQ(tokens_seen_, 0);
}

TEST_F(JoinRunTest, AnotherReleaseIsNamed) {
  greeting_.set_release("0.0.1");
  EXPECT_THAT(Refusal(),
              ::testing::StartsWith(
                  "this node must have the same release as the head, grapevine 0.0.1, got"));
}

TEST_F(JoinRunTest, AClockThatIsOffIsNamed) {
  greeting_.set_unix_seconds(greeting_.unix_seconds() + 3600);
  EXPECT_THAT(Refusal(), ::testing::ContainsRegex("clock is 3[0-9]+ s behind the head's"));
}

TEST(Listener, WrongTokensLeaveNothingBehind) {
  const TemporaryFolder folder;
  setenv("HOME", folder.path().c_str(), /*overwrite=*/1);
  files::JobFile file = files::LoadJobFile({.command = {"true"}}, "").value();
  file.object["metadata"]["uid"] = file.job.metadata.uid = "uid";
  const auto listener = Listener::Open({.listen = "127.0.0.1:0",
                                        .file = file,
                                        .folder = files::RunFolder(folder.path()),
                                        .own_workers = false})
                            .value();
  cli::LocalOperator local({.metrics_address = "127.0.0.1:0", .listener = listener.get()});
  ASSERT_TRUE(local.Start(file.object).ok());
  local.Tick({});
  const auto [address, token] =
      CredentialsFolder::OfThisUser().FindByKey(WorkingFolder()).at(0).credentials;
  const std::string authority = RunClient::Greet(address, 60s)->authority();
  const auto knock = [&, address = address](int connections) {
    for (int i = 0; i < connections; ++i) {
      const RunClient client(address, authority, MakeToken(authority));
      for (int j = 0; j < 10; ++j)
        ASSERT_TRUE(absl::IsUnauthenticated(client.Describe(60s).status()));
    }
  };
  knock(20);
  const size_t before = mallinfo2().uordblks;
  knock(ShortTests() ? 20 : 1000);
  EXPECT_LT(mallinfo2().uordblks, before + (2 << 20));
  EXPECT_THAT(local.Tick({}),
              ::testing::Contains(::testing::Field(&output::Message::plain,
                                                   "127.0.0.1 is refused: its token is wrong")));
  EXPECT_TRUE(RunClient(address, authority, token).Describe(60s).ok());
  local.Stop(files::JobResult::kStopped);
}

}  // namespace
}  // namespace grapevine::nodes
