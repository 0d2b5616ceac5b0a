{{- $live := include "cetera.live" . | fromYaml -}}
# The list is outside the pod template, so that scaling restarts no pod. A stopped cluster keeps its list.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "cetera.metadata" (list . "-members") | nindent 2 }}
data:
  ETCD_INITIAL_CLUSTER: {{ include "cetera.initialCluster" . | default $live.initialCluster | quote }}
