#include "operator/training_job/pods/named_templates.h"

#include <string>

#include "gmock/gmock.h"
#include "tests/operator/training_job/reconciler_rig.h"

namespace grapevine::training_job {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::SizeIs;

class NamedTemplatesTest : public ReconcilerRig {
 protected:
  void Offer(const std::string& name_space, const std::string& spec) {
    const json object = {{"metadata", {{"name", "small"}, {"namespace", name_space}}},
                         {"template", {{"spec", api::ParseYaml(spec).value()}}}};
    ASSERT_TRUE(server_.Apply(kPodTemplates, object).ok());
  }
  void OfferImage(const std::string& name_space, const std::string& image) {
    Offer(name_space, "{containers: [{name: main, image: " + image + "}]}");
  }
  void SubmitDigits(const std::string& workers = "{templateFrom: {name: small}}") {
    Submit("job", "{training: {model: mlp, dataset: {name: digits}}, workers: " + workers + "}");
  }
  json WorkerOf(const std::string& pod) { return PodNamed(pod)["spec"]["containers"][0]; }
};

TEST_F(NamedTemplatesTest, AJobWaitsForAMissingOneAndNeverFails) {
  SubmitDigits();
  Settle();
  EXPECT_THAT(PodNames(), IsEmpty());
  const std::string why =
      "PodTemplate small does not exist in namespace default or system; pods are created once it "
      "does";
  EXPECT_EQ(ConditionOf("job", api::kWaiting).message, why);
  EXPECT_EQ(ConditionOf("job", api::kFailed).status, "False");
  EXPECT_THAT(events_["TemplateMissing"], ElementsAre(why));
  EXPECT_EQ(again_, TemplateReader::kTemplatesWait);
  OfferImage("default", "a");
  Settle(TemplateReader::kTemplatesWait);
  EXPECT_EQ(WorkerOf("job-0-0")["image"], "a");
  EXPECT_EQ(ConditionOf("job", api::kWaiting).status, "False");
  EXPECT_EQ(ConditionOf("job", api::kWaiting).reason, "NothingHinders");
}

TEST_F(NamedTemplatesTest, TheJobsNamespaceComesBeforeTheOperators) {
  OfferImage("system", "shared");
  SubmitDigits();
  Settle();
  EXPECT_EQ(WorkerOf("job-0-0")["image"], "shared");
  OfferImage("default", "own");
  SubmitDigits("{replicas: 2}");
  Settle();
  EXPECT_EQ(WorkerOf("job-1-0")["image"], "own");
}

TEST_F(NamedTemplatesTest, AChangeHoldsForNewPodsOnly) {
  OfferImage("default", "old");
  SubmitDigits();
  Settle();
  const int calls = client_.calls["podtemplates"];
  Settle(TemplateReader::kTemplatesWait);
  EXPECT_EQ(client_.calls["podtemplates"], calls);
  OfferImage("default", "new");
  Settle(TemplateReader::kTemplatesRefresh);
  EXPECT_EQ(WorkerOf("job-0-0")["image"], "old");
  EXPECT_THAT(events_["TemplateChanged"], ElementsAre(HasSubstr("only to new pods")));
  EXPECT_THAT(events_["PodsDeleted"], IsEmpty());
  OfferImage("default", "newest");
  RemovePod("job-0-0");
  Settle();
  EXPECT_EQ(WorkerOf(PodNames().at(0))["image"], "newest");
}

TEST_F(NamedTemplatesTest, AnotherNameReplacesThePodsOnceItsTemplateExists) {
  SubmitDigits("{}");
  Settle();
  // The hash of earlier releases.
  EXPECT_EQ(PodNamed("job-0-0")["metadata"]["annotations"][api::kTemplateHashAnnotation],
            "08f44b07b5901a25");
  EXPECT_EQ(client_.calls["podtemplates"], 0);
  SubmitDigits();
  Settle();
  EXPECT_THAT(events_["PodsDeleted"], IsEmpty());
  OfferImage("default", "a");
  Settle(TemplateReader::kTemplatesWait);
  EXPECT_THAT(events_["PodsDeleted"], ElementsAre(HasSubstr("its template has changed")));
  EXPECT_EQ(WorkerOf(PodNames().at(0))["image"], "a");
}

TEST_F(NamedTemplatesTest, TheServersDefaultsDoNotOverrideTheOperators) {
  Offer("default", R"({hostNetwork: true, dnsPolicy: ClusterFirst, securityContext: {},
      containers: [{name: main, image: grapevine-worker, imagePullPolicy: Always,
                    terminationMessagePolicy: File}]})");
  SubmitDigits();
  Submit("plain", R"({training: {model: mlp, dataset: {name: digits}},
      workers: {template: {spec: {hostNetwork: true, containers: [{name: main}]}}}})");
  Settle();
  json spec = PodNamed("job-0-0")["spec"];
  json plain = PodNamed("plain-0-0")["spec"];
  EXPECT_EQ(spec["containers"][0]["image"], "chart:1");
  for (json* each : {&spec, &plain}) {
    (*each)["containers"][0].erase("env");
    each->erase("hostname");
    each->erase("subdomain");
    each->at("affinity").at("podAffinity").front()[0]["podAffinityTerm"].erase("labelSelector");
  }
  EXPECT_EQ(spec, plain);
}

