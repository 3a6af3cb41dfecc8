apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "grapevine.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "grapevine.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  selector:
    matchLabels:
      {{- include "grapevine.selectorLabels" . | nindent 6 }}
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  template:
    metadata:
      labels:
        {{- $labels := merge (dict) .Values.podLabels .Values.commonLabels (include "grapevine.noMeshLabels" . | fromYaml) }}
        {{- include "grapevine.labels" (dict "root" $ "more" $labels) | nindent 8 }}
        app.kubernetes.io/component: operator
      annotations:
        kubectl.kubernetes.io/default-container: operator
        {{- merge (dict) .Values.podAnnotations (include "grapevine.noMeshAnnotations" . | fromYaml) | toYaml | nindent 8 }}
    spec:
      serviceAccountName: {{ include "grapevine.serviceAccountName" . }}
      automountServiceAccountToken: true
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      # The operator takes up to 30 s to shut down.
      terminationGracePeriodSeconds: 40
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      nodeSelector:
        {{- include "grapevine.nodeSelector" . | nindent 8 }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      affinity:
        {{- if .Values.affinity }}
        {{- toYaml .Values.affinity | nindent 8 }}
        {{- else }}
        nodeAffinity:
          {{- include "grapevine.nodeAffinity" . | nindent 10 }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    {{- include "grapevine.selectorLabels" . | nindent 20 }}
        {{- end }}
      securityContext:
        {{- include "grapevine.podSecurityContext" . | nindent 8 }}
      containers:
        - name: operator
          image: {{ include "grapevine.image" (dict "image" .Values.image "root" $) | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - operator
            {{- range .Values.watchNamespaces }}
            - --namespace={{ . }}
            {{- end }}
            - --topology-address={{ include "grapevine.topologyAddress" . }}
            - --worker-image={{ include "grapevine.image" (dict "image" .Values.workerImage "root" $) }}
            - --threads={{ .Values.threads }}
            - --log-format={{ .Values.logFormat }}
            {{- if not .Values.page.enabled }}
            - --page=false
            {{- else if .Values.page.allowFrom }}
            - --page-address=0.0.0.0:8082
            {{- end }}
            {{- if not (include "grapevine.metricsAreOpen" .) }}
            - --metrics=127.0.0.1:8080
            {{- end }}
          env:
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
          ports:
            - {name: topology, containerPort: 7070}
            - {name: metrics, containerPort: 8080}
            - {name: health, containerPort: 8081}
            - {name: page, containerPort: 8082}
          # Allow 30 s for startup; after that, three failed probes restart the container.
          startupProbe:
            httpGet: {path: /healthz, port: health}
            periodSeconds: 1
            failureThreshold: 30
          livenessProbe:
            httpGet: {path: /healthz, port: health}
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: health}
            periodSeconds: 2
            timeoutSeconds: 2
          securityContext:
            {{- include "grapevine.securityContext" . | nindent 12 }}
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
