#include "operator/health/health_server.h"

#include <utility>

#include "base/http_server.h"
#include "fmt/format.h"

namespace grapevine::health {
namespace {

HttpAnswer Answer(const HealthServerOptions& options, const HttpRequest& request) {
  const std::string& path = request.path;
  if (request.method != "GET") return {.status = 405};
  if (path != "/healthz" && path != "/readyz") {
    return {.status = 404, .body = "probes are at /healthz and /readyz"};
  }
  const absl::Status status = path == "/healthz" ? options.live() : options.ready();
  if (status.ok()) return {.body = "ok"};
  return {.status = 500, .body = std::string(status.message())};
}

}  // namespace

absl::StatusOr<std::unique_ptr<HealthServer>> HealthServer::Serve(HealthServerOptions options) {
  const std::string address = options.address;
  auto http =
      HttpServer::Serve(address, [options = std::move(options)](const HttpRequest& request) {
        return Answer(options, request);
      });
  if (absl::IsInvalidArgument(http.status())) {
    return absl::InvalidArgumentError(
        fmt::format("the health address must be host:port, got {}", address));
  }
  if (!http.ok()) {
    return absl::UnavailableError(fmt::format("health probes cannot be served at {}: {}", address,
                                              std::string(http.status().message())));
  }
  return std::unique_ptr<HealthServer>(new HealthServer(*std::move(http)));
}

HealthServer::HealthServer(std::unique_ptr<HttpServer> http) : http_(std::move(http)) {}
HealthServer::~HealthServer() = default;

int HealthServer::port() const { return http_->port(); }

}  // namespace grapevine::health
