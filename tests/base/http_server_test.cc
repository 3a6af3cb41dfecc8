#include "base/http_server.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <deque>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/loopback.h"

namespace grapevine {
namespace {

using ::testing::AllOf;
using ::testing::EndsWith;
using ::testing::HasSubstr;
using ::testing::StartsWith;

// A connection to a port of this machine, by IPv4 or IPv6.
class Visit {
 public:
  explicit Visit(int port, int family = AF_INET)
      : socket_(::socket(family, SOCK_STREAM | SOCK_CLOEXEC, 0)) {
    const auto number = htons(static_cast<uint16_t>(port));
    const sockaddr_in v4 = Loopback(port);
    sockaddr_in6 v6{};
    v6.sin6_family = AF_INET6;
    v6.sin6_port = number;
    v6.sin6_addr = in6addr_loopback;
    connected_ = family == AF_INET
                     ? connect(socket_, reinterpret_cast<const sockaddr*>(&v4), sizeof v4) == 0
                     : connect(socket_, reinterpret_cast<sockaddr*>(&v6), sizeof v6) == 0;
  }
  ~Visit() { close(socket_); }
  Visit(const Visit&) = delete;
  Visit& operator=(const Visit&) = delete;

  bool connected() const { return connected_; }
  void Say(const std::string& text) const {
    EXPECT_EQ(send(socket_, text.data(), text.size(), MSG_NOSIGNAL),
              static_cast<ssize_t>(text.size()));
  }
  // Empty once the other end has closed.
  std::string HearSome() const {
    char piece[4096];
    const ssize_t got = recv(socket_, piece, sizeof piece, 0);
    return {piece, static_cast<size_t>(std::max<ssize_t>(got, 0))};
  }
  std::string Hear() const {
    std::string heard;
    for (std::string more; !(more = HearSome()).empty();) heard += more;
    return heard;
  }
  std::string Ask(const std::string& request) const {
    Say(request);
    return Hear();
  }
  bool StillOpen() const {
    char byte;
    return recv(socket_, &byte, 1, MSG_DONTWAIT) < 0 && errno == EAGAIN;
  }

 private:
  const int socket_;
  bool connected_ = false;
};

std::unique_ptr<HttpServer> Serve(const std::string& address = "127.0.0.1:0") {
  auto server = HttpServer::Serve(address, [](const HttpRequest& request) -> HttpAnswer {
    const std::string& path = request.path;
    if (path == "/long") return {.body = std::string(8 << 20, 'x')};
    if (path == "/counts") {
      return {.body = "now ", .stream = [number = 0]() mutable {
                return number < 3 ? std::to_string(++number) : std::string();
              }};
    }
    if (path == "/asked") {
      const auto host = request.headers.find("host");
      return {.body = request.method + (host == request.headers.end() ? "" : " " + host->second),
              .headers = {{"X-More", "yes"}}};
    }
    return {.status = path == "/there" ? 200 : 404, .type = "text/x", .body = path};
  });
  EXPECT_TRUE(server.ok()) << server.status();
  return *std::move(server);
}

TEST(HttpServer, AnswersByPath) {
  const auto server = Serve();
  EXPECT_THAT(Visit(server->port()).Ask("GET /there?x=/y HTTP/1.1\r\nHost: a\r\n\r\n"),
              AllOf(StartsWith("HTTP/1.1 200 OK\r\n"), HasSubstr("\r\nContent-Type: text/x\r\n"),
                    HasSubstr("\r\nContent-Length: 6\r\n"), EndsWith("\r\n\r\n/there")));
  EXPECT_THAT(Visit(server->port()).Ask("GET /not HTTP/1.0\r\n\r\n"), StartsWith("HTTP/1.1 404"));
  EXPECT_THAT(Visit(server->port()).Ask("HEAD /there HTTP/1.1\r\n\r\n"),
              AllOf(HasSubstr("Content-Length: 6"), EndsWith("\r\n\r\n")));
}

TEST(HttpServer, SaysWhatIsWrongWithARequest) {
  const auto server = Serve();
  EXPECT_THAT(Visit(server->port()).Ask("PUT /there HTTP/1.1\r\n\r\n"), HasSubstr(" 405 "));
  for (const std::string& request : {std::string("\r\n\r\n"), std::string("GET\r\n\r\n"),
                                     std::string("GET / SPDY\r\n\r\n"), std::string(20'000, 'x')}) {
    EXPECT_THAT(Visit(server->port()).Ask(request), HasSubstr(" 400 ")) << request.substr(0, 20);
  }
}

TEST(HttpServer, PassesMethodAndHeadersOnAndSendsHeadersBack) {
  const auto server = Serve();
  EXPECT_THAT(Visit(server->port()).Ask("POST /asked HTTP/1.1\r\nx: y\r\nhOST:  a:1 \r\n\r\n"),
              AllOf(HasSubstr("\r\nX-More: yes\r\n"), EndsWith("\r\n\r\nPOST a:1")));
  EXPECT_THAT(Visit(server->port()).Ask("GET /asked HTTP/1.0\r\n\r\n"), EndsWith("\r\n\r\nGET"));
}

TEST(HttpServer, StreamsUntilTheClientLeaves) {
  const auto server = Serve();
  const Visit visit(server->port());
  visit.Say("GET /counts HTTP/1.1\r\n\r\n");
  std::string heard;
  while (!heard.ends_with("now 123")) {
    const std::string more = visit.HearSome();
    ASSERT_NE(more, "") << heard;
    heard += more;
  }
  EXPECT_THAT(heard, ::testing::Not(HasSubstr("Content-Length")));
  EXPECT_TRUE(visit.StillOpen());
  EXPECT_THAT(Visit(server->port()).Ask("HEAD /counts HTTP/1.1\r\n\r\n"), EndsWith("\r\n\r\n"));
}

TEST(HttpServer, TakesARequestInPiecesAndSendsALongAnswerWhole) {
  const auto server = Serve();
  const Visit visit(server->port());
  for (const char* piece : {"GET /lo", "ng HTTP/1.1\r\n", "\r", "\n"}) visit.Say(piece);
  EXPECT_THAT(visit.Hear().size(), ::testing::Gt(8u << 20));
}

TEST(HttpServer, NobodyWaitsForASilentConnection) {
  const auto server = Serve();
  bool waited = true;
  for (int i = 0; i < 5 && waited; ++i) {  // a busy machine may hold one up
    const Visit silent(server->port());
    EXPECT_THAT(Visit(server->port()).Ask("GET /there HTTP/1.1\r\n\r\n"), HasSubstr(" 200 "));
    waited = !silent.StillOpen();
  }
  EXPECT_FALSE(waited);
}

TEST(HttpServer, ManySilentConnectionsKeepNobodyOut) {
  const auto server = Serve();
  std::deque<Visit> silent;
  for (int i = 0; i < 200; ++i) silent.emplace_back(server->port());
  EXPECT_THAT(Visit(server->port()).Ask("GET /there HTTP/1.1\r\n\r\n"), HasSubstr(" 200 "));
}

// As a kubelet does where pods have addresses of IPv6 only.
TEST(HttpServer, IsReachedByIPv4AndIPv6) {
  const auto server = Serve("0.0.0.0:0");
  for (const int family : {AF_INET, AF_INET6}) {
    const Visit visit(server->port(), family);
    if (family == AF_INET6 && !visit.connected()) GTEST_SKIP() << "this machine has no IPv6";
    EXPECT_THAT(visit.Ask("GET /there HTTP/1.1\r\n\r\n"), HasSubstr(" 200 "));
  }
}

}  // namespace
}  // namespace grapevine
