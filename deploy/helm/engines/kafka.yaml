# Kafka for ../cluster.yaml. Needs the Strimzi operator.
apiVersion: kafka.strimzi.io/v1
kind: KafkaNodePool
metadata:
  name: nodes
  labels: {strimzi.io/cluster: veltrix-kafka}
spec:
  replicas: 3
  roles: [controller, broker]
  storage: {type: persistent-claim, size: 50Gi}
  resources:
    requests: {cpu: "1", memory: 2Gi}
    limits: {memory: 2Gi}
  template:
    pod:
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {strimzi.io/name: veltrix-kafka-kafka}
---
apiVersion: kafka.strimzi.io/v1
kind: Kafka
metadata:
  name: veltrix-kafka
spec:
  kafka:
    listeners:
      - {name: tls, port: 9093, type: internal, tls: true, authentication: {type: scram-sha-512}}
    authorization: {type: simple}
    config:
      default.replication.factor: 3
      min.insync.replicas: 2
      unclean.leader.election.enable: false
      auto.create.topics.enable: false
      broker.session.timeout.ms: 1500
      broker.heartbeat.interval.ms: 250
      controller.quorum.election.timeout.ms: 400
      controller.quorum.fetch.timeout.ms: 800
      replica.lag.time.max.ms: 5000
      replica.fetch.backoff.ms: 100
      socket.listen.backlog.size: 1024
  entityOperator:
    userOperator: {}
---
apiVersion: kafka.strimzi.io/v1
kind: KafkaUser
metadata:
  name: veltrix
  labels: {strimzi.io/cluster: veltrix-kafka}
spec:
  authentication:
    type: scram-sha-512
    password:
      valueFrom:
        secretKeyRef: {name: veltrix-kafka-login, key: VELTRIX_KAFKA_PASSWORD}
  authorization:
    type: simple
    acls:
      # The chart's job creates the topics and adds partitions.
      - resource: {type: topic, name: veltrix., patternType: prefix}
        operations: [Read, Write, Describe, DescribeConfigs, Create, Alter, AlterConfigs]
      - resource: {type: group, name: veltrix-, patternType: prefix}
        operations: [Describe]
      - resource: {type: cluster}
        operations: [Describe, DescribeConfigs]
