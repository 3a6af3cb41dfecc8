#include "cli/nodes/credentials_folder.h"

#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <future>
#include <set>

#include "base/secret.h"
#include "cli/files/private_write.h"
#include "fmt/format.h"

namespace grapevine::nodes {
namespace {

constexpr size_t kKeyHashLength = 8;

}  // namespace

// The file KEY_HASH-UID.
struct CredentialsFolder::Entry {
  std::filesystem::path file;
  std::string key_hash;
  std::string uid;
  std::filesystem::file_time_type written{};
};

CredentialsFolder CredentialsFolder::OfThisUser() {
  const char* home = std::getenv("HOME");
  return CredentialsFolder(home != nullptr ? home : "");
}

absl::StatusOr<std::string> CredentialsFolder::Create() const {
  if (home_.empty()) return absl::NotFoundError("HOME is not set");
  std::string folder = path();
  std::error_code ignored;  // mkdir then fails
  std::filesystem::create_directories(home_, ignored);
  if (mkdir(folder.c_str(), S_IRWXU) != 0 && errno != EEXIST) {
    const int error = errno;
    return absl::UnavailableError(
        fmt::format("cannot create {}: {}", folder, std::strerror(error)));
  }
  chmod(folder.c_str(), S_IRWXU);  // it may have existed with another mode
  return folder;
}

absl::StatusOr<std::string> CredentialsFolder::Publish(const PublishedHead& head,
                                                       std::string_view key) const {
  const absl::StatusOr<std::string> folder = Create();
  if (!folder.ok()) return folder.status();
  std::string file = fmt::format("{}/{}-{}", *folder, HashText(key, kKeyHashLength), head.uid);
  absl::Status status = files::WriteSecret(file, ToArguments(head.credentials) + "\n");
  if (!status.ok()) return status;
  return file;
}

void CredentialsFolder::Withdraw(const PublishedHead& head) const {
  std::error_code ignored;
  for (const Entry& entry : List()) {
    // A copy of the job's folder may have been resumed elsewhere, with the same UID.
    if (entry.uid == head.uid && ReadCredentials(entry.file) == head.credentials) {
      std::filesystem::remove(entry.file, ignored);
    }
  }
}

std::vector<PublishedHead> CredentialsFolder::FindByKey(std::string_view key) const {
  return Find(key, "");
}

std::vector<PublishedHead> CredentialsFolder::FindByRun(std::string_view id) const {
  return Find(KeyOfSlurmJob(id), id);
}

std::vector<CredentialsFolder::Entry> CredentialsFolder::List() const {
  if (home_.empty()) return {};
  // An NFS client remembers for up to a minute that a name was missing, unless its folder is
  // opened. That holds for .grapevine too, before the user's first head has created it.
  std::error_code error;
  const std::filesystem::directory_iterator home(home_, error);
  std::vector<Entry> entries;
  std::filesystem::directory_iterator each(path(), error);
  for (; !error && each != std::filesystem::directory_iterator(); each.increment(error)) {
    const std::string name = each->path().filename();
    const bool temporary = name.contains('.');
    if (temporary || name.find('-') != kKeyHashLength || name.ends_with('-')) continue;
    entries.push_back({.file = each->path(),
                       .key_hash = name.substr(0, kKeyHashLength),
                       .uid = name.substr(kKeyHashLength + 1)});
  }
  return entries;
}

// The heads that have this key or this UID.
std::vector<PublishedHead> CredentialsFolder::Find(std::string_view key,
                                                   std::string_view uid) const {
  const std::string key_hash = HashText(key, kKeyHashLength);
  std::vector<Entry> entries = List();
  std::erase_if(entries,
                [&](const Entry& each) { return each.key_hash != key_hash && each.uid != uid; });
  std::error_code ignored;  // the file is gone, and is skipped below
  for (Entry& entry : entries) entry.written = last_write_time(entry.file, ignored);
  std::ranges::sort(entries, std::greater(), &Entry::written);
  std::vector<PublishedHead> heads;
  std::set<std::string> uids;
  for (const Entry& entry : entries) {
    const auto credentials = ReadCredentials(entry.file);
    if (credentials && uids.insert(entry.uid).second) heads.push_back({entry.uid, *credentials});
  }
  return heads;
}

std::string KeyOfSlurmJob(std::string_view id) { return fmt::format("slurm job {}", id); }

absl::StatusOr<PublishedHead> ChooseHead(
    const std::vector<PublishedHead>& heads,
    const std::function<absl::Status(const JoinCredentials&)>& check) {
  // The check of a head whose node is down lasts until its timeout.
  std::vector<std::future<absl::Status>> checks;
  checks.reserve(heads.size());
  for (const PublishedHead& head : heads) {
    checks.push_back(std::async(std::launch::async, check, head.credentials));
  }
  std::vector<PublishedHead> running;
  absl::Status first_error;
  for (size_t i = 0; i < heads.size(); ++i) {
    const absl::Status status = checks[i].get();
    if (status.ok()) running.push_back(heads[i]);
    first_error.Update(status);
  }
  if (running.empty()) return absl::UnavailableError(first_error.message());
  if (running.size() == 1) return running.front();
  std::string message = fmt::format("found {} running jobs; choose one:", running.size());
  for (const PublishedHead& head : running) {
    message += fmt::format("\n  grapevine join --run {}  # the head at {}", head.uid,
                           head.credentials.address);
  }
  return absl::InvalidArgumentError(message);
}

}  // namespace grapevine::nodes
