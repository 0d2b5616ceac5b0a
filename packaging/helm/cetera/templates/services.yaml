{{- $live := include "cetera.live" . | fromYaml }}
{{- $hasReplicas := include "cetera.readReplicas" . | int }}
{{- $port := .Values.service.port | default 2379 | int }}
{{- $cluster := include "cetera.clusterLabel" . | fromYaml }}
{{- $pods := include "cetera.podSelector" . | fromYaml }}
{{- /* Clients must not reach another alias that has taken this one's name. */}}
{{- $mayBeShared := false }}
{{- range $live.others }}
  {{- $mayBeShared = or $mayBeShared (deepEqual .selector $live.selector) }}
{{- end -}}
apiVersion: v1
kind: Service
metadata:
  {{- include "cetera.metadata" (list . "" dict (.Values.service.annotations | default dict)) | nindent 2 }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- merge dict $pods ($mayBeShared | ternary $cluster dict) | toYaml | nindent 4 }}
  ports:
    - {name: client, port: {{ $port }}, targetPort: 2379}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "cetera.metadata" (list . "-headless" (merge (dict "app.kubernetes.io/component" "member") $cluster)) | nindent 2 }}
spec:
  clusterIP: None
  # Members must find each other to become ready.
  publishNotReadyAddresses: true
  selector: {{- omit $pods (ne $hasReplicas 0 | ternary "app.kubernetes.io/component" "") | toYaml | nindent 4 }}
  ports:
    - {name: client, port: 2379}
    - {name: peer, port: 2380}
    - {name: metrics, port: 2381}
{{- if $hasReplicas }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "cetera.metadata" (list . "-replica") | nindent 2 }}
spec:
  selector: {{- include "cetera.replicaSelector" . | nindent 4 }}
  ports:
    - {name: client, port: {{ $port }}, targetPort: 2379}
{{- end }}
