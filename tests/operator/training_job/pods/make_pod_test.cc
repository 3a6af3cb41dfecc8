#include "operator/training_job/pods/make_pod.h"

#include <algorithm>

#include "api/labels.h"
#include "api/yaml.h"
#include "gtest/gtest.h"
#include "operator/training_job/pods/pod_reader.h"
#include "operator/training_job/policy/elasticity.h"

namespace grapevine::training_job {
namespace {

using nlohmann::json;

const WorkerLaunch kOnCluster{
    .coordinator_address = "hub.system.svc:7070", .image = "i", .pod_network = true};

json SpecOf(const json& spec_of_template, const WorkerLaunch& launch = kOnCluster) {
  api::TrainingJob job;
  job.spec.workers.pod_template = {{"spec", spec_of_template}};
  return MakeWorkerPod(job, {0, 0}, launch)["spec"];
}

TEST(MakeWorkerPod, OnItsNodesNetworkItAsksTheClustersDns) {
  EXPECT_FALSE(SpecOf(json::object()).contains("dnsPolicy"));
  EXPECT_FALSE(SpecOf({{"hostNetwork", false}}).contains("dnsPolicy"));
  EXPECT_EQ(SpecOf({{"hostNetwork", true}})["dnsPolicy"], "ClusterFirstWithHostNet");
  EXPECT_EQ(SpecOf({{"hostNetwork", true}, {"dnsPolicy", "None"}})["dnsPolicy"], "None");
}

// Kueue would evict a pod whose script prepares for longer than its waitForPodsReady allows.
TEST(MakeWorkerPod, SaysThatItIsStartingByALabelAndNotByAProbe) {
  const json pod = MakeWorkerPod({}, {0, 0}, kOnCluster);
  EXPECT_FALSE(pod["spec"]["containers"][0].contains("readinessProbe"));
  EXPECT_EQ(pod["metadata"]["labels"][kStartingLabel], "true");
}

TEST(MakeWorkerPod, StaysOutOfIstiosMeshIfItHasItsOwnTls) {
  constexpr char kInject[] = "sidecar.istio.io/inject";
  api::TrainingJob job;
  const auto label = [&] {
    return MakeWorkerPod(job, {0, 0}, kOnCluster)["metadata"]["labels"].value(kInject, "none");
  };
  EXPECT_EQ(label(), "false");
  job.spec.workers.pod_template["metadata"]["annotations"][kInject] = "true";
  EXPECT_EQ(label(), "none");
  job.spec.workers.pod_template["metadata"] = {{"labels", {{kInject, "true"}}}};
  EXPECT_EQ(label(), "true");
  job.spec.workers.pod_template = json::object();
  job.spec.exchange.encryption = api::Encryption::kNone;
  EXPECT_EQ(label(), "none");
}

TEST(MakeWorkerPod, AnInitContainerThatFailsReportsItsLog) {
  const json spec = SpecOf(json::parse(R"({"initContainers": [{"name": "data"}]})"));
  EXPECT_EQ(spec["initContainers"][0]["terminationMessagePolicy"], "FallbackToLogsOnError");
}

TEST(MakeWorkerPod, TheOperatorsImageGoesToNodesThatCanRunIt) {
  const json selector = SpecOf({{"nodeSelector", {{"disk", "ssd"}}}})["nodeSelector"];
  EXPECT_EQ(selector["disk"], "ssd");
  EXPECT_EQ(selector["kubernetes.io/os"], "linux");
  EXPECT_TRUE(selector.contains("kubernetes.io/arch"));
  const json other = {{"kubernetes.io/arch", "riscv64"}};
  EXPECT_EQ(SpecOf({{"nodeSelector", other}})["nodeSelector"]["kubernetes.io/arch"], "riscv64");
  const json own_image = {{"containers", {{{"name", "w"}, {"image", "mine"}}}}};
  EXPECT_FALSE(SpecOf(own_image).contains("nodeSelector"));
  EXPECT_FALSE(
      SpecOf(json::object(), {.coordinator_address = "h", .image = "i"}).contains("nodeSelector"));
}

TEST(MakeWorkerPod, PrefersTheZoneOfItsJobsPodsOnlyInACluster) {
  api::TrainingJob job;
  job.metadata.uid = "u";
  const json pod = MakeWorkerPod(job, {0, 0}, kOnCluster);
  EXPECT_EQ(pod["metadata"]["labels"]["grapevine.dev/prefers-zone-of"], "u");
  EXPECT_EQ(pod["spec"]["affinity"], json::parse(R"(
    {"podAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [
      {"weight": 1, "podAffinityTerm": {
        "topologyKey": "topology.kubernetes.io/zone",
        "labelSelector": {"matchLabels": {"grapevine.dev/prefers-zone-of": "u"}}}}]}})"));
  EXPECT_FALSE(SpecOf(json::object(), {.coordinator_address = "h"}).contains("affinity"));
}

TEST(MakeWorkerPod, LeavesZonesToATemplateThatHasRulesForThem) {
  const json preference = SpecOf(json::object())["affinity"]["podAffinity"];
  const auto check = [&](const std::string& text, bool prefers) {
    const json own = api::ParseYaml(text).value();
    json affinity = own.value("affinity", json());
    if (prefers) affinity["podAffinity"] = preference;
    EXPECT_EQ(SpecOf(own).value("affinity", json()), affinity) << text;
  };
  for (const std::string key :
       {"topology.kubernetes.io/zone", "topology.k8s.aws/zone-id", "kubernetes.io/hostname"}) {
    const std::string term = "{topologyKey: " + key + "}";
    const bool by_node = key == "kubernetes.io/hostname";
    check("topologySpreadConstraints: [" + term + "]", by_node);
    for (const std::string& rules :
         {"{requiredDuringSchedulingIgnoredDuringExecution: [" + term + "]}",
          "{preferredDuringSchedulingIgnoredDuringExecution: [{podAffinityTerm: " + term + "}]}"}) {
      check("affinity: {podAntiAffinity: " + rules + "}", by_node);
      check("affinity: {podAffinity: " + rules + "}", false);
    }
  }
  check("affinity: {podAffinity: {}}", false);
  check("affinity: {nodeAffinity: {}}", true);
  check("affinity: {nodeAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{}]}}", false);
  check("{affinity: {podAntiAffinity: 3}, topologySpreadConstraints: [4]}", true);
}

TEST(MakeWorkerPod, NoOtherPreferenceDrawsAPodToANodeThatItAvoids) {
  constexpr char kPreferred[] = "preferredDuringSchedulingIgnoredDuringExecution";
  api::TrainingJob job;
  json pod = MakeWorkerPod(job, {.avoided_nodes = {"broken"}}, kOnCluster);
  EXPECT_FALSE(pod["spec"]["affinity"].contains("podAffinity"));
  EXPECT_FALSE(pod["metadata"]["labels"].contains("grapevine.dev/prefers-zone-of"));
  job.spec.workers.pod_template["spec"]["affinity"]["nodeAffinity"][kPreferred] =
      json::parse(R"([{"weight": 100}, {"weight": 30}])");
  pod = MakeWorkerPod(job, {.avoided_nodes = {"broken"}}, kOnCluster);
  int against = 0;
  for (const json& term : pod["spec"]["affinity"]["nodeAffinity"][kPreferred]) {
    if (term.contains("preference")) against += term["weight"].get<int>();
  }
  EXPECT_EQ(against, 300);
}

TEST(MakeWorkerPod, NamesTheContainerOfTheWorker) {
  api::TrainingJob job;
  const auto named = [&job] {
    return MakeWorkerPod(job, {0, 0}, kOnCluster)["metadata"]["annotations"].value(
        kWorkerContainerAnnotation, "none");
  };
  EXPECT_EQ(named(), "worker");
  job.spec.workers.pod_template = {
      {"spec", {{"containers", {{{"name", "trainer"}}, {{"name", "shipper"}}}}}}};
  EXPECT_EQ(named(), "trainer");
}

TEST(MakeWorkerPod, AServicesNameBeginsWithALetter) {
  EXPECT_EQ(ServiceName("digits"), "digits");
  EXPECT_EQ(ServiceName("3d-unet"), "job-3d-unet");
}

TEST(MakeWorkerPod, CarriesTheTemplateAndSaysWhoseItIs) {
  api::TrainingJob job;
  job.metadata.name = "job";
  job.metadata.uid = "u";
  job.spec.workers.pod_template = {
      {"metadata", {{"labels", {{"team", "x"}}}}},
      {"spec", {{"containers", {{{"name", "w"}, {"command", {"worker"}}}}}}}};
  const json object = MakeWorkerPod(job, {2, 1}, {.coordinator_address = "hub:1"});
  EXPECT_EQ(object["metadata"]["name"], "job-2-1");
  EXPECT_EQ(object["metadata"]["labels"]["team"], "x");
  EXPECT_EQ(object["spec"]["restartPolicy"], "Never");
  EXPECT_EQ(object["spec"]["containers"][0]["command"][0], "worker");
  EXPECT_EQ(object["spec"]["containers"][0]["env"][0]["value"], "hub:1");
  const auto pod = ReadWorkerPod(object, "u");
  ASSERT_TRUE(pod);
  EXPECT_EQ(pod->slot, 2);
  EXPECT_EQ(pod->incarnation, 1);
  EXPECT_EQ(pod->template_hash, TemplateHash(job.spec.workers.pod_template));
  EXPECT_FALSE(ReadWorkerPod(object, "another job's"));
}

TEST(MakeWorkerPod, CarriesATokenWhereExchangesAreEncrypted) {
  api::TrainingJob job;
  job.metadata.name = "job";
  job.spec.workers.pod_template = json::parse(R"({"spec": {
      "volumes": [{"name": "v", "emptyDir": {}}],
      "containers": [{"name": "w", "volumeMounts": [{"name": "v", "mountPath": "/v"}],
                      "env": [{"name": "GRAPEVINE_TOKEN", "value": "/mine"}]}]}})");
  const WorkerLaunch launch{.coordinator_address = "hub:1", .trusted = [] { return "PEM"; }};
  const auto value = [](const json& pod, const std::string& name) {
    std::string found = "none";  // of two with one name the later stands
    for (const json& each : pod["spec"]["containers"][0]["env"]) {
      if (each["name"] == name) found = each.value("value", "");
    }
    return found;
  };
  const json pod = MakeWorkerPod(job, {0, 0}, launch);
  EXPECT_EQ(value(pod, "GRAPEVINE_TRUSTED"), "PEM");
  EXPECT_EQ(value(pod, "GRAPEVINE_TOKEN"), "/var/run/secrets/grapevine.dev/token");
  EXPECT_EQ(pod["spec"]["volumes"][0]["name"], "v");
  EXPECT_EQ(pod["spec"]["volumes"][1], json::parse(R"({"name": "grapevine-token",
      "projected": {"sources": [{"serviceAccountToken": {"path": "token",
          "audience": "grapevine.dev/topology", "expirationSeconds": 3600}}]}})"));
  EXPECT_EQ(pod["spec"]["containers"][0]["volumeMounts"][1],
            json::parse(R"({"name": "grapevine-token", "readOnly": true,
                                      "mountPath": "/var/run/secrets/grapevine.dev"})"));

  job.spec.exchange.encryption = api::Encryption::kNone;
  const json open = MakeWorkerPod(job, {0, 0}, launch);
  EXPECT_EQ(value(open, "GRAPEVINE_TRUSTED"), "PEM");  // the coordinator is not open for that
  EXPECT_EQ(value(open, "GRAPEVINE_TOKEN"), "/mine");
  EXPECT_EQ(open["spec"]["volumes"].size(), 1u);

  job.spec.exchange.encryption = api::Encryption::kMutualTls;
  EXPECT_EQ(MakeWorkerPod(job, {0, 0}, {.coordinator_address = "hub:1"})["spec"]["volumes"].size(),
            1u);
}

