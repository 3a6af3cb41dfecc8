#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "worker/gossip/fresh_parts.h"
#include "worker/script/merge.h"
#include "worker/script/rounded_merge.h"
#include "worker/store/parameter_store.h"

namespace grapevine::script {

using gossip::Chunks;
using gossip::ModelPart;

// A script's weights as its sidecar knows them, and the passes between them and the shared buffer:
//
//   script, after its optimiser's step:   buffer = p                         hand over
//   AddUpdate:                            x += buffer - base; base = buffer
//   exchanges:                            change x
//   WriteChanges:                         buffer = x - base; base = x        hand back
//   script, at once or after a step:      p += buffer
//
// p: the script's weights; x: those that count for the average. Every change that the script makes
// to p is added to x once, and every change that peers make to x reaches p. So the sum over members
// stays as exchanges leave it. The passes may come for any chunks and in any order. They use the
// store's threads, and may run during an exchange. WriteChanges adds a lookahead to base, and
// Encode may add a prediction: see Extrapolation. Neither enters x.
//
// The buffer has Float32. In its rounded form, the codes of its first `coded` elements lie at its
// beginning, and their exponents follow. Changes always have that form. The store then takes 6
// bytes for each of those weights. It has them in Float32 only while they need no base: from
// LoadWeights or WriteWeights until the next update or exchange, and after an update in Float32,
// which has to be the script's last.
//
// Thread-safe, but only one pass may run at a time. Borrows the buffer, which must outlive it.
class ScriptStore final : public store::ParameterStore {
 public:
  // The first `trained` elements are parameters. The others are statistics, such as variances,
  // which are not extrapolated. REQUIRES: `coded` is whole chunks of whole blocks, and <= trained.
  ScriptStore(std::span<float> buffer, size_t chunk_elements, size_t trained, size_t coded);
  ~ScriptStore() override;

  bool prefers_whole_chunks() const override { return false; }  // smaller ones stay in the cache
  void Encode(const wire::Range& range, api::Encoding encoding,
              std::span<std::byte> out) const override;
  wire::MixResult Mix(const wire::Range& range, api::Encoding encoding,
                      std::span<const std::byte> own, wire::Pieces peer) override;
  void LoadWeights(uint32_t chunk, std::span<const float> values) override;
  // The script has the momentum.
  void SnapshotMomentum(uint32_t chunk, std::span<float> out) const override;
  void LoadMomentum(uint32_t, std::span<const float>) override {}

  struct Update {
    Chunks chunks;
    bool rounded = false;       // the form of the buffer
    int64_t steps = 0;          // of the script since the last call of AddUpdate
    bool goes_on = false;       // the next steps are likely to continue it
    double exchange_steps = 0;  // see Extrapolation::Predict
  };
  UpdateNorms MeasureUpdate(const Update& update);
  void AddUpdate(const Update& update);
  // `lookahead_steps`: for those that an exchange has changed; nullopt: no chunk gets a lookahead.
  void WriteChanges(const Chunks& chunks, std::optional<float> lookahead_steps);
  // No more is extrapolated until the next update. Frees that memory.
  void ForgetUpdates();
  // No update follows, so exchanges change the weights in Float32.
  void End();
  // buffer = base = x, in Float32.
  void WriteWeights();

  Chunks AllChunks() const;
  // Those that an exchange has changed since they were written last.
  Chunks MixedChunks() const;

 private:
  struct Chunk;
  struct Arrays;

  // Calls body(chunk, number) under the lock of each.
  void ForEach(const Chunks& chunks, const std::function<void(Chunk&, uint32_t)>& body);
  bool IsCoded(size_t element) const { return element < coded_; }
  void SetForm(uint32_t chunk, bool rounded);
  ExactWeights Exact(const wire::Range& range) const;
  ExactWeights WithBase(uint32_t chunk) const;
  RoundedWeights Rounded(const wire::Range& range) const;
  Codes CodesInBuffer(uint32_t chunk) const;
  std::span<float> FloatsInBuffer(uint32_t chunk) const;
  std::vector<float> SampleUpdates(uint32_t chunk) const;

  const std::span<float> buffer_;
  const size_t trained_, coded_;
  const std::unique_ptr<Arrays> arrays_;
  const std::unique_ptr<Chunk[]> chunks_;
  // For so many more updates it predicts, unless an exchange asks again.
  mutable std::atomic<int> predicted_updates_ = 0;
  // Used only in passes.
  int64_t steps_ = 0;
  bool buffer_has_floats_ = true;
};

}  // namespace grapevine::script
