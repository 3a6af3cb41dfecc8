{{- /* Nodes are cluster-scoped. */}}
{{- if and .Values.rbac.create .Values.rbac.nodes }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "grapevine.clusterName" . }}-nodes
  labels:
    {{- include "grapevine.labels" . | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ include "grapevine.clusterName" . }}-nodes
  labels:
    {{- include "grapevine.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ include "grapevine.clusterName" . }}-nodes
subjects:
  {{- include "grapevine.subjects" . | nindent 2 }}
{{- end }}
