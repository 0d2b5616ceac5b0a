{{- $name := include "cetera.fullname" . }}
{{- $formerNames := include "cetera.formerNames" . | fromJsonArray }}
{{- $live := include "cetera.live" . | fromYaml }}
{{- $hasRole := dig "create" true (.Values.rbac | default dict) }}
{{- $own := print $name "-member" }}
{{- /* The old pods guard the rollout that changes their account. Without Helm, assume that they have the chart's. */}}
{{- $accounts := prepend ($live.connected | ternary $live.accounts (list $own)) (include "cetera.serviceAccount" .) | uniq }}
{{- $keepsOwn := and $hasRole (ne (first $accounts) $own) }}
{{- if $live.connected }}
  {{- $keepsOwn = and (has $own $accounts) (include "cetera.owns" (list . (lookup "v1" "ServiceAccount" .Release.Namespace $own))) }}
{{- end }}
{{- if or (not .Values.serviceAccountName) $keepsOwn }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "cetera.metadata" (list . "-member") | nindent 2 }}
automountServiceAccountToken: false
{{- end }}
{{- if $hasRole }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "cetera.metadata" (list . "-member") | nindent 2 }}
rules:
  - {apiGroups: [apps], resources: [statefulsets], resourceNames: [{{ quote $name }}], verbs: [get, patch]}
  - {apiGroups: [apps], resources: [statefulsets], resourceNames: {{ append $formerNames (print $name "-replica") | toJson }}, verbs: [get]}
  - {apiGroups: [""], resources: [configmaps], resourceNames: [{{ $name }}-members], verbs: [get, patch]}
  {{- if and .Values.tls.peer.enabled (not .Values.tls.peer.existingSecret) }}
  - {apiGroups: [""], resources: [secrets], resourceNames: [{{ $name }}-peer-tls], verbs: [get, patch]}
  {{- end }}
  {{- range $formerNames }}
  - {apiGroups: [""], resources: [persistentvolumeclaims], resourceNames: [data-{{ . }}-0], verbs: [get]}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "cetera.metadata" (list . "-member") | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-member}
subjects:
  {{- range $accounts }}
  - {kind: ServiceAccount, name: {{ quote . }}, namespace: {{ quote $.Release.Namespace }}}
  {{- end }}
{{- end }}
