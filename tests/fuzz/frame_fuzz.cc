#include <algorithm>
#include <iterator>
#include <vector>

#include "tests/fuzz/error_text.h"
#include "tests/fuzz/mutator.h"
#include "tests/fuzz/require.h"
#include "tests/fuzz/targets.h"
#include "worker/transport/grpc/frame_bytes.h"
#include "worker/transport/grpc/hello.h"
#include "worker/wire/message.h"

namespace grapevine::fuzz {
namespace {

using transport::Frame;
using transport::Hello;
using Bytes = std::vector<std::byte>;

constexpr uint64_t kLayoutHash = 0x0123456789abcdef;
const transport::Identity kSelf{.job_uid = "job-1", .member = 2, .layout_hash = kLayoutHash};

std::string ToText(const Bytes& bytes) {
  return {reinterpret_cast<const char*>(bytes.data()), bytes.size()};
}

void CheckError(const absl::Status& status) {
  RequireErrorText(std::string(status.message()), 1000);
}

Bytes Flat(const Frame& frame) {
  Bytes flat;
  for (const auto& piece : frame.payload.pieces) {
    flat.insert(flat.end(), piece.begin(), piece.end());
  }
  return flat;
}

// As gRPC delivers it: in slices of this size.
grpc::ByteBuffer Sliced(const Bytes& bytes, size_t size) {
  std::vector<grpc::Slice> slices;
  for (size_t at = 0; at < bytes.size(); at += size) {
    slices.emplace_back(bytes.data() + at, std::min(size, bytes.size() - at));
  }
  return {slices.data(), slices.size()};
}

void CheckFrame(const Bytes& bytes) {
  const auto frame = transport::ToFrame(Sliced(bytes, bytes.size() + 1));
  const auto cut = transport::ToFrame(Sliced(bytes, 7));
  Require(frame.ok() == cut.ok(), "it matters how it was cut");
  if (!frame.ok()) {
    Require(absl::IsInvalidArgument(frame.status()), "an error of another kind");
    return CheckError(frame.status());
  }
  Require(frame->header == cut->header && Flat(*frame) == Flat(*cut), "cut it is another");
  const grpc::ByteBuffer again = transport::ToByteBuffer(*frame);
  Require(transport::FirstBytes(again, again.Length()) == bytes, "written again it is another");
}

void CheckHelloBytes(const Bytes& bytes) {
  const auto hello = transport::DecodeHello(bytes);
  if (!hello.ok()) {
    Require(absl::IsInvalidArgument(hello.status()), "an error of another kind");
    return CheckError(hello.status());
  }
  const absl::Status welcome = transport::CheckHello(*hello, kSelf);
  Require(transport::EncodeHello(*hello) == bytes, "a Hello that is written otherwise");
  const Hello good{.sender = {kSelf.job_uid, hello->sender.member, kLayoutHash},
                   .receiver = kSelf.member};
  const bool other = hello->sender.member != 0 && hello->sender.member != kSelf.member;
  Require(welcome.ok() == (*hello == good && other), "somebody else's Hello");
  CheckError(welcome);
}

}  // namespace

void FuzzFrame(std::string_view input) {
  Bytes bytes(input.size());
  std::ranges::transform(input, bytes.begin(), [](char c) { return static_cast<std::byte>(c); });
  CheckFrame(bytes);
  CheckHelloBytes(bytes);
}

std::string MakeFrame(uint64_t number) {
  Mutator mutator(number, {});
  const std::string hello = ToText(transport::EncodeHello(
      {.sender = {kSelf.job_uid, 1 + mutator.Below(3), kLayoutHash}, .receiver = kSelf.member}));
  const auto kind = static_cast<wire::Kind>(1 + mutator.Below(25));
  const bool averages_all = kind == wire::Kind::kSum || kind == wire::Kind::kMean;
  const wire::Header header{
      .kind = kind,
      .encoding = static_cast<api::Encoding>(mutator.Below(5)),
      .members = static_cast<uint16_t>(averages_all ? 1 + mutator.Below(9) : 0),
      .chunk = static_cast<uint32_t>(mutator.Below(100)),
      .exchange = {.active = mutator.Below(100), .counter = mutator.Below(100)}};
  const Bytes payload(mutator.OneIn(2) ? 0 : mutator.Below(300), std::byte{5});
  const grpc::ByteBuffer buffer =
      transport::ToByteBuffer(Frame{.header = header, .payload = {.pieces = {payload}}});
  const std::string frame = ToText(transport::FirstBytes(buffer, buffer.Length()));
  const bool is_hello = mutator.OneIn(2);
  const std::string& text = is_hello ? hello : frame;
  return number < 4 || mutator.OneIn(8) ? text : mutator.Bytes(text, is_hello ? frame : hello);
}

}  // namespace grapevine::fuzz
