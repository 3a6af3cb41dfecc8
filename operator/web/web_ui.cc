#include "operator/web/web_ui.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <utility>

#include "base/check.h"
#include "base/secret.h"
#include "operator/web/static_files.h"

namespace grapevine::web {
namespace {

using nlohmann::json;

constexpr std::string_view kJobs = "/api/jobs";
constexpr int kHistoryShare = 100;  // of a thread, 1 / kHistoryShare is busy with it

constexpr Duration kLoadingPause = 500ms;  // at most, between two requests of a page that loads
constexpr Duration kLongestAwait = 3s;

constexpr char kWrongToken[] =
    "The token is missing or wrong. Open the address that grapevine run shows on a terminal. It is "
    "also in the file web-ui.key, beside the job's checkpoints and logs.";

// Forbids content from other hosts, inline scripts and frames around the page.
constexpr char kPolicy[] =
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

struct Verb {
  std::string_view name;
  char key;
};
constexpr Verb kVerbs[] = {{"more", '+'}, {"fewer", '-'},   {"kill", 'k'},
                           {"slow", 's'}, {"restore", 'r'}, {"stop", 'q'}};

api::WallTime Now() { return std::chrono::system_clock::now(); }

std::string HeaderOf(const HttpRequest& request, const char* name) {
  const auto header = request.headers.find(name);
  return header == request.headers.end() ? "" : header->second;
}

// The parts of the path after /api/jobs: NAMESPACE, NAME, VERB, POD. Missing ones are empty;
// nullopt if there are more.
std::optional<std::array<std::string, 4>> PartsOf(std::string_view path) {
  std::array<std::string, 4> parts;
  path.remove_prefix(kJobs.size());
  for (std::string& part : parts) {
    if (path.empty()) return parts;
    path.remove_prefix(1);
    part = path.substr(0, path.find('/'));
    path.remove_prefix(part.size());
  }
  return path.empty() ? std::optional(parts) : std::nullopt;
}

HttpAnswer NoSuchJob() { return {.status = 404, .body = "There is no such job."}; }

}  // namespace

bool IsLoopback(std::string_view address) {
  const bool has_port = address.ends_with(']') ? false : address.contains(':');
  const std::string_view host = has_port ? address.substr(0, address.rfind(':')) : address;
  if (host == "localhost" || host == "[::1]") return true;
  // A name such as 127.0.0.1.example.org may belong to another machine.
  return host.starts_with("127.") && host.find_first_not_of("0123456789.") == host.npos;
}

WebUi::WebUi(WebUiOptions options) : options_(std::move(options)), thread_([this] { Remember(); }) {
  GRAPEVINE_CHECK(!options_.press || !options_.token.empty());
}

WebUi::~WebUi() {
  {
    MutexLock lock(mutex_);
    ending_ = true;
  }
  changed_.NotifyAll();
  thread_.join();
}

void WebUi::Remember() {
  const RealClock clock;
  MutexLock lock(mutex_);
  while (!ending_) {
    const Time began = clock.Now();
    history_.Take(options_.source.list(), Now(), options_.source.stats);
    const Duration took = clock.Now() - began;
    const Time next = began + std::max(FromSeconds(History::kFirstInterval), kHistoryShare * took);
    while (!ending_ && changed_.WaitUntil(mutex_, next)) {
    }
  }
}

void WebUi::Note(const coordinator::JobKey& job, bool warning, const std::string& text,
                 const std::string& reason) {
  history_.Note(job, Now(), warning, text, reason);
}

void WebUi::AwaitPages() const {
  const RealClock clock;
  const Time deadline = clock.Now() + kLongestAwait;
  for (Time now; (now = clock.Now()) < deadline; std::this_thread::sleep_for(10ms)) {
    if (uninformed_.use_count() == 1 && now > page_asked_at_.load() + kLoadingPause) return;
  }
}

HttpAnswer WebUi::Answer(const HttpRequest& request) {
  const bool is_api = request.path == kJobs || request.path.starts_with("/api/jobs/");
  HttpAnswer answer;
  if (is_api && !IsAuthorized(request)) {
    answer = {.status = 403, .body = kWrongToken};
  } else if (request.method == "POST") {
    answer = is_api ? Press(request) : HttpAnswer{.status = 405};
  } else if (request.path == "/api/token") {
    answer = {.type = "application/json", .body = ToText({{"valid", IsAuthorized(request)}})};
  } else {
    answer = is_api ? Get(request) : StaticFile(request.path);
    if (!is_api || answer.stream) page_asked_at_ = RealClock().Now();
  }
  answer.headers = {{"Content-Security-Policy", kPolicy},
                    {"Cross-Origin-Resource-Policy", "same-origin"},
                    {"Referrer-Policy", "no-referrer"},
                    {"X-Content-Type-Options", "nosniff"}};
  return answer;
}

HttpAnswer WebUi::Get(const HttpRequest& request) {
  const std::string elsewhere = options_.elsewhere ? options_.elsewhere() : "";
  if (!elsewhere.empty()) return {.status = 503, .body = elsewhere};
  std::function<json()> read = [this] { return Jobs(); };
  std::function<json()> more = [] { return json::object(); };
  if (request.path != kJobs) {
    const auto parts = PartsOf(request.path);
    const coordinator::JobKey key =
        parts ? coordinator::JobKey{(*parts)[0], (*parts)[1]} : coordinator::JobKey();
    if (!parts || !(*parts)[2].empty() || !options_.source.job(key)) return NoSuchJob();
    read = [this, key] { return Job(key); };
    more = [this, key] { return Past(key); };
  }
  if (HeaderOf(request, "accept").find("text/event-stream") == std::string::npos) {
    json state = read();
    state.update(more());
    return {.type = "application/json", .body = ToText(state)};
  }
  std::erase_if(feeds_, [](const auto& feed) { return feed.second.expired(); });
  std::shared_ptr<Feed> feed = feeds_[request.path].lock();
  if (!feed) feeds_[request.path] = feed = std::make_shared<Feed>(read, more);
  return {.type = "text/event-stream",
          .stream = [feed, seen = Feed::Seen(), uninformed = uninformed_, told = false]() mutable {
            if (told) uninformed.reset();  // the last text has been sent by now
            std::string text = feed->Next(seen, RealClock().Now());
            const json& state = feed->state();
            told =
                state.contains("jobs") ? std::ranges::all_of(state["jobs"], IsOver) : IsOver(state);
            return text;
          }};
}

std::optional<JobNow> WebUi::Find(const coordinator::JobKey& key) const {
  std::optional<JobNow> now = options_.source.job(key);
  if (now) now->is_public = options_.token.empty();
  return now;
}

json WebUi::Jobs() const {
  json jobs = json::object();
  for (const api::ObjectMeta& job : options_.source.list()) {
    const auto now = Find({job.name_space, job.name});
    if (now) jobs[job.name_space + "/" + job.name] = SummaryJson(*now);
  }
  json list = {{"jobs", std::move(jobs)}, {"buttons", options_.press != nullptr}};
  if (!options_.token.empty()) list["needsToken"] = true;
  return list;
}

json WebUi::Job(const coordinator::JobKey& key) const {
  const auto now = Find(key);
  if (!now) return {{"state", "Deleted"}};
  json job = JobJson(*now);
  job["events"] = history_.Events(key, now->job.metadata, now->is_public);
  job["buttons"] = options_.press != nullptr;
  if (!options_.token.empty()) job["needsToken"] = true;
  return job;
}

json WebUi::Past(const coordinator::JobKey& key) const {
  const auto now = options_.source.job(key);
  if (!now) return json::object();
  const auto end = api::ParseWallTime(now->job.status.completion_time);
  return {{"seconds", AgeOf(now->job.metadata, end.value_or(Now()))},
          {"history", history_.Series(key)}};
}

bool WebUi::IsAuthorized(const HttpRequest& request) const {
  return options_.token.empty() ||
         IsSameSecret(HeaderOf(request, "authorization"), "Bearer " + options_.token);
}

HttpAnswer WebUi::Press(const HttpRequest& request) const {
  if (!options_.press) return {.status = 403, .body = "This web UI is read-only."};
  const auto parts = PartsOf(request.path);
  if (!parts || !options_.source.job({(*parts)[0], (*parts)[1]})) return NoSuchJob();
  const auto* const verb = std::ranges::find(kVerbs, (*parts)[2], &Verb::name);
  if (verb == std::end(kVerbs)) return {.status = 404, .body = "There is no such action."};
  options_.press(verb->key, (*parts)[3]);
  return {.status = 202};
}

}  // namespace grapevine::web
