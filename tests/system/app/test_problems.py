"""Tests that `veltrix doctor`, `veltrix top`, the metrics and chat alerts report each operational problem and
its resolution.

A real server runs against fake chat, SMTP and Stripe servers. Each context manager in `CAUSES` creates a
problem on entry and fixes it on exit.
"""

from __future__ import annotations

import asyncio
import json
import os
import shutil
import sqlite3
import time
from contextlib import asynccontextmanager, closing
from dataclasses import dataclass
from email import message_from_bytes
from email.policy import default

import httpx
import pytest

from tests.payment_doubles.stripe import KEY
from tests.support.clock import HANG_TIMEOUT_S
from tests.support.e2e.running import ServerProcess, until
from tests.support.notification.mail_server import MailServer, serving
from tests.support.observability.chat import Chat
from tests.support.observability.public_proxy import PublicProxy, public_proxy
from tests.support.observability.troubles import FaultInjectingShop, FaultyStripe, plant_stalled_jobs
from tests.support.serving import served_app
from veltrix.adapters.sqlite.litestream.state import Status
from veltrix.adapters.system import SystemClock, SystemEntropy
from veltrix.app.problems.storage import FAILED_BACKUP, LATEST_BACKUP
from veltrix.app.serving import serve
from veltrix.cli.common.options import load_config
from veltrix.cli.top.problems import problems
from veltrix.cli.top.scraping import fetch
from veltrix.config import LoadedConfig
from veltrix.domain import limits
from veltrix.foundation.web.authentication import new_api_key
from veltrix.observability.problems import ProblemKind
from veltrix.ops.audit import AuditReport
from veltrix.ops.backup import back_up
from veltrix.ops.doctor import DoctorOptions, examine_all
from veltrix.ops.findings import State
from veltrix.ops.preflight.problems import send_test_alerts
from veltrix.ops.stores import api_keys, documents
from veltrix.ports.access import Scope
from veltrix.ports.errors import Mismatch

SHORT_LIMITS = {
    "PROBLEM_CHECK_INTERVAL_S": 0.2,
    "ALERT_INTERVAL_S": 0.2,
    "ALERT_ROUNDS": 2,
    "BREAKER_PAUSE_S": 0.2,
    "BREAKER_FAILURES": 1,
    "CHECKOUT_OVERDUE_MS": 0,
}


@dataclass
class Machine:
    """The running server's configuration and URL, and the fakes that it talks to."""

    loaded: LoadedConfig
    chat: Chat
    smtp: MailServer
    stripe: FaultyStripe
    proxy: PublicProxy
    patch: pytest.MonkeyPatch
    url: str = ""

    @property
    def config(self):
        return self.loaded.config

    @property
    def data(self):
        return self.config.data.directory

    async def back_up(self, parent=None):
        await back_up(
            self.config, parent or self.data.parent / "backups", keys=None, keep=None, step=lambda *_: None
        )

    async def shop(self):
        """Return a context manager for an organizer whose event is paid through the fake Stripe."""
        key, text = new_api_key("acme", list(Scope), SystemEntropy(), SystemClock(), "shop")
        async with api_keys(self.config) as access:
            await access.add(key)
        return closing(await asyncio.to_thread(FaultInjectingShop, self.url, text, self.stripe))

    async def doctor(self):
        return await examine_all(self.loaded, DoctorOptions(self.url, canary=False), lambda _: None)

    async def reports(self, kind, words):
        """Count the messages with `words` in `doctor` and in `top`, and read the metric for `kind`."""
        rows = problems([await asyncio.to_thread(fetch, self.url)], [])
        async with httpx.AsyncClient(trust_env=False, timeout=HANG_TIMEOUT_S) as http:
            metrics = (await http.get(f"{self.url}/metrics")).text
        return (
            sum(
                words in f"{result.name}: {result.said}"
                for result in await self.doctor()
                if result.state is not State.OK
            ),
            sum(words in row["problem"] for row in rows),
            float(metrics.partition(f'veltrix_problems{{kind="{kind}"}}')[2].split()[0]),
        )

    async def wait_for_alert_checks(self):
        """Wait for enough periodic checks to trigger any pending alert. Each check sends a heartbeat."""
        target = self.chat.heartbeats + limits.ALERT_ROUNDS + 1
        await until(lambda: self.chat.heartbeats >= target, "more heartbeats")


@pytest.fixture
def cause():
    """The default for tests without this parameter."""


