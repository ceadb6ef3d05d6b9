{{- /*
The size of the cluster, as JSON. Without access to Kubernetes, as in `helm template`, the values describe the initial cluster.

  pods, factor                     what the values ask for
  initialBrokers, initialFactor    how the cluster was created, which its brokers must keep in their settings
  installedPods                    the replicas of the installed StatefulSet; 0 without one
  appliedPods, appliedFactor       the values of the last upgrade whose change of the cluster has succeeded
  joins                            whether new pods join the cluster instead of creating it
  hasPeerPort                      whether the installed brokers accept other brokers
*/ -}}
{{- define "tidemill.size" -}}
{{- $name := include "tidemill.name" . }}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $installed := "" }}
{{- $applied := dict }}
{{- if $set }}
  {{- $installed = dig "data" "tidemill.toml" "" (lookup "v1" "ConfigMap" .Release.Namespace $name) }}
  {{- $applied = dig "data" dict (lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-size" $name)) }}
{{- end }}
{{- $size := dict "pods" (int (.Values.pods | default .Values.brokers)) "factor" (int .Values.replicationFactor) }}
{{- range $key, $setting := dict "initialBrokers" "cluster-size" "initialFactor" "replication-factor" "partitions" "partitions" }}
  {{- $value := get (dict "initialBrokers" $.Values.brokers "initialFactor" $.Values.replicationFactor "partitions" $.Values.partitions) $key }}
  {{- $_ := set $size $key (regexFind (printf `(?m)^%s = \d+$` $setting) $installed | regexFind `\d+` | default $value | int) }}
{{- end }}
{{- $_ := set $size "installedPods" (dig "spec" "replicas" 0 $set | int) }}
{{- $_ := set $size "appliedPods" ($applied.pods | default $size.installedPods | int) }}
{{- if and (not $applied) (not .Values.pods) }}
  {{- $_ := set $size "appliedPods" $size.initialBrokers }}
{{- end }}
{{- $_ := set $size "appliedFactor" ($applied.replicationFactor | default $size.initialFactor | int) }}
{{- $hasJoined := regexMatch `(?m)^join = true$` $installed }}
{{- $_ := set $size "joins" (or (not (empty .Values.pods)) (ne $size.pods $size.initialBrokers) $hasJoined) }}
{{- $_ := set $size "hasPeerPort" (or (gt $size.initialBrokers 1) (regexMatch `(?m)^accept-peers = true$` $installed)) }}
{{- toJson $size }}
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
{{- if or $credentials $job.envFrom (has (include "tidemill.auth" .) (list "" "none")) }}true{{ end }}
{{- end }}
