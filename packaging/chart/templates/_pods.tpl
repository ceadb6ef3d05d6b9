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
