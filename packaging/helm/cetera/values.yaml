# The number of members, also accepted as `replicas`. Change it with `helm upgrade`, because `kubectl scale` does not
# update the membership. 0 stops the cluster, and keeps its members and data.
replicaCount: 3

image:
  # Build the image with ./scripts/dist, and push it to your registry.
  repository: cetera
  # Defaults to the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# These two are part of the members' addresses, so they cannot change after installation.
fullnameOverride: ""
clusterDomain: cluster.local

# Kubernetes does not let these change after installation.
persistence:
  # If false, a member loses its data with its pod, and the cluster cannot survive losing most pods at once.
  enabled: true
  size: 8Gi
  # Defaults to the cluster's default class.
  storageClass: ""

# Server flags, without the leading dashes. `cetera --help-all` lists them.
config:
  auto-compaction-retention: 1h

# The web console at /ui/ on the client port: "off", read-only or read-write.
console: "off"

# Each secret has the keys tls.crt, tls.key and ca.crt.
tls:
  peer:
    # Cannot change after installation.
    enabled: true
    # By default, the chart generates a certificate once, valid for 100 years. Use a CA that signs nothing else.
    existingSecret: ""
  # Client TLS is on if existingSecret or certManager.issuerRef is set.
  client:
    existingSecret: ""
    certManager:
      # For example, {kind: ClusterIssuer, name: internal}. The issuer must provide ca.crt.
      issuerRef: {}
      extraDnsNames: []
    # Requires clients to present a certificate signed by ca.crt.
    requireCertificate: false

auth:
  # A secret with root's password, without a trailing newline. Setting it enables authentication.
  existingSecret: ""
  passwordKey: password

backup:
  # For example, s3://BUCKET/PREFIX?region=REGION.
  url: ""
  # A secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. For a web identity, set serviceAccountName instead.
  existingSecret: ""
  # A secret whose `key` holds the age keys that encrypt the archive. autoRestore needs a private key.
  encryptionSecret: ""
  # Restores the archive if every member has lost its volume.
  autoRestore: false

# Both need the Prometheus Operator, and the rules need the ServiceMonitor.
metrics:
  serviceMonitor:
    enabled: false
    interval: 30s
    labels: {}
  prometheusRule:
    enabled: false
    labels: {}
    # Where you host the manual's alert runbooks, such as https://example.com/cetera/docs/operations/alerts.html. Each
    # alert's runbook_url adds its section, as in #ceteranoleader. Defaults to the path docs/operations/alerts.md.
    runbookURL: ""

service:
  type: ClusterIP
  annotations: {}

podDisruptionBudget:
  enabled: true

# How long a hook waits for the cluster. Keep it below Helm's --timeout.
hookTimeout: 4m

# A member keeps its memory use below limits.memory, if that is set.
resources:
  requests:
    cpu: 100m
    memory: 128Mi

# These defaults meet the restricted Pod Security profile. If the platform assigns IDs, set the three IDs to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]

# By default, the members prefer different nodes and zones.
affinity: {}
topologySpreadConstraints: []
nodeSelector: {}
tolerations: []
priorityClassName: ""
serviceAccountName: ""
podAnnotations: {}
podLabels: {}
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
