{{- if and .Values.tls.peer.enabled (not .Values.tls.peer.existingSecret) }}
{{- $name := include "cetera.fullname" . }}
{{- $hosts := print "*." (include "cetera.domain" .) }}
{{- $existing := lookup "v1" "Secret" .Release.Namespace (print $name "-peer-tls") -}}
apiVersion: v1
kind: Secret
metadata:
  {{- include "cetera.metadata" (list . "-peer-tls") | nindent 2 }}
  annotations:
    cetera/hosts: {{ quote $hosts }}
type: kubernetes.io/tls
data:
  {{- /* The hosts differ only if an upgrade corrects the clusterDomain of a failed installation. */}}
  {{- if and $existing (eq $hosts (dig "metadata" "annotations" "cetera/hosts" $hosts $existing)) }}
  {{- toYaml $existing.data | nindent 2 }}
  {{- else }}
  {{- /* Nothing renews this certificate, so it must not expire. The CA's key is discarded. */}}
  {{- $ca := genCA (print $name "-ca") 36500 }}
  {{- $certificate := genSignedCert $name nil (list $hosts) 36500 $ca }}
  ca.crt: {{ b64enc $ca.Cert }}
  tls.crt: {{ b64enc $certificate.Cert }}
  tls.key: {{ b64enc $certificate.Key }}
  {{- end }}
{{- end }}
