{{- define "tidemill.name" -}}
{{- if contains "tidemill" .Release.Name }}{{ .Release.Name }}{{ else }}{{ .Release.Name }}-tidemill{{ end }}
{{- end }}

{{- /* The DNS domain of the pods. TLS clients accept a wildcard only if at least two labels follow it. */ -}}
{{- define "tidemill.podDomain" -}}
{{ include "tidemill.name" . }}-brokers.{{ .Release.Namespace }}.svc
{{- end }}

{{- define "tidemill.serviceAccount" -}}
{{- /* The value is absent after `helm upgrade --reuse-values` from an older chart. */ -}}
{{- with .Values.serviceAccount }}
{{- if .name }}{{ .name }}{{ else if .create }}{{ include "tidemill.name" $ }}{{ end }}
{{- end }}
{{- end }}

{{- define "tidemill.selector" -}}
app.kubernetes.io/name: tidemill
app.kubernetes.io/instance: {{ quote .Release.Name }}
{{- end }}

{{- define "tidemill.labels" -}}
{{ include "tidemill.selector" . }}
{{ include "tidemill.releaseLabels" . }}
{{- end }}

{{- define "tidemill.releaseLabels" -}}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end }}

{{- /* The name differs from the brokers', so that their services and disruption budget do not select these pods. */ -}}
{{- define "tidemill.connectors.selector" -}}
app.kubernetes.io/name: tidemill-connectors
app.kubernetes.io/instance: {{ quote .Release.Name }}
{{- end }}

{{- define "tidemill.connectors.labels" -}}
{{ include "tidemill.connectors.selector" . }}
{{ include "tidemill.releaseLabels" . }}
{{- end }}

{{- define "tidemill.connectors.serviceAccount" -}}
{{- with .Values.connectors.serviceAccount }}
{{- if .name }}{{ .name }}{{ else if .create }}{{ include "tidemill.name" $ }}-connectors{{ end }}
{{- end }}
{{- end }}

{{- /* Which pods receive webhooks: "brokers", "connectors" or none. */ -}}
{{- define "tidemill.webhookReceiver" -}}
{{- if (.Values.webhooks).enabled }}{{ if (.Values.connectors).enabled }}connectors{{ else }}brokers{{ end }}{{ end }}
{{- end }}

{{- /* Signatures can cover the URL, whose scheme the connector cannot see behind an Ingress. */ -}}
{{- define "tidemill.webhookUrl" -}}
{{- with (.Values.ingress).webhooks }}{{ if and .enabled .tlsSecret }}https://{{ .host }}{{ end }}{{ end }}
{{- end }}
