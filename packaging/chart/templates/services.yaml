# The service for clients. Any ready broker can handle any request.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "tidemill.name" . }}
  labels: {{- include "tidemill.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  sessionAffinity: {{ .Values.service.sessionAffinity | default "None" }}
  selector: {{- include "tidemill.selector" . | nindent 4 }}
  ports:
    - {name: grpc, port: 26500, targetPort: grpc}
    - {name: http, port: 9600, targetPort: http}
    - {name: rest, port: 8080, targetPort: rest}
---
# The headless service for traffic between brokers. It gives each pod a DNS name, even before the pod is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "tidemill.name" . }}-brokers
  labels: {{- include "tidemill.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "tidemill.selector" . | nindent 4 }}
  ports:
    - {name: peer, port: 26502, targetPort: peer}
    - {name: metrics, port: 9601, targetPort: metrics}
