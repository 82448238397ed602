"""Writes and reads the journal, the append-only record of all charges and movements of money.

The main database (the "ledger") stores each change, such as a payment, as a "fact". Facts are numbered
(`seq`) within each partition. The journal follows behind: if a partition's cursor is at 40 and the ledger at
43, facts 41 to 43 are converted into journal rows, and the cursor moves to 43. `run` does this in the
background, and `catch_up` on demand.

Every server process runs this code. To avoid duplicate work, only the process that last moved a cursor keeps
writing; another takes over if facts are waiting and the cursor stalls. Two simultaneous writers are harmless,
because the cursor is updated by compare-and-swap in the same transaction as the rows.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict, deque
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Sequence
from itertools import islice
from typing import Protocol

from veltrix.domain import limits
from veltrix.domain.accounts.journal import Charge, Totals
from veltrix.domain.facts import FactKind, NumberedFact
from veltrix.domain.identifiers import ORDER, REGISTRATION
from veltrix.journal.conversion import FactConverter, concerns_journal
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import Unavailable
from veltrix.ports.journal import (
    CashPosition,
    Cursor,
    JournalRow,
    JournalStore,
    MonthFilter,
    RowFilter,
    RowPosition,
)
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock

_log = get_logger("registration")

Throttle = Callable[[], Awaitable[None]]
"""Awaited between pages of work, to leave time for requests."""


class ChargeObserver(Protocol):
    """Is notified of orders whose charges have changed, so that their invoices can be updated."""

    async def charges_changed(self, organizer: str, orders: Collection[str]) -> None:
        """Handle changed charges. Called at least once before each is stored, and again on a rebuild.

        Must not call `Journal.catch_up`, which would deadlock.
        """
        ...

    async def event_cancelled(self, organizer: str, event: str) -> None:
        """Handle a cancelled event whose unpaid charges are not yet removed. Called at least once."""
        ...


class _FactBuffer:
    """A partition's recently published facts, kept in memory to save reading them from the ledger.

    Only facts that concern the journal are kept. If `after_seq` is 40, `last` is fact 43 and `facts` holds
    only 42, then 41 and 43 are known to be irrelevant.
    """

    __slots__ = ("after_seq", "facts", "last")

    def __init__(self) -> None:
        self.after_seq = 0
        self.last: NumberedFact | None = None
        self.facts = deque[NumberedFact]()

    def drop_until(self, seq: int) -> None:
        while self.facts and self.facts[0].seq <= seq:
            self.after_seq = self.facts.popleft().seq

    def page_after(self, seq: int) -> tuple[list[NumberedFact], NumberedFact] | None:
        """Return the relevant facts after `seq` and the last fact covered, or None if not buffered."""
        self.drop_until(seq)
        if self.last is None or not self.after_seq <= seq < self.last.seq:
            return None
        facts = list(islice(self.facts, limits.JOURNAL_PAGE_FACTS))
        return facts, self.last if len(facts) == len(self.facts) else facts[-1]


class _WriterState:
    """Tracks whether this process is a partition's writer, which it assumes until another process writes."""

    def __init__(self) -> None:
        self.is_writer = True
        self.stored_seq: int | None = None
        self.stalled_since_s: float | None = None

    def observe(self, stored_seq: int) -> None:
        """Note the stored cursor. If it has advanced without this process, another process is the writer."""
        if self.stored_seq is not None and stored_seq > self.stored_seq:
            self.is_writer, self.stalled_since_s = False, None
        self.stored_seq = stored_seq

    def may_write(self, now_s: float) -> bool:
        """Return whether this process is the writer or may take over. Call only while facts are waiting."""
        if self.stalled_since_s is None:
            self.stalled_since_s = now_s
        return self.is_writer or now_s - self.stalled_since_s >= limits.JOURNAL_TAKEOVER_S


