# dataset.path needs the binary version of CIFAR-10: data_batch_1.bin to data_batch_5.bin, and test_batch.bin.
apiVersion: grapevine.dev/v1alpha1
kind: TrainingJob
metadata: {name: cifar10-resnet20}
spec:
  algorithm: ADPSGD
  training:
    model: resnet20
    dataset: {name: cifar10, path: /data/cifar10}
    epochs: 30
    batchSize: 32
    learningRate: "0.025"
    learningRateSchedule: {warmupEpochs: "0.5", milestones: [15, 25], factor: "0.1"}
    momentum: "0.9"
    weightDecay: "0.0001"
    seed: 1
  workers: {replicas: 4, minReplicas: 2, maxReplicas: 8}
