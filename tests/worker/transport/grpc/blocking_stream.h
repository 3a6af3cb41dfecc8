#pragma once

#include <grpcpp/create_channel.h>
#include <grpcpp/generic/generic_stub.h>

#include <chrono>
#include <memory>
#include <optional>
#include <string>

#include "base/certificate.h"
#include "worker/transport/grpc/grpc_link.h"
#include "worker/transport/grpc/hello.h"

namespace grapevine::transport {

// A client that knows gRPC and nothing of members. Each call waits for its end; 20 s after the
// first the stream ends by itself.
//
// Thread-compatible.
class BlockingStream {
 public:
  explicit BlockingStream(const std::string& address,
                          const std::shared_ptr<grpc::ChannelCredentials>& credentials =
                              grpc::InsecureChannelCredentials(),
                          const std::string& method = kExchangeMethod)
      : stub_(grpc::CreateCustomChannel(address, credentials, Arguments())) {
    call_.set_deadline(std::chrono::system_clock::now() + std::chrono::seconds(20));
    stream_ = stub_.PrepareCall(&call_, method, &queue_);
    stream_->StartCall(this);
    open_ = Wait();
  }
  ~BlockingStream() {
    call_.TryCancel();
    AwaitEnd();
    queue_.Shutdown();
    while (Wait()) {
    }
  }
  BlockingStream(const BlockingStream&) = delete;
  BlockingStream& operator=(const BlockingStream&) = delete;

  // Whether the stream is open still.
  bool Write(const grpc::ByteBuffer& message) {
    if (!open_) return false;
    stream_->Write(message, this);
    return open_ = Wait();
  }
  // None once the other end has closed the stream.
  std::optional<grpc::ByteBuffer> Read() {
    grpc::ByteBuffer message;
    stream_->Read(&message, this);
    if (!Wait()) return std::nullopt;
    return message;
  }
  // What the other end has closed it with.
  const grpc::Status& AwaitEnd() {
    if (status_) return *status_;
    while (Read()) {
    }
    status_.emplace();
    stream_->Finish(&*status_, this);
    Wait();
    return *status_;
  }

 private:
  static grpc::ChannelArguments Arguments() {
    grpc::ChannelArguments arguments;
    arguments.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
    arguments.SetString(GRPC_SSL_TARGET_NAME_OVERRIDE_ARG, kMemberDnsName);
    return arguments;
  }
  bool Wait() {
    void* tag;
    bool ok = false;
    return queue_.Next(&tag, &ok) && ok;
  }

  grpc::CompletionQueue queue_;
  grpc::ClientContext call_;
  grpc::GenericStub stub_;
  std::unique_ptr<grpc::GenericClientAsyncReaderWriter> stream_;
  bool open_ = false;
  std::optional<grpc::Status> status_;
};

}  // namespace grapevine::transport
