// Who may take part in a job whose exchanges are encrypted, against a real API server that makes
// the tokens and judges them.

#include <grpcpp/create_channel.h>
#include <grpcpp/grpcpp.h>

#include <fstream>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "absl/strings/escaping.h"
#include "api/identity.h"
#include "api/protocol.h"
#include "api/topology.grpc.pb.h"
#include "base/certificate.h"
#include "base/tls_link.h"
#include "fmt/format.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/operator/metrics/scrape.h"
#include "tests/programs/cluster_fixture.h"
#include "tests/programs/pod_token.h"
#include "worker/transport/grpc/grpc_transport.h"

namespace grapevine::programs {
namespace {

using nlohmann::json;
using ::testing::AllOf;
using ::testing::HasSubstr;
using topology::v1::HubMessage;
using topology::v1::WorkerMessage;

const controller::Resource kPods = {"", "v1", "pods"};
const controller::Resource kGraphs = {"grapevine.dev", "v1alpha1", "communicationgraphs"};

class SecurityTest : public ClusterTest {
 protected:
  void StartJob(int epochs, const char* encryption) {
    grapevine_ = StartOperator("operator");
    StartKubelet();
    AddJob("digits", epochs, encryption);
  }
  void AddJob(const std::string& name, int epochs, const char* encryption) {
    json job = Example("digits.yaml");
    job["metadata"]["name"] = name;
    job["spec"]["training"]["epochs"] = epochs;
    job["spec"]["exchange"]["encryption"] = encryption;
    job["spec"]["workers"]["replicas"] = 2;
    job["spec"]["workers"]["minReplicas"] = 1;
    job["spec"]["workers"]["maxReplicas"] = 4;
    const auto applied = Kubectl({"apply"}, job.dump());
    ASSERT_TRUE(applied.ok()) << applied.status();
    const auto status = WaitFor("tj/" + name, "jsonpath={.status.workers.members}=2");
    ASSERT_TRUE(status.ok()) << status << grapevine_->Log();
  }

  // A pod that nothing runs; its token for `audience`.
  json MakePod(const std::string& name_space, const std::string& name,
               const json& owner = json::array()) {
    const auto pod = client_->Create(
        kPods,
        {{"apiVersion", "v1"},
         {"kind", "Pod"},
         {"metadata", {{"name", name}, {"namespace", name_space}, {"ownerReferences", owner}}},
         {"spec",
          {{"nodeName", "elsewhere"}, {"containers", {{{"name", "w"}, {"image", "none"}}}}}}});
    EXPECT_TRUE(pod.ok()) << pod.status();
    return pod.value_or(json::object());
  }
  std::string TokenOf(const json& pod, const std::string& audience = api::kTopologyAudience) {
    const auto token = PodToken(*client_, pod, audience);
    EXPECT_TRUE(token.ok()) << token.status();
    return token.value_or("");
  }
  // Of an account, and of no pod.
  std::string UnboundToken(const std::string& account) {
    const auto made = client_->Create({"", "v1", fmt::format("serviceaccounts/{}/token", account)},
                                      {{"apiVersion", "authentication.k8s.io/v1"},
                                       {"kind", "TokenRequest"},
                                       {"metadata", {{"namespace", name_space_}}},
                                       {"spec", {{"audiences", {api::kTopologyAudience}}}}});
    EXPECT_TRUE(made.ok()) << made.status();
    return made.ok() ? made->at("status").at("token").get<std::string>() : "";
  }

  std::string Trusted() {
    const auto secret = client_->Get({"", "v1", "secrets"}, name_space_, "grapevine-authority");
    EXPECT_TRUE(secret.ok()) << secret.status();
    std::string text;
    if (secret.ok()) {
      absl::Base64Unescape(secret->at("data").at("tls.crt").get<std::string>(), &text);
    }
    return text;
  }

