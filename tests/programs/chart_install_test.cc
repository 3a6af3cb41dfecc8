// The chart on a real API server: what it renders is taken, the rights that it grants suffice, and
// no job is lost when the release is upgraded or goes. Its pods run nowhere; the operator is a
// process with the account and the arguments of the Deployment.

#include <csignal>
#include <memory>
#include <optional>
#include <sstream>
#include <string>
#include <vector>

#include "cli/local/process_kubelet.h"
#include "fmt/format.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "operator/kube/http_api_client.h"
#include "operator/kube/kubeconfig.h"
#include "tests/chart/helm.h"
#include "tests/control_plane/places.h"
#include "tests/control_plane/program.h"
#include "tests/control_plane/shared_control_plane.h"
#include "tests/eventually.h"
#include "tests/programs/operator_process.h"
#include "tests/programs/pod_token.h"

namespace grapevine::programs {
namespace {

using nlohmann::json;
using ::testing::Each;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Not;

// What the operator was not allowed to do.
std::vector<std::string> Refusals(const std::string& log) {
  std::vector<std::string> refusals;
  std::istringstream text(log);
  for (std::string line; std::getline(text, line);) {
    if (line.contains("forbidden")) refusals.push_back(line);
  }
  return refusals;
}

class ChartInstallTest : public ::testing::Test {
 protected:
  void SetUp() override {
    if (!cluster::ChartPrograms()) {
      GTEST_SKIP() << "no Kubernetes programs: ./dev tools chart provides Helm";
    }
    auto helm = chart::Helm::Make();
    ASSERT_TRUE(helm.ok()) << helm.status();
    helm_.emplace(*std::move(helm));
    for (std::string* name_space : {&system_, &jobs_}) {
      auto made = plane_.NewNamespace();
      ASSERT_TRUE(made.ok()) << made.status();
      *name_space = *made;
      Kubectl({"label", "namespace", *made, "pod-security.kubernetes.io/enforce=restricted"});
    }
  }

  std::string Kubectl(std::vector<std::string> arguments, const std::string& input = "") {
    const auto said = plane_.Kubectl(std::move(arguments), input);
    EXPECT_TRUE(said.ok()) << said.status();
    return said.value_or("");
  }
  json Get(const std::string& kind, const std::string& name, const std::string& name_space) {
    const std::string text = Kubectl({"get", kind, name, "-n", name_space, "-o", "json"});
    return json::parse(text, nullptr, false);
  }
  std::string UidOf(const std::string& kind, const std::string& name,
                    const std::string& name_space) {
    return Kubectl({"get", kind, name, "-n", name_space, "-o", "jsonpath={.metadata.uid}"});
  }

  void Helm(std::vector<std::string> arguments) {
    arguments.insert(arguments.end(),
                     {"--namespace", system_, "--kubeconfig", plane_.kubeconfig()});
    const auto said = helm_->Run(std::move(arguments));
    ASSERT_TRUE(said.ok()) << said.status();
  }
  void Install(const std::vector<std::string>& values) {
    std::vector<std::string> arguments = {"install", "grapevine", helm_->package()};
    arguments.insert(arguments.end(), values.begin(), values.end());
    Helm(std::move(arguments));
  }
  json Rendered(const std::string& file, std::vector<std::string> values) {
    values.insert(values.end(), {"--show-only", "templates/" + file});
    const auto text = helm_->Template(system_, values);
    EXPECT_TRUE(text.ok()) << text.status();
    const auto documents = chart::Documents(text.value_or(""));
    EXPECT_TRUE(documents.ok()) << documents.status();
    return documents.ok() ? json(*documents) : json::array();
  }

