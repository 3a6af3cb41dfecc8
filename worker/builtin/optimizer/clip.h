#pragma once

#include <span>

namespace grapevine::optimizer {

// Scales a gradient whose L2 norm is above `max_norm` down to that norm and keeps its direction
// (Pascanu, Mikolov and Bengio 2013, arXiv 1211.5063, algorithm 1). This bounds what one batch can
// do to the weights: instead of a step that could ruin them for good, they move by at most
// learning_rate · max_norm, or that over 1 − momentum for many such batches. Every member clips its
// own gradient; weight decay is added later and does not count.
//
// Returns the norm before scaling. REQUIRES: the gradient is finite; max_norm > 0. Memory-bound:
// one pass that reads, and one that writes if there is something to scale.
double ClipToNorm(std::span<float> gradient, double max_norm);

// The norm that a gradient may have relative to the member's own recent ones: twice their mean, in
// which each counts with at most that limit. So it fits every model and every stage of training,
// where a fixed limit that saves a high learning rate slows down a low one. Where the learning rate
// grows with the roster, one batch can otherwise ruin a model for good. Similar to AutoClip
// (Seetharaman et al. 2020, arXiv 2007.14469).
//
// The mean falls quickly, since gradients get shorter as a model learns. It rises slowly: if it
// followed gradients that grow because the model diverges, it would not hold them back.
//
// A model that fits its data has many short gradients, and learns from the few long ones. So the
// limit always allows a step of kHarmlessStep. A mean that falls slowly would let those gradients
// pass too, but does not keep a model from diverging.
//
// Thread-compatible.
class RelativeLimit {
 public:
  static constexpr float kOverMean = 2;
  // About as many gradients are remembered while the mean falls, and while it rises.
  static constexpr float kFalling = 16, kRising = 64;
  // Learning rate · norm. It fits models of any size, since the weights of each unit begin with a
  // norm near 1.
  static constexpr float kHarmlessStep = 0.2f;

  // Scales the gradient down to the limit if it is longer. The first one never is. Returns the norm
  // before. REQUIRES: the gradient is finite.
  double Clip(std::span<float> gradient, double learning_rate);

 private:
  double mean_ = 0;  // 0: none yet
};

}  // namespace grapevine::optimizer
