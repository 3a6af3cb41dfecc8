#include "worker/checkpoint/model_export.h"

#include <unistd.h>

#include <algorithm>
#include <functional>
#include <list>
#include <map>
#include <set>
#include <vector>

#include "fmt/format.h"
#include "nlohmann/json.hpp"
#include "worker/checkpoint/checkpoint.h"
#include "worker/checkpoint/frozen_files.h"

namespace grapevine::checkpoint {
namespace {

// The tensors of optimisers and other objects. A script's are named in the metadata's "script":
// see python/grapevine/_weights/encoding.py.
absl::StatusOr<std::set<std::string>> OtherTensors(const FileHeader& header) {
  using nlohmann::json;
  std::set<std::string> names;
  const auto tree = header.metadata.find("script");
  if (tree == header.metadata.end()) {
    for (const TensorEntry& tensor : header.tensors) {
      if (tensor.name.starts_with(kMomentumPrefix)) names.insert(tensor.name);
    }
    return names;
  }
  // Python writes NaN, Infinity and lone surrogates, so this is not always JSON as a whole.
  const std::string_view text = tree->second;
  for (const std::string_view start : {R"({"tensor": ")", R"({"array": ")"}) {
    for (size_t at = text.find(start); at != text.npos; at = text.find(start, at + 1)) {
      const size_t first = at + start.size() - 1;
      size_t last = first + 1;
      while (last < text.size() && text[last] != '"') last += text[last] == '\\' ? 2 : 1;
      const json name =
          json::parse(text.substr(first, last + 1 - first), nullptr, /*allow_exceptions=*/false);
      if (!name.is_string()) return absl::DataLossError("its metadata is malformed");
      names.insert(name.get<std::string>());
    }
  }
  return names;
}

uint64_t BytesOfElement(const TensorEntry& tensor) {
  uint64_t bytes = tensor.bytes;
  for (const int64_t size : tensor.shape)
    bytes /= static_cast<uint64_t>(std::max<int64_t>(size, 1));
  return bytes;
}

// The largest elements come first, so that each lies at a multiple of its size.
FileHeader HeaderOfModel(const std::list<TensorReader>& sources,
                         const std::set<std::string>& others) {
  FileHeader header{.metadata = {{"format", "pt"}}};  // Hugging Face's libraries require it
  for (const TensorReader& source : sources) {
    for (const TensorEntry& tensor : source.contents()->header.tensors) {
      if (!others.contains(tensor.name)) header.tensors.push_back(tensor);
    }
  }
  std::ranges::stable_sort(header.tensors, std::greater(), BytesOfElement);
  uint64_t end = 0;
  for (TensorEntry& tensor : header.tensors) {
    tensor.offset = end;
    end += tensor.bytes;
  }
  return header;
}

absl::Status CopyTensors(std::list<TensorReader>& sources, const FileHeader& header,
                         const File& file) {
  const std::string encoded = EncodeFileHeader(header);
  absl::Status written = file.Write(encoded);
  std::map<std::string, uint64_t> places;  // of each tensor's next piece
  for (const TensorEntry& tensor : header.tensors) {
    places[tensor.name] = encoded.size() + tensor.offset;
  }
  const auto copy = [&](const TensorEntry& tensor, std::span<const std::byte> piece) {
    const auto place = places.find(tensor.name);
    if (place == places.end() || !written.ok()) return written;
    lseek(file.fd(), static_cast<off_t>(place->second), SEEK_SET);
    place->second += piece.size();
    return written = file.Write({reinterpret_cast<const char*>(piece.data()), piece.size()});
  };
  for (TensorReader& source : sources) {
    absl::Status read = source.ReadAll({}, copy);
    if (!written.ok()) return written;
    if (!read.ok()) return read;
  }
  return file.Flush();
}

}  // namespace

absl::Status ExportModel(const std::string& checkpoint, const std::string& file) {
  const absl::StatusOr<Manifest> manifest = ReadManifest(checkpoint);
  if (!manifest.ok()) return manifest.status();
  return WriteWhole(file, [&](const File& target) {
    std::list<TensorReader> sources;
    sources.emplace_back(checkpoint);
    if (!manifest->frozen.empty()) {
      sources.emplace_back(FrozenPath(FolderOf(checkpoint), manifest->frozen));
    }
    for (const TensorReader& source : sources) {
      if (!source.contents().ok()) return source.contents().status();
    }
    const auto others = OtherTensors(sources.front().contents()->header);
    if (!others.ok()) return others.status();
    return CopyTensors(sources, HeaderOfModel(sources, *others), target);
  });
}

}  // namespace grapevine::checkpoint
