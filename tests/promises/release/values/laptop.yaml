# One machine: one operator, and others look after the rights and the kinds.
replicas: 1
serviceAccount: {create: false, name: grapevine}
rbac: {create: false}
crds: {enabled: false}
resources: {limits: {memory: "268435456"}}
podDisruptionBudget: {enabled: false}
networkPolicy: {enabled: true, workerNamespaces: [default]}
