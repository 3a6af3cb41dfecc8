grapevine_test(worker_builtin_nn_test SINGLE_THREADED
  SOURCES cifar_resnet_test.cc imagenet_resnet_test.cc lenet5_test.cc loss_test.cc mlp_test.cc model_test.cc vgg16_test.cc
  DEPS worker_builtin_nn worker_builtin_optimizer tests_reference_backend)
