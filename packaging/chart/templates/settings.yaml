{{- /* All settings go through one dictionary, because TOML does not allow a key twice. .Values.settings takes precedence. */ -}}
{{- $all := dict "cluster-name" (include "tidemill.name" .) }}
{{- $size := include "tidemill.size" . | fromJson }}
{{- $secrets := include "tidemill.secrets" . | fromJson }}
{{- if $secrets.tls }}
{{- $_ := set $all "tls-cert" "/etc/tidemill/tls/tls.crt" }}
{{- $_ := set $all "tls-key" "/etc/tidemill/tls/tls.key" }}
{{- end }}
{{- if get $secrets "peer-tls" }}
{{- $_ := set $all "peer-tls-cert" "/etc/tidemill/peer-tls/tls.crt" }}
{{- $_ := set $all "peer-tls-key" "/etc/tidemill/peer-tls/tls.key" }}
{{- $_ := set $all "peer-tls-ca" "/etc/tidemill/peer-tls/ca.crt" }}
{{- end }}
{{- with include "tidemill.auth" . }}{{ $_ := set $all "auth" . }}{{ end }}
{{- if $secrets.users }}
{{- $_ := set $all "users-file" "/etc/tidemill/users/users.toml" }}
{{- end }}
{{- if get $secrets "backup-key" }}
{{- $_ := set $all "backup-key-file" "/etc/tidemill/backup-key/backup.key" }}
{{- if get (.Values.settings | default dict) "backup-store" }}
{{- $all = merge $all (dict "backup-retention-seconds" 604800) }}
{{- end }}
{{- end }}
{{- if gt (int $size.initialBrokers) 1 }}
{{- $_ := set $all "await-bootstrap" true }}
{{- end }}
{{- /* Added pods must join, and the others no longer need to bootstrap a cluster. */ -}}
{{- if $size.joins }}
{{- if and .Release.IsInstall (not $size.installedPods) (not (get (.Values.settings | default dict) "join")) (not (include "tidemill.restores" .)) }}
{{- fail "`pods` cannot be set at the first install, because no pod would bootstrap the cluster; set `brokers` instead. If the cluster or its volumes already exist, also set settings.join=true" }}
{{- end }}
{{- $_ := set $all "join" true }}
{{- $_ := set $all "accept-peers" true }}
{{- end }}
{{- $receiver := include "tidemill.webhookReceiver" . }}
{{- if eq $receiver "brokers" }}
{{- $_ := set $all "webhook-addr" "[::]:8086" }}
{{- with include "tidemill.webhookUrl" . }}{{ $_ := set $all "webhook-url" . }}{{ end }}
{{- else if eq $receiver "connectors" }}
{{- $_ := set $all "check-webhooks" true }}
{{- end }}
{{- range $name, $value := .Values.settings }}
{{- if not (kindIs "invalid" $value) }}
{{- $_ := set $all $name $value }}
{{- end }}
{{- end }}
{{- /* These two are variables of the pods, because a broker of 0.5 that restarts during the upgrade would refuse the keys. */ -}}
{{- $all = omit $all "tls" "peer-tls" }}
{{- /* The chart adds to these two lists, instead of being overridden by them. */ -}}
{{- if eq $receiver "brokers" }}
{{- $_ := set $all "connectors" (append (get $all "connectors" | default list | toStrings) "webhook" | uniq) }}
{{- end }}
{{- if ((.Values.ingress).http).enabled }}
{{- $_ := set $all "console-host" (append (get $all "console-host" | default list | toStrings) .Values.ingress.http.host | uniq) }}
{{- end }}
{{- range $name, $valueName := dict "partitions" "partitions" "cluster-size" "brokers" "replication-factor" "replicationFactor" }}
{{- if hasKey $all $name }}
{{- fail (printf "settings.%s cannot be used; set the chart's value `%s` instead" $name $valueName) }}
{{- end }}
{{- end }}
{{- $_ := set $all "partitions" (int $size.partitions) }}
{{- $_ := set $all "cluster-size" (int $size.initialBrokers) }}
{{- $_ := set $all "replication-factor" (int $size.initialFactor) }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "tidemill.name" . }}
  labels: {{- include "tidemill.labels" . | nindent 4 }}
data:
  tidemill.toml: |
    {{- include "tidemill.toml.table" (dict "table" $all "keys" list) | replace "\n" "\n    " }}
