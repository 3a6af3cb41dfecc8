#include "worker/assembly/member_report.h"

#include <algorithm>

#include "worker/assembly/spec_options.h"

namespace grapevine::worker {
namespace {

namespace proto = topology::v1;

void FillTraining(const train::TrainerCounts& trainer, const proto::Report& baseline,
                  proto::Report& report) {
  report.set_steps(trainer.steps - baseline.steps());
  report.set_samples(trainer.samples - baseline.samples());
  report.set_loss(trainer.loss);
  report.set_samples_per_second(trainer.samples_per_second);
  const double waited = trainer.waited_seconds;
  report.set_trainer_seconds(trainer.trainer_seconds + waited - baseline.trainer_seconds());
  report.set_blocked_seconds(trainer.blocked_seconds + waited - baseline.blocked_seconds());
  report.set_staleness_sum(trainer.staleness_sum - baseline.staleness_sum());
}

void FillUpdates(const train::TrainerCounts& trainer, const proto::Updates& baseline,
                 proto::Updates& updates) {
  const train::UpdateCounts& counts = trainer.updates;
  updates.set_healthy(counts.healthy - baseline.healthy());
  updates.set_healthy_in_a_row(counts.healthy_in_a_row);
  updates.set_not_finite(trainer.skipped_steps - baseline.not_finite());
  updates.set_rejected(counts.rejected - baseline.rejected());
  updates.set_accepted_large(counts.accepted_large - baseline.accepted_large());
  updates.set_large_ratio(counts.large_ratio);
  updates.set_median_size(counts.median_size);
  updates.set_scale_length(counts.scale.length);
  updates.set_scale_size(counts.scale.size);
}

void FillExchanges(const gossip::GossipCounts& gossip, const proto::Report& baseline,
                   proto::Report& report) {
  const proto::ExchangeCounts& before = baseline.exchanges();
  proto::ExchangeCounts& exchanges = *report.mutable_exchanges();
  exchanges.set_completed(gossip.begun.completed - before.completed());
  exchanges.set_busy(gossip.begun.busy - before.busy());
  exchanges.set_refused(gossip.begun.refused - before.refused());
  exchanges.set_timed_out(gossip.begun.timed_out - before.timed_out());
  exchanges.set_torn(gossip.begun.torn - before.torn());
  for (int b = 0; b < api::kExchangeBuckets; ++b) {
    const bool had = b < baseline.exchange_seconds_buckets_size();
    const uint64_t counted = had ? baseline.exchange_seconds_buckets(b) : 0;
    report.add_exchange_seconds_buckets(gossip.begun.seconds[b] - counted);
  }
  report.set_exchange_seconds_max(gossip.begun.seconds_max);
  report.set_peer_distance(gossip.peer_distance);
  report.set_settled(gossip.settled);
  report.set_seen_exchanges(gossip.completed - baseline.seen_exchanges());
  report.set_seen_models(gossip.models - baseline.seen_models());
  if (gossip.link) {
    report.mutable_link()->set_encoding(api::ToString(gossip.link->encoding));
    report.mutable_link()->set_bytes_per_second(gossip.link->bytes_per_second);
  }
  report.set_averages(gossip.averages - baseline.averages());
  report.set_equal_members(gossip.equal_members);
  report.set_missed_averages(gossip.missed_averages - baseline.missed_averages());
}

}  // namespace

void FillReport(const PartCounts& counts, const proto::Report& baseline, proto::Report& report) {
  FillTraining(counts.trainer, baseline, report);
  FillUpdates(counts.trainer, baseline.updates(), *report.mutable_updates());
  FillExchanges(counts.gossip, baseline, report);
  report.set_bytes_sent(counts.traffic.bytes_sent - baseline.bytes_sent());
  report.set_bytes_received(counts.traffic.bytes_received - baseline.bytes_received());
}

void FillScriptReport(script::ScriptTrainer& script, proto::Report& report) {
  const script::ScriptNotices& notices = script.notices();
  report.set_awaits_script(script.states().saves());
  report.set_says(script.chief_message());
  report.set_unfrozen(notices.unfrozen());
  report.set_inputs(notices.inputs());
  report.set_stops_early(script.stops_early());
  for (const api::BatchRange& range : script.TakeUntrained()) {
    proto::BatchRange& told = *report.add_untrained();
    told.set_data_epoch(range.data_epoch);
    told.set_first_batch(range.first_batch);
    told.set_end_batch(range.end_batch);
  }
  if (script.activity().role().is_chief) report.set_summary(notices.summary());
  if (const auto result = notices.later_result())
    *report.mutable_later_result() = Describe(*result);
  const script::LoggedNumbers::Taken logged = script.logged().Take();
  if (logged.complete_before) report.set_logged_before(*logged.complete_before);
  for (const script::LoggedNumbers::Number& number : logged.numbers) {
    proto::Point& point = *report.add_logged();
    point.set_name(number.name);
    point.set_step(number.step);
    point.set_value(number.value);
  }
}

proto::ScriptResult Describe(const train::ScriptResult& result) {
  proto::ScriptResult described;
  if (result.loss) described.set_loss(*result.loss);
  if (result.accuracy) described.set_accuracy(*result.accuracy);
  described.mutable_metrics()->insert(result.metrics.begin(), result.metrics.end());
  return described;
}

}  // namespace grapevine::worker
