"""Makes restored stores consistent with the command log.

The repair replays the commands that the ledger lacks, destroys erased people's keys again, and holds back
notices (mails and webhooks) that may already have been sent. It depends only on ports, so that the simulator
can run it too. `restore.py` opens the real stores and describes the whole procedure.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from dataclasses import asdict, dataclass, field
from typing import TYPE_CHECKING, Any, Final, Protocol

from veltrix.adapters.generations import with_generation_offsets
from veltrix.adapters.memory import MemoryReplies
from veltrix.adapters.system import SystemClock
from veltrix.domain.facts import NumberedFact
from veltrix.formats.encoding.wire import encode_fact
from veltrix.observability.metrics import NullMetrics
from veltrix.ops.activity import Activity
from veltrix.ops.audit import AuditReport, Step, audit
from veltrix.ops.open_items import OpenItem, ReadOnlyStores
from veltrix.ops.restoring.steps import STEPS, RestoreStep, open_items
from veltrix.ports.coordinator import Coordinator, Grant
from veltrix.ports.errors import Mismatch, Unavailable
from veltrix.ports.feed import FactBatch, Feed, Replies
from veltrix.ports.history import SealableHistory
from veltrix.ports.ledger import Ledger, LedgerRows, PartitionHead
from veltrix.ports.log import Log
from veltrix.ports.notification.notices import Notices
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock
from veltrix.ports.vault import Vault
from veltrix.services.processing.erasures import erased_keys
from veltrix.services.processing.service import ProcessingService

if TYPE_CHECKING:
    from veltrix.ops.restoring.session import RestoreSession

_POLL_S: Final = 0.02
_STALL_TIMEOUT_S: Final = 30.0
_KEY_BATCH_SIZE: Final = 1_000

OpenSession = Callable[[Log, Queries, Vault, Replies, Step], AbstractAsyncContextManager["RestoreSession"]]


class AuditableLedger(Ledger, LedgerRows, SealableHistory, Queries, Protocol):
    """A ledger that can be sealed, and whose rows can be read for an audit."""


class PublishedFacts(Protocol):
    """Reads the published facts of a partition."""

    async def __call__(self, partition: int, after_seq: int) -> dict[int, bytes]:
        """The encoded facts after `after_seq`, by sequence number."""


@dataclass(slots=True)
class Stores:
    """The open stores. `log` has raw offsets; `with_generation_offsets(log)` gives the offsets that the
    ledger uses."""

    log: Log
    ledger: AuditableLedger
    notices: Notices
    vault: Vault
    coordinator: Coordinator
    feed: Feed
    read_published_facts: PublishedFacts
    clock: Clock = field(default_factory=SystemClock)
    run_audit: Callable[[Log, LedgerRows, Step], Awaitable[AuditReport]] = audit

    @property
    def partitions(self) -> range:
        """The numbers of the partitions."""
        return range(self.log.identity.partitions)


async def no_published_facts(partition: int, after_seq: int) -> dict[int, bytes]:
    return {}


@dataclass(frozen=True, slots=True)
class LostPeriod:
    """The period whose changes the restored data may lack. `repeat` lists what organizers must redo."""

    since: str
    until: str
    repeat: tuple[str, ...]
    earlier_since: str | None = None
    """The start of the period that a recent earlier restore has lost."""


@dataclass(frozen=True, slots=True)
class ListedChange:
    """A change after the backup that the restore repeats, unless `skipped` gives a reason."""

    organizer: str
    text: str
    at: str | None
    by: str
    skipped: str


@dataclass(frozen=True, slots=True)
class UndecidedCommand:
    """A command that was sent to older rules, and the result that the restore gave it."""

    partition: int
    offset: int
    at: str
    organizer: str
    kind: str
    subject: str
    result: str


@dataclass(slots=True)
class RestoreReport:
    """The result of a restore, including the problems left for an operator."""

    decided: dict[int, int] = field(default_factory=dict)
    """The number of replayed commands, by partition."""
    undecided: int = 0
    """The number of those commands that were sent to older rules, which this release does not have."""
    undecided_commands: list[UndecidedCommand] = field(default_factory=list)
    """The first of them."""
    compared: int = 0
    """The number of replayed facts that were compared with facts published earlier."""
    erasures: int = 0
    held: int = 0
    """The number of notices held for the operator."""
    unplanned: int = 0
    """The number of facts whose notices will be held once they are created."""
    generation: int = 0
    audit: str = ""
    reason: str = ""
    """Why the services must not start, such as a mismatch of log and ledger; otherwise empty."""
    counts: dict[str, int] = field(default_factory=dict)
    """The counters of the restore steps."""
    open_items: list[OpenItem] = field(default_factory=list)
    files: dict[str, str] = field(default_factory=dict)
    """The action taken for each replaced database file."""
    lost_period: LostPeriod | None = None
    later_changes: list[ListedChange] = field(default_factory=list)
    later_activity: list[Activity] = field(default_factory=list)
    """All changes that keys and members have made since the backup."""
    later_state_until: str | None = None
    """The end of the later state in which these changes were found."""
    may_have_returned: list[str] = field(default_factory=list)
    """The kinds of later changes that could not be read."""
    ended_sign_ins: int = 0

    @property
    def can_start(self) -> bool:
        return not self.reason

    @property
    def passed(self) -> bool:
        return self.can_start and not self.open_items

    def to_json(self) -> dict[str, Any]:
        """Return the report as `--json` prints it."""
        verdict = "PASS" if self.passed else "OPEN" if self.can_start else "FAIL"
        return {"verdict": verdict, "can_start": self.can_start, **asdict(self)}


@dataclass(slots=True)
class ComparingFeed:
    """A feed that checks replayed facts against those published before the restore, and forwards only new
    facts.
    """

    feed: Feed
    published: dict[int, dict[int, bytes]]
    compared: int = 0
    mismatch: str = ""
    _last_published_seqs: dict[int, int] = field(default_factory=dict)
    """The sequence number of the last fact published before the restore, by partition."""

    async def publish(self, partition: int, facts: Sequence[NumberedFact], next_offset: int) -> None:
        published_facts = self.published.get(partition, {})
        last_published_seq = self._last_published_seqs.setdefault(partition, max(published_facts, default=0))
        for fact in facts:
            published_fact = published_facts.get(fact.seq)
            if published_fact is not None and published_fact != encode_fact(fact):
                self.mismatch = (
                    f"fact {fact.seq} of partition {partition} differs from the published one: the log, the "
                    "ledger or the rules are not the original ones"
                )
                raise Unavailable(self.mismatch)
            self.compared += published_fact is not None
        new_facts = [fact for fact in facts if fact.seq > last_published_seq]
        if new_facts:
            await self.feed.publish(partition, new_facts, next_offset)

    async def last_seq(self, partition: int) -> int:
        """Return 0, so that all facts are passed to `publish` again."""
        return 0

    def subscribe(self) -> AsyncIterator[FactBatch]:
        raise NotImplementedError


async def repair(stores: Stores, progress: Step, *, notices_outdated: bool = False) -> RestoreReport:
    """Replay missing commands, repeat erasures, and hold notices. On success, `run_steps` must follow.

    With `notices_outdated`, the notices of every partition are held.
    """
    log = with_generation_offsets(stores.log)
    report = RestoreReport(generation=stores.log.identity.generation)
    heads_before = {partition: await stores.ledger.head(partition) for partition in stores.partitions}
    # By partition: the number of the last fact that the notice store, the ledger and the feed know.
    notice_store_seqs = {
        partition: await stores.notices.position(partition) for partition in stores.partitions
    }
    ledger_seqs = {partition: head.next_seq - 1 if head else 0 for partition, head in heads_before.items()}
    feed_seqs = {partition: await stores.feed.last_seq(partition) for partition in stores.partitions}
    # A notice store that is ahead of the ledger was not rolled back, so it still knows what was sent.
    partitions_to_hold = [
        partition
        for partition in stores.partitions
        if notices_outdated or notice_store_seqs[partition] <= ledger_seqs[partition]
    ]
    for partition in partitions_to_hold:
        report.held += await stores.notices.hold(partition, max(ledger_seqs[partition], feed_seqs[partition]))
    published = {
        partition: await stores.read_published_facts(partition, ledger_seqs[partition])
        for partition in stores.partitions
        if feed_seqs[partition] > ledger_seqs[partition]
    }
    feed = ComparingFeed(stores.feed, published)
    async with _run_processing_service(stores, log, feed, MemoryReplies()) as service:
        heads_after = await _wait_until_decided(service, progress, lambda: feed.mismatch)
    report.compared = feed.compared
    for partition, head in heads_after.items():
        previous_head = heads_before[partition]
        report.decided[partition] = head.next_offset - (previous_head.next_offset if previous_head else 0)
        # The replay has produced fewer facts than were published before the restore.
        if head.next_seq <= feed_seqs[partition]:
            report.reason = (
                f"fact {feed_seqs[partition]} of partition {partition} was published, but the log ends at "
                f"fact {head.next_seq - 1}: the log is too old. Restore a newer one"
            )
        if partition in partitions_to_hold:
            report.held += await stores.notices.hold(partition, head.next_seq - 1)
            report.unplanned += max(0, head.next_seq - 1 - notice_store_seqs[partition])
    report.erasures = await repeat_erasures(stores, progress)
    report.held = await stores.notices.held()
    await audit_stores(stores, report, progress)
    return report


async def run_steps(
    stores: Stores,
    open_session: OpenSession,
    report: RestoreReport,
    progress: Step,
    steps: Sequence[RestoreStep] = STEPS,
) -> None:
    log = with_generation_offsets(stores.log)
    replies = MemoryReplies()
    async with (
        _run_processing_service(stores, log, stores.feed, replies) as service,
        open_session(log, stores.ledger, stores.vault, replies, progress) as session,
    ):
        for restore_step in steps:
            await restore_step(session)
        await _wait_until_decided(service, progress)
        ports = session.foundation.ports
        read_only = ReadOnlyStores(ports.documents, ports.queries, ports.vault, session.foundation.signer)
        report.counts = dict(session.counts)
        report.open_items += await open_items(read_only)


@asynccontextmanager
async def _run_processing_service(
    stores: Stores, log: Log, feed: Feed, replies: Replies
) -> AsyncIterator[ProcessingService]:
    service = ProcessingService(
        log,
        stores.ledger,
        feed,
        replies,
        stores.vault,
        stores.coordinator,
        stores.clock,
        NullMetrics(),
        ticks=False,
    )
    await service.start()
    try:
        yield service
    finally:
        await service.stop()


async def _wait_until_decided(
    service: ProcessingService, progress: Step, get_mismatch: Callable[[], str] = lambda: ""
) -> dict[int, PartitionHead]:
    """Wait until each partition has processed its whole log, and return the partitions' positions.

    `get_mismatch` returns an error message that aborts the wait, or an empty string.
    """
    log, clock = service.log, service.clock
    end_offsets = {
        partition: (await log.bounds(partition))[1] for partition in range(log.identity.partitions)
    }
    last_position = -1
    total = sum(end_offsets.values())
    last_progress_s = clock.monotonic_s()
    while True:
        heads = {partition: await service.ledger.head(partition) for partition in end_offsets}
        done = {
            partition: head for partition, head in heads.items() if head and _is_caught_up(head, end_offsets)
        }
        if get_mismatch() or service.failed:
            raise Mismatch(get_mismatch() or next(iter(service.failed.values())))
        if len(done) == len(end_offsets):
            return done
        # The sum has no meaning of its own, but grows whenever a command is decided or a fact is published.
        position = sum(head.next_offset + head.relayed_seq for head in heads.values() if head is not None)
        if position != last_position:
            last_position = position
            last_progress_s = clock.monotonic_s()
        elif clock.monotonic_s() - last_progress_s > _STALL_TIMEOUT_S:
            raise Unavailable(
                "processing makes no progress; check that all engines answer and that no service runs"
            )
        progress("Deciding again", sum(head.next_offset for head in heads.values() if head), total)
        await asyncio.sleep(_POLL_S)


def _is_caught_up(head: PartitionHead, end_offsets: dict[int, int]) -> bool:
    """Whether a partition has processed all commands and published all facts, which implies that its
    erasures are complete.
    """
    return head.next_offset >= end_offsets[head.partition] and head.relayed_seq >= head.next_seq - 1


async def acquire_partition(stores: Stores, partition: int) -> Grant:
    """Acquire a partition with a term that is newer than the ledger's."""
    try:
        async with asyncio.timeout(_STALL_TIMEOUT_S):
            grant = await stores.coordinator.acquire(f"partition/{partition}")
    except TimeoutError:
        raise Unavailable(f"partition {partition} is owned by another process; stop it first") from None
    head = await stores.ledger.head(partition)
    if head is not None:
        await stores.coordinator.verify(head.term)
    return grant


async def repeat_erasures(stores: Stores, progress: Step) -> int:
    """Destroy the keys of all erased people."""
    erasures = 0
    keys = list[str]()
    async for person_keys in erased_keys(stores.ledger, stores.partitions):
        erasures += 1
        keys += person_keys
        if len(keys) >= _KEY_BATCH_SIZE:
            await stores.vault.destroy(keys)
            keys = []
            progress("Repeating erasures", erasures, erasures)
    if keys:
        await stores.vault.destroy(keys)
    return erasures


async def audit_stores(stores: Stores, report: RestoreReport, progress: Step) -> None:
    audit_report = await stores.run_audit(with_generation_offsets(stores.log), stores.ledger, progress)
    report.audit = "PASS" if audit_report.passed else "FAIL"
    report.reason = report.reason or audit_report.reason
