{{- /* Users who may view or edit a namespace may also view or edit its jobs. */}}
{{- if and .Values.rbac.create .Values.rbac.aggregatedRoles }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "grapevine.clusterName" . }}-view
  labels:
    {{- include "grapevine.labels" . | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-view: "true"
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
  - apiGroups: [grapevine.dev]
    resources: [trainingjobs, trainingjobs/status, trainingjobs/scale, communicationgraphs, communicationgraphs/status]
    verbs: [get, list, watch]
  # For workers.templateFrom. The built-in roles do not cover PodTemplates.
  - apiGroups: [""]
    resources: [podtemplates]
    verbs: [get, list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "grapevine.clusterName" . }}-edit
  labels:
    {{- include "grapevine.labels" . | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
  # Only the operator writes graphs.
  - apiGroups: [grapevine.dev]
    resources: [trainingjobs]
    verbs: [create, update, patch, delete, deletecollection]
  - apiGroups: [grapevine.dev]
    resources: [trainingjobs/scale]
    verbs: [update, patch]
{{- end }}
