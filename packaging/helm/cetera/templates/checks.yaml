{{- /* Rejects conflicting values, and upgrades that would break the cluster. */}}
{{- $client := .Values.tls.client }}
{{- if and $client.existingSecret $client.certManager.issuerRef }}
  {{- fail "set only one of tls.client.existingSecret and tls.client.certManager.issuerRef" }}
{{- end }}
{{- if and $client.requireCertificate (not (include "cetera.clientSecret" .)) }}
  {{- fail "tls.client.requireCertificate needs tls.client.existingSecret or tls.client.certManager.issuerRef" }}
{{- end }}
{{- range list "autoRestore" "encryptionSecret" "existingSecret" }}
  {{- if and (get $.Values.backup .) (not $.Values.backup.url) }}
    {{- fail (printf "backup.%s needs backup.url" .) }}
  {{- end }}
{{- end }}
{{- $restore := .Values.restore | default dict }}
{{- if and $restore.url $restore.snapshot }}
  {{- fail "set only one of restore.url and restore.snapshot" }}
{{- end }}
{{- range list "toTime" "encryptionSecret" }}
  {{- if and (get $restore .) (not $restore.url) }}
    {{- fail (printf "restore.%s needs restore.url" .) }}
  {{- end }}
{{- end }}
{{- if and $restore.existingSecret (hasPrefix "s3://" (.Values.backup.url | default "")) (not .Values.backup.existingSecret) }}
  {{- fail "restore.existingSecret would also apply to the backup; remove it, or set backup.existingSecret" }}
{{- end }}
{{- if and $restore.toTime (eq $restore.url .Values.backup.url) }}
  {{- fail "restore.toTime needs a backup.url other than restore.url, or a later installation could rewind the backup" }}
{{- end }}
{{- if and (include "cetera.readReplicas" . | int) (gt (len (include "cetera.fullname" .)) 44) }}
  {{- fail "readReplicas.count needs a name of at most 44 characters; set fullnameOverride" }}
{{- end }}
{{- if and .Values.metrics.prometheusRule.enabled (not .Values.metrics.serviceMonitor.enabled) }}
  {{- fail "metrics.prometheusRule.enabled needs metrics.serviceMonitor.enabled" }}
{{- end }}

{{- $live := include "cetera.live" . | fromYaml }}
{{- if regexMatch (printf `^%s-0\.[12]\.0(_|$)` .Chart.Name) $live.chart }}
  {{- fail (printf "this release has the chart %s; upgrade the chart and the image to 0.3.0 first" $live.chart) }}
{{- end }}
{{- $replicas := include "cetera.replicas" . | int }}
{{- if and $live.pods (not $live.persistent) (not $replicas) }}
  {{- fail "scaling to 0 would lose all data, because persistence.enabled is false; uninstall the release instead" }}
{{- end }}
{{- if and $replicas (lt $replicas (int $live.members)) (not $live.pods) }}
  {{- fail (printf "a stopped cluster cannot shrink; upgrade to replicaCount=%v first" $live.members) }}
{{- end }}
{{- /* The members record the cluster once they follow their StatefulSet. */}}
{{- $isUnmanaged := and $live.readyPods (not $live.bootstrapped) }}
{{- if and $isUnmanaged $replicas (lt $replicas (int $live.members)) }}
  {{- fail "the cluster cannot shrink until its members follow their StatefulSet; check that they can reach the API server and have their Role" }}
{{- end }}
{{- range until (and $live.bootstrapped (lt $replicas (int $live.members)) | ternary $replicas 0) }}
  {{- $pod := printf "%s-%d" (include "cetera.fullname" $) . }}
  {{- $isReady := false }}
  {{- range lookup "v1" "Pod" $.Release.Namespace $pod | dig "status" "conditions" list }}
    {{- $isReady = or $isReady (and (eq .type "Ready") (eq .status "True")) }}
  {{- end }}
  {{- if not $isReady }}
    {{- fail (printf "the cluster cannot shrink while %s is not ready, because it could lose its quorum" $pod) }}
  {{- end }}
{{- end }}
{{- if and $replicas $live.members (or $live.bootstrapped $live.readyPods) }}
  {{- $old := splitList "," $live.initialCluster | first }}
  {{- if not (hasPrefix $old (include "cetera.initialCluster" .)) }}
    {{- fail (printf "tls.peer.enabled and clusterDomain cannot change, because the cluster has the member %s" $old) }}
  {{- end }}
{{- end }}
{{- if and $isUnmanaged $live.peerSecret (ne $live.peerSecret (include "cetera.peerSecret" .)) }}
  {{- fail "the members cannot change their peer CA until they follow their StatefulSet; check that they can reach the API server and have their Role" }}
{{- end }}
{{- $selector := include "cetera.selector" . | fromYaml }}
{{- if and $live.selector (not (deepEqual $live.selector $selector)) }}
  {{- fail (printf "the StatefulSet %s has another selector, which cannot change. Restore nameOverride or, if another chart created it, follow docs/operations/from-bitnami.md" (include "cetera.fullname" .)) }}
{{- end }}
{{- if $live.isForeign }}
  {{- fail (printf "another chart created the StatefulSet %s; follow docs/operations/from-bitnami.md" (include "cetera.fullname" .)) }}
{{- end }}
{{- if and .Release.IsUpgrade (not $live.selector) }}
  {{- $isSwitch := not $live.initialCluster }}
  {{- range $live.others }}
    {{- /* A parent chart keeps its other StatefulSets, so only one with this chart's alias as its name counts. */}}
    {{- $hasSameName := pick .selector "app" "app.kubernetes.io/name" | values | has $.Chart.Name | and (not .alias) (not .chart) }}
    {{- if and (or (eq .alias $.Chart.Name) (regexMatch (printf "^%s-[0-9]" $.Chart.Name) .chart)) (not (hasSuffix "-replica" .name)) }}
      {{- fail (printf "nameOverride and fullnameOverride cannot change, because an empty cluster would replace %s" .name) }}
    {{- else if or (and $.Chart.IsRoot (hasPrefix "etcd-" .chart)) (and $isSwitch .isInRelease (or $.Chart.IsRoot $hasSameName)) }}
      {{- fail (printf "an empty cluster would replace %s; follow docs/operations/from-bitnami.md" .name) }}
    {{- end }}
  {{- end }}
  {{- if and $isSwitch .Chart.IsRoot }}
    {{- range (lookup "apps/v1" "Deployment" .Release.Namespace "").items }}
      {{- if eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" .) $.Release.Name }}
        {{- fail (printf "an empty cluster would replace the Deployment %s; start a new release from a snapshot with restore.snapshot" .metadata.name) }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
