{{- /* Rejects conflicting values, and upgrades that would break the cluster. */}}
{{- $client := .Values.tls.client }}
{{- if and $client.existingSecret $client.certManager.issuerRef }}
  {{- fail "set only one of tls.client.existingSecret and tls.client.certManager.issuerRef" }}
{{- end }}
{{- if and $client.requireCertificate (not (include "cetera.clientSecret" .)) }}
  {{- fail "tls.client.requireCertificate needs tls.client.existingSecret or tls.client.certManager.issuerRef" }}
{{- end }}
{{- if and .Values.auth.existingSecret (not .Values.tls.peer.enabled) }}
  {{- fail "auth.existingSecret needs tls.peer.enabled, because new members must present a certificate" }}
{{- end }}
{{- range list "autoRestore" "encryptionSecret" "existingSecret" }}
  {{- if and (get $.Values.backup .) (not $.Values.backup.url) }}
    {{- fail (printf "backup.%s needs backup.url" .) }}
  {{- end }}
{{- end }}
{{- if and .Values.metrics.prometheusRule.enabled (not .Values.metrics.serviceMonitor.enabled) }}
  {{- fail "metrics.prometheusRule.enabled needs metrics.serviceMonitor.enabled" }}
{{- end }}

{{- $live := include "cetera.live" . | fromYaml }}
{{- $replicas := include "cetera.replicas" . | int }}
{{- if and $live.pods (not $live.persistent) (not $replicas) }}
  {{- fail "scaling to 0 would lose all data, because persistence.enabled is false; uninstall the release instead" }}
{{- end }}
{{- if and $replicas (lt $replicas (int $live.members)) (not $live.pods) }}
  {{- fail (printf "a stopped cluster cannot shrink; upgrade to replicaCount=%v first" $live.members) }}
{{- end }}
{{- if and $replicas $live.members (or $live.bootstrapped $live.readyPods) }}
  {{- $old := splitList "," $live.initialCluster | first }}
  {{- if not (hasPrefix $old (include "cetera.initialCluster" .)) }}
    {{- fail (printf "tls.peer.enabled and clusterDomain cannot change, because the cluster has the member %s" $old) }}
  {{- end }}
{{- end }}
{{- if .Release.IsUpgrade }}
  {{- $selector := include "cetera.selector" . | fromYaml }}
  {{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items }}
    {{- if and (deepEqual .spec.selector.matchLabels $selector) (ne .metadata.name (include "cetera.fullname" $)) }}
      {{- fail (printf "fullnameOverride cannot change, because an empty cluster would replace %s" .metadata.name) }}
    {{- end }}
  {{- end }}
{{- end }}
