{{- $live := include "cetera.live" . | fromYaml -}}
# The list is outside the pod template, so that scaling restarts no pod. The members add keys that record that the
# cluster exists, and annotations with their CAs.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- /* Helm shows no notes for a dependency or under `helm template`. */}}
  {{- $annotations := dict }}
  {{- with include "cetera.warnings" . }}{{ $_ := set $annotations "cetera/warnings" (trim .) }}{{ end }}
  {{- include "cetera.metadata" (list . "-members" dict $annotations) | nindent 2 }}
data:
  ETCD_INITIAL_CLUSTER: {{ include "cetera.initialCluster" . | default $live.initialCluster | quote }}
