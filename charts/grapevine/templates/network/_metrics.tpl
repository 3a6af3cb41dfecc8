{{/* "true" if the values name a reader of metrics. Otherwise operators and workers serve them only inside their pods,
     which also holds where no NetworkPolicy is enforced. */}}
{{- define "grapevine.metricsAreOpen" -}}
{{- $monitors := .Values.monitoring -}}
{{- if or .Values.networkPolicy.metricsFrom $monitors.serviceMonitor.enabled $monitors.podMonitor.enabled -}}
true
{{- end -}}
{{- end -}}
