{{- if (.Values.connectors).enabled }}
{{- $name := printf "%s-connectors" (include "tidemill.name" .) }}
{{- $values := .Values.connectors }}
{{- $brokerSettings := .Values.settings | default dict }}
{{- $hasWebhooks := include "tidemill.webhookReceiver" . }}
{{- $generated := include "tidemill.generatedSecrets" . | fromJson }}
{{- $sources := $values.envFrom | default list }}
{{- $volumes := $values.extraVolumes | default list }}
{{- $mounts := $values.extraVolumeMounts | default list }}
{{- if $generated.users }}{{ $sources = prepend $sources (dict "secretRef" (dict "name" $name)) }}{{ end }}

{{- /* `tidemill connectors` reads no configuration file, so its settings are flags. */}}
{{- $flags := dict "metrics-addr" "[::]:9601" "connectors" (ternary (list "rest") list (not (empty $values.rest))) }}
{{- if $hasWebhooks }}
{{- $_ := set $flags "connectors" (append $flags.connectors "webhook") }}
{{- $_ := set $flags "webhook-addr" "[::]:8086" }}
{{- with include "tidemill.webhookUrl" . }}{{ $_ := set $flags "webhook-url" . }}{{ end }}
{{- end }}
{{- with get $brokerSettings "time-zone" }}{{ $_ := set $flags "time-zone" . }}{{ end }}
{{- /* Unlike --address, --http-address lets the process start before the brokers. */}}
{{- $_ := set $flags "http-address" (printf "%s://%s:9600" (include "tidemill.scheme" .) (include "tidemill.name" .)) }}
{{- with $generated.tls }}
{{- $_ := set $flags "ca" "/etc/tidemill/broker-ca/ca.crt" }}
{{- $volumes = append $volumes (dict "name" "broker-ca" "secret" (dict "secretName" . "items" (list (dict "key" "ca.crt" "path" "ca.crt")))) }}
{{- $mounts = append $mounts (dict "name" "broker-ca" "mountPath" "/etc/tidemill/broker-ca") }}
{{- end }}
{{- range $flag, $value := $values.settings }}
{{- if not (kindIs "invalid" $value) }}{{ $_ := set $flags $flag $value }}{{ end }}
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels: {{- include "tidemill.connectors.labels" . | nindent 4 }}
spec:
  replicas: {{ int $values.replicas }}
  selector:
    matchLabels: {{- include "tidemill.connectors.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "tidemill.connectors.labels" . | nindent 8 }}
        {{- with include "tidemill.strings" $values.podLabels }}
        {{- . | nindent 8 }}
        {{- end }}
      {{- with include "tidemill.strings" $values.podAnnotations }}
      annotations: {{- . | nindent 8 }}
      {{- end }}
    spec:
      {{- with include "tidemill.connectors.serviceAccount" . }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      automountServiceAccountToken: false
      enableServiceLinks: false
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
                  matchLabels: {{- include "tidemill.connectors.selector" . | nindent 20 }}
      {{- with $values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with $values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: connectors
          {{- include "tidemill.image" . | nindent 10 }}
          # Only the image's own user can enter its default directory.
          workingDir: /
          args:
            - connectors
            {{- range $flag, $value := $flags }}
            {{- $words := list }}
            {{- range ternary $value (list $value) (kindIs "slice" $value) }}
            {{- $words = append $words (include "tidemill.text" .) }}
            {{- end }}
            {{- /* Kubernetes expands $(NAME) in arguments, and reads $$ as $. */}}
            - {{ include "tidemill.toml.scalar" (printf "--%s=%s" $flag (join "," $words) | replace "$" "$$") }}
            {{- end }}
          {{- with $values.env }}
          env: {{- toYaml . | nindent 12 }}
          {{- end }}
          {{- with $sources }}
          envFrom: {{- toYaml . | nindent 12 }}
          {{- end }}
          ports:
            - {name: metrics, containerPort: 9601}
            {{- if $hasWebhooks }}
            - {name: webhooks, containerPort: 8086}
            {{- end }}
          # The process listens only after its first attempt to reach a broker.
          startupProbe:
            httpGet: {path: /health, port: metrics}
            periodSeconds: 2
            failureThreshold: 60
          readinessProbe:
            httpGet: {path: /health/ready, port: metrics}
            periodSeconds: 5
            timeoutSeconds: 5
          livenessProbe:
            httpGet: {path: /health, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          {{- if and $hasWebhooks (semverCompare ">=1.30.0-0" .Capabilities.KubeVersion.Version) }}
          # Webhooks keep arriving until the proxies have removed the pod from the service.
          lifecycle:
            preStop:
              sleep: {seconds: 5}
          {{- end }}
          securityContext: {{- include "tidemill.containerSecurityContext" . | nindent 12 }}
          resources: {{- toYaml ($values.resources | default dict) | nindent 12 }}
          {{- with $mounts }}
          volumeMounts: {{- toYaml . | nindent 12 }}
          {{- end }}
      {{- with $volumes }}
      volumes: {{- toYaml . | nindent 8 }}
      {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{- include "tidemill.connectors.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "tidemill.connectors.selector" . | nindent 6 }}
---
# The headless service through which Prometheus finds the pods.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "tidemill.connectors.labels" . | nindent 4 }}
spec:
  clusterIP: None
  selector: {{- include "tidemill.connectors.selector" . | nindent 4 }}
  ports:
    - {name: metrics, port: 9601, targetPort: metrics}
{{- if ($values.serviceAccount).create }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "tidemill.connectors.serviceAccount" . | quote }}
  labels: {{- include "tidemill.connectors.labels" . | nindent 4 }}
  {{- with include "tidemill.strings" $values.serviceAccount.annotations }}
  annotations: {{- . | nindent 4 }}
  {{- end }}
automountServiceAccountToken: false
{{- end }}
{{- if .Values.metrics.serviceMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  labels: {{- include "tidemill.connectors.labels" . | nindent 4 }}
    {{- with .Values.metrics.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: {{- include "tidemill.connectors.selector" . | nindent 6 }}
  endpoints:
    - {port: metrics, path: /metrics, interval: 15s}
{{- end }}
{{- end }}