class Journal:
    """Writes and reads the journal. Call `catch_up` before reading. Methods may raise `PortError`."""

    def __init__(
        self,
        store: JournalStore,
        queries: Queries,
        partitions: int,
        converter: FactConverter,
        observer: ChargeObserver,
        clock: Clock,
        on_stored: Callable[[Sequence[NumberedFact], Sequence[JournalRow]], None],
    ) -> None:
        self._store = store
        self._queries = queries
        self._converter = converter
        self._observer = observer
        self._clock = clock
        self._on_stored = on_stored
        self._buffers = [_FactBuffer() for _ in range(partitions)]
        self._buffered_facts_max = limits.JOURNAL_BUFFERED_FACTS_MAX // partitions
        self._due_since_s = dict.fromkeys(range(partitions), clock.monotonic_s())
        """The partitions that the background task has to look at, and since when."""
        self._current_due_since_s: float | None = None
        """Since when the partition that the background task is processing has been due."""
        self._verified: set[int] = set()
        """The partitions whose cursor points to a fact that the ledger has. A restore can remove facts."""
        self._wake = asyncio.Event()
        self._write_lock = asyncio.Lock()
        self._writer_states = [_WriterState() for _ in range(partitions)]

    @property
    def lag_s(self) -> float:
        """For how long facts have waited for the background task."""
        now_s = self._clock.monotonic_s()
        current_due_since_s = now_s if self._current_due_since_s is None else self._current_due_since_s
        return now_s - min([current_due_since_s, *self._due_since_s.values()])

    async def catch_up(self) -> dict[int, int]:
        """Wait until the journal includes all current facts, and return each partition's last `seq`."""
        cursors = await self._store.cursors()
        last_seqs = dict(enumerate(await asyncio.gather(*map(self._last_seq, range(len(self._buffers))))))
        behind = [
            partition
            for partition, last_seq in last_seqs.items()
            if not self._is_complete(partition, cursors.get(partition, Cursor()).seq, last_seq)
        ]
        while behind:
            behind = [
                partition
                for partition in behind
                if not await self._advance(partition, last_seqs[partition], _yield_to_event_loop)
            ]
            if behind:
                await asyncio.sleep(limits.JOURNAL_POLL_S)
        return last_seqs

    async def rows(
        self,
        organizer: str,
        order: str = "",
        after: RowPosition | None = None,
        limit: int = limits.JOURNAL_PAGE_ROWS,
    ) -> list[JournalRow]:
        """A page of an organizer's or an order's rows, the oldest first. `after` is a row's `position`."""
        return await self.select(RowFilter(organizer, order), after, limit)

    async def select(self, selection: RowFilter, after: RowPosition | None, limit: int) -> list[JournalRow]:
        return await self._store.rows(selection, after, limit)

    async def cash_rows(
        self, selection: MonthFilter, before: CashPosition | None, limit: int
    ) -> list[JournalRow]:
        return await self._store.cash_rows(selection, before, limit)

    async def totals(self, selection: MonthFilter) -> dict[tuple[str, str], Totals]:
        return await self._store.totals(selection)

    def scan(self, selection: RowFilter, after: RowPosition | None = None) -> AsyncIterator[JournalRow]:
        return scan_rows(self._store, selection, after)

    async def registrations_of(self, organizer: str, order: str) -> list[str]:
        """The ids of the registrations that ever had a charge of this order or money of its buyer.

        The oldest come first. Some may have been deleted since.
        """
        return await self._store.registrations_of(organizer, order, limits.ORDER_REGISTRATIONS_MAX)

    async def registrations_without_rows(self, order: str) -> list[str]:
        """Return candidate registration ids for an order without journal rows, such as a free order.

        The caller must check that the registrations exist and belong to the right organizer.
        """
        # A simple order shares its id with its registration, apart from the prefix. For other orders,
        # `FactConverter` stores a space-separated list of registration ids.
        ids = [REGISTRATION + order.removeprefix(ORDER)]
        for partition in range(len(self._buffers)):
            ids += (await self._store.states(partition, [order])).get(order, b"").decode().split()
        return sorted(set(ids))

    def apply_fact(self, fact: NumberedFact) -> None:
        """Remember a published fact, so that it need not be read from the ledger."""
        buffer = self._buffers[fact.partition]
        if buffer.last is None or fact.seq != buffer.last.seq + 1:
            # The buffer must have no gaps, so start it again. Missed facts are read from the ledger.
            buffer.after_seq = fact.seq - 1
            buffer.facts.clear()
            self._schedule(fact.partition)
        buffer.last = fact
        if concerns_journal(fact.fact):
            buffer.facts.append(fact)
            if len(buffer.facts) > self._buffered_facts_max:
                buffer.drop_until(buffer.facts[0].seq)
            self._schedule(fact.partition)
        elif not fact.seq % limits.JOURNAL_SKIPPED_FACTS_MAX:
            # Occasionally move the cursor past irrelevant facts too, so that a restart has few to reread.
            self._schedule(fact.partition)

    def reset_partition(self, partition: int) -> None:
        """Discard the partition's buffer because published facts were lost."""
        self._buffers[partition] = _FactBuffer()
        self._verified.discard(partition)
        self._schedule(partition)

    async def run(self, create_throttle: Callable[[], Throttle]) -> None:
        """Convert and store new facts until cancelled."""
        failure_log = _log.backoff("journal_not_stored", limits.JOURNAL_DELAY_S, limits.JOURNAL_RETRY_MAX_S)
        while True:
            await asyncio.sleep(limits.JOURNAL_DELAY_S)
            self._wake.clear()
            try:
                await self._process_due_partitions(create_throttle())
            except Exception as error:
                await asyncio.sleep(failure_log.record_failure(error, kind=type(error).__name__))
                continue
            failure_log.record_success()
            await self._wake.wait()

    def _schedule(self, partition: int) -> None:
        if partition not in self._due_since_s:
            self._due_since_s[partition] = self._clock.monotonic_s()
        self._wake.set()

    async def _process_due_partitions(self, throttle: Throttle) -> None:
        for partition in sorted(self._due_since_s):
            waited_s = self._clock.monotonic_s() - self._due_since_s[partition]
            # Give the writing process time to store the facts before checking on it.
            if not self._writer_states[partition].is_writer and waited_s < limits.JOURNAL_STANDBY_S:
                self._wake.set()
                continue
            self._current_due_since_s = since_s = self._due_since_s.pop(partition)
            try:
                await throttle()
                last = self._buffers[partition].last
                last_seq = await self._last_seq(partition) if last is None else last.seq
                if not await self._advance(partition, last_seq, throttle):
                    self._schedule(partition)
            except BaseException:
                self._due_since_s[partition] = since_s
                raise
            finally:
                self._current_due_since_s = None

    async def _last_seq(self, partition: int) -> int:
        head = await self._queries.head(partition)
        return 0 if head is None else head.next_seq - 1

    def _is_complete(self, partition: int, stored_seq: int, last_seq: int) -> bool:
        """Whether the store has all rows up to `last_seq`, as far as is known without reading facts."""
        # A cursor beyond the ledger's end suggests a restored backup, so it must be verified again.
        if partition not in self._verified or stored_seq > last_seq:
            self._verified.discard(partition)
            return False
        page = self._buffers[partition].page_after(stored_seq)
        if page is None:
            return stored_seq == last_seq
        relevant_facts, last_fact = page
        return stored_seq == last_seq or (not relevant_facts and last_fact.seq >= last_seq)

    async def _advance(self, partition: int, last_seq: int, throttle: Throttle) -> bool:
        """Store the facts up to `last_seq`. False if some are left to another process."""
        writer_state = self._writer_states[partition]
        while True:
            async with self._write_lock:
                cursor = await self._verified_cursor(partition)
                writer_state.observe(cursor.seq)
                self._buffers[partition].drop_until(cursor.seq)
                # If only irrelevant facts remain, a lagging cursor is no reason to take over.
                if cursor.seq >= last_seq or (
                    not writer_state.is_writer and self._is_complete(partition, cursor.seq, last_seq)
                ):
                    writer_state.stalled_since_s = None
                    return True
                if not writer_state.may_write(self._clock.monotonic_s()):
                    return False
                stored_seq = await self._store_page(partition, cursor)
                if stored_seq is None:
                    return False
                writer_state.is_writer, writer_state.stored_seq = True, stored_seq
            if stored_seq >= last_seq:
                return True
            await throttle()

    async def _verified_cursor(self, partition: int) -> Cursor:
        """Return the cursor, first resetting the partition if the ledger was restored from a backup."""
        while True:
            cursor = (await self._store.cursors()).get(partition, Cursor())
            if partition in self._verified or await is_in_ledger(self._queries, partition, cursor):
                self._verified.add(partition)
                return cursor
            await self._queries.sync_reads()  # a former primary may lack the newest facts
            is_cursor_invalid = not await is_in_ledger(self._queries, partition, cursor)
            if is_cursor_invalid and await self._store.reset(partition, cursor):
                _log.warning("journal_rebuilt", partition=partition, after_seq=cursor.seq)
                self._buffers[partition] = _FactBuffer()

    async def _store_page(self, partition: int, cursor: Cursor) -> int | None:
        """Store a page of facts. Return the last one's number, or None if another process was faster."""
        facts, last = self._buffers[partition].page_after(cursor.seq) or await self._read(
            partition, cursor.seq
        )
        batch = await self._converter.convert(partition, facts)
        await self._notify(facts, batch.rows)
        if not await self._store.append(partition, cursor, cursor_at(last), batch):
            return None
        self._on_stored(facts, batch.rows)
        self._buffers[partition].drop_until(last.seq)
        return last.seq

    async def _read(self, partition: int, after_seq: int) -> tuple[list[NumberedFact], NumberedFact]:
        facts = await self._queries.facts(partition, after_seq, limits.JOURNAL_PAGE_FACTS)
        if not facts:
            raise Unavailable(f"the ledger does not show fact {after_seq + 1} of partition {partition} yet")
        return [fact for fact in facts if concerns_journal(fact.fact)], facts[-1]

    async def _notify(self, facts: Sequence[NumberedFact], rows: Sequence[JournalRow]) -> None:
        for numbered in facts:
            if numbered.fact.kind is FactKind.EVENT_CANCELLED:
                await self._observer.event_cancelled(numbered.fact.organizer, numbered.fact.event)
        orders_by_organizer = defaultdict[str, dict[str, None]](dict)
        for journal_row in rows:
            if isinstance(journal_row.row, Charge):
                orders_by_organizer[journal_row.organizer][journal_row.row.order] = None
        for organizer, changed in orders_by_organizer.items():
            await self._observer.charges_changed(organizer, list(changed))


async def scan_rows(
    store: JournalStore, selection: RowFilter, after: RowPosition | None = None
) -> AsyncIterator[JournalRow]:
    """All selected rows, the oldest first, read a page at a time."""
    while True:
        page = await store.rows(selection, after, limits.JOURNAL_PAGE_ROWS)
        for row in page:
            yield row
        if len(page) < limits.JOURNAL_PAGE_ROWS:
            return
        after = page[-1].position
        await _yield_to_event_loop()


async def is_in_ledger(queries: Queries, partition: int, cursor: Cursor) -> bool:
    """Return whether the ledger contains exactly the fact that the cursor points to."""
    if not cursor.seq:
        return True
    return [cursor_at(fact) for fact in await queries.facts(partition, cursor.seq - 1, 1)] == [cursor]


def cursor_at(fact: NumberedFact) -> Cursor:
    """Return a cursor that identifies the fact by more than its `seq`, which is reused after a restore."""
    return Cursor(fact.seq, f"{fact.offset}/{fact.log_time_ms}/{fact.command}")


async def _yield_to_event_loop() -> None:
    await asyncio.sleep(0)
