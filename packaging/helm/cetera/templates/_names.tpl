{{/* Returns the value of the label app.kubernetes.io/name, which tells the aliases of one release apart. */}}
{{- define "cetera.name" -}}
{{- if not (hasKey . "ceteraName") }}
  {{- $name := .Values.nameOverride | default .Chart.Name | lower | replace "_" "-" }}
  {{- /* Chart 0.1.0 ignored the alias, and a selector cannot change. */}}
  {{- if and (ne .Chart.Name "cetera") (not .Values.nameOverride) }}
    {{- $earlier := .Values.fullnameOverride | default (include "cetera.fullnameFor" (list . "cetera")) }}
    {{- $labels := lookup "v1" "ConfigMap" .Release.Namespace (print $earlier "-members") | dig "metadata" "labels" dict }}
    {{- $isOwn := get $labels "helm.sh/chart" | regexMatch (printf "^%s-[0-9]" .Chart.Name) }}
    {{- if and $isOwn (eq (get $labels "app.kubernetes.io/name") "cetera") }}{{ $name = "cetera" }}{{ end }}
  {{- end }}
  {{- $_ := set . "ceteraName" $name }}
{{- end }}
{{- .ceteraName }}
{{- end }}

{{- define "cetera.fullname" -}}
{{ .Values.fullnameOverride | default (include "cetera.fullnameFor" (list . (include "cetera.name" .))) }}
{{- end }}

{{/*
Returns a name that is valid for a Service, and short enough for the labels of a StatefulSet's pods. Takes the context
and the chart's name.
*/}}
{{- define "cetera.fullnameFor" -}}
{{- $chart := last . }}
{{- $name := (first .).Release.Name | replace "." "-" }}
{{- if regexMatch "^[0-9]" $name }}
  {{- $name = print $chart "-" $name }}
{{- /* A release's name could contain several of its aliases. */}}
{{- else if not (and (has $chart (list "cetera" "etcd")) (contains $chart $name)) }}
  {{- $name = print $name "-" $chart }}
{{- end }}
{{- if gt (len $name) 52 }}
  {{- $name = print (trunc 45 $name) "-" (sha256sum $name | trunc 6) }}
{{- end }}
{{- $name }}
{{- end }}

{{/* Returns the other names under which this release may have volumes, as a JSON array. */}}
{{- define "cetera.formerNames" -}}
{{- $names := list }}
{{- range list "cetera" (include "cetera.name" .) (.Chart.IsRoot | ternary "etcd" "cetera") }}
  {{- $names = append $names (include "cetera.fullnameFor" (list $ .)) }}
{{- end }}
{{- /* Bitnami's chart shortens the name under any alias. */}}
{{- if contains (include "cetera.name" .) .Release.Name }}{{ $names = append $names .Release.Name }}{{ end }}
{{- without (uniq $names) (include "cetera.fullname" .) | toJson }}
{{- end }}

