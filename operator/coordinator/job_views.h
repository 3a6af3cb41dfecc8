#pragma once

#include <memory>
#include <set>

#include "operator/coordinator/directives.h"
#include "operator/coordinator/job_config.h"
#include "operator/coordinator/job_record.h"
#include "operator/coordinator/job_stats.h"
#include "operator/coordinator/member_tree.h"
#include "operator/coordinator/registrant.h"
#include "operator/coordinator/snapshot.h"

namespace grapevine::coordinator {

// A job's graph, its epochs, and the view of it that each member gets. Thread-compatible.
class Views {
 public:
  Views(const JobConfig& config, Registrants& registrants, const JobRecord& before);

  const graph::Graph& graph() const { return *graph_; }
  uint64_t epoch() const { return epoch_; }

  // A worker has a view of this epoch, so later ones must be higher.
  void NoteEpoch(uint64_t epoch);
  // Begins the next epoch. Returns the members whose view has changed.
  std::set<MemberId> SetGraph(const Publication& publication);
  // A registrant that is not in the graph gets a view without neighbours.
  void SendView(Registrant& registrant);
  void NotePublished(const Publication& publication, Time now);

  // Arranges the members in a tree for the final average, if all of them support that.
  void PlanFinalAverage();
  void SendFinish(Registrant& member) const { Send(member, tree_.FinishMessage(member.id)); }

  void Fill(Snapshot& snapshot) const;
  void Fill(JobStats& stats) const;  // REQUIRES: it has its members
  void Fill(JobRecord& record) const;

 private:
  const JobConfig& config_;
  Registrants& registrants_;
  std::shared_ptr<const graph::Graph> graph_;
  MemberTree tree_;  // empty unless members average at once: after each step, or at the end
  uint64_t epoch_;
  uint64_t graph_epoch_;        // lower than epoch_ if an earlier coordinator published more
  const uint64_t first_epoch_;  // the lowest that this coordinator may publish
  int64_t changes_ = 0;
  Histogram edits_{kEditsBounds};
  Histogram publish_seconds_{kPublishBounds};
};

}  // namespace grapevine::coordinator
