{{- /* The permissions for running jobs, in all namespaces or in watchNamespaces. */}}
{{- if .Values.rbac.create }}
{{- if .Values.watchNamespaces }}
{{- range .Values.watchNamespaces }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "grapevine.fullname" $ }}-jobs
  namespace: {{ . }}
  labels:
    {{- include "grapevine.labels" $ | nindent 4 }}
rules:
  {{- include "grapevine.jobRules" $ | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "grapevine.fullname" $ }}-jobs
  namespace: {{ . }}
  labels:
    {{- include "grapevine.labels" $ | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "grapevine.fullname" $ }}-jobs
subjects:
  {{- include "grapevine.subjects" $ | nindent 2 }}
{{- end }}
{{- else }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "grapevine.clusterName" . }}-jobs
  labels:
    {{- include "grapevine.labels" . | nindent 4 }}
rules:
  {{- include "grapevine.jobRules" . | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ include "grapevine.clusterName" . }}-jobs
  labels:
    {{- include "grapevine.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ include "grapevine.clusterName" . }}-jobs
subjects:
  {{- include "grapevine.subjects" . | nindent 2 }}
{{- end }}
{{- end }}
