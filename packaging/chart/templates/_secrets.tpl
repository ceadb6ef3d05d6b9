{{- /* The brokers' authentication method. It is empty if only client certificates protect them. */ -}}
{{- define "tidemill.auth" -}}
{{- $settings := .Values.settings | default dict }}
{{- if $settings.auth }}{{ $settings.auth }}
{{- else if get $settings "oidc-issuer" }}oidc
{{- else if or .Values.users.secret (ne (get $settings "tls-client-auth" | toString) "required") }}basic
{{- end }}
{{- end }}

{{- /* The scheme of the client ports. As in the broker, `auth: none` also waives TLS. */ -}}
{{- define "tidemill.scheme" -}}
{{- $settings := .Values.settings | default dict }}
{{- $isRequired := ternary $settings.tls (ne (include "tidemill.auth" .) "none") (kindIs "bool" $settings.tls) }}
{{- if or $isRequired .Values.tls.secret (get $settings "tls-cert") }}https{{ else }}http{{ end }}
{{- end }}

{{- define "tidemill.hasPeerTls" -}}
{{- $settings := .Values.settings | default dict }}
{{- $isWaived := or (not .Values.peerTls.generate) (eq (get $settings "peer-tls" | toString) "false") }}
{{- if or (not $isWaived) .Values.peerTls.secret (get $settings "peer-tls-cert") }}true{{ end }}
{{- end }}

{{- define "tidemill.usesBackupStore" -}}
{{- $settings := .Values.settings | default dict }}
{{- if or (get $settings "backup-store") (get $settings "standby-of") (include "tidemill.restores" .) }}true{{ end }}
{{- end }}

{{- /* "true" if the installed brokers mount a secret. Arguments: the `root` context, and the secret's `name`. */ -}}
{{- define "tidemill.isMounted" -}}
{{- $set := lookup "apps/v1" "StatefulSet" .root.Release.Namespace (include "tidemill.name" .root) }}
{{- range dig "spec" "template" "spec" "volumes" list $set }}{{ if eq (dig "secret" "secretName" "" .) $.name }}true{{ end }}{{ end }}
{{- end }}

{{- /* The secrets that the values neither provide nor waive, as JSON. The keys are the names of their volumes. */ -}}
{{- define "tidemill.generatedSecrets" -}}
{{- $name := include "tidemill.name" . }}
{{- $settings := .Values.settings | default dict }}
{{- $kinds := list }}
{{- if and (eq (include "tidemill.scheme" .) "https") (not (or .Values.tls.secret (get $settings "tls-cert"))) }}
  {{- $kinds = append $kinds "tls" }}
{{- end }}
{{- if and (include "tidemill.hasPeerTls" .) (not (or .Values.peerTls.secret (get $settings "peer-tls-cert"))) }}
  {{- $kinds = append $kinds "peer-tls" }}
{{- end }}
{{- if and (eq (include "tidemill.auth" .) "basic") (not (or .Values.users.secret (get $settings "users-file"))) }}
  {{- $kinds = append $kinds "users" }}
{{- end }}
{{- if and (.Values.backupKey).generate (not (or .Values.backupKey.secret (get $settings "backup-key-file"))) }}
  {{- $secret := printf "%s-backup-key" $name }}
  {{- if or (lookup "v1" "Secret" .Release.Namespace $secret) (include "tidemill.isMounted" (dict "root" . "name" $secret)) }}
    {{- $kinds = append $kinds "backup-key" }}
  {{- /* An existing cluster may already have a store, which a new key could not read. */}}
  {{- else if not (or (include "tidemill.restores" .) (get $settings "standby-of") $settings.join (include "tidemill.size" . | fromJson).installedPods) }}
    {{- if or .Release.IsInstall (get $settings "backup-store") }}{{ $kinds = append $kinds "backup-key" }}{{ end }}
  {{- end }}
{{- end }}
{{- $secrets := dict }}
{{- range $kinds }}{{ $_ := set $secrets . (printf "%s-%s" $name .) }}{{ end }}
{{- toJson $secrets }}
{{- end }}

{{- /* The secrets that the brokers mount at /etc/tidemill/VOLUME, as JSON with the same keys. */ -}}
{{- define "tidemill.secrets" -}}
{{- $secrets := include "tidemill.generatedSecrets" . | fromJson }}
{{- range $volume, $value := dict "tls" .Values.tls "peer-tls" .Values.peerTls "users" .Values.users "backup-key" .Values.backupKey }}
  {{- with ($value).secret }}{{ $_ := set $secrets $volume . }}{{ end }}
{{- end }}
{{- if not (include "tidemill.usesBackupStore" .) }}{{ $_ := unset $secrets "backup-key" }}{{ end }}
{{- toJson $secrets }}
{{- end }}

{{- /* A new certificate and its CA, as JSON. The CA's key is discarded. Arguments: `authority`, `addresses` and `hosts`. */ -}}
{{- define "tidemill.certificate" -}}
{{- $ca := genCA .authority 3650 }}
{{- $certificate := genSignedCert "broker" .addresses .hosts 3650 $ca }}
{{- toJson (dict "ca.crt" $ca.Cert "tls.crt" $certificate.Cert "tls.key" $certificate.Key) }}
{{- end }}
