{{- /* Rejects those values of Bitnami's etcd chart, and of its parent charts, that would otherwise be ignored. */}}
{{- range $path, $replacement := .Files.Get "files/replaced-values.yaml" | fromYaml }}
  {{- $value := include "cetera.value" (list $ $path) | fromJsonArray | first }}
  {{- if and $value (dig "enabled" true (kindIs "map" $value | ternary $value dict)) }}
    {{- fail (printf "%s is not supported; use %s instead" $path $replacement) }}
  {{- end }}
{{- end }}
{{- if regexMatch "(^|/)(bitnami[a-z]*|milvusdb)/etcd$" .Values.image.repository }}
  {{- fail (printf "image.repository is %s, which is etcd's image; set image.repository and image.tag to Cetera's" .Values.image.repository) }}
{{- end }}
{{- $rbac := .Values.auth.rbac | default dict }}
{{- if and (or $rbac.create $rbac.enabled) (not (include "cetera.password" .)) }}
  {{- fail "auth.rbac.create does not generate a password; set auth.rbac.rootPassword or auth.existingSecret" }}
{{- end }}
{{- if and .Values.auth.existingSecret (not (dig "create" true $rbac)) }}
  {{- fail "auth.existingSecret enables authentication, so set auth.rbac.create to true, which tells the parent chart" }}
{{- end }}
{{- if and .Values.auth.existingSecret (or $rbac.rootPassword $rbac.existingSecret) }}
  {{- fail "auth.existingSecret replaces auth.rbac.rootPassword and auth.rbac.existingSecret; set only one" }}
{{- end }}
{{- if and (.Values.auth.tls).enabled (not (include "cetera.clientSecret" .)) }}
  {{- fail "auth.tls.enabled configures only the parent chart's client; also set tls.client.existingSecret" }}
{{- end }}
{{- if not (dig "allowExternal" true (.Values.networkPolicy | default dict)) }}
  {{- fail "networkPolicy.allowExternal is not supported; use networkPolicy.clients instead" }}
{{- end }}
{{- /* Milvus connects to the pods, whose names and port it derives from these values. */}}
{{- with .Values.name }}
  {{- $expected := contains . $.Release.Name | ternary $.Release.Name (print $.Release.Name "-" .) }}
  {{- if ne $expected (include "cetera.fullname" $) }}
    {{- fail (printf "name makes the parent chart connect to %s; set fullnameOverride to that" $expected) }}
  {{- end }}
  {{- if ne (int $.Values.service.port) 2379 }}
    {{- fail "service.port must be 2379, because the parent chart connects to the pods" }}
  {{- end }}
{{- end }}
