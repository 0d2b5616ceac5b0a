apiVersion: v1
kind: Service
metadata:
  {{- include "cetera.metadata" (list . "") | nindent 2 }}
  {{- with .Values.service.annotations }}
  annotations: {{- include "cetera.textMap" . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "cetera.selector" . | nindent 4 }}
  ports:
    - {name: client, port: 2379}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "cetera.metadata" (list . "-headless") | nindent 2 }}
    app.kubernetes.io/component: member
spec:
  clusterIP: None
  # Members must find each other to become ready.
  publishNotReadyAddresses: true
  selector: {{- include "cetera.selector" . | nindent 4 }}
  ports:
    - {name: client, port: 2379}
    - {name: peer, port: 2380}
    - {name: metrics, port: 2381}
