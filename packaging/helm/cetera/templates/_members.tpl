{{- define "cetera.replicas" -}}
{{ hasKey .Values "replicas" | ternary .Values.replicas .Values.replicaCount | int }}
{{- end }}

{{/* Returns the members' names, as a JSON array. */}}
{{- define "cetera.members" -}}
{{- $names := list }}
{{- range until (include "cetera.replicas" . | int) }}
  {{- $names = append $names (printf "%s-%d" (include "cetera.fullname" $) .) }}
{{- end }}
{{- toJson $names }}
{{- end }}

{{- define "cetera.initialCluster" -}}
{{- range $index, $name := include "cetera.members" . | fromJsonArray }}
  {{- if $index }},{{ end }}
  {{- $name }}={{ include "cetera.peerScheme" $ }}://{{ $name }}.{{ include "cetera.domain" $ }}:2380
{{- end }}
{{- end }}

{{/* Describes the release as it is before this upgrade, in YAML. Under `helm template`, it appears not to exist. */}}
{{- define "cetera.live" -}}
{{- $name := include "cetera.fullname" . }}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $members := lookup "v1" "ConfigMap" .Release.Namespace (print $name "-members") }}
{{- $list := dig "data" "ETCD_INITIAL_CLUSTER" "" $members -}}
initialCluster: {{ quote $list }}
members: {{ splitList "," $list | compact | len }}
pods: {{ dig "spec" "replicas" 0 $set }}
readyPods: {{ dig "status" "readyReplicas" 0 $set }}
persistent: {{ dig "spec" "volumeClaimTemplates" list $set | empty | not }}
bootstrapped: {{ lookup "v1" "ConfigMap" .Release.Namespace (print $name "-bootstrapped") | empty | not }}
{{- end }}
