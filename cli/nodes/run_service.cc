#include "cli/nodes/run_service.h"

#include <grpcpp/grpcpp.h>

#include <utility>

#include "base/secret.h"
#include "base/tcp_address.h"
#include "cli/nodes/machine.grpc.pb.h"

namespace grapevine::nodes {
namespace {

namespace mv1 = machine::v1;

class RunService final : public mv1::Run::Service {
 public:
  explicit RunService(RunHandlers handlers) : handlers_(std::move(handlers)) {}

  ::grpc::Status Greet(::grpc::ServerContext* /*call*/, const mv1::Nothing* /*request*/,
                       mv1::Greeting* reply) override {
    *reply = handlers_.greet();
    return ::grpc::Status::OK;
  }
  ::grpc::Status Describe(::grpc::ServerContext* call, const mv1::Nothing* /*request*/,
                          mv1::Description* reply) override {
    return Answer(*call, *reply, handlers_.describe);
  }
  ::grpc::Status Join(::grpc::ServerContext* call, const mv1::Offer* offer,
                      mv1::Welcome* reply) override {
    return Answer(*call, *reply,
                  [&] { return handlers_.join(*offer, HostOfGrpcPeer(call->peer())); });
  }
  ::grpc::Status Sync(::grpc::ServerContext* call, const mv1::State* state,
                      mv1::Orders* reply) override {
    return Answer(*call, *reply, [&] { return handlers_.sync(*state); });
  }

 private:
  template <typename Reply, typename Make>
  ::grpc::Status Answer(const ::grpc::ServerContext& call, Reply& reply, const Make& make) const {
    const auto token = call.client_metadata().find(kTokenMetadata);
    if (token == call.client_metadata().end() ||
        !IsSameSecret({token->second.data(), token->second.size()}, handlers_.token)) {
      handlers_.on_wrong_token(HostOfGrpcPeer(call.peer()));
      return {::grpc::StatusCode::UNAUTHENTICATED, "the token is wrong"};
    }
    absl::StatusOr<Reply> made = make();
    if (made.ok()) reply.Swap(&*made);
    return {static_cast<::grpc::StatusCode>(made.status().code()),
            std::string(made.status().message())};
  }

  const RunHandlers handlers_;
};

}  // namespace

std::shared_ptr<::grpc::Service> MakeRunService(RunHandlers handlers) {
  return std::make_shared<RunService>(std::move(handlers));
}

}  // namespace grapevine::nodes
