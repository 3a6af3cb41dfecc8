# A company's cluster: its own registry, two namespaces, the Prometheus operator.
image: {registry: "registry.example.com:5000/ml", repository: grapevine, tag: v0.1.0, pullPolicy: Always}
workerImage:
  registry: registry.example.com:5000/ml
  digest: sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
imagePullSecrets: [{name: registry}]
fullnameOverride: gossip
commonLabels: {team: ml-platform}
watchNamespaces: [research, vision]
replicas: 3
threads: 8
logFormat: json
serviceAccount: {annotations: {eks.amazonaws.com/role-arn: "arn:aws:iam::1:role/grapevine"}}
rbac: {nodes: false, aggregatedRoles: false}
crds: {keep: false}
resources:
  requests: {cpu: "0.5", memory: 128Mi, ephemeral-storage: 1e9}
  limits: {memory: 1Gi, cpu: 2}
nodeSelector: {pool: system}
tolerations: [{key: pool, operator: Equal, value: system, effect: NoSchedule}]
affinity: {nodeAffinity: {}}
topologySpreadConstraints:
  - maxSkew: 1
    topologyKey: topology.kubernetes.io/zone
    whenUnsatisfiable: ScheduleAnyway
    labelSelector: {matchLabels: {app.kubernetes.io/name: grapevine, app.kubernetes.io/component: operator}}
priorityClassName: system-cluster-critical
podLabels: {cost-centre: "42"}
podAnnotations: {sidecar.istio.io/inject: "false"}
networkPolicy: {metricsFrom: [{namespaceSelector: {matchLabels: {name: monitoring}}}]}
monitoring:
  serviceMonitor: {enabled: true, interval: 30s, additionalLabels: {release: prometheus}}
  podMonitor: {enabled: true, interval: 1m, additionalLabels: {release: prometheus}}
  rules: {enabled: true, additionalLabels: {release: prometheus}}
  dashboards: {enabled: true, additionalLabels: {team: ml}, annotations: {grafana_folder: Training}}