  // What the coordinator answers to a registration for the job as that pod; as refused, too, who
  // may come again.
  HubMessage Register(const json& pod, const std::string& token, const std::string& request,
                      const std::string& job = "digits") {
    ::grpc::ChannelArguments arguments;
    arguments.SetString(GRPC_SSL_TARGET_NAME_OVERRIDE_ARG, api::kTopologyName);
    const auto stub = topology::v1::Topology::NewStub(
        ::grpc::CreateCustomChannel(topology_, TlsClientOfName(Trusted()), arguments));
    ::grpc::ClientContext call;
    call.set_deadline(std::chrono::system_clock::now() + std::chrono::seconds(20));
    const auto stream = stub->Session(&call);
    WorkerMessage message;
    auto& registration = *message.mutable_register_();
    registration.set_protocol(api::kProtocol);
    registration.set_namespace_(name_space_);
    registration.set_job(job);
    registration.set_pod(pod.at("metadata").at("name").get<std::string>());
    registration.set_pod_uid(pod.at("metadata").at("uid").get<std::string>());
    registration.set_address("127.0.0.1:1");
    registration.mutable_proof()->set_token(token);
    registration.mutable_proof()->set_request(request);
    HubMessage answer;
    if (!stream->Write(message) || !stream->Read(&answer)) {
      answer.mutable_refused()->set_reason(stream->Finish().error_message());
    }
    call.TryCancel();
    return answer;
  }

