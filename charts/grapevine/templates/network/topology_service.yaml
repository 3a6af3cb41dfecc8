{{- /* The coordinator's Service. Only the leader serves workers and has the label. */}}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "grapevine.fullname" . }}-topology
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "grapevine.labels" . | nindent 4 }}
spec:
  selector:
    {{- include "grapevine.selectorLabels" . | nindent 4 }}
    grapevine.dev/leader: "true"
  ports:
    - {name: topology, port: 7070, targetPort: topology, appProtocol: https}
