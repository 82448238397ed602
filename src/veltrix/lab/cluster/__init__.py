"""Runs a cluster on this machine: the engines (Kafka, etcd, PostgreSQL) and Veltrix's services."""
