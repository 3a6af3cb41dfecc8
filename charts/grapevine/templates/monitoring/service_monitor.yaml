{{- with .Values.monitoring.serviceMonitor }}
{{- if .enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "grapevine.fullname" $ }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "grapevine.labels" (dict "root" $ "more" .additionalLabels) | nindent 4 }}
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: grapevine
      app.kubernetes.io/instance: {{ $.Release.Name }}
      app.kubernetes.io/component: metrics
  endpoints:
    - port: metrics
      interval: {{ .interval }}
      # Keep the job's namespace label instead of the operator's.
      honorLabels: true
{{- end }}
{{- end }}
