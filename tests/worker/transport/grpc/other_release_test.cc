// A member of this release beside one of another release, which the test plays by hand.

#include <grpcpp/generic/async_generic_service.h>
#include <grpcpp/server_builder.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <string>
#include <thread>
#include <utility>

#include "base/tcp_address.h"
#include "base/tls_link.h"
#include "tests/worker/transport/grpc/blocking_stream.h"
#include "tests/worker/transport/grpc/job_member.h"
#include "tests/worker/transport/test_authority.h"
#include "worker/transport/grpc/frame_bytes.h"

namespace grapevine::transport {
namespace {

using Bytes = std::vector<std::byte>;

// The Hello of release 0.1.0, which accepts no other version and no other length.
Bytes ReleasedHello(char version, char sender, char receiver) {
  std::string text = "GVHI....S.......R.......\7.......\3...job";
  std::ranges::replace(text, '.', '\0');
  text[4] = version;
  text[8] = sender;
  text[16] = receiver;
  const auto bytes = std::as_bytes(std::span(text));
  return {bytes.begin(), bytes.end()};
}

Bytes BytesOf(const grpc::ByteBuffer& message) { return FirstBytes(message, kMaxHelloBytes); }

// Member 2 of release 0.1.0. Accepts only member 1, and sends each frame back.
class ReleasedMember final : public grpc::CallbackGenericService {
 public:
  explicit ReleasedMember(std::shared_ptr<grpc::ServerCredentials> credentials)
      : credentials_(std::move(credentials)) {
    grpc::ServerBuilder builder;
    builder.AddListeningPort("127.0.0.1:0", credentials_, &port_);
    builder.RegisterCallbackGenericService(this);
    server_ = builder.BuildAndStart();
  }
  ~ReleasedMember() override { server_->Shutdown(std::chrono::system_clock::now()); }

  std::string address() const { return HostPort("127.0.0.1", port_); }

 private:
  class Stream final : public grpc::ServerGenericBidiReactor {
   public:
    Stream() { StartRead(&message_); }
    void OnReadDone(bool ok) override {
      if (!ok) return Finish(grpc::Status::OK);
      if (!std::exchange(greeted_, true)) {
        if (BytesOf(message_) != ReleasedHello(3, 1, 2)) {
          return Finish({grpc::StatusCode::FAILED_PRECONDITION, "not a Hello of this release"});
        }
        message_ = ToByteBuffer(ReleasedHello(3, 2, 1));
      }
      StartWrite(&message_);
    }
    void OnWriteDone(bool) override { StartRead(&message_); }
    void OnDone() override { delete this; }

   private:
    grpc::ByteBuffer message_;
    bool greeted_ = false;
  };

  grpc::ServerGenericBidiReactor* CreateReactor(grpc::GenericCallbackServerContext*) override {
    return new Stream;
  }

  const std::shared_ptr<grpc::ServerCredentials> credentials_;  // the server asks through them
  int port_ = 0;
  std::unique_ptr<grpc::Server> server_;
};

class OtherReleaseTest : public ::testing::TestWithParam<bool> {
 protected:
  bool encrypted() const { return GetParam(); }
  TlsIdentitySource Show(MemberId id) const {
    return [identity = authority_.Member(id)] { return identity; };
  }
  GrpcOptions OptionsOf(MemberId id) const {
    return {.identity = encrypted() ? Show(id) : nullptr, .name_space = "ns"};
  }

  const TestAuthority authority_;
};

INSTANTIATE_TEST_SUITE_P(All, OtherReleaseTest, ::testing::Bool(),
                         [](const auto& test) { return test.param ? "Encrypted" : "InClear"; });

TEST_P(OtherReleaseTest, AcceptsThisOne) {
  ReleasedMember released(encrypted() ? TlsServer(Show(2), Clients::kMustShowOne)
                                      : grpc::InsecureServerCredentials());
  const auto transport = MakeMember(1, OptionsOf(1));
  transport->SetAddress(2, released.address());
  transport->Send(2, Offer(5));
  std::vector<Event> events;
  transport->Poll(Now() + kPatience, events);
  ASSERT_EQ(events.size(), 1u);
  EXPECT_EQ(events[0].frame.header.exchange.counter, 5u) << events[0].reason;
  EXPECT_EQ(transport->VersionOf(2), 3u);
}

TEST_P(OtherReleaseTest, IsAcceptedInTheHighestCommonVersion) {
  const auto transport = MakeMember(2, OptionsOf(2));
  std::atomic<bool> done = false;
  std::jthread other([&] {
    const auto credentials = encrypted() ? TlsClientOfAnybody(*authority_.Member(1))
                                         : grpc::InsecureChannelCredentials();
    // Release 0.1.0 names no highest version; a later one may also speak 5.
    for (const auto& [highest, common] :
         {std::pair<const char*, char>("", 3), {"4", 4}, {"5", 4}, {"nonsense", 3}}) {
      BlockingStream stream(transport->address(), credentials, kExchangeMethod, highest);
      EXPECT_TRUE(stream.Write(ToByteBuffer(ReleasedHello(3, 1, 2))));
      EXPECT_EQ(BytesOf(stream.Read().value_or(grpc::ByteBuffer())), ReleasedHello(common, 2, 1))
          << highest;
    }
    BlockingStream stream(transport->address(), credentials, kExchangeMethod, "6");
    EXPECT_TRUE(stream.Write(ToByteBuffer(ReleasedHello(5, 1, 2))));
    EXPECT_EQ(stream.AwaitEnd().error_message(), "protocol version 5 to 6, this end speaks 3 to 4");
    done = true;
    transport->Wake();
  });
  std::vector<Event> events;
  while (!done) transport->Poll(Now() + kPatience, events);
}

}  // namespace
}  // namespace grapevine::transport
