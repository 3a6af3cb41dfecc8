#include "operator/kube/https.h"

#include <netinet/tcp.h>
#include <openssl/ssl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cctype>
#include <cstdlib>
#include <exception>
#include <optional>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "base/log.h"
#include "cpprest/http_client.h"
#include "fmt/format.h"
#include "pplx/threadpool.h"

namespace grapevine::kube {
namespace {

using web::http::http_request;
using web::http::http_response;
using web::http::client::http_client;
using web::http::client::http_client_config;
using SslStream = boost::asio::ssl::stream<boost::asio::ip::tcp::socket&>;

// The library's threads only move bytes: no call blocks on one of them. Its default is 40.
constexpr size_t kLibraryThreads = 4;
constexpr size_t kChunk = 64 << 10;
// A dead connection is noticed after 15 + 3 * 5 seconds.
constexpr int kKeepaliveIdle = 15;
constexpr int kKeepaliveInterval = 5;
constexpr int kKeepaliveProbes = 3;

void SetSocketOptions(int fd) {
  const auto set = [fd](int level, int option, int value) {
    (void)setsockopt(fd, level, option, &value, sizeof(value));
  };
  set(IPPROTO_TCP, TCP_NODELAY, 1);  // the library writes head and body separately
  set(SOL_SOCKET, SO_KEEPALIVE, 1);
  set(IPPROTO_TCP, TCP_KEEPIDLE, kKeepaliveIdle);
  set(IPPROTO_TCP, TCP_KEEPINTVL, kKeepaliveInterval);
  set(IPPROTO_TCP, TCP_KEEPCNT, kKeepaliveProbes);
}

boost::asio::const_buffer BufferOf(const std::string& text) {
  return boost::asio::buffer(text.data(), text.size());
}

constexpr char kNoCertificates[] = "/dev/null";

// For each connection the library reads all certificates that the machine trusts. That takes 100 ms
// and 1 MB. Points it to an empty file, and returns the one that the user has chosen, if any.
std::optional<std::string> HideMachineCertificates() {
  const char* variable = X509_get_default_cert_file_env();
  const char* set = std::getenv(variable);
  std::optional<std::string> chosen;
  if (set != nullptr) chosen = set;
  setenv(variable, kNoCertificates, 1);
  return chosen;
}

const std::optional<std::string>& ChosenCertificates() {
  static const std::optional<std::string> kFile = HideMachineCertificates();
  return kFile;
}

// The library passes the host to the resolver unchanged, which rejects an IPv6 address in brackets.
// Without brackets there must be a port, since the library reads one after the last colon.
web::uri UriOf(const std::string& url, int default_port) {
  const web::uri uri(url);
  web::uri_builder builder(uri);
  if (uri.port() <= 0) builder.set_port(default_port);
  if (const std::string& host = uri.host(); host.starts_with('[')) {
    builder.set_host(host.substr(1, host.find(']') - 1));
  }
  return builder.to_uri();
}

web::uri UriOfServer(const Access& access) {
  return UriOf(access.server, access.server.starts_with("https") ? 443 : 80);
}

// With the user and password that its URL may hold.
web::web_proxy ProxyOf(const std::string& url) {
  const web::uri uri = UriOf(url, 80);
  web::web_proxy proxy(uri);
  const std::string& login = uri.user_info();
  if (login.empty()) return proxy;
  const size_t colon = std::min(login.find(':'), login.size());
  const std::string password = login.substr(std::min(colon + 1, login.size()));
  proxy.set_credentials({web::uri::decode(login.substr(0, colon)), web::uri::decode(password)});
  return proxy;
}

// Sets the certificates to trust and the client's own. Throws if OpenSSL rejects them.
void SetUpTls(boost::asio::ssl::context& context, const Identity& identity) {
  if (identity.authority.empty()) {
    context.load_verify_file(ChosenCertificates().value_or(X509_get_default_cert_file()));
  } else {
    context.add_certificate_authority(BufferOf(identity.authority));
  }
  // As in Go, an intermediate authority can be trusted without its root.
  X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(context.native_handle()),
                              X509_V_FLAG_PARTIAL_CHAIN);
  if (!identity.certificate.empty()) {
    context.use_certificate_chain(BufferOf(identity.certificate));
    context.use_private_key(BufferOf(identity.key), boost::asio::ssl::context::pem);
  }
}

http_client_config MakeConfig(const Access& access, const Identity& identity, Duration silence) {
  http_client_config config;
  config.set_timeout(std::chrono::duration_cast<std::chrono::microseconds>(silence));
  config.set_validate_certificates(!access.insecure);
  config.set_max_redirects(0);
  config.set_request_compressed_response(true);  // API servers compress answers of 128 KiB and more
  if (!access.proxy_url.empty()) config.set_proxy(ProxyOf(access.proxy_url));
  const bool tls = access.server.starts_with("https");
  if (tls) {
    config.set_ssl_context_callback(
        [identity](boost::asio::ssl::context& context) { SetUpTls(context, identity); });
  }
  config.set_nativehandle_options([tls](web::http::client::native_handle handle) {
    if (tls) {
      SetSocketOptions(static_cast<SslStream*>(handle)->next_layer().native_handle());
    } else {
      SetSocketOptions(static_cast<boost::asio::ip::tcp::socket*>(handle)->native_handle());
    }
  });
  return config;
}

http_request MakeRequest(const HttpRequest& request) {
  http_request result(request.method);
  result.set_request_uri(web::uri(request.target));
  for (const auto& [name, value] : request.headers) {
    // The library would join the values of a repeated header with commas, and the API server would
    // take two groups for one. So each further value gets a line of its own.
    const bool repeated = result.headers().has(name);
    result.headers()[name] += repeated ? fmt::format("\r\n{}: {}", name, value) : value;
  }
  if (!request.content_type.empty()) {
    // Sets the content type separately: the library would add a charset, and the API server would
    // then reject a patch.
    result.set_body(request.body);
    result.headers().set_content_type(request.content_type);
  }
  return result;
}

HttpAnswer HeadOf(const http_response& response) {
  HttpAnswer answer{.status = response.status_code()};
  for (const auto& [name, value] : response.headers()) {
    answer.headers[absl::AsciiStrToLower(name)] = value;
  }
  return answer;
}

// Passes bytes on as soon as they arrive: getc waits for one, then all that are there are read.
absl::Status ReadBody(const http_response& response, const HttpAnswer& head,
                      const OnBody& on_body) {
  auto buffer = response.body().streambuf();
  std::string chunk(kChunk, '\0');
  using Traits = concurrency::streams::char_traits<uint8_t>;
  while (buffer.getc().get() != Traits::eof()) {
    const size_t there = std::min(std::max<size_t>(buffer.in_avail(), 1), kChunk);
    const size_t got = buffer.getn(reinterpret_cast<uint8_t*>(chunk.data()), there).get();
    if (got == 0) break;
    absl::Status status = on_body(head, std::string_view(chunk).substr(0, got));
    if (!status.ok()) return status;
  }
  return absl::OkStatus();
}

absl::Status StatusOf(const std::string& server, const std::exception& error,
                      const std::error_code& code, bool cancelled) {
  const std::string why = error.what();
  if (cancelled) return absl::CancelledError("the call was cancelled");
  if (code == std::errc::timed_out || absl::StrContains(why, "timed out")) {
    return absl::DeadlineExceededError(fmt::format("{} does not answer: {}", server, why));
  }
  if (absl::StrContains(why, "handshake") || absl::StrContains(why, "certificate")) {
    return absl::FailedPreconditionError(
        fmt::format("TLS handshake with {} failed: {}; the kubeconfig's certificate-authority must "
                    "be that of this server, and the server's certificate must have its name or "
                    "address",
                    server, why));
  }
  return absl::UnavailableError(fmt::format("{} cannot be reached: {}", server, why));
}

}  // namespace

