#include "worker/script/script_link.h"

#include <poll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstring>
#include <string>
#include <utility>

#include "api/leave_reason.h"
#include "api/object_fields.h"
#include "base/check.h"
#include "base/json_dump.h"
#include "base/log.h"

namespace grapevine::script {
namespace {

constexpr int kMostFiles = 4;  // with one message

union FileSpace {
  std::array<char, CMSG_SPACE(kMostFiles * sizeof(int))> bytes;
  cmsghdr align;
};

void TakeFiles(msghdr& header, Message& message) {
  for (cmsghdr* each = CMSG_FIRSTHDR(&header); each != nullptr; each = CMSG_NXTHDR(&header, each)) {
    if (each->cmsg_level != SOL_SOCKET || each->cmsg_type != SCM_RIGHTS) continue;
    const size_t count = (each->cmsg_len - CMSG_LEN(0)) / sizeof(int);
    for (size_t i = 0; i < count; ++i) {
      int file = -1;
      std::memcpy(&file, CMSG_DATA(each) + i * sizeof(int), sizeof file);
      message.files.push_back(MappedFile::Map(file));
    }
  }
}

}  // namespace

ScriptLink::ScriptLink(int socket, std::function<void()> on_gone)
    : socket_(socket),
      wake_(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)),
      on_gone_(std::move(on_gone)),
      thread_([this] { Run(); }) {
  GRAPEVINE_CHECK(wake_ >= 0);
}

ScriptLink::~ScriptLink() {
  tasks_.Close();
  eventfd_write(wake_, 1);
  thread_.join();
  close(wake_);
  close(socket_);
}

void ScriptLink::Send(const nlohmann::json& body, const std::shared_ptr<MappedFile>& file) {
  std::string text = DumpJson(body);
  iovec part{.iov_base = text.data(), .iov_len = text.size()};
  msghdr header{};
  header.msg_iov = &part;
  header.msg_iovlen = 1;
  FileSpace space{};
  if (file) {
    header.msg_control = space.bytes.data();
    header.msg_controllen = CMSG_SPACE(sizeof(int));
    cmsghdr* const control = CMSG_FIRSTHDR(&header);
    control->cmsg_level = SOL_SOCKET;
    control->cmsg_type = SCM_RIGHTS;
    control->cmsg_len = CMSG_LEN(sizeof(int));
    const int number = file->file();
    std::memcpy(CMSG_DATA(control), &number, sizeof number);
  }
  ssize_t sent = 0;
  do {
    sent = sendmsg(socket_, &header, MSG_DONTWAIT | MSG_NOSIGNAL);
  } while (sent < 0 && errno == EINTR);
  // A script that has gone is noticed where messages are read.
  if (sent < 0 && errno != EPIPE && errno != ECONNRESET) {
    LogError("cannot send '{}' to the script: {}", body.value("kind", ""), std::strerror(errno));
  }
}

void ScriptLink::Post(std::function<void()> task) {
  if (!tasks_.Put(std::move(task))) return;
  eventfd_write(wake_, 1);
}

void ScriptLink::Do(const std::function<void()>& task) { PostAndWait(*this, task); }

void ScriptLink::SetReceiver(std::function<void(const Message&)> receiver) {
  receiver_ = std::move(receiver);
}

void ScriptLink::Run() {
  while (RunTasks()) {
    Deliver();
    std::array<pollfd, 2> files{{{wake_, POLLIN, 0}, {socket_, POLLIN, 0}}};
    if (poll(files.data(), closed_ ? 1 : 2, -1) < 0) continue;
    uint64_t count = 0;
    [[maybe_unused]] const ssize_t got = read(wake_, &count, sizeof count);
    if (files[1].revents != 0) Receive();
  }
}

// False once the link ends.
bool ScriptLink::RunTasks() {
  while (true) {
    const std::deque<std::function<void()>> tasks = tasks_.TakeAll();
    if (tasks_.closed()) return false;
    if (tasks.empty()) return true;
    for (const auto& task : tasks) task();
  }
}

void ScriptLink::Receive() {
  std::string text(kMostBytes, '\0');
  iovec part{.iov_base = text.data(), .iov_len = text.size()};
  FileSpace space{};
  msghdr header{};
  header.msg_iov = &part;
  header.msg_iovlen = 1;
  header.msg_control = space.bytes.data();
  header.msg_controllen = space.bytes.size();
  const ssize_t got = recvmsg(socket_, &header, MSG_DONTWAIT | MSG_CMSG_CLOEXEC);
  // ECONNRESET comes once, before the messages that are left.
  if (got < 0 && (errno == EAGAIN || errno == EINTR || errno == ECONNRESET)) return;
  if (got <= 0) {
    closed_ = true;
    received_.push_back({.body = {{"kind", "closed"}}, .files = {}});
    return EndWith(FarewellAtExit());
  }
  Message message;
  TakeFiles(header, message);
  text.resize(static_cast<size_t>(got));
  message.body = nlohmann::json::parse(text, nullptr, /*allow_exceptions=*/false);
  if (!message.body.is_object() || !message.body.contains("kind")) {
    LogError("cannot parse the script's message: {}", text.substr(0, 200));
    return;
  }
  const std::string kind = api::Text(message.body, "kind");
  const bool runs_on = api::Child(message.body, "runs_on") == true;
  const bool can_save = kind == "ending" || api::Child(message.body, "can_save") == true;
  if (kind == "raised" || kind == "ending") raised_ = api::Text(message.body, "error");
  exits_ |= kind == "exit" || kind == "ending";
  if (kind == "raised" || kind == "exit") return;
  received_.push_back(std::move(message));
  if (kind != "leave" && kind != "ending") return;
  Deliver();  // they also say which batches were done
  Farewell farewell =
      kind == "ending" ? FarewellAtExit()
                       : Farewell{.left = true,
                                  .reason = runs_on ? api::kScriptCalledLeave : api::kScriptLeaves};
  farewell.can_save = can_save;
  EndWith(std::move(farewell));
}

ScriptLink::Farewell ScriptLink::FarewellAtExit() const {
  if (!raised_.empty()) return {.reason = api::kScriptFailed + raised_};
  return {.reason = exits_ ? api::kScriptEnded : api::kScriptKilled};
}

void ScriptLink::EndWith(Farewell farewell) {
  if (std::exchange(gone_, true)) return;
  {
    MutexLock lock(mutex_);
    farewell_ = std::move(farewell);
  }
  on_gone_();
}

ScriptLink::Farewell ScriptLink::farewell() const {
  MutexLock lock(mutex_);
  return farewell_;
}

void ScriptLink::Deliver() {
  while (receiver_ && !received_.empty()) {
    const Message message = std::move(received_.front());
    received_.pop_front();
    // A copy: it may be replaced while it runs.
    const auto receiver = receiver_;
    receiver(message);
  }
}

}  // namespace grapevine::script
