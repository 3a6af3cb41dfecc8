#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "base/clock.h"

namespace grapevine {

struct HttpRequest {
  std::string method;                          // GET, also for HEAD; or POST
  std::string path;                            // without its query
  std::map<std::string, std::string> headers;  // by name, in lower case
};

struct HttpAnswer {
  int status = 200;
  std::string type = "text/plain; charset=utf-8";
  std::string body;
  std::map<std::string, std::string> headers;  // further ones
  // If set, the answer has no end: this is called at once and then every HttpServer::kStreamTurn,
  // and its text is sent after `body`. It is not called while the client has not read the last one.
  std::function<std::string()> stream;
};

// Answers GET, HEAD and POST requests on a thread of its own until it is destroyed, which takes
// milliseconds. A slow or silent client delays no other: its connection is closed after some
// seconds, or sooner if there are too many. A connection serves one request, whose body is ignored.
// Thread-safe.
class HttpServer {
 public:
  using Answer = std::function<HttpAnswer(const HttpRequest&)>;  // called on the server's thread

  // `address` and errors as for ListenAt.
  static absl::StatusOr<std::unique_ptr<HttpServer>> Serve(const std::string& address,
                                                           Answer answer);
  ~HttpServer();

  int port() const;

  static constexpr Duration kStreamTurn = 250ms;

 private:
  class Thread;
  explicit HttpServer(std::unique_ptr<Thread> thread);
  std::unique_ptr<Thread> thread_;
};

}  // namespace grapevine