@pytest.fixture
async def machine(tmp_path, monkeypatch, cause):
    """Run `veltrix serve` in this process, so that its intervals can be short."""
    for name, value in SHORT_LIMITS.items():
        monkeypatch.setattr(limits, name, value)
    monkeypatch.setattr("veltrix.app.problems.storage.DATABASE_SCAN_TIME_SHARE", 0.5)
    chat = Chat()
    with closing(FaultyStripe(prompt=True)) as stripe:  # it sends its webhooks without delay
        async with (
            served_app(chat) as chat_url,
            serving(MailServer()) as smtp,
            public_proxy(tmp_path) as proxy,
        ):
            settings = {
                "HTTP_PORT": 0,
                "HTTP_PROCESSES": 0,
                "PAYMENTS_STRIPE_URL": stripe.url,
                "NOTIFICATION_CHANNEL": "smtp",
                "NOTIFICATION_SENDER": "Tickets <tickets@example.org>",
                "SMTP_HOST": "127.0.0.1",
                "SMTP_PORT": smtp.port,
                "SMTP_SECURITY": "none",
                "ALERTS_MAIL_TO": "operator@example.org",
                "ALERTS_CHAT_URL": f"{chat_url}/hooks/SECRET",
                "ALERTS_HEARTBEAT_URL": f"{chat_url}/push/SECRET?status=up",
            }
            if cause in (expiring_certificate, broken_proxy):
                settings["HTTP_PUBLIC_URL"] = proxy.url
                monkeypatch.setenv("SSL_CERT_FILE", str(proxy.certificate_file))
            platform = ServerProcess(tmp_path / "data")
            platform.settings = {f"VELTRIX_{name}": str(value) for name, value in settings.items()}
            for name, value in platform.environment().items():
                monkeypatch.setenv(name, value)
            machine = Machine(load_config(None), chat, smtp, stripe, proxy, monkeypatch)
            started = []
            task = asyncio.create_task(serve(machine.config, ready=started.append))
            await until(lambda: started or (task.done() and task.result()), "the start")
            machine.url = proxy.upstream = started[0].local_url
            yield machine
            task.cancel()
            await task


@asynccontextmanager
async def failed_backup(machine):
    with pytest.raises(NotADirectoryError):
        await machine.back_up(machine.data / "master.key" / "backups")
    yield
    await machine.back_up()


@asynccontextmanager
async def old_backup(machine):
    await machine.back_up()
    os.utime(machine.data / LATEST_BACKUP, (0, time.time() - 3 * 86_400))
    yield
    await machine.back_up()


@asynccontextmanager
async def late_replica(machine):
    status = machine.data / "replica.json"
    status.write_text(json.dumps({"synced_ms": SystemClock().now_ms() - 600_000, "error": "refused"}))
    yield
    status.write_text(json.dumps({"synced_ms": SystemClock().now_ms(), "error": ""}))


@asynccontextmanager
async def unusable_replica(machine):
    status = machine.data / "replica.json"
    current = {"synced_ms": 2**62, "error": ""}
    status.write_text(json.dumps(current | {"restore_error": "log.db: its copy is damaged"}))
    yield
    status.write_text(json.dumps(current | {"restore_error": ""}))


@asynccontextmanager
async def emptied_replica(machine):
    Status(synced_ms=2**62, emptied_ms=SystemClock().now_ms()).save(machine.data)
    yield
    Status(synced_ms=2**62, emptied_ms=SystemClock().now_ms() - limits.DAY_MS).save(machine.data)


@asynccontextmanager
async def damaged_page(machine):
    path = machine.data / "members.db"
    with closing(sqlite3.connect(path)) as connection:
        while connection.execute("PRAGMA wal_checkpoint(TRUNCATE)").fetchone()[0]:
            pass
        (size,) = connection.execute("PRAGMA page_size").fetchone()
        (page,) = connection.execute("SELECT rootpage FROM sqlite_master WHERE name = 'sessions'").fetchone()
    with path.open("r+b") as file:
        intact = os.pread(file.fileno(), size, (page - 1) * size)
        os.pwrite(file.fileno(), bytes(size), (page - 1) * size)
        yield
        os.pwrite(file.fileno(), intact, (page - 1) * size)


@asynccontextmanager
async def low_disk(machine):
    with machine.patch.context() as patch:
        patch.setattr(limits, "DISK_FREE_LOW_BYTES", shutil.disk_usage(machine.data).total)
        yield


@asynccontextmanager
async def refused_mail(machine):
    machine.smtp.answers["MAIL"] = "421 4.3.2 Service not available"
    with await machine.shop() as shop:
        await asyncio.to_thread(shop.buy)
        yield
        machine.smtp.answers.clear()
        await asyncio.to_thread(shop.buy)


@asynccontextmanager
async def expired_key(machine):
    with await machine.shop() as shop:
        machine.stripe.secret = "rk_live_other"
        await asyncio.to_thread(shop.try_to_pay)
    yield
    machine.stripe.secret = KEY


@asynccontextmanager
async def provider_outage(machine):
    machine.patch.setattr(limits, "PROVIDER_FAILING_S", 0)  # `top` also remembers failed requests
    with await machine.shop() as shop:
        machine.stripe.is_down = True
        await asyncio.to_thread(shop.try_to_pay)
    yield
    machine.stripe.is_down = False


@asynccontextmanager
async def stalled_jobs(machine):
    await asyncio.to_thread(plant_stalled_jobs, machine.config)
    with machine.patch.context() as patch:
        patch.setattr(limits, "STALLED_AFTER_S", 1)
        yield
    async with documents(machine.config) as store:
        for number in range(3):
            await store.remove("acme", "job", f"job_{number:032d}")


@asynccontextmanager
async def expiring_certificate(machine):
    machine.proxy.present(days_left=5)
    yield
    machine.proxy.present(days_left=60)


