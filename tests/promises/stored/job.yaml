apiVersion: grapevine.dev/v1alpha1
kind: TrainingJob
metadata: {name: digits, labels: {team: vision}}
spec:
  algorithm: ADPSGD
  training:
    model: mlp
    dataset: {name: digits}
    epochs: 4
    batchSize: 16
    learningRate: "0.02"
    learningRateSchedule: {warmupEpochs: 1, milestones: [3], factor: "0.1"}
    learningRateScaling: Linear
    maxGradientNorm: "5"
    momentum: "0.9"
    weightDecay: "0.0001"
    precision: Float32
    device: CPU
    seed: 1
  exchange: {perStep: 1, encoding: Float32, transport: Auto, encryption: MutualTLS}
  graph: {policy: Auto, degree: 8}
  workers: {replicas: 1, minReplicas: 1, maxReplicas: 8, removeFirst: [digits-0-0]}
  checkpoint: {everySeconds: 300, keep: 3}
  failurePolicy: {maxRestarts: 10}
  activeDeadlineSeconds: 3600
  ttlSecondsAfterFinished: 600
