#include <cstring>
#include <memory>
#include <vector>

#include "benchmark/benchmark.h"
#include "worker/driver/chunk_mixer.h"
#include "worker/gossip/exchange.h"
#include "worker/script/script_store.h"
#include "worker/store/host_store.h"
#include "worker/wire/average.h"

namespace grapevine::wire {
namespace {

// Far more than the caches hold, taken chunk by chunk as an exchange does. Rates are of model bytes
// (4 an element).
constexpr size_t kChunks = 64;
constexpr int64_t kModelBytes = kChunks * kChunkBytes;

struct Model {
  explicit Model(Encoding encoding)
      : x(kChunks * kChunkElements),
        payload_bytes(PayloadBytes(encoding, kChunkElements)),
        own(kChunks * payload_bytes),
        peer(kChunks * payload_bytes) {
    for (size_t i = 0; i < x.size(); ++i) x[i] = static_cast<float>(i % 1000) * 0.001f;
    for (size_t c = 0; c < kChunks; ++c) {
      Encode(encoding, Chunk(c), At(own, c));
      Encode(encoding, Chunk(c), At(peer, c));
    }
  }
  std::span<float> Chunk(size_t c) {
    return std::span(x).subspan(c * kChunkElements, kChunkElements);
  }
  std::span<std::byte> At(std::vector<std::byte>& bytes, size_t c) const {
    return std::span(bytes).subspan(c * payload_bytes, payload_bytes);
  }

  std::vector<float> x;
  size_t payload_bytes;
  std::vector<std::byte> own, peer;
};

void BM_Memcpy(benchmark::State& state) {
  std::vector<std::byte> from(kModelBytes, std::byte{1}), to(kModelBytes);
  for (auto _ : state) {
    for (size_t c = 0; c < kChunks; ++c) {
      std::memcpy(to.data() + c * kChunkBytes, from.data() + c * kChunkBytes, kChunkBytes);
    }
    benchmark::DoNotOptimize(to.data());
  }
  state.SetBytesProcessed(state.iterations() * kModelBytes);
}
BENCHMARK(BM_Memcpy);

void BM_Encode(benchmark::State& state) {
  const auto encoding = static_cast<Encoding>(state.range(0));
  Model model(encoding);
  for (auto _ : state) {
    for (size_t c = 0; c < kChunks; ++c) Encode(encoding, model.Chunk(c), model.At(model.own, c));
  }
  state.SetBytesProcessed(state.iterations() * kModelBytes);
}
BENCHMARK(BM_Encode)->DenseRange(0, 2)->ArgName("encoding");

void BM_Verify(benchmark::State& state) {
  const auto encoding = static_cast<Encoding>(state.range(0));
  Model model(encoding);
  for (auto _ : state) {
    for (size_t c = 0; c < kChunks; ++c) {
      const std::vector<std::span<const std::byte>> pieces{model.At(model.peer, c)};
      benchmark::DoNotOptimize(Verify(encoding, kChunkElements, 0, pieces));
    }
  }
  state.SetBytesProcessed(state.iterations() * kModelBytes);
}
BENCHMARK(BM_Verify)->DenseRange(0, 2)->ArgName("encoding");

void BM_MixInto(benchmark::State& state) {
  const auto encoding = static_cast<Encoding>(state.range(0));
  Model model(encoding);
  for (auto _ : state) {
    for (size_t c = 0; c < kChunks; ++c) {
      const std::vector<std::span<const std::byte>> pieces{model.At(model.peer, c)};
      benchmark::DoNotOptimize(MixInto(model.Chunk(c), encoding, model.At(model.own, c), pieces));
    }
  }
  state.SetBytesProcessed(state.iterations() * kModelBytes);
}
BENCHMARK(BM_MixInto)->DenseRange(0, 2)->ArgName("encoding");

std::unique_ptr<store::HostStore> MakeStore(int64_t threads) {
  auto store = std::make_unique<store::HostStore>(kChunks * kChunkElements, kChunkElements);
  store->Load(Model(Encoding::kFloat32).x);
  store->pool().SetThreads(static_cast<int>(threads));
  return store;
}

void ReportPerParameter(benchmark::State& state) {
  using benchmark::Counter;
  state.SetBytesProcessed(state.iterations() * kModelBytes);
  state.counters["per_parameter"] =
      Counter(kChunks * kChunkElements, Counter::kIsIterationInvariantRate | Counter::kInvert);
}

// All that one end of an exchange computes, without the transport: from the store to a payload,
// and from two payloads into the store. The peer's payload is the own one of a neighbouring chunk.
void BM_EncodeAndMix(benchmark::State& state) {
  constexpr uint32_t kWindow = 2;
  const auto encoding = static_cast<Encoding>(state.range(0));
  const auto store = MakeStore(state.range(1));
  const ChunkGrid grid = gossip::Exchange::PartGrid(store->grid());
  gossip::ChunkMixer mixer(*store, grid.elements);
  const auto bytes = static_cast<uint32_t>(PayloadBytes(encoding, grid.chunk_elements));
  const auto effect = [&](gossip::Effect::Kind kind, uint32_t chunk, uint32_t crc32c) {
    return gossip::Effect{
        .kind = kind,
        .header = {.encoding = encoding, .payload_bytes = bytes, .crc32c = crc32c},
        .range = grid.RangeOf(chunk),
        .batch = grid.chunks() - chunk};
  };
  mixer.FrameOf({.header = {.kind = Kind::kScales}});  // allocates the scales
  for (auto _ : state) {
    for (uint32_t first = 0; first < grid.chunks(); first += kWindow) {
      transport::Frame frames[kWindow];
      for (uint32_t i = 0; i < kWindow; ++i) {
        frames[i] = mixer.Snapshot(effect(gossip::Effect::Kind::kSendChunk, first + i, 0)).value();
      }
      for (uint32_t i = 0; i < kWindow; ++i) {
        const transport::Frame& peer = frames[kWindow - 1 - i];
        mixer
            .Mix(effect(gossip::Effect::Kind::kMix, first + i, peer.header.crc32c),
                 peer.payload.pieces)
            .value();
      }
    }
  }
  ReportPerParameter(state);
}
BENCHMARK(BM_EncodeAndMix)
    ->Args({0, 1})
    ->ArgsProduct({{3, 4}, {1, 2, 4, 8}})
    ->ArgNames({"encoding", "threads"})
    ->UseRealTime();

// The sidecar's three passes for each hand-over of a script.
void BM_HandOver(benchmark::State& state) {
  std::vector<float> shared = Model(Encoding::kFloat32).x;
  const bool rounded = state.range(0) != 0;
  script::ScriptStore store(shared, kChunkElements, shared.size(), rounded ? shared.size() : 0);
  store.pool().SetThreads(static_cast<int>(state.range(1)));
  store.Load(shared);
  store.WriteWeights();
  const script::ScriptStore::Update update{.chunks = store.AllChunks(), .rounded = rounded};
  store.WriteChanges(update.chunks, std::nullopt);  // zeros, which then count as the weights
  for (auto _ : state) {
    benchmark::DoNotOptimize(store.MeasureUpdate(update));
    store.AddUpdate(update);
    store.WriteChanges(update.chunks, std::nullopt);
  }
  ReportPerParameter(state);
}
BENCHMARK(BM_HandOver)
    ->ArgsProduct({{0, 1}, {1, 2, 4, 8}})
    ->ArgNames({"rounded", "threads"})
    ->UseRealTime();

}  // namespace
}  // namespace grapevine::wire
