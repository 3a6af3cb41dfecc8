#include "worker/checkpoint/tensor_file.h"

#include <fcntl.h>
#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "base/shared_mapping.h"
#include "worker/wire/average.h"

namespace grapevine::checkpoint {
namespace {

constexpr uint64_t kPieceBytes = 1 << 20;
// A file of frozen tensors beside a checkpoint of format 3 has this in its metadata in place of a
// table. It covers everything after the header.
constexpr char kWholeChecksum[] = "crc32c";

constexpr uint64_t kWriteBackBytes = 32 << 20;

uint64_t TensorBytes(const FileHeader& header) {
  return header.tensors.empty() ? 0 : header.tensors.back().offset + header.tensors.back().bytes;
}

std::string HeaderWithTable(FileHeader header, const Checksums& checksums) {
  header.tensors.push_back(checksums.EntryAt(TensorBytes(header)));
  return EncodeFileHeader(header);
}

absl::Status WriteContents(const File& file, const FileHeader& header, const TensorSource& source,
                           const OnProgress& progress) {
  Checksums checksums(header);
  if (auto status = file.Write(HeaderWithTable(header, checksums)); !status.ok()) return status;
  auto tensor = header.tensors.begin();
  uint64_t done = 0;
  if (progress) progress(0, TensorBytes(header));
  absl::Status status = source([&](std::span<const std::byte> bytes) {
    for (size_t at = 0; at < bytes.size(); at += kPieceBytes) {
      const std::span piece(reinterpret_cast<const char*>(bytes.data()) + at,
                            std::min(kPieceBytes, bytes.size() - at));
      if (auto written = file.Write(piece); !written.ok()) return written;
      for (std::span rest = piece; !rest.empty();) {
        while (tensor->offset + tensor->bytes == done) ++tensor;
        const size_t own = std::min(rest.size(), tensor->offset + tensor->bytes - done);
        checksums.Add(tensor->name, rest.first(own));
        rest = rest.subspan(own);
        done += own;
      }
      DropPages(std::as_bytes(piece));
      if (done % kWriteBackBytes < piece.size()) file.BeginFlush();
      if (progress) progress(done, TensorBytes(header));
    }
    return absl::OkStatus();
  });
  if (status.ok()) status = file.Write(checksums.Table());
  return status.ok() ? file.Flush() : status;
}

}  // namespace

absl::Status WriteTensors(const std::string& path, const FileHeader& header,
                          const TensorSource& source, const OnProgress& progress) {
  return WriteWhole(
      path, [&](const File& file) { return WriteContents(file, header, source, progress); });
}

uint64_t FileBytes(const FileHeader& header) {
  const Checksums checksums(header);
  return HeaderWithTable(header, checksums).size() + TensorBytes(header) + checksums.Table().size();
}

TensorReader::TensorReader(const std::string& path, OnProgress progress)
    : path_(path),
      progress_(std::move(progress)),
      file_(path, O_RDONLY | O_NONBLOCK),
      contents_(ReadContents(path, file_)) {
  if (!contents_.ok()) return;
  std::vector<TensorEntry>& tensors = contents_->header.tensors;
  const auto table = std::ranges::find(tensors, kChecksumsTensor, &TensorEntry::name);
  if (table == tensors.end()) return;
  table_ = *table;
  tensors.erase(table);
  checksums_.emplace(contents_->header);
}

absl::Status TensorReader::Read(const TensorEntry& tensor, uint64_t first, std::span<char> piece) {
  if (progress_ && done_ == 0) progress_(0, contents_->tensor_bytes);
  absl::Status status = file_.Read(contents_->tensors_at + tensor.offset + first, piece);
  if (!status.ok()) return status;
  if (checksums_) checksums_->Add(tensor.name, piece);
  done_ += piece.size();
  if (progress_) progress_(done_, contents_->tensor_bytes);
  return status;
}

absl::Status TensorReader::Verify() const {
  if (!checksums_ || !table_) return absl::OkStatus();
  // One byte more than is right shows a longer table, without the memory for it.
  std::string table(std::min(table_->bytes, checksums_->EntryAt(0).bytes + 1), '\0');
  absl::Status status = file_.Read(contents_->tensors_at + table_->offset, table);
  return status.ok() ? Damaged(checksums_->Compare(table)) : status;
}

absl::Status TensorReader::ReadAll(std::span<char> memory, const Inspect& inspect) {
  const FileHeader& header = contents_->header;
  const auto whole = header.metadata.find(kWholeChecksum);
  uint32_t crc = 0;
  std::vector<char> own(memory.empty() ? kPieceBytes : 0);
  for (const TensorEntry& tensor : header.tensors) {
    for (uint64_t first = 0; first < tensor.bytes; first += kPieceBytes) {
      const std::span<char> piece =
          (memory.empty() ? std::span(own) : memory.subspan(tensor.offset + first))
              .first(std::min(kPieceBytes, tensor.bytes - first));
      absl::Status status = Read(tensor, first, piece);
      if (status.ok() && inspect) status = Damaged(inspect(tensor, std::as_bytes(piece)));
      if (!status.ok()) return status;
      if (whole != header.metadata.end()) crc = wire::Crc32c(std::as_bytes(piece), crc);
      DropPages(std::as_bytes(piece));
    }
  }
  if (whole == header.metadata.end() || whole->second == fmt::format("{:08x}", crc))
    return Verify();
  return Damaged(absl::DataLossError("its tensors do not match its checksum"));
}

absl::Status TensorReader::Damaged(const absl::Status& why) const {
  if (why.ok()) return why;
  return absl::DataLossError(fmt::format("{}: {}", path_, std::string(why.message())));
}

}  // namespace grapevine::checkpoint
