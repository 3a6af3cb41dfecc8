{{- /* The coordinator is open to all and authenticates workers itself, since no rule can select hostNetwork pods.
       So are the probes: in Istio's ambient mode they do not come from the node's address.
       The metrics port is open to networkPolicy.metricsFrom. So are the tunnels of Linkerd (4143) and of Istio's
       ambient mode (15008), since they lead to that port too. */}}
{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "grapevine.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "grapevine.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "grapevine.selectorLabels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: topology
        - port: health
    - ports:
        - port: metrics
        - port: 4143
        - port: 15008
      {{- with .Values.networkPolicy.metricsFrom }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- with .Values.page.allowFrom }}
    - ports:
        - port: page
      from:
        {{- toYaml . | nindent 8 }}
    {{- end }}
{{- end }}
