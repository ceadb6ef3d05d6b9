{{- if (.Values.serviceAccount).create }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "tidemill.serviceAccount" . | quote }}
  labels: {{- include "tidemill.labels" . | nindent 4 }}
  {{- with include "tidemill.strings" .Values.serviceAccount.annotations }}
  annotations: {{- . | nindent 4 }}
  {{- end }}
# Brokers do not use the Kubernetes API.
automountServiceAccountToken: false
{{- end }}
