"""Tests the whole production readiness check, on a single server and on real Kafka, PostgreSQL and etcd."""

from __future__ import annotations

import os
import shutil

from tests.support.e2e.running import ServerProcess
from tests.support.notification.mail_server import MailServer, serving
from tests.support.preflight.loopback import LOOPBACK
from tests.support.preflight.valid_config import codes, load_valid_config
from veltrix.app.problems.storage import LATEST_BACKUP
from veltrix.ops.backup import back_up
from veltrix.ops.preflight import examine


async def test_single_machine_is_fit_for_production_only_with_a_recent_backup(tmp_path):
    platform = ServerProcess(tmp_path / "data")
    await platform.start()
    await platform.stop()
    (tmp_path / "data").chmod(0o700)
    async with serving(MailServer()) as server:
        no_engines = {"kafka_bootstrap_servers": None, "postgres_hosts": None, "etcd_endpoints": None}
        local_settings = {
            "data_directory": str(tmp_path / "data"),
            "smtp_port": str(server.port),
            "smtp_security": "none",
        }
        loaded = load_valid_config(
            **(LOOPBACK | no_engines | local_settings | {"http_trusted_proxies": "127.0.0.1/32"})
        )
        assert codes((await examine(loaded)).findings) >= {"no_backup"}
        report = await back_up(
            loaded.config, tmp_path / "backups", keys=None, keep=None, step=lambda *_: None
        )
        verdict = await examine(loaded)
        assert verdict.is_production_ready, verdict.findings
        os.utime(tmp_path / "data" / LATEST_BACKUP, (0, 0))
        assert not (await examine(loaded)).is_production_ready
        os.utime(tmp_path / "data" / LATEST_BACKUP)
        shutil.rmtree(report.directory)
        assert not (await examine(loaded)).is_production_ready


async def test_unprepared_single_node_engines_are_reported_as_incomplete_and_not_redundant(
    kafka_broker, postgres_server, etcd_server
):
    verdict = await examine(
        load_valid_config(
            **(
                LOOPBACK
                | {
                    "kafka_bootstrap_servers": kafka_broker,
                    "kafka_topic_prefix": "unprepared",
                    "postgres_hosts": f"{postgres_server.host}:{postgres_server.port}",
                    "postgres_user": postgres_server.superuser,
                    "postgres_database": "unprepared",
                    "etcd_endpoints": etcd_server,
                }
            )
        )
    )
    assert codes(verdict.findings) >= {
        "topic_missing",
        "database_missing",
        "kafka_brokers",
        "single_replica",
        "etcd_members",
        "asynchronous",
        "powerful_role",
    }
    assert not codes(verdict.findings) & {"kafka_unreachable", "postgres_unreachable", "etcd_unreachable"}
