{{- /* One object per port, because controllers take the protocol and the limits from the object's annotations. */ -}}
{{- $name := include "tidemill.name" . }}
{{- range $kind, $ingress := .Values.ingress }}
{{- if and (kindIs "map" $ingress) $ingress }}
{{- if $ingress.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ $name }}-{{ $kind }}
  labels: {{- include "tidemill.labels" $ | nindent 4 }}
  {{- $annotations := deepCopy ($ingress.annotations | default dict) }}
  {{- if and (ne $kind "webhooks") (eq (include "tidemill.scheme" $) "https") }}
  {{- $annotations = merge $annotations (dict "nginx.ingress.kubernetes.io/backend-protocol" (ternary "GRPCS" "HTTPS" (eq $kind "grpc"))) }}
  {{- end }}
  {{- with include "tidemill.strings" $annotations }}
  annotations: {{- . | nindent 4 }}
  {{- end }}
spec:
  {{- with $ingress.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  {{- with $ingress.tlsSecret }}
  tls:
    - {hosts: [{{ quote $ingress.host }}], secretName: {{ quote . }}}
  {{- end }}
  rules:
    - host: {{ quote $ingress.host }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service:
                name: {{ $name }}{{ if eq $kind "webhooks" }}-webhooks{{ end }}
                port: {name: {{ $kind }}}
{{- end }}
{{- end }}
{{- end }}
