"""Tests for the preflight checks (of fitness for production) that need only the configuration and no server.

`load_valid_config()` returns a flawless cluster configuration. Its keywords override settings, and None
unsets one. Each `judge_*` function yields findings, which have a code, a level, the offending value, a reason
and a remedy.
"""

import resource
from dataclasses import replace

import pytest

from tests.support.preflight.valid_config import codes, describe_findings, load_valid_config
from veltrix.adapters.kafka.settings import KafkaSettings, durable_producer_config
from veltrix.config import load
from veltrix.ops.preflight.check import examine
from veltrix.ops.preflight.configuration import judge_backups, judge_configuration, judge_open_files

REMOTE_ADDRESS = "192.0.2.7"


def test_baseline_configuration_has_no_findings():
    assert list(judge_configuration(load_valid_config().config)) == []


@pytest.mark.parametrize(
    ("overrides", "code", "expected_value"),
    [
        ({"http_host": REMOTE_ADDRESS, "http_public_url": None}, "http_in_clear", REMOTE_ADDRESS),
        ({"http_public_url": "http://tickets.example.org"}, "public_url", "http://tickets.example.org"),
        ({"http_public_url": None}, "public_url", "not set"),
        ({"http_trusted_proxies": None}, "trusted_proxies", "none"),
        ({"http_trusted_proxies": "10.0.0.0/24"}, "trusted_proxies", "10.0.0.0/24"),
        ({"operations_host": REMOTE_ADDRESS}, "operations_open", REMOTE_ADDRESS),
        ({"notification_channel": "spool"}, "nobody_told", "spool"),
        ({"smtp_security": "none"}, "smtp_in_clear", "none"),
        ({"notification_lease": "40 s"}, "notice_lease", "40 s against 30 s + 10 s"),
        ({"notification_lease": "10 s", "smtp_timeout": "5 s"}, "webhook_lease", "10 s"),
        (
            {"kafka_security": "sasl"},
            "kafka_in_clear",
            "kafka-1:9092, kafka-2:9092",
        ),
        (
            {"kafka_security": "tls", "kafka_username": None, "kafka_password": None},
            "kafka_nobody",
            "neither is set",
        ),
        ({"postgres_tls": "disable"}, "postgres_in_clear", "disable to pg-1:5432"),
        ({"postgres_tls": "require"}, "postgres_in_clear", "require to pg-1:5432"),
        (
            {"etcd_ca_file": None, "etcd_username": None, "etcd_password": None},
            "etcd_in_clear",
            "etcd-1:2379",
        ),
        ({"etcd_username": None, "etcd_password": None}, "etcd_nobody", "neither is set"),
        ({"kafka_bootstrap_servers": "kafka-1:9092"}, "one_address", "kafka-1:9092"),
        ({"postgres_hosts": "pg-1:5432"}, "one_address", "pg-1:5432"),
        ({"postgres_vault_hosts": "vault-1:5432"}, "one_address", "vault-1:5432"),
        ({"etcd_endpoints": "etcd-1:2379"}, "one_address", "etcd-1:2379"),
        ({"postgres_vault_hosts": None}, "vault_beside_ledger", "the ledger's servers"),
        ({"kafka_replication": "2"}, "replication", "2"),
        ({"kafka_min_insync": "1"}, "min_insync", "1"),
        ({"kafka_min_insync": "3"}, "min_insync", "3 of 3"),
        ({"kafka_delivery_timeout": "3 s"}, "delivery_timeout", "3 s"),
        ({"kafka_delivery_timeout": "45 s"}, "outlives_clients", "45 s, 10 s"),
        ({"http_wait_default": "60 s"}, "outlives_clients", "10 s, 60 s"),
        ({"postgres_statement_timeout": "30 s", "notification_lease": "2 min"}, "statement_timeout", "30 s"),
        ({"etcd_call_timeout": "1500 ms"}, "call_timeout", "1.5 s against 2 s"),
        ({"etcd_lease_ttl": "20 s"}, "lease_ttl", "20 s"),
    ],
)
def test_each_flaw_is_reported_with_value_reason_and_remedy(overrides, code, expected_value):
    """The last assertion checks that no finding reveals the configured password, "pw"."""
    findings = list(judge_configuration(load_valid_config(**overrides).config))
    assert code in codes(findings)
    assert any(expected_value in description for description in describe_findings(findings, code)), (
        describe_findings(findings, code)
    )
    assert all(finding.why and finding.remedy for finding in findings)
    assert "pw" not in str(findings).replace("pwd", "")


