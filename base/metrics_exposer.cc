#include "base/metrics_exposer.h"

#include <algorithm>
#include <chrono>
#include <iterator>
#include <utility>

#include "base/clock.h"
#include "base/http_server.h"
#include "fmt/format.h"
#include "prometheus/counter.h"
#include "prometheus/registry.h"
#include "prometheus/summary.h"
#include "prometheus/text_serializer.h"

namespace grapevine {

class MetricsExposer::Server {
 public:
  Server(std::vector<std::shared_ptr<prometheus::Collectable>> collectables,
         HttpServer::Answer others)
      : collectables_(std::move(collectables)), others_(std::move(others)) {
    collectables_.push_back(own_);
  }

  absl::Status Start(const std::string& address) {
    auto http = HttpServer::Serve(address, [this](const HttpRequest& request) {
      return request.path != "/metrics" && others_ ? others_(request) : Get(request);
    });
    if (http.ok()) http_ = std::move(*http);
    return http.status();
  }

  int port() const { return http_->port(); }

 private:
  HttpAnswer Get(const HttpRequest& request) const {
    if (request.method != "GET") return {.status = 405};
    if (request.path != "/metrics") return {.status = 404, .body = "metrics are at /metrics"};
    const Time began = std::chrono::steady_clock::now();
    std::vector<prometheus::MetricFamily> families;
    for (const auto& collectable : collectables_) {
      std::ranges::move(collectable->Collect(), std::back_inserter(families));
    }
    std::string text = prometheus::TextSerializer().Serialize(families);
    scrapes_.Increment();
    bytes_.Increment(static_cast<double>(text.size()));
    latencies_.Observe(1e6 * ToSeconds(std::chrono::steady_clock::now() - began));
    return {.type = "text/plain; version=0.0.4; charset=utf-8", .body = std::move(text)};
  }

  // Named as prometheus-cpp's own server names them.
  const std::shared_ptr<prometheus::Registry> own_ = std::make_shared<prometheus::Registry>();
  prometheus::Counter& bytes_ = prometheus::BuildCounter()
                                    .Name("exposer_transferred_bytes_total")
                                    .Help("Transferred bytes to metrics services")
                                    .Register(*own_)
                                    .Add({});
  prometheus::Counter& scrapes_ = prometheus::BuildCounter()
                                      .Name("exposer_scrapes_total")
                                      .Help("Number of times metrics were scraped")
                                      .Register(*own_)
                                      .Add({});
  prometheus::Summary& latencies_ =
      prometheus::BuildSummary()
          .Name("exposer_request_latencies")
          .Help("Latencies of serving scrape requests, in microseconds")
          .Register(*own_)
          .Add({}, prometheus::Summary::Quantiles{{0.5, 0.05}, {0.9, 0.01}, {0.99, 0.001}});
  std::vector<std::shared_ptr<prometheus::Collectable>> collectables_;
  const HttpServer::Answer others_;
  std::unique_ptr<HttpServer> http_;  // last: its thread asks the others
};

absl::StatusOr<std::unique_ptr<MetricsExposer>> MetricsExposer::Serve(
    const std::string& address, std::vector<std::shared_ptr<prometheus::Collectable>> collectables,
    HttpServer::Answer others) {
  auto server = std::make_unique<Server>(std::move(collectables), std::move(others));
  const absl::Status status = server->Start(address);
  if (absl::IsInvalidArgument(status)) {
    return absl::InvalidArgumentError(
        fmt::format("the metrics address must be host:port, got '{}'", address));
  }
  if (!status.ok()) {
    return absl::UnavailableError(
        fmt::format("cannot serve metrics at {}: {}", address, std::string(status.message())));
  }
  return std::unique_ptr<MetricsExposer>(new MetricsExposer(std::move(server)));
}

MetricsExposer::MetricsExposer(std::unique_ptr<Server> server) : server_(std::move(server)) {}
MetricsExposer::~MetricsExposer() = default;

int MetricsExposer::port() const { return server_->port(); }

}  // namespace grapevine
