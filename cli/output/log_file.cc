#include "cli/output/log_file.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <charconv>
#include <cstdio>
#include <cstring>
#include <fstream>
#include <utility>

#include "base/log.h"
#include "fmt/format.h"

namespace grapevine::output {
namespace {

constexpr std::string_view kHeaderStart =
    "grapevine: this log reached its size limit, so its first ";
constexpr std::string_view kHeaderEnd = " bytes were dropped\n";
constexpr size_t kLongestHeader = 128;
constexpr size_t kLongestCutLine = 4096;  // of which the rest is dropped too
constexpr int kOpenFlags = O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC;

// Returns how many bytes could not be written; errno then says why.
size_t Write(int fd, std::string_view text) {
  while (!text.empty()) {
    const ssize_t written = write(fd, text.data(), text.size());
    if (written <= 0) break;
    text.remove_prefix(static_cast<size_t>(written));
  }
  return text.size();
}

}  // namespace

LogHeader ReadLogHeader(std::istream& log) {
  std::string text(kLongestHeader, '\0');
  log.seekg(0).read(text.data(), std::ssize(text));
  log.clear();
  if (!text.starts_with(kHeaderStart)) return {};
  LogHeader header;
  const char* const end =
      std::from_chars(text.data() + kHeaderStart.size(), text.data() + text.size(), header.dropped)
          .ptr;
  header.size = static_cast<size_t>(end - text.data()) + kHeaderEnd.size();
  return std::string_view(end).starts_with(kHeaderEnd) ? header : LogHeader();
}

absl::StatusOr<std::unique_ptr<LogFile>> LogFile::Open(const std::string& path, uintmax_t limit) {
  const int fd = open(path.c_str(), kOpenFlags, 0644);
  if (fd < 0) return absl::InternalError(fmt::format("{}: {}", path, std::strerror(errno)));
  return std::unique_ptr<LogFile>(new LogFile(path, limit, fd));
}

LogFile::LogFile(std::string path, uintmax_t limit, int fd)
    : path_(std::move(path)), limit_(limit), fd_(fd) {}

LogFile::~LogFile() { close(fd_); }

void LogFile::Append(std::string_view text) {
  if (unwritten_ > 0 &&
      Write(fd_, fmt::format("\ngrapevine: {} bytes of output could not be written: {}\n",
                             unwritten_, std::strerror(error_))) == 0) {
    unwritten_ = 0;
  }
  if (const size_t left = unwritten_ > 0 ? text.size() : Write(fd_, text); left > 0) {
    unwritten_ += left;
    if (std::exchange(error_, errno) == 0) {
      LogWarn("cannot write {}: {}; the worker keeps running, and its output is dropped", path_,
              std::strerror(error_));
    }
  }
  const off_t size = lseek(fd_, 0, SEEK_END);
  if (std::cmp_greater(size, limit_)) Shorten(static_cast<uintmax_t>(size));
}

void LogFile::Shorten(uintmax_t size) {
  std::ifstream old(path_, std::ios::binary);
  const LogHeader header = ReadLogHeader(old);
  std::string text(limit_ / 2, '\0');
  old.seekg(static_cast<std::streamoff>(size - text.size())).read(text.data(), std::ssize(text));
  text.resize(static_cast<size_t>(old.gcount()));
  if (const size_t end = text.find('\n'); end < kLongestCutLine) text.erase(0, end + 1);
  const uintmax_t dropped = header.dropped + size - header.size - text.size();
  text.insert(0, fmt::format("{}{}{}", kHeaderStart, dropped, kHeaderEnd));
  // By way of a new file, so that a reader sees either the old or the new one.
  const std::string draft = path_ + ".new";
  int fd = open(draft.c_str(), kOpenFlags | O_TRUNC, 0644);
  if (fd >= 0 && Write(fd, text) == 0 && std::rename(draft.c_str(), path_.c_str()) == 0) {
    std::swap(fd, fd_);
  } else {  // the disk has no space for both
    unlink(draft.c_str());
    if (ftruncate(fd_, 0) == 0) unwritten_ += Write(fd_, text);
  }
  if (fd >= 0) close(fd);
}

}  // namespace grapevine::output