def test_single_machine_deployment_gets_only_advice():
    engines = {"kafka_bootstrap_servers": None, "postgres_hosts": None, "etcd_endpoints": None}
    findings = list(judge_configuration(load_valid_config(**engines).config))
    assert codes(findings) == {"single_machine", "no_replica", "no_alerts"}
    assert {finding.level for finding in findings} == {"advice"}


@pytest.mark.parametrize("replica", [None, "same disk", "other disk"])
def test_only_a_replica_on_another_disk_ends_the_warnings_of_total_loss(tmp_path, replica):
    data = tmp_path / "data"
    data.mkdir()
    (data / "log.db").touch()
    environ = {"HOME": str(tmp_path), "VELTRIX_DATA_DIRECTORY": str(data)}
    is_safe = replica == "other disk"
    if replica:  # /dev is always a file system of its own
        environ["VELTRIX_REPLICA_URL"] = "/dev/replica" if is_safe else str(tmp_path / "replica")
    config = load(environ=environ).config
    (finding,) = judge_backups(config)
    assert finding.level == "danger"
    assert ("are lost" in finding.why) == (not is_safe)

    (data / "backed-up").write_text(str(tmp_path))
    assert codes(judge_backups(config, data.stat().st_mtime)) == (
        set() if is_safe else {"backup_beside_data"}
    )
    assert ("replica_beside_data" in codes(judge_configuration(config))) == (replica == "same disk")


def test_loopback_connections_need_no_tls_or_login():
    findings = judge_configuration(
        load_valid_config(
            kafka_bootstrap_servers="127.0.0.1:9092,localhost:9093",
            kafka_security="plaintext",
            kafka_username=None,
            kafka_password=None,
            postgres_hosts="127.0.0.1:5432,127.0.0.1:5433",
            postgres_vault_hosts="[::1]:5434,127.0.0.1:5435",
            postgres_tls="disable",
            etcd_endpoints="127.0.0.1:2379,127.0.0.1:2380",
            etcd_ca_file=None,
            etcd_username=None,
            etcd_password=None,
        ).config
    )
    assert codes(findings) == set()


def test_low_open_file_limit_is_reported():
    """The limit must cover a process's open requests and streams, plus a margin. -1 means unlimited.

    20,000 files are enough only when four processes share the connections.
    """
    config = load_valid_config().config
    assert codes(judge_open_files(config, limit=1_024)) == {"open_files"}
    assert codes(judge_open_files(config, limit=65_536)) == set()
    assert codes(judge_open_files(config, -1)) == set()
    assert codes(judge_open_files(config, limit=20_000)) == {"open_files"}
    one_machine = load(environ={"HOME": "/home/nobody", "VELTRIX_HTTP_PROCESSES": "4"}).config
    assert codes(judge_open_files(one_machine, limit=20_000)) == set()


def test_producer_is_always_idempotent_with_acks_all():
    settings = KafkaSettings(("kafka-1:9092",), delivery_timeout_s=1.0)
    for variant in (settings, replace(settings, security="tls", client_id="other", topic_prefix="x")):
        producer = durable_producer_config(variant)
        assert producer["acks"] == "all"
        assert producer["enable.idempotence"] is True


async def test_check_ignores_the_shells_open_file_limit(tmp_path, monkeypatch):
    """Findings must also not refer to `docs/`, which is not installed on a server."""
    monkeypatch.setattr(resource, "getrlimit", lambda _: (1_024, 1_024))
    findings = (await examine(load(environ={"HOME": str(tmp_path)}))).findings
    assert "single_machine" in codes(findings)
    assert "open_files" not in codes(findings)
    assert "docs/" not in repr(findings)
