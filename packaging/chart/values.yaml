image:
  # The repository to which you pushed the Tidemill image. The tag defaults to the chart's version.
  repository: tidemill
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# `helm upgrade` grows or shrinks the cluster when these two change. See docs/operate/kubernetes.md.
brokers: 3
replicationFactor: 3
# The initial number of partitions. It cannot be changed here.
partitions: 3

# The number of pods, if `brokers` must remain the initial size: under a tool that only renders the chart, or to restore a
# cluster that was resized.
pods: null

# The variables of the job that resizes the cluster. It uses the generated administrator and CA. With your own users, give it
# an administrator's TIDEMILL_USER and TIDEMILL_PASSWORD, or TIDEMILL_TOKEN. With your own private CA, set TIDEMILL_CA to
# /etc/tidemill/tls/ca.crt.
resizeJob:
  env: []
  envFrom: []

# Makes an installation restore a backup into its new volumes. Set `backup`, `to` or both, as for `tidemill backup restore`.
restore:
  # The ID of a backup.
  backup: ""
  # A time, such as 2026-01-31T14:30:00Z, or `latest`.
  to: ""
  # The store to read. It defaults to settings.backup-store.
  store: ""
  # Whether the original cluster has stopped for good. Otherwise, connectors and sinks are paused.
  replaceOriginal: false
  # The copy number, if an earlier restore of the same backup did not reach all brokers.
  copy: null
  # Each broker is restored once under this name. Helm generates one; tools that only render the chart must set it.
  name: ""

# Additional broker settings, using the keys of the broker's configuration file. They are stored in a ConfigMap, so
# refer to credentials by file or environment variable.
settings: {}
#  backup-store: s3://backups/prod
#  history-days: 90
#  time-zone: Europe/Berlin
#  sinks:
#    incidents:
#      type: webhook
#      url: https://example.com/hook
#      secret: {env: SINK_WEBHOOK_SECRET}

resources:
  requests: {cpu: "1", memory: 1Gi}
  limits: {memory: 4Gi}

volume:
  size: 20Gi
  # Use local disks or fast block storage, because every command waits for a disk write.
  storageClass: ""

service:
  type: ClusterIP
  # Set this to ClientIP to route each client to the same broker. The console needs that only for signing in while
  # partition 1 is unavailable.
  sessionAffinity: None
  annotations: {}

# Runs the webhook connector behind the service NAME-webhooks. The brokers receive the requests, or the connectors' pods
# if `connectors.enabled` is true.
webhooks:
  enabled: false
  service:
    type: ClusterIP
    port: 8086
    annotations: {}

# A Deployment that runs `tidemill connectors`, so that the brokers need no internet access. It shares `image`,
# `platformAssignsUser`, `podSecurityContext` and `settings.time-zone` with the brokers, but none of their secrets.
connectors:
  enabled: false
  replicas: 2
  # Whether to run the REST connector. It requires connector-allow in the settings below.
  rest: true
  # Flags of `tidemill connectors`, without the leading dashes.
  settings: {}
  #  connector-allow: [api.example.com]
  #  secrets-dir: /etc/tidemill/secrets
  resources:
    requests: {cpu: 250m, memory: 256Mi}
    limits: {memory: 1Gi}
  # Unless the chart generates the users, provide credentials here, such as TIDEMILL_USER and TIDEMILL_PASSWORD.
  env: []
  envFrom: []
  # The remaining values work like the brokers' values of the same name.
  serviceAccount:
    create: false
    name: ""
    annotations: {}
  extraVolumes: []
  extraVolumeMounts: []
  podLabels: {}
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []

# Each Ingress needs its own host. `tlsSecret` is the name of a secret with the certificate for that host. The two APIs need
# it, unless `externalTls` states that TLS is configured in another way, such as an annotation.
ingress:
  # The console and the REST API.
  http: {enabled: false, host: "", className: "", tlsSecret: "", externalTls: false, annotations: {}}
  # The gRPC API. Most controllers need an annotation that selects gRPC for the backend.
  grpc: {enabled: false, host: "", className: "", tlsSecret: "", externalTls: false, annotations: {}}
  # Requires `webhooks.enabled`.
  webhooks: {enabled: false, host: "", className: "", tlsSecret: "", annotations: {}}

# The brokers' service account. To grant access to a backup bucket, annotate it with a cloud role, for example
# eks.amazonaws.com/role-arn.
serviceAccount:
  create: false
  # Defaults to the name of the service if `create` is true, and to the namespace's default account otherwise.
  name: ""
  annotations: {}

# Additional volumes for the brokers, such as a shared backup directory, CA certificates or the secret files of sinks.
extraVolumes: []
#  - {name: backups, persistentVolumeClaim: {claimName: backups}}
extraVolumeMounts: []
#  - {name: backups, mountPath: /mnt/backups}

# An installation generates each of the next four secrets that you do not name. Upgrades keep them, and so does `helm uninstall`.
# A tool that only renders the chart, such as Argo CD, cannot read them again, so it must name its own.

# TLS for clients: the name of a secret of type kubernetes.io/tls. The certificate must cover the host name that clients
# use. It must also cover *.NAME-brokers.NAMESPACE.svc, where NAME is the name of the service, because the job that
# resizes the cluster connects to that name. To do without TLS, set settings.tls to false.
tls:
  secret: ""

# TLS between brokers: the name of a secret with the keys tls.crt, tls.key and ca.crt. The certificate must cover
# *.peers.tidemill. To let anyone who reaches the peer port read and change all data, set settings.peer-tls to false.
peerTls:
  secret: ""
  # Without a secret, false has the same effect as settings.peer-tls=false.
  generate: true

# Authentication: the name of a secret whose users.toml key contains a users file (see `tidemill user add`). If `settings` has
# an oidc-issuer, users authenticate there, the file only assigns roles, and none is generated. To give everyone full access
# without TLS, set settings.auth to none.
users:
  secret: ""

# Backups: the name of a secret whose backup.key key contains a key from `tidemill backup new-key`. With this key or the
# generated one, settings.backup-store also enables the log archive, hourly backups and a retention of seven days.
backupKey:
  secret: ""
  # A key is generated only for a new cluster. Set this to false to store backups without encryption.
  generate: true

# Additional environment variables for the brokers.
env: []
# Secrets and ConfigMaps whose keys become environment variables of the brokers.
envFrom: []
#  - secretRef: {name: sink-credentials}
#  - {secretRef: {name: process-secrets}, prefix: TIDEMILL_SECRET_}

# Additional labels and annotations for the brokers' pods.
podLabels: {}
podAnnotations: {}

# Pods run with the user and group ID 10001. Set this to true where the platform assigns the IDs, as OpenShift does.
platformAssignsUser: false
# Fields to add to the security context of all pods, or to replace in it, such as runAsUser and fsGroup.
podSecurityContext: {}

# How long a broker delays its stop while a partition needs it for its quorum, for example during a rolling upgrade.
upgradePatienceSeconds: 300

metrics:
  # For the Prometheus Operator: create a ServiceMonitor, and a PrometheusRule with Tidemill's alerts.
  serviceMonitor: false
  alerts: false
  labels: {}

# Spreads the brokers across the values of this node label, as far as possible. An empty value disables this.
zoneLabel: topology.kubernetes.io/zone

nodeSelector: {}
tolerations: []