  // A pod of the Deployment, which Pod Security has to take, and its operator as a process.
  std::unique_ptr<OperatorProcess> StartOperator(const std::string& pod_name) {
    const json deployment = Get("deployment", "grapevine", system_);
    json pod = deployment.at("spec").at("template");
    pod["apiVersion"] = "v1";
    pod["kind"] = "Pod";
    pod["metadata"]["name"] = pod_name;
    pod["metadata"]["namespace"] = system_;
    Kubectl({"create"}, pod.dump());
    std::vector<std::string> options;
    for (const std::string each : pod["spec"]["containers"][0]["args"]) {
      // There are no Services here, and all pods share this machine's ports.
      const bool is_address =
          each.starts_with("--topology-address=") || each.starts_with("--metrics=");
      if (each != "operator" && !is_address) options.push_back(each);
    }
    options.push_back("--topology=127.0.0.1:0");
    auto grapevine = std::make_unique<OperatorProcess>(
        Account("grapevine"), plane_.folder(), system_ + "-" + pod_name, options,
        std::vector<std::string>{"POD_NAME=" + pod_name, "POD_NAMESPACE=" + system_});
    EXPECT_TRUE(grapevine->WaitForLog("metrics on port")) << grapevine->Log();
    return grapevine;
  }
  // With the rights that the release has given it, and no others.
  std::string Account(const std::string& name) {
    const auto kubeconfig = plane_.KubeconfigOf(system_, name, json());
    EXPECT_TRUE(kubeconfig.ok()) << kubeconfig.status();
    return kubeconfig.value_or("");
  }
  void StartKubelet() {
    auto access = kube::FindAccess({.kubeconfig = plane_.kubeconfig()});
    ASSERT_TRUE(access.ok()) << access.status();
    client_ = std::make_unique<kube::HttpApiClient>(*access, &clock_, kube::HttpApiClientOptions{});
    Kubectl({"create"},
            json({{"apiVersion", "v1"}, {"kind", "Node"}, {"metadata", {{"name", jobs_}}}}).dump());
    kubelet_ = std::make_unique<local::ProcessKubelet>(
        client_.get(), &clock_,
        local::ProcessKubeletOptions{.name_space = jobs_,
                                     .node_name = jobs_,
                                     .log_directory = plane_.folder(),
                                     .mount = TokenMount(*client_, plane_.folder())});
    kubelet_->Start();
  }
  bool Leads(const std::string& pod) {
    const auto leads = [&] {
      return Kubectl({"get", "pods", "-n", system_, "-l", "grapevine.dev/leader=true", "-o",
                      "name"}) == "pod/" + pod + "\n";
    };
    return Eventually(leads, /*limit=*/60s, /*turn=*/100ms);
  }
  absl::StatusOr<std::string> Wait(std::vector<std::string> arguments) {
    arguments.insert(arguments.begin(), {GRAPEVINE_BINARY, "wait"});
    return cluster::RunProgram(arguments);
  }

