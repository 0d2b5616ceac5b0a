{{- if and (include "cetera.live" . | fromYaml).connected (include "cetera.replicas" . | int) -}}
apiVersion: v1
kind: Pod
metadata:
  {{- $pod := include "cetera.commandMetadata" . | fromYaml }}
  {{- include "cetera.metadata" (list . "-test" $pod.labels (set $pod.annotations "helm.sh/hook" "test")) | nindent 2 }}
spec: {{- include "cetera.commandPod" (list . "status" "--wait" "1m") | nindent 2 }}
{{- end }}
