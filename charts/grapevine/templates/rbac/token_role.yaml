{{- /* The operator authenticates workers with TokenReviews, which are cluster-scoped. */}}
{{- if and .Values.rbac.create .Values.rbac.tokens }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "grapevine.clusterName" . }}-tokens
  labels:
    {{- include "grapevine.labels" . | nindent 4 }}
rules:
  - apiGroups: [authentication.k8s.io]
    resources: [tokenreviews]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ include "grapevine.clusterName" . }}-tokens
  labels:
    {{- include "grapevine.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ include "grapevine.clusterName" . }}-tokens
subjects:
  {{- include "grapevine.subjects" . | nindent 2 }}
{{- end }}
