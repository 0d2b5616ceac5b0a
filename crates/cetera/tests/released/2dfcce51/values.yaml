# The number of voting members, also accepted as `replicas`. 0 stops the cluster, and keeps its members and data.
replicaCount: 3

# Members that serve reads and watches at the Service NAME-replica, and never vote.
readReplicas:
  count: 0

image:
  # Build the image with ./scripts/dist, and push it to your registry.
  repository: cetera
  # Used if the repository names no registry. global.imageRegistry overrides both.
  registry: ""
  # Defaults to the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# These three are part of the members' addresses, so they cannot change after installation.
nameOverride: ""
fullnameOverride: ""
clusterDomain: cluster.local

# Added to every object. The pods get the labels too.
commonLabels: {}
commonAnnotations: {}

# Kubernetes does not let these change after installation. The manual shows how to enlarge the volumes.
persistence:
  # If false, a member loses its data with its pod, and the cluster starts empty after losing all pods at once.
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
    # By default, the members generate a certificate once. Use a CA that signs nothing else.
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

# The data of a new release. These values have no effect once a cluster with persistence has run.
restore:
  # A backup archive, in the form of backup.url.
  url: ""
  # An RFC 3339 time in that archive. Defaults to its end.
  toTime: ""
  # Instead of url, a file from `etcdctl snapshot save`: s3://BUCKET/KEY, or a path in extraVolumeMounts.
  snapshot: ""
  # As for the backup. If backup.existingSecret is set, its credentials are used instead.
  existingSecret: ""
  encryptionSecret: ""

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
  port: 2379
  annotations: {}

# Admits only the release's pods to the peer port.
networkPolicy:
  enabled: false
  # Who may reach the client port and the metrics port, as in a NetworkPolicy's `from`. An empty list admits everyone.
  clients: []
  metrics: []

# The members need the Role in templates/rbac.yaml. If you set this to false, grant it to their service account yourself.
rbac:
  create: true
# By default, the chart creates the account NAME-member.
serviceAccountName: ""

# How long a stopping member may wait until the cluster no longer needs it.
terminationGracePeriodSeconds: 30

podDisruptionBudget:
  enabled: true

# How long `helm install` waits for a healthy cluster. Keep it below Helm's --timeout.
hookTimeout: 4m

# A member keeps its memory use below limits.memory, if that is set.
resources:
  requests:
    cpu: 100m
    memory: 128Mi

# These defaults meet the restricted Pod Security profile. If the platform assigns IDs, set the three IDs to null.
# If the volumes have data and ignore fsGroup, as hostPath and NFS do, runAsUser must be the owner of that data.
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
# The hooks' pods get the entries of these two that turn something off, such as sidecar.istio.io/inject: false.
podAnnotations: {}
podLabels: {}
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
initContainers: []
sidecars: []
