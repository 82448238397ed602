"""Overrides for `load_valid_config` that suit local test servers without TLS or logins.

None removes a setting.
"""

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
