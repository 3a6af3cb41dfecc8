suite: operator
templates: [operator/deployment.yaml]
release: {name: grapevine, namespace: system}
chart: {appVersion: 1.2.3}
tests:
  - it: runs two of the chart's version
    asserts:
      - equal: {path: spec.replicas, value: 2}
      - equal: {path: "spec.template.spec.containers[0].image", value: grapevine:1.2.3}
      - equal:
          path: spec.template.spec.containers[0].args
          value:
            - operator
            - --topology-address=grapevine-topology.system.svc:7070
            - --worker-image=grapevine-worker:1.2.3
            - --threads=4
            - --log-format=text
            - --metrics=127.0.0.1:8080
  - it: opens the web UI to those that are named, but not the metrics
    set: {page: {allowFrom: [{podSelector: {}}]}}
    asserts:
      - contains: {path: "spec.template.spec.containers[0].args", content: "--page-address=0.0.0.0:8082"}
      - contains: {path: "spec.template.spec.containers[0].args", content: "--metrics=127.0.0.1:8080"}
  - it: opens the metrics to those that are named, but not the web UI
    set: {networkPolicy: {metricsFrom: [{podSelector: {}}]}}
    asserts:
      - lengthEqual: {path: "spec.template.spec.containers[0].args", count: 5}
  - it: opens the metrics for a ServiceMonitor
    set: {monitoring: {serviceMonitor: {enabled: true}}}
    asserts:
      - notContains: {path: "spec.template.spec.containers[0].args", content: "--metrics=127.0.0.1:8080"}
  - it: opens the metrics for a PodMonitor
    set: {monitoring: {podMonitor: {enabled: true}}}
    asserts:
      - notContains: {path: "spec.template.spec.containers[0].args", content: "--metrics=127.0.0.1:8080"}
  - it: has it serve no page
    set: {page: {enabled: false}}
    asserts:
      - contains: {path: "spec.template.spec.containers[0].args", content: --page=false}
  - it: tells it who it is
    asserts:
      - contains:
          path: spec.template.spec.containers[0].env
          content: {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
      - contains:
          path: spec.template.spec.containers[0].env
          content: {name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
  - it: obeys Pod Security "restricted"
    asserts:
      - equal:
          path: spec.template.spec.securityContext
          value: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
      - equal:
          path: spec.template.spec.containers[0].securityContext
          value: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
  - it: leaves its user to OpenShift, which gives each namespace its own, unless one is named
    asserts:
      - notExists: {path: spec.template.spec.securityContext.runAsUser}
      - notExists: {path: spec.template.spec.securityContext.runAsGroup}
      - notExists: {path: "spec.template.spec.containers[0].securityContext.runAsUser"}
  - it: has the rights that are asked for, and the others as before
    set:
      podSecurityContext: {runAsUser: 1000, seccompProfile: {type: Localhost, localhostProfile: a.json}}
      securityContext: {readOnlyRootFilesystem: false}
    asserts:
      - equal:
          path: spec.template.spec.securityContext
          value: {runAsNonRoot: true, runAsUser: 1000, seccompProfile: {type: Localhost, localhostProfile: a.json}}
      - equal:
          path: spec.template.spec.containers[0].securityContext
          value: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: false, capabilities: {drop: [ALL]}}
  - it: has the variables that are asked for, before its own, which stand
    set:
      extraEnv: [{name: HTTPS_PROXY, value: "http://proxy:3128"}]
    asserts:
      - equal:
          path: "spec.template.spec.containers[0].env[0]"
          value: {name: HTTPS_PROXY, value: "http://proxy:3128"}
      - equal: {path: "spec.template.spec.containers[0].env[1].name", value: POD_NAME}
  - it: has probes at the health port
    asserts:
      - equal: {path: "spec.template.spec.containers[0].livenessProbe.httpGet", value: {path: /healthz, port: health}}
      - equal: {path: "spec.template.spec.containers[0].readinessProbe.httpGet", value: {path: /readyz, port: health}}
      - equal: {path: "spec.template.spec.containers[0].startupProbe.httpGet", value: {path: /healthz, port: health}}
      - contains: {path: "spec.template.spec.containers[0].ports", content: {name: health, containerPort: 8081}}
  - it: has time to end in order
    asserts:
      - equal: {path: spec.template.spec.terminationGracePeriodSeconds, value: 40}
  - it: takes images from where they are
    set:
      image: {registry: "registry.example:5000", repository: ai/grapevine, tag: v9, pullPolicy: Always}
      workerImage:
        registry: registry.example:5000
        digest: sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
      imagePullSecrets: [{name: key}]
    asserts:
      - equal: {path: "spec.template.spec.containers[0].image", value: "registry.example:5000/ai/grapevine:v9"}
      - equal: {path: "spec.template.spec.containers[0].imagePullPolicy", value: Always}
      - contains:
          path: spec.template.spec.containers[0].args
          content: --worker-image=registry.example:5000/grapevine-worker@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
      - equal: {path: spec.template.spec.imagePullSecrets, value: [{name: key}]}
  - it: takes a registry with a slash at its end, or in the repository
    set:
      image: {registry: "registry.example:5000/ml/"}
      workerImage: {repository: "registry.example:5000/ml/grapevine-worker"}
    asserts:
      - equal: {path: "spec.template.spec.containers[0].image", value: "registry.example:5000/ml/grapevine:1.2.3"}
      - contains:
          path: spec.template.spec.containers[0].args
          content: --worker-image=registry.example:5000/ml/grapevine-worker:1.2.3
  - it: takes a registry with an address of IPv6
    set: {image: {registry: "[fd00::1]:5000"}}
    asserts:
      - equal: {path: "spec.template.spec.containers[0].image", value: "[fd00::1]:5000/grapevine:1.2.3"}
  - it: prefers nodes for which its image is built, and takes others, which one's own may need
    asserts:
      - equal: {path: spec.template.spec.nodeSelector, value: {kubernetes.io/os: linux}}
      - equal:
          path: spec.template.spec.affinity.nodeAffinity
          value:
            preferredDuringSchedulingIgnoredDuringExecution:
              - weight: 100
                preference: {matchExpressions: [{key: kubernetes.io/arch, operator: In, values: [amd64]}]}
  - it: keeps to the nodes that are named
    set: {nodeSelector: {kubernetes.io/arch: arm64}}
    asserts:
      - equal:
          path: spec.template.spec.nodeSelector
          value: {kubernetes.io/os: linux, kubernetes.io/arch: arm64}
  - it: watches the namespaces that are named
    set: {watchNamespaces: [lab, ml], threads: 8, logFormat: json}
    asserts:
      - contains: {path: "spec.template.spec.containers[0].args", content: --namespace=lab}
      - contains: {path: "spec.template.spec.containers[0].args", content: --namespace=ml}
      - contains: {path: "spec.template.spec.containers[0].args", content: --threads=8}
      - contains: {path: "spec.template.spec.containers[0].args", content: --log-format=json}
  - it: goes on different machines unless told otherwise
    asserts:
      - equal:
          path: spec.template.spec.affinity.podAntiAffinity.preferredDuringSchedulingIgnoredDuringExecution[0].podAffinityTerm.labelSelector.matchLabels
          value: {app.kubernetes.io/name: grapevine, app.kubernetes.io/instance: grapevine, app.kubernetes.io/component: operator}
  - it: goes where it is told
    set:
      affinity: {nodeAffinity: {}}
      nodeSelector: {disk: ssd}
      tolerations: [{key: a, operator: Exists}]
      topologySpreadConstraints: [{maxSkew: 1, topologyKey: zone, whenUnsatisfiable: DoNotSchedule}]
      priorityClassName: high
      resources: {limits: {memory: 1Gi}}
    asserts:
      - equal: {path: spec.template.spec.affinity, value: {nodeAffinity: {}}}
      - equal: {path: spec.template.spec.nodeSelector.disk, value: ssd}
      - equal: {path: "spec.template.spec.tolerations[0].key", value: a}
      - equal: {path: "spec.template.spec.topologySpreadConstraints[0].topologyKey", value: zone}
      - equal: {path: spec.template.spec.priorityClassName, value: high}
      - equal: {path: "spec.template.spec.containers[0].resources.limits.memory", value: 1Gi}
  - it: stays out of a mesh
    asserts:
      - isSubset:
          path: spec.template.metadata.labels
          content: {istio.io/dataplane-mode: none, sidecar.istio.io/inject: "false"}
      - isSubset: {path: spec.template.metadata.annotations, content: {linkerd.io/inject: disabled}}
  - it: joins the mesh that is asked for
    set:
      commonLabels: {istio.io/dataplane-mode: ambient}
      podLabels: {sidecar.istio.io/inject: "true"}
      podAnnotations: {linkerd.io/inject: enabled}
    asserts:
      - isSubset:
          path: spec.template.metadata.labels
          content: {istio.io/dataplane-mode: ambient, sidecar.istio.io/inject: "true"}
      - isSubset: {path: spec.template.metadata.annotations, content: {linkerd.io/inject: enabled}}
  - it: bears the labels and annotations that are asked for, none of which its selector needs
    set: {commonLabels: {team: ml, tier: a}, podLabels: {tier: b}, podAnnotations: {a/b: c}}
    asserts:
      - equal: {path: metadata.labels.team, value: ml}
      - equal: {path: spec.template.metadata.labels.team, value: ml}
      - equal: {path: metadata.labels.tier, value: a}
      - equal: {path: spec.template.metadata.labels.tier, value: b}
      - equal: {path: "spec.template.metadata.annotations['a/b']", value: c}
      - equal:
          path: spec.selector.matchLabels
          value: {app.kubernetes.io/name: grapevine, app.kubernetes.io/instance: grapevine, app.kubernetes.io/component: operator}
      - isSubset:
          path: spec.template.metadata.labels
          content: {app.kubernetes.io/name: grapevine, app.kubernetes.io/instance: grapevine, app.kubernetes.io/component: operator}
  - it: has names that fit, whatever the release is called
    release: {name: a-release-with-a-name-that-is-as-long-as-helm-lets-it, namespace: system}
    asserts:
      - equal: {path: metadata.name, value: a-release-with-a-name-that-is-as-lon-grapevine}
  - it: is called as it is told
    set: {fullnameOverride: vine}
    asserts:
      - equal: {path: metadata.name, value: vine}
      - contains:
          path: spec.template.spec.containers[0].args
          content: --topology-address=vine-topology.system.svc:7070
  - it: refuses what it does not know
    set: {replica: 3}
    asserts:
      - failedTemplate: {errorPattern: "additional properties 'replica' not allowed"}
  - it: refuses none at all
    set: {replicas: 0}
    asserts:
      - failedTemplate: {errorPattern: "/replicas': minimum: got 0, want 1"}
