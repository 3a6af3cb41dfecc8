#include "worker/transport/fragments.h"

#include <algorithm>
#include <memory>
#include <random>
#include <vector>

#include "gtest/gtest.h"
#include "worker/wire/average.h"

namespace grapevine::transport {
namespace {

Frame InTwoPieces(std::span<const std::byte> bytes, size_t cut = 0,
                  wire::Kind kind = wire::Kind::kSum) {
  const auto copy = std::make_shared<std::vector<std::byte>>(bytes.begin(), bytes.end());
  return {.header = {.kind = kind, .payload_bytes = static_cast<uint32_t>(bytes.size())},
          .payload = {.pieces = {std::span(*copy).first(cut), std::span(*copy).subspan(cut)},
                      .owner = copy}};
}

TEST(Fragments, AnyFrameArrivesWhole) {
  std::mt19937_64 random(1);
  Fragmenter fragmenter;
  Defragmenter defragmenter;
  Time now{};
  constexpr size_t kLeast = Fragmenter::kLeastBytes;
  for (const size_t size :
       {kLeast, kLeast + 1, size_t{0}, wire::kMaxPayloadBytes, 5 * kLeast + 3}) {
    std::vector<std::byte> sent(size);
    std::ranges::generate(sent, [&] { return static_cast<std::byte>(random()); });
    Frame frame = InTwoPieces(sent, random() % (size + 1));
    while (auto fragment = fragmenter.Next(now += Duration(random() % 400'000'000), frame)) {
      ASSERT_TRUE(defragmenter.Add(*fragment).ok());
    }
    frame.header.payload_bytes = static_cast<uint32_t>(frame.payload.size());
    ASSERT_TRUE(defragmenter.Add(frame).ok());
    EXPECT_EQ(frame.header.payload_bytes, size);
    std::vector<std::byte> received(frame.payload.size());
    if (size > 0) wire::Gather(frame.payload.pieces, received);
    EXPECT_TRUE(received == sent) << size;
  }
}

TEST(Fragments, TakeUnderHalfASecondAndEndOnAFastLink) {
  const std::vector<std::byte> bytes(wire::kMaxPayloadBytes);
  for (const double rate : {60e3, 1e6, 1e9}) {
    Fragmenter fragmenter;
    Time now{};
    const auto write = [&](const Frame& message) {
      const Duration took = FromSeconds(static_cast<double>(message.payload.size()) / rate);
      EXPECT_LT(took, 500ms) << rate;
      now += took;
    };
    for (int i = 0; i < 10; ++i) {
      Frame frame = InTwoPieces(bytes);
      while (const auto fragment = fragmenter.Next(now, frame)) write(*fragment);
      write(frame);
      EXPECT_EQ(frame.payload.size() == bytes.size(), rate == 1e9 && i >= 5) << rate << " " << i;
    }
  }
}

TEST(Fragments, APeerCannotMakeThisEndKeepMoreThanAFrame) {
  const auto add = [](Defragmenter& defragmenter, size_t size, wire::Kind kind) {
    Frame frame = InTwoPieces(std::vector<std::byte>(size), 0, kind);
    return defragmenter.Add(frame);
  };
  Defragmenter defragmenter;
  EXPECT_TRUE(absl::IsInvalidArgument(add(defragmenter, 0, wire::Kind::kFragment)));
  EXPECT_TRUE(add(defragmenter, wire::kMaxPayloadBytes, wire::Kind::kFragment).ok());
  EXPECT_TRUE(absl::IsInvalidArgument(add(defragmenter, 1, wire::Kind::kSum)));
}

}  // namespace
}  // namespace grapevine::transport
