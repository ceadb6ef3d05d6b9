{{- $name := include "tidemill.name" . }}
{{- $namespace := .Release.Namespace }}
{{- $generated := include "tidemill.generatedSecrets" . | fromJson }}
{{- if $generated }}
{{- /* Even an empty list is not an empty result, unless the chart is rendered without access to Kubernetes. */}}
{{- $list := lookup "v1" "Secret" $namespace "" }}
{{- $existing := dict }}
{{- $immutable := dict }}
{{- range $secret := $list.items }}
  {{- range list "tls" "peer-tls" "backup-key" "users" "admin" "worker" "connectors" }}
    {{- if eq $secret.metadata.name (printf "%s-%s" $name .) }}
      {{- $data := dict }}
      {{- range $key, $value := $secret.data }}{{ $_ := set $data $key (b64dec $value) }}{{ end }}
      {{- $_ := set $existing . $data }}
      {{- $_ := set $immutable . $secret.immutable }}
    {{- end }}
  {{- end }}
{{- end }}

{{- /* New secrets would lock the clients of a running cluster out, or separate its brokers. */}}
{{- if and .Release.IsUpgrade (or (not $list) (lookup "apps/v1" "StatefulSet" $namespace $name)) }}
  {{- $choices := dict "tls" "tls.secret, or settings.tls=false to continue without TLS for clients" }}
  {{- $_ := set $choices "peer-tls" "settings.peer-tls=false to continue without TLS between brokers" }}
  {{- $_ := set $choices "users" "users.secret, or settings.auth=none to continue without authentication" }}
  {{- $_ := set $choices "backup-key" "backupKey.secret, or backupKey.generate=false to continue without encrypted backups" }}
  {{- $missing := list }}
  {{- range $kind, $secret := $generated }}
    {{- if not (hasKey $existing $kind) }}
      {{- if include "tidemill.isMounted" (dict "root" $ "name" $secret) }}
        {{- fail (printf "the brokers use the secret %s, which has been deleted; create it again from your copy" $secret) }}
      {{- end }}
      {{- $missing = append $missing (printf "\n  - %s" (get $choices $kind)) }}
    {{- end }}
  {{- end }}
  {{- with $missing }}
    {{- fail (printf "an upgrade does not generate certificates, users or keys, so set:%s\nsettings.auth=none also allows clients without TLS. To generate the secrets instead, uninstall the release and install it again; its volumes remain" (join "" .)) }}
  {{- end }}
{{- end }}
{{- if and $generated.users (not $existing.users) (include "tidemill.restores" .) }}
  {{- fail (printf "a restored cluster has the users of its backup, so new passwords would not work; set users.secret, or create the secrets %s-users, %s-admin and %s-worker of the original release first" $name $name $name) }}
{{- end }}

{{- $secrets := dict }}
{{- if $generated.tls }}
  {{- $service := printf "%s.%s.svc" $name $namespace }}
  {{- $pods := printf "*.%s" (include "tidemill.podDomain" .) }}
  {{- $hosts := list "localhost" $name (printf "%s.%s" $name $namespace) $service (print $service ".cluster.local") $pods (print $pods ".cluster.local") }}
  {{- $request := dict "authority" "Tidemill CA" "addresses" (list "127.0.0.1" "::1") "hosts" $hosts }}
  {{- $_ := set $secrets "tls" (or $existing.tls (include "tidemill.certificate" $request | fromJson)) }}
{{- end }}
{{- if get $generated "peer-tls" }}
  {{- $request := dict "authority" "Tidemill peer CA" "addresses" list "hosts" (list "*.peers.tidemill") }}
  {{- $_ := set $secrets "peer-tls" (or (get $existing "peer-tls") (include "tidemill.certificate" $request | fromJson)) }}
{{- end }}
{{- if get $generated "backup-key" }}
  {{- $_ := set $secrets "backup-key" (or (get $existing "backup-key") (dict "backup.key" (randBytes 32 | sha256sum))) }}
{{- end }}

{{- if $generated.users }}
  {{- $users := dict "admin" (dict "roles" (list "admin")) "worker" (dict "roles" (list "worker") "tenants" (list "<default>")) }}
  {{- if (.Values.connectors).enabled }}
    {{- $_ := set $users "connectors" (dict "roles" (list "worker" "reader") "tenants" (list "*")) }}
  {{- end }}
  {{- range $user, $entry := $users }}
    {{- $password := dig $user "TIDEMILL_PASSWORD" (randAlphaNum 32) $existing }}
    {{- /* Helm cannot compute Argon2, which a random password of this length does not need. */}}
    {{- $_ := set $entry "password" (printf "$sha256$%s" (sha256sum $password)) }}
    {{- $_ := set $secrets $user (merge (dict "TIDEMILL_USER" $user "TIDEMILL_PASSWORD" $password) (pick ($secrets.tls | default dict) "ca.crt")) }}
  {{- end }}
  {{- $_ := set $secrets "users" (dict "users.toml" (include "tidemill.toml.table" (dict "table" (dict "users" $users) "keys" list))) }}

  {{- $scheme := include "tidemill.scheme" . }}
  {{- $profile := dict "address" (print $scheme "://localhost:26500") "http-address" (print $scheme "://localhost:9600") }}
  {{- $profile = merge $profile (dict "user" "admin" "password" $secrets.admin.TIDEMILL_PASSWORD) }}
  {{- $url := printf "%s://%s" $scheme $name }}
  {{- /* A certificate in tls.secret may cover only the short name. */}}
  {{- if $generated.tls }}{{ $url = printf "%s.%s.svc" $url $namespace }}{{ end }}
  {{- $worker := merge $secrets.worker (dict "CAMUNDA_GRPC_ADDRESS" (print $url ":26500") "CAMUNDA_REST_ADDRESS" (print $url ":8080")) }}
  {{- $worker = merge $worker (dict "CAMUNDA_AUTH_STRATEGY" "BASIC" "CAMUNDA_BASIC_AUTH_USERNAME" "worker" "CAMUNDA_BASIC_AUTH_PASSWORD" $worker.TIDEMILL_PASSWORD) }}
  {{- $_ := set $worker "TIDEMILL_ADDRESS" (print $url ":9600") }}
  {{- if $generated.tls }}
    {{- $_ := set $profile "ca" "ca.crt" }}
    {{- range list "CAMUNDA_CA_CERTIFICATE_PATH" "CAMUNDA_MTLS_CA_PATH" "TIDEMILL_CA" }}{{ $_ := set $worker . "/etc/tidemill/worker/ca.crt" }}{{ end }}
  {{- end }}
  {{- $_ := set $secrets "worker" $worker }}
  {{- $_ := set $secrets.admin "profile.toml" (include "tidemill.toml.table" (dict "table" $profile "keys" list)) }}
{{- end }}

{{- range $kind, $data := $secrets }}
---
# Outlives the release, as its volumes and backups do.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-{{ $kind }}
  labels: {{- include "tidemill.labels" $ | nindent 4 }}
  annotations: {helm.sh/resource-policy: keep}
type: {{ ternary "kubernetes.io/tls" "Opaque" (hasSuffix "tls" $kind) }}
{{- if or (not $list) (get $immutable $kind) }}
# The next rendering has other keys, and Kubernetes must refuse them.
immutable: true
{{- end }}
data:
  {{- range $key, $value := $data }}
  {{ $key }}: {{ b64enc $value | quote }}
  {{- end }}
{{- end }}
{{- end }}
