{{- $receiver := include "tidemill.webhookReceiver" . }}
{{- if $receiver }}
{{- $service := .Values.webhooks.service | default dict }}
# Webhooks have their own service, so that they can be exposed without the API.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "tidemill.name" . }}-webhooks
  labels: {{- include "tidemill.labels" . | nindent 4 }}
  {{- with include "tidemill.strings" $service.annotations }}
  annotations: {{- . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $service.type | default "ClusterIP" }}
  selector: {{- include (ternary "tidemill.selector" "tidemill.connectors.selector" (eq $receiver "brokers")) . | nindent 4 }}
  ports:
    - {name: webhooks, port: {{ $service.port | default 8086 }}, targetPort: webhooks}
{{- end }}
