#undef _FORTIFY_SOURCE  // it defines some of these functions inline

#include "tests/worker/checkpoint/failing_volume.h"

#include <dirent.h>
#include <dlfcn.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <climits>
#include <cstdarg>
#include <cstdio>
#include <utility>

// The C library's own function. An expression, since these are called before any constructor.
#define REAL(name) reinterpret_cast<decltype(&::name)>(dlsym(RTLD_NEXT, #name))

namespace grapevine {
namespace {

struct FailingVolume {
  std::string folder;
  VolumeFaults faults;
};

const FailingVolume* failing_volume = nullptr;

bool IsOnVolume(const std::string& path) {
  return failing_volume != nullptr && path.starts_with(failing_volume->folder);
}

std::string PathOfDescriptor(int fd) {
  if (failing_volume == nullptr) return "";
  char path[PATH_MAX];
  const ssize_t size = readlink(("/proc/self/fd/" + std::to_string(fd)).c_str(), path, sizeof path);
  return size > 0 ? std::string(path, static_cast<size_t>(size)) : "";
}

VolumeFault FaultOf(std::string_view call, const std::string& path) {
  const int before = errno;
  const VolumeFault fault = IsOnVolume(path) ? failing_volume->faults(call, path) : VolumeFault();
  errno = fault.error != 0 ? fault.error : before;
  return fault;
}

bool Fails(std::string_view call, const std::string& path) {
  return FaultOf(call, path).error != 0;
}

size_t BytesToTransfer(const VolumeFault& fault, size_t bytes) {
  return fault.loses_data ? (bytes + 1) / 2 : bytes;
}

int FinishWriting(std::string_view call, int fd) {
  const VolumeFault fault = FaultOf(call, PathOfDescriptor(fd));
  if (fault.error != 0 && fault.loses_data) (void)!ftruncate(fd, lseek(fd, 0, SEEK_CUR) / 2);
  return fault.error;
}

// Returns `result`, which is that of the stat.
int ShowMode(const VolumeFault& fault, int result, struct stat* status) {
  if (result == 0 && fault.ignores_modes) status->st_mode |= S_IRGRP | S_IROTH;
  return result;
}

mode_t ModeArgument(int flags, va_list arguments) {
  const bool creates = (flags & O_CREAT) != 0 || (flags & O_TMPFILE) == O_TMPFILE;
  return creates ? va_arg(arguments, mode_t) : 0;
}

}  // namespace

void SetVolumeFaults(const std::string& folder, VolumeFaults faults) {
  delete std::exchange(failing_volume,
                       faults ? new FailingVolume{folder, std::move(faults)} : nullptr);
}

}  // namespace grapevine

using grapevine::BytesToTransfer;
using grapevine::Fails;
using grapevine::FaultOf;
using grapevine::FinishWriting;
using grapevine::PathOfDescriptor;
using grapevine::ShowMode;

extern "C" {

int open(const char* path, int flags, ...) {
  va_list arguments;
  va_start(arguments, flags);
  const mode_t mode = grapevine::ModeArgument(flags, arguments);
  va_end(arguments);
  const auto fault = FaultOf("open", path);
  const bool spared = fault.spares_writers && (flags & O_ACCMODE) == O_WRONLY;
  return fault.error != 0 && !spared ? -1 : REAL(open)(path, flags, mode);
}

// std::filesystem opens a folder with one of these two.
DIR* opendir(const char* path) { return Fails("list", path) ? nullptr : REAL(opendir)(path); }
DIR* fdopendir(int fd) {
  return Fails("list", PathOfDescriptor(fd)) ? nullptr : REAL(fdopendir)(fd);
}

dirent* readdir(DIR* folder) {
  return Fails("readdir", PathOfDescriptor(dirfd(folder))) ? nullptr : REAL(readdir)(folder);
}

int stat(const char* path, struct stat* status) noexcept {
  const auto fault = FaultOf("stat", path);
  return fault.error != 0 ? -1 : ShowMode(fault, REAL(stat)(path, status), status);
}

int fstat(int fd, struct stat* status) noexcept {
  const auto fault = FaultOf("stat", PathOfDescriptor(fd));
  return fault.error != 0 ? -1 : ShowMode(fault, REAL(fstat)(fd, status), status);
}

ssize_t read(int fd, void* memory, size_t bytes) {
  const auto fault = FaultOf("read", PathOfDescriptor(fd));
  return fault.error != 0 ? -1 : REAL(read)(fd, memory, BytesToTransfer(fault, bytes));
}

ssize_t pread(int fd, void* memory, size_t bytes, off_t offset) {
  const auto fault = FaultOf("read", PathOfDescriptor(fd));
  // Rounds down, so that the file may also seem to end early.
  return fault.error != 0 ? -1
                          : REAL(pread)(fd, memory, fault.loses_data ? bytes / 2 : bytes, offset);
}

ssize_t write(int fd, const void* memory, size_t bytes) {
  const auto fault = FaultOf("write", PathOfDescriptor(fd));
  return fault.error != 0 ? -1 : REAL(write)(fd, memory, BytesToTransfer(fault, bytes));
}

int fsync(int fd) {
  if (!grapevine::IsOnVolume(PathOfDescriptor(fd))) return REAL(fsync)(fd);
  errno = FinishWriting("fsync", fd);
  return errno == 0 ? 0 : -1;
}

int close(int fd) {
  const int before = errno;
  const int error = FinishWriting("close", fd);
  errno = before;
  const int result = REAL(close)(fd);
  if (error == 0) return result;
  errno = error;
  return -1;
}

int rename(const char* from, const char* to) noexcept {
  const auto fault = FaultOf("rename", to);
  if (fault.error != 0) return -1;
  if (!fault.loses_data) return REAL(rename)(from, to);
  return REAL(close)(REAL(open)(to, O_WRONLY | O_CREAT | O_TRUNC, 0644));
}

int unlink(const char* path) noexcept { return Fails("unlink", path) ? -1 : REAL(unlink)(path); }
int remove(const char* path) noexcept { return Fails("unlink", path) ? -1 : REAL(remove)(path); }

int mkdir(const char* path, mode_t mode) noexcept {
  return Fails("mkdir", path) ? -1 : REAL(mkdir)(path, mode);
}

}  // extern "C"
