# By default one replica with its data on a volume. cluster.yaml beside this chart has values for a cluster.

# Required: the public address, which may have a path.
publicUrl: ""

image:
  repository: veltrix
  tag: "" # the chart's appVersion
  pullPolicy: IfNotPresent
imagePullSecrets: []

# More settings, as in veltrix.toml (docs/operators/configuration.md):
#   notification: {channel: smtp, sender: "Tickets <tickets@example.org>"}
#   smtp: {host: mail.example.org, username: tickets}
config: {}

# Secrets whose keys are settings as variables, such as VELTRIX_SMTP_PASSWORD.
settingsSecrets: []

# Lets the External Secrets Operator make such a secret.
externalSecret:
  enabled: false
  store: {kind: ClusterSecretStore, name: ""}
  refreshInterval: 1h
  # VELTRIX_SMTP_PASSWORD: path/in/the/store
  settings: {}

# Of the single replica.
storage:
  size: 10Gi
  className: "" # the cluster's default; use a local or block volume, not NFS
resources:
  requests: {cpu: "1", memory: 512Mi}
  limits: {memory: 2Gi}

service:
  port: 80
ingress:
  enabled: false
  className: ""
  annotations: {}
  tlsSecret: ""
# Networks of the ingress controller, whose word about a client's address is believed.
trustedProxies: [10.0.0.0/8]

networkPolicy:
  enabled: true
  # Who may connect to the HTTP port. If empty, all pods of the cluster, and trustedProxies: ingress controllers
  # may run on the network of their host.
  #   - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: ingress-nginx}}
  from: []
  # Who may read metrics of the services without a public port.
  metricsFrom: []

monitoring:
  # A PodMonitor, and a PrometheusRule with the alerts. Without the operator, see ../prometheus.yml.
  prometheusOperator: false
  # ConfigMaps that the sidecar of Grafana's chart loads.
  dashboards: false
  # The labels by which your Prometheus selects these resources, such as {release: kube-prometheus-stack}.
  labels: {}

cluster:
  enabled: false
  # Secret with the file master.key: 32 random bytes that must never change.
  masterKeySecret: veltrix-master-key
  # Secret with a password for each of PostgreSQL's roles: veltrix_owner, veltrix_registration,
  # veltrix_processing, veltrix_notification, veltrix_audit.
  passwordsSecret: veltrix-postgres-roles
  # Secret with username and password of a PostgreSQL superuser, for upgrades of the schema.
  superuserSecret: veltrix-postgres-superuser
  # Secrets with certificates, mounted at /etc/veltrix/NAME: {kafka: veltrix-kafka-cluster-ca-cert}. Of a secret
  # that has more than pods should see, name the files: {postgres: {secret: veltrix-postgres-ca, files: [ca.crt]}}
  certificates: {}
  registration: {replicas: 2, resources: {requests: {cpu: "1", memory: 512Mi}, limits: {memory: 2Gi}}}
  processing: {replicas: 2, resources: {requests: {cpu: "1", memory: 512Mi}, limits: {memory: 2Gi}}}
  notification: {replicas: 2, resources: {requests: {cpu: 250m, memory: 256Mi}, limits: {memory: 1Gi}}}
  ticker: {replicas: 2, resources: {requests: {cpu: 50m, memory: 128Mi}, limits: {memory: 512Mi}}}

nodeSelector: {}
tolerations: []
