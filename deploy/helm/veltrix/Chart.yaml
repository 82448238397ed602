apiVersion: v2
name: veltrix
description: Event registration, fair and never oversold. One replica on SQLite, or a cluster on Kafka, PostgreSQL and etcd.
type: application
version: 2.0.0-dev0
appVersion: 2.0.0.dev0
kubeVersion: ">=1.27.0-0"
