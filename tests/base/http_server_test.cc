#include "base/http_server.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <deque>
#include <future>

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
  void StopSending() const { shutdown(socket_, SHUT_WR); }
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
  std::string HearUntil(std::string_view end) const {
    std::string heard;
    for (std::string more; !heard.ends_with(end) && !(more = HearSome()).empty();) heard += more;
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

TEST(HttpServer, LimitsTheHeadersAndIgnoresTheBody) {
  const auto server = Serve();
  const auto with_headers = [&](int count) {
    std::string request = "GET /there HTTP/1.1\r\n";
    for (int i = 0; i < count; ++i) request += "Cookie: " + std::string(990, 'x') + "\r\n";
    return Visit(server->port()).Ask(request + "\r\n");
  };
  EXPECT_THAT(with_headers(16), HasSubstr(" 200 "));
  EXPECT_THAT(with_headers(50), HasSubstr(" 400 "));
  const std::string post = "POST /asked HTTP/1.1\r\nContent-Length: 2000000\r\n\r\n";
  EXPECT_THAT(Visit(server->port()).Ask(post + std::string(2'000'000, 'x')), EndsWith("POST"));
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
  EXPECT_THAT(visit.HearUntil("now 123"),
              AllOf(EndsWith("now 123"), ::testing::Not(HasSubstr("Content-Length"))));
  EXPECT_TRUE(visit.StillOpen());
  EXPECT_THAT(Visit(server->port()).Ask("HEAD /counts HTTP/1.1\r\n\r\n"), EndsWith("\r\n\r\n"));
}

TEST(HttpServer, ReleasesAnIdleStreamWhenItsClientLeaves) {
  auto held = std::make_shared<std::promise<void>>();  // its destructor ends the wait below
  const std::future<void> released = held->get_future();
  const auto server = HttpServer::Serve("127.0.0.1:0", [&held](const HttpRequest&) {
    return HttpAnswer{.stream = [held = std::move(held)] { return std::string(); }};
  });
  ASSERT_TRUE(server.ok()) << server.status();
  {
    const Visit visit((*server)->port());
    visit.Say("GET / HTTP/1.1\r\n\r\n");
    EXPECT_THAT(visit.HearSome(), HasSubstr(" 200 "));
  }
  released.wait();
}

TEST(HttpServer, TakesARequestInPiecesAndSendsALongAnswerWhole) {
  const auto server = Serve();
  const Visit visit(server->port());
  for (const char* piece : {"GET /lo", "ng HTTP/1.1\r\n", "\r", "\n"}) visit.Say(piece);
  visit.StopSending();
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
  EXPECT_FALSE(silent.front().StillOpen());
}

TEST(HttpServer, ClosesStalledConnectionsButNoIdleStream) {
  const auto server = Serve();
  const Visit stream(server->port());
  stream.Say("GET /counts HTTP/1.1\r\n\r\n");
  stream.HearUntil("now 123");
  EXPECT_EQ(Visit(server->port()).Ask("GET /th"), "");
  EXPECT_TRUE(stream.StillOpen());
}

TEST(HttpServer, AnswersAndStopsWhileAClientDoesNotRead) {
  auto server = Serve();
  const Visit slow(server->port());
  slow.Say("GET /long HTTP/1.1\r\n\r\n");
  EXPECT_THAT(slow.HearSome(), HasSubstr(" 200 "));
  EXPECT_THAT(Visit(server->port()).Ask("GET /there HTTP/1.1\r\n\r\n"), HasSubstr(" 200 "));
  server.reset();
  slow.Hear();
  EXPECT_FALSE(slow.StillOpen());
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
