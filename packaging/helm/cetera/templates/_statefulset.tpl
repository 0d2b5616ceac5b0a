{{/* Returns a StatefulSet. Takes the context, the number of pods, and whether they are read replicas. */}}
{{- define "cetera.statefulSet" -}}
{{- $ := first . }}
{{- $count := index . 1 }}
{{- $isReplica := last . }}
{{- $name := include "cetera.fullname" $ }}
{{- $selector := include ($isReplica | ternary "cetera.replicaSelector" "cetera.selector") $ }}
{{- $secrets := dict }}
{{- with include "cetera.peerSecret" $ }}{{ $_ := set $secrets "peer" . }}{{ end }}
{{- with include "cetera.clientSecret" $ }}{{ $_ := set $secrets "client" . }}{{ end }}
{{- with include "cetera.password" $ | fromYaml }}{{ $_ := set $secrets "auth" .secret }}{{ end }}
{{- with $.Values.backup.encryptionSecret }}{{ $_ := set $secrets "backup" . }}{{ end }}
{{- with ($.Values.restore).encryptionSecret }}{{ $_ := set $secrets "restore" . }}{{ end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "cetera.metadata" (list $ ($isReplica | ternary "-replica" "") dict (dict "cetera/chart" $.Chart.Name)) | nindent 2 }}
spec:
  replicas: {{ $count }}
  serviceName: {{ $name }}-headless
  # No member of a new cluster is ready until all of them run.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- $selector | nindent 6 }}
  template:
    metadata:
      {{- $labels := list (fromYaml $selector) (include "cetera.clusterLabel" $ | fromYaml) $.Values.podLabels $.Values.commonLabels }}
      labels: {{- include "cetera.textMap" $labels | nindent 8 }}
      {{- with $.Values.podAnnotations }}
      annotations: {{- include "cetera.textMap" (list .) | nindent 8 }}
      {{- end }}
    spec:
      {{- include "cetera.pod" $ | nindent 6 }}
      serviceAccountName: {{ include "cetera.serviceAccount" $ | quote }}
      {{- with $.Values.terminationGracePeriodSeconds }}
      terminationGracePeriodSeconds: {{ int . }}
      {{- end }}
      affinity:
        {{- with $.Values.affinity }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
            - weight: 100
              podAffinityTerm:
                topologyKey: {{ . }}
                labelSelector:
                  matchLabels: {{- $selector | nindent 20 }}
            {{- end }}
        {{- end }}
      {{- with $.Values.topologySpreadConstraints }}
      topologySpreadConstraints: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with $.Values.initContainers }}
      initContainers: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: cetera
          {{- include "cetera.container" $ | nindent 10 }}
          command: [cetera]
          envFrom:
            - configMapRef: {name: {{ $name }}-members}
            # Chart 0.1.0 recorded here that the cluster exists, which keeps empty members from creating another.
            - configMapRef: {name: {{ $name }}-bootstrapped, optional: true}
            {{- with ($.Values.restore).existingSecret }}
            - secretRef: {name: {{ quote . }}, optional: true}
            {{- end }}
            {{- with $.Values.backup.existingSecret }}
            - secretRef: {name: {{ quote . }}}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - {name: CETERA_STATEFULSET, value: {{ quote $name }}}
            {{- if $.Values.persistence.enabled }}
            - {name: CETERA_CHART, value: {{ quote $.Chart.Name }}}
            - {name: CETERA_RELEASE, value: {{ quote $.Release.Name }}}
            - {name: CETERA_FORMER_NAMES, value: {{ include "cetera.formerNames" $ | fromJsonArray | join "," | quote }}}
            {{- end }}
            {{- if and $secrets.peer (not $.Values.tls.peer.existingSecret) }}
            - {name: CETERA_GENERATED_SECRET, value: {{ quote $secrets.peer }}}
            {{- end }}
            {{- include "cetera.flagVariables" . | indent 12 }}
            {{- if $secrets.client }}
            - {name: ETCDCTL_ENDPOINTS, value: $(ETCD_ADVERTISE_CLIENT_URLS)}
            {{- end }}
            {{- include "cetera.credentials" $ | indent 12 }}
            {{- with concat ($.Values.extraEnvVars | default list) ($.Values.extraEnv | default list) }}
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
          {{- $sleep := div ($.Values.terminationGracePeriodSeconds | default 30) 2 | min 3 }}
          {{- if and $sleep (semverCompare ">=1.30-0" $.Capabilities.KubeVersion.Version) }}
          # The Service must drop this pod before its clients reconnect. The server then waits until stopping is safe.
          lifecycle:
            preStop:
              sleep: {seconds: {{ $sleep }}}
          {{- end }}
          resources: {{- toYaml $.Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/etcd}
            - {name: tmp, mountPath: /tmp}
            - {name: cetera-account, mountPath: /etc/cetera/kubernetes, readOnly: true}
            {{- range $volume, $_ := $secrets }}
            - {name: {{ $volume }}, mountPath: /etc/cetera/{{ $volume }}, readOnly: true}
            {{- end }}
            {{- with $.Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
        {{- with $.Values.sidecars }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      volumes:
        - {name: tmp, emptyDir: {}}
        # Unlike an automatically mounted token, this one does not reach the sidecars.
        - name: cetera-account
          projected:
            sources:
              - serviceAccountToken: {path: token}
              - configMap: {name: kube-root-ca.crt, items: [{key: ca.crt, path: ca.crt}]}
              - downwardAPI: {items: [{path: namespace, fieldRef: {apiVersion: v1, fieldPath: metadata.namespace}}]}
        {{- if not $.Values.persistence.enabled }}
        - {name: data, emptyDir: {}}
        {{- end }}
        {{- range $volume, $secret := $secrets }}
        - name: {{ $volume }}
          secret: {secretName: {{ quote $secret }}, defaultMode: 0440{{ if eq $volume "restore" }}, optional: true{{ end }}}
        {{- end }}
        {{- with $.Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  {{- if $.Values.persistence.enabled }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- /* Chart 0.1.0 ignored the global classes, and this field cannot change. */}}
        {{- $global := eq (include "cetera.name" $) "etcd" | ternary ($.Values.global | default dict) dict }}
        {{- with coalesce $global.storageClass $.Values.persistence.storageClass $global.defaultStorageClass }}
        storageClassName: {{ eq . "-" | ternary "" . | quote }}
        {{- end }}
        resources:
          requests: {storage: {{ quote $.Values.persistence.size }}}
  {{- end }}
{{- end }}
