#include "cli/nodes/run_client.h"

#include <grpcpp/grpcpp.h>

#include <utility>

#include "api/identity.h"
#include "base/deadlock_search.h"
#include "base/printable.h"
#include "base/text.h"
#include "base/tls_link.h"
#include "cli/nodes/machine.grpc.pb.h"
#include "cli/nodes/run_service.h"

namespace grapevine::nodes {
namespace {

using RunStub = machine::v1::Run::Stub;

constexpr size_t kMaxErrorBytes = 1000;

std::unique_ptr<RunStub> StubOf(const std::string& address,
                                const std::shared_ptr<::grpc::ChannelCredentials>& credentials) {
  EndDeadlockSearch();
  ::grpc::ChannelArguments arguments;
  arguments.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
  arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);
  // Without pings, a connection that was cut off would stay for minutes.
  arguments.SetInt(GRPC_ARG_KEEPALIVE_TIME_MS, 5000);
  arguments.SetInt(GRPC_ARG_KEEPALIVE_TIMEOUT_MS, 5000);
  arguments.SetInt(GRPC_ARG_KEEPALIVE_PERMIT_WITHOUT_CALLS, 1);
  arguments.SetInt(GRPC_ARG_HTTP2_MAX_PINGS_WITHOUT_DATA, 0);
  arguments.SetInt(GRPC_ARG_INITIAL_RECONNECT_BACKOFF_MS, 200);
  arguments.SetInt(GRPC_ARG_MIN_RECONNECT_BACKOFF_MS, 5000);  // the time for one try
  arguments.SetInt(GRPC_ARG_MAX_RECONNECT_BACKOFF_MS, 1000);
  arguments.SetString(GRPC_SSL_TARGET_NAME_OVERRIDE_ARG, api::kTopologyName);
  return machine::v1::Run::NewStub(::grpc::CreateCustomChannel(address, credentials, arguments));
}

template <typename Request, typename Reply>
absl::StatusOr<Reply> CallRun(RunStub& stub,
                              ::grpc::Status (RunStub::*method)(::grpc::ClientContext*,
                                                                const Request&, Reply*),
                              const Request& request, const std::string& token, Duration timeout) {
  ::grpc::ClientContext call;
  call.set_deadline(std::chrono::system_clock::now() +
                    std::chrono::duration_cast<std::chrono::system_clock::duration>(timeout));
  if (!token.empty()) call.AddMetadata(kTokenMetadata, token);
  Reply reply;
  const ::grpc::Status status = (stub.*method)(&call, request, &reply);
  if (status.ok()) return reply;
  // The server chooses this text, which ends up in errors of several lines.
  return absl::Status(static_cast<absl::StatusCode>(status.error_code()),
                      Printable(Beginning(status.error_message(), kMaxErrorBytes)));
}

}  // namespace

struct RunClient::Channel {
  std::unique_ptr<RunStub> stub;
  std::string token;
};

absl::StatusOr<machine::v1::Greeting> RunClient::Greet(const std::string& address,
                                                       Duration timeout) {
  auto greeting = CallRun(*StubOf(address, TlsClientOfStranger()), &RunStub::Greet,
                          machine::v1::Nothing(), "", timeout);
  // No head rejects this call, so the reason must not be shown as the head's.
  if (absl::IsFailedPrecondition(greeting.status())) return absl::UnimplementedError("");
  return greeting;
}

RunClient::RunClient(const std::string& address, const std::string& authority, std::string token)
    : channel_(new Channel{StubOf(address, TlsClientOfName(authority)), std::move(token)}) {}

RunClient::~RunClient() = default;

absl::StatusOr<machine::v1::Description> RunClient::Describe(Duration timeout) const {
  return CallRun(*channel_->stub, &RunStub::Describe, machine::v1::Nothing(), channel_->token,
                 timeout);
}

absl::StatusOr<machine::v1::Welcome> RunClient::Join(const machine::v1::Offer& offer,
                                                     Duration timeout) const {
  return CallRun(*channel_->stub, &RunStub::Join, offer, channel_->token, timeout);
}

absl::StatusOr<machine::v1::Orders> RunClient::Sync(const machine::v1::State& state,
                                                    Duration timeout) const {
  return CallRun(*channel_->stub, &RunStub::Sync, state, channel_->token, timeout);
}

}  // namespace grapevine::nodes
