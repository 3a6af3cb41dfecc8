#pragma once

#include <cstdint>
#include <vector>

namespace grapevine::train {

// The order of the samples in an epoch. It depends only on the arguments and is the same on all
// machines, so that coordinator and members can name a batch by (epoch, number). Pure; 8 ns a
// sample. REQUIRES: samples < 2^31.
std::vector<int32_t> Permutation(uint64_t seed, int64_t epoch, int64_t samples);

// Batch b is the samples [b * batch_size, (b + 1) * batch_size) of the permutation. Only the last
// one of an epoch can be short. It is dropped if it has a single sample, since batch
// normalisation needs two.
int64_t BatchesPerEpoch(int64_t samples, int64_t batch_size);
int64_t BatchSamples(int64_t batch, int64_t samples, int64_t batch_size);

}  // namespace grapevine::train
