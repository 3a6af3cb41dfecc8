# dataset.path needs MNIST's four IDX files, gzipped or not.
apiVersion: grapevine.dev/v1alpha1
kind: TrainingJob
metadata: {name: mnist-lenet5}
spec:
  algorithm: ADPSGD
  training:
    model: lenet5
    dataset: {name: mnist, path: /data/mnist}
    epochs: 3
    batchSize: 32
    learningRate: "0.01"
    learningRateSchedule: {warmupEpochs: "0.2", milestones: [2], factor: "0.1"}
    momentum: "0.9"
    weightDecay: "0.0001"
    seed: 1
  workers: {replicas: 4, minReplicas: 2, maxReplicas: 8}
