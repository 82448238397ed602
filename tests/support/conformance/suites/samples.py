"""Tests the background invariant checker and the ledger samples that it reads, on SQLite and PostgreSQL.

The ledger is the main database. The checker verifies, for example, that seat counters (pools) match the
tickets, that decisions (command outcomes) and facts are numbered without gaps, and that facts have their
notices (queued mails). Violations are planted with raw SQL.
"""

from __future__ import annotations

import asyncio
import sqlite3
import threading
from collections.abc import AsyncIterator, Awaitable, Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.conformance.batches import PartitionOwner, new_partition_owner
from tests.support.conformance.on_postgres import open_pool, settings_of
from tests.support.conformance.postgres_faults import superuser
from tests.support.conformance.ticketing_examples import conference, register_with_addons
from tests.support.domain.partition import event_spec
from tests.support.engines import PostgresServer
from tests.support.manual_clock import ManualClock
from veltrix.adapters.memory import MemoryCoordinator, MemoryNotices
from veltrix.adapters.memory.coordinator import MemoryCluster
from veltrix.adapters.postgres import Postgres, PostgresLedger
from veltrix.adapters.postgres.roles import NOTIFICATION, PROCESSING
from veltrix.adapters.postgres.samples import PostgresSamples
from veltrix.adapters.sqlite import SqliteLedger
from veltrix.adapters.sqlite.samples import SqliteSamples
from veltrix.adapters.system import SystemClock
from veltrix.domain import limits
from veltrix.domain.commands import AdoptRules, Cancel
from veltrix.domain.facts import NumberedFact
from veltrix.domain.notices import addressees
from veltrix.observability.checker import Checker
from veltrix.observability.logging import captured
from veltrix.observability.metrics import Metrics
from veltrix.ports.errors import Unavailable
from veltrix.ports.ledger import Term
from veltrix.ports.notification.notices import Notice, Notices, PlannedNotices
from veltrix.ports.samples import Run, Samples

ExecuteSql = Callable[[str], Awaitable[None]]


@dataclass
class CheckedLedger:
    """A ledger and its sample reader. `execute_sql` bypasses the ledger's constraints."""

    ledger: Any
    samples: Samples
    execute_sql: ExecuteSql
    notices: Notices
    metrics: Metrics

    def checker(self) -> Checker:
        """A checker of partition 0."""
        return Checker(self.samples, self.ledger, self.notices, SystemClock(), self.metrics, 1)

    def violations(self) -> dict[str, float]:
        """Return the number of violations by invariant."""
        page = self.metrics.page()[0].decode().splitlines()
        counters = [line.split() for line in page if line.startswith("veltrix_invariant_violations_total{")]
        return {name.split('"')[1]: float(value) for name, value in counters if float(value)}


