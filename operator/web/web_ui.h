#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

#include "base/http_server.h"
#include "base/mutex.h"
#include "operator/coordinator/job_config.h"
#include "operator/web/feed.h"
#include "operator/web/history_store.h"
#include "operator/web/job_json.h"

namespace grapevine::web {

// The web UI's data source. Called on the threads of the WebUi and of the HTTP server.
struct JobSource {
  std::function<std::vector<api::ObjectMeta>()> list;
  std::function<coordinator::JobStats(const coordinator::JobKey&)> stats;
  std::function<std::optional<JobNow>(const coordinator::JobKey&)> job;  // nullopt: there is none
};

struct WebUiOptions {
  JobSource source;
  // Why there are no jobs to see here, in words for the user; empty if there are. Null: always.
  std::function<std::string()> elsewhere;
  // Does what a key of the terminal does: + - k s r q. It affects `pod`, if that is not empty.
  // Null: the UI is read-only. REQUIRES: otherwise there is a token.
  std::function<void(char key, const std::string& pod)> press;
  // If not empty, requests about jobs need the header `Authorization: Bearer TOKEN`. No answer
  // contains it. If empty, anyone may read, and so messages are left out: see JobNow.
  std::string token;
};

// True if `address`, a host with or without a port, can only be this machine.
bool IsLoopback(std::string_view address);

// The web UI and its JSON API, which docs/reference/metrics.md describes:
//
//   GET /                                  the page
//   GET /api/jobs                          all jobs
//   GET /api/jobs/NAMESPACE/NAME           one of them; both as a stream for `Accept:
//                                          text/event-stream`, see Feed
//   POST /api/jobs/NAMESPACE/NAME/kill/POD and so on, if there is `press`
//   GET /api/token                         whether the request has the token
//
// Another website cannot make a browser send the token, so Host and Origin need no check.
// Thread-safe, but Answer must be called on the server's thread.
class WebUi {
 public:
  explicit WebUi(WebUiOptions options);
  ~WebUi();

  HttpAnswer Answer(const HttpRequest& request);

  // Shows an event of the job: its `text`, or its `reason` if there is no token.
  void Note(const coordinator::JobKey& job, bool warning, const std::string& text,
            const std::string& reason);

  // Call it when the only job is over, before the server ends. Returns once each open or loading
  // page has been sent that, or after a few seconds.
  void AwaitPages() const;

 private:
  HttpAnswer Get(const HttpRequest& request);
  HttpAnswer Press(const HttpRequest& request) const;
  bool IsAuthorized(const HttpRequest& request) const;
  std::optional<JobNow> Find(const coordinator::JobKey& key) const;
  nlohmann::json Jobs() const;
  nlohmann::json Job(const coordinator::JobKey& key) const;
  nlohmann::json Past(const coordinator::JobKey& key) const;
  void Remember();

  const WebUiOptions options_;
  HistoryStore history_;
  std::map<std::string, std::weak_ptr<Feed>> feeds_;  // by path; only Answer uses it
  // Each stream has a copy until it has sent that its job is over.
  const std::shared_ptr<int> uninformed_ = std::make_shared<int>();
  std::atomic<Time> page_asked_at_{};  // for a file or a stream
  Mutex mutex_;
  CondVar changed_;
  bool ending_ ABSL_GUARDED_BY(mutex_) = false;
  std::thread thread_;  // adds points to history_
};

}  // namespace grapevine::web
