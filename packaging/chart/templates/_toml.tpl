{{- /* Helm's own toToml writes the integers of a values file as floats, which the broker refuses. */ -}}

{{- /* A string, number or boolean. Its JSON is valid TOML, except for characters that TOML or the enclosing YAML forbids. */ -}}
{{- define "tidemill.toml.scalar" -}}
{{- $text := toJson . }}
{{- range regexFindAll `[\x{7f}-\x{9f}\x{feff}\x{fffe}\x{ffff}]` $text -1 }}
{{- $text = replace . (printf "%+q" . | trimAll `"` | replace `\x` `\u00`) $text }}
{{- end }}
{{- $text }}
{{- end }}

{{- define "tidemill.toml.key" -}}
{{- if regexMatch `^[A-Za-z0-9_-]+$` . }}{{ . }}{{ else }}{{ include "tidemill.toml.scalar" . }}{{ end }}
{{- end }}

{{- /* Any value on one line. Arguments: `value`, and its `path` for error messages. */ -}}
{{- define "tidemill.toml.value" -}}
{{- $parts := list }}
{{- if kindIs "map" .value }}
  {{- range $key, $value := .value }}
    {{- if not (kindIs "invalid" $value) }}
      {{- $text := include "tidemill.toml.value" (dict "value" $value "path" (printf "%s.%s" $.path $key)) }}
      {{- $parts = append $parts (printf "%s = %s" (include "tidemill.toml.key" $key) $text) }}
    {{- end }}
  {{- end }}
  {{- printf "{%s}" (join ", " $parts) }}
{{- else if kindIs "slice" .value }}
  {{- range $index, $value := .value }}
    {{- $parts = append $parts (include "tidemill.toml.value" (dict "value" $value "path" (printf "%s[%d]" $.path $index))) }}
  {{- end }}
  {{- printf "[%s]" (join "," $parts) }}
{{- else if kindIs "invalid" .value }}
  {{- fail (printf "%s is null, which a list in TOML cannot contain" .path) }}
{{- else if and (kindIs "float64" .value) (or (ge .value 9007199254740992.0) (le .value -9007199254740992.0)) }}
  {{- fail (printf "%s is too large for Helm to read exactly; write a size as a string with a unit" .path) }}
{{- else }}
  {{- include "tidemill.toml.scalar" .value }}
{{- end }}
{{- end }}

{{- /* The lines of a table, each after a line break. Arguments: `table`, and the list of `keys` that leads to it. */ -}}
{{- define "tidemill.toml.table" -}}
{{- $sections := "" }}
{{- range $name, $value := .table }}
  {{- $key := include "tidemill.toml.key" $name }}
  {{- /* A top-level key such as sinks.events.type is a path. Values files for older charts define sinks in this way. */}}
  {{- $isPath := and (not $.keys) (regexMatch `^(sinks|global-task-listeners)\.` $name) }}
  {{- if $isPath }}
    {{- $key = $name }}
    {{- $parent := splitList "." $name | first }}
    {{- if hasKey $.table $parent }}
      {{- fail (printf "settings has both `%s` and `%s`; move the first into the second" $name $parent) }}
    {{- end }}
  {{- end }}
  {{- $keys := append $.keys $key }}
  {{- if and (kindIs "map" $value) $value (not $isPath) }}
    {{- $lines := include "tidemill.toml.table" (dict "table" $value "keys" $keys) }}
    {{- /* A table that starts with another table needs no header. */}}
    {{- $header := ternary "" (printf "\n[%s]" (join "." $keys)) (hasPrefix "\n[" $lines) }}
    {{- $sections = print $sections $header $lines }}
  {{- else if not (kindIs "invalid" $value) }}
    {{- $path := printf "settings.%s" (join "." $keys) }}
    {{- printf "\n%s = %s" $key (include "tidemill.toml.value" (dict "value" $value "path" $path)) }}
  {{- end }}
{{- end }}
{{- $sections }}
{{- end }}