TEST_F(NamedTemplatesTest, CommandAndImageAreJudgedAfterTheMerge) {
  OfferImage("default", "grapevine-worker");
  Submit("job", "{workers: {templateFrom: {name: small}}}");
  Settle();
  Submit("job", "{workers: {template: {spec: {containers: [{command: [python]}]}}}}");
  Settle();
  EXPECT_THAT(events_["TemplateIncomplete"],
              ElementsAre(HasSubstr("spec.workers.template have no command"),
                          HasSubstr("have no image with Python")));
  EXPECT_THAT(PodNames(), IsEmpty());
  OfferImage("default", "torch");
  Settle(TemplateReader::kTemplatesRefresh);
  EXPECT_EQ(WorkerOf("job-0-0")["command"], json({"python"}));
}

TEST_F(NamedTemplatesTest, ClaimsAndGpusAreJudgedAfterTheMerge) {
  Offer("default", R"({volumes: [{name: v, persistentVolumeClaim: {claimName: data}}],
      containers: [{name: main, image: a, resources: {limits: {nvidia.com/gpu: 1}}}]})");
  SubmitDigits("{replicas: 2, templateFrom: {name: small}}");
  Settle();
  EXPECT_THAT(events_["VolumeMissing"], SizeIs(1));
  const json claim = {{"metadata", {{"name", "data"}, {"namespace", "default"}}},
                      {"spec", {{"accessModes", {"ReadWriteOnce"}}}}};
  ASSERT_TRUE(server_.Create(kVolumeClaims, claim).ok());
  Settle(ClaimReader::kClaimsWait);
  EXPECT_TRUE(PodNamed("job-1-0")["spec"]["affinity"]["podAffinity"].contains(
      "requiredDuringSchedulingIgnoredDuringExecution"));
  EXPECT_THAT(WorkerOf("job-1-0")["env"].dump(), HasSubstr("GRAPEVINE_GPU"));
}

TEST_F(NamedTemplatesTest, ZonesAreJudgedAfterTheMerge) {
  Offer("default", "{topologySpreadConstraints: [{topologyKey: topology.kubernetes.io/zone}]}");
  SubmitDigits();
  Settle();
  EXPECT_FALSE(PodNamed("job-0-0")["spec"].contains("affinity"));
}

// As after an upgrade from a release that made pods without it.
TEST_F(NamedTemplatesTest, APodWithoutThePreferenceForOneZoneIsNotReplaced) {
  OfferImage("default", "a");
  SubmitDigits();
  Restart(/*pod_network=*/false);
  Settle();
  ASSERT_FALSE(PodNamed("job-0-0")["spec"].contains("affinity"));
  Restart();
  SubmitDigits("{replicas: 2}");
  Settle();
  ASSERT_THAT(PodNames(), ElementsAre("job-0-0", "job-1-0"));
  const json before = PodNamed("job-0-0"), after = PodNamed("job-1-0");
  EXPECT_TRUE(after["spec"].contains("affinity"));
  EXPECT_FALSE(before["metadata"].contains("deletionTimestamp"));
  EXPECT_EQ(before["metadata"]["annotations"][api::kTemplateHashAnnotation],
            after["metadata"]["annotations"][api::kTemplateHashAnnotation]);
}

TEST_F(NamedTemplatesTest, WithoutTheRightOnlyGroupsThatNameOneWait) {
  OfferImage("system", "a");
  client_.failures["podtemplates"] = absl::PermissionDeniedError("forbidden");
  SubmitDigits("{}");
  Submit("job", "{workerGroups: [{name: g, templateFrom: {name: small}}]}");
  Settle();
  EXPECT_THAT(PodNames(), ElementsAre("job-0-0"));
  EXPECT_EQ(ConditionOf("job", api::kWaiting).message,
            "the operator cannot read PodTemplate small in namespace default: forbidden");
  EXPECT_THAT(events_["TemplateUnreadable"], SizeIs(1));
  client_.failures.clear();
  Settle(TemplateReader::kTemplatesWait);
  EXPECT_EQ(WorkerOf("job-g-0-0")["image"], "a");
  EXPECT_EQ(WorkerOf("job-0-0")["image"], "chart:1");
}

TEST_F(NamedTemplatesTest, TheLastAnswerStaysWhileTheServerGivesNone) {
  OfferImage("default", "a");
  SubmitDigits();
  Settle();
  client_.failures["podtemplates"] = absl::UnavailableError("not now");
  SubmitDigits("{replicas: 2}");
  Settle();
  EXPECT_EQ(WorkerOf("job-1-0")["image"], "a");
}

}  // namespace
}  // namespace grapevine::training_job
