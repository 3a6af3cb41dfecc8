#include "base/http_server.h"

#include <poll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <list>
#include <string_view>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "base/tcp_address.h"
#include "fmt/format.h"

namespace grapevine {
namespace {

constexpr size_t kMaxVisitors = 64;
constexpr size_t kMaxRequestBytes = 16 << 10;
// For a request to arrive, and then for the client to read each part of the answer.
constexpr Duration kPatience = 5s;
// Pause after a failed accept: with too many open files the next one would fail too.
constexpr Duration kPause = 100ms;

const char* ReasonOf(int status) {
  switch (status) {
    case 200:
      return "OK";
    case 202:
      return "Accepted";
    case 400:
      return "Bad Request";
    case 403:
      return "Forbidden";
    case 404:
      return "Not Found";
    case 405:
      return "Method Not Allowed";
    case 503:
      return "Service Unavailable";
    default:
      return "Internal Server Error";
  }
}

std::string ToText(const HttpAnswer& answer, bool with_body) {
  std::string text = fmt::format("HTTP/1.1 {} {}\r\nContent-Type: {}\r\n", answer.status,
                                 ReasonOf(answer.status), answer.type);
  if (!answer.stream) text += fmt::format("Content-Length: {}\r\n", answer.body.size());
  for (const auto& [name, value] : answer.headers) text += fmt::format("{}: {}\r\n", name, value);
  text += "Cache-Control: no-store\r\nConnection: close\r\n\r\n";
  if (with_body) text += answer.body;
  return text;
}

std::string_view Trimmed(std::string_view text) {
  const size_t first = text.find_first_not_of(" \t");
  if (first == text.npos) return "";
  return text.substr(first, text.find_last_not_of(" \t") - first + 1);
}

// `lines` are those after the first.
std::map<std::string, std::string> HeadersOf(std::string_view lines) {
  std::map<std::string, std::string> headers;
  while (!lines.empty()) {
    const std::string_view line = lines.substr(0, lines.find("\r\n"));
    lines.remove_prefix(std::min(lines.size(), line.size() + 2));
    const size_t colon = line.find(':');
    if (colon == line.npos) continue;
    headers.emplace(absl::AsciiStrToLower(std::string(line.substr(0, colon))),
                    Trimmed(line.substr(colon + 1)));
  }
  return headers;
}

struct Visitor {
  int socket = -1;
  Time until;
  std::string request;
  bool heard = false;  // the request is whole
  std::string reply;   // the part to send now
  size_t sent = 0;
  std::function<std::string()> stream;  // of an answer without end

  bool sends() const { return sent < reply.size(); }
  bool answered() const { return heard && !sends() && !stream; }
  pollfd Awaited() const {
    return {.fd = socket, .events = static_cast<short>(sends() ? POLLOUT : POLLIN), .revents = 0};
  }
  void Send(std::string text, Time now) {
    reply = std::move(text);
    sent = 0;
    until = stream && reply.empty() ? Time::max() : now + kPatience;
  }
};

}  // namespace

class HttpServer::Thread {
 public:
  Thread(int listener, Answer answer)
      : listener_(listener),
        wake_(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)),
        answer_(std::move(answer)),
        thread_([this](const std::stop_token& stop) { Run(stop); }) {}
  ~Thread() {
    thread_.request_stop();
    eventfd_write(wake_, 1);
    thread_.join();
    for (const Visitor& visitor : visitors_) close(visitor.socket);
    close(wake_);
    close(listener_);
  }

  int port() const { return PortOf(listener_); }

 private:
  void Run(const std::stop_token& stop);
  void TakeVisitor(Time now);
  // False once the connection is to be closed.
  bool Serve(Visitor& visitor, Time now);
  bool Read(Visitor& visitor, Time now);
  void Reply(Visitor& visitor, Time now) const;
  void FeedStreams(Time now);

  const int listener_;
  const int wake_;
  const Answer answer_;
  std::list<Visitor> visitors_;  // newest last
  Time take_again_at_{};
  Time next_feed_{};
  std::jthread thread_;  // last: it uses the others
};

void HttpServer::Thread::Run(const std::stop_token& stop) {
  const RealClock clock;
  std::vector<pollfd> awaited;
  while (!stop.stop_requested()) {
    Time now = clock.Now();
    const bool takes = now >= take_again_at_;
    Time until = takes ? now + kPatience : take_again_at_;
    awaited = {{.fd = wake_, .events = POLLIN, .revents = 0},
               {.fd = takes ? listener_ : -1, .events = POLLIN, .revents = 0}};
    for (const Visitor& visitor : visitors_) {
      awaited.push_back(visitor.Awaited());
      until = std::min({until, visitor.until, visitor.stream ? next_feed_ : Time::max()});
    }
    const Duration wait = std::max<Duration>(until - now, 0ns);
    const timespec limit{.tv_sec = wait / 1s, .tv_nsec = (wait % 1s).count()};
    ppoll(awaited.data(), awaited.size(), &limit, nullptr);
    now = clock.Now();
    auto visitor = visitors_.begin();
    for (size_t i = 2; i < awaited.size(); ++i) {
      const bool stays = awaited[i].revents != 0 ? Serve(*visitor, now) : now < visitor->until;
      if (!stays) close(visitor->socket);
      visitor = stays ? std::next(visitor) : visitors_.erase(visitor);
    }
    if (awaited[1].revents != 0) TakeVisitor(now);
    if (now >= next_feed_) FeedStreams(now);
  }
}

