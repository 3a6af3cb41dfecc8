#include "operator/kube/https.h"

#include <netinet/in.h>
#include <openssl/ssl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <memory>
#include <string>
#include <thread>

#include "base/certificate.h"
#include "base/pem.h"
#include "fmt/format.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/operator/kube/scripted_server.h"

namespace grapevine::kube {
namespace {

using ::testing::HasSubstr;

constexpr char kName[] = "kube.example";

// Listens on ::1 and answers one request by TLS with its own text.
class TlsServer {
 public:
  explicit TlsServer(const KeyAndCertificate& identity)
      : context_(SSL_CTX_new(TLS_server_method())),
        listener_(socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0)) {
    SSL_CTX_use_certificate(context_.get(), pem::ReadCertificate(identity.certificate)->get());
    SSL_CTX_use_PrivateKey(context_.get(), pem::ReadKey(identity.key)->get());
    sockaddr_in6 address{.sin6_family = AF_INET6, .sin6_addr = in6addr_loopback};
    socklen_t length = sizeof(address);
    bound_ = bind(listener_, reinterpret_cast<sockaddr*>(&address), length) == 0;
    listen(listener_, 1);
    getsockname(listener_, reinterpret_cast<sockaddr*>(&address), &length);
    port_ = ntohs(address.sin6_port);
    thread_ = std::jthread([this] { Serve(); });
  }
  ~TlsServer() {
    shutdown(listener_, SHUT_RDWR);
    thread_.join();
    close(listener_);
  }

  bool bound() const { return bound_; }  // false where the machine has no IPv6
  std::string url() const { return fmt::format("https://[::1]:{}", port_); }

 private:
  void Serve() const {
    const int fd = accept4(listener_, nullptr, nullptr, SOCK_CLOEXEC);
    if (fd < 0) return;
    const std::unique_ptr<SSL, pem::Freed<SSL_free>> link(SSL_new(context_.get()));
    SSL_set_fd(link.get(), fd);
    if (SSL_accept(link.get()) == 1) {
      std::string request(1 << 16, '\0');
      const int got = SSL_read(link.get(), request.data(), static_cast<int>(request.size()));
      request.resize(got > 0 ? got : 0);
      const std::string answer =
          fmt::format("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{}", request.size(), request);
      SSL_write(link.get(), answer.data(), static_cast<int>(answer.size()));
      SSL_shutdown(link.get());
    }
    close(fd);
  }

  const std::unique_ptr<SSL_CTX, pem::Freed<SSL_CTX_free>> context_;
  const int listener_;
  bool bound_ = false;
  int port_ = 0;
  std::jthread thread_;
};

// The body of the answer.
absl::StatusOr<std::string> Get(const Access& access, const std::string& trusted) {
  Https https(access, {.authority = trusted}, 20s);
  std::string body;
  const auto answer = https.Send({.method = "GET", .target = "/x", .headers = {{"Host", kName}}},
                                 [&](const HttpAnswer&, std::string_view bytes) {
                                   body += bytes;
                                   return absl::OkStatus();
                                 });
  if (!answer.ok()) return answer.status();
  return body;
}

TEST(Https, TrustsACertificateThoughAnotherHasSignedItAndReachesIpv6) {
  const auto now = std::chrono::system_clock::now();
  const Validity validity{.from = now - std::chrono::hours(1),
                          .until = now + std::chrono::hours(1)};
  const auto root = MakeAuthority(validity);
  ASSERT_TRUE(root.ok()) << root.status();
  const auto identity = MakeServer(*root, kName, validity);
  ASSERT_TRUE(identity.ok()) << identity.status();
  // The second has a signer that is not trusted itself, as an intermediate authority has.
  for (const std::string& trusted : {root->certificate, identity->certificate}) {
    const TlsServer server(*identity);
    if (!server.bound()) GTEST_SKIP() << "no IPv6 on this machine";
    const auto answer = Get({.server = server.url()}, trusted);
    ASSERT_TRUE(answer.ok()) << answer.status();
    EXPECT_THAT(*answer, HasSubstr("GET /x HTTP/1.1\r\n"));
  }
  const TlsServer server(*identity);
  EXPECT_TRUE(absl::IsFailedPrecondition(
      Get({.server = server.url()}, MakeAuthority(validity)->certificate).status()));
}

TEST(Https, LogsInToAProxyAsItsUrlSays) {
  ScriptedServer proxy([](Peer& peer, int) { peer.Answer(200, peer.Read()); });
  const std::string at = proxy.url().substr(std::string("http://").size());
  const auto answer =
      Get({.server = "http://api.example:8001", .proxy_url = "http://ann:s%40x@" + at}, "");
  ASSERT_TRUE(answer.ok()) << answer.status();
  EXPECT_THAT(*answer, HasSubstr("GET http://api.example:8001/x HTTP/1.1\r\n"));
  EXPECT_THAT(*answer, HasSubstr("Proxy-Authorization: Basic YW5uOnNAeA==\r\n"));
}

}  // namespace
}  // namespace grapevine::kube
