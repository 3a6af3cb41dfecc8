# Image of the operator and of the `helm test` pod. The images are not published: push this one and workerImage to your
# own registry, or load them on the nodes.
image:
  # Registry host, with port and path if needed: registry.example.com:5000/ml.
  # Empty: the container runtime's default registry.
  registry: ""
  # Name of the image in the registry.
  repository: grapevine
  # Image tag. Empty: the chart's appVersion.
  tag: ""
  # Image digest (sha256:…). If set, it is used instead of the tag.
  digest: ""
  # Pull policy of the operator's image: Always, IfNotPresent or Never.
  pullPolicy: IfNotPresent

# Default image of workers whose pod template sets none. A job with a script must set its own. By default,
# workers with this image only run on nodes of the operator's architecture. After a change, running workers keep their
# image, and new pods get the new one.
workerImage:
  # Registry host, with port and path if needed. Empty: the container runtime's default registry, not image.registry.
  registry: ""
  # Name of the image in the registry.
  repository: grapevine-worker
  # Image tag. Empty: the chart's appVersion.
  tag: ""
  # Image digest (sha256:…). If set, it is used instead of the tag.
  digest: ""

# Pull secrets of the operator pods and of `helm test`: [{name: my-registry}].
# `helm test` also needs them in the first of watchNamespaces, where its job runs.
# Worker pods do not get them: set imagePullSecrets in the job's pod template.
imagePullSecrets: []

# Name prefix of the chart's objects except the CRDs, at most 46 characters. ClusterRoles and their bindings are also
# prefixed with the namespace. Empty: RELEASE-grapevine, or just the release name if it contains "grapevine", truncated
# to fit.
# Do not change it while jobs run: their workers keep the operator's old address.
fullnameOverride: ""

# Extra labels of all objects of the chart, and of the operator pods. Worker pods do not get them.
# Label keys, here and below, must not be grafana_dashboard or begin with app.kubernetes.io/, helm.sh/ or
# grapevine.dev/.
commonLabels: {}

# Namespaces that the operator watches for jobs. They must exist, and the chart creates a Role in each.
# Empty: all namespaces, with a ClusterRole. If you remove a namespace, its workers keep running without an operator.
# Two releases must neither watch the same namespace nor be installed in the same one.
watchNamespaces: []

# Number of operator pods, 1 to 10. One is the leader; the others stand by. Without a leader workers keep training, but
# no job starts or ends, and no pod is replaced.
replicas: 2

# Number of jobs that the operator reconciles at the same time, 1 to 64. It does not limit how many jobs train.
threads: 4

# Format of the operator's log: text or json.
logFormat: text

# The operator's service account.
serviceAccount:
  # Create it. false: use the existing service account `name`.
  create: true
  # Its name, required if `create` is false. Empty: the name prefix (see fullnameOverride).
  name: ""
  # Annotations of the created account, for cloud identities such as IAM roles for service accounts.
  annotations: {}

# Permissions of the operator and of users.
rbac:
  # Create the roles and their bindings. If false, create the objects in templates/rbac yourself; the three values below
  # then have no effect. `helm test` still creates a Role for its own pod.
  create: true
  # Create a ClusterRole to read nodes. Without it, replacing the pods of a lost node takes several minutes longer.
  nodes: true
  # Create a ClusterRole for TokenReviews, which the operator uses to authenticate workers.
  # Without it, only jobs with `exchange.encryption: None` can train, and `helm test` fails.
  tokens: true
  # Extend Kubernetes' built-in roles: view may read jobs and their graphs; edit and admin may also change jobs.
  aggregatedRoles: true

# The CustomResourceDefinitions of TrainingJob and CommunicationGraph.
crds:
  # Install and upgrade them with the release. Set it to false if you apply the chart's files/crds yourself, or if
  # another release has installed them.
  enabled: true
  # Keep them on uninstall, and when `enabled` is turned off, also under Argo CD. If false, either action deletes the
  # CRDs and with them all jobs in the cluster. Change it in a separate upgrade, before you turn `enabled` off.
  keep: true

# Resources of each operator pod. Set the resources of workers in the job's pod template.
resources:
  # The operator uses about 60 MiB to create 10,000 pods for 100 jobs.
  requests: {cpu: 100m, memory: 64Mi}
  # By default there is no limit on CPU.
  limits: {memory: 512Mi}

