{{- $name := include "tidemill.name" . }}
{{- $size := include "tidemill.size" . | fromJson }}
{{- $shrinks := lt $size.pods $size.installedPods }}
{{- $differs := and $size.installedPods (or (ne $size.pods $size.installedPods) (ne $size.factor $size.installedFactor)) }}
{{- $pending := dict }}
{{- if and $size.installedPods $size.hasPeerPort }}
  {{- $pending = dig "data" dict (lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-pending" $name)) }}
{{- end }}
{{- $changesFactor := or (ne $size.factor $size.installedFactor) (eq (get $pending "changesFactor") "true") }}
{{- /* The factor before all unfinished changes. Going back to it is not a request to lower any topic. */}}
{{- $formerFactor := get $pending "formerFactor" | default $size.installedFactor | int }}
{{- /* A restored cluster can have fewer pods than its initial factor. */}}
{{- $appliesToAll := or $changesFactor (and (gt $size.installedPods 0.0) (lt $size.installedPods $size.factor)) }}
{{- $runsJob := and (or $differs $pending) (include "tidemill.canResize" .) }}
{{- $bootstrapJob := include "tidemill.bootstrapJob" . }}
{{- $history := include "tidemill.history" . | fromJson }}
# Outlives the release, as its volumes do.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-cluster
  labels: {{- include "tidemill.labels" . | nindent 4 }}
  annotations: {helm.sh/resource-policy: keep}
data: {{- include "tidemill.strings" (pick $size "initialBrokers" "initialFactor" "partitions" "pods" "factor" "joins" "restored") | nindent 2 }}
  bootstrapJob: {{ quote $bootstrapJob }}
  checkedRevisions: {{ quote $history.checked }}

{{- /* NAME-pending exists while the cluster may differ from the values, so that the next upgrade runs the job. */}}
{{- $isNew := not $size.installedPods }}
{{- if or $runsJob (and $isNew $size.restored) }}
{{- include "tidemill.marker" (dict "name" (printf "%s-pending" $name) "at" "pre-install,pre-upgrade" "data" (dict "changesFactor" $appliesToAll "formerFactor" $formerFactor)) }}
{{- end }}
{{- if or $runsJob (and $isNew (not $size.restored)) }}
{{- include "tidemill.removal" (dict "name" (printf "%s-pending" $name) "at" (ternary "pre-install" "post-install,post-upgrade" $isNew)) }}
{{- end }}

{{- /* A rollback cannot resize the cluster, so it fails at the marker of its size. The size of the StatefulSet never has one. */}}
{{- $marker := printf "%s-not-%v-brokers-with-%v-replicas" $name $size.pods $size.factor }}
{{- include "tidemill.removal" (dict "name" $marker "at" (ternary "post-upgrade" "pre-install,pre-upgrade" $shrinks)) }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $marker }}
  annotations: {helm.sh/hook: pre-rollback, helm.sh/hook-delete-policy: hook-succeeded}
data: {state: checked}
{{- if $differs }}
{{- if .Release.IsInstall }}
  {{- fail (printf "the existing volumes belong to a release with brokers=%v and replicationFactor=%v; install it with these values, or delete the volumes" $size.installedPods $size.installedFactor) }}
{{- end }}
{{- if include "tidemill.awaitsBootstrap" . }}
  {{- fail (printf "the cluster has not been created yet, so brokers must stay %v and replicationFactor %v; or uninstall the release and delete its volumes" $size.installedPods $size.installedFactor) }}
{{- end }}
{{- $former := printf "%s-not-%v-brokers-with-%v-replicas" $name $size.installedPods $size.installedFactor }}
{{- range $it, $at := ternary (dict $marker "pre-upgrade" $former "post-upgrade") (dict $former "pre-upgrade") $shrinks }}
{{- include "tidemill.marker" (dict "name" $it "at" $at "data" (dict "state" "left")) }}
{{- end }}
{{- if and (gt $size.pods 1.0) (not $size.hasPeerPort) }}
  {{- /* Kubernetes would restart that broker only after the new pods are ready, which they cannot become without it. */}}
  {{- fail "brokers and pods cannot be raised yet, because the single broker has no peer port; first upgrade with settings.accept-peers=true, and with settings.document-store if you use documents" }}
{{- end }}
{{- if and (not $runsJob) (or $changesFactor (not .Values.pods)) }}
  {{- fail "brokers and replicationFactor cannot be changed without an administrator's credentials in resizeJob.env or resizeJob.envFrom" }}
{{- end }}
{{- with $history.remedy }}
  {{- fail (printf "the cluster cannot be resized while the release may have revisions from a chart before 0.5, because a rollback to one would remove brokers that have data; %s" .) }}
{{- end }}
{{- end }}
{{- if $runsJob }}
{{- $generated := include "tidemill.generatedSecrets" . | fromJson }}
---
# Partitions leave a broker before its pod is removed, and move to a new one after it was created.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-resize
  labels: {{- include "tidemill.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: {{ ternary "pre-upgrade" "post-install,post-upgrade" $shrinks }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  # After an upgrade, the attempts must outlast the start of the new pods.
  backoffLimit: {{ ternary 1 8 $shrinks }}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: tidemill-resize
        app.kubernetes.io/instance: {{ quote .Release.Name }}
    spec:
      restartPolicy: Never
      {{- include "tidemill.jobPod" . | nindent 6 }}
      containers:
        - name: resize
          {{- include "tidemill.jobContainer" . | nindent 10 }}
          args:
            - cluster
            - change
            - --http-address={{ include "tidemill.scheme" . }}://{{ $name }}-0.{{ include "tidemill.podDomain" . }}:9600
            {{- if $generated.tls }}
            - --ca=/etc/tidemill/tls/ca.crt
            {{- end }}
            - --brokers={{ $size.pods }}
            {{- if lt (int $size.factor) $formerFactor }}
            - --replication-factor={{ $size.factor }}
            {{- else }}
            - --min-replication-factor={{ min $size.factor $size.pods }}
            {{- if not $appliesToAll }}
            - --topic=default
            {{- end }}
            {{- end }}
          {{- with (.Values.resizeJob).env }}
          env: {{- toYaml . | nindent 12 }}
          {{- end }}
          {{- $sources := (.Values.resizeJob).envFrom | default list }}
          {{- if $generated.users }}{{ $sources = prepend $sources (dict "secretRef" (dict "name" (printf "%s-admin" $name))) }}{{ end }}
          {{- with $sources }}
          envFrom: {{- toYaml . | nindent 12 }}
          {{- end }}
          {{- with .Values.tls.secret | default $generated.tls }}
          volumeMounts:
            - {name: tls, mountPath: /etc/tidemill/tls}
      volumes:
        - name: tls
          secret: {secretName: {{ . }}, optional: true, items: [{key: ca.crt, path: ca.crt}]}
          {{- end }}
{{- end }}