@pytest.fixture(params=["sqlite", "postgres"])
async def checked_ledger(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[CheckedLedger]:
    """An empty ledger on SQLite or PostgreSQL."""
    if request.param == "sqlite":
        ledger = await SqliteLedger.open(tmp_path / "ledger.db")
        samples = await SqliteSamples.open(tmp_path / "ledger.db")

        async def plant(statement: str) -> None:
            database = sqlite3.connect(tmp_path / "ledger.db", timeout=10)
            database.execute("PRAGMA ignore_check_constraints = ON")
            database.execute(statement)
            database.commit()
            database.close()

        yield CheckedLedger(ledger, samples, plant, MemoryNotices(), Metrics())
        await samples.close()
        await ledger.close()
        return
    server: PostgresServer = request.getfixturevalue("postgres_server")
    await (await open_pool(tmp_path, server, PROCESSING)).close()
    processing = await Postgres.open(settings_of(server, PROCESSING))
    notification = await Postgres.open(settings_of(server, NOTIFICATION))

    async def plant_in_postgres(statement: str) -> None:
        async with superuser(server) as connection:
            await connection.execute("SET search_path = ledger")
            await connection.execute("ALTER TABLE pools DROP CONSTRAINT never_oversold")
            await connection.execute(statement)
            # Restore the constraint for later tests, without validating existing rows.
            await connection.execute(
                "ALTER TABLE pools ADD CONSTRAINT never_oversold "
                "CHECK (taken >= 0 AND taken <= ceiling) NOT VALID"
            )

    # As in a cluster, samples are read with the notification role, which cannot write to the ledger.
    yield CheckedLedger(
        PostgresLedger(processing),
        PostgresSamples(notification),
        plant_in_postgres,
        MemoryNotices(),
        Metrics(),
    )
    await notification.close()
    await processing.close()


async def sell_tickets(
    checked_ledger: CheckedLedger, rules: int = limits.NEWEST_RULES
) -> tuple[PartitionOwner, str]:
    """Create an event with five sold tickets and one cancellation."""
    owner = await new_partition_owner(checked_ledger.ledger, rules=rules)
    event = await owner.create(event_spec(10))
    await owner.decide(*(owner.register(event) for _ in range(3)), owner.register(event, None, "std", "std"))
    cancelled = await owner.create_registration(event)
    await owner.decide(owner.envelope(Cancel(cancelled.id, ticket_number=None), event))
    await checked_ledger.ledger.relayed(0, owner.term, owner.state.next_seq - 1)
    return owner, event


def notices_of(numbered: NumberedFact) -> list[Notice]:
    """Return the mails that the notification service would queue for a fact."""
    fact = numbered.fact
    return [
        Notice(
            f"ntc_{numbered.partition}_{numbered.seq}",
            fact.organizer,
            fact.event,
            numbered.partition,
            numbered.seq,
            addressee.kind.value,
            addressee.registration.id,
            addressee.recipient or "",
            "email",
            addressee.key_id,
            numbered.log_time_ms,
        )
        for addressee in addressees(fact)
    ]


async def plan_notices(checked_ledger: CheckedLedger, *, skipped_seq: int = -1) -> None:
    """Record the notices of all facts except `skipped_seq`, as the planner does."""
    head = await checked_ledger.ledger.head(0)
    facts = await checked_ledger.ledger.facts(0, after_seq=0, limit=100)
    notices = [notice for fact in facts if fact.seq != skipped_seq for notice in notices_of(fact)]
    await checked_ledger.notices.record(
        0, after_seq=0, upto_seq=head.next_seq - 1, planned=PlannedNotices(notices=notices)
    )


async def test_samples_match_the_ledgers_pools_tickets_and_offsets(checked_ledger: CheckedLedger) -> None:
    assert await checked_ledger.samples.decisions(0, most=10) is None
    assert await checked_ledger.samples.facts(0, most=10) is None
    assert await checked_ledger.samples.balance("evt_none") is None
    owner, event = await sell_tickets(checked_ledger)
    assert await checked_ledger.samples.events(after="", limit=10) == [event]
    assert await checked_ledger.samples.events(event, limit=10) == []
    balance = await checked_ledger.samples.balance(event)
    assert balance is not None
    assert {pool: numbers.taken for pool, numbers in balance.pools.items()} == {"main": 5}
    assert dict(balance.tickets) == {"std": 5}
    offset, seq = owner.state.next_offset, owner.state.next_seq
    assert await checked_ledger.samples.decisions(0, most=1_000) == Run(
        offset, first=0, last=offset - 1, next_number=offset
    )
    assert await checked_ledger.samples.decisions(0, most=2) == Run(
        count=2, first=offset - 2, last=offset - 1, next_number=offset
    )
    assert await checked_ledger.samples.facts(0, most=1_000) == Run(
        seq - 1, first=1, last=seq - 1, next_number=seq
    )


async def test_waitlisted_addons_do_not_count_as_taken_seats(checked_ledger: CheckedLedger) -> None:
    owner = await new_partition_owner(checked_ledger.ledger)
    event = await owner.create(conference())
    for _ in range(4):
        await register_with_addons(owner, event, "workshop", "dinner")
    balance = await checked_ledger.samples.balance(event)
    assert balance is not None
    assert dict(balance.tickets) == {"std": 3, "workshop": 1, "dinner": 2}
    await checked_ledger.ledger.relayed(0, owner.term, owner.state.next_seq - 1)
    await plan_notices(checked_ledger)
    await checked_ledger.checker().round()
    assert checked_ledger.violations() == {}


async def test_consistent_ledger_passes_every_invariant(checked_ledger: CheckedLedger) -> None:
    await sell_tickets(checked_ledger)
    await plan_notices(checked_ledger)
    checker = checked_ledger.checker()
    await checker.round()
    await checker.round()
    assert checked_ledger.violations() == {}
    page = checked_ledger.metrics.page()[0].decode()
    counts = [line for line in page.splitlines() if line.startswith("veltrix_invariant_checks_total{")]
    assert counts
    assert [line for line in counts if line.endswith(" 0.0")] == []


@pytest.mark.parametrize(
    ("invariant", "statement"),
    [
        ("pools_balance", "UPDATE pools SET taken = taken + 1"),
        ("pools_balance", "UPDATE seats SET status = 'confirmed' WHERE status = 'cancelled'"),
        ("pools_within_capacity", "UPDATE pools SET taken = ceiling + 1"),
        ("facts_without_gap", "DELETE FROM facts WHERE seq = 3"),
        ("facts_without_gap", "UPDATE partitions SET next_seq = next_seq + 1"),
        ("decisions_without_gap", 'DELETE FROM decisions WHERE "offset" = 2'),
        ("terms_grow", "UPDATE partitions SET revision = revision - 1"),
        ("terms_grow", "UPDATE partitions SET next_offset = next_offset - 1"),
    ],
)
async def test_planted_violation_is_counted_and_logged_once(
    checked_ledger: CheckedLedger, invariant: str, statement: str
) -> None:
    await sell_tickets(checked_ledger)
    await plan_notices(checked_ledger)
    checker = checked_ledger.checker()
    await checker.round()
    assert checked_ledger.violations() == {}
    await checked_ledger.execute_sql(statement)
    with captured() as lines:
        await checker.round()
        await checker.round()
    assert invariant in checked_ledger.violations()
    logged = [line for line in lines if line["message"] == "invariant_violated"]
    assert [line["invariant"] for line in logged].count(invariant) == 1
    assert all(line["level"] == "error" and line["found"] for line in logged)


async def test_fact_without_its_notice_is_a_violation(checked_ledger: CheckedLedger) -> None:
    owner, _ = await sell_tickets(checked_ledger)
    await plan_notices(checked_ledger, skipped_seq=owner.state.next_seq - 1)
    with captured() as lines:
        await checked_ledger.checker().round()
    assert checked_ledger.violations() == {"decisions_have_notices": 1.0}
    [logged] = [line for line in lines if line["message"] == "invariant_violated"]
    assert logged["found"] == f"fact {owner.state.next_seq - 1} has no notice"


async def test_missing_notice_under_older_rules_is_not_a_violation(checked_ledger: CheckedLedger) -> None:
    """The previous release may not have sent a notice for that kind of fact."""
    owner, _ = await sell_tickets(checked_ledger, limits.BASE_RULES)
    await plan_notices(checked_ledger, skipped_seq=owner.state.next_seq - 1)
    await owner.decide(owner.envelope(AdoptRules(limits.NEWEST_RULES)))
    await checked_ledger.checker().round()
    assert checked_ledger.violations() == {}


async def test_closed_sample_reader_raises_unavailable(checked_ledger: CheckedLedger) -> None:
    close = getattr(checked_ledger.samples, "close", None)
    if close is None:
        await checked_ledger.samples._postgres.close()  # type: ignore[attr-defined] # PostgreSQL's own pool
    else:
        await close()
    with pytest.raises(Unavailable):
        await checked_ledger.samples.events(after="", limit=1)


async def test_closing_sqlite_samples_waits_for_a_cancelled_read(tmp_path: Path) -> None:
    """The cancelled read keeps running in its thread, and still needs the connection."""
    ledger = await SqliteLedger.open(tmp_path / "ledger.db")
    samples = await SqliteSamples.open(tmp_path / "ledger.db")
    begun, may_end, ended = threading.Event(), threading.Event(), threading.Event()

    def look(connection: sqlite3.Connection) -> None:
        begun.set()
        may_end.wait(HANG_TIMEOUT_S)
        connection.execute("SELECT count(*) FROM pools").fetchone()
        ended.set()

    reading = asyncio.create_task(samples._read(look))
    while not begun.is_set():  # noqa: ASYNC110 - a thread's event
        await asyncio.sleep(0.001)
    reading.cancel()
    closing = asyncio.create_task(samples.close())
    await asyncio.wait({closing}, timeout=0.05)
    assert not closing.done()
    may_end.set()
    await closing
    assert ended.is_set()
    await ledger.close()


async def test_second_checker_waits_until_the_first_stops(checked_ledger: CheckedLedger) -> None:
    running = asyncio.Event()

    class Signals(Metrics):
        """Metrics that signal when the checker becomes active."""

        def checker_active(self, active: bool) -> None:
            if active:
                running.set()

    cluster = MemoryCluster()
    coordinators = [MemoryCoordinator(cluster), MemoryCoordinator(cluster)]
    first = checked_ledger.checker()
    second = Checker(
        checked_ledger.samples, checked_ledger.ledger, checked_ledger.notices, SystemClock(), Signals(), 1
    )
    tasks = [asyncio.create_task(first.run(coordinators[0]))]
    await asyncio.sleep(0)
    tasks.append(asyncio.create_task(second.run(coordinators[1])))
    await asyncio.sleep(0)
    assert cluster.owners["checker"].owner == coordinators[0].member
    assert not running.is_set()
    tasks[0].cancel()
    await asyncio.wait_for(running.wait(), HANG_TIMEOUT_S)
    assert cluster.owners["checker"].term > Term(epoch=1, revision=1)
    tasks[1].cancel()
    await asyncio.gather(*tasks, return_exceptions=True)


async def test_checker_pauses_after_counting_many_tickets(
    checked_ledger: CheckedLedger, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Five tickets at 0.01 per second cause a pause of 500 s.

    Pauses keep the load independent of event size.
    """
    await sell_tickets(checked_ledger)
    monkeypatch.setattr("veltrix.observability.checker.CHECK_TICKETS_PER_S", 0.01)
    checker = checked_ledger.checker()
    clock = ManualClock()
    checker.clock = clock
    await checker.round()
    await checked_ledger.execute_sql("UPDATE pools SET taken = taken + 1")
    await checker.round()
    assert "pools_balance" not in checked_ledger.violations()
    clock.ms += 600_000
    await checker.round()
    assert checked_ledger.violations()["pools_balance"] == 1
