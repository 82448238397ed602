"""Tests restoring a lost server from its replica, the continuous copy that a real Litestream writes.

The replica is in a directory, or on a local S3 or SFTP server. `s3.is_down` simulates an outage.
`follow_advice` runs the command that the server suggests when it refuses to start.
"""

import asyncio
import os
import sqlite3
from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

import psutil
import pytest

from tests.support.e2e.running import until
from tests.support.replica.advice import follow_advice
from tests.support.replica.disaster import replicated_sale
from tests.support.replica.machine import running_machine
from tests.support.replica.storage import replica_settings, running_s3_server
from veltrix.app.replica.upkeep import STAMP_S
from veltrix.domain import limits
from veltrix.features.tasks.notifier import REVIEW_INTERVAL_MS, TASK_POLL_S


def keys_of(machine):
    """Return the server's encryption keys by id."""
    with closing(sqlite3.connect(machine.directory / "vault.db")) as vault:
        return dict(vault.execute("SELECT id, key FROM keys"))


async def test_a_machine_dies_while_people_order_and_pay(tmp_path):
    """Replicated orders survive, also after an outage of S3. Lost payments are named and pause sales."""
    async with running_s3_server(tmp_path) as s3, replicated_sale(tmp_path, s3.settings("one")) as sale:
        await sale.machine.wait_until_replicated()
        # Orders placed during the first outage reach the replica once S3 is back.
        buyers = sale.start_buyers(10)
        s3.is_down = True
        await until(lambda: len(sale.paid) >= 3 or buyers.done(), "payments")
        s3.is_down = False
        replicated_orders = set(sale.acknowledged)
        await sale.machine.wait_until_replicated()
        # A payment during the second outage is lost: the server is frozen before it can upload again.
        s3.is_down = True
        await sale.run_buyer(orders=1, pays=True)
        s3.is_down = False
        for process in sale.machine.processes():
            process.suspend()
        outcome = await sale.destroy_and_restore(buyers)
        assert outcome.lost_payments
        assert replicated_orders <= {row["id"] for row in await sale.machine.export(sale.key, sale.event)}


async def assert_invalid_restore_times_are_refused(machine):
    options = "restore", "--replica", "--master-key", str(machine.saved_key)
    _, output = await machine.run(*options, "--at", "2020-01-01 12:00")
    assert "a later time" in output
    exit_code, _ = await machine.run(*options, "--at", "yesterday")
    assert exit_code == 2  # a usage error
    _, output = await machine.run(*options, "--at", "2999-01-01 12:00+01:00")
    assert "in the future" in output


async def test_point_in_time_restore_does_not_undo_erasures(tmp_path):
    """The erased people are a contact, an attendee in another order and an invitee.

    `machine.order(event, 1)` orders as person1@example.org.
    """
    settings = replica_settings(tmp_path / "replica") | {"VELTRIX_VAULT_REPLICA_URL": str(tmp_path / "keys")}
    async with running_machine(tmp_path, settings) as machine:
        key = await machine.key()
        event = await machine.open_event(key)
        tickets = [{"category": "std", "attendee": {"name": "Guest", "email": "guest@example.org"}}]
        orders = [await machine.order(event, 1), await machine.order(event, 2, seats=tickets)]
        async with machine.organizer(key) as organizer:
            invitees = {"addresses": "invitee@example.org"}
            (await organizer.post(f"/v1/events/{event}/invitations", json=invitees)).raise_for_status()
        await until(lambda: bool(machine.mails("invitee@")), "the invitation")
        await machine.stop()
        restore_point = datetime.now(UTC).isoformat()
        await machine.start()
        async with machine.organizer(key) as organizer:
            for name in ("person1", "guest", "invitee"):
                erased = await organizer.post(
                    f"/v1/events/{event}/erasures", json={"email": f"{name}@example.org"}
                )
                erased.raise_for_status()
        await machine.order(event, 3)
        await until(lambda: bool(machine.mails("person3@")), "mail after the erasures")
        await machine.wait_until_replicated()
        keys_before = keys_of(machine)
        await machine.crash_and_wipe()
        assert {path.relative_to(tmp_path).parts[0] for path in tmp_path.rglob("vault.db")} == {"keys"}

        await assert_invalid_restore_times_are_refused(machine)
        assert (await machine.restore("--at", restore_point))["erasures"] == 3
        await machine.start()
        assert len(await machine.export(key, event)) == 2
        async with machine.organizer(key) as organizer:
            paths = [f"/v1/registrations/{order['link']}" for order in orders]
            bodies = [
                (await organizer.get(path)).text for path in (*paths, f"/v1/events/{event}/invitations")
            ]
        assert [name for name in ("person1@", "person2@", "guest@", "invitee@") if name in str(bodies)] == [
            "person2@"
        ]
        # An id that had a key before the crash must not have another key now.
        assert all(
            keys_before[key_id] == secret
            for key_id, secret in keys_of(machine).items()
            if keys_before.get(key_id)
        )

        await machine.order(event, 4)
        await machine.wait_until_replicated()
        await machine.crash_and_wipe()
        assert (await machine.restore("--pause-sales"))["open_items"][0]["kind"] == "paused_sales"
        await machine.start()
        assert len(await machine.export(key, event)) == 3
        exit_code, _ = await machine.run("audit")
        assert exit_code == 0


