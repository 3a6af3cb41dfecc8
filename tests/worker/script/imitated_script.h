#pragma once

#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cstring>
#include <future>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "gtest/gtest.h"
#include "nlohmann/json.hpp"
#include "worker/script/mapped_file.h"
#include "worker/script/script_link.h"

namespace grapevine::script {

// The script's end of a link, as python/grapevine/_sidecar/process.py has it.
class ImitatedScript {
 public:
  ImitatedScript() {
    std::array<int, 2> ends{};
    EXPECT_EQ(socketpair(AF_UNIX, SOCK_SEQPACKET, 0, ends.data()), 0);
    own_ = ends[0];
    link = std::make_unique<ScriptLink>(ends[1], [this] { gone_.set_value(); });
  }
  ~ImitatedScript() {
    Close();
    link.reset();
  }

  void Send(const nlohmann::json& body,
            const std::vector<std::shared_ptr<MappedFile>>& files = {}) {
    std::string text = body.dump();
    iovec part{text.data(), text.size()};
    alignas(cmsghdr) std::array<char, 64> space{};
    msghdr header{};
    header.msg_iov = &part;
    header.msg_iovlen = 1;
    if (!files.empty()) {
      header.msg_control = space.data();
      header.msg_controllen = CMSG_SPACE(files.size() * sizeof(int));
      cmsghdr* const control = CMSG_FIRSTHDR(&header);
      control->cmsg_level = SOL_SOCKET;
      control->cmsg_type = SCM_RIGHTS;
      control->cmsg_len = CMSG_LEN(files.size() * sizeof(int));
      for (size_t i = 0; i < files.size(); ++i) {
        const int file = files[i]->file();
        std::memcpy(CMSG_DATA(control) + i * sizeof(int), &file, sizeof file);
      }
    }
    EXPECT_GT(sendmsg(own_, &header, 0), 0);
  }

  // The next message; waits for it.
  nlohmann::json Receive() {
    std::string text(ScriptLink::kMostBytes, '\0');
    const ssize_t got = recv(own_, text.data(), text.size(), 0);
    text.resize(got > 0 ? static_cast<size_t>(got) : 0);
    return nlohmann::json::parse(text, nullptr, false);
  }

  void Close() {
    if (own_ >= 0) close(own_);
    own_ = -1;
  }

  // Once the link has noticed that it is gone.
  ScriptLink::Farewell Farewell() {
    gone_.get_future().get();
    return link->farewell();
  }

  std::unique_ptr<ScriptLink> link;

 private:
  int own_ = -1;
  std::promise<void> gone_;
};

inline std::shared_ptr<MappedFile> FileOf(const std::string& text) {
  std::shared_ptr<MappedFile> file = MappedFile::Make(text.size());
  std::memcpy(file->bytes().data(), text.data(), text.size());
  return file;
}

}  // namespace grapevine::script
