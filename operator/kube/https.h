#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/clock.h"
#include "operator/kube/credentials.h"
#include "operator/kube/kubeconfig.h"

namespace grapevine::kube {

struct HttpRequest {
  std::string method;  // GET, POST...
  std::string target;  // path and query, encoded
  std::vector<std::pair<std::string, std::string>> headers;
  std::string body;
  std::string content_type;  // of the body
};

struct HttpAnswer {
  int status = 0;
  std::map<std::string, std::string> headers;  // names in lower case
};

// Gets the body of an answer as it arrives, on the calling thread. If it returns an error, the call
// ends.
using OnBody = std::function<absl::Status(const HttpAnswer& head, std::string_view bytes)>;

// Ends a call from another thread. Thread-safe.
class Cancellation {
 public:
  Cancellation();
  ~Cancellation();
  Cancellation(const Cancellation&) = delete;
  Cancellation& operator=(const Cancellation&) = delete;

  void Cancel();

 private:
  friend class Https;
  struct Source;
  const std::unique_ptr<Source> source_;
};

// HTTP/1.1 over TLS to one server, with connections that are kept and reused. Only the .cc includes
// cpprestsdk, which does the work. That library sends a request again if the server closes a reused
// connection before it has answered, so a write must be safe to do twice. Thread-safe; a call
// blocks its own thread, never one of the library's.
class Https {
 public:
  // `access` has what is not in `identity`. `silence`: a call ends with DeadlineExceeded after this
  // time without a byte.
  Https(const Access& access, const Identity& identity, Duration silence);
  ~Https();

  // Returns the error of `on_body`, if any. Cancelled after `cancellation`; Unavailable if the
  // server cannot be reached or closes the connection; FailedPrecondition if the TLS handshake
  // fails.
  absl::StatusOr<HttpAnswer> Send(const HttpRequest& request, const OnBody& on_body,
                                  Cancellation* cancellation = nullptr);

 private:
  struct Client;
  const std::unique_ptr<Client> client_;
  const std::string server_;
};

// The environment of this process for its children, as NAME=VALUE: without what Https has set
// there, and with the user's own SSL_CERT_FILE.
std::vector<std::string> InheritedEnvironment();

// Whether `text` is a well-formed URL, as Https requires.
bool IsUrl(const std::string& text);

// `text`, encoded for the query of a URL.
std::string EncodeQuery(const std::string& text);

}  // namespace grapevine::kube