TEST(MakeWorkerPod, ATemplateWithoutAnImageGetsTheOperatorsAndNoOtherIsTouched) {
  api::TrainingJob job;
  const WorkerLaunch launch{.coordinator_address = "h", .image = "grapevine-worker:1"};
  const auto image = [&](const WorkerLaunch& how) {
    const json pod = MakeWorkerPod(job, {0, 0}, how);
    return pod["spec"]["containers"][0].value("image", "none");
  };
  EXPECT_EQ(image(launch), "grapevine-worker:1");
  EXPECT_EQ(image({.coordinator_address = "h"}), "none");
  job.spec.workers.pod_template = {
      {"spec", {{"containers", {{{"name", "w"}, {"image", "mine"}}}}}}};
  EXPECT_EQ(image(launch), "mine");
}

TEST(MakeWorkerPod, OnAPodNetworkTheMetricsAreAtANamedPort) {
  api::TrainingJob job;
  WorkerLaunch launch{.coordinator_address = "h", .image = "i", .pod_network = true};
  const auto worker = [&](const WorkerLaunch& how) {
    return MakeWorkerPod(job, {0, 0}, how)["spec"]["containers"][0];
  };
  const auto address = [&] {
    std::string found = "none";
    const json container = worker(launch);
    for (const json& variable : container["env"]) {
      if (variable["name"] == "GRAPEVINE_METRICS") found = variable["value"];
    }
    return found;
  };
  const json ports = {{{"name", "metrics"}, {"containerPort", 8080}}};
  EXPECT_EQ(address(), "127.0.0.1:8080");
  launch.open_metrics = true;
  EXPECT_EQ(address(), "0.0.0.0:8080");
  EXPECT_EQ(worker(launch)["ports"], ports);
  EXPECT_FALSE(worker({.coordinator_address = "h"}).contains("ports"));
  json& spec = job.spec.workers.pod_template["spec"];
  spec["containers"] = {{{"name", "w"},
                         {"ports", {{{"name", "metrics"}, {"containerPort", 9000}}}},
                         {"env", {{{"name", "GRAPEVINE_LISTEN"}, {"value", "0.0.0.0:1"}}}}}};
  EXPECT_EQ(address(), "0.0.0.0:9000");
  EXPECT_EQ(worker(launch)["ports"], spec["containers"][0]["ports"]);
  spec["containers"][0]["env"] = {{{"name", "GRAPEVINE_METRICS"}, {"value", "0.0.0.0:1"}}};
  EXPECT_EQ(address(), "0.0.0.0:1");  // of two with one name the later stands
  spec = {{"hostNetwork", true}};
  EXPECT_EQ(address(), "none");
  EXPECT_FALSE(worker(launch).contains("ports"));
}

