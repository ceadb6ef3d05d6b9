{{- /* The backup and the time that the values ask to restore, if any. */ -}}
{{- define "tidemill.restores" -}}
{{- with .Values.restore }}{{ printf "%s %s" (include "tidemill.text" (.backup | default "")) (.to | default "") | trim }}{{ end }}
{{- end }}

{{- /* The init container that restores a broker's volume. The first upgrade after all pods have become ready removes it. */ -}}
{{- define "tidemill.restoreContainer" -}}
{{- $name := include "tidemill.name" . }}
{{- $size := include "tidemill.size" . | fromJson }}
{{- $settings := .Values.settings | default dict }}
{{- $target := list }}
{{- with .Values.restore.backup }}{{ $target = append $target (include "tidemill.text" .) }}{{ end }}
{{- with .Values.restore.to }}{{ $target = append $target (printf "--to=%s" .) }}{{ end }}
{{- $once := .Values.restore.name | default (randAlphaNum 16 | lower) }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
  {{- if ne $size.restored (include "tidemill.restores" $) }}
    {{- fail "restore cannot be set or changed for an installed release; uninstall it, delete its volumes and install it again" }}
  {{- end }}
  {{- $once = "" }}
  {{- if lt (int (.status).readyReplicas) (int .spec.replicas) }}
    {{- range .spec.template.spec.initContainers }}
      {{- if eq .name "restore" }}{{ $once = index .args 2 | trimPrefix "--once=" }}{{ end }}
    {{- end }}
  {{- end }}
  {{- if and $once (ne $size.pods $size.installedPods) }}
    {{- fail "brokers and pods cannot be changed until all restored pods are ready" }}
  {{- end }}
{{- else }}
  {{- range $index := until (int $size.pods) }}
    {{- $claim := printf "data-%s-%d" $name $index }}
    {{- if lookup "v1" "PersistentVolumeClaim" $.Release.Namespace $claim }}
      {{- fail (printf "restore needs new volumes, but the claim %s exists; to keep the data of an earlier release, remove `restore`, and otherwise delete its claims or use another release name" $claim) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- $hasVariable := false }}
{{- range .Values.env }}{{ if eq .name "TIDEMILL_BACKUP_STORE" }}{{ $hasVariable = true }}{{ end }}{{ end }}
{{- if not (or .Values.restore.store (get $settings "backup-store") $hasVariable .Values.envFrom) }}
  {{- fail "restore needs restore.store or settings.backup-store" }}
{{- end }}
{{- $flags := pick $settings "backup-store" "backup-key-file" "document-store" "cluster-name" }}
{{- if get (include "tidemill.secrets" . | fromJson) "backup-key" }}
  {{- $flags = merge $flags (dict "backup-key-file" "/etc/tidemill/backup-key/backup.key") }}
{{- end }}
{{- with .Values.restore.store }}{{ $_ := set $flags "backup-store" . }}{{ end }}
{{- with .Values.restore.copy }}{{ $_ := set $flags "copy" (int .) }}{{ end }}
{{- with .Values.restore.replaceOriginal }}{{ $_ := set $flags "replace-original" "true" }}{{ end }}
{{- $flags = merge $flags (dict "cluster-name" $name "cluster-size" $size.initialBrokers "replication-factor" $size.initialFactor) }}
{{- if $once }}
- name: restore
  {{- include "tidemill.image" . | nindent 2 }}
  args:
    - backup
    - restore
    - {{ printf "--once=%s" $once | quote }}
    {{- range $target }}
    - {{ quote . }}
    {{- end }}
    - --node-id=$(POD_INDEX)
    {{- range $flag, $value := $flags }}
    {{- if $value }}
    - {{ printf "--%s=%s" $flag (include "tidemill.text" $value) | replace "$" "$$" | quote }}
    {{- end }}
    {{- end }}
  {{- include "tidemill.brokerEnvironment" . | nindent 2 }}
{{- end }}
{{- end }}
