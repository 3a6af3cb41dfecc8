#include "worker/wire/message.h"

#include <array>
#include <cstring>
#include <vector>

#include "gtest/gtest.h"

namespace grapevine::wire {
namespace {

const Header kFull{.kind = Kind::kStateAccept,
                   .encoding = Encoding::kInt8,
                   .chunk = 0x01020304,
                   .exchange = {.active = 0x1112131415161718, .counter = 0x2122232425262728},
                   .payload_bytes = 0x000A0B0C,
                   .crc32c = 0x31323334,
                   .chunk_elements = 0x41424344,
                   .script_chunks = 0x51525354,
                   .initial_digest = 0x61626364,
                   .passed_step = 0x71727374,
                   .edited_step = 0x01020305,
                   .momentum = true,
                   .last = true};

// With the fields that such a frame carries.
Header FullOf(int kind) {
  Header header = kFull;
  header.kind = static_cast<Kind>(kind);
  if (HeaderBytes(header.kind) == kLeastHeaderBytes) {
    header.chunk_elements = header.script_chunks = header.initial_digest = 0;
    header.passed_step = header.edited_step = 0;
  }
  return header;
}

TEST(Message, EveryFieldSurvivesTheWire) {
  for (int kind = 1; kind <= static_cast<int>(Kind::kStateClose); ++kind) {
    Header header = FullOf(kind);
    header.in_parts = kind % 2 == 0;
    header.leaves = kind % 3 == 0;
    const auto decoded = DecodeHeader(EncodeHeader(header));
    ASSERT_TRUE(decoded.ok()) << decoded.status();
    EXPECT_EQ(*decoded, header);
  }
}

TEST(Message, TheBytesAreWhereTheHeaderSaysLittleEndian) {
  const auto bytes = EncodeHeader(kFull);
  const std::vector<int> expected{10,   0x52, 0,    0,    0x04, 0x03, 0x02, 0x01, 0x18, 0x17, 0x16,
                                  0x15, 0x14, 0x13, 0x12, 0x11, 0x28, 0x27, 0x26, 0x25, 0x24, 0x23,
                                  0x22, 0x21, 0x0C, 0x0B, 0x0A, 0x00, 0x34, 0x33, 0x32, 0x31, 0x44,
                                  0x43, 0x42, 0x41, 0x54, 0x53, 0x52, 0x51, 0x64, 0x63, 0x62, 0x61,
                                  0x74, 0x73, 0x72, 0x71, 0x05, 0x03, 0x02, 0x01};
  ASSERT_EQ(bytes.size(), expected.size());
  for (size_t i = 0; i < bytes.size(); ++i)
    EXPECT_EQ(std::to_integer<int>(bytes[i]), expected[i]) << i;
  EXPECT_EQ(EncodeHeader({.kind = Kind::kChunk}).size(), 32u);
}

TEST(Message, WhatFollowsAHeaderIsNotRead) {
  auto bytes = EncodeHeader({.kind = Kind::kChunk});
  bytes.resize(100, std::byte{0xAA});
  EXPECT_EQ(*DecodeHeader(bytes), (Header{.kind = Kind::kChunk}));
}

TEST(Message, AHeaderCutShortIsRefused) {
  const auto bytes = EncodeHeader(kFull);
  for (size_t size = 0; size < bytes.size(); ++size) {
    EXPECT_EQ(DecodeHeader(std::span(bytes).first(size)).status().code(),
              absl::StatusCode::kInvalidArgument);
  }
}

TEST(Message, OnlySumsAndMeansNameANumberOfMembers) {
  for (int kind = 1; kind <= static_cast<int>(Kind::kReady); ++kind) {
    Header header = FullOf(kind);
    const bool averages_all = header.kind == Kind::kSum || header.kind == Kind::kMean;
    EXPECT_EQ(DecodeHeader(EncodeHeader(header)).ok(), !averages_all) << kind;
    header.members = 0x0102;
    const auto decoded = DecodeHeader(EncodeHeader(header));
    ASSERT_EQ(decoded.ok(), averages_all) << kind;
    if (averages_all) {
      EXPECT_EQ(*decoded, header);
    }
  }
}

TEST(Message, UnknownKindsAndEncodingsAndPaddingAreRefused) {
  for (const auto& [at, value] : std::vector<std::pair<size_t, int>>{
           {0, 0}, {0, 30}, {0, 255}, {1, 5}, {1, 255}, {2, 1}, {3, 1}}) {
    auto bytes = EncodeHeader(kFull);
    bytes[at] = static_cast<std::byte>(value);
    EXPECT_EQ(DecodeHeader(bytes).status().code(), absl::StatusCode::kInvalidArgument)
        << at << " " << value;
  }
}

TEST(Message, APayloadOverTheMaximumIsRefused) {
  Header header = kFull;
  header.payload_bytes = kMaxPayloadBytes;
  EXPECT_TRUE(DecodeHeader(EncodeHeader(header)).ok());
  header.payload_bytes = kMaxPayloadBytes + 1;
  EXPECT_EQ(DecodeHeader(EncodeHeader(header)).status().code(), absl::StatusCode::kInvalidArgument);
}

}  // namespace
}  // namespace grapevine::wire
