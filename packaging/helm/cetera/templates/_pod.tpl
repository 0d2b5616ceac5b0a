{{/* Returns the pod fields that members and hooks share. */}}
{{- define "cetera.pod" -}}
automountServiceAccountToken: false
{{- /* A Service named etcd would otherwise add ETCD_* variables. */}}
enableServiceLinks: false
{{- $context := omit (.Values.podSecurityContext | default dict) "enabled" }}
{{- if include "cetera.dropsIDs" . }}{{ $context = omit $context "runAsUser" "runAsGroup" "fsGroup" }}{{ end }}
securityContext: {{- toYaml $context | nindent 2 }}
{{- with .Values.nodeSelector }}
nodeSelector: {{- include "cetera.textMap" (list .) | nindent 2 }}
{{- end }}
{{- $pullSecrets := list }}
{{- range concat (.Values.imagePullSecrets | default list) ((.Values.global).imagePullSecrets | default list) }}
  {{- $pullSecrets = append $pullSecrets (kindIs "string" . | ternary (dict "name" .) .) }}
{{- end }}
{{- if not $pullSecrets }}{{ $pullSecrets = include "cetera.inheritedPullSecrets" . | fromJsonArray }}{{ end }}
{{- range $field, $value := set (pick .Values "priorityClassName" "tolerations") "imagePullSecrets" (uniq $pullSecrets) }}
{{- if $value }}
{{ $field }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{/*
Returns the default account's pull secrets as a JSON array, because the pods of chart 0.1.0 used that account. They
cannot go into the chart's account: OpenShift adds NAME-dockercfg to every account, and then owns the whole list.
*/}}
{{- define "cetera.inheritedPullSecrets" -}}
{{- $secrets := list }}
{{- $account := print (include "cetera.fullname" .) "-member" }}
{{- if eq $account (include "cetera.serviceAccount" .) }}
  {{- $defaults := (lookup "v1" "ServiceAccount" .Release.Namespace "default").imagePullSecrets }}
  {{- range $defaults }}
    {{- if not (contains "-dockercfg" (.name | default "")) }}{{ $secrets = $defaults }}{{ end }}
  {{- end }}
  {{- /* A pod that has a list does not get its account's. */}}
  {{- range and $secrets (lookup "v1" "ServiceAccount" .Release.Namespace $account).imagePullSecrets }}
    {{- if not (contains "-dockercfg" (.name | default "")) }}{{ $secrets = append $secrets . }}{{ end }}
  {{- end }}
{{- end }}
{{- toJson $secrets }}
{{- end }}

{{/*
Returns a true value if Bitnami's switches remove the pods' user and groups. Charts before 0.3.0 ignored them, so they
apply only where the platform assigns other IDs, and where it is certain that no volume belongs to the fixed ones.
*/}}
{{- define "cetera.dropsIDs" -}}
{{- $isAsked := or (not (dig "enabled" true (.Values.podSecurityContext | default dict))) (include "cetera.adaptsToOpenShift" .) }}
{{- if and $isAsked (.Capabilities.APIVersions.Has "security.openshift.io/v1") }}
  {{- $live := include "cetera.live" . | fromYaml }}
  {{- $mayOwnData := .Values.persistence.enabled }}
  {{- if and $mayOwnData $live.selector }}
    {{- $mayOwnData = $live.ids }}
  {{- else if and $mayOwnData $live.connected }}
    {{- /* Volumes outlive an uninstalled release. */}}
    {{- $mayOwnData = false }}
    {{- range include "cetera.members" . | fromJsonArray | default (list (print (include "cetera.fullname" .) "-0")) }}
      {{- $mayOwnData = or $mayOwnData (lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (print "data-" .)) }}
    {{- end }}
  {{- end }}
  {{- if not $mayOwnData }}true{{ end }}
{{- end }}
{{- end }}

{{- define "cetera.adaptsToOpenShift" -}}
{{- $mode := include "cetera.value" (list . "global.compatibility.openshift.adaptSecurityContext") | fromJsonArray | join "" }}
{{- if or (eq $mode "force") (and (eq $mode "auto") (.Capabilities.APIVersions.Has "security.openshift.io/v1")) }}true{{ end }}
{{- end }}

{{/* Returns the image. global.imageRegistry replaces the registry in image.repository, and image.registry does not. */}}
{{- define "cetera.image" -}}
{{- $host := regexFind "^(localhost|[^/]*[.:][^/]*)/" .Values.image.repository }}
{{- $registry := (.Values.global).imageRegistry | default $host | default .Values.image.registry }}
{{- with $registry }}{{ trimSuffix "/" . }}/{{ end }}
{{- trimPrefix $host .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion | include "cetera.text" }}
{{- end }}

