#include "worker/assembly/member_credentials.h"

#include <unistd.h>

#include <filesystem>
#include <fstream>

#include "base/certificate.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace grapevine::worker {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

class CredentialsTest : public ::testing::Test {
 protected:
  CredentialsTest()
      : file_(std::filesystem::temp_directory_path() /
              ("token-" + std::to_string(getpid()) + "-" +
               ::testing::UnitTest::GetInstance()->current_test_info()->name())) {
    Write("first\n");
    auto made = MemberCredentials::Make(file_, "whom");
    EXPECT_TRUE(made.ok()) << made.status();
    credentials_ = *std::move(made);
  }
  ~CredentialsTest() override { std::filesystem::remove(file_); }

  void Write(const std::string& token) const { std::ofstream(file_) << token; }
  topology::v1::Certificate Signed(const topology::v1::Proof& proof) const {
    topology::v1::Certificate certificate;
    certificate.set_certificate(*SignRequest(authority_, proof.request(), "spiffe://x", kDay));
    certificate.set_trusted(authority_.certificate);
    return certificate;
  }

  const Validity kDay{.from = std::chrono::system_clock::now(),
                      .until = std::chrono::system_clock::now() + std::chrono::hours(24)};
  const KeyAndCertificate authority_ = *MakeAuthority(kDay);
  const std::string file_;
  std::unique_ptr<MemberCredentials> credentials_;
};

TEST_F(CredentialsTest, ShowsSomethingBeforeThereIsACertificate) {
  const auto first = credentials_->identity();
  EXPECT_TRUE(CheckPair({.key = first->key, .certificate = first->certificate}).ok());
  EXPECT_EQ(first->trusted, "whom");
  EXPECT_EQ(credentials_->identity(), first);
}

TEST_F(CredentialsTest, ReadsTheTokenAnewAndMakesANewKeyEachTime) {
  const auto first = credentials_->Prove();
  ASSERT_TRUE(first.ok()) << first.status();
  EXPECT_EQ(first->token(), "first");
  EXPECT_TRUE(CheckRequest(first->request()).ok());
  Write("second");
  const auto second = credentials_->Prove();
  ASSERT_TRUE(second.ok());
  EXPECT_EQ(second->token(), "second");
  EXPECT_NE(second->request(), first->request());
}

TEST_F(CredentialsTest, TakesTheCertificateOfItsLastProof) {
  const auto proof = credentials_->Prove();
  ASSERT_TRUE(proof.ok());
  const topology::v1::Certificate certificate = Signed(*proof);
  ASSERT_TRUE(credentials_->Take(certificate).ok());
  const auto shown = credentials_->identity();
  EXPECT_EQ(shown->certificate, certificate.certificate());
  EXPECT_EQ(shown->trusted, authority_.certificate);
  EXPECT_TRUE(CheckPair({.key = shown->key, .certificate = shown->certificate}).ok());

  ASSERT_TRUE(credentials_->Prove().ok());
  EXPECT_EQ(credentials_->identity(), shown);  // until the next one comes
  EXPECT_EQ(credentials_->Take(certificate).code(), absl::StatusCode::kFailedPrecondition);
  EXPECT_EQ(credentials_->identity(), shown);
}

TEST_F(CredentialsTest, ATokenThatIsNotThereIsSaidSoAndNeverShown) {
  Write("");
  EXPECT_THAT(std::string(credentials_->Prove().status().message()), HasSubstr("GRAPEVINE_TOKEN"));
  Write(std::string(20'000, 't'));
  const absl::Status status = credentials_->Prove().status();
  EXPECT_THAT(std::string(status.message()), HasSubstr("(too long)"));
  EXPECT_THAT(std::string(status.message()), Not(HasSubstr("ttt")));
  std::filesystem::remove(file_);
  EXPECT_THAT(std::string(credentials_->Prove().status().message()),
              HasSubstr("No such file or directory"));
}

TEST_F(CredentialsTest, KeepsItsTokenWhileTheFileCannotBeRead) {
  Write("first");
  ASSERT_TRUE(credentials_->Prove().ok());
  std::filesystem::remove(file_);
  EXPECT_EQ(credentials_->Prove().value().token(), "first");
}

}  // namespace
}  // namespace grapevine::worker
