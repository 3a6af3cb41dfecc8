#include "operator/metrics/job_collector.h"

#include <array>
#include <limits>
#include <map>
#include <string>

#include "operator/coordinator/last_evaluation.h"

namespace grapevine::metrics {
namespace {

using prometheus::MetricFamily;
using prometheus::MetricType;

struct JobMetric {
  const char* name;
  const char* help;
  MetricType type;
  double (*read)(const JobSample&);
};

constexpr double kUnknown = std::numeric_limits<double>::quiet_NaN();

double Double(int64_t value) { return static_cast<double>(value); }

constexpr JobMetric kMetrics[] = {
    {"grapevine_job_members", "Ready workers", MetricType::Gauge,
     [](const JobSample& job) { return static_cast<double>(job.stats.graph_members); }},
    {"grapevine_job_desired_workers", "Desired number of workers", MetricType::Gauge,
     [](const JobSample& job) { return Double(job.desired_workers); }},
    {"grapevine_job_min_workers", "Minimum number of workers that the job needs to train",
     MetricType::Gauge, [](const JobSample& job) { return Double(job.min_workers); }},
    {"grapevine_job_joined_total", "Workers that have joined", MetricType::Counter,
     [](const JobSample& job) { return Double(job.stats.joined); }},
    {"grapevine_job_left_total", "Workers that left gracefully", MetricType::Counter,
     [](const JobSample& job) { return Double(job.stats.left); }},
    {"grapevine_job_lost_total", "Workers that were lost: killed, disconnected or unresponsive",
     MetricType::Counter, [](const JobSample& job) { return Double(job.stats.lost); }},
    {"grapevine_job_graph_version", "Version of the membership and the communication graph",
     MetricType::Gauge,
     [](const JobSample& job) { return static_cast<double>(job.stats.graph_epoch); }},
    {"grapevine_job_spectral_gap",
     "Spectral gap of the graph: the higher, the faster averages spread", MetricType::Gauge,
     [](const JobSample& job) {
       return job.status.graph.epoch == 0 ? kUnknown : job.status.graph.spectral_gap;
     }},
    {"grapevine_job_samples_total", "Samples trained on, each counted once", MetricType::Counter,
     [](const JobSample& job) { return Double(job.stats.samples); }},
    {"grapevine_job_samples_per_second", "Recent training throughput in samples per second",
     MetricType::Gauge,
     [](const JobSample& job) { return job.stats.samples_per_second.value_or(kUnknown); }},
    {"grapevine_job_progress_ratio", "Fraction of the job's samples that is done, 0 to 1",
     MetricType::Gauge,
     [](const JobSample& job) {
       return job.stats.samples_total == 0 ? kUnknown : job.stats.fraction;
     }},
    {"grapevine_job_remaining_seconds", "Time until all samples are done, at the current rate",
     MetricType::Gauge,
     [](const JobSample& job) { return job.stats.remaining_seconds.value_or(kUnknown); }},
    {"grapevine_job_loss", "Mean training loss of the ready workers", MetricType::Gauge,
     [](const JobSample& job) { return job.stats.loss; }},
    {"grapevine_job_guessing_loss", "Lowest loss that is no better than guessing",
     MetricType::Gauge, [](const JobSample& job) { return job.guessing_loss; }},
    {"grapevine_job_diverged", "1 if the job's training has diverged, else 0", MetricType::Gauge,
     [](const JobSample& job) {
       return Double(api::IsTrue(job.status.conditions, api::kDiverged));
     }},
    {"grapevine_job_test_accuracy", "Test accuracy of the last evaluation, 0 to 1",
     MetricType::Gauge,
     [](const JobSample& job) {
       const coordinator::Evaluation* last = LastEvaluation(job.stats);
       return last == nullptr ? kUnknown : last->accuracy;
     }},
    {"grapevine_job_test_loss", "Mean loss over the test set of the last evaluation",
     MetricType::Gauge,
     [](const JobSample& job) {
       const coordinator::Evaluation* last = LastEvaluation(job.stats);
       return last == nullptr ? kUnknown : last->loss;
     }},
    {"grapevine_job_consensus_distance", "Root mean square distance of the models from their mean",
     MetricType::Gauge,
     [](const JobSample& job) { return job.stats.consensus_distance.value_or(kUnknown); }},
    {"grapevine_job_exchanges_per_second",
     "Recent rate of completed exchanges; with AllReduce, of all-reduce operations",
     MetricType::Gauge,
     [](const JobSample& job) { return job.stats.exchanges_per_second.value_or(kUnknown); }},
    {"grapevine_graph_changes_total", "Graph versions published", MetricType::Counter,
     [](const JobSample& job) { return Double(job.stats.graph_changes); }},
};

struct JobHistogram {
  const char* name;
  const char* help;
  coordinator::Histogram coordinator::JobStats::* histogram;
};

constexpr JobHistogram kHistograms[] = {
    {"grapevine_graph_edits",
     "Edges changed per graph version: added, or removed between workers that stay",
     &coordinator::JobStats::graph_edits},
    {"grapevine_graph_publish_seconds",
     "Time from a membership change until all workers have been sent their new neighbours",
     &coordinator::JobStats::publish_seconds},
};

prometheus::ClientMetric ForJob(const JobSample& job) {
  prometheus::ClientMetric metric;
  metric.label = {{"namespace", job.name_space}, {"name", job.name}};
  return metric;
}

MetricFamily Algorithms(const std::vector<JobSample>& jobs) {
  MetricFamily family{.name = "grapevine_job_info",
                      .help = "1; the label says which algorithm trains the job",
                      .type = MetricType::Gauge};
  for (const JobSample& job : jobs) {
    prometheus::ClientMetric& sample = family.metric.emplace_back(ForJob(job));
    sample.label.push_back({"algorithm", api::ToString(job.algorithm)});
    sample.gauge.value = 1;
  }
  return family;
}

MetricFamily Conditions(const std::vector<JobSample>& jobs) {
  MetricFamily family{.name = "grapevine_job_condition",
                      .help = "1 for each condition of the job that is true, else 0",
                      .type = MetricType::Gauge};
  for (const JobSample& job : jobs) {
    for (const char* condition : {api::kFailed, api::kSucceeded, api::kSuspended, api::kDegraded,
                                  api::kRunning, api::kInitialized, api::kCheckpointFailing}) {
      prometheus::ClientMetric& sample = family.metric.emplace_back(ForJob(job));
      sample.label.push_back({"condition", condition});
      sample.gauge.value = api::IsTrue(job.status.conditions, condition) ? 1 : 0;
    }
  }
  return family;
}

// At most api::kMostUnhealthyWorkers series for each job. Prometheus sets the label `pod` to the
// operator's pod, so the worker's is in `worker`.
MetricFamily UnhealthyWorkers(const std::vector<JobSample>& jobs) {
  MetricFamily family{.name = "grapevine_job_unhealthy_workers",
                      .help = "Entries in the job's status.unhealthyWorkers",
                      .type = MetricType::Gauge};
  for (const JobSample& job : jobs) {
    std::map<std::array<std::string, 4>, int> counts;  // a pod can join again under a new id
    for (const api::UnhealthyWorker& worker : job.status.unhealthy_workers) {
      ++counts[{worker.pod, worker.node, worker.reason, worker.state}];
    }
    for (const auto& [labels, count] : counts) {
      const auto& [pod, node, reason, state] = labels;
      prometheus::ClientMetric& sample = family.metric.emplace_back(ForJob(job));
      sample.label.insert(sample.label.end(),
                          {{"worker", pod}, {"node", node}, {"reason", reason}, {"state", state}});
      sample.gauge.value = count;
    }
  }
  return family;
}

prometheus::ClientMetric::Histogram ToMetric(const coordinator::Histogram& histogram) {
  prometheus::ClientMetric::Histogram metric;
  for (size_t i = 0; i < histogram.counts().size(); ++i) {
    const bool last = i == histogram.bounds().size();
    metric.sample_count += histogram.counts()[i];
    metric.bucket.push_back(
        {.cumulative_count = metric.sample_count,
         .upper_bound = last ? std::numeric_limits<double>::infinity() : histogram.bounds()[i]});
  }
  metric.sample_sum = histogram.sum();
  return metric;
}

}  // namespace

std::vector<MetricFamily> JobCollector::Collect() const {
  const std::vector<JobSample> jobs = jobs_();
  std::vector<MetricFamily> families = {Algorithms(jobs), Conditions(jobs), UnhealthyWorkers(jobs)};
  for (const JobMetric& metric : kMetrics) {
    MetricFamily family{.name = metric.name, .help = metric.help, .type = metric.type};
    for (const JobSample& job : jobs) {
      prometheus::ClientMetric sample = ForJob(job);
      (metric.type == MetricType::Counter ? sample.counter.value : sample.gauge.value) =
          metric.read(job);
      family.metric.push_back(std::move(sample));
    }
    families.push_back(std::move(family));
  }
  for (const JobHistogram& metric : kHistograms) {
    MetricFamily family{.name = metric.name, .help = metric.help, .type = MetricType::Histogram};
    for (const JobSample& job : jobs) {
      family.metric.push_back(ForJob(job));
      family.metric.back().histogram = ToMetric(job.stats.*metric.histogram);
    }
    families.push_back(std::move(family));
  }
  return families;
}

}  // namespace grapevine::metrics
