{{- /* Parts that the pods of the brokers and of the connectors have in common. */ -}}

{{- define "tidemill.image" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{- end }}

{{- /* Most runtimes' default seccomp profiles block io_uring, in which case the broker falls back to portable I/O. */ -}}
{{- define "tidemill.podSecurityContext" -}}
{{- $context := dict "runAsNonRoot" true "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- if not .Values.platformAssignsUser }}
{{- $context = merge $context (dict "runAsUser" 10001 "runAsGroup" 10001 "fsGroup" 10001) }}
{{- end }}
{{- range $name, $value := .Values.podSecurityContext }}
{{- $_ := set $context $name $value }}
{{- end }}
{{- toYaml $context }}
{{- end }}

{{- define "tidemill.containerSecurityContext" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities: {drop: [ALL]}
{{- end }}

{{- /* A scalar as text. toString would write 1000000 as 1e+06. */ -}}
{{- define "tidemill.text" -}}
{{- if kindIs "string" . }}{{ . }}{{ else }}{{ toJson . }}{{ end }}
{{- end }}

{{- /* Labels or annotations. Kubernetes accepts only strings, but `--set` turns "true" into a boolean. */ -}}
{{- define "tidemill.strings" -}}
{{- $strings := dict }}
{{- range $name, $value := . }}
{{- if not (kindIs "invalid" $value) }}
{{- $_ := set $strings $name (include "tidemill.text" $value) }}
{{- end }}
{{- end }}
{{- if $strings }}{{ toYaml $strings }}{{ end }}
{{- end }}

{{- /* Arguments: the `values` of one kind of pod, their `prefix` in messages, and the chart's own `volumes` by name. */ -}}
{{- define "tidemill.validatePod" -}}
{{- range list "app.kubernetes.io/name" "app.kubernetes.io/instance" "app.kubernetes.io/version" "app.kubernetes.io/managed-by" "helm.sh/chart" }}
  {{- if hasKey ($.values.podLabels | default dict) . }}
    {{- fail (printf "%spodLabels cannot contain %s, because the chart sets that label" $.prefix .) }}
  {{- end }}
{{- end }}
{{- if hasKey (.values.podAnnotations | default dict) "checksum/settings" }}
  {{- fail (printf "%spodAnnotations cannot contain checksum/settings, because the chart reserves that annotation" .prefix) }}
{{- end }}
{{- range .values.envFrom }}
  {{- if and (eq (.prefix | toString) "SECRET_") (not (hasKey ($.values.settings | default dict) "secrets-env-prefix")) }}
    {{- fail (printf "%senvFrom has the prefix SECRET_, which processes do not read; change it to TIDEMILL_SECRET_, or set %ssettings.secrets-env-prefix=SECRET_" $.prefix $.prefix) }}
  {{- end }}
{{- end }}
{{- $volumes := .volumes }}
{{- range .values.extraVolumes }}
  {{- $volumes = append $volumes .name }}
{{- end }}
{{- range .values.extraVolumeMounts }}
  {{- if not (has .name $volumes) }}
    {{- fail (printf "%sextraVolumeMounts refers to the volume `%v`, which is not in %sextraVolumes" $.prefix .name $.prefix) }}
  {{- end }}
{{- end }}
{{- end }}

{{- /* The fields that the pods of the chart's jobs have in common. */ -}}
{{- define "tidemill.jobPod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: {{- include "tidemill.podSecurityContext" . | nindent 2 }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- define "tidemill.jobContainer" -}}
{{ include "tidemill.image" . }}
workingDir: /
securityContext: {{- include "tidemill.containerSecurityContext" . | nindent 2 }}
resources:
  requests: {cpu: 10m, memory: 32Mi}
  limits: {memory: 128Mi}
{{- end }}

{{- /* The variables and volumes that a broker shares with the container that restores its data. */ -}}
{{- define "tidemill.brokerEnvironment" -}}
env:
  - name: POD_NAME
    valueFrom: {fieldRef: {fieldPath: metadata.name}}
  - name: POD_INDEX
    valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
  # For `kubectl exec POD -- tidemill ...`.
  {{- $host := printf "$(POD_NAME).%s" (include "tidemill.podDomain" .) }}
  {{- $scheme := include "tidemill.scheme" . }}
  - {name: TIDEMILL_ADDRESS, value: "{{ $scheme }}://{{ $host }}:26500"}
  {{- if eq $scheme "https" }}
  - {name: TIDEMILL_HTTP_ADDRESS, value: "https://{{ $host }}:9600"}
  {{- end }}
  {{- $own := dict "TIDEMILL_STOP_PATIENCE_SECONDS" (int .Values.upgradePatienceSeconds) }}
  {{- if (include "tidemill.generatedSecrets" . | fromJson).tls }}{{ $_ := set $own "TIDEMILL_CA" "/etc/tidemill/tls/ca.crt" }}{{ end }}
  {{- if eq (get (.Values.settings | default dict) "tls" | toString) "false" }}{{ $_ := set $own "TIDEMILL_TLS" "false" }}{{ end }}
  {{- if not (include "tidemill.hasPeerTls" .) }}{{ $_ := set $own "TIDEMILL_PEER_TLS" "false" }}{{ end }}
  {{- range $kind, $port := dict "GRPC" 26500 "HTTP" 9600 "REST" 8080 }}
  {{- $_ := set $own (printf "TIDEMILL_%s_ADDR" $kind) (printf "[::]:%d" $port) }}
  {{- end }}
  {{- range .Values.env }}{{ $_ := unset $own .name }}{{ end }}
  {{- range $name, $value := $own }}
  - {name: {{ $name }}, value: "{{ $value }}"}
  {{- end }}
  {{- with .Values.env }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- with .Values.envFrom }}
envFrom: {{- toYaml . | nindent 2 }}
{{- end }}
securityContext: {{- include "tidemill.containerSecurityContext" . | nindent 2 }}
resources: {{- toYaml .Values.resources | nindent 2 }}
volumeMounts:
  - {name: data, mountPath: /var/lib/tidemill}
  - {name: settings, mountPath: /etc/tidemill/tidemill.toml, subPath: tidemill.toml}
  {{- range $volume, $_ := include "tidemill.secrets" . | fromJson }}
  - {name: {{ $volume }}, mountPath: /etc/tidemill/{{ $volume }}}
  {{- end }}
  {{- with .Values.extraVolumeMounts }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}
