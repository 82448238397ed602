"""Tests `DatabaseImport`, which copies a single server's SQLite files into PostgreSQL.

The copy covers the ledger (events, orders and decisions), the notices (queued mails and webhooks) and the
`outreach` schema (notification settings, and admin actions such as a replay).

`importer.occupied()` lists the tables that have rows. `importer.compare` returns the number of equal rows,
and the first difference or "".
"""

from __future__ import annotations

from pathlib import Path

from tests.support.conformance.batches import LOG, ledger_rows, new_partition_owner
from tests.support.conformance.delivery_examples import (
    AMPLE_LIMITS,
    LEASE_MS,
    attempt_result,
    enqueue_notices,
    mail,
    webhook_notice,
)
from tests.support.conformance.on_postgres import (
    empty_tables,
    postgres_ledger,
    postgres_notices,
    postgres_outreach,
    settings_of,
)
from tests.support.conformance.settings_examples import ENDPOINT, secret, template
from tests.support.conformance.ticketing_examples import conference, with_guest
from tests.support.engines import PostgresServer
from veltrix.adapters.postgres.database_import import DatabaseImport
from veltrix.adapters.postgres.roles import OWNER
from veltrix.adapters.sql.notification_settings import SqlNotificationSettings
from veltrix.adapters.sqlite import OutreachFile, SqliteLedger, SqliteNotices
from veltrix.adapters.sqlite.dump import Dump
from veltrix.domain.circuit_breakers import Target, TargetState
from veltrix.ports.notification.admin_actions import AdminAction, AdminActionKind, Progress
from veltrix.ports.notification.channel import SendOutcome
from veltrix.ports.notification.notices import NoticeFilter, NoticeStatus
from veltrix.ports.notification.settings import Reason, Suppression
from veltrix.ports.queries import Filter


async def _fill(directory: Path) -> None:
    """Write sample rows to the SQLite notification and outreach databases."""
    notification_settings = SqlNotificationSettings(await OutreachFile.open(directory / "outreach.db"))
    await notification_settings.put_endpoint(ENDPOINT)
    await notification_settings.add_secret(secret("a", 100))
    await notification_settings.suppress([Suppression("org", "a1", "*", Reason.MANUAL, created_ms=1)])
    await notification_settings.save_template(template(1))
    action = AdminAction(
        AdminActionKind.REPLAY, "org", created_ms=500, wanted=NoticeFilter(), payload=b"\x00", request="cmd_1"
    )
    await notification_settings.add_action(action)
    await notification_settings.close()
    notices = await SqliteNotices.open(directory / "notices.db")
    await enqueue_notices(
        notices, mail(1, expires_ms=9_000), webhook_notice(2, ordered=True), webhook_notice(3, ordered=True)
    )
    claimed = await notices.claim(now_ms=1_000, limit=10, lease_ms=LEASE_MS, allowed=AMPLE_LIMITS)
    await notices.finish(
        [attempt_result(claim, NoticeStatus.REFUSED, 1_100, None, SendOutcome.REFUSED) for claim in claimed]
    )
    await notices.change_mail_usage("email", [(1_000, 1)], version=0)
    await notices.change_target(Target("ep_1", TargetState.DISABLED, since_ms=1, why="410"))
    await notices.carry_out(
        AdminAction(AdminActionKind.PING, "org", created_ms=500, seq=1), Progress(), now_ms=2_000
    )
    await notices.close()


async def test_notification_rows_are_imported_and_sequences_continue(
    tmp_path: Path, postgres_server: PostgresServer
):
    """The imported admin action `cmd_1` keeps the number 1, so a new action must get the number 2."""
    await _fill(tmp_path)
    await empty_tables(postgres_server, tmp_path, "veltrix")
    dump = Dump(tmp_path)
    importer = await DatabaseImport.open(settings_of(postgres_server, OWNER), vault=False)
    tables = [name for name in dump.tables if name.startswith(("notification.", "outreach."))]
    assert await importer.occupied() == []
    for table in tables:
        # The sample data must cover every table but these.
        assert dump.count(table) or table in (
            "notification.jobs",
            "notification.holds",
            "notification.bounces",
        )
        await importer.fill(table, dump.rows(table))
        assert await importer.compare(table, dump.rows(table)) == (dump.count(table), "")
    # `outreach.orders` holds the admin actions, and `notification.progress` the last one executed.
    assert set(await importer.occupied()) >= {"notification.progress", "outreach.orders"}
    await importer.complete(heads=[], topic_id="topic", log_partitions=1)
    importer.close()
    notices = await postgres_notices(tmp_path, postgres_server)
    notification_settings = await postgres_outreach(tmp_path, postgres_server)
    assert await notices.progress() == Progress(seq=1)
    assert len(await notices.attempts(mail(1).id)) == 1
    assert (await notices.counts())[NoticeStatus.REFUSED] == 2
    assert [row.notice for row in await notices.search(NoticeFilter(), before=None, limit=1)] == [
        webhook_notice(3, ordered=True)
    ]
    assert await notification_settings.endpoints() == [ENDPOINT]
    assert (
        await notification_settings.add_action(
            AdminAction(AdminActionKind.PING, "org", created_ms=1, request="cmd_1")
        )
        == 1
    )
    assert (
        await notification_settings.add_action(
            AdminAction(AdminActionKind.PING, "org", created_ms=1, request="cmd_2")
        )
        == 2
    )
    await notices.close()
    await notification_settings.close()


async def test_imported_ledger_has_the_same_rows_and_finds_guests_by_address(
    tmp_path: Path, postgres_server: PostgresServer
):
    source = await SqliteLedger.open(tmp_path / "ledger.db")
    commands = await new_partition_owner(source)
    event = await commands.create(conference())
    await commands.decide(with_guest(commands, event, "anna", "gina"))
    theatre = await commands.create(conference(slug="theatre", hall="[main]\nA: 1-3"))
    await commands.decide(commands.register(theatre))
    assert await source.taken_seats(theatre)
    before = await ledger_rows(source)
    matches = await source.registrations(Filter(event, guest="gina"), after=-1, limit=10)
    assert len(matches) == 1
    await source.close()
    await empty_tables(postgres_server, tmp_path, "veltrix")
    dump = Dump(tmp_path)
    importer = await DatabaseImport.open(settings_of(postgres_server, OWNER), vault=False)
    for table in (name for name in dump.tables if name.startswith("ledger.")):
        await importer.fill(table, dump.rows(table))
        assert await importer.compare(table, dump.rows(table)) == (dump.count(table), "")
    await importer.complete(heads=dump.heads(), topic_id=LOG.topic_id, log_partitions=LOG.partitions)
    importer.close()
    target = await postgres_ledger(tmp_path, postgres_server)
    assert await target.registrations(Filter(event, guest="gina"), after=-1, limit=10) == matches
    assert await ledger_rows(target) == before
    await target.close()
