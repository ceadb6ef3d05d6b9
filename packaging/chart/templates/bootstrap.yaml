{{- /* Not a hook: `helm install --wait` runs those only after the brokers are ready. An upgrade removes the job. */ -}}
{{- if and .Release.IsInstall (gt (int .Values.brokers) 1) (not (get (.Values.settings | default dict) "join")) }}
{{- $name := include "tidemill.name" . }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-bootstrap
  labels: {{- include "tidemill.labels" . | nindent 4 }}
spec:
  template:
    metadata:
      labels:
        app.kubernetes.io/name: tidemill-bootstrap
        app.kubernetes.io/instance: {{ .Release.Name }}
    spec:
      restartPolicy: OnFailure
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext: {{- include "tidemill.podSecurityContext" . | nindent 8 }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: bootstrap
          {{- include "tidemill.image" . | nindent 10 }}
          args:
            - cluster
            - bootstrap
            - --wait=3600
            - --contact-points={{ range $index := until (int .Values.brokers) }}{{ if $index }},{{ end }}{{ $name }}-{{ $index }}.{{ $name }}-brokers:26502{{ end }}
            {{- if include "tidemill.peerTlsSecret" . }}
            - --peer-tls-cert=/etc/tidemill/peer-tls/tls.crt
            - --peer-tls-key=/etc/tidemill/peer-tls/tls.key
            - --peer-tls-ca=/etc/tidemill/peer-tls/ca.crt
            {{- end }}
          securityContext: {{- include "tidemill.containerSecurityContext" . | nindent 12 }}
          resources:
            requests: {cpu: 10m, memory: 32Mi}
            limits: {memory: 128Mi}
          {{- with include "tidemill.peerTlsSecret" . }}
          volumeMounts:
            - {name: peer-tls, mountPath: /etc/tidemill/peer-tls}
      volumes:
        - name: peer-tls
          secret: {secretName: {{ . }}}
          {{- end }}
{{- end }}