struct Cancellation::Source {
  pplx::cancellation_token_source source;
};

Cancellation::Cancellation() : source_(std::make_unique<Source>()) {}
Cancellation::~Cancellation() = default;
void Cancellation::Cancel() { source_->source.cancel(); }

struct Https::Client {
  explicit Client(const Access& access, const Identity& identity, Duration silence)
      : client(UriOfServer(access), MakeConfig(access, identity, silence)) {}
  http_client client;
};

Https::Https(const Access& access, const Identity& identity, Duration silence)
    : client_([&] {
        static const bool kOnce = [] {
          ChosenCertificates();  // before there are threads that may read the environment
          crossplat::threadpool::initialize_with_threads(kLibraryThreads);
          return true;
        }();
        (void)kOnce;
        return std::make_unique<Client>(access, identity, silence);
      }()),
      server_(access.server) {}

Https::~Https() = default;

absl::StatusOr<HttpAnswer> Https::Send(const HttpRequest& request, const OnBody& on_body,
                                       Cancellation* cancellation) {
  Cancellation own;
  Cancellation& call = cancellation == nullptr ? own : *cancellation;
  const pplx::cancellation_token token = call.source_->source.get_token();
  try {
    const http_response response = client_->client.request(MakeRequest(request), token).get();
    HttpAnswer answer = HeadOf(response);
    if (absl::Status status = ReadBody(response, answer, on_body); !status.ok()) {
      call.Cancel();  // otherwise the library continues to read
      return status;
    }
    if (token.is_canceled()) return absl::CancelledError("the call was cancelled");
    return answer;
  } catch (const web::http::http_exception& error) {
    return StatusOf(server_, error, error.error_code(), token.is_canceled());
  } catch (const std::exception& error) {
    return StatusOf(server_, error, {}, token.is_canceled());
  }
}

std::vector<std::string> InheritedEnvironment() {
  const std::string certificates = X509_get_default_cert_file_env() + std::string("=");
  std::vector<std::string> variables;
  for (char** each = environ; *each != nullptr; ++each) {
    if (*each != certificates + kNoCertificates) {
      variables.emplace_back(*each);
    } else if (ChosenCertificates()) {
      variables.push_back(certificates + *ChosenCertificates());
    }
  }
  return variables;
}

bool IsUrl(const std::string& text) { return web::uri::validate(text); }

std::string EncodeQuery(const std::string& text) { return web::uri::encode_data_string(text); }

}  // namespace grapevine::kube
