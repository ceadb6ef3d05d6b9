image:
  # Where the image of the release was pushed to; its version is that of the chart.
  repository: tidemill
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# All three are fixed when the cluster is founded. Later brokers join: see the manual on clusters.
brokers: 3
replicationFactor: 3
partitions: 3

# Any other setting of `tidemill start`, named as in its configuration file.
settings: {}
#  history-days: 90
#  time-zone: Europe/Berlin

resources:
  requests: {cpu: "1", memory: 1Gi}
  limits: {memory: 4Gi}

volume:
  size: 20Gi
  # A class with disks of the machine or fast block storage: each command waits for it.
  storageClass: ""

service:
  type: ClusterIP
  # Each broker keeps its own console logins. ClientIP sends all connections of a client to the same broker; behind an
  # ingress, use the ingress controller's cookie affinity instead.
  sessionAffinity: None
  annotations: {}

# The service account of the brokers. Annotate it to grant a cloud role for the backup bucket, for example with
# eks.amazonaws.com/role-arn.
serviceAccount:
  create: false
  # With `create`, this defaults to the name of the service; otherwise to the namespace's default account.
  name: ""
  annotations: {}

# More volumes for the brokers, such as a shared backup directory, a backup key or CA certificates.
extraVolumes: []
#  - {name: backups, persistentVolumeClaim: {claimName: backups}}
extraVolumeMounts: []
#  - {name: backups, mountPath: /mnt/backups}

# TLS for clients: a secret of type kubernetes.io/tls. Its certificate must cover the name by which clients reach the
# service, and *.NAME-brokers.NAMESPACE.svc, where NAME is the name of the service: the health check before a stop connects
# to that name. With a private CA, set TIDEMILL_CA in `env`, for example to /etc/tidemill/tls/ca.crt.
tls:
  secret: ""

# TLS between brokers: a secret with tls.crt, tls.key and ca.crt, whose certificate names *.peers.tidemill.
peerTls:
  secret: ""

# Logins: a secret whose key users.toml is the file that `tidemill user add` makes. If `settings` has an
# oidc-issuer, users log in there and the file assigns their roles.
users:
  secret: ""

# More variables of the brokers, such as TIDEMILL_TOKEN, with which a broker asks for the cluster's health before it
# stops. Needed where there are logins.
env: []

# Before a broker stops it waits for so long until all others follow, so that an upgrade never takes a majority away.
upgradePatienceSeconds: 300

metrics:
  # For the Prometheus operator: how to scrape, and the alerts of the release.
  serviceMonitor: false
  alerts: false
  labels: {}

nodeSelector: {}
tolerations: []
