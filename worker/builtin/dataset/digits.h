#pragma once

#include <memory>

#include "worker/builtin/dataset/dataset.h"

namespace grapevine::dataset {

// Optical Recognition of Handwritten Digits: 1,797 grey images of 8 x 8 pixels in 17 levels, from
// E. Alpaydin and C. Kaynak (1998), UCI Machine Learning Repository, doi:10.24432/C50P49 (CC
// BY 4.0); the test part of the original. It is compiled in and needs no file.
//
// A fixed permutation chooses 360 samples for the test set; 1,437 remain for training.
std::unique_ptr<const Dataset> OpenDigits();

}  // namespace grapevine::dataset
