{{- /* Not a hook: `helm install --wait` runs those only after the brokers are ready. A later upgrade removes the job. */ -}}
{{- if include "tidemill.bootstrapJob" . }}
{{- $secret := get (include "tidemill.secrets" . | fromJson) "peer-tls" }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "tidemill.bootstrapJob" . }}
  labels: {{- include "tidemill.labels" . | nindent 4 }}
spec:
  template:
    metadata:
      labels:
        app.kubernetes.io/name: tidemill-bootstrap
        app.kubernetes.io/instance: {{ quote .Release.Name }}
    spec:
      restartPolicy: OnFailure
      {{- include "tidemill.jobPod" . | nindent 6 }}
      containers:
        - name: bootstrap
          {{- include "tidemill.jobContainer" . | nindent 10 }}
          args:
            - cluster
            - bootstrap
            - --wait=3600
            - --contact-points={{ include "tidemill.contactPoints" . }}
            {{- if $secret }}
            - --peer-tls-cert=/etc/tidemill/peer-tls/tls.crt
            - --peer-tls-key=/etc/tidemill/peer-tls/tls.key
            - --peer-tls-ca=/etc/tidemill/peer-tls/ca.crt
            {{- end }}
          {{- with $secret }}
          volumeMounts:
            - {name: peer-tls, mountPath: /etc/tidemill/peer-tls}
      volumes:
        - name: peer-tls
          secret: {secretName: {{ . }}}
          {{- end }}
{{- end }}
