# PostgreSQL for ../cluster.yaml. Needs CloudNativePG and its Barman Cloud plugin. Replace the bucket.
apiVersion: postgresql.cnpg.io/v1
kind: Cluster
metadata:
  name: veltrix-postgres
spec:
  instances: 3
  enableSuperuserAccess: true # for the chart's job, which creates roles and databases
  primaryUpdateMethod: switchover
  storage: {size: 50Gi}
  affinity: {podAntiAffinityType: required}
  postgresql:
    # A commit is on two servers, and only a standby that has every commit is promoted.
    synchronous: {method: any, number: 1, dataDurability: required, failoverQuorum: true}
    pg_hba: [hostnossl all all all reject]
    parameters:
      max_connections: "300"
      archive_timeout: 30s
      jit: "off"
      tcp_keepalives_idle: "3"
      tcp_keepalives_interval: "1"
      tcp_keepalives_count: "3"
      tcp_user_timeout: 5s
  plugins:
    - name: barman-cloud.cloudnative-pg.io
      isWALArchiver: true
      parameters: {barmanObjectName: veltrix-backups}
---
apiVersion: barmancloud.cnpg.io/v1
kind: ObjectStore
metadata:
  name: veltrix-backups
spec:
  retentionPolicy: 14d
  configuration:
    destinationPath: s3://backups/veltrix
    endpointURL: https://s3.example.org
    s3Credentials:
      accessKeyId: {name: veltrix-backup-login, key: id}
      secretAccessKey: {name: veltrix-backup-login, key: secret}
    # The storage provider encrypts, so whoever may read the bucket can read the backups.
    data: {compression: gzip, encryption: AES256}
    wal: {compression: gzip, encryption: AES256}
---
apiVersion: postgresql.cnpg.io/v1
kind: ScheduledBackup
metadata:
  name: veltrix-daily
spec:
  cluster: {name: veltrix-postgres}
  schedule: "0 30 3 * * *"
  immediate: true
  method: plugin
  pluginConfiguration: {name: barman-cloud.cloudnative-pg.io}
