{{/* Returns a name that is valid for a Service, and short enough for the labels of a StatefulSet's pods. */}}
{{- define "cetera.fullname" -}}
{{- $name := .Release.Name | replace "." "-" }}
{{- if regexMatch "^[0-9]" $name }}
  {{- $name = print "cetera-" $name }}
{{- else if not (contains "cetera" $name) }}
  {{- $name = print $name "-cetera" }}
{{- end }}
{{- if gt (len $name) 52 }}
  {{- $name = print (trunc 45 $name) "-" (sha256sum $name | trunc 6) }}
{{- end }}
{{- .Values.fullnameOverride | default $name }}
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

{{- define "cetera.releaseLabels" -}}
app.kubernetes.io/name: cetera
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "cetera.labels" -}}
{{ include "cetera.releaseLabels" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ print .Chart.Name "-" .Chart.Version | replace "+" "_" }}
{{- end }}

{{/* Selects the members' pods, and not those of the hooks. */}}
{{- define "cetera.selector" -}}
{{ include "cetera.releaseLabels" . }}
app.kubernetes.io/component: member
{{- end }}

{{/* Returns an object's name, namespace and labels. Takes the context and the name's suffix. */}}
{{- define "cetera.metadata" -}}
{{- $ := first . -}}
name: {{ print (include "cetera.fullname" $) (last .) | quote }}
namespace: {{ $.Release.Namespace | quote }}
labels: {{- include "cetera.labels" $ | nindent 2 }}
{{- end }}

{{/* Formats a scalar. Unlike toString, it does not give large numbers an exponent. */}}
{{- define "cetera.text" -}}
{{ kindIs "string" . | ternary . (toJson .) }}
{{- end }}

{{/* Formats a map of labels or annotations, whose values must be strings. */}}
{{- define "cetera.textMap" -}}
{{- $map := dict }}
{{- range $key, $value := . }}{{ $_ := set $map $key (include "cetera.text" $value) }}{{ end }}
{{- toYaml $map }}
{{- end }}