  RealClock clock_;
  cluster::ControlPlane& plane_ = cluster::SharedControlPlane();
  std::optional<chart::Helm> helm_;
  std::string system_;
  std::string jobs_;  // another namespace
  std::unique_ptr<kube::HttpApiClient> client_;
  std::unique_ptr<local::ProcessKubelet> kubelet_;
};

TEST_F(ChartInstallTest, AServerTakesWhatItRenders) {
  // The pod of `helm test` is not taken without.
  Kubectl({"create", "serviceaccount", "grapevine-test", "-n", system_});
  const std::string jobs = "{" + jobs_ + "}";
  const std::vector<std::string> combinations[] = {
      {},
      {"crds.keep=false", "commonLabels.team=ml", "podLabels.tier=a", "podAnnotations.a/b=c"},
      {"watchNamespaces=" + jobs, "rbac.nodes=false", "rbac.aggregatedRoles=false"},
      {"replicas=1", "networkPolicy.enabled=false", "podDisruptionBudget.enabled=false"},
      {"networkPolicy.workerNamespaces=" + jobs,
       "networkPolicy.metricsFrom[0].namespaceSelector.matchLabels.name=monitoring"},
      {"nodeSelector.disk=ssd", "tolerations[0].key=a", "tolerations[0].operator=Exists",
       "topologySpreadConstraints[0].maxSkew=1", "topologySpreadConstraints[0].topologyKey=zone",
       "topologySpreadConstraints[0].whenUnsatisfiable=DoNotSchedule",
       "topologySpreadConstraints[0].labelSelector.matchLabels.a=b",
       "affinity.nodeAffinity.preferredDuringSchedulingIgnoredDuringExecution[0].weight=1",
       "affinity.nodeAffinity.preferredDuringSchedulingIgnoredDuringExecution[0].preference"
       ".matchExpressions[0].key=a",
       "affinity.nodeAffinity.preferredDuringSchedulingIgnoredDuringExecution[0].preference"
       ".matchExpressions[0].operator=Exists",
       "priorityClassName=high", "imagePullSecrets[0].name=key"},
      {"serviceAccount.create=false", "serviceAccount.name=default", "rbac.create=false"},
      {"monitoring.dashboards.enabled=true"},
  };
  for (const std::vector<std::string>& values : combinations) {
    SCOPED_TRACE(fmt::format("{}", fmt::join(values, " ")));
    std::vector<std::string> options;
    for (const std::string& value : values) options.insert(options.end(), {"--set", value});
    const auto rendered = helm_->Template(system_, options);
    ASSERT_TRUE(rendered.ok()) << rendered.status();
    const std::string taken = Kubectl(
        {"apply", "--server-side", "--dry-run=server", "--validate=strict", "--force-conflicts"},
        *rendered);
    EXPECT_THAT(taken, HasSubstr("deployment.apps/grapevine"));
    EXPECT_THAT(taken, HasSubstr("trainingjob.grapevine.dev/grapevine-test"));
    EXPECT_THAT(taken, Not(HasSubstr("Warning")));  // of Pod Security, for one
  }
}

// In one namespace, with no right in others: the job of `helm test` and its end.
TEST_F(ChartInstallTest, ItsRightsSufficeForJobsOfOneNamespace) {
  const std::vector<std::string> values = {
      "--set", "crds.enabled=false",         "--set", "watchNamespaces={" + jobs_ + "}",
      "--set", "rbac.aggregatedRoles=false", "--set", "rbac.nodes=false"};
  ASSERT_NO_FATAL_FAILURE(Install(values));
  // What is left is the right to ask whose a token is.
  EXPECT_EQ(
      Kubectl({"get", "clusterroles", "-o", "name", "-l", "app.kubernetes.io/instance=grapevine"}),
      fmt::format("clusterrole.rbac.authorization.k8s.io/{}-grapevine-tokens\n", system_));
  auto first = StartOperator("first");
  StartKubelet();
  EXPECT_TRUE(Leads("first")) << first->Log();

  for (const json& access : Rendered("test/access.yaml", values)) {
    Kubectl({"apply", "--server-side"}, access.dump());
  }
  json job = Rendered("test/digits_job.yaml", values).at(0);
  job["spec"]["workers"]["template"]["spec"]["containers"] = {
      {{"name", "worker"},
       {"command", {GRAPEVINE_WORKER_BINARY}},
       {"env", {{{"name", "GRAPEVINE_METRICS"}, {"value", "127.0.0.1:0"}}}}}};
  Kubectl({"create"}, job.dump());
  const json pod = Rendered("test/waiting_pod.yaml", values).at(0);
  std::vector<std::string> arguments = pod["spec"]["containers"][0]["args"];
  arguments.erase(arguments.begin());  // the verb
  arguments.push_back("--kubeconfig=" + Account("grapevine-test"));
  const auto waited = Wait(arguments);
  ASSERT_TRUE(waited.ok()) << waited.status() << first->Log();
  EXPECT_THAT(*waited, HasSubstr("grapevine-test: Succeeded, 100 %"));
  EXPECT_THAT(Refusals(first->Log()), Each(HasSubstr("cannot list nodes")));

  // Another one takes over while the first one's pod has its label still.
  first->Signal(SIGKILL);
  first->Wait();
  auto second = StartOperator("second");
  EXPECT_TRUE(Leads("second")) << second->Log();
}

TEST_F(ChartInstallTest, ItsRightsSufficeForJobsOfAllNamespaces) {
  ASSERT_NO_FATAL_FAILURE(Install({"--set", "crds.enabled=false"}));
  auto grapevine = StartOperator("operator");
  StartKubelet();
  json job = Rendered("test/digits_job.yaml", {}).at(0);
  job["metadata"]["namespace"] = jobs_;
  job["spec"]["workers"]["template"]["spec"]["containers"] = {
      {{"name", "worker"},
       {"command", {GRAPEVINE_WORKER_BINARY}},
       {"env", {{{"name", "GRAPEVINE_METRICS"}, {"value", "127.0.0.1:0"}}}}}};
  Kubectl({"create"}, job.dump());
  const auto waited =
      Wait({"grapevine-test", "--namespace=" + jobs_, "--kubeconfig=" + plane_.kubeconfig()});
  EXPECT_TRUE(waited.ok()) << waited.status() << grapevine->Log();
  EXPECT_THAT(Refusals(grapevine->Log()), IsEmpty());
}

TEST_F(ChartInstallTest, WaitingEndsWithTheJobOrWithoutIt) {
  ASSERT_NO_FATAL_FAILURE(Install({"--set", "crds.enabled=false"}));
  auto grapevine = StartOperator("operator");
  json job = Rendered("test/digits_job.yaml", {}).at(0);
  job["metadata"]["namespace"] = jobs_;
  job["spec"]["activeDeadlineSeconds"] = 1;
  Kubectl({"create"}, job.dump());
  const std::vector<std::string> where = {"--namespace=" + jobs_,
                                          "--kubeconfig=" + plane_.kubeconfig()};
  const auto failed = Wait({"grapevine-test", where[0], where[1]});
  EXPECT_FALSE(failed.ok());
  EXPECT_THAT(std::string(failed.status().message()), HasSubstr("grapevine-test: Failed"))
      << failed.status();
  const auto missing = Wait({"nobody", where[0], where[1]});
  EXPECT_THAT(std::string(missing.status().message()),
              HasSubstr("no TrainingJob nobody in namespace " + jobs_));
  job["metadata"]["name"] = "long";
  job["spec"].erase("activeDeadlineSeconds");
  Kubectl({"create"}, job.dump());
  const auto late = Wait({"long", where[0], where[1], "--seconds=1"});
  EXPECT_THAT(std::string(late.status().message()), HasSubstr("long has not finished after 1 s"));
}

TEST_F(ChartInstallTest, NoJobIsLostWhenItIsUpgradedOrGoes) {
  // Tests share the kinds; a user's first release makes them.
  ASSERT_NO_FATAL_FAILURE(Install({"--take-ownership"}));
  json job = Rendered("test/digits_job.yaml", {}).at(0);
  job["metadata"]["namespace"] = jobs_;
  job["metadata"].erase("annotations");
  Kubectl({"create"}, job.dump());
  const std::string uid = UidOf("trainingjob", "grapevine-test", jobs_);
  ASSERT_NE(uid, "");
  const std::string crd = UidOf("crd", "trainingjobs.grapevine.dev", "default");

  ASSERT_NO_FATAL_FAILURE(Helm({"upgrade", "grapevine", helm_->package(), "--set", "replicas=3"}));
  EXPECT_EQ(Get("deployment", "grapevine", system_)["spec"]["replicas"], 3);
  EXPECT_EQ(UidOf("trainingjob", "grapevine-test", jobs_), uid);
  // What is no longer asked for is kept all the same.
  ASSERT_NO_FATAL_FAILURE(
      Helm({"upgrade", "grapevine", helm_->package(), "--set", "crds.enabled=false"}));
  EXPECT_EQ(UidOf("trainingjob", "grapevine-test", jobs_), uid);
  ASSERT_NO_FATAL_FAILURE(Helm({"upgrade", "grapevine", helm_->package()}));
  ASSERT_NO_FATAL_FAILURE(Helm({"uninstall", "grapevine"}));
  EXPECT_EQ(UidOf("crd", "trainingjobs.grapevine.dev", "default"), crd);
  EXPECT_EQ(UidOf("trainingjob", "grapevine-test", jobs_), uid);
  EXPECT_EQ(
      Kubectl({"get", "deployments,services,roles,networkpolicies", "-n", system_, "-o", "name"}),
      "");
  ASSERT_NO_FATAL_FAILURE(Install({}));
  EXPECT_EQ(UidOf("trainingjob", "grapevine-test", jobs_), uid);
  ASSERT_NO_FATAL_FAILURE(Helm({"uninstall", "grapevine"}));
}

}  // namespace
}  // namespace grapevine::programs
