{{- $name := include "cetera.fullname" . }}
{{- $secrets := dict }}
{{- if .Values.tls.peer.enabled }}
  {{- $_ := set $secrets "peer" (.Values.tls.peer.existingSecret | default (print $name "-peer-tls")) }}
{{- end }}
{{- with include "cetera.clientSecret" . }}{{ $_ := set $secrets "client" . }}{{ end }}
{{- with .Values.auth.existingSecret }}{{ $_ := set $secrets "auth" . }}{{ end }}
{{- with .Values.backup.encryptionSecret }}{{ $_ := set $secrets "backup" . }}{{ end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "cetera.metadata" (list . "") | nindent 2 }}
spec:
  replicas: {{ include "cetera.replicas" . }}
  serviceName: {{ $name }}-headless
  # No member of a new cluster is ready until all of them run.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "cetera.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "cetera.selector" . | fromYaml) .Values.podLabels | include "cetera.textMap" | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{- include "cetera.textMap" . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "cetera.pod" . | nindent 6 }}
      affinity:
        {{- with .Values.affinity }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
            - weight: 100
              podAffinityTerm:
                topologyKey: {{ . }}
                labelSelector:
                  matchLabels: {{- include "cetera.selector" $ | nindent 20 }}
            {{- end }}
        {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: cetera
          {{- include "cetera.container" . | nindent 10 }}
          command: [cetera]
          envFrom:
            - configMapRef: {name: {{ $name }}-members}
            - configMapRef: {name: {{ $name }}-bootstrapped, optional: true}
            {{- with .Values.backup.existingSecret }}
            - secretRef: {name: {{ quote . }}}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            {{- include "cetera.flagVariables" . | indent 12 }}
            {{- if $secrets.client }}
            - {name: ETCDCTL_ENDPOINTS, value: $(ETCD_ADVERTISE_CLIENT_URLS)}
            {{- end }}
            {{- include "cetera.credentials" . | indent 12 }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: client, containerPort: 2379}
            - {name: peer, containerPort: 2380}
            - {name: metrics, containerPort: 2381}
          # Allows an hour to replay the log or to restore a backup.
          startupProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 1800
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            timeoutSeconds: 5
            failureThreshold: 6
          # Until this fails, the Service sends clients to a member that was removed.
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 1
            failureThreshold: 2
            timeoutSeconds: 5
          {{- if semverCompare ">=1.30-0" .Capabilities.KubeVersion.Version }}
          # The Service must drop this pod before its clients reconnect.
          lifecycle:
            preStop:
              sleep: {seconds: 3}
          {{- end }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/etcd}
            - {name: tmp, mountPath: /tmp}
            {{- range $volume, $_ := $secrets }}
            - {name: {{ $volume }}, mountPath: /etc/cetera/{{ $volume }}, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - {name: tmp, emptyDir: {}}
        {{- if not .Values.persistence.enabled }}
        - {name: data, emptyDir: {}}
        {{- end }}
        {{- range $volume, $secret := $secrets }}
        - name: {{ $volume }}
          secret: {secretName: {{ quote $secret }}, defaultMode: 0440}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  {{- if .Values.persistence.enabled }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ quote .Values.persistence.size }}}
  {{- end }}
