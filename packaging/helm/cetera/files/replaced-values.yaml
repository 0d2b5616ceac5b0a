# Values of Bitnami's etcd chart and their replacements. Each is an error, or a warning if it is empty or disabled.
args: config
command: config
configuration: config
existingConfigmap: config
logLevel: config.log-level
maxProcs: config.threads
extraEnvVarsCM: extraEnv
extraEnvVarsSecret: extraEnv
containerSecurityContext: securityContext
resourcesPreset: resources
podAffinityPreset: affinity
podAntiAffinityPreset: affinity
nodeAffinityPreset.type: affinity
volumePermissions: podSecurityContext.fsGroup or podSecurityContext.runAsUser
startFromSnapshot: restore.snapshot
disasterRecovery: backup.url
serviceAccount.name: serviceAccountName
serviceAccount.annotations: serviceAccountName
image.digest: image.tag, as in TAG@DIGEST
image.pullSecrets: imagePullSecrets
auth.client.secureTransport: tls.client.existingSecret
auth.client.enableAuthentication: tls.client.requireCertificate
auth.peer.secureTransport: tls.peer.enabled
auth.peer.existingSecret: tls.peer.existingSecret
auth.token: config.auth-token
metrics.enabled: metrics.serviceMonitor.enabled
metrics.podMonitor: metrics.serviceMonitor.enabled
service.ports: service.port
networkPolicy.ingressNSMatchLabels: networkPolicy.clients
networkPolicy.ingressNSPodMatchLabels: networkPolicy.clients
networkPolicy.extraIngress: networkPolicy.clients
