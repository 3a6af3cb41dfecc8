#include "operator/authority/admission.h"

#include <future>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "api/labels.h"
#include "base/certificate.h"
#include "cli/local/api_server.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/operator/authority/reviewed_pod.h"

namespace grapevine::authority {
namespace {

using nlohmann::json;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

constexpr char kJobUid[] = "uid-of-the-job";

json JobWith(const std::string& encryption) {
  return {{"metadata", {{"name", "digits"}, {"namespace", "ml"}, {"uid", kJobUid}}},
          {"spec", {{"exchange", {{"encryption", encryption}}}}}};
}

// The pod of kClaim, with these owners.
json PodWith(const json& owners) {
  return {{"apiVersion", "v1"},
          {"kind", "Pod"},
          {"metadata",
           {{"name", kClaim.pod},
            {"namespace", kClaim.name_space},
            {"uid", kClaim.pod_uid},
            {"labels", {{api::kJobNameLabel, "digits"}}},
            {"ownerReferences", owners}}}};
}
json PodOf(const std::string& owner) { return PodWith({{{"uid", owner}, {"controller", true}}}); }

class AdmissionTest : public ::testing::Test {
 protected:
  AdmissionTest() {
    EXPECT_TRUE(authority_.Load().ok());
    jobs_.Put(JobWith("MutualTLS"));
  }

  Verdict Ask(const std::string& request, const std::string& job = "digits") {
    topology::v1::Register registration;
    registration.set_namespace_(kClaim.name_space);
    registration.set_job(job);
    registration.set_pod(kClaim.pod);
    registration.set_pod_uid(kClaim.pod_uid);
    topology::v1::Proof proof;
    proof.set_token("t");
    proof.set_request(request);
    const auto verdict = std::make_shared<std::promise<Verdict>>();
    admission_.Judge(registration, proof,
                     [verdict](Verdict given) { verdict->set_value(std::move(given)); });
    return verdict->get_future().get();
  }

  const RealClock clock_;
  const std::string key_ = *MakeKey();
  const std::string request_ = *MakeRequest(key_);
  local::ApiServer server_;
  Reviewer client_{server_};
  Authority authority_{
      &server_, {.name_space = "system", .wall = [] { return std::chrono::system_clock::now(); }}};
  controller::ObjectStore jobs_;
  controller::ObjectStore pods_;
  std::vector<std::string> refusals_;
  Admission admission_{
      AdmissionParts{.client = &client_,
                     .clock = &clock_,
                     .authority = &authority_,
                     .jobs = &jobs_,
                     .pods = &pods_,
                     .on_refused = [this](const controller::Request&, const std::string& note) {
                       refusals_.push_back(note);
                     }}};
};

TEST_F(AdmissionTest, CertifiesTheJobsOwnPod) {
  pods_.Put(PodOf(kJobUid));
  const Verdict verdict = Ask(request_);
  ASSERT_TRUE(verdict.status.ok()) << verdict.status;
  EXPECT_EQ(verdict.job_uid, kJobUid);
  const auto certificate = verdict.certify(3);
  ASSERT_TRUE(certificate.ok()) << certificate.status();
  EXPECT_TRUE(CheckPair({.key = key_, .certificate = certificate->certificate()}).ok());
  EXPECT_EQ(certificate->trusted(), authority_.trusted());
}

TEST_F(AdmissionTest, AsksTheServerAboutAPodThatTheCacheLacks) {
  const controller::Resource jobs = {api::kGroup, "v1alpha1", "trainingjobs"};
  ASSERT_TRUE(server_.Create(jobs, JobWith("MutualTLS")).ok());
  ASSERT_TRUE(server_.Create({"", "v1", "pods"}, PodOf(kJobUid)).ok());
  EXPECT_TRUE(Ask(request_).status.ok());
}

TEST_F(AdmissionTest, RefusesThePodOfAnotherJob) {
  pods_.Put(PodOf("another"));
  EXPECT_TRUE(absl::IsPermissionDenied(Ask(request_).status));
  EXPECT_THAT(refusals_,
              ElementsAre("pod digits-0-0 is refused: it does not belong to job digits"));
}

TEST_F(AdmissionTest, RefusesABadCertificateRequest) {
  pods_.Put(PodOf(kJobUid));
  EXPECT_TRUE(absl::IsInvalidArgument(Ask("no request").status));
  EXPECT_THAT(refusals_, ElementsAre(HasSubstr("pod digits-0-0 is refused")));
}

TEST_F(AdmissionTest, LetsAPodTryAgainUntilTheJobHasAdoptedIt) {
  ASSERT_TRUE(server_.Create({"", "v1", "pods"}, PodWith(json::array())).ok());
  EXPECT_TRUE(absl::IsUnavailable(Ask(request_).status));
  EXPECT_THAT(refusals_, IsEmpty());
}

TEST_F(AdmissionTest, LetsAWorkerTryAgainWhileItsJobIsUnknown) {
  EXPECT_TRUE(absl::IsUnavailable(Ask(request_, "unknown").status));
  EXPECT_THAT(refusals_, IsEmpty());
}

TEST_F(AdmissionTest, ChecksNoTokenWithoutEncryption) {
  jobs_.Put(JobWith("None"));
  const Verdict verdict = Ask("");
  EXPECT_TRUE(verdict.status.ok());
  EXPECT_FALSE(verdict.certify);
  EXPECT_EQ(client_.asked, 0);
}

TEST_F(AdmissionTest, ChecksNoTokenOfARegistrationThatIsTooLong) {
  EXPECT_TRUE(absl::IsInvalidArgument(Ask(request_, std::string(254, 'j')).status));
  EXPECT_TRUE(absl::IsInvalidArgument(Ask(std::string(kMaxPemBytes + 1, 'r')).status));
  EXPECT_EQ(client_.asked, 0);
}

TEST_F(AdmissionTest, InARunTheTokenIsTheRunsAndThePodIsStillChecked) {
  Admission of_run({.client = &client_,
                    .clock = &clock_,
                    .authority = &authority_,
                    .jobs = &jobs_,
                    .pods = &pods_,
                    .run_token = "right",
                    .on_refused = [](const controller::Request&, const std::string&) {}});
  const nlohmann::json pod = PodOf(kJobUid);
  pods_.Put(pod);
  const auto judge = [&](const std::string& token, const std::string& uid) {
    topology::v1::Register registration;
    registration.set_namespace_(controller::KeyOf(pod).name_space);
    registration.set_job("digits");
    registration.set_pod("digits-0-0");
    registration.set_pod_uid(uid);
    topology::v1::Proof proof;
    proof.set_token(token);
    proof.set_request(request_);
    absl::Status status = absl::UnknownError("no verdict");
    of_run.Judge(registration, proof, [&](const Verdict& verdict) { status = verdict.status; });
    return status;
  };
  EXPECT_TRUE(judge("right", controller::UidOf(pod)).ok());
  EXPECT_TRUE(absl::IsPermissionDenied(judge("", controller::UidOf(pod))));
  EXPECT_TRUE(absl::IsPermissionDenied(judge("right", "a guess")));
  EXPECT_EQ(client_.asked, 0);
}

}  // namespace
}  // namespace grapevine::authority
