"""`python -m benchmarks.mail_queue`: what a long queue of mails costs a new ticket, and a claim.

Needs PostgreSQL from `make engines`, and Linux for the CPU time of the server's processes.

A claim among 200,000 waiting mails should cost at most 1.5 times as much as among 2,000. An open snapshot
stands for a running audit, during which PostgreSQL keeps the index entries of sent mails.
"""

from __future__ import annotations

import argparse
import asyncio
import sqlite3
import tempfile
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager, closing
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from statistics import median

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
from veltrix.ports.notification.channel import Attempt, Mail
from veltrix.ports.notification.notices import Notices, NoticeStatus, PlannedNotices
from veltrix.services.notification import fanout
from veltrix.services.notification.service import NotificationService

SHORT_QUEUE = 2_000
ORGANIZERS = 10
CLAIMS = 25
"""A round has so many claims from each queue."""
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
        for start in range(self.added, end, fanout.FAN_OUT_PAGE):
            page = (
                replace(notice(seq, f"person{seq}"), organizer=f"org{seq % ORGANIZERS}", kind="event_changed")
                for seq in range(start, min(start + fanout.FAN_OUT_PAGE, end))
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


async def alternate(queues: Sequence[Queue], gap_ms: int, rounds: int) -> list[float]:
    """Return each queue's median CPU time of a claim. The queues take turns, to share the machine's noise."""
    by_round = [[await queue.send(CLAIMS, gap_ms) for queue in queues] for _ in range(rounds)]
    return [median(times_ms) for times_ms in zip(*by_round, strict=True)]


async def claim_times(
    short: Queue, long: Queue, waiting: int, sent: int, rounds: int
) -> dict[str, list[float]]:
    """Return the CPU times of a claim in each situation. During the long audit, `sent` more mails leave."""
    queues = short, long
    for queue, length in (short, SHORT_QUEUE), (long, waiting):
        await queue.add(length)
        await queue.send(1, FAST_GAP_MS)  # prepares the statements
    times = {"without an audit": await alternate(queues, FAST_GAP_MS, rounds)}
    for queue in queues:
        await queue.hold_snapshot()
    times["during an audit"] = await alternate(queues, FAST_GAP_MS, rounds)
    for queue in queues:
        await queue.send(sent // limits.NOTICE_CLAIM_MAX, FAST_GAP_MS)
        queue.now_ms += LEASE_MS
    times[f"{sent:,} mails later in that audit"] = await alternate(queues, FAST_GAP_MS, rounds)
    times["the same at one claim a second"] = await alternate(queues, SLOW_GAP_MS, rounds)
    return times


async def measure(
    directory: Path, servers: Sequence[PostgresServer], people: int, waiting: int, rounds: int
) -> Table:
    table = Table("what", "measured", "", box=SIMPLE_HEAD, pad_edge=False)
    paths = directory / "short", directory / "long"
    databases = {"SQLite": map(on_sqlite, paths), "PostgreSQL": map(on_postgres, servers, paths)}
    for database, (open_short, open_long) in databases.items():
        async with open_short as short, open_long as long:
            times = await claim_times(short, long, waiting, people, rounds)
        for situation, (short_ms, long_ms) in times.items():
            table.add_row(
                f"a claim in {database}, {situation}",
                f"{long_ms / short_ms:.2f} ×",
                f"{long_ms:.1f} ms with {waiting:,} waiting, {short_ms:.1f} ms with {SHORT_QUEUE:,}; "
                "goal: 1.5 ×",
            )
    ahead = await mails_before_ticket(directory, people)
    table.add_row(f"mails before a new ticket, of an announcement to {people:,}", str(ahead), "goal: 50")
    return table


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--people", type=int, default=20_000, help="recipients of the announcement")
    parser.add_argument("--waiting", type=int, default=200_000, help="mails in the long queue")
    parser.add_argument("--rounds", type=int, default=5, help="turns of both queues in each situation")
    args = parser.parse_args()
    facts = machine.facts()
    with tempfile.TemporaryDirectory() as directory, hosting() as first, hosting() as second:
        servers = first.postgres(), second.postgres()
        table = asyncio.run(measure(Path(directory), servers, args.people, args.waiting, args.rounds))
    table.add_section()
    for name, value in facts:
        table.add_row(name, "", value)
    Console(highlight=False).print(table)


if __name__ == "__main__":
    main()
