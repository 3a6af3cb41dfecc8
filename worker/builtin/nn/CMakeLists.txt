grapevine_library(worker_builtin_nn
  SOURCES cifar_resnet.cc imagenet_resnet.cc lenet5.cc loss.cc mlp.cc model.cc network.cc vgg16.cc
  DEPS base worker_builtin_backend worker_store absl::status absl::statusor fmt::fmt)