TEST(MakeWorkerPod, AWorkerHasAsManyThreadsAsItsCpuLimitUnlessTheTemplateSaysHowMany) {
  api::TrainingJob job;
  const auto threads = [&job](bool pod_network) {
    const WorkerLaunch launch{.coordinator_address = "h", .pod_network = pod_network};
    const json pod = MakeWorkerPod(job, {}, launch);
    json found;  // of two with one name the later stands
    for (const auto& variable : pod["spec"]["containers"][0]["env"]) {
      if (variable["name"] == "GRAPEVINE_THREADS") found = variable;
    }
    return found;
  };
  EXPECT_TRUE(threads(true).is_null());
  json& worker = job.spec.workers.pod_template["spec"]["containers"][0];
  worker = {{"name", "w"}, {"resources", {{"limits", {{"cpu", "2500m"}}}}}};
  EXPECT_EQ(threads(true)["valueFrom"]["resourceFieldRef"]["resource"], "limits.cpu");
  EXPECT_TRUE(threads(false).is_null());
  json& pod_limits = job.spec.workers.pod_template["spec"]["resources"]["limits"];
  pod_limits["cpu"] = 8;
  EXPECT_TRUE(threads(true).contains("valueFrom")) << "the container's own limit counts";
  worker.erase("resources");
  for (const auto& [cpus, number] : std::vector<std::pair<json, std::string>>{
           {8, "8"}, {"2", "2"}, {"2500m", "3"}, {2.5, "3"}, {"100m", "1"}, {"9000", "1024"}}) {
    pod_limits["cpu"] = cpus;
    EXPECT_EQ(threads(true)["value"], number) << cpus;
  }
  for (const json& cpus : {json(0), json("many"), json("m"), json::array(), json()}) {
    pod_limits["cpu"] = cpus;
    EXPECT_TRUE(threads(true).is_null()) << cpus;
  }
  pod_limits["cpu"] = 8;
  worker["env"] = {{{"name", "GRAPEVINE_THREADS"}, {"value", "1"}}};
  EXPECT_EQ(threads(true)["value"], "1");
}

