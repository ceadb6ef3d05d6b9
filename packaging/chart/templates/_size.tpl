{{- /*
The size of the cluster, as JSON. Without access to Kubernetes, as in `helm template`, the values describe the initial cluster.

  pods, factor                                 what the values ask for
  initialBrokers, initialFactor, partitions    how the cluster was created, which its brokers must keep in their settings
  installedPods, installedFactor               the size of the installed release, or of the one that has left its volumes
  joins                                        whether new pods join the cluster instead of creating it
  hasPeerPort                                  whether the installed brokers accept other brokers
  restored                                     what was restored at the installation
*/ -}}
{{- define "tidemill.size" -}}
{{- $name := include "tidemill.name" . }}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $record := include "tidemill.record" . | fromJson }}
{{- $exists := not (empty $set) }}
{{- range $index := until (int (ternary 0 $record.pods $exists)) }}
  {{- if lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (printf "data-%s-%d" $name $index) }}{{ $exists = true }}{{ end }}
{{- end }}
{{- $record = ternary $record dict $exists }}
{{- /* A release of the chart of 0.4 has no record. */}}
{{- $installed := "" }}
{{- if $set }}{{ $installed = dig "data" "tidemill.toml" "" (lookup "v1" "ConfigMap" .Release.Namespace $name) }}{{ end }}
{{- $size := dict "pods" (int (.Values.pods | default .Values.brokers)) "factor" (int .Values.replicationFactor) }}
{{- $values := dict "initialBrokers" .Values.brokers "initialFactor" .Values.replicationFactor "partitions" .Values.partitions }}
{{- range $key, $setting := dict "initialBrokers" "cluster-size" "initialFactor" "replication-factor" "partitions" "partitions" }}
  {{- $configured := regexFind (printf `(?m)^%s = \d+$` $setting) $installed | regexFind `\d+` }}
  {{- $_ := set $size $key (coalesce $configured (get $record $key) (get $values $key) | int) }}
{{- end }}
{{- $_ := set $size "installedPods" ($record.pods | default (dig "spec" "replicas" 0 $set) | int) }}
{{- $_ := set $size "installedFactor" ($record.factor | default $size.initialFactor | int) }}
{{- $hasJoined := or (eq (get $record "joins") "true") (regexMatch `(?m)^join = true$` $installed) }}
{{- $_ := set $size "joins" (or (not (empty .Values.pods)) (ne $size.pods $size.initialBrokers) $hasJoined) }}
{{- $_ := set $size "hasPeerPort" (or (gt $size.initialBrokers 1) $hasJoined (regexMatch `(?m)^accept-peers = true$` $installed)) }}
{{- $_ := set $size "restored" (ternary (get $record "restored") (include "tidemill.restores" .) $exists) }}
{{- toJson $size }}
{{- end }}

{{- /* The data of the ConfigMap NAME-cluster, as JSON. A rollback to a chart before 0.5 keeps it, but does not update it. */ -}}
{{- define "tidemill.record" -}}
{{- $name := include "tidemill.name" . }}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- if and $set (not (dig "metadata" "annotations" "tidemill/record" "" $set)) }}{}
{{- else }}{{ dig "data" dict (lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-cluster" $name)) | toJson }}
{{- end }}
{{- end }}

{{- /* The peer addresses of the initial brokers, or of up to three pods once the cluster has been resized. */ -}}
{{- define "tidemill.contactPoints" -}}
{{- $name := include "tidemill.name" . }}
{{- $size := include "tidemill.size" . | fromJson }}
{{- range $index := until (int (ternary (min $size.pods 3) $size.pods $size.joins)) }}
{{- if $index }},{{ end }}{{ $name }}-{{ $index }}.{{ $name }}-brokers:26502
{{- end }}
{{- end }}

{{- /* "true" if the job that resizes the cluster can sign in. The chart cannot see which variables envFrom provides. */ -}}
{{- define "tidemill.canResize" -}}
{{- $job := .Values.resizeJob | default dict }}
{{- $variables := dict }}
{{- range $job.env }}{{ $_ := set $variables .name true }}{{ end }}
{{- $credentials := pick $variables "TIDEMILL_PASSWORD" "TIDEMILL_TOKEN" "TIDEMILL_CLIENT_SECRET" }}
{{- if or $credentials $job.envFrom (include "tidemill.generatedSecrets" . | fromJson).users (has (include "tidemill.auth" .) (list "" "none")) }}true{{ end }}
{{- end }}

{{- /* A hook that leaves a ConfigMap behind. Arguments: its `name` and `data`, and the events `at` which it runs. */ -}}
{{- define "tidemill.marker" }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .name }}
  annotations: {helm.sh/hook: {{ quote .at }}, helm.sh/hook-weight: "-1"}
immutable: true
data: {{- include "tidemill.strings" .data | nindent 2 }}
{{- end }}

{{- /* A hook that removes such a ConfigMap, after the job of the same event has succeeded. */ -}}
{{- define "tidemill.removal" }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .name }}
  annotations: {helm.sh/hook: {{ quote .at }}, helm.sh/hook-delete-policy: "before-hook-creation,hook-succeeded", helm.sh/hook-weight: "1"}
{{- end }}

{{- /* The name of the job that creates the cluster, if it is needed. An upgrade replaces one that has not succeeded. */ -}}
{{- define "tidemill.bootstrapJob" -}}
{{- $name := include "tidemill.name" . }}
{{- $size := include "tidemill.size" . | fromJson }}
{{- if and (gt $size.initialBrokers 1.0) (not (or $size.joins $size.restored (get (.Values.settings | default dict) "join"))) }}
  {{- if .Release.IsInstall }}{{ $name }}-bootstrap
  {{- else if include "tidemill.awaitsBootstrap" . }}{{ $name }}-bootstrap-{{ .Release.Revision }}
  {{- end }}
{{- end }}
{{- end }}

{{- /* "true" if the installed release has a job to create the cluster, and nothing shows that it has succeeded. */ -}}
{{- define "tidemill.awaitsBootstrap" -}}
{{- $name := include "tidemill.name" . }}
{{- with dig "data" "bootstrapJob" "" (lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-cluster" $name)) }}
  {{- $hasSucceeded := dig "status" "succeeded" 0 (lookup "batch/v1" "Job" $.Release.Namespace .) }}
  {{- if not (or $hasSucceeded (dig "status" "readyReplicas" 0 (lookup "apps/v1" "StatefulSet" $.Release.Namespace $name))) }}true{{ end }}
{{- end }}
{{- end }}
