// Stands for a training script and the grapevine-worker that it starts. After the job's end one of
// them still has something to save, as a script does behind grapevine.finish().

#include <grpcpp/grpcpp.h>

#include <cstdio>
#include <cstdlib>
#include <string>
#include <thread>

#include "api/identity.h"
#include "base/certificate.h"
#include "base/tls_link.h"
#include "tests/programs/streamed_worker.h"
#include "tests/read_file.h"

namespace {

std::string Variable(const char* name) {
  const char* const value = std::getenv(name);
  return value == nullptr ? "" : value;
}

grapevine::programs::CoordinatorPlace Coordinator() {
  grpc::ChannelArguments arguments;
  arguments.SetString(GRPC_SSL_TARGET_NAME_OVERRIDE_ARG, grapevine::api::kTopologyName);
  grapevine::programs::CoordinatorPlace place{.address = Variable("GRAPEVINE_HUB")};
  place.channel = grpc::CreateCustomChannel(
      place.address, grapevine::TlsClientOfName(Variable("GRAPEVINE_TRUSTED")), arguments);
  place.proof.set_token(grapevine::ReadFile(Variable("GRAPEVINE_TOKEN")));
  place.proof.set_request(*grapevine::MakeRequest(*grapevine::MakeKey()));
  return place;
}

}  // namespace

int main(int argc, char** argv) {
  using namespace std::chrono_literals;
  std::printf("GRAPEVINE_WORKER=%s\n", Variable("GRAPEVINE_WORKER").c_str());
  std::printf("OMP_NUM_THREADS=%s\n", Variable("OMP_NUM_THREADS").c_str());
  std::printf("GRAPEVINE_PROFILE=%s\n", Variable("GRAPEVINE_PROFILE").c_str());
  std::printf("CUDA_VISIBLE_DEVICES=%s\n", Variable("CUDA_VISIBLE_DEVICES").c_str());
  for (int i = 1; i < argc; ++i) std::printf("argument %s\n", argv[i]);
  grapevine::programs::StreamedWorker worker(
      {.name_space = Variable("GRAPEVINE_NAMESPACE"),
       .job = Variable("GRAPEVINE_JOB"),
       .name = Variable("GRAPEVINE_POD"),
       .uid = Variable("GRAPEVINE_POD_UID"),
       .script_epochs = 4,
       .world_size = std::stoll(Variable("GRAPEVINE_WORLD_SIZE"))},
      Coordinator, [] { return true; });
  while (!worker.finalized() && !worker.stopped()) std::this_thread::sleep_for(10ms);
  if (worker.finalized()) {
    std::this_thread::sleep_for(1s);
    std::printf("saved\n");
    worker.EndScript();
  }
  return 0;
}
