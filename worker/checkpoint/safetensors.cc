#include "worker/checkpoint/safetensors.h"

#include <fmt/format.h>

#include <algorithm>
#include <nlohmann/json.hpp>
#include <utility>

#include "absl/status/status.h"
#include "base/json_dump.h"
#include "base/text.h"
#include "worker/checkpoint/json_count.h"

namespace grapevine::checkpoint {
namespace {

using Json = nlohmann::json;

constexpr const char* kMetadata = "__metadata__";
constexpr size_t kMostQuoted = 200;  // bytes of the file's text, in an error

absl::Status Invalid(const std::string& what) { return absl::InvalidArgumentError(what); }

// Bytes of one element; 0 for an unknown type.
uint64_t BytesOf(std::string_view type) {
  static constexpr std::pair<std::string_view, uint64_t> kTypes[] = {
      {"F32", 4},     {"F64", 8},         {"F16", 2},         {"BF16", 2},   {"I64", 8},
      {"I32", 4},     {"I16", 2},         {"I8", 1},          {"U8", 1},     {"BOOL", 1},
      {"C64", 8},     {"U64", 8},         {"U32", 4},         {"U16", 2},    {"F8_E4M3", 1},
      {"F8_E5M2", 1}, {"F8_E4M3FNUZ", 1}, {"F8_E5M2FNUZ", 1}, {"F8_E8M0", 1}};
  const auto* const found =
      std::ranges::find(kTypes, type, &std::pair<std::string_view, uint64_t>::first);
  return found == std::end(kTypes) ? 0 : found->second;
}

absl::StatusOr<TensorEntry> DecodeTensor(const std::string& name, const Json& json,
                                         uint64_t tensor_bytes) {
  const auto invalid = [&](const std::string& what) {
    return Invalid(fmt::format("tensor {:?}: {}", Beginning(name, kMostQuoted), what));
  };
  if (!json.is_object() || !json.contains("dtype") || !json.contains("shape") ||
      !json.contains("data_offsets")) {
    return invalid("must have dtype, shape and data_offsets");
  }
  const std::string type = json["dtype"].is_string() ? json["dtype"].get<std::string>() : "";
  const uint64_t element = BytesOf(type);
  if (element == 0) {
    const std::string found = DumpJson(json["dtype"], {.ascii = true});
    return invalid(fmt::format("unknown dtype {}", Beginning(found, kMostQuoted)));
  }
  TensorEntry entry{.name = name, .type = type};
  const Json& shape = json["shape"];
  if (!shape.is_array()) return invalid("shape must be an array");
  uint64_t elements = std::find(shape.begin(), shape.end(), 0) == shape.end() ? 1 : 0;
  for (const Json& extent : shape) {
    if (!IsCount(extent)) return invalid("dimensions must be non-negative integers");
    const auto value = extent.get<uint64_t>();
    // Every tensor is in the file, so a valid product cannot be larger than the file.
    if (value != 0 && elements > tensor_bytes / value) {
      return invalid("shape is larger than the file");
    }
    elements *= value;
    entry.shape.push_back(static_cast<int64_t>(value));
  }
  const Json& offsets = json["data_offsets"];
  if (!offsets.is_array() || offsets.size() != 2 || !IsCount(offsets[0]) || !IsCount(offsets[1])) {
    return invalid("data_offsets must be two non-negative integers");
  }
  const auto begin = offsets[0].get<uint64_t>();
  const auto end = offsets[1].get<uint64_t>();
  if (begin > end || end > tensor_bytes) {
    return invalid(
        fmt::format("data_offsets must be within the {} bytes after the header, got {} to {}",
                    tensor_bytes, begin, end));
  }
  entry.offset = begin;
  entry.bytes = end - begin;
  if (entry.bytes != elements * element) {
    return invalid(fmt::format("the size must be {} bytes for its shape, got {}",
                               elements * element, entry.bytes));
  }
  return entry;
}

}  // namespace

std::string EncodeFileHeader(const FileHeader& header) {
  Json json = Json::object();
  if (!header.metadata.empty()) json[kMetadata] = header.metadata;
  for (const TensorEntry& tensor : header.tensors) {
    json[tensor.name] = {{"dtype", tensor.type},
                         {"shape", tensor.shape},
                         {"data_offsets", {tensor.offset, tensor.offset + tensor.bytes}}};
  }
  std::string text = json.dump();
  text.resize((text.size() + 7) / 8 * 8, ' ');
  std::string encoded;
  for (int shift = 0; shift < 64; shift += 8) {
    encoded.push_back(static_cast<char>(uint64_t{text.size()} >> shift));
  }
  return encoded + text;
}

absl::StatusOr<FileHeader> DecodeFileHeader(std::string_view text, uint64_t tensor_bytes) {
  const Json json = Json::parse(text, nullptr, /*allow_exceptions=*/false);
  if (!json.is_object()) return Invalid("the header is not a JSON object");
  FileHeader header;
  for (const auto& [name, value] : json.items()) {
    if (name == kMetadata) {
      if (!value.is_object()) return Invalid("__metadata__ must be an object");
      for (const auto& [key, text_value] : value.items()) {
        if (!text_value.is_string()) return Invalid("__metadata__ must contain only strings");
        header.metadata[key] = text_value.get<std::string>();
      }
      continue;
    }
    auto tensor = DecodeTensor(name, value, tensor_bytes);
    if (!tensor.ok()) return tensor.status();
    header.tensors.push_back(*std::move(tensor));
  }
  std::sort(header.tensors.begin(), header.tensors.end(), [](const auto& a, const auto& b) {
    return std::pair(a.offset, a.bytes) < std::pair(b.offset, b.bytes);
  });
  uint64_t end = 0;
  for (const TensorEntry& tensor : header.tensors) {
    if (tensor.offset != end) {
      return Invalid(
          fmt::format("tensor {:?} must begin at byte {}, where the previous one ends, got {}",
                      Beginning(tensor.name, kMostQuoted), end, tensor.offset));
    }
    end += tensor.bytes;
  }
  if (end != tensor_bytes) {
    return Invalid(
        fmt::format("the data after the header must be {} bytes, got {}", end, tensor_bytes));
  }
  return header;
}

}  // namespace grapevine::checkpoint
