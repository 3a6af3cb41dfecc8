suite: who reaches workers
templates: [network/worker_policies.yaml]
release: {name: grapevine, namespace: system}
tests:
  - it: those of their own namespace, and readers of metrics
    asserts:
      - hasDocuments: {count: 1}
      - equal: {path: metadata.namespace, value: system}
      - equal: {path: spec.podSelector, value: {matchExpressions: [{key: grapevine.dev/job-name, operator: Exists}]}}
      - equal:
          path: spec.ingress
          value:
            - from: [{podSelector: {matchExpressions: [{key: grapevine.dev/job-name, operator: Exists}]}}]
            - ports: [{port: metrics}]
  - it: in the watched namespaces
    set: {watchNamespaces: [lab, ml]}
    asserts:
      - hasDocuments: {count: 2}
      - equal: {path: metadata.namespace, value: lab}
        documentIndex: 0
      - equal: {path: metadata.namespace, value: ml}
        documentIndex: 1
  - it: in the namespaces that are named, each once
    set:
      networkPolicy:
        workerNamespaces: [lab, system]
        metricsFrom: [{podSelector: {}}]
    asserts:
      - hasDocuments: {count: 2}
      - equal: {path: metadata.namespace, value: system}
        documentIndex: 0
      - equal: {path: metadata.namespace, value: lab}
        documentIndex: 1
      - equal: {path: "spec.ingress[1].from", value: [{podSelector: {}}]}
  - it: anybody
    set: {networkPolicy: {enabled: false}}
    asserts:
      - hasDocuments: {count: 0}
