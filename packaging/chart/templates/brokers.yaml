{{- $name := include "tidemill.name" . }}
{{- $host := printf "$(POD_NAME).%s" (include "tidemill.podDomain" .) }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "tidemill.labels" . | nindent 4 }}
  annotations: {tidemill/record: {{ $name }}-cluster}
spec:
  serviceName: {{ $name }}-brokers
  replicas: {{ .Values.pods | default .Values.brokers }}
  # A broker is not ready until a quorum is running, so starting the pods in order would deadlock.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "tidemill.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "tidemill.labels" . | nindent 8 }}
        {{- with include "tidemill.strings" .Values.podLabels }}
        {{- . | nindent 8 }}
        {{- end }}
      annotations:
        checksum/settings: {{ include (print $.Template.BasePath "/settings.yaml") . | sha256sum }}
        {{- with include "tidemill.strings" .Values.podAnnotations }}
        {{- . | nindent 8 }}
        {{- end }}
    spec:
      # Covers the broker's wait for other replicas, and the shutdown itself.
      terminationGracePeriodSeconds: {{ add (int .Values.upgradePatienceSeconds) 90 }}
      {{- with include "tidemill.serviceAccount" . }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      securityContext: {{- include "tidemill.podSecurityContext" . | nindent 8 }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "tidemill.selector" . | nindent 20 }}
      {{- with .Values.zoneLabel }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: {{ quote . }}
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "tidemill.selector" $ | nindent 14 }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with and (include "tidemill.restores" .) (include "tidemill.restoreContainer" . | trim) }}
      initContainers: {{- . | nindent 8 }}
      {{- end }}
      containers:
        - name: tidemill
          {{- include "tidemill.image" . | nindent 10 }}
          args:
            - start
            - --config=/etc/tidemill/tidemill.toml
            - --node-id=$(POD_INDEX)
            - --peer-addr=[::]:26502
            - --metrics-addr=[::]:9601
            - --advertised-peer-addr=$(POD_NAME).{{ $name }}-brokers:26502
            - --advertised-grpc-addr={{ $host }}:26500
            - --contact-points={{ include "tidemill.contactPoints" . }}
          {{- include "tidemill.brokerEnvironment" . | nindent 10 }}
          ports:
            - {name: grpc, containerPort: 26500}
            - {name: http, containerPort: 9600}
            - {name: rest, containerPort: 8080}
            - {name: peer, containerPort: 26502}
            - {name: metrics, containerPort: 9601}
            {{- if eq (include "tidemill.webhookReceiver" .) "brokers" }}
            - {name: webhooks, containerPort: 8086}
            {{- end }}
          # The broker responds only after it has replayed its log, which can take a long time.
          startupProbe:
            httpGet: {path: /health, port: metrics}
            periodSeconds: 2
            failureThreshold: 1800
          readinessProbe:
            httpGet: {path: /health/ready, port: metrics}
            periodSeconds: 2
          livenessProbe:
            httpGet: {path: /health, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
            # A broker that does not respond cannot decide when to stop.
            terminationGracePeriodSeconds: 30
      volumes:
        - name: settings
          configMap: {name: {{ $name }}}
        {{- range $volume, $secret := include "tidemill.secrets" . | fromJson }}
        - name: {{ $volume }}
          secret: {secretName: {{ $secret }}}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.volume.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.volume.size }}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{- include "tidemill.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "tidemill.selector" . | nindent 6 }}
