{{/* Returns a JSON array with the value at a dotted path, or an empty one. Takes the context and the path. */}}
{{- define "cetera.value" -}}
{{- $found := list (first .).Values }}
{{- range splitList "." (last .) }}
  {{- $parent := first $found }}
  {{- $found = list }}
  {{- if and (kindIs "map" $parent) (hasKey $parent .) }}{{ $found = list (get $parent .) }}{{ end }}
{{- end }}
{{- toJson $found }}
{{- end }}

{{/* Returns a line for each value that is accepted but not applied. An error would fail the upgrade of its release. */}}
{{- define "cetera.warnings" -}}
{{- $values := .Values }}
{{- $rbac := $values.auth.rbac | default dict }}
{{- $global := $values.global | default dict }}
{{- $password := include "cetera.password" . | fromYaml }}
{{- $usesGlobalClass := and (eq (include "cetera.name" .) "etcd") $values.persistence.enabled }}
{{- $ignored := dict }}

{{- range $path := list "auth.client" "auth.peer" "serviceAccount" "nodeAffinityPreset" }}
  {{- $_ := set $ignored $path "it belongs to Bitnami's chart" }}
{{- end }}
{{- range $path, $replacement := .Files.Get "files/replaced-values.yaml" | fromYaml }}
  {{- $_ := set $ignored $path (print "use " $replacement " instead") }}
{{- end }}
{{- range list "defrag" "initialClusterToken" "preUpgradeJob" "removeMemberOnContainerTermination" "livenessProbe"
  "readinessProbe" "startupProbe" "image.debug" "auth.rbac.allowNoneAuthentication" }}
  {{- $_ := set $ignored . "Cetera does not need it" }}
{{- end }}
{{- range .Chart.IsRoot | ternary (list "enabled" "prefix" "timeout" "name" "auth.tls") list }}
  {{- $_ := set $ignored . "only a parent chart reads it" }}
{{- end }}

{{- /* Each row has a path, the value that needs no warning, whether the path is applied, and otherwise the reason. */}}
{{- $rows := list
  (list "replicaCount" 3 (eq (include "cetera.replicas" .) (toJson $values.replicaCount)) "replicas overrides it")
  (list "image.registry" "" (include "cetera.image" . | hasPrefix (toString $values.image.registry)) "image.repository or global.imageRegistry names another")
  (list "persistence.size" "8Gi" $values.persistence.enabled "persistence is disabled")
  (list "persistence.storageClass" "" $values.persistence.enabled "persistence is disabled")
  (list "persistence.storageClass" "" (not (and $usesGlobalClass $global.storageClass)) "global.storageClass overrides it")
  (list "global.storageClass" "" $usesGlobalClass "use persistence.storageClass instead")
  (list "global.defaultStorageClass" "" $usesGlobalClass "use persistence.storageClass instead")
  (list "autoCompactionRetention" 0 $values.autoCompactionRetention "config.auto-compaction-retention applies while it is empty, and 0 keeps all history")
  (list "config.auto-compaction-retention" "1h" (eq (get $values "autoCompactionRetention" | toString) "") "autoCompactionRetention overrides it")
  (list "config.auto-compaction-mode" "" (not $values.autoCompactionMode) "autoCompactionMode overrides it")
  (list "tls.peer.existingSecret" "" $values.tls.peer.enabled "peer TLS is disabled")
  (list "tls.client.certManager.extraDnsNames" list $values.tls.client.certManager.issuerRef "it needs issuerRef")
  (list "auth.passwordKey" "password" $values.auth.existingSecret "it needs auth.existingSecret")
  (list "auth.rbac.enabled" true (not $password) "a password enables authentication unless auth.rbac.create is false")
  (list "auth.rbac.rootPassword" "" $password.isRendered "a secret overrides it, or auth.rbac.create is false")
  (list "auth.rbac.existingSecret" "" $password "auth.rbac.create is false")
  (list "auth.rbac.existingSecretPasswordKey" "" (and $password $rbac.existingSecret) "it needs auth.rbac.existingSecret")
  (list "metrics.serviceMonitor.interval" "30s" $values.metrics.serviceMonitor.enabled "that object is disabled")
  (list "metrics.serviceMonitor.labels" dict $values.metrics.serviceMonitor.enabled "that object is disabled")
  (list "metrics.prometheusRule.labels" dict $values.metrics.prometheusRule.enabled "that object is disabled")
  (list "metrics.prometheusRule.runbookURL" "" $values.metrics.prometheusRule.enabled "that object is disabled")
  (list "networkPolicy.clients" list ($values.networkPolicy).enabled "that object is disabled")
  (list "networkPolicy.metrics" list ($values.networkPolicy).enabled "that object is disabled")
  (list "networkPolicy.allowExternal" false false "use networkPolicy.clients instead")
  (list "pdb.create" false $values.podDisruptionBudget.enabled "podDisruptionBudget.enabled is false")
  (list "securityContext.enabled" true false "set its fields to null instead")
}}
{{- if not (include "cetera.dropsIDs" .) }}
  {{- $reason := "the volumes may need the pods' IDs; to drop them anyway, set runAsUser, runAsGroup and fsGroup in podSecurityContext to null" }}
  {{- $rows = append $rows (list "podSecurityContext.enabled" true false $reason) }}
  {{- if and (include "cetera.adaptsToOpenShift" .) (pick ($values.podSecurityContext | default dict) "runAsUser" "runAsGroup" "fsGroup") }}
    {{- $_ := set $ignored "global.compatibility.openshift.adaptSecurityContext" $reason }}
  {{- end }}
{{- end }}
{{- /* Applying these would change the image of an existing release, or lock its clients out. */}}
{{- range list "image.tag" "auth.rbac.rootPassword" }}
  {{- $rows = append $rows (list . "" (ne (include "cetera.value" (list $ .)) "[0]") "the number 0 counts as empty, so quote it") }}
{{- end }}
{{- range concat ($values.extraEnvVars | default list) ($values.extraEnv | default list) }}
  {{- $flag := toString .name | trimPrefix "ETCD_" | lower | replace "_" "-" }}
  {{- range hasPrefix "ETCD_" (toString .name) | ternary (list (print "config." $flag) (camelcase $flag | untitle)) list }}
    {{- $rows = append $rows (list . (eq . "config.auto-compaction-retention" | ternary "1h" "") false "an extra variable overrides it") }}
  {{- end }}
{{- end }}
{{- range $rows }}
  {{- $given := include "cetera.value" (list $ (first .)) }}
  {{- if not (or (index . 2) (eq $given (slice . 1 2 | toJson))) }}{{ $_ := set $ignored (first .) (last .) }}{{ end }}
{{- end }}

{{- range $path, $reason := $ignored }}
{{- if not (has (include "cetera.value" (list $ $path)) (list "[]" "[null]")) }}
WARNING: {{ $path }} has no effect: {{ $reason }}.
{{- end }}
{{- end }}
{{- end }}
