#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "base/clock.h"
#include "worker/script/exchange_plan.h"

namespace grapevine::script {

// The median of the last few values, so that a single stall changes nothing. Thread-compatible.
class RecentMedian {
 public:
  // Returns the new median; of an even number of values, the lower one.
  double Add(double value);
  bool is_full() const { return added_ >= values_.size(); }

 private:
  std::array<double, 7> values_{};
  size_t added_ = 0;
};

// Measures what a script's exchanges cost and how far apart they are. It reads no clock.
//
// Thread-compatible.
class ExchangePlanner {
 public:
  // With more steps between exchanges, the user is warned.
  static constexpr double kRareSteps = 4;

  explicit ExchangePlanner(size_t elements = 0) : costs_{.elements = elements} {}

  void Set(const ExchangeSettings& settings) { settings_ = settings; }

  // The script has made `steps` more steps, and a step now takes `seconds`.
  void NoteSteps(int64_t steps, double seconds);
  // `share`: the part of the model that it has covered.
  void NoteCopy(double seconds, double share);
  void NoteMerge(double seconds, double cpu_seconds, double share);
  // `seconds`: without those in which it has waited for parts.
  void NoteExchange(double seconds, double cpu_seconds, double share);
  void NoteChunkDelay(double seconds) { chunk_delay_ = seconds; }
  void NoteIdleCores(double cores) { costs_.idle_cores = cores; }
  // The script has handed over its weights as planned.
  void NoteHandOver(Time now, uint32_t members);

  ExchangePlan Plan(uint32_t members) const { return PlanExchanges(costs_, settings_, members); }
  // The steps that an exchange of the whole model takes under this plan; 0 if that is not measured,
  // or if a setting makes exchanges rare.
  double ExchangeSteps(const ExchangePlan& plan) const;
  // Empty until exchanges have been rare for two windows of time in a row, or none was completed in
  // a long one. Then it never changes.
  const std::string& warning() const { return warning_; }

 private:
  struct Window {
    Time since{};
    int64_t steps = 0;
    int64_t hand_overs = 0;
    double models = 0;  // exchanged
  };

  ExchangeSettings settings_;
  ExchangeCosts costs_;
  double whole_copy_ = 0;  // the latest copy of the whole model
  RecentMedian copy_, fixed_copy_, merge_, merge_cpu_, exchange_, exchange_cpu_, model_cpu_, share_;
  double latest_model_seconds_ = 0;  // of the whole model, at the speed of the last exchange
  double chunk_delay_ = 0;           // see gossip::Exchange::ChunkDelay
  std::optional<Window> window_;
  bool were_rare_ = false;  // in the window before
  std::string warning_;
};

}  // namespace grapevine::script