// All at the same moment, so that what several clients watch is made once.
void HttpServer::Thread::FeedStreams(Time now) {
  next_feed_ = now + kStreamTurn;
  for (Visitor& visitor : visitors_) {
    if (visitor.stream && !visitor.sends()) visitor.Send(visitor.stream(), now);
  }
}

void HttpServer::Thread::TakeVisitor(Time now) {
  const int socket = accept4(listener_, nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK);
  if (socket < 0) {
    const bool gone = errno == EAGAIN || errno == EINTR || errno == ECONNABORTED;
    if (!gone) take_again_at_ = now + kPause;
    return;
  }
  if (visitors_.size() >= kMaxVisitors) {
    close(visitors_.front().socket);
    visitors_.pop_front();
  }
  visitors_.push_back({.socket = socket, .until = now + kPatience});
}

bool HttpServer::Thread::Serve(Visitor& visitor, Time now) {
  if (!visitor.sends()) return Read(visitor, now) && now < visitor.until;
  const std::string_view rest = std::string_view(visitor.reply).substr(visitor.sent);
  const ssize_t sent = send(visitor.socket, rest.data(), rest.size(), MSG_NOSIGNAL);
  if (sent < 0) return errno == EAGAIN || errno == EINTR;
  visitor.sent += static_cast<size_t>(sent);
  visitor.until = visitor.stream && !visitor.sends() ? Time::max() : now + kPatience;
  // The client closes first: closing with unread data would reset the connection and lose the
  // answer.
  if (visitor.answered()) shutdown(visitor.socket, SHUT_WR);
  return true;
}

bool HttpServer::Thread::Read(Visitor& visitor, Time now) {
  char piece[4096];
  const ssize_t got = recv(visitor.socket, piece, sizeof piece, 0);
  if (got < 0) return errno == EAGAIN || errno == EINTR;
  if (got == 0) return false;
  if (visitor.heard) return true;
  visitor.request.append(piece, static_cast<size_t>(got));
  const bool whole = visitor.request.find("\r\n\r\n") != std::string::npos;
  if (!whole && visitor.request.size() <= kMaxRequestBytes) return true;
  visitor.heard = true;
  if (whole) {
    Reply(visitor, now);
  } else {
    visitor.Send(ToText({.status = 400}, true), now);
  }
  return true;
}

void HttpServer::Thread::Reply(Visitor& visitor, Time now) const {
  const std::string_view request =
      std::string_view(visitor.request).substr(0, visitor.request.find("\r\n\r\n"));
  const std::string_view line = request.substr(0, request.find("\r\n"));
  const size_t first = line.find(' '), last = line.rfind(' ');
  if (first == last || !line.substr(last + 1).starts_with("HTTP/1.")) {
    return visitor.Send(ToText({.status = 400}, true), now);
  }
  const std::string_view method = line.substr(0, first);
  if (method != "GET" && method != "HEAD" && method != "POST") {
    return visitor.Send(ToText({.status = 405}, true), now);
  }
  const std::string_view target = line.substr(first + 1, last - first - 1);
  const HttpAnswer answer =
      answer_({.method = method == "POST" ? "POST" : "GET",
               .path = std::string(target.substr(0, target.find('?'))),
               .headers = HeadersOf(request.substr(std::min(request.size(), line.size() + 2)))});
  std::string text = ToText(answer, method != "HEAD");
  if (method != "HEAD") visitor.stream = answer.stream;
  if (visitor.stream) text += visitor.stream();
  visitor.Send(std::move(text), now);
}

absl::StatusOr<std::unique_ptr<HttpServer>> HttpServer::Serve(const std::string& address,
                                                              Answer answer) {
  const absl::StatusOr<int> listener = ListenAt(address);
  if (!listener.ok()) return listener.status();
  return std::unique_ptr<HttpServer>(
      new HttpServer(std::make_unique<Thread>(*listener, std::move(answer))));
}

HttpServer::HttpServer(std::unique_ptr<Thread> thread) : thread_(std::move(thread)) {}
HttpServer::~HttpServer() = default;

int HttpServer::port() const { return thread_->port(); }

}  // namespace grapevine
