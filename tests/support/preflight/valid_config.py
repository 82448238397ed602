"""A configuration that passes all preflight checks, for tests to break one setting at a time."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path

from veltrix.config import LoadedConfig, load
from veltrix.ops.preflight import Finding

VALID_ENVIRONMENT = {
    "HOME": "/home/someone",
    "VELTRIX_HTTP_PUBLIC_URL": "https://tickets.example.org",
    "VELTRIX_HTTP_TRUSTED_PROXIES": "127.0.0.1/32,10.0.0.0/24",
    "VELTRIX_LOG_PARTITIONS": "12",
    "VELTRIX_NOTIFICATION_CHANNEL": "smtp",
    "VELTRIX_NOTIFICATION_SENDER": "tickets@example.org",
    "VELTRIX_SMTP_HOST": "mail.example.org",
    "VELTRIX_KAFKA_BOOTSTRAP_SERVERS": "kafka-1:9092,kafka-2:9092,kafka-3:9092",
    "VELTRIX_KAFKA_SECURITY": "sasl+tls",
    "VELTRIX_KAFKA_USERNAME": "veltrix",
    "VELTRIX_KAFKA_PASSWORD": "pw",
    "VELTRIX_POSTGRES_HOSTS": "pg-1:5432,pg-2:5432,pg-3:5432",
    "VELTRIX_POSTGRES_VAULT_HOSTS": "vault-1:5432,vault-2:5432",
    "VELTRIX_POSTGRES_TLS": "verify-full",
    "VELTRIX_ETCD_ENDPOINTS": "etcd-1:2379,etcd-2:2379,etcd-3:2379",
    "VELTRIX_ETCD_CA_FILE": "/etc/veltrix/ca.pem",
    "VELTRIX_ETCD_USERNAME": "veltrix",
    "VELTRIX_ETCD_PASSWORD": "pw",
}


def load_valid_config(file: Path | None = None, **variables: str | None) -> LoadedConfig:
    """Load the valid configuration with overrides, named without `VELTRIX_`. None removes a variable."""
    changed = {f"VELTRIX_{name.upper()}": value for name, value in variables.items()}
    environ = {name: value for name, value in (VALID_ENVIRONMENT | changed).items() if value is not None}
    return load(file, environ=environ)


def codes(findings: Iterable[Finding]) -> set[str]:
    return {finding.code for finding in findings}


def describe_findings(findings: Iterable[Finding], code: str) -> list[str]:
    """Return "subject: value" for each finding with this code."""
    return [f"{finding.what}: {finding.value}" for finding in findings if finding.code == code]