  std::unique_ptr<OperatorProcess> grapevine_;
};

TEST_F(SecurityTest, TheJobsOwnPodsAloneMayTakePart) {
  StartJob(1500, "MutualTLS");
  if (HasFatalFailure()) return;
  const std::string request = *MakeRequest(*MakeKey());
  const auto own = client_->Get(kPods, name_space_, "digits-0-0");
  ASSERT_TRUE(own.ok()) << own.status();
  const auto other_space = plane_.NewNamespace();
  ASSERT_TRUE(other_space.ok());
  const json stranger = MakePod(name_space_, "stranger");
  json foreign = MakePod(*other_space, "digits-0-0");
  const auto other_account = Kubectl({"create", "serviceaccount", "other"});
  ASSERT_TRUE(other_account.ok()) << other_account.status();
  const std::string unbound = UnboundToken("other");

  const struct {
    const char* name;
    json pod;
    std::string token;
    std::string request;
    const char* reason;
  } kIntruders[] = {
      {"no token", *own, "", request, "it sent no token"},
      {"garbage", *own, "abc", request, "this cluster did not issue it"},
      {"another audience", *own, TokenOf(*own, "https://kubernetes.default.svc.cluster.local"),
       request, "this cluster did not issue it for grapevine.dev/topology"},
      {"another pod's token", *own, TokenOf(stranger), request, "another pod, stranger"},
      {"no pod of the job", stranger, TokenOf(stranger), request, "does not belong to job digits"},
      {"another namespace's", *own, TokenOf(foreign), request, "not to namespace"},
      {"another account's", *own, unbound, request, "not bound to a pod"},
      {"no request", *own, TokenOf(*own), "please", "certificate request"},
  };
  for (const auto& intruder : kIntruders) {
    const HubMessage answer = Register(intruder.pod, intruder.token, intruder.request);
    EXPECT_THAT(answer.refused().reason(), HasSubstr(intruder.reason)) << intruder.name;
  }
  EXPECT_EQ(metrics::ScrapedValue(grapevine_->MetricsPort(), "grapevine_workers_refused_total"),
            std::size(kIntruders));
  EXPECT_TRUE(grapevine_->WaitForLog("pod stranger is refused"));
  EXPECT_EQ(grapevine_->Log().find("PRIVATE"), std::string::npos);

  // The very pod gets a certificate, with a name of its own.
  const HubMessage answer = Register(*own, TokenOf(*own), request);
  EXPECT_TRUE(answer.has_assign()) << answer.ShortDebugString();
  EXPECT_THAT(answer.assign().certificate().certificate(), HasSubstr("BEGIN CERTIFICATE"));

  const absl::Status ended = WaitFor("tj/digits", "condition=Succeeded");
  EXPECT_TRUE(ended.ok()) << ended << grapevine_->Log();
  const auto events = Kubectl({"get", "events.events.k8s.io", "-o", "jsonpath={.items[*].note}"});
  ASSERT_TRUE(events.ok()) << events.status();
  EXPECT_THAT(*events, HasSubstr("stranger is refused"));
  ASSERT_TRUE(client_->Delete(kPods, name_space_, "stranger", {.grace_period_seconds = 0}).ok());
  ASSERT_TRUE(client_->Delete(kPods, *other_space, "digits-0-0", {.grace_period_seconds = 0}).ok());
}

TEST_F(SecurityTest, TheExchangePortIsOpenToMembersAlone) {
  StartJob(1500, "MutualTLS");
  if (HasFatalFailure()) return;
  const auto graph = client_->Get(kGraphs, name_space_, "digits");
  ASSERT_TRUE(graph.ok()) << graph.status();
  const std::string address = graph->at("status").at("members").at(0).at("address");
  const auto now = std::chrono::system_clock::now();
  const Validity day{.from = now - std::chrono::hours(1), .until = now + std::chrono::hours(24)};
  const std::string key = *MakeKey();
  const std::string forged = *SignRequest(*MakeAuthority(day), *MakeRequest(key),
                                          api::MemberUri(name_space_, "u", 1), day);
  const struct {
    const char* name;
    std::shared_ptr<::grpc::ChannelCredentials> credentials;
  } kStrangers[] = {
      {"in clear", ::grpc::InsecureChannelCredentials()},
      {"without a certificate", TlsClientOfName(Trusted())},
      {"of another authority",
       TlsClientOfAnybody({.key = key, .certificate = forged, .trusted = Trusted()})},
  };
  for (const auto& stranger : kStrangers) {
    ::grpc::ChannelArguments arguments;
    arguments.SetString(GRPC_SSL_TARGET_NAME_OVERRIDE_ARG, kMemberDnsName);
    const auto channel = ::grpc::CreateCustomChannel(address, stranger.credentials, arguments);
    EXPECT_FALSE(
        channel->WaitForConnected(std::chrono::system_clock::now() + std::chrono::seconds(1)))
        << stranger.name;
  }
  const absl::Status ended = WaitFor("tj/digits", "condition=Succeeded");
  EXPECT_TRUE(ended.ok()) << ended << grapevine_->Log();
}

// With a good certificate of the same authority, which names what it is.
TEST_F(SecurityTest, AMemberOfAnotherJobIsRejected) {
  StartJob(100'000, "MutualTLS");
  if (HasFatalFailure()) return;
  AddJob("other", 100'000, "MutualTLS");
  const auto pod = client_->Get(kPods, name_space_, "other-0-0");
  ASSERT_TRUE(pod.ok()) << pod.status();
  const std::string key = *MakeKey();
  const HubMessage answer = Register(*pod, TokenOf(*pod), *MakeRequest(key), "other");
  ASSERT_TRUE(answer.has_assign()) << answer.ShortDebugString();
  const auto identity = std::make_shared<const TlsIdentity>(
      TlsIdentity{.key = key,
                  .certificate = answer.assign().certificate().certificate(),
                  .trusted = answer.assign().certificate().trusted()});

  const auto graph = client_->Get(kGraphs, name_space_, "digits");
  ASSERT_TRUE(graph.ok()) << graph.status();
  const json member = graph->at("status").at("members").at(0);
  const std::string uid = graph->at("metadata").at("ownerReferences").at(0).at("uid");
  auto transport = transport::GrpcTransport::Create(
      {.identity = [identity] { return identity; }, .name_space = name_space_});
  ASSERT_TRUE(transport.ok()) << transport.status();
  (*transport)->SetIdentity({.job_uid = uid, .member = 1000, .layout_hash = 1});
  const uint64_t peer = member.at("id");
  (*transport)->SetAddress(peer, member.at("address"));
  (*transport)->Send(peer, {.header = {.kind = wire::Kind::kOffer}, .payload = {}});
  std::vector<transport::Event> events;
  const Time deadline = clock_.Now() + 20s;
  while (events.empty() && clock_.Now() < deadline) (*transport)->Poll(deadline, events);
  ASSERT_THAT(events, ::testing::SizeIs(1));
  EXPECT_EQ(events[0].kind, transport::Event::Kind::kPeerLost);
  EXPECT_THAT(events[0].reason, HasSubstr("its certificate is for 'spiffe://grapevine.dev/ns/" +
                                          name_space_ + "/job/" + answer.assign().job_uid()));
}

TEST_F(SecurityTest, WithoutEncryptionNobodyNeedsAToken) {
  StartJob(100, "None");
  if (HasFatalFailure()) return;
  const auto pod = client_->Get(kPods, name_space_, "digits-0-0");
  ASSERT_TRUE(pod.ok()) << pod.status();
  EXPECT_THAT(pod->at("spec").dump(), ::testing::Not(HasSubstr("grapevine-token")));
  const absl::Status ended = WaitFor("tj/digits", "condition=Succeeded");
  EXPECT_TRUE(ended.ok()) << ended << grapevine_->Log();
}

}  // namespace
}  // namespace grapevine::programs
