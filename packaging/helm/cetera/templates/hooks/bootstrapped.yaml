{{- /*
Once the cluster has been healthy, a ConfigMap forbids another bootstrap, so that members that have all lost their
volumes do not serve an empty store. Containers read it when they start, so creating it restarts nothing.
*/}}
{{- $live := include "cetera.live" . | fromYaml }}
{{- if and (include "cetera.replicas" . | int) (not $live.bootstrapped) }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "cetera.metadata" (list . "-wait") | nindent 2 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec: {{- include "cetera.commandJob" (list . "status" "--wait" .Values.hookTimeout) | nindent 2 }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "cetera.metadata" (list . "-bootstrapped") | nindent 2 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-weight: "1"
data:
  ETCD_INITIAL_CLUSTER_BOOTSTRAP: "false"
{{- end }}
---
# Helm does not uninstall a hook's objects, so this hook replaces the ConfigMap and is then deleted.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "cetera.metadata" (list . "-bootstrapped") | nindent 2 }}
  annotations:
    helm.sh/hook: post-delete
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
