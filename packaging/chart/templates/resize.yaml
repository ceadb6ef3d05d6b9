{{- $name := include "tidemill.name" . }}
{{- $size := include "tidemill.size" . | fromJson }}
{{- $shrinks := lt $size.pods $size.installedPods }}
{{- $changesFactor := ne $size.factor $size.appliedFactor }}
{{- if and $size.installedPods (or $shrinks $changesFactor (ne $size.pods $size.appliedPods)) }}
{{- if and (gt $size.pods 1.0) (not $size.hasPeerPort) }}
  {{- /* Kubernetes would restart that broker only after the new pods are ready, which they cannot become without it. */}}
  {{- fail "brokers and pods cannot be raised yet, because the single broker has no peer port; first upgrade with settings.accept-peers=true, and with settings.document-store if you use documents" }}
{{- end }}
{{- if include "tidemill.canResize" . }}
# Partitions leave a broker before its pod is removed, and move to a new one after it was created.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-resize
  labels: {{- include "tidemill.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: {{ ternary "pre-upgrade" "post-upgrade" $shrinks }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  # After an upgrade, the attempts must outlast the start of the new pods.
  backoffLimit: {{ ternary 1 8 $shrinks }}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: tidemill-resize
        app.kubernetes.io/instance: {{ .Release.Name }}
    spec:
      restartPolicy: Never
      {{- include "tidemill.jobPod" . | nindent 6 }}
      containers:
        - name: resize
          {{- include "tidemill.jobContainer" . | nindent 10 }}
          args:
            - cluster
            - change
            {{- $isPlain := empty (or .Values.tls.secret (get (.Values.settings | default dict) "tls-cert")) }}
            - --http-address={{ ternary "http" "https" $isPlain }}://{{ $name }}-0.{{ include "tidemill.podDomain" . }}:9600
            - --brokers={{ $size.pods }}
            {{- if $changesFactor }}
            - --replication-factor={{ $size.factor }}
            {{- end }}
          {{- with (.Values.resizeJob).env }}
          env: {{- toYaml . | nindent 12 }}
          {{- end }}
          {{- with (.Values.resizeJob).envFrom }}
          envFrom: {{- toYaml . | nindent 12 }}
          {{- end }}
          {{- with .Values.tls.secret }}
          volumeMounts:
            - {name: tls, mountPath: /etc/tidemill/tls}
      volumes:
        - name: tls
          secret: {secretName: {{ . }}, optional: true, items: [{key: ca.crt, path: ca.crt}]}
          {{- end }}
{{- else if or $changesFactor (not .Values.pods) }}
  {{- fail "brokers and replicationFactor cannot be changed without an administrator's credentials in resizeJob.env or resizeJob.envFrom" }}
{{- end }}
{{- end }}
---
# Written after the job has succeeded, so that the next upgrade repeats a change that has failed.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-size
  labels: {{- include "tidemill.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-weight: "1"
data: {pods: "{{ $size.pods }}", replicationFactor: "{{ $size.factor }}"}
{{- /* A rollback runs no job, so it would remove the pods of members. Its hook fails if it meets one of these objects. */}}
{{- range $count := untilStep 1 (add1 $size.pods | int) 1 }}
{{- $isHook := eq $count (int $size.pods) }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-has-more-brokers-than-{{ $count }}
  labels: {{- include "tidemill.selector" $ | nindent 4 }}
  {{- if $isHook }}
  annotations:
    helm.sh/hook: pre-rollback
    helm.sh/hook-delete-policy: hook-succeeded
  {{- end }}
immutable: true
data: {purpose: {{ ternary "checks" "prevents" $isHook }} a rollback that would remove brokers}
{{- end }}
