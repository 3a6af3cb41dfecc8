{{- /* In the operator's own namespace: the election, the label by which its Service finds the leader, the PodTemplates
       for all jobs, and the certificate authority for workers. */}}
{{- if .Values.rbac.create }}
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "grapevine.fullname" . }}-leader
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "grapevine.labels" . | nindent 4 }}
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [grapevine-operator]
    verbs: [get, update]
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, patch]
  - apiGroups: [""]
    resources: [podtemplates]
    verbs: [get]
  # The verb create cannot be restricted by resourceNames.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [create]
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [grapevine-authority]
    verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "grapevine.fullname" . }}-leader
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "grapevine.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "grapevine.fullname" . }}-leader
subjects:
  {{- include "grapevine.subjects" . | nindent 2 }}
{{- end }}
