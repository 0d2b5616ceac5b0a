{{- define "cetera.replicas" -}}
{{ hasKey .Values "replicas" | ternary .Values.replicas .Values.replicaCount | int }}
{{- end }}

{{- define "cetera.readReplicas" -}}
{{ (.Values.readReplicas).count | int }}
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

{{/*
Describes the release as it is before this upgrade, in YAML. Under `helm template`, it appears not to exist, so the
cluster must not depend on this.
*/}}
{{- define "cetera.live" -}}
{{- if not (hasKey . "ceteraLive") }}
  {{- $name := include "cetera.fullname" . }}
  {{- $sets := lookup "apps/v1" "StatefulSet" .Release.Namespace "" }}
  {{- $set := dict }}
  {{- $others := list }}
  {{- $specs := list }}
  {{- range $sets.items }}
    {{- $selector := .spec.selector.matchLabels | default dict }}
    {{- $isInRelease := eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" .) $.Release.Name }}
    {{- if has .metadata.name (list $name (print $name "-replica")) }}
      {{- $specs = append $specs .spec.template.spec }}
      {{- $prefix := .metadata.name }}
      {{- range until (max .spec.replicas (dig "status" "replicas" 0 .) | int) }}
        {{- $specs = append $specs (lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" $prefix .) | dig "spec" dict) }}
      {{- end }}
    {{- end }}
    {{- if eq .metadata.name $name }}
      {{- $set = . }}
    {{- else if or $isInRelease (eq (get $selector "app.kubernetes.io/instance") $.Release.Name) }}
      {{- $alias := dig "metadata" "annotations" "cetera/chart" "" . }}
      {{- $chart := dig "metadata" "labels" "helm.sh/chart" "" . }}
      {{- $others = append $others (dict "name" .metadata.name "selector" $selector "alias" $alias "chart" $chart "isInRelease" $isInRelease) }}
    {{- end }}
  {{- end }}
  {{- $record := lookup "v1" "ConfigMap" .Release.Namespace (print $name "-members") }}
  {{- $data := dig "data" dict $record }}
  {{- $pod := lookup "v1" "Pod" .Release.Namespace (print $name "-0") }}
  {{- $list := $data.ETCD_INITIAL_CLUSTER | default "" }}
  {{- $live := dict "connected" (not (empty $sets)) "others" $others "initialCluster" $list }}
  {{- $_ := set $live "selector" (dig "spec" "selector" "matchLabels" dict $set) }}
  {{- $_ := set $live "chart" (dig "metadata" "labels" "helm.sh/chart" "" $record) }}
  {{- $_ := set $live "bootstrapped" (hasKey $data "CETERA_VOTERS") }}
  {{- $_ := set $live "members" ($live.bootstrapped | ternary $data.CETERA_VOTERS (splitList "," $list | compact | len) | int) }}
  {{- $_ := set $live "pods" (dig "spec" "replicas" 0 $set) }}
  {{- $_ := set $live "readyPods" (dig "status" "readyReplicas" 0 $set) }}
  {{- $_ := set $live "persistent" (dig "spec" "volumeClaimTemplates" list $set | empty | not) }}
  {{- range dig "spec" "template" "spec" "volumes" list $set }}
    {{- if eq .name "peer" }}{{ $_ := set $live "peerSecret" (.secret).secretName }}{{ end }}
  {{- end }}
  {{- $_ := set $live "ids" (pick (dig "spec" "template" "spec" "securityContext" dict $set) "runAsUser" "runAsGroup" "fsGroup") }}
  {{- $_ := set $live "isForeign" (not (empty $set)) }}
  {{- range dig "spec" "template" "spec" "containers" list $set }}
    {{- if eq .name "cetera" }}{{ $_ := set $live "isForeign" false }}{{ end }}
  {{- end }}
  {{- /* These are the accounts and Secrets that the pods need until a rollout has replaced them. */}}
  {{- $_ := set (set $live "accounts" list) "secrets" list }}
  {{- range $spec := append $specs (dig "spec" dict $pod) }}
    {{- range .volumes }}
      {{- if eq .name "cetera-account" }}{{ $_ := append $live.accounts $spec.serviceAccountName | uniq | set $live "accounts" }}{{ end }}
      {{- with .secret }}{{ $_ := append $live.secrets .secretName | uniq | set $live "secrets" }}{{ end }}
    {{- end }}
  {{- end }}
  {{- $_ := set . "ceteraLive" $live }}
{{- end }}
{{- toYaml .ceteraLive }}
{{- end }}

{{/* Returns a true value if this chart created an object in this release. Takes the context and the object. */}}
{{- define "cetera.owns" -}}
{{- $ := first . }}
{{- $release := dig "metadata" "annotations" "meta.helm.sh/release-name" "" (last .) }}
{{- $chart := dig "metadata" "labels" "helm.sh/chart" "" (last .) }}
{{- if and (eq $release $.Release.Name) (regexMatch (printf "^%s-[0-9]" $.Chart.Name) $chart) }}true{{ end }}
{{- end }}