TEST(MakeWorkerPod, AScriptsOutputIsNotBuffered) {
  api::TrainingJob job;
  job.spec.scripted = true;
  const json pod = MakeWorkerPod(job, {0, 0}, kOnCluster);
  std::string unbuffered;
  for (const json& variable : pod["spec"]["containers"][0]["env"]) {
    ASSERT_TRUE(variable.is_object()) << variable;
    if (variable["name"] == "PYTHONUNBUFFERED") unbuffered = variable["value"];
  }
  EXPECT_EQ(unbuffered, "1");
}

TEST(MakeWorkerPod, LetsTorchrunUseAllOfALongGracePeriod) {
  api::TrainingJob job;
  job.spec.scripted = true;
  job.spec.workers.pod_template["spec"]["terminationGracePeriodSeconds"] = 600;
  const json pod = MakeWorkerPod(job, {0, 0}, kOnCluster);
  const json timeout{{"name", "TORCH_ELASTIC_SHUTDOWN_TIMEOUT"}, {"value", "600"}};
  const json& variables = pod["spec"]["containers"][0]["env"];
  EXPECT_EQ(std::count(variables.begin(), variables.end(), timeout), 1);
}

TEST(MakeWorkerPod, TellsAScriptTheFolderOfItsJob) {
  api::TrainingJob job;
  job.metadata.uid = "uid";
  job.spec.scripted = true;
  job.spec.checkpoint.path = "/volume";
  const json variable = {{"name", "GRAPEVINE_JOB_FOLDER"}, {"value", "/volume/uid"}};
  const json variables = MakeWorkerPod(job, {0, 0}, kOnCluster)["spec"]["containers"][0]["env"];
  EXPECT_EQ(std::count(variables.begin(), variables.end(), variable), 1);
}

