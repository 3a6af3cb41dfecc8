#include "worker/transport/grpc/completions.h"

#include <sys/eventfd.h>
#include <unistd.h>

#include <utility>

#include "base/check.h"

namespace grapevine::transport {

Completions::Completions(std::unique_ptr<grpc::ServerCompletionQueue> queue)
    : queue_(std::move(queue)), bell_(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {
  GRAPEVINE_CHECK(bell_ >= 0);
  thread_ = std::thread([this] { Run(); });
}

Completions::~Completions() {
  queue_->Shutdown();
  thread_.join();
  close(bell_);
}

void Completions::Run() {
  Ended ended;
  while (queue_->Next(&ended.tag, &ended.ok)) {
    MutexLock lock(mutex_);
    news_.ended.push_back(ended);
    Ring();
  }
}

void Completions::Wake() {
  MutexLock lock(mutex_);
  news_.woken = true;
  Ring();
}

void Completions::Ring() {
  if (!std::exchange(rung_, true)) eventfd_write(bell_, 1);
}

Completions::News Completions::Take() {
  MutexLock lock(mutex_);
  eventfd_t ignored;
  if (std::exchange(rung_, false)) eventfd_read(bell_, &ignored);
  return std::exchange(news_, {});
}

}  // namespace grapevine::transport
