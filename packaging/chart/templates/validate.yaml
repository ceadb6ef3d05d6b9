{{- /* Refuses combinations of values that cannot work. This template creates no object. */ -}}
{{- $settings := .Values.settings | default dict }}
{{- $receiver := include "tidemill.webhookReceiver" . }}
{{- $auth := include "tidemill.auth" . }}

{{- $size := include "tidemill.size" . | fromJson }}
{{- if and (gt (int $size.factor) (int .Values.brokers)) (or (not .Values.pods) (gt $size.factor $size.pods) (not $size.installedPods)) }}
  {{- fail (printf "replicationFactor is %v, but cannot exceed brokers, which is %v" $size.factor (int .Values.brokers)) }}
{{- end }}
{{- if and .Values.pods (not (has (int .Values.brokers) (list (int $size.initialBrokers) (int $size.pods)))) }}
  {{- fail "brokers has no effect while pods is set; change pods instead" }}
{{- end }}
{{- if ne (int .Values.partitions) (int $size.partitions) }}
  {{- fail (printf "partitions must stay %v, because it describes the cluster as it was created; run `tidemill cluster change --partitions`" $size.partitions) }}
{{- end }}

{{- if and (or (.Values.restore).store (.Values.restore).copy (.Values.restore).name) (not (include "tidemill.restores" .)) }}
  {{- fail "restore has no effect without restore.backup or restore.to" }}
{{- end }}

{{- if hasKey $settings "stop-patience-seconds" }}
  {{- fail "settings.stop-patience-seconds cannot be used; set upgradePatienceSeconds instead" }}
{{- end }}

{{- $secrets := include "tidemill.secrets" . | fromJson }}
{{- range $name, $value := dict "tls" "tls" "peer-tls" "peerTls" }}
  {{- $choice := get $settings $name }}
  {{- if and (hasKey $settings $name) (not (has (kindOf $choice) (list "bool" "invalid"))) }}
    {{- fail (printf "settings.%s must be true or false" $name) }}
  {{- end }}
  {{- if and (eq (toString $choice) "false") (or (get $secrets $name) (get $settings (print $name "-cert"))) }}
    {{- fail (printf "settings.%s=false cannot be combined with %s.secret or settings.%s-cert" $name $value $name) }}
  {{- end }}
{{- end }}
{{- $hasPeerTls := not (empty (include "tidemill.hasPeerTls" .)) }}
{{- if and (get $settings "peer-tls") (not $hasPeerTls) }}
  {{- fail "settings.peer-tls=true needs peerTls.secret or peerTls.generate" }}
{{- end }}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "tidemill.name" .) }}
{{- /* The missing secret of a cluster without TLS has its own refusal, which names all missing values. */}}
{{- $generated := include "tidemill.generatedSecrets" . | fromJson }}
{{- $isMissing := and (get $generated "peer-tls") (not (lookup "v1" "Secret" .Release.Namespace (get $generated "peer-tls"))) }}
{{- if and (gt (int $size.installedPods) 1) (dig "status" "readyReplicas" 0 $set) (not $isMissing) }}
  {{- $installed := dig "data" "tidemill.toml" "" (lookup "v1" "ConfigMap" .Release.Namespace (include "tidemill.name" .)) }}
  {{- if ne $hasPeerTls (regexMatch `(?m)^peer-tls-cert = ` $installed) }}
    {{- fail "TLS between brokers cannot be turned on or off in a rolling restart; keep peerTls and settings.peer-tls as they were, or uninstall the release and install it again, which keeps its volumes" }}
  {{- end }}
{{- end }}

{{- $volumes := concat (list "data" "settings") (keys $secrets) }}
{{- include "tidemill.validatePod" (dict "values" .Values "prefix" "" "volumes" $volumes) }}

