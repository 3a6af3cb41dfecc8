{{- /* A NetworkPolicy covers one namespace, so each known namespace gets its own. Workers accept traffic only from
       workers in the same namespace, except on the metrics port. */}}
{{- if .Values.networkPolicy.enabled }}
{{- range concat (.Values.watchNamespaces | default (list .Release.Namespace)) .Values.networkPolicy.workerNamespaces | uniq }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "grapevine.fullname" $ }}-workers
  namespace: {{ . }}
  labels:
    {{- include "grapevine.labels" $ | nindent 4 }}
spec:
  podSelector:
    matchExpressions:
      - {key: grapevine.dev/job-name, operator: Exists}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchExpressions:
              - {key: grapevine.dev/job-name, operator: Exists}
    - ports:
        - port: metrics
      {{- with $.Values.networkPolicy.metricsFrom }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
{{- end }}
