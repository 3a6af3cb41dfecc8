#include "base/http_server.h"

#include <unistd.h>

#include <cstdint>
#include <limits>
#include <list>
#include <sstream>
#include <thread>
#include <tuple>
#include <utility>

#include "absl/strings/ascii.h"
#include "base/tcp_address.h"
#include "boost/asio/io_context.hpp"
#include "boost/asio/ip/tcp.hpp"
#include "boost/asio/steady_timer.hpp"
#include "boost/beast/core/flat_static_buffer.hpp"
#include "boost/beast/http/empty_body.hpp"
#include "boost/beast/http/read.hpp"
#include "boost/beast/http/write.hpp"

namespace grapevine {
namespace {

namespace asio = boost::asio;
namespace http = boost::beast::http;
using boost::system::error_code;

constexpr size_t kMaxConnections = 64;
constexpr size_t kMaxHeaderBytes = 16 << 10;
// For a request to arrive, and then for the client to read each part of the answer.
constexpr Duration kTimeout = 5s;
// After a failed accept: with too many open files the next one would fail too.
constexpr Duration kAcceptPause = 100ms;

// Owned by its pending operations, so it ends after Close. Lives on the server's thread.
class Connection : public std::enable_shared_from_this<Connection> {
 public:
  Connection(asio::ip::tcp::socket socket, const HttpServer::Answer& answer)
      : answer_(answer), socket_(std::move(socket)), timer_(socket_.get_executor()) {
    parser_.header_limit(kMaxHeaderBytes);
    parser_.body_limit(std::numeric_limits<uint64_t>::max());  // the body is never stored
  }

  void Start() {
    CloseAfterTimeout();
    http::async_read_header(
        socket_, input_, parser_, [self = shared_from_this()](error_code error, size_t) {
          if (!self->socket_.is_open()) return;
          self->Reply(error ? HttpAnswer{.status = 400} : self->AnswerRequest());
        });
  }

  void Close() {
    error_code ignored;
    std::ignore = socket_.close(ignored);
    timer_.cancel();
  }

 private:
  HttpAnswer AnswerRequest() const {
    const auto& header = parser_.get();
    const http::verb method = header.method();
    if (method != http::verb::get && method != http::verb::head && method != http::verb::post) {
      return {.status = 405};
    }
    HttpRequest request{.method = method == http::verb::post ? "POST" : "GET",
                        .path = std::string(header.target().substr(0, header.target().find('?')))};
    for (const auto& field : header) {
      request.headers.emplace(absl::AsciiStrToLower(std::string(field.name_string())),
                              std::string(field.value()));
    }
    return answer_(request);
  }

  void Reply(HttpAnswer answer) {
    http::response_header<> header;
    header.result(answer.status);
    header.set(http::field::content_type, answer.type);
    if (!answer.stream) header.set(http::field::content_length, std::to_string(answer.body.size()));
    for (const auto& [name, value] : answer.headers) header.set(name, value);
    header.set(http::field::cache_control, "no-store");
    header.set(http::field::connection, "close");
    output_ = (std::ostringstream() << header).str();
    if (parser_.get().method() != http::verb::head) {
      output_ += answer.body;
      stream_ = std::move(answer.stream);
    }
    if (stream_) {
      output_ += stream_();
      CloseAfterClient();
    }
    Send(0);
  }

  void Send(size_t sent) {
    if (!socket_.is_open()) return;
    if (sent == output_.size()) return stream_ ? AwaitStreamTurn() : Finish();
    CloseAfterTimeout();
    socket_.async_write_some(asio::buffer(output_) + sent,
                             [self = shared_from_this(), sent](error_code error, size_t more) {
                               error ? self->Close() : self->Send(sent + more);
                             });
  }

  // All streams have their turn at the same moment, so that what several clients watch is made
  // once.
  void AwaitStreamTurn() {
    const Time now = RealClock().Now();
    timer_.expires_at(now - now.time_since_epoch() % HttpServer::kStreamTurn +
                      HttpServer::kStreamTurn);
    timer_.async_wait([self = shared_from_this()](error_code cancelled) {
      if (cancelled) return;
      self->output_ = self->stream_();
      self->Send(0);
    });
  }

  // Closing with unread data would reset the connection and lose the answer.
  void Finish() {
    error_code ignored;
    std::ignore = socket_.shutdown(asio::socket_base::shutdown_send, ignored);
    CloseAfterTimeout();
    CloseAfterClient();
  }

  // Discards what the client sends until then.
  void CloseAfterClient() {
    input_.clear();
    socket_.async_read_some(input_.prepare(input_.max_size()),
                            [self = shared_from_this()](error_code error, size_t) {
                              error ? self->Close() : self->CloseAfterClient();
                            });
  }

  void CloseAfterTimeout() {
    timer_.expires_after(kTimeout);
    timer_.async_wait([self = shared_from_this()](error_code cancelled) {
      if (!cancelled) self->Close();
    });
  }

  const HttpServer::Answer& answer_;
  asio::ip::tcp::socket socket_;
  asio::steady_timer timer_;  // the timeout, or the next turn of a stream that has sent everything
  boost::beast::flat_static_buffer<kMaxHeaderBytes> input_;
  http::request_parser<http::empty_body> parser_;
  std::string output_;
  std::function<std::string()> stream_;
};

}  // namespace

class HttpServer::Thread {
 public:
  // Owns `listener` unless it throws. Asio needs the IP version only to open a socket itself.
  Thread(int listener, Answer answer)
      : answer_(std::move(answer)),
        port_(PortOf(listener)),
        acceptor_(context_, asio::ip::tcp::v6(), listener) {
    Accept();
    thread_ = std::jthread([this] { context_.run(); });
  }
  ~Thread() { context_.stop(); }

  int port() const { return port_; }

 private:
  void Accept() {
    acceptor_.async_accept([this](error_code error, asio::ip::tcp::socket socket) {
      if (error) {
        pause_.expires_after(kAcceptPause);
        return pause_.async_wait([this](error_code) { Accept(); });
      }
      connections_.remove_if([](const auto& connection) { return connection.expired(); });
      if (connections_.size() == kMaxConnections) {
        connections_.front().lock()->Close();
        connections_.pop_front();
      }
      const auto connection = std::make_shared<Connection>(std::move(socket), answer_);
      connections_.push_back(connection);
      connection->Start();
      Accept();
    });
  }

  const Answer answer_;
  const int port_;
  asio::io_context context_;  // its destructor ends the connections
  asio::steady_timer pause_{context_};
  asio::ip::tcp::acceptor acceptor_;
  std::list<std::weak_ptr<Connection>> connections_;  // newest last
  std::jthread thread_;                               // last: it uses the others
};

absl::StatusOr<std::unique_ptr<HttpServer>> HttpServer::Serve(const std::string& address,
                                                              Answer answer) {
  const absl::StatusOr<int> listener = ListenAt(address);
  if (!listener.ok()) return listener.status();
  try {
    return std::unique_ptr<HttpServer>(
        new HttpServer(std::make_unique<Thread>(*listener, std::move(answer))));
  } catch (const boost::system::system_error& error) {  // too many open files
    close(*listener);
    return absl::UnavailableError(error.code().message());
  }
}

HttpServer::HttpServer(std::unique_ptr<Thread> thread) : thread_(std::move(thread)) {}
HttpServer::~HttpServer() = default;

int HttpServer::port() const { return thread_->port(); }

}  // namespace grapevine
