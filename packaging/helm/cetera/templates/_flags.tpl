{{/* Returns the server flags that the chart sets, in YAML. None may depend on the number of replicas. */}}
{{- define "cetera.flags" -}}
{{- $client := include "cetera.clientScheme" . }}
{{- $peer := include "cetera.peerScheme" . -}}
name: $(POD_NAME)
data-dir: /var/lib/etcd/data
listen-client-urls: {{ $client }}://0.0.0.0:2379
listen-peer-urls: {{ $peer }}://0.0.0.0:2380
listen-metrics-urls: http://0.0.0.0:2381
advertise-client-urls: {{ $client }}://$(POD_NAME).{{ include "cetera.domain" . }}:2379
initial-advertise-peer-urls: {{ $peer }}://$(POD_NAME).{{ include "cetera.domain" . }}:2380
initial-cluster-state: auto
initial-cluster-token: {{ include "cetera.host" . }}
console: {{ default "off" .Values.console | quote }}
{{- if .Values.tls.peer.enabled }}
peer-cert-file: /etc/cetera/peer/tls.crt
peer-key-file: /etc/cetera/peer/tls.key
peer-trusted-ca-file: /etc/cetera/peer/ca.crt
peer-client-cert-auth: true
# That check resolves the peer's address, and DNS lags behind a restarted pod.
peer-skip-client-san-verification: true
{{- end }}
{{- if include "cetera.clientSecret" . }}
cert-file: /etc/cetera/client/tls.crt
key-file: /etc/cetera/client/tls.key
{{- end }}
{{- if .Values.tls.client.requireCertificate }}
trusted-ca-file: /etc/cetera/client/ca.crt
client-cert-auth: true
{{- end }}
{{- with include "cetera.password" . | fromYaml }}
root-password-file: {{ print "/etc/cetera/auth/" .key | quote }}
{{- end }}
{{- if not .Values.persistence.enabled }}
# The data cannot come back, so waiting for it would not help.
initial-cluster-bootstrap: true
{{- end }}
{{- range $flag, $key := dict "restore-url" "url" "restore-snapshot" "snapshot" "restore-to-time" "toTime" }}
{{- with get ($.Values.restore | default dict) $key }}
{{ $flag }}: {{ include "cetera.literal" . | quote }}
{{- end }}
{{- end }}
{{- if (.Values.restore).url }}
{{- if .Values.restore.encryptionSecret }}
restore-key-file: /etc/cetera/restore/key
{{- end }}
{{- end }}
{{- with .Values.backup.url }}
backup-url: {{ include "cetera.literal" . | quote }}
{{- end }}
{{- if .Values.backup.encryptionSecret }}
backup-key-file: /etc/cetera/backup/key
{{- end }}
{{- if .Values.backup.autoRestore }}
backup-auto-restore: true
{{- end }}
{{- end }}

{{/*
Returns the chart's and the user's flags as variables, which `cetera config show` also sees. Takes the context and
whether the pod is a read replica.
*/}}
{{- define "cetera.flagVariables" -}}
{{- $ := first . }}
{{- $flags := include "cetera.flags" $ | fromYaml }}
{{- $reserved := list "initial-cluster" "initial-cluster-bootstrap" "config-file" "force-new-cluster" "read-replica" }}
{{- $reserved = concat $reserved (keys $flags) }}
{{- range $flag, $value := $.Values.config }}
  {{- if has $flag $reserved }}
    {{- fail (printf "config.%s conflicts with the chart's own settings; remove it" $flag) }}
  {{- end }}
  {{- $_ := set $flags $flag (include "cetera.literal" $value) }}
{{- end }}
{{- /* These values of Bitnami's chart take precedence over config, which has a default. */}}
{{- range $flag, $key := dict "auto-compaction-mode" "autoCompactionMode" "auto-compaction-retention" "autoCompactionRetention" }}
  {{- with get $.Values $key | include "cetera.literal" }}{{ $_ := set $flags $flag . }}{{ end }}
{{- end }}
{{- range $.Values.extraEnvVars }}
  {{- $flag := trimPrefix "ETCD_" .name | lower | replace "_" "-" }}
  {{- if hasPrefix "ETCD_" .name }}
    {{- if has $flag $reserved }}
      {{- fail (printf "extraEnvVars sets %s, which conflicts with the chart's own settings; remove it" .name) }}
    {{- end }}
    {{- $_ := unset $flags $flag }}
  {{- end }}
{{- end }}
{{- if last . }}
  {{- $flags = set (omit $flags "leader-priority") "read-replica" true }}
{{- end }}
{{- range $flag, $value := $flags }}
- {name: ETCD_{{ upper $flag | replace "-" "_" }}, value: {{ quote $value }}}
{{- end }}
{{- end }}

{{/* Formats a variable's value so that Kubernetes expands no $(NAME) in it. */}}
{{- define "cetera.literal" -}}
{{ include "cetera.text" . | replace "$" "$$" }}
{{- end }}