# Extra environment variables of the operator container: [{name: GRPC_VERBOSITY, value: DEBUG}].
extraEnv: []

# The security contexts, nodeSelector and tolerations below also apply to the `helm test` pod, but not to its workers.
# Security context of the operator pods. Each field replaces the default of the same name; the other defaults stay.
# Defaults: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}.
podSecurityContext: {}
# Security context of the operator container, merged in the same way.
# Defaults: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}.
# The defaults of both contexts satisfy the "restricted" Pod Security Standard.
securityContext: {}

# Node selector of the operator pods, in addition to {kubernetes.io/os: linux}.
# The images run only on the architecture that they were built on. In a cluster with mixed architectures, set
# {kubernetes.io/arch: amd64}, or {kubernetes.io/arch: arm64} for arm64 images.
nodeSelector: {}
# Tolerations of the operator pods.
tolerations: []
# Affinity of the operator pods. Empty: prefer x86_64 nodes, and spread the pods over different nodes.
# Any other value replaces both preferences.
affinity: {}
# Topology spread constraints of the operator pods. Give each constraint this labelSelector:
# {matchLabels: {app.kubernetes.io/name: grapevine, app.kubernetes.io/component: operator}}.
topologySpreadConstraints: []
# PriorityClass of the operator pods. Empty: the cluster's default.
priorityClassName: ""
# Extra labels of the operator pods. They replace the defaults of the same name, which keep the pods out of Istio:
# {istio.io/dataplane-mode: none, sidecar.istio.io/inject: "false"}.
podLabels: {}
# Extra annotations of the operator pods, merged in the same way. Default: {linkerd.io/inject: disabled}.
podAnnotations: {}

# A PodDisruptionBudget that allows evicting only one operator pod at a time.
podDisruptionBudget:
  # Create it if `replicas` is 2 or more.
  enabled: true

# Ingress NetworkPolicies, if the cluster's network plugin enforces them. Except on the metrics port, workers accept
# traffic only from other workers: pods in the same namespace with the label grapevine.dev/job-name. The operator's
# coordinator port, 7070, and that of its probes stay open to everyone.
networkPolicy:
  # Create them.
  enabled: true
  # Who may reach the port named `metrics` of operators and workers, including the web UI. It is 8080, unless a job's
  # pod template sets another one. Empty: everyone. Otherwise include Prometheus. Entries are NetworkPolicy peers:
  # [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}].
  # If both the operator and workers are in a service mesh, include those workers too.
  metricsFrom: []
  # Additional namespaces for the workers' policy. They must exist. The policy is always created in watchNamespaces, or
  # in the release's namespace if that list is empty. Workers in other namespaces run without a policy.
  workerNamespaces: []

# The read-only web UI that shows the jobs, on the operator's metrics port.
page:
  # Serve it, and create a ClusterIP Service for it. Anyone who can reach the port sees pod names and addresses.
  # Metrics are served either way.
  enabled: true

# Objects for Prometheus and Grafana. All but the dashboards need the CRDs of the Prometheus operator.
# By default kube-prometheus-stack only uses those with the label {release: ITS-RELEASE}; set it in additionalLabels.
monitoring:
  # A ServiceMonitor that scrapes the operators.
  serviceMonitor:
    # Create it.
    enabled: false
    # Scrape interval.
    interval: 15s
    # Extra labels, to match the selector of your Prometheus.
    additionalLabels: {}
  # A PodMonitor that scrapes the workers in all watched namespaces, except for those with hostNetwork.
  podMonitor:
    # Create it.
    enabled: false
    # Scrape interval.
    interval: 15s
    # Extra labels, to match the selector of your Prometheus.
    additionalLabels: {}
  # PrometheusRules with the alerts. They need both monitors above, or your own way to scrape the pods: if the operators
  # are not scraped, GrapevineOperatorDown fires.
  rules:
    # Create them.
    enabled: false
    # Extra labels, to match the rule selector of your Prometheus.
    additionalLabels: {}
  # A ConfigMap for each dashboard. Grafana's sidecar finds them by the label grafana_dashboard: "1", which is fixed.
  dashboards:
    # Create them.
    enabled: false
    # Extra labels of the ConfigMaps.
    additionalLabels: {}
    # Annotations of the ConfigMaps: {grafana_folder: Training}, if that is the sidecar's folderAnnotation.
    annotations: {}