{{/* Returns the host name of the clients' Service. */}}
{{- define "cetera.host" -}}
{{ include "cetera.fullname" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* Returns the domain of the pods' host names. */}}
{{- define "cetera.domain" -}}
{{ include "cetera.fullname" . }}-headless.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* Returns the name of the client port's TLS secret, or nothing without client TLS. */}}
{{- define "cetera.clientSecret" -}}
{{- if .Values.tls.client.certManager.issuerRef }}
  {{- include "cetera.fullname" . }}-client-tls
{{- else }}
  {{- .Values.tls.client.existingSecret }}
{{- end }}
{{- end }}

{{- define "cetera.clientScheme" -}}
http{{ if include "cetera.clientSecret" . }}s{{ end }}
{{- end }}

{{- define "cetera.peerScheme" -}}
http{{ if .Values.tls.peer.enabled }}s{{ end }}
{{- end }}

{{/* Returns the name of the peer port's TLS secret, or nothing without peer TLS. */}}
{{- define "cetera.peerSecret" -}}
{{- if .Values.tls.peer.enabled }}
  {{- .Values.tls.peer.existingSecret | default (print (include "cetera.fullname" .) "-peer-tls") }}
{{- end }}
{{- end }}

{{/* Returns the `secret` and the `key` with root's password, in YAML. Both are absent without authentication. */}}
{{- define "cetera.password" -}}
{{- $rbac := .Values.auth.rbac | default dict }}
{{- if .Values.auth.existingSecret }}
  {{- dict "secret" .Values.auth.existingSecret "key" .Values.auth.passwordKey | toYaml }}
{{- else if and (or $rbac.existingSecret $rbac.rootPassword) (dig "create" true $rbac) }}
  {{- $key := and $rbac.existingSecret $rbac.existingSecretPasswordKey | default "etcd-root-password" }}
  {{- $secret := $rbac.existingSecret | default (include "cetera.fullname" .) }}
  {{- dict "secret" $secret "key" $key "isRendered" (not $rbac.existingSecret) | toYaml }}
{{- end }}
{{- end }}

{{- define "cetera.serviceAccount" -}}
{{ .Values.serviceAccountName | default (print (include "cetera.fullname" .) "-member") }}
{{- end }}

{{- define "cetera.releaseLabels" -}}
app.kubernetes.io/name: {{ include "cetera.name" . | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "cetera.clusterLabel" -}}
cetera/cluster: {{ include "cetera.fullname" . | quote }}
{{- end }}

{{/* Returns the selector of the members' StatefulSet. */}}
{{- define "cetera.selector" -}}
{{ include "cetera.releaseLabels" . }}
app.kubernetes.io/component: member
{{- end }}

{{- define "cetera.replicaSelector" -}}
{{ include "cetera.releaseLabels" . }}
app.kubernetes.io/component: replica
{{ include "cetera.clusterLabel" . }}
{{- end }}

{{/* Returns a true value if another alias may have the same name label, and so the same cetera.selector. */}}
{{- define "cetera.isRenamed" -}}
{{- if or .Values.nameOverride (ne (include "cetera.name" .) .Chart.Name) }}true{{ end }}
{{- end }}

{{/* Selects the members' pods and no others. */}}
{{- define "cetera.podSelector" -}}
{{ include "cetera.selector" . }}
{{- if include "cetera.isRenamed" . }}
{{ include "cetera.clusterLabel" . }}
{{- end }}
{{- end }}

{{/* Returns an object's name, namespace, annotations and labels. Takes the context, the name's suffix, and optionally
more labels and annotations. */}}
{{- define "cetera.metadata" -}}
{{- $ := first . }}
{{- $more := concat (rest (rest .)) (list dict dict) }}
{{- $chart := print $.Chart.Name "-" $.Chart.Version | replace "+" "_" }}
{{- $labels := dict "app.kubernetes.io/managed-by" $.Release.Service "helm.sh/chart" $chart }}
{{- $labels = list (first $more) (include "cetera.releaseLabels" $ | fromYaml) $labels $.Values.commonLabels -}}
name: {{ print (include "cetera.fullname" $) (index . 1) | quote }}
namespace: {{ $.Release.Namespace | quote }}
labels: {{- include "cetera.textMap" $labels | nindent 2 }}
{{- with list (index $more 1) $.Values.commonAnnotations | compact }}
annotations: {{- include "cetera.textMap" . | nindent 2 }}
{{- end }}
{{- end }}

{{/* Formats a scalar. Unlike toString, it does not give large numbers an exponent. */}}
{{- define "cetera.text" -}}
{{ kindIs "string" . | ternary . (toJson .) }}
{{- end }}

{{/*
Combines a list of maps into labels or annotations, whose values must be strings. The first map with a key wins, even
with a value that `merge` would take for unset.
*/}}
{{- define "cetera.textMap" -}}
{{- $map := dict }}
{{- range reverse . }}
  {{- range $key, $value := . }}{{ $_ := set $map $key (include "cetera.text" $value) }}{{ end }}
{{- end }}
{{- toYaml $map }}
{{- end }}
