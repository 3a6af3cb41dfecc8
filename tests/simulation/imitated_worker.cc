#include "tests/simulation/imitated_worker.h"

#include <algorithm>

#include "api/leave_reason.h"

namespace grapevine::simulation {
namespace {

// It is right about 97 of each hundred samples.
int64_t Correct(int64_t samples) {
  return samples / 100 * 97 + std::min<int64_t>(samples % 100, 97);
}

}  // namespace

using topology::v1::HubMessage;
using topology::v1::LeaseReturn;
using topology::v1::Start;
using topology::v1::WorkerMessage;

WorkerMessage ImitatedWorker::Register() const {
  WorkerMessage message;
  auto& registration = *message.mutable_register_();
  registration.set_protocol(protocol);
  registration.set_namespace_(pod_.name_space);
  registration.set_job(pod_.job);
  registration.set_pod(pod_.name);
  registration.set_pod_uid(pod_.uid);
  registration.set_address(pod_.name + ":1");
  registration.set_member(member_);
  registration.set_job_uid(job_uid_);
  registration.set_holds_state(holds_state_);
  *registration.mutable_view() = view_;
  for (const auto& [id, held] : leases_) {
    if (held.batches == 0) continue;
    auto& claim = *registration.add_leases();
    claim.set_lease(id);
    for (const auto& range : held.ranges) {
      if (range.first_batch() < range.end_batch()) *claim.add_ranges() = range;
    }
    claim.set_batches_done(held.done);
    claim.set_finished(held.done >= held.batches);
  }
  if (member_ != 0) *registration.mutable_built() = Built();
  return message;
}

topology::v1::Built ImitatedWorker::Built() const {
  topology::v1::Built built;
  built.set_layout_hash(layout_hash);
  built.set_samples(kSamples);
  built.set_parameters(parameters);
  if (pod_.script_epochs > 0) {
    built.mutable_script()->set_batch_size(kBatchSize);
    built.mutable_script()->set_step_samples(kBatchSize);
    built.mutable_script()->set_data_epochs(pod_.script_epochs);
    built.mutable_script()->set_unfrozen(unfrozen_);
    built.mutable_script()->set_world_size(pod_.world_size);
  }
  return built;
}

void ImitatedWorker::OnAssign(const topology::v1::Assign& assign) {
  leases_.clear();
  admitted_ = finishing_ = false;
  if (member_ == 0) unfrozen_ = assign.unfrozen();
  member_ = assign.member();
  job_uid_ = assign.job_uid();
}

void ImitatedWorker::OnLease(const topology::v1::Lease& lease) {
  Held& held = leases_[lease.lease()];
  if (held.batches > 0) return;  // sent again
  for (const auto& range : lease.ranges()) {
    held.ranges.push_back(range);
    held.batches += range.end_batch() - range.first_batch();
  }
}

void ImitatedWorker::Forget(uint64_t report) {
  std::erase_if(leases_, [&](const auto& each) {
    return each.second.finished_in != 0 && each.second.finished_in <= report;
  });
}

topology::v1::CheckpointWritten ImitatedWorker::Write(const topology::v1::WriteCheckpoint& asked) {
  topology::v1::CheckpointWritten written;
  written.set_id(asked.id());
  written.set_path(asked.path());
  written.set_error(std::string(disk.message()));
  written.set_code(disk.raw_code());
  if (disk.ok()) written_.push_back(asked.path());
  return written;
}

LeaseReturn ImitatedWorker::HandBack(uint64_t lease) {
  Held& held = leases_[lease];
  held.batches = held.done;
  int64_t left = held.done;
  for (auto& range : held.ranges) {
    const int64_t kept = std::min(left, range.end_batch() - range.first_batch());
    range.set_end_batch(range.first_batch() + kept);
    left -= kept;
  }
  LeaseReturn answer;
  answer.set_lease(lease);
  answer.set_first_unused(held.done);
  answer.set_batches_done(held.done);
  return answer;
}

std::vector<WorkerMessage> ImitatedWorker::OnMessage(const HubMessage& message) {
  if (ignored.contains(message.kind_case())) return {};
  WorkerMessage answer;
  switch (message.kind_case()) {
    case HubMessage::kAssign:
      if (message.assign().member() == member_) return {};  // taken back as it is
      OnAssign(message.assign());
      *answer.mutable_built() = Built();
      break;
    case HubMessage::kProgress:
      Forget(message.progress().recorded_report());
      return {};
    case HubMessage::kStart:
      holds_state_ = holds_state_ && message.start().from() == Start::FROM_HELD;
      answer.mutable_ready()->set_from(message.start().from());
      break;
    case HubMessage::kView:
      if (message.view().epoch() > view_.epoch()) view_ = message.view();
      admitted_ = holds_state_ = true;
      return {};
    case HubMessage::kLease:
      OnLease(message.lease());
      return {};
    case HubMessage::kRecall:
      *answer.mutable_lease_return() = HandBack(message.recall().lease());
      break;
    case HubMessage::kEvaluate:
      answer.mutable_evaluated()->set_id(message.evaluate().id());
      answer.mutable_evaluated()->set_samples(kTestSamples);
      answer.mutable_evaluated()->set_error(evaluation_error);
      break;
    case HubMessage::kWriteCheckpoint:
      if (absl::IsDeadlineExceeded(disk)) return {};
      *answer.mutable_checkpoint_written() = Write(message.write_checkpoint());
      break;
    case HubMessage::kFinish:
      finishing_ = true;
      return {};
    case HubMessage::kFinalize:
      answer.mutable_finalized()->set_id(message.finalize().id());
      if (pod_.script_epochs > 0) {
        answer.mutable_finalized()->mutable_result()->set_accuracy(0.75);
        (*answer.mutable_finalized()->mutable_result()->mutable_metrics())["f1"] = 0.5;
        finalized_ = true;
      } else {
        answer.mutable_finalized()->set_test_samples(kTestSamples);
        answer.mutable_finalized()->set_evaluation_seconds(evaluation_seconds);
      }
      break;
    case HubMessage::kEvaluateSlice: {
      const auto& slice = message.evaluate_slice();
      answer.mutable_slice_evaluated()->set_id(slice.id());
      answer.mutable_slice_evaluated()->set_correct(Correct(slice.end_sample()) -
                                                    Correct(slice.first_sample()));
      answer.mutable_slice_evaluated()->set_error(slice_error);
      break;
    }
    case HubMessage::kRefused:
      refused_ = true;
      return {};
    case HubMessage::kStop:
      stopped_ = true;
      return {};
    default:
      return {};
  }
  return {answer};
}

bool ImitatedWorker::has_batches() const {
  return std::ranges::any_of(
      leases_, [](const auto& each) { return each.second.done < each.second.batches; });
}

void ImitatedWorker::Train(int64_t batches) {
  if (!admitted_ || finishing_) return;
  for (auto& [id, held] : leases_) {
    const int64_t now = std::min(batches, held.batches - held.done);
    held.done += now;
    batches_done_ += now;
    batches -= now;
  }
}

std::optional<WorkerMessage> ImitatedWorker::Report() {
  if (member_ == 0) return std::nullopt;
  WorkerMessage message;
  auto& report = *message.mutable_report();
  report.set_steps(batches_done_);
  report.set_samples(batches_done_ * 32);
  report.set_loss(loss);
  report.set_has_model(admitted_);
  report.set_samples_per_second(rate);
  report.mutable_exchanges()->set_completed(batches_done_);
  report.set_bytes_received(bytes_received);
  report.set_settled(finishing_ && settles);
  report.set_number(++reports_);
  for (auto& [id, held] : leases_) {
    auto& lease = *report.add_leases();
    lease.set_lease(id);
    lease.set_batches_done(held.done);
    if (held.done >= held.batches && held.finished_in == 0) held.finished_in = reports_;
  }
  return message;
}

WorkerMessage ImitatedWorker::ScriptEnded() const {
  WorkerMessage message;
  message.mutable_leave()->set_reason(api::kScriptEnded);
  return message;
}

WorkerMessage ImitatedWorker::Leave(bool script_left, bool can_save) const {
  WorkerMessage message;
  message.mutable_leave()->set_reason("told to end");
  message.mutable_leave()->set_script_left(script_left);
  message.mutable_leave()->set_can_save(can_save);
  return message;
}

}  // namespace grapevine::simulation
