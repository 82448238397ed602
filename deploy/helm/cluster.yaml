# Values for a cluster on the engines in engines/, in the same namespace.
# Replace the public address and the mail account.
publicUrl: https://tickets.example.org
# Files of up to 64 MB are uploaded. Controllers that refuse large requests need to be told.
ingress: {enabled: true, className: traefik, tlsSecret: tickets-tls}

config:
  log: {partitions: 12}
  notification: {channel: smtp, sender: "Tickets <tickets@example.org>"}
  smtp: {host: mail.example.org, username: tickets}
  kafka:
    bootstrap_servers: ["veltrix-kafka-kafka-bootstrap:9093"]
    security: sasl+tls
    username: veltrix
    ca_file: /etc/veltrix/kafka/ca.crt
  postgres:
    hosts: ["veltrix-postgres-rw:5432"]
    tls: verify-full
    ca_file: /etc/veltrix/postgres/ca.crt
    monitor_backup: false # watch the backups with the metrics of CloudNativePG
  etcd:
    endpoints: ["veltrix-etcd-0.veltrix-etcd:2379", "veltrix-etcd-1.veltrix-etcd:2379", "veltrix-etcd-2.veltrix-etcd:2379"]
    ca_file: /etc/veltrix/etcd/ca.crt
    certificate_file: /etc/veltrix/etcd/tls.crt
    key_file: /etc/veltrix/etcd/tls.key

# They have VELTRIX_KAFKA_PASSWORD and VELTRIX_SMTP_PASSWORD.
settingsSecrets: [veltrix-kafka-login, veltrix-smtp-login]

cluster:
  enabled: true
  superuserSecret: veltrix-postgres-superuser
  certificates:
    etcd: veltrix-etcd-client
    kafka: veltrix-kafka-cluster-ca-cert
    postgres: {secret: veltrix-postgres-ca, files: [ca.crt]} # it also has the authority's key
