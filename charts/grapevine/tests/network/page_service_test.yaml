suite: page Service
templates: [network/page_service.yaml]
release: {name: grapevine, namespace: system}
tests:
  - it: finds the leader, inside the cluster only
    asserts:
      - equal: {path: metadata.name, value: grapevine}
      - equal:
          path: spec.selector
          value:
            app.kubernetes.io/name: grapevine
            app.kubernetes.io/instance: grapevine
            app.kubernetes.io/component: operator
            grapevine.dev/leader: "true"
      - equal: {path: "spec.ports[0].port", value: 8080}
      - equal: {path: "spec.ports[0].targetPort", value: page}
      - notExists: {path: spec.type}
  - it: is not scraped a second time
    asserts:
      - equal: {path: 'metadata.labels["app.kubernetes.io/component"]', value: page}
  - it: is not there without a page
    set: {page: {enabled: false}}
    asserts:
      - hasDocuments: {count: 0}
