#include "worker/transport/frame_stream.h"

#include <optional>
#include <vector>

#include "gtest/gtest.h"
#include "tests/worker/transport/connected.h"
#include "worker/wire/average.h"

namespace grapevine::transport {
namespace {

using wire::Kind;
using Bytes = std::vector<std::byte>;

// In clear, or encrypted.
class FrameStreamTest : public ::testing::TestWithParam<bool> {
 protected:
  void SetUp() override {
    auto connections = Connected(traffic_, GetParam() ? &authority_ : nullptr);
    bare_ = connections.first.get();
    one_ = std::make_unique<FrameStream>(std::move(connections.first));
    two_ = std::make_unique<FrameStream>(std::move(connections.second));
  }

  // With `size` bytes, in pieces of `piece`.
  static Frame Numbered(uint32_t number, size_t size, size_t piece = 7'001) {
    const auto bytes = std::make_shared<Bytes>(size, static_cast<std::byte>(number));
    Frame frame{.header = {.kind = Kind::kChunk, .chunk = number},
                .payload = {.pieces = {}, .owner = bytes}};
    for (size_t at = 0; at < size; at += piece) {
      frame.payload.pieces.push_back(std::span(*bytes).subspan(at, std::min(piece, size - at)));
    }
    return frame;
  }
  // The next frame that `to` gets, while `from` sends.
  static absl::StatusOr<std::optional<Frame>> Next(FrameStream& from, FrameStream& to) {
    while (true) {
      from.Flush();
      auto frame = to.Receive();
      if (!frame.ok() || frame->has_value()) return frame;
    }
  }

  const TestAuthority authority_;
  ByteCounters traffic_;
  Connection* bare_ = nullptr;  // below one_
  std::unique_ptr<FrameStream> one_, two_;
};

INSTANTIATE_TEST_SUITE_P(All, FrameStreamTest, ::testing::Bool(),
                         [](const auto& test) { return test.param ? "Encrypted" : "InClear"; });

TEST_P(FrameStreamTest, FramesComeWholeAndInOrder) {
  const std::vector<size_t> sizes = {
      0, 1, 0, 70'000, wire::kMaxPayloadBytes, 3, wire::kMaxPayloadBytes, 0};
  for (const bool there : {true, false}) {
    FrameStream& from = there ? *one_ : *two_;
    FrameStream& to = there ? *two_ : *one_;
    for (uint32_t i = 0; i < sizes.size(); ++i) from.Send(Numbered(i, sizes[i]));
    for (uint32_t i = 0; i < sizes.size(); ++i) {
      const auto frame = Next(from, to);
      ASSERT_TRUE(frame.ok() && frame->has_value());
      EXPECT_EQ((*frame)->header.chunk, i);
      Bytes payload(sizes[i]);
      ASSERT_EQ((*frame)->payload.size(), sizes[i]);
      wire::Gather((*frame)->payload.pieces, payload);
      EXPECT_EQ(payload, Bytes(sizes[i], static_cast<std::byte>(i)));
    }
    EXPECT_EQ(from.queued(), 0u);
  }
}

TEST_P(FrameStreamTest, WhatAPeerDoesNotReadWaitsAndIsLetGoOnceItHasLeft) {
  std::weak_ptr<const void> last;
  for (uint32_t i = 0; i < 40; ++i) {
    Frame frame = Numbered(i, wire::kMaxPayloadBytes);
    last = frame.payload.owner;
    one_->Send(std::move(frame));
  }
  EXPECT_GT(one_->queued(), 0u);
  EXPECT_EQ(one_->Awaited(/*receiving=*/false).events, POLLOUT);
  EXPECT_FALSE(last.expired());
  for (uint32_t i = 0; i < 40; ++i) ASSERT_TRUE(Next(*one_, *two_).ok());
  EXPECT_EQ(one_->queued(), 0u);
  EXPECT_TRUE(last.expired());
}

TEST_P(FrameStreamTest, TheLastFramesOfOneThatHasGoneStillCome) {
  for (uint32_t i = 0; i < 3; ++i) one_->Send(Numbered(i, 100));
  one_.reset();
  // Who finds out by sending loses none of them.
  for (uint32_t i = 0; i < 3; ++i) two_->Send(Numbered(i, 100));
  for (uint32_t i = 0; i < 3; ++i) {
    const auto frame = Next(*two_, *two_);
    ASSERT_TRUE(frame.ok() && frame->has_value());
    EXPECT_EQ((*frame)->header.chunk, i);
  }
  EXPECT_TRUE(absl::IsUnavailable(Next(*two_, *two_).status()));
}

TEST_P(FrameStreamTest, WhatIsNoFrameIsRefused) {
  const Bytes noise(wire::kLeastHeaderBytes, std::byte{0xee});
  EXPECT_EQ(bare_->Send(noise), noise.size());
  EXPECT_TRUE(absl::IsInvalidArgument(Next(*one_, *two_).status()));
}

// By TLS it may have been read together with the end of the greeting, and the socket is silent.
TEST_P(FrameStreamTest, ANewOneMayHaveAFrameAlready) {
  EXPECT_TRUE(two_->may_have_more());
  const auto none = two_->Receive();
  EXPECT_TRUE(none.ok() && !none->has_value());
  EXPECT_FALSE(two_->may_have_more());
}

}  // namespace
}  // namespace grapevine::transport
