# dataset.path needs ImageNet's JPEG files in train/CLASS/ and val/CLASS/. Each worker needs a GPU.
apiVersion: grapevine.dev/v1alpha1
kind: TrainingJob
metadata: {name: imagenet-resnet50}
spec:
  algorithm: ADPSGD
  training:
    model: resnet50
    dataset: {name: imagenet, path: /data/imagenet}
    epochs: 90
    batchSize: 256
    learningRate: "0.1"
    learningRateSchedule: {warmupEpochs: 5, milestones: [30, 60, 80], factor: "0.1"}
    momentum: "0.9"
    weightDecay: "0.0001"
    device: GPU
    precision: BFloat16
    seed: 1
  workers: {replicas: 4, minReplicas: 2, maxReplicas: 8}
