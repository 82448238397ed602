"""`python -m benchmarks.mail_queue`: what a long queue of mails costs a new ticket, and a claim.

Needs PostgreSQL from `make engines`, and Linux for the CPU time of the server's processes.
"""

from __future__ import annotations

import argparse
import asyncio
import sqlite3
import tempfile
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager, closing
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from rich.box import SIMPLE_HEAD
from rich.console import Console
from rich.table import Table

from benchmarks import machine
from tests.support.conformance.notice_examples import LEASE_MS, attempt_result, enqueue_notices, notice
from tests.support.conformance.on_postgres import ClosingNotices, open_pool
from tests.support.conformance.postgres_faults import superuser
from tests.support.engines import PostgresServer
from tests.support.notification.harness import (
    NotificationHarness,
    address_of,
    event_spec,
    settings,
    stores_of,
)
from tests.support.shared_engines import hosting
from veltrix.adapters.memory import MemoryMailbox
from veltrix.adapters.postgres.roles import NOTIFICATION
from veltrix.adapters.sqlite import SqliteNotices
from veltrix.adapters.system import SystemClock, SystemEntropy
from veltrix.domain import limits
from veltrix.domain.commands import CancelEvent
from veltrix.domain.events.event import PoolSpec
from veltrix.notification.service import NotificationService
from veltrix.ports.notification.channel import Attempt, Mail
from veltrix.ports.notification.notices import Notices, NoticeStatus, PlannedNotices

SHORT_QUEUE = 2_000
ORGANIZERS = 10
CLAIMS = 50
FAST_GAP_MS, SLOW_GAP_MS = 20, 1_000
"""The times between two claims, by the clock that the store is given."""


class SlowMailbox(MemoryMailbox):
    """A mail server that takes 16 mails a second: half a second on each of eight connections."""

    def __init__(self) -> None:
        super().__init__()
        self._connections = asyncio.Semaphore(limits.MAIL_CONNECTIONS_MAX)

    async def send(self, mail: Mail) -> Attempt:
        async with self._connections:
            await asyncio.sleep(0.5)
            return await super().send(mail)


async def mails_before_ticket(directory: Path, people: int) -> int:
    """Cancel an event, and return the most mails that leave between one of five new orders and its ticket."""
    clock, mailbox = SystemClock(), SlowMailbox()
    notices = await SqliteNotices.open(directory / "announcement.db")
    harness = await NotificationHarness().begin()
    large = await harness.event(event_spec(pools=(PoolSpec("main", people),)))
    other = await harness.event(event_spec(slug="other"))
    for number in range(people):
        await harness.register(large, f"Person{number}")
    await notices.record(0, 0, harness.facts[-1].seq, PlannedNotices())  # skips their confirmations
    await harness.publish(await harness.submit(CancelEvent(), large))
    service = NotificationService(
        notices=notices,
        queries=harness.ledger,
        feed=harness.feed,
        vault=harness.vault,
        mail=[mailbox],
        clock=clock,
        entropy=SystemEntropy(),
        settings=settings(in_flight=2 * limits.MAIL_CONNECTIONS_MAX),
        stores=stores_of(notices),
    )
    await service.start()
    while sum((await notices.counts()).values()) < people:  # noqa: ASYNC110 - nothing signals it
        await asyncio.sleep(0.1)
    ahead = []
    for name in ("Ada", "Bob", "Cy", "Dan", "Eve"):
        sent_before, recipients = len(mailbox.tries), list[str]()
        await harness.register(other, name)
        await harness.publish(harness.facts[-1:])
        while address_of(name) not in recipients:
            await asyncio.sleep(0.1)
            recipients = [mail.recipient for mail in mailbox.tries[sent_before:]]
        ahead.append(recipients.index(address_of(name)))
    await service.stop()
    await notices.close()
    return max(ahead)