{{/* Returns the container fields that members and hooks share. */}}
{{- define "cetera.container" -}}
image: {{ include "cetera.image" . | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext: {{- omit (.Values.securityContext | default dict) "enabled" | toYaml | nindent 2 }}
terminationMessagePolicy: FallbackToLogsOnError
{{- end }}

{{/* Returns the variables that give the command-line tools their credentials. */}}
{{- define "cetera.credentials" -}}
{{- if include "cetera.clientSecret" . }}
- {name: ETCDCTL_CACERT, value: /etc/cetera/client/ca.crt}
{{- end }}
{{- if .Values.tls.client.requireCertificate }}
- {name: ETCDCTL_CERT, value: /etc/cetera/client/tls.crt}
- {name: ETCDCTL_KEY, value: /etc/cetera/client/tls.key}
{{- end }}
{{- with include "cetera.password" . | fromYaml }}
- name: ROOT_PASSWORD
  valueFrom:
    secretKeyRef: {name: {{ quote .secret }}, key: {{ quote .key }}}
{{- /* With ETCDCTL_PASSWORD, etcdctl would take all of `--user NAME:PASSWORD` as the name. */}}
- {name: ETCDCTL_USER, value: "root:$(ROOT_PASSWORD)"}
{{- end }}
{{- end }}

{{/* Returns the spec of a pod that runs a command against the cluster. Takes the context and cetera's arguments. */}}
{{- define "cetera.commandPod" -}}
{{- $ := first . }}
{{- $endpoints := list }}
{{- range include "cetera.members" $ | fromJsonArray }}
  {{- $url := printf "%s://%s.%s:2379" (include "cetera.clientScheme" $) . (include "cetera.domain" $) }}
  {{- $endpoints = append $endpoints $url }}
{{- end }}
{{- include "cetera.pod" $ }}
{{- with $.Values.serviceAccountName }}
serviceAccountName: {{ quote . }}
{{- end }}
restartPolicy: Never
containers:
  - name: cetera
    {{- include "cetera.container" $ | nindent 4 }}
    command: {{ prepend (rest .) "cetera" | toJson }}
    env:
      - {name: ETCDCTL_ENDPOINTS, value: {{ join "," $endpoints | quote }}}
      {{- include "cetera.credentials" $ | indent 6 }}
    resources:
      requests: {cpu: 100m, memory: 32Mi}
      limits: {cpu: 500m, memory: 128Mi}
{{- with include "cetera.clientSecret" $ }}
    volumeMounts:
      - {name: client, mountPath: /etc/cetera/client, readOnly: true}
volumes:
  - name: client
    secret: {secretName: {{ quote . }}, defaultMode: 0440}
{{- end }}
{{- end }}

{{/* Returns the labels of such a pod, which no Service selects. */}}
{{- define "cetera.commandLabels" -}}
app.kubernetes.io/name: cetera-command
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/*
Returns the `labels` and `annotations` of such a pod, in YAML. With a sidecar it would never complete, so it gets the
members' entries that turn something off. Others could make it match their anti-affinity, or name a container it lacks.
*/}}
{{- define "cetera.commandMetadata" -}}
{{- $kept := dict "podLabels" dict "podAnnotations" dict }}
{{- range $name, $map := $kept }}
  {{- range $key, $value := get $.Values $name | default dict }}
    {{- if toString $value | regexMatch "(?i)^(false|no?|off|disabled?|none)$" }}
      {{- $_ := set $map $key $value }}
    {{- end }}
  {{- end }}
{{- end }}
{{- $labels := list (include "cetera.commandLabels" . | fromYaml) $kept.podLabels .Values.commonLabels -}}
labels: {{- include "cetera.textMap" $labels | nindent 2 }}
annotations: {{- include "cetera.textMap" (list $kept.podAnnotations) | nindent 2 }}
{{- end }}

{{/* Returns the spec of a Job for cetera.commandPod. The commands retry by themselves. */}}
{{- define "cetera.commandJob" -}}
backoffLimit: 0
ttlSecondsAfterFinished: 86400
template:
  metadata: {{- include "cetera.commandMetadata" (first .) | nindent 4 }}
  spec: {{- include "cetera.commandPod" . | nindent 4 }}
{{- end }}

{{/* Returns the annotations of a hook that is deleted once it has succeeded. Takes its events. */}}
{{- define "cetera.hook" -}}
helm.sh/hook: {{ . }}
helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
helm.sh/hook-output-log-policy: hook-failed
{{- end }}
