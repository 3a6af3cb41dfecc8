# A small job that needs no files: Grapevine includes these 8x8 images of handwritten digits.
apiVersion: grapevine.dev/v1alpha1
kind: TrainingJob
metadata: {name: digits}
spec:
  algorithm: ADPSGD
  training:
    model: mlp
    dataset: {name: digits}
    epochs: 1500
    batchSize: 16
    learningRate: "0.02"
    learningRateSchedule: {warmupEpochs: 1, milestones: [1000], factor: "0.1"}
    momentum: "0.9"
    weightDecay: "0.0001"
    seed: 1
  workers: {replicas: 4, minReplicas: 2, maxReplicas: 16}