@dataclass
class Queue:
    """A store of announcements, in which each sent mail is replaced by a new one."""

    store: Notices
    hold_snapshot: Callable[[], Awaitable[object]]
    server_cpu_s: Callable[[], float] = lambda: 0.0
    now_ms: int = 1_000
    added: int = 0

    async def add(self, count: int) -> None:
        end = self.added + count
        for start in range(self.added, end, limits.FAN_OUT_PAGE):
            page = (
                replace(notice(seq, f"person{seq}"), organizer=f"org{seq % ORGANIZERS}", kind="event_changed")
                for seq in range(start, min(start + limits.FAN_OUT_PAGE, end))
            )
            await enqueue_notices(self.store, *page)
        self.added = end

    async def send(self, claims: int, gap_ms: int) -> float:
        """Send so many full claims, and return the mean CPU time of a claim in ms."""
        cpu_s = 0.0
        for _ in range(claims):
            self.now_ms += gap_ms
            before_s = self.server_cpu_s() + time.process_time()
            claimed = await self.store.claim(self.now_ms, limits.NOTICE_CLAIM_MAX, LEASE_MS)
            cpu_s += time.process_time() + self.server_cpu_s() - before_s
            assert len(claimed) == limits.NOTICE_CLAIM_MAX
            await self.store.finish([attempt_result(claim, NoticeStatus.ACCEPTED) for claim in claimed])
            await self.add(len(claimed))
        return cpu_s * 1000 / claims


@asynccontextmanager
async def on_sqlite(path: Path) -> AsyncIterator[Queue]:
    store = await SqliteNotices.open(path)
    with closing(sqlite3.connect(path)) as audit:

        async def hold_snapshot() -> None:
            audit.executescript("BEGIN; SELECT * FROM positions")

        yield Queue(store, hold_snapshot)
    await store.close()


@asynccontextmanager
async def on_postgres(server: PostgresServer, path: Path) -> AsyncIterator[Queue]:
    store = ClosingNotices(await open_pool(path, server, NOTIFICATION))
    await store.counts()  # connects
    async with superuser(server) as audit:
        pids = await audit.fetch("SELECT pid FROM pg_stat_activity WHERE usename = $1", NOTIFICATION)

        def server_cpu_s() -> float:
            return sum(int(Path(f"/proc/{pid}/schedstat").read_text().split()[0]) for (pid,) in pids) / 1e9

        begin = "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT FROM ledger.partitions"
        yield Queue(store, partial(audit.execute, begin), server_cpu_s)
    await store.close()


async def claim_times(
    opening: AbstractAsyncContextManager[Queue], waiting: int, sent: int
) -> dict[str, float]:
    """Return the CPU time of a claim in each situation. During the long audit, `sent` mails leave."""
    async with opening as queue:
        await queue.add(waiting)
        await queue.send(1, FAST_GAP_MS)  # prepares the statements
        times = {"without an audit": await queue.send(CLAIMS, FAST_GAP_MS)}
        await queue.hold_snapshot()
        times["during an audit"] = await queue.send(CLAIMS, FAST_GAP_MS)
        await queue.send(sent // limits.NOTICE_CLAIM_MAX, FAST_GAP_MS)
        queue.now_ms += LEASE_MS
        times[f"{sent:,} mails later in that audit"] = await queue.send(CLAIMS, FAST_GAP_MS)
        times["the same at one claim a second"] = await queue.send(CLAIMS, SLOW_GAP_MS)
    return times


async def measure(directory: Path, server: PostgresServer, people: int, waiting: int) -> Table:
    table = Table("what", "measured", "", box=SIMPLE_HEAD, pad_edge=False)
    for database, open_queue in (("SQLite", on_sqlite), ("PostgreSQL", partial(on_postgres, server))):
        short = await claim_times(open_queue(directory / "short"), SHORT_QUEUE, people)
        long = await claim_times(open_queue(directory / "long"), waiting, people)
        for situation, short_ms in short.items():
            table.add_row(
                f"a claim in {database}, {situation}",
                f"{long[situation] / short_ms:.2f} ×",
                f"{long[situation]:.1f} ms with {waiting:,} waiting, {short_ms:.1f} ms with {SHORT_QUEUE:,}; "
                "goal: 1.5 ×",
            )
    ahead = await mails_before_ticket(directory, people)
    table.add_row(f"mails before a new ticket, of an announcement to {people:,}", str(ahead), "goal: 50")
    return table


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--people", type=int, default=20_000, help="recipients of the announcement")
    parser.add_argument("--waiting", type=int, default=200_000, help="mails in the long queue")
    args = parser.parse_args()
    facts = machine.facts()
    with tempfile.TemporaryDirectory() as directory, hosting() as engines:
        table = asyncio.run(measure(Path(directory), engines.postgres(), args.people, args.waiting))
    table.add_section()
    for name, value in facts:
        table.add_row(name, "", value)
    Console(highlight=False).print(table)


if __name__ == "__main__":
    main()