@asynccontextmanager
async def broken_proxy(machine):
    machine.proxy.upstream = ""
    yield
    machine.proxy.upstream = machine.url


CAUSES = {
    expiring_certificate: (ProblemKind.CERTIFICATE, "the certificate of 127.0.0.1"),
    broken_proxy: (ProblemKind.PUBLIC_ADDRESS, "cannot be opened"),
    failed_backup: (ProblemKind.BACKUP_FAILED, "the last backup failed"),
    old_backup: (ProblemKind.BACKUP_OLD, "the latest backup is old"),
    unusable_replica: (ProblemKind.REPLICA, "the replica could not be restored on trial"),
    emptied_replica: (ProblemKind.REPLICA, "the replica was deleted"),
    late_replica: (ProblemKind.REPLICA, "the replica is behind"),
    damaged_page: (ProblemKind.DATABASE, "members.db is damaged"),
    low_disk: (ProblemKind.DISK, "is nearly full"),
    refused_mail: (ProblemKind.MAIL, "mail cannot be sent"),
    expired_key: (ProblemKind.PAYMENTS, "Stripe refuses the API key of acme"),
    provider_outage: (ProblemKind.PAYMENTS, "Stripe does not answer"),
    stalled_jobs: (ProblemKind.STALLED, "work is stalled"),
}


def test_every_kind_has_a_cause():
    """A new kind of problem needs a row in `CAUSES`. The tests of a cluster cause three kinds."""
    elsewhere = {ProblemKind.OTHER, ProblemKind.REDUNDANCY, ProblemKind.BACKUP_GAP, ProblemKind.FAILOVER}
    assert {kind for kind, _ in CAUSES.values()} == set(ProblemKind) - elsewhere


@pytest.mark.parametrize("cause", CAUSES)
async def test_problem_and_resolution_are_reported_once_on_every_channel(machine, cause):
    kind, words = CAUSES[cause]
    async with cause(machine):
        await until(lambda: machine.chat.statuses_mentioning(words), "the alert")
        assert await machine.reports(kind, words) == (1, 1, 1)
        await machine.wait_for_alert_checks()
    await until(lambda: "Resolved" in machine.chat.statuses_mentioning(words), "the end")
    assert await machine.reports(kind, words) == (0, 0, 0)
    await machine.wait_for_alert_checks()
    assert machine.chat.statuses_mentioning(words) == ["Problem", "Resolved"]


async def test_a_working_shop_causes_no_alert(machine):
    with await machine.shop() as shop:
        await asyncio.to_thread(shop.buy)
    await machine.back_up()
    await machine.wait_for_alert_checks()
    assert machine.chat.messages == []


async def test_database_damage_is_reported_with_the_live_path_and_mailed(machine):
    """The backup's error must name the live file rather than its temporary copy."""
    async with damaged_page(machine):
        await until(lambda: machine.smtp.accepted, "the mail")
        with pytest.raises(Mismatch, match=f"^{machine.data}/members.db is damaged"):
            await machine.back_up()
        assert [result.state for result in await machine.doctor() if result.name == "database"] == [
            State.FAILED
        ]
    _, recipients, content, _ = machine.smtp.accepted[0]
    mail = message_from_bytes(content, policy=default)
    assert recipients == ["operator@example.org"]
    assert mail["Subject"] == f"[Veltrix] Problem: {machine.data}/members.db is damaged"
    assert "What to do: " in mail.get_content()
    assert "\nManual: http" in mail.get_content()


async def test_alert_check_names_the_failing_destination_without_its_url(machine):
    machine.chat.status = 404
    assert [
        (result.name, result.state, result.said) for result in await send_test_alerts(machine.config)
    ] == [
        ("alerts.chat_url", State.FAILED, "the server answered 404"),
        ("alerts.mail_to", State.OK, "a test alert was accepted"),
    ]


async def test_the_first_good_backup_leaves_the_newest_failed_ones(machine, tmp_path):
    parent = tmp_path / "backups"
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(AuditReport, "passed", False)
        _, failed = [await back_up(machine.config, parent, None, 2, lambda *_: None) for _ in range(2)]
    good = await back_up(machine.config, parent, None, 2, lambda *_: None)
    assert set(parent.iterdir()) == {failed.directory, good.directory}


async def test_backups_count_as_failed_from_a_failed_audit_until_one_passes(machine, tmp_path):
    parent = tmp_path / "backups"

    async def new_backup(*, audited=True):
        return (await back_up(machine.config, parent, None, 2, lambda *_: None, audited=audited)).directory

    good = await new_backup()
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(AuditReport, "passed", False)
        await new_backup()
    await new_backup(audited=False)
    assert "does not match the log" in (machine.data / FAILED_BACKUP).read_text()
    assert (machine.data / LATEST_BACKUP).read_text() == f"{good}\n"
    repaired = await new_backup()
    assert not (machine.data / FAILED_BACKUP).exists()
    assert good.exists()
    newest = await new_backup(audited=False)
    assert set(parent.iterdir()) == {repaired, newest}
