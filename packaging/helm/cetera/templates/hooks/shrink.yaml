{{- /*
Removes departing members while their pods still run. An upgrade that does not shrink skips this, so that it works on an
unhealthy cluster. A rollback always runs it, because Helm reuses the hooks that it rendered for the older revision.
*/}}
{{- $live := include "cetera.live" . | fromYaml }}
{{- $members := include "cetera.members" . | fromJsonArray }}
{{- $shrinks := and (lt (len $members) (int $live.members)) (or $live.bootstrapped $live.readyPods) }}
{{- if $members -}}
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "cetera.metadata" (list . "-shrink") | nindent 2 }}
  annotations:
    helm.sh/hook: pre-rollback{{ if $shrinks }},pre-upgrade{{ end }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  {{- $command := list . "ctl" "member" "shrink" "--keep" (join "," $members) "--timeout" .Values.hookTimeout }}
  {{- include "cetera.commandJob" $command | nindent 2 }}
{{- end }}
