#include "cli/nodes/listener.h"

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <thread>
#include <utility>

#include "api/object_fields.h"
#include "base/secret.h"
#include "base/tcp_address.h"
#include "cli/files/run_folder.h"
#include "cli/local/api_server.h"
#include "cli/nodes/fingerprints.h"
#include "cli/nodes/run_service.h"
#include "fmt/format.h"
#include "operator/training_job/apply.h"

namespace grapevine::nodes {
namespace {

using nlohmann::json;

constexpr int kNodesFormat = 1;
constexpr char kAuthoritySpace[] = "default";
constexpr Duration kTrialTimeout = 2s;
constexpr Duration kBetweenWarnings = 60s;
constexpr Duration kClosingTurn = 20ms;

// Create refuses an object with a resourceVersion.
json WithoutVersion(json object) {
  object["metadata"].erase("resourceVersion");
  return object;
}

}  // namespace

Listener::Listener(ListenerOptions options)
    : options_(std::move(options)), own_workers_(options_.own_workers) {}

absl::StatusOr<std::unique_ptr<Listener>> Listener::Open(ListenerOptions options) {
  std::unique_ptr<Listener> listener(new Listener(std::move(options)));
  if (std::ifstream file(listener->StateFile()); file) {
    listener->before_ = json::parse(file, nullptr, false);
    if (api::Child(listener->before_, "format") != kNodesFormat) {
      listener->news_.Put(fmt::format("warning: {} cannot be read, so the run has a new token",
                                      listener->StateFile()));
      listener->before_ = nullptr;
    }
  }
  if (absl::Status status = listener->ChooseAddresses(); !status.ok()) return status;
  if (absl::Status status = listener->ChooseSecrets(); !status.ok()) return status;
  listener->Describe();
  listener->terms_ = listener->Terms();
  return listener;
}

std::string Listener::StateFile() const { return options_.run_folder + "/" + files::kMachinesFile; }

controller::Request Listener::Key() const {
  return {options_.file.job.metadata.name_space, options_.file.job.metadata.name};
}

std::set<std::string> Listener::Members() const {
  std::set<std::string> pods;
  for (const coordinator::MemberStats& member : engine_->Stats(Key()).members) {
    if (member.alive) pods.insert(member.pod);
  }
  return pods;
}

// Machines were only checked against these, so they have to join again if one has changed.
std::string Listener::Terms() const {
  const json spec = api::ToJson(options_.file.job.spec);
  const auto sorted = [](const auto& files) { return Fingerprints(files.begin(), files.end()); };
  const json terms = {GRAPEVINE_VERSION, spec["algorithm"], spec["graph"],
                      sorted(description_.script()), sorted(description_.dataset())};
  return HashText(terms.dump(-1, ' ', false, json::error_handler_t::replace), 16);
}

absl::Status Listener::ChooseAddresses() {
  const std::string& asked = options_.listen;
  const size_t colon = asked.rfind(':');
  const std::string host = colon == std::string::npos || colon == 0 ? "0.0.0.0" : HostIn(asked);
  const auto ports = ParsePorts(asked.empty() ? "0" : asked.substr(colon + 1));
  if (!ports || ports->first != ports->last) {
    return absl::InvalidArgumentError(
        fmt::format("--listen {}: allowed is HOST:PORT, a port, or nothing", asked));
  }
  listen_ = HostPort(host, ports->first);
  const json& earlier = api::Child(before_, "port");
  if (ports->first == 0 && earlier.is_number_integer() &&
      local::ProbePort::Open(HostPort(host, earlier)).ok()) {
    listen_ = HostPort(host, earlier);
  }
  const auto tried = local::ProbePort::Open(listen_);
  if (!tried.ok()) {
    return absl::InvalidArgumentError(fmt::format("--listen {}: cannot listen there: {}", asked,
                                                  std::string(tried.status().message())));
  }
  // A machine's own name often stands for a loopback address.
  const std::string bound = (*tried)->host();
  const bool loopback = web::IsLoopback(HostPort(bound, 0));
  description_.set_loopback(loopback);
  const auto peers = PeerAddress(IsEverywhere(bound) ? "0.0.0.0" : bound, options_.ports,
                                 api::AllReplicas(options_.file.job.spec));
  if (!peers.ok()) return peers.status();
  peer_address_ = *peers;
  const auto range = ParsePorts(options_.ports);
  if (range && range->first <= ports->first && ports->first <= range->last) {
    return absl::InvalidArgumentError(
        fmt::format("--ports {}: allowed is a range without the port of --listen", options_.ports));
  }
  auto probe = local::ProbePort::Open(peer_address_);
  if (!probe.ok()) {
    return absl::InvalidArgumentError(fmt::format("--ports {}: cannot listen there: {}",
                                                  options_.ports,
                                                  std::string(probe.status().message())));
  }
  probe_port_ = *std::move(probe);
  return absl::OkStatus();
}

// The token is made of the authority, and the engine needs it before it has an API server to read.
absl::Status Listener::ChooseSecrets() {
  local::ApiServer scratch;
  if (const json& earlier = api::Child(before_, "secret"); earlier.is_object()) {
    scratch.Create(authority::kSecrets, earlier).IgnoreError();  // then there is a new one
  }
  authority::Authority authority(&scratch, {.name_space = kAuthoritySpace, .wall = [] {
                                              return std::chrono::system_clock::now();
                                            }});
  if (absl::Status status = authority.Load(); !status.ok()) {
    return absl::InvalidArgumentError(
        fmt::format("{}: {}", StateFile(), std::string(status.message())));
  }
  const auto secret = scratch.Get(authority::kSecrets, kAuthoritySpace, authority::kSecretName);
  if (!secret.ok()) return secret.status();
  secret_ = WithoutVersion(*secret);
  authority_ = authority.trusted();
  const std::string earlier = api::Text(before_, "token");
  credentials_.token = IsTokenOf(earlier, authority_) ? earlier : MakeToken(authority_);
  token_file_.emplace(credentials_.token);
  return absl::OkStatus();
}

void Listener::Describe() {
  const api::TrainingJobSpec& spec = options_.file.job.spec;
  description_.set_job_json(options_.file.object.dump());
  description_.set_folder(WorkingFolder());
  description_.set_worker(options_.worker);
  if (options_.own_workers) description_.set_probe_port(probe_port_->port());
  const Fingerprints script = OfScript(spec.workers.pod_template);
  description_.mutable_script()->insert(script.begin(), script.end());
  const Fingerprints dataset = OfDataset(spec.training.dataset.path);
  description_.mutable_dataset()->insert(dataset.begin(), dataset.end());
  if (spec.checkpoint.path.empty()) return;
  description_.set_mark(fmt::format("{}/.mark-{}", options_.run_folder, RandomText(8)));
}

void Listener::Configure(assembly::JobEngineOptions& engine) {
  engine.server.listen = listen_;
  engine.authentication.authority_name_space = kAuthoritySpace;
  engine.authentication.run_token = credentials_.token;
  engine.hooks.mutate_spec = [this](api::TrainingJobSpec& spec) {
    if (!own_workers_) spec.workers.replicas = 0;
    spec.resumes = options_.resumes;
    registry_->AddGroups(spec);
  };
  engine.server.extra_service = MakeRunService(
      {.token = credentials_.token,
       .greet =
           [this] {
             v1::Greeting greeting;
             greeting.set_authority(authority_);
             greeting.set_release(GRAPEVINE_VERSION);
             greeting.set_unix_seconds(std::chrono::system_clock::now().time_since_epoch() / 1s);
             return greeting;
           },
       .describe = [this] { return description_; },
       .join =
           [this](const v1::Offer& offer, const std::string& host) {
             const auto port = static_cast<int>(offer.probe_port());
             return registry_->Join(offer, host, TryToConnect(host, port, kTrialTimeout));
           },
       .sync = [this](const v1::State& state) { return registry_->Sync(state); },
       .on_wrong_token =
           [this](const std::string& host) {
             const Time now = clock_->Now();
             if (now < next_warning_.load()) return;
             next_warning_ = now + kBetweenWarnings;
             news_.Put(fmt::format("warning: {} is refused: its token is wrong", host));
           }});
}

void Listener::Configure(PodSetup& pods) const {
  pods.variables = {
      {"GRAPEVINE_LISTEN", peer_address_},
      {"GRAPEVINE_ADVERTISE", "0.0.0.0"},  // the coordinator's host, as each peer knows it
      {"GRAPEVINE_TOKEN", token_file_->path()}};
}

void Listener::Attach(controller::ApiClient* client, const Clock* clock,
                      assembly::JobEngine* engine) {
  client_ = client;
  clock_ = clock;
  engine_ = engine;
  client->Create(authority::kSecrets, secret_).IgnoreError();  // it is empty, so this works
  registry_ = std::make_unique<NodeRegistry>(
      NodeRegistryOptions{.client = client,
                          .clock = clock,
                          .job = options_.file.job,
                          .on_change = [this] { engine_->Enqueue(Key()); },
                          .members = [this] { return Members(); },
                          .has_own_workers = [this] { return own_workers_.load(); }});
  if (!description_.mark().empty()) std::ofstream(description_.mark()).put('\n');
  RestoreMachines();
}

// The operator then finds what a new leader finds in a cluster.
void Listener::RestoreMachines() {
  const bool fit = api::Text(before_, "terms") == terms_;
  if (!fit || api::Child(before_, "machines").empty()) {
    if (before_.is_null() || options_.resumes) return;
    news_.Put("warning: the run has left no checkpoint, so training begins anew");
    return;
  }
  try {
    registry_->Restore(before_.at("machines"));
    const json& graph = before_.at("graph");
    auto made = client_->Create(training_job::kCommunicationGraphs, graph);
    if (!made.ok()) return;  // members report their views when they register
    (*made)["status"] = graph.at("status");
    client_->UpdateStatus(training_job::kCommunicationGraphs, *made)
        .IgnoreError();  // nobody else writes it yet
  } catch (const json::exception& error) {
    news_.Put(fmt::format("warning: {} is damaged: {}", StateFile(), error.what()));
  }
}

void Listener::Announce() {
  const std::string asked = HostIn(listen_);
  const std::string host = IsEverywhere(asked) ? local::OwnAddress() : asked;
  credentials_.address = HostPort(host.empty() ? "127.0.0.1" : host, engine_->topology_port());
  Save(/*with_machines=*/true);
  std::vector<std::string> keys = {WorkingFolder()};
  if (const auto slurm = OwnSlurmTask(); slurm && slurm->tasks > 1) keys.push_back(slurm->step);
  for (const std::string& key : keys) {
    const std::string file = CredentialsFileOf(key);
    const absl::Status status = file.empty()
                                    ? absl::NotFoundError("HOME is not set")
                                    : WritePrivately(file, ToArguments(credentials_) + "\n");
    if (status.ok()) credentials_files_.push_back(file);
    if (!status.ok()) news_.Put(fmt::format("warning: {}", std::string(status.message())));
  }
  news_.Put(fmt::format("to add a machine: grapevine join {} --token TOKEN; the token is in {}",
                        credentials_.address,
                        credentials_files_.empty() ? StateFile() : credentials_files_.front()));
  news_.Put(fmt::format("if this machine is lost, --resume {} takes the others back",
                        options_.file.job.metadata.uid));
  if (host.empty() || description_.loopback()) {
    news_.Put(fmt::format("warning: other machines cannot reach this one: {}",
                          host.empty() ? "it has no network" : "it listens on a loopback address"));
  }
  if (options_.file.job.spec.exchange.encryption == api::Encryption::kNone) {
    news_.Put("warning: without encryption, all who reach the ports can read and change the model");
  }
}

std::string Listener::JoinCommand() const { return "grapevine join " + ToArguments(credentials_); }

std::vector<std::string> Listener::Tick(const std::string& progress) {
  probe_port_->Drain();
  registry_->Tick(progress, "");
  Save(/*with_machines=*/true);
  const bool waits = !own_workers_ && Members().empty();
  const std::string why =
      waits ? registry_->CanStartTraining(files::HasCheckpoint(options_.run_folder + "/logs")) : "";
  if (std::exchange(why_waiting_, why) != why && !why.empty()) news_.Put("warning: " + why);
  std::vector<std::string> news;
  for (std::string& line : news_.TakeAll()) news.push_back(std::move(line));
  for (std::string& line : registry_->TakeNews()) news.push_back(std::move(line));
  return news;
}

void Listener::Save(bool with_machines) {
  const controller::Request key = Key();
  const bool has_machines = with_machines && registry_->workers() > 0;
  const auto graph =
      has_machines ? client_->Get(training_job::kCommunicationGraphs, key.name_space, key.name)
                   : absl::NotFoundError("not needed");
  const std::string versions =
      has_machines ? fmt::format("{} {}", registry_->revision(),
                                 graph.ok() ? controller::ResourceVersionOf(*graph) : "")
                   : "none";
  if (saved_ == versions) return;
  const json state = {{"format", kNodesFormat},
                      {"token", credentials_.token},
                      {"port", engine_->topology_port()},
                      {"secret", secret_},
                      {"terms", terms_},
                      {"machines", has_machines ? registry_->Save() : json()},
                      {"graph", graph.ok() ? WithoutVersion(*graph) : json()}};
  const absl::Status status = WritePrivately(StateFile(), state.dump());
  if (!status.ok() && !unsaved_told_)
    news_.Put(fmt::format("warning: {}", std::string(status.message())));
  unsaved_told_ = !status.ok();
  if (status.ok()) saved_ = versions;
}

void Listener::Close(const std::string& ending, Duration timeout) {
  std::error_code ignored;
  for (const std::string& file : credentials_files_) {
    // A later run in the same folder may have replaced it.
    if (ReadCredentials(file) == credentials_) std::filesystem::remove(file, ignored);
  }
  std::filesystem::remove(description_.mark(), ignored);
  Save(/*with_machines=*/false);
  registry_->Tick("", ending);
  const Time deadline = clock_->Now() + timeout;
  while (registry_->AnyActiveWithin(timeout) && clock_->Now() < deadline) {
    std::this_thread::sleep_for(kClosingTurn);
  }
}

}  // namespace grapevine::nodes
