"""Settings of a cluster on this machine."""

from __future__ import annotations

LOOPBACK = {
    "smtp_host": "127.0.0.1",
    "smtp_port": "1",  # nobody listens there
    "kafka_security": "plaintext",
    "kafka_username": None,
    "kafka_password": None,
    "postgres_vault_hosts": None,
    "postgres_tls": "disable",
    "etcd_ca_file": None,
    "etcd_username": None,
    "etcd_password": None,
}
