{{- $job := print .Release.Namespace "/" (include "cetera.fullname" .) }}
{{- if .Values.metrics.serviceMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "cetera.metadata" (list . "" (.Values.metrics.serviceMonitor.labels | default dict)) | nindent 2 }}
spec:
  selector:
    matchLabels: {{- include "cetera.selector" . | nindent 6 }}
      {{- include "cetera.clusterLabel" . | nindent 6 }}
  endpoints:
    - port: metrics
      interval: {{ quote .Values.metrics.serviceMonitor.interval }}
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ quote $job }}}
        # A member keeps its name when its address changes.
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- if .Values.metrics.prometheusRule.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "cetera.metadata" (list . "" (.Values.metrics.prometheusRule.labels | default dict)) | nindent 2 }}
spec:
  {{- /* Without the job, the rules would also match other releases and Kubernetes' own etcd. */}}
  {{- $rules := .Files.Get "files/alerts.yaml" | replace `{job="cetera"}` "" | fromYaml }}
  {{- /* After `--reuse-values`, the value can be absent. Prometheus would expand double braces in an annotation. */}}
  {{- $page := .Values.metrics.prometheusRule.runbookURL | default "" | replace "{" "%7B" | replace "}" "%7D" }}
  {{- $group := first $rules.groups }}
  {{- range $group.rules }}
    {{- /* A cluster that is stopped on purpose has no targets. */}}
    {{- if and (eq .alert "CeteraNoTargets") (eq (include "cetera.replicas" $) "0") }}
      {{- $_ := set $group "rules" (without $group.rules .) }}
    {{- end }}
    {{- $expr := regexReplaceAll `\b(up|(cetera|etcd|process)_\w+)\b` .expr (printf "${1}{job=%q}" $job) }}
    {{- $_ := set . "expr" (replace "}{" "," $expr) }}
    {{- if $page }}
      {{- $section := splitList "#" .annotations.runbook_url | last }}
      {{- $_ := set .annotations "runbook_url" (print $page "#" $section) }}
    {{- end }}
  {{- end }}
  {{- toYaml $rules | nindent 2 }}
{{- end }}
