{{- if include "cetera.replicas" . | int -}}
apiVersion: v1
kind: Pod
metadata:
  {{- include "cetera.metadata" (list . "-test") | nindent 2 }}
  annotations:
    helm.sh/hook: test
spec: {{- include "cetera.commandPod" (list . "status" "--wait" "1m") | nindent 2 }}
{{- end }}
