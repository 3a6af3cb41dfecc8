{{- /* The web UI's Service. Only the leader has the state of the jobs. Without page.allowFrom, it only tells
       `kubectl port-forward` which pod that is. */}}
{{- if .Values.page.enabled }}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "grapevine.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "grapevine.labels" . | nindent 4 }}
    app.kubernetes.io/component: page
spec:
  selector:
    {{- include "grapevine.selectorLabels" . | nindent 4 }}
    grapevine.dev/leader: "true"
  ports:
    - {name: page, port: 8080, targetPort: page, appProtocol: http}
{{- end }}
