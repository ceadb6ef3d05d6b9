image:
  # The repository to which you pushed the Tidemill image. The tag defaults to the chart's version.
  repository: tidemill
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# These three values describe the initial cluster, and cannot be changed after it has started.
brokers: 3
replicationFactor: 3
partitions: 3

# The number of pods, once you add or remove brokers. See docs/operate/kubernetes.md. It defaults to `brokers`.
pods: null

# Additional broker settings, using the keys of the broker's configuration file.
settings: {}
#  history-days: 90
#  time-zone: Europe/Berlin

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
  # partition 1 is unavailable, or before an upgrade from release 0.2 is finished.
  sessionAffinity: None
  annotations: {}

# The brokers' service account. To grant access to a backup bucket, annotate it with a cloud role, for example
# eks.amazonaws.com/role-arn.
serviceAccount:
  create: false
  # Defaults to the name of the service if `create` is true, and to the namespace's default account otherwise.
  name: ""
  annotations: {}

# Additional volumes for the brokers, such as a shared backup directory, a backup key or CA certificates.
extraVolumes: []
#  - {name: backups, persistentVolumeClaim: {claimName: backups}}
extraVolumeMounts: []
#  - {name: backups, mountPath: /mnt/backups}

# TLS for clients: the name of a secret of type kubernetes.io/tls. The certificate must cover the host name that clients
# use. It must also cover *.NAME-brokers.NAMESPACE.svc, where NAME is the name of the service, because the preStop hook
# connects to that name. With a private CA, set TIDEMILL_CA in `env`, for example to /etc/tidemill/tls/ca.crt.
tls:
  secret: ""

# TLS between brokers: the name of a secret with the keys tls.crt, tls.key and ca.crt. The certificate must cover
# *.peers.tidemill.
peerTls:
  secret: ""
  # Without a secret, a new installation generates its own certificate, and upgrades keep it. Tools that only render the
  # chart, such as Argo CD, would generate another one each time, so they must set `secret`.
  generate: true

# Authentication: the name of a secret whose users.toml key contains a users file (see `tidemill user add`). This enables
# password authentication. If `settings` has an oidc-issuer, users authenticate there and the file only assigns roles.
users:
  secret: ""

# Additional environment variables for the brokers. If authentication is enabled, the preStop hook needs credentials to
# check the cluster's health: set either TIDEMILL_USER and TIDEMILL_PASSWORD, or TIDEMILL_TOKEN.
env: []

# How long the preStop hook waits for all replicas to be healthy before a broker stops. This keeps a rolling upgrade
# from costing a partition its quorum.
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
