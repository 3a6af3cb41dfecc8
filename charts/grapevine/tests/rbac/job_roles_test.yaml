suite: rights on jobs
templates: [rbac/job_roles.yaml]
release: {name: grapevine, namespace: system}
tests:
  - it: hold in all namespaces
    asserts:
      - hasDocuments: {count: 2}
      - isKind: {of: ClusterRole}
        documentIndex: 0
      - equal: {path: metadata.name, value: system-grapevine-jobs}
        documentIndex: 0
      - isKind: {of: ClusterRoleBinding}
        documentIndex: 1
      - equal: {path: roleRef.name, value: system-grapevine-jobs}
        documentIndex: 1
      - equal: {path: subjects, value: [{kind: ServiceAccount, name: grapevine, namespace: system}]}
        documentIndex: 1
  - it: hold in the watched namespaces alone
    set: {watchNamespaces: [lab, ml]}
    asserts:
      - hasDocuments: {count: 4}
      - containsDocument: {kind: Role, apiVersion: rbac.authorization.k8s.io/v1, name: grapevine-jobs, namespace: lab}
        documentIndex: 0
      - containsDocument: {kind: RoleBinding, apiVersion: rbac.authorization.k8s.io/v1, name: grapevine-jobs, namespace: lab}
        documentIndex: 1
      - containsDocument: {kind: Role, apiVersion: rbac.authorization.k8s.io/v1, name: grapevine-jobs, namespace: ml}
        documentIndex: 2
      - equal: {path: "subjects[0].namespace", value: system}
        documentIndex: 3
  - it: never reach Secrets, nor everything
    documentIndex: 0
    asserts:
      - notContains: {path: rules, any: true, content: {resources: [secrets]}}
      - notContains: {path: rules, any: true, content: {verbs: ["*"]}}
      - notContains: {path: rules, any: true, content: {resources: ["*"]}}
  - it: let claims be read by name alone
    documentIndex: 0
    asserts:
      - contains:
          path: rules
          content: {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [get]}
  - it: let PodTemplates be read by name
    documentIndex: 0
    asserts:
      - contains:
          path: rules
          content: {apiGroups: [""], resources: [podtemplates], verbs: [get]}
  - it: let PodGroups be made and resized
    documentIndex: 0
    asserts:
      - contains:
          path: rules
          content: {apiGroups: [scheduling.k8s.io], resources: [podgroups], verbs: [create, patch]}
  - it: are those of an account that somebody else made
    set: {serviceAccount: {create: false, name: theirs}}
    documentIndex: 1
    asserts:
      - equal: {path: "subjects[0].name", value: theirs}
  - it: cannot be given to an account without a name
    set: {serviceAccount: {create: false}}
    asserts:
      - failedTemplate: {errorMessage: "serviceAccount.name must be set when serviceAccount.create is false"}
  - it: are granted by somebody else
    set: {rbac: {create: false}}
    asserts:
      - hasDocuments: {count: 0}
