suite: who reaches the operator
templates: [network/operator_policy.yaml]
release: {name: grapevine, namespace: system}
tests:
  - it: workers, also those on the network of their node, probes, readers of metrics and a mesh's tunnels
    asserts:
      - equal:
          path: spec.podSelector.matchLabels
          value: {app.kubernetes.io/name: grapevine, app.kubernetes.io/instance: grapevine, app.kubernetes.io/component: operator}
      - equal:
          path: spec.ingress
          value:
            - ports: [{port: topology}, {port: health}]
            - ports: [{port: metrics}, {port: 4143}, {port: 15008}]
  - it: of readers those that are named, also through a tunnel
    set:
      networkPolicy: {metricsFrom: [{namespaceSelector: {matchLabels: {name: monitoring}}}]}
    asserts:
      - equal: {path: "spec.ingress[1].from", value: [{namespaceSelector: {matchLabels: {name: monitoring}}}]}
  - it: the web UI, those that are named
    set: {page: {allowFrom: [{podSelector: {matchLabels: {app: proxy}}}]}}
    asserts:
      - equal:
          path: spec.ingress[2]
          value: {ports: [{port: page}], from: [{podSelector: {matchLabels: {app: proxy}}}]}
  - it: anybody
    set: {networkPolicy: {enabled: false}}
    asserts:
      - hasDocuments: {count: 0}
