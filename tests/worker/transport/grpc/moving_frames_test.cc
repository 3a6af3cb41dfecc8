// How frames move from gRPC's stream to a socket, against a peer that the test plays by hand.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <ctime>
#include <thread>

#include "base/mutex.h"
#include "tests/worker/transport/grpc/blocking_stream.h"
#include "tests/worker/transport/grpc/job_member.h"
#include "worker/transport/frame_stream.h"
#include "worker/transport/grpc/frame_bytes.h"
#include "worker/transport/grpc/grpc_transport.h"
#include "worker/transport/grpc/hello.h"
#include "worker/transport/text_frame.h"

namespace grapevine::transport {
namespace {

using ::testing::HasSubstr;
using wire::Kind;
using Bytes = std::vector<std::byte>;

// Member 2, which sends each frame back. Thread-safe.
class Echo {
 public:
  Echo() : thread_([this](const std::stop_token& stop) { Run(stop); }) {}
  ~Echo() {
    thread_.request_stop();
    transport_->Wake();
  }
  Echo(const Echo&) = delete;
  Echo& operator=(const Echo&) = delete;

  const std::string& address() const { return transport_->address(); }

  // What ended the stream; empty when nothing does.
  Event AwaitEnd() {
    const Time deadline = Now() + kPatience;
    MutexLock lock(mutex_);
    while (ends_.empty()) {
      if (!ended_.WaitUntil(mutex_, deadline)) return {.kind = Event::Kind::kFrame};
    }
    return ends_.front();
  }

 private:
  void Run(const std::stop_token& stop) {
    while (!stop.stop_requested()) {
      std::vector<Event> events;
      transport_->Poll(Now() + kPatience, events);
      for (Event& event : events) {
        if (event.kind == Event::Kind::kFrame) {
          transport_->Send(event.peer, std::move(event.frame));
          continue;
        }
        MutexLock lock(mutex_);
        ends_.push_back(std::move(event));
        ended_.NotifyAll();
      }
    }
  }

  const std::unique_ptr<GrpcTransport> transport_ = MakeMember(2);
  Mutex mutex_;
  CondVar ended_;
  std::vector<Event> ends_ ABSL_GUARDED_BY(mutex_);
  std::jthread thread_;
};

// Member 1, a step at a time: says Hello, and is answered.
class HandPlayed {
 public:
  explicit HandPlayed(const std::string& address) : stream_(address) {
    EXPECT_TRUE(stream_.Write(ToByteBuffer(EncodeHello({.sender = Member(1), .receiver = 2}))));
    EXPECT_TRUE(DecodeHello(FirstBytes(Read(), kMaxHelloBytes)).ok());
  }

  void Send(Frame frame) { EXPECT_TRUE(stream_.Write(ToByteBuffer(std::move(frame)))); }
  Frame Receive() {
    auto frame = ToFrame(Read());
    EXPECT_TRUE(frame.ok());
    return frame.ok() ? *std::move(frame) : Frame();
  }
  // Answers the other end's pings until it closes the stream.
  void AwaitEnd() { stream_.AwaitEnd(); }

  // Joins the connection that it is invited to.
  void Join() {
    const Frame frame = Receive();
    ASSERT_EQ(frame.header.kind, Kind::kStreamInvitation);
    auto joined = Connection::Join({.host = "127.0.0.1", .peer_uri = "", .traffic = &traffic_},
                                   *TextOf(frame));
    ASSERT_NE(joined, nullptr);
    connection = joined.get();
    socket = std::make_unique<FrameStream>(std::move(joined));
    while (socket->Advance() == Connection::State::kOpening) {
    }
    ASSERT_EQ(socket->Advance(), Connection::State::kOpen);
    EXPECT_EQ(Receive().header.kind, Kind::kStreamBegins);
  }
  // The next frame that comes by the socket.
  uint64_t NextNumber() {
    const Time deadline = Now() + kPatience;
    while (Now() < deadline) {
      const auto frame = socket->Receive();
      if (!frame.ok()) break;
      if (frame->has_value()) return (*frame)->header.exchange.counter;
    }
    ADD_FAILURE() << "none came";
    return 0;
  }

  std::unique_ptr<FrameStream> socket;
  Connection* connection = nullptr;  // below the socket's frames

 private:
  grpc::ByteBuffer Read() {
    const auto message = stream_.Read();
    EXPECT_TRUE(message.has_value());
    return message.value_or(grpc::ByteBuffer());
  }

  ByteCounters traffic_;
  BlockingStream stream_;
};

TEST(MovingFrames, TheSocketIsHeardOnceAllThatWentByGrpcIsHere) {
  Echo echo;
  HandPlayed peer(echo.address());
  peer.Join();
  peer.socket->Send(Offer(3));  // the fastest
  peer.Send(Offer(1));
  peer.Send(Offer(2));
  peer.Send({.header = {.kind = Kind::kStreamBegins}});
  for (uint64_t number = 1; number <= 3; ++number) EXPECT_EQ(peer.NextNumber(), number);
}

TEST(MovingFrames, WhatIsNoFrameOnTheSocketIsRejected) {
  Echo echo;
  HandPlayed peer(echo.address());
  peer.Join();
  peer.Send({.header = {.kind = Kind::kStreamBegins}});
  const Bytes noise(100, std::byte{0xee});
  EXPECT_EQ(peer.connection->Send(noise), noise.size());
  EXPECT_EQ(echo.AwaitEnd().kind, Event::Kind::kRejected);
}

TEST(MovingFrames, ThePeerIsLostWithItsSocket) {
  Echo echo;
  HandPlayed peer(echo.address());
  peer.Join();
  peer.Send({.header = {.kind = Kind::kStreamBegins}});
  peer.socket->Send(Offer(1));
  EXPECT_EQ(peer.NextNumber(), 1u);
  peer.socket.reset();
  EXPECT_EQ(echo.AwaitEnd().kind, Event::Kind::kPeerLost);
}

TEST(MovingFrames, WhereNobodyComesToTheSocketAllGoesOnByGrpc) {
  Echo echo;
  HandPlayed peer(echo.address());
  EXPECT_EQ(peer.Receive().header.kind, Kind::kStreamInvitation);
  const Time end = Now() + 5500ms;  // longer than it is waited for
  for (uint64_t number = 1; Now() < end; ++number) {
    peer.Send(Offer(number));
    ASSERT_EQ(peer.Receive().header.exchange.counter, number);
    std::this_thread::sleep_for(10ms);
  }
}

TEST(MovingFrames, WhoSaysToHaveMovedAndHasNotIsLostAndKeepsNobodyBusy) {
  Echo echo;
  HandPlayed peer(echo.address());
  EXPECT_EQ(peer.Receive().header.kind, Kind::kStreamInvitation);
  const std::clock_t before = std::clock();
  peer.Send({.header = {.kind = Kind::kStreamBegins}});
  peer.AwaitEnd();
  const Event end = echo.AwaitEnd();
  EXPECT_EQ(end.kind, Event::Kind::kPeerLost);
  EXPECT_THAT(end.reason, HasSubstr("did not open"));
  EXPECT_LT(std::clock() - before, CLOCKS_PER_SEC);  // of the five seconds that it is waited for
}

}  // namespace
}  // namespace grapevine::transport