async def test_rehearsal_and_restore_work_with_ten_sftp_connections(tmp_path):
    async with (
        running_s3_server(tmp_path) as storage,
        running_machine(tmp_path, storage.sftp_settings) as machine,
    ):
        key = await machine.key()
        event = await machine.open_event(key)
        await machine.order(event, 1)
        await machine.wait_until_replicated()
        assert (await machine.empty_clone("trial").restore("--trial"))["verdict"] == "PASS"
        await machine.crash_and_wipe()
        await machine.restore()
        await machine.start()
        assert len(await machine.export(key, event)) == 1
        await machine.wait_until_replicated()


async def test_a_restore_skips_an_incomplete_snapshot(tmp_path):
    """Litestream keeps its snapshots at compaction level 9, in `ltx/9`."""
    replica = tmp_path / "replica"
    async with running_machine(tmp_path, replica_settings(replica)) as machine:
        key = await machine.key()
        event = await machine.open_event(key)
        await until(lambda: any(replica.rglob("vault.db/ltx/9/*.ltx")), "the snapshot")
        await machine.order(event, 1)
        await machine.wait_until_replicated()
        await machine.crash_and_wipe()
        snapshot = max(replica.rglob("vault.db/ltx/9/*.ltx"))
        os.truncate(snapshot, 100)
        await machine.restore()
        assert snapshot.stat().st_size == 100
        await machine.start()
        assert len(await machine.export(key, event)) == 1


async def test_empty_machine_must_restore_from_its_replica_with_the_right_key(tmp_path):
    """The test also checks that a killed Litestream is restarted, and that it exits with Veltrix."""
    async with (
        running_s3_server(tmp_path) as storage,
        running_machine(tmp_path, storage.settings("one")) as machine,
    ):
        key = await machine.key()
        event = await machine.open_event(key)
        await machine.wait_until_replicated()
        next(process for process in machine.processes() if process.name() == "litestream").kill()
        await machine.order(event, 1)
        await machine.wait_until_replicated()
        litestream = next(process for process in machine.processes() if process.name() == "litestream")
        await machine.kill()
        await until(
            lambda: not litestream.is_running() or litestream.status() == psutil.STATUS_ZOMBIE,
            "Litestream's exit",
        )
        machine.directory.rename(tmp_path / "lost")

        (tmp_path / "other").write_bytes(bytes(32))
        code, out = await machine.run("restore", "--replica", "--master-key", str(tmp_path / "other"))
        assert code == 3, out
        assert "not the master key" in out, out
        await follow_advice(machine, "--master-key", str(machine.saved_key))
        for file in machine.directory.glob("access.db*"):
            file.unlink()
        assert "access.db was taken from the replica" in (await follow_advice(machine))[1]
        await machine.start()
        assert len(await machine.export(key, event)) == 1


async def test_doctor_reports_replica_status_and_a_restart_keeps_the_sync_time(tmp_path):
    """While the replica's disk is missing, sales continue but `doctor` fails."""
    async with running_machine(tmp_path, replica_settings(tmp_path / "replica")) as machine:
        await machine.wait_until_replicated()
        code, out = await machine.doctor("--no-canary")
        assert code == 0, out
        assert "✓ replica: complete until" in out, out
        assert "! alerts" in out, out
        await machine.stop()
        synced_ms = machine.replica_status["synced_ms"]
        (tmp_path / "replica").rename(tmp_path / "away")
        await machine.start()
        code, out = await machine.doctor()
        assert code == 1, out
        assert "mount its disk" in out, out
        assert "✓ canary: a registration" in out, out
        assert machine.replica_status["synced_ms"] == synced_ms


@pytest.mark.slow
async def test_an_idle_server_hardly_writes_or_asks_the_storage(record_property):
    """The data is on a disk, because writes to memory are not counted."""

    def written_bytes():
        return sum(process.io_counters().write_bytes for process in machine.processes())

    with TemporaryDirectory(dir="/var/tmp") as directory:
        async with (
            running_s3_server(Path(directory)) as s3,
            running_machine(Path(directory), s3.settings("one")) as machine,
        ):
            await machine.order(await machine.open_event(await machine.key()), 1)
            review_s = REVIEW_INTERVAL_MS / 1000 + TASK_POLL_S  # the order's tasks may be reviewed that late
            await asyncio.sleep(review_s + STAMP_S + 2 * limits.REPLICA_COMPACTION_S)
            samples = []
            for _ in range(3):
                requests = s3.requests
                written = written_bytes()
                await asyncio.sleep(60)
                samples.append((s3.requests - requests, (written_bytes() - written) * 24 * 60 / 1e6))
    record_property("idle", f"requests a minute, and MB a day: {samples}")
    requests, megabytes = map(median, zip(*samples, strict=True))  # one minute may have a compaction
    assert requests < 3
    assert megabytes < 100
