{{- $name := include "tidemill.name" . }}
{{- $size := include "tidemill.size" . | fromJson }}
{{- /* The marker of a size exists while the cluster may have another size. It also says whether the factor may differ. */}}
{{- $marker := printf "%s-not-%v-brokers-with-%v-replicas" $name $size.pods $size.factor }}
{{- $installedMarker := printf "%s-not-%v-brokers-with-%v-replicas" $name $size.installedPods $size.installedFactor }}
{{- $shrinks := lt $size.pods $size.installedPods }}
{{- $changes := ne $marker $installedMarker }}
{{- $changesFactor := ne $size.factor $size.installedFactor }}
{{- range list $marker $installedMarker }}
  {{- with and $size.installedPods $size.hasPeerPort $.Release.IsUpgrade (lookup "v1" "ConfigMap" $.Release.Namespace .) }}
    {{- $changes = true }}
    {{- $changesFactor = or $changesFactor (eq .data.changesFactor "true") }}
  {{- end }}
{{- end }}
# Outlives the release, as its volumes do.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-cluster
  labels: {{- include "tidemill.labels" . | nindent 4 }}
  annotations: {helm.sh/resource-policy: keep}
data: {{- include "tidemill.strings" (pick $size "initialBrokers" "initialFactor" "partitions" "pods" "factor" "joins" "restored") | nindent 2 }}
{{- /* The first hook removes the marker of this size. A rollback cannot resize the cluster, so the second one fails if it meets it. */}}
{{- range $events, $policy := dict "pre-install,post-upgrade" "before-hook-creation,hook-succeeded" "pre-rollback" "hook-succeeded" }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $marker }}
  annotations: {helm.sh/hook: "{{ $events }}", helm.sh/hook-delete-policy: "{{ $policy }}", helm.sh/hook-weight: "1"}
data: {changesFactor: unknown}
{{- end }}
{{- if and $size.installedPods $changes }}
{{- if .Release.IsInstall }}
  {{- fail (printf "the existing volumes belong to a cluster with brokers=%v and replicationFactor=%v; install it with these values, or delete the volumes" $size.installedPods $size.installedFactor) }}
{{- end }}
{{- range list $marker $installedMarker | uniq }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ . }}
  annotations: {helm.sh/hook: pre-upgrade, helm.sh/hook-weight: "-1"}
immutable: true
data: {changesFactor: "{{ $changesFactor }}"}
{{- end }}
{{- if and (gt $size.pods 1.0) (not $size.hasPeerPort) }}
  {{- /* Kubernetes would restart that broker only after the new pods are ready, which they cannot become without it. */}}
  {{- fail "brokers and pods cannot be raised yet, because the single broker has no peer port; first upgrade with settings.accept-peers=true, and with settings.document-store if you use documents" }}
{{- end }}
{{- if include "tidemill.canResize" . }}
---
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