{{- if eq $receiver "brokers" }}
  {{- if get $settings "webhook-addr" }}
    {{- fail "settings.webhook-addr cannot be used with webhooks.enabled; set webhooks.service.port instead" }}
  {{- end }}
  {{- if has "none" (get $settings "connectors" | toStrings) }}
    {{- fail "webhooks.enabled needs a connector, but settings.connectors is `none`; remove it, or set connectors.enabled" }}
  {{- end }}
{{- else if eq $receiver "connectors" }}
  {{- range $name, $value := $settings }}
    {{- if and $value (hasPrefix "webhook-" $name) }}
      {{- fail (printf "settings.%s has no effect, because the connectors' pods receive the webhooks; see connectors.settings" $name) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- if (.Values.connectors).enabled }}
  {{- $connectors := .Values.connectors }}
  {{- $own := $connectors.settings | default dict }}
  {{- include "tidemill.validatePod" (dict "values" $connectors "prefix" "connectors." "volumes" list) }}
  {{- if not (hasKey $connectors "replicas") }}
    {{- fail "connectors.replicas is missing; after an older chart, upgrade with --reset-then-reuse-values instead of --reuse-values" }}
  {{- end }}
  {{- if not (or $connectors.rest $receiver) }}
    {{- fail "connectors.enabled has no connector to run; set connectors.rest or webhooks.enabled" }}
  {{- end }}
  {{- $reserved := dict "connectors" "connectors.rest and webhooks.enabled" "address" "connectors.settings.http-address" }}
  {{- $reserved = merge $reserved (dict "webhook-addr" "webhooks.service.port" "metrics-addr" "metrics.serviceMonitor") }}
  {{- range $name, $instead := $reserved }}
    {{- if get $own $name }}
      {{- fail (printf "connectors.settings.%s cannot be used; set %s instead" $name $instead) }}
    {{- end }}
  {{- end }}
  {{- range $name, $value := $own }}
    {{- if kindIs "map" $value }}
      {{- fail (printf "connectors.settings.%s is a table, but must be the value of a flag of `tidemill connectors`" $name) }}
    {{- end }}
  {{- end }}
  {{- /* The chart cannot see which variables envFrom provides. */}}
  {{- if not $connectors.envFrom }}
    {{- $variables := dict }}
    {{- range $connectors.env }}{{ $_ := set $variables .name true }}{{ end }}
    {{- if and $connectors.rest (not (or (get $own "connector-allow") $variables.TIDEMILL_CONNECTOR_ALLOW)) }}
      {{- fail "the REST connector needs its destinations in connectors.settings.connector-allow; or set connectors.rest=false" }}
    {{- end }}
    {{- $credentials := pick $variables "TIDEMILL_PASSWORD" "TIDEMILL_TOKEN" "TIDEMILL_CLIENT_SECRET" "TIDEMILL_CLIENT_CERT" }}
    {{- if and (has $auth (list "basic" "oidc")) (not (or $credentials $generated.users (get $own "client-cert"))) }}
      {{- fail "the brokers require authentication, so the connectors need credentials in connectors.env or connectors.envFrom" }}
    {{- end }}
  {{- end }}
{{- end }}

{{- $hosts := dict }}
{{- range $kind, $ingress := .Values.ingress }}
  {{- if not (has $kind (list "http" "grpc" "webhooks")) }}
    {{- fail (printf "ingress.%s does not exist; use ingress.http, ingress.grpc or ingress.webhooks" $kind) }}
  {{- end }}
  {{- if ($ingress).enabled }}
    {{- if not $ingress.host }}
      {{- fail (printf "ingress.%s.host is required" $kind) }}
    {{- end }}
    {{- if not (regexMatch `^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$` (toString $ingress.host)) }}
      {{- fail (printf "ingress.%s.host must be a lowercase host name, without a scheme, port, path or wildcard" $kind) }}
    {{- end }}
    {{- if hasKey $hosts $ingress.host }}
      {{- fail (printf "ingress.%s and ingress.%s need different hosts" (get $hosts $ingress.host) $kind) }}
    {{- end }}
    {{- $_ := set $hosts $ingress.host $kind }}
    {{- if and (eq $kind "webhooks") (not $receiver) }}
      {{- fail "ingress.webhooks requires webhooks.enabled" }}
    {{- end }}
    {{- $needsTls := and (ne $kind "webhooks") (ne $auth "none") (eq (include "tidemill.scheme" $) "https") }}
    {{- if and $needsTls (not (or $ingress.tlsSecret $ingress.externalTls)) }}
      {{- fail (printf "ingress.%s would accept passwords and tokens without TLS; set ingress.%s.tlsSecret, or ingress.%s.externalTls=true if TLS is configured in another way" $kind $kind $kind) }}
    {{- end }}
  {{- end }}
{{- end }}
