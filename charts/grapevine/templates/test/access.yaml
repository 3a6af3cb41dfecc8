{{- /* Lets the test pod read the test job. */}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "grapevine.fullname" . }}-test
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "grapevine.labels" . | nindent 4 }}
  annotations:
    {{- include "grapevine.testHook" "0" | nindent 4 }}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "grapevine.fullname" . }}-test
  namespace: {{ include "grapevine.testNamespace" . }}
  labels:
    {{- include "grapevine.labels" . | nindent 4 }}
  annotations:
    {{- include "grapevine.testHook" "0" | nindent 4 }}
rules:
  - apiGroups: [grapevine.dev]
    resources: [trainingjobs]
    resourceNames: [{{ include "grapevine.fullname" . }}-test]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "grapevine.fullname" . }}-test
  namespace: {{ include "grapevine.testNamespace" . }}
  labels:
    {{- include "grapevine.labels" . | nindent 4 }}
  annotations:
    {{- include "grapevine.testHook" "0" | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "grapevine.fullname" . }}-test
subjects:
  - kind: ServiceAccount
    name: {{ include "grapevine.fullname" . }}-test
    namespace: {{ .Release.Namespace }}
