#include "worker/checkpoint/event_file.h"

#include <fcntl.h>

#include <bit>
#include <cerrno>
#include <chrono>
#include <span>
#include <string>

#include "fmt/format.h"
#include "worker/checkpoint/event.pb.h"
#include "worker/wire/average.h"

namespace grapevine::checkpoint {
namespace {

constexpr std::chrono::minutes kRetryPause{1};
constexpr std::chrono::minutes kFlushPeriod{5};

void AppendChecked(std::string_view bytes, std::string& out) {
  const uint32_t masked = std::rotr(wire::Crc32c(std::as_bytes(std::span(bytes))), 15) + 0xa282ead8;
  out += bytes;
  out.append(reinterpret_cast<const char*>(&masked), sizeof masked);
}

// A record is the event's length and the event, each with a checksum.
void AppendRecord(tensorboard::Event event, api::WallTime now, std::string& out) {
  event.set_wall_time(std::chrono::duration<double>(now.time_since_epoch()).count());
  const std::string bytes = event.SerializeAsString();
  const uint64_t length = bytes.size();
  AppendChecked({reinterpret_cast<const char*>(&length), sizeof length}, out);
  AppendChecked(bytes, out);
}

}  // namespace

absl::Status EventFile::Append(const topology::v1::WriteCurves& request, api::WallTime now) {
  if (request.new_file()) file_.reset();
  restarts_ |= request.restarts();
  if (request.points().empty() || now < retry_at_) return absl::OkStatus();
  if (file_ && Write(request, now).ok()) return absl::OkStatus();
  file_.reset();
  absl::Status status = Write(request, now);
  if (status.ok()) return status;
  file_.reset();
  retry_at_ = now + kRetryPause;
  return status;
}

absl::Status EventFile::Write(const topology::v1::WriteCurves& request, api::WallTime now) {
  std::string records;
  if (!file_) {
    // Readers take the files of a folder in the order of their names.
    const std::string path =
        fmt::format("{}/events.out.tfevents.{:.6f}", request.folder(),
                    std::chrono::duration<double>(now.time_since_epoch()).count());
    if (absl::Status status = CreateFolderOf(path); !status.ok()) return status;
    if (!file_.emplace(path, O_WRONLY | O_CREAT | O_EXCL).is_open()) {
      return absl::ErrnoToStatus(errno, "cannot create a file");
    }
    flush_at_ = now + kFlushPeriod;
    tensorboard::Event version;
    version.set_file_version("brain.Event:2");
    AppendRecord(version, now, records);
  }
  if (restarts_) {
    tensorboard::Event start;
    // Readers drop the points of all curves from this step on. Those at a checkpoint's own step,
    // such as a validation, may not be logged again.
    start.set_step(request.points(0).step() + 1);
    start.mutable_session_log()->set_status(tensorboard::SessionLog::START);
    AppendRecord(start, now, records);
  }
  for (const topology::v1::Point& point : request.points()) {
    tensorboard::Event event;
    event.set_step(point.step());
    tensorboard::Summary::Value& value = *event.mutable_summary()->add_value();
    value.set_tag(point.name());
    value.set_simple_value(static_cast<float>(point.value()));
    AppendRecord(std::move(event), now, records);
  }
  if (absl::Status status = file_->Write(records); !status.ok()) return status;
  restarts_ = false;
  if (now < flush_at_) return absl::OkStatus();
  flush_at_ = now + kFlushPeriod;
  return file_->Flush();
}

}  // namespace grapevine::checkpoint
