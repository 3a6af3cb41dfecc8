#include "cli/nodes/listener.h"

#include <chrono>
#include <filesystem>
#include <fstream>
#include <thread>
#include <utility>

#include "absl/strings/str_join.h"
#include "base/secret.h"
#include "base/tcp_address.h"
#include "cli/local/host.h"
#include "cli/nodes/credentials_folder.h"
#include "cli/nodes/fingerprints.h"
#include "cli/nodes/listen_options.h"
#include "cli/nodes/run_service.h"
#include "cli/output/messages.h"
#include "fmt/format.h"
#include "operator/training_job/apply.h"

namespace grapevine::nodes {
namespace {

using nlohmann::json;

constexpr Duration kProbeTimeout = 2s;
constexpr Duration kTokenWarningPeriod = 60s;
constexpr Duration kClosePollPeriod = 20ms;

}  // namespace

Listener::Listener(ListenerOptions options)
    : options_(std::move(options)),
      state_file_(options_.folder, CredentialsFolder::OfThisUser()),
      resumes_(options_.folder.resumes()),
      own_workers_(options_.own_workers) {}

absl::StatusOr<std::unique_ptr<Listener>> Listener::Open(ListenerOptions options) {
  std::unique_ptr<Listener> listener(new Listener(std::move(options)));
  if (absl::Status status = listener->LoadState(); !status.ok()) return status;
  if (absl::Status status = listener->ChoosePorts(); !status.ok()) return status;
  const HeadState previous = listener->previous_.value_or(HeadState());
  auto loaded = LoadOrCreateAuthority(previous.secret, previous.token);
  if (!loaded.ok()) {
    return absl::InvalidArgumentError(fmt::format("{}: {}",
                                                  listener->options_.folder.head_state_file(),
                                                  std::string(loaded.status().message())));
  }
  listener->authority_ = *std::move(loaded);
  listener->DescribeJob();
  return listener;
}

absl::Status Listener::LoadState() {
  const auto text = state_file_.Read();
  if (!text.ok() || !*text) return text.status();
  previous_ = ParseHeadState(**text);
  if (!previous_) {
    messages_.Put(output::kStateUnreadable(options_.folder.head_state_file()));
  } else if (previous_->token.empty()) {
    messages_.Put(
        output::Info("the job has a new token, since its folder cannot keep one private"));
  }
  return absl::OkStatus();
}

controller::Request Listener::Key() const {
  return {options_.file.job.metadata.name_space, options_.file.job.metadata.name};
}

std::set<std::string> Listener::ReadyPods() const {
  std::set<std::string> pods;
  for (const coordinator::MemberStats& member : engine_->Stats(Key()).members) {
    if (member.alive) pods.insert(member.pod);
  }
  return pods;
}

absl::Status Listener::ChoosePorts() {
  const auto address = ParseListenAddress(options_.listen, options_.ports);
  if (!address.ok()) return address.status();
  // The other nodes still call the previous port.
  const bool reuse = address->port == 0 && previous_ &&
                     local::ProbePort::Open(HostPort(address->host, previous_->port)).ok();
  listen_ = HostPort(address->host, reuse ? previous_->port : address->port);
  const auto tried = local::ProbePort::Open(listen_);
  if (!tried.ok()) {
    return absl::InvalidArgumentError(fmt::format("--listen: cannot listen on {}: {}", listen_,
                                                  std::string(tried.status().message())));
  }
  // A node's own hostname often resolves to a loopback address.
  const std::string bound = (*tried)->host();
  description_.set_loopback(web::IsLoopback(HostPort(bound, 0)));
  const auto peers = PeerAddress(IsEverywhere(bound) ? "0.0.0.0" : bound, options_.ports,
                                 api::AllReplicas(options_.file.job.spec));
  if (!peers.ok()) return peers.status();
  peer_address_ = *peers;
  auto probe = local::ProbePort::Open(peer_address_);
  if (!probe.ok()) {
    return absl::InvalidArgumentError(fmt::format("--ports: cannot listen on {}: {}", peer_address_,
                                                  std::string(probe.status().message())));
  }
  probe_port_ = *std::move(probe);
  return absl::OkStatus();
}

void Listener::DescribeJob() {
  const api::TrainingJobSpec& spec = options_.file.job.spec;
  description_.set_job_json(options_.file.object.dump());
  description_.set_folder(WorkingFolder());
  description_.set_worker(options_.worker);
  if (options_.own_workers) description_.set_probe_port(probe_port_->port());
  const Fingerprints script = OfScript(spec.workers.pod_template);
  description_.mutable_script()->insert(script.begin(), script.end());
  const Fingerprints dataset = OfDataset(spec.training.dataset.path);
  description_.mutable_dataset()->insert(dataset.begin(), dataset.end());
  config_hash_ = ConfigHash(GRAPEVINE_VERSION, spec, script, dataset);
  if (spec.checkpoint.path.empty()) return;
  description_.set_mark(fmt::format("{}/.mark-{}", options_.folder.path(), RandomText(8)));
}

void Listener::Configure(assembly::JobEngineOptions& engine) {
  engine.server.listen = listen_;
  engine.hooks.mutate_spec = [this](api::TrainingJobSpec& spec) {
    if (!own_workers_) spec.workers.replicas = 0;
    registry_->AddGroups(spec);
  };
  engine.server.extra_service = MakeRunService(
      {.token = authority_.token,
       .greet = [this] { return Greeting(); },
       .describe = [this] { return description_; },
       .join =
           [this](const v1::Offer& offer, const std::string& host) {
             const auto port = static_cast<int>(offer.probe_port());
             return registry_->Join(offer, host, TryToConnect(host, port, kProbeTimeout));
           },
       .sync = [this](const v1::State& state) { return registry_->Sync(state); },
       .on_wrong_token = [this](const std::string& host) { WarnOfWrongToken(host); }});
}

v1::Greeting Listener::Greeting() const {
  v1::Greeting greeting;
  greeting.set_authority(authority_.certificate);
  greeting.set_release(GRAPEVINE_VERSION);
  greeting.set_unix_seconds(std::chrono::system_clock::now().time_since_epoch() / 1s);
  return greeting;
}

void Listener::WarnOfWrongToken(const std::string& host) {
  const Time now = clock_->Now();
  if (now < next_token_warning_.load()) return;
  next_token_warning_ = now + kTokenWarningPeriod;
  messages_.Put(output::kWrongToken(host));
}

void Listener::Configure(PodSetup& pods) const {
  pods.variables["GRAPEVINE_LISTEN"] = peer_address_;
  pods.variables["GRAPEVINE_ADVERTISE"] =
      "0.0.0.0";  // the coordinator's host, as each peer knows it
}

void Listener::Attach(controller::ApiClient* client, const Clock* clock,
                      assembly::JobEngine* engine) {
  client_ = client;
  clock_ = clock;
  engine_ = engine;
  client->Create(authority::kSecrets, authority_.secret).IgnoreError();  // cannot exist yet
  registry_ = std::make_unique<NodeRegistry>(
      NodeRegistryOptions{.client = client,
                          .clock = clock,
                          .job = options_.file.job,
                          .on_change = [this] { engine_->Enqueue(Key()); },
                          .ready_pods = [this] { return ReadyPods(); },
                          .has_own_workers = [this] { return own_workers_.load(); }});
  if (!description_.mark().empty()) std::ofstream(description_.mark()).put('\n');
  RestoreNodes();
}

// Creates the objects that a new leader would find in a cluster.
void Listener::RestoreNodes() {
  if (!previous_) return;
  if (previous_->config_hash != config_hash_ || previous_->nodes.empty()) {
    if (!resumes_) messages_.Put(output::kNoCheckpoint());
    return;
  }
  try {
    registry_->Restore(previous_->nodes);
    auto made = client_->Create(training_job::kCommunicationGraphs, previous_->graph);
    if (!made.ok()) return;  // workers report their neighbours when they register
    (*made)["status"] = previous_->graph.at("status");
    client_->UpdateStatus(training_job::kCommunicationGraphs, *made)
        .IgnoreError();  // there is no other writer yet
  } catch (const json::exception& error) {
    messages_.Put(output::Warning(
        fmt::format("{} is damaged: {}", options_.folder.head_state_file(), error.what())));
  }
}

void Listener::Announce() {
  const std::string bound = HostIn(listen_);
  const auto hosts = IsEverywhere(bound) ? local::OwnAddresses() : std::vector{bound};
  const std::string host = hosts.empty() ? "" : hosts.front();
  credentials_ = {.address = HostPort(host.empty() ? "127.0.0.1" : host, engine_->topology_port()),
                  .token = authority_.token};
  SaveState(/*with_nodes=*/true);
  const std::string file = WriteCredentials();
  if (file.empty() && saved_in_.empty()) {
    messages_.Put(output::Warning(
        "no file has the token, so only a terminal shows it; set HOME to a folder that can keep "
        "files private"));
  } else {
    messages_.Put(output::kJoinHint(credentials_.address, file.empty() ? saved_in_ : file));
  }
  if (!file.empty()) {
    messages_.Put(output::Info("with a shared home folder: grapevine join --run " +
                               options_.file.job.metadata.uid));
  }
  messages_.Put(
      output::Info("other users can see --token; prefer --token-file or GRAPEVINE_JOIN_TOKEN"));
  if (hosts.size() > 1) {
    messages_.Put(output::Info(fmt::format("if other nodes cannot reach {}, try {}", host,
                                           absl::StrJoin(hosts.begin() + 1, hosts.end(), " or "))));
  }
  messages_.Put(output::kResumeHint(options_.file.job.metadata.uid));
  if (host.empty() || description_.loopback()) {
    messages_.Put(output::kHeadUnreachable(host.empty() ? "it has no network"
                                                        : "it listens on a loopback address"));
  }
  if (options_.file.job.spec.exchange.encryption == api::Encryption::kNone) {
    messages_.Put(output::kUnencrypted());
  }
}

// Includes those before --resume, since nodes that were submitted then still name them.
std::set<std::string> Listener::SlurmJobs() const {
  std::set<std::string> ids = previous_ ? previous_->slurm_jobs : std::set<std::string>();
  if (options_.task.in_job()) ids.insert({options_.task.job, options_.task.job_id});
  return ids;
}

std::string Listener::WriteCredentials() {
  std::vector<std::string> keys = {WorkingFolder()};
  for (const std::string& id : SlurmJobs()) keys.push_back(KeyOfSlurmJob(id));
  if (options_.task.tasks > 1) keys.push_back(options_.task.step);
  const CredentialsFolder folder = CredentialsFolder::OfThisUser();
  const PublishedHead head{options_.file.job.metadata.uid, credentials_};
  std::string first;
  for (const std::string& key : keys) {
    const auto file = folder.Publish(head, key);
    if (!file.ok()) {
      messages_.Put(output::Warning(std::string(file.status().message())));
      return first;
    }
    if (first.empty()) first = *file;
  }
  return first;
}

std::string Listener::JoinCommand() const { return "grapevine join " + ToArguments(credentials_); }

std::vector<output::Message> Listener::Tick(const output::Message& progress,
                                            const std::string& chief) {
  probe_port_->Drain();
  registry_->Tick(progress, chief);
  SaveState(/*with_nodes=*/true);
  WarnIfTrainingCannotStart();
  std::vector<output::Message> messages;
  for (output::Message& each : messages_.TakeAll()) messages.push_back(std::move(each));
  for (output::Message& each : registry_->TakeMessages()) messages.push_back(std::move(each));
  return messages;
}

void Listener::WarnIfTrainingCannotStart() {
  output::Message warning;
  if (!own_workers_ && ReadyPods().empty()) {
    const bool has_checkpoint =
        options_.has_first_weights || options_.folder.HasCheckpoint().value_or(resumes_);
    if (registry_->BlocksStart(has_checkpoint)) {
      warning = has_checkpoint ? output::kNeedsNodeWithCheckpoint() : output::kNeedsReachableNode();
    }
  }
  const bool changed = std::exchange(start_warning_, warning.text) != warning.text;
  if (changed && !warning.text.empty()) messages_.Put(std::move(warning));
}

void Listener::SaveState(bool with_nodes) {
  const controller::Request key = Key();
  const bool has_nodes = with_nodes && registry_->workers() > 0;
  auto graph = has_nodes
                   ? client_->Get(training_job::kCommunicationGraphs, key.name_space, key.name)
                   : absl::NotFoundError("not needed");
  const std::string versions =
      has_nodes ? fmt::format("{} {}", registry_->revision(),
                              graph.ok() ? controller::ResourceVersionOf(*graph) : "")
                : "none";
  if (saved_versions_ == versions) return;
  if (graph.ok()) (*graph)["metadata"].erase("resourceVersion");  // Create would reject it
  const HeadState state{.token = authority_.token,
                        .port = engine_->topology_port(),
                        .secret = authority_.secret,
                        .config_hash = config_hash_,
                        .nodes = has_nodes ? registry_->Save() : json(),
                        .graph = graph.ok() ? *std::move(graph) : json(),
                        .slurm_jobs = SlurmJobs()};
  const absl::StatusOr<std::string> file = state_file_.Write(state);
  const absl::Status& status = file.status();
  saved_in_ = file.value_or("");
  if (!status.ok() && !save_failed_) messages_.Put(output::Warning(std::string(status.message())));
  save_failed_ = !status.ok();
  if (!absl::IsUnavailable(status)) saved_versions_ = versions;
}

void Listener::Close(files::JobResult result, Duration timeout) {
  CredentialsFolder::OfThisUser().Withdraw({options_.file.job.metadata.uid, credentials_});
  std::error_code ignored;
  std::filesystem::remove(description_.mark(), ignored);
  SaveState(/*with_nodes=*/false);
  state_file_.Withdraw();
  registry_->Finish(result);
  const Time deadline = clock_->Now() + timeout;
  while (registry_->AnyActiveWithin(timeout) && clock_->Now() < deadline) {
    std::this_thread::sleep_for(kClosePollPeriod);
  }
}

}  // namespace grapevine::nodes
