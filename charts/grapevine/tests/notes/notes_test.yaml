suite: notes
templates: [NOTES.txt]
release: {name: grapevine, namespace: system}
tests:
  - it: show the next steps and what uninstalling keeps
    asserts:
      - matchRegexRaw: {pattern: "watches TrainingJobs in all namespaces"}
      - matchRegexRaw: {pattern: "helm test grapevine --namespace system"}
      - matchRegexRaw: {pattern: "port-forward service/grapevine 8080"}
      - matchRegexRaw: {pattern: "Uninstalling keeps the jobs"}
      - matchRegexRaw: {pattern: "networkPolicy.workerNamespaces"}
  - it: warn that uninstalling deletes jobs
    set: {crds: {keep: false}, watchNamespaces: [lab, ml], page: {enabled: false}}
    asserts:
      - notMatchRegexRaw: {pattern: "port-forward"}
      - matchRegexRaw: {pattern: "TrainingJobs in lab, ml"}
      - matchRegexRaw: {pattern: "deletes all TrainingJobs in the cluster"}
      - notMatchRegexRaw: {pattern: "workerNamespaces"}
  - it: say what the user must install
    set: {crds: {enabled: false}, rbac: {create: false}}
    asserts:
      - matchRegexRaw: {pattern: "will not become ready until"}
      - matchRegexRaw: {pattern: "grant the service account grapevine its permissions"}
