#include <gtest/gtest.h>

#include "tests/reference_backend/reference_backend.h"
#include "worker/builtin/nn/models.h"

namespace grapevine::nn {
namespace {

// The sizes that torchvision counts.
TEST(ImagenetResnetTest, HasThePublishedSize) {
  const auto backend = backend::reference::MakeBackend();
  const backend::Shape images{1, 3, 64, 64};  // the size does not depend on them
  const auto resnet18 = MakeResnet18(images, 1000, *backend);
  ASSERT_TRUE(resnet18.ok()) << resnet18.status();
  EXPECT_EQ((*resnet18)->layout().trained_size, 11'689'512u);
  const auto resnet50 = MakeResnet50(images, 1000, *backend);
  ASSERT_TRUE(resnet50.ok()) << resnet50.status();
  EXPECT_EQ((*resnet50)->layout().trained_size, 25'557'032u);
}

}  // namespace
}  // namespace grapevine::nn