TEST(MakeWorkerPod, TellsAWorkerWhichGpusItRequests) {
  const auto told_of = [](const json& resources) {
    api::TrainingJob job;
    json& spec = job.spec.workers.pod_template["spec"];
    spec["containers"][0] = {{"name", "w"}, {"resources", resources}};
    const json pod = MakeWorkerPod(job, {}, {.coordinator_address = "h", .pod_network = true});
    for (const auto& variable : pod["spec"]["containers"][0]["env"]) {
      if (variable["name"] == "GRAPEVINE_GPU") return variable["value"].get<std::string>();
    }
    return std::string();
  };
  const auto told = [&](const json& limits) { return told_of({{"limits", limits}}); };
  EXPECT_EQ(told({{"cpu", 2}, {"nvidia.com/gpu", 1}}), "nvidia.com/gpu");
  EXPECT_EQ(told({{"nvidia.com/mig-1g.10gb", "1"}}), "nvidia.com/mig-1g.10gb");
  EXPECT_EQ(told({{"cpu", 2}, {"nvidia.com/gpu", 0}}), "");
  EXPECT_EQ(told({{"nvidia.com/gpu", "0"}}), "");
  EXPECT_EQ(told("none"), "");
  EXPECT_EQ(told_of(json::parse(R"({"claims": [{"name": "card"}]})")), "a claim");
  EXPECT_EQ(told_of(json::parse(R"({"claims": []})")), "");
}

TEST(MakeWorkerPod, TheOperatorsImageHasNoRightsUnlessTheTemplateSpeaksOfThem) {
  api::TrainingJob job;
  const WorkerLaunch launch{.coordinator_address = "h", .image = "i", .pod_network = true};
  const auto security = [&](const WorkerLaunch& how) {
    return MakeWorkerPod(job, {0, 0}, how)["spec"]["containers"][0].value("securityContext",
                                                                          json());
  };
  EXPECT_EQ(security(launch)["runAsNonRoot"], true);
  EXPECT_EQ(security(launch)["capabilities"]["drop"][0], "ALL");
  EXPECT_TRUE(security({.coordinator_address = "h", .image = "i"}).is_null());
  json& spec = job.spec.workers.pod_template["spec"];
  spec["containers"] = {{{"name", "w"}, {"image", "mine"}}};
  EXPECT_TRUE(security(launch).is_null());
  const json own = {{"runAsUser", 0}};
  spec["containers"] = {{{"name", "w"}, {"securityContext", own}}};
  EXPECT_EQ(security(launch), own);
  spec = {{"securityContext", {{"fsGroup", 1}}}};
  EXPECT_EQ(security(launch)["runAsNonRoot"], true);
  spec = {{"securityContext", own}};
  EXPECT_FALSE(security(launch).contains("runAsNonRoot"));
  EXPECT_EQ(security(launch)["capabilities"]["drop"][0], "ALL");
  spec = {{"securityContext", "nonsense"}};
  EXPECT_EQ(security(launch)["runAsNonRoot"], true);
}

TEST(MakeWorkerPod, AMalformedTemplateHarmsNobody) {
  api::TrainingJob job;
  job.metadata.name = "job";
  job.spec.workers.pod_template = {{"metadata", 3}, {"spec", {{"containers", {7}}}}};
  EXPECT_EQ(MakeWorkerPod(job, {0, 0}, {.coordinator_address = "h"})["metadata"]["name"],
            "job-0-0");
}

}  // namespace
}  // namespace grapevine::training_job
