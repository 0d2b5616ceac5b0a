{{- $live := include "cetera.live" . | fromYaml }}
{{- $password := include "cetera.password" . | fromYaml }}
{{- $generatesPeer := and .Values.tls.peer.enabled (not .Values.tls.peer.existingSecret) }}
{{- range $suffix, $isWanted := dict "-peer-tls" $generatesPeer "" $password.isRendered }}
{{- $name := print (include "cetera.fullname" $) $suffix }}
{{- /* Helm deletes a Secret that is no longer rendered, even if a value now names it or an old pod mounts it. */}}
{{- $isNamed := toJson $.Values | regexMatch (printf `"(existingSecret|encryptionSecret|secretName)":"%s"` $name) }}
{{- if or $isWanted $isNamed (has $name $live.secrets) }}
{{- $existing := lookup "v1" "Secret" $.Release.Namespace $name }}
{{- if or $isWanted (include "cetera.owns" (list $ $existing)) }}
{{- /* Argo CD and Flux's kustomizations render without `lookup`. */}}
{{- $annotations := dict "argocd.argoproj.io/sync-options" "Prune=false" "kustomize.toolkit.fluxcd.io/prune" "disabled" }}
{{- if and $isNamed (not $isWanted) }}{{ $_ := set $annotations "helm.sh/resource-policy" "keep" }}{{ end }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "cetera.metadata" (list $ $suffix dict $annotations) | nindent 2 }}
{{- if not $suffix }}
data:
  {{- if $isWanted }}
  {{ $password.key }}: {{ include "cetera.text" $.Values.auth.rbac.rootPassword | b64enc | quote }}
  {{- else }}
  {{- toYaml $existing.data | nindent 2 }}
  {{- end }}
{{- /* Helm would delete the certificate that chart 0.1.0 rendered, which has this type. */}}
{{- else if eq ($existing.type | default "") "kubernetes.io/tls" }}
type: kubernetes.io/tls
data: {{- toYaml $existing.data | nindent 2 }}
{{- else }}
# The first member to start fills it.
{{- end }}
{{- end }}
{{- end }}
{{- end }}
