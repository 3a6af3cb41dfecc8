{{- /* `helm test`: trains on the digits dataset, which is included in the worker image. */}}
apiVersion: grapevine.dev/v1alpha1
kind: TrainingJob
metadata:
  name: {{ include "grapevine.fullname" . }}-test
  namespace: {{ include "grapevine.testNamespace" . }}
  labels:
    {{- include "grapevine.labels" . | nindent 4 }}
  annotations:
    {{- include "grapevine.testHook" "1" | nindent 4 }}
spec:
  training:
    model: mlp
    dataset: {name: digits}
    epochs: 100
    batchSize: 16
    learningRate: "0.02"
    learningRateSchedule: {warmupEpochs: 1}
    momentum: "0.9"
    seed: 1
  workers:
    replicas: 2
    {{- with .Values.imagePullSecrets }}
    template:
      spec:
        imagePullSecrets:
          {{- toYaml . | nindent 10 }}
    {{- end }}
  activeDeadlineSeconds: 300
