#pragma once

#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "operator/coordinator/job.h"
#include "tests/manual_clock.h"
#include "tests/operator/coordinator/noting_sink.h"

namespace grapevine::coordinator {

inline topology::v1::Register Registration(const std::string& pod) {
  topology::v1::Register registration;
  registration.set_pod(pod);
  registration.set_pod_uid("uid-" + pod);
  registration.set_address(pod + ":1");
  return registration;
}

inline WorkerMessage BuiltMessage(int64_t samples = 100) {
  WorkerMessage message;
  message.mutable_built()->set_layout_hash(1);
  message.mutable_built()->set_samples(samples);
  return message;
}

inline topology::v1::Checkpoint Named(const std::string& path, int64_t batches) {
  topology::v1::Checkpoint checkpoint;
  checkpoint.set_path(path);
  checkpoint.mutable_progress()->set_samples(10 * batches);
  checkpoint.mutable_progress()->add_done()->set_end_batch(batches);
  return checkpoint;
}

struct Worker {
  std::string pod;
  MemberId id = 0;  // 0: refused
  std::shared_ptr<NotingSink> sink = std::make_shared<NotingSink>();

  std::vector<HubMessage::KindCase> kinds() const {
    std::vector<HubMessage::KindCase> kinds;
    for (const HubMessage& message : sink->sent()) kinds.push_back(message.kind_case());
    return kinds;
  }
  // The last message of this kind.
  HubMessage Last(HubMessage::KindCase kind) const {
    HubMessage last;
    for (const HubMessage& message : sink->sent()) {
      if (message.kind_case() == kind) last = message;
    }
    return last;
  }
};

// A job of 100 samples in batches of 10, unless a test makes another.
class JobTest : public ::testing::Test {
 protected:
  static JobConfig Config() {
    return {.uid = "u1",
            .spec_json = "{}",
            .batch_size = 10,
            .data_epochs = 1,
            .checkpoint_folder = "/c/"};
  }
  JobTest() { Make(Config()); }
  void Make(const JobConfig& config, const JobRecord& before = {}) {
    job_.emplace(config, before, /*first_request=*/1, clock_.Now());
  }

  Worker Register(const topology::v1::Register& registration) {
    Worker worker{.pod = registration.pod()};
    worker.id = job_->OnRegister(registration, worker.sink, clock_.Now()).value_or(0);
    return worker;
  }
  Worker Register(const std::string& pod) { return Register(Registration(pod)); }
  // Registers the worker again on a new stream, under the same id.
  Worker Return(const Worker& worker) {
    topology::v1::Register registration = Registration(worker.pod);
    registration.set_job_uid("u1");
    registration.set_member(worker.id);
    *registration.mutable_built() = BuiltMessage().built();
    return Register(registration);
  }
  absl::StatusOr<bool> Tell(const Worker& worker, const WorkerMessage& message) {
    return job_->OnMessage(worker.id, message, clock_.Now());
  }
  Worker Build(const std::string& pod) {
    Worker worker = Register(pod);
    EXPECT_TRUE(Tell(worker, BuiltMessage()).value_or(false));
    return worker;
  }
  void Apply(const Directives& directives) { job_->Apply(directives, clock_); }

  // Publishes a graph of `members`, which become the roster; `removed` leave it.
  void Publish(const std::vector<Worker>& members, std::vector<membership::Removal> removed = {}) {
    std::vector<graph::Member> sides;
    sides.reserve(members.size());
    for (const Worker& member : members) {
      sides.push_back(
          {member.id, sides.size() % 2 == 0 ? api::Side::kActive : api::Side::kPassive});
    }
    Publication publication{.graph = *graph::Graph::MakeComplete(sides),
                            .removed = std::move(removed)};
    for (const Worker& member : members) publication.changed.push_back(member.id);
    Apply({.publish = std::move(publication)});
  }
  std::vector<Worker> Admit(int count) {
    std::vector<Worker> members;
    members.reserve(count);
    for (int i = 0; i < count; ++i)
      members.push_back(Build(std::string(1, static_cast<char>('a' + i))));
    Publish(members);
    return members;
  }
  // Reports that the worker has done all batches of all its leases.
  void ReportAllDone(const Worker& worker, uint64_t number = 1) {
    WorkerMessage message;
    message.mutable_report()->set_number(number);
    for (const HubMessage& sent : worker.sink->sent()) {
      if (!sent.has_lease()) continue;
      topology::v1::LeaseProgress& progress = *message.mutable_report()->add_leases();
      progress.set_lease(sent.lease().lease());
      for (const topology::v1::BatchRange& range : sent.lease().ranges()) {
        progress.set_batches_done(progress.batches_done() + range.end_batch() -
                                  range.first_batch());
      }
    }
    EXPECT_TRUE(Tell(worker, message).ok());
  }

  ManualClock clock_;
  std::optional<Job> job_;
};

}  // namespace grapevine::coordinator
