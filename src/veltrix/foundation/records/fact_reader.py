"""Reads the ledger's facts from stored cursors, so that none is missed.

If a partition's cursor is at fact 40 and the ledger at 43, facts 41 to 43 are handled, and then the cursor
moves to 43. `run` does this in the background, and `catch_up` on demand. Published facts wake the reader, and
save it from reading the ledger.

Every registration process runs this code. To avoid duplicate work, only the process that last moved a cursor
(the writer) handles further facts. Another process takes over if facts are waiting and the cursor stalls. Two
simultaneous writers are harmless, because the cursor moves by compare-and-swap.
"""

from __future__ import annotations

import asyncio
from abc import ABC, abstractmethod
from collections import OrderedDict
from collections.abc import Awaitable, Callable, Hashable, Mapping, Sequence
from itertools import islice
from typing import Final, Generic, TypeVar

from veltrix.domain import limits
from veltrix.domain.facts import NumberedFact
from veltrix.observability.logging import LoggedBackoff
from veltrix.ports.errors import Unavailable
from veltrix.ports.journal import Cursor
from veltrix.ports.ledger import PartitionHead
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock

READER_STANDBY_S: Final = 2.5
"""The extra delay before a process that is not the writer looks at new facts."""
READER_TAKEOVER_S: Final = 1.5
"""Another process takes over if facts have waited this long and the writer has not moved the cursor."""
_READER_POLL_S: Final = 0.05  # the polling interval while a request waits for the writer
READER_BUFFERED_FACTS_MAX: Final = 10_000
"""How many relevant facts are kept in memory. Older facts are read from the ledger."""
_READER_SKIPPED_FACTS_MAX: Final = 2_000
"""The cursor is saved after this many facts, even if none of them was relevant."""
REACTION_CURSOR_S: Final = 20.0
"""A cursor that has been behind the ledger for this long is moved."""

_Subject = TypeVar("_Subject", bound=Hashable)

Throttle = Callable[[], Awaitable[None]]
"""Awaited between pages of work, to leave time for requests."""


class _FactBuffer:
    """A partition's recently published facts, in order. Only the latest fact of each subject is kept.

    If `after_seq` is 40, `last` is fact 43 and `facts` holds only 42, then 41 and 43 need no handling.
    """

    __slots__ = ("after_seq", "facts", "head_seq", "last")

    def __init__(self) -> None:
        self.after_seq = 0
        self.head_seq = 0
        """The number of a fact that the ledger is known to have, even if it was never published."""
        self.last: NumberedFact | None = None
        self.facts = OrderedDict[Hashable, NumberedFact]()

    def drop_oldest(self) -> None:
        self.after_seq = self.facts.popitem(last=False)[1].seq

    def drop_until(self, seq: int) -> None:
        while self.facts and next(iter(self.facts.values())).seq <= seq:
            self.drop_oldest()

    def page_after(self, seq: int) -> tuple[list[NumberedFact], NumberedFact] | None:
        """Return the relevant facts after `seq` and the last fact covered, or None if not buffered."""
        self.drop_until(seq)
        if self.last is None or not self.after_seq <= seq < self.last.seq:
            return None
        facts = list(islice(self.facts.values(), limits.READER_PAGE_FACTS))
        is_last_page = len(facts) == len(self.facts)
        last_covered = self.last if is_last_page else facts[-1]
        return facts, last_covered


class _WriterState:
    """Tracks whether this process is a partition's writer, which it assumes until another process writes."""

    def __init__(self) -> None:
        self.is_writer = True
        self.stored_seq: int | None = None
        self.own_cursor: Cursor | None = None
        """The cursor that this process has stored with its last page."""
        self.stalled_since_s: float | None = None
        self.behind_since_s: float | None = None
        """Since when the cursor has been behind the ledger's head, even if only by irrelevant facts."""

    def observe(self, stored_seq: int) -> None:
        """Note the stored cursor. If it has advanced without this process, another process is the writer."""
        if self.stored_seq is not None and stored_seq > self.stored_seq:
            self.is_writer, self.stalled_since_s = False, None
        self.stored_seq = stored_seq

    def may_write(self, now_s: float, takeover_s: float) -> bool:
        """Return whether this process is the writer or may take over. Call only while facts are waiting."""
        if self.stalled_since_s is None:
            self.stalled_since_s = now_s
        return self.is_writer or now_s - self.stalled_since_s >= takeover_s


class FactReader(ABC, Generic[_Subject]):
    """Passes each relevant fact to `_store` at least once. Methods may raise `PortError`.

    `subject_of` returns None for an irrelevant fact. Of several facts with the same subject, only
    the latest may be passed on. Every process calls it for every fact, so it must be cheap. Facts that arrive
    within `delay_s` are handled together.
    """

    def __init__(
        self,
        queries: Queries,
        clock: Clock,
        partitions: int,
        subject_of: Callable[[NumberedFact], _Subject | None],
        delay_s: float,
        failure_log: LoggedBackoff,
    ) -> None:
        self._queries = queries
        self._clock = clock
        self._subject_of = subject_of
        self._delay_s = delay_s
        self._takeover_s = READER_TAKEOVER_S
        """How long `catch_up` leaves the facts to another process."""
        self._failure_log = failure_log
        self._buffers = [_FactBuffer() for _ in range(partitions)]
        self._buffered_facts_max = READER_BUFFERED_FACTS_MAX // partitions
        self._due_since_s = dict.fromkeys(range(partitions), clock.monotonic_s())
        """The partitions that the background task has to look at, and since when."""
        self._current_due_since_s: float | None = None
        """Since when the partition that the background task is processing has been due."""
        self._verified: set[int] = set()
        """The partitions whose cursor points to a fact that the ledger has. A restore can remove facts."""
        self._wake = asyncio.Event()
        self._write_lock = asyncio.Lock()
        self._writer_states = [_WriterState() for _ in range(partitions)]

    @abstractmethod
    async def _cursors(self) -> Mapping[int, Cursor]:
        """Return the stored cursors by partition."""

    @abstractmethod
    async def _store(self, cursor: Cursor, facts: Sequence[NumberedFact], last: NumberedFact) -> bool:
        """Handle facts, and move their partition's cursor to `last`. False if it is no longer at `cursor`."""

    @abstractmethod
    async def _reset(self, partition: int, cursor: Cursor) -> None:
        """Remove a cursor whose fact the ledger has lost in a restore."""

    @property
    def lag_s(self) -> float:
        """For how long facts have waited for the background task."""
        now_s = self._clock.monotonic_s()
        current_due_since_s = now_s if self._current_due_since_s is None else self._current_due_since_s
        return now_s - min([current_due_since_s, *self._due_since_s.values()])

    async def catch_up(self, partitions: Sequence[int] = ()) -> dict[int, int]:
        """Wait until the current facts of these or all partitions are handled. Return each last `seq`."""
        cursors, last_seqs = await self._cursors(), await self._last_seqs(partitions)
        await self._reach(cursors, last_seqs)
        return last_seqs

    async def catch_up_if_near(self, facts_max: int, partitions: Sequence[int] = ()) -> bool:
        """Like `catch_up`, but return False at once if more than `facts_max` facts are waiting."""
        cursors, last_seqs = await self._cursors(), await self._last_seqs(partitions)
        waiting = sum(seq - cursors.get(partition, Cursor()).seq for partition, seq in last_seqs.items())
        if waiting > facts_max:
            return False
        await self._reach(cursors, last_seqs)
        return True

    async def _last_seqs(self, partitions: Sequence[int]) -> dict[int, int]:
        partitions = partitions or range(len(self._buffers))
        return dict(zip(partitions, await asyncio.gather(*map(self._last_seq, partitions)), strict=True))

    async def _reach(self, cursors: Mapping[int, Cursor], last_seqs: Mapping[int, int]) -> None:
        """Return when each partition's facts up to its `last_seqs` entry are handled, by any process."""
        behind = [
            partition
            for partition, last_seq in last_seqs.items()
            if not self._is_complete(partition, cursors.get(partition, Cursor()).seq, last_seq)
        ]
        while behind:
            still_behind = []
            for partition in behind:
                last_seq = last_seqs[partition]
                if not await self._advance(partition, last_seq, yield_to_event_loop, self._takeover_s):
                    still_behind.append(partition)
            behind = still_behind
            if behind:
                await asyncio.sleep(_READER_POLL_S)

    def apply_fact(self, fact: NumberedFact) -> None:
        """Remember a published fact, so that it need not be read from the ledger."""
        buffer = self._buffers[fact.partition]
        if buffer.last is None or fact.seq != buffer.last.seq + 1:
            # The buffer must have no gaps, so start it again. Missed facts are read from the ledger.
            buffer.after_seq = fact.seq - 1
            buffer.facts.clear()
            self._schedule(fact.partition)
        buffer.last = fact
        if subject := self._subject_of(fact):
            buffer.facts[subject] = fact
            buffer.facts.move_to_end(subject)
            if len(buffer.facts) > self._buffered_facts_max:
                buffer.drop_oldest()
            self._schedule(fact.partition)
        elif fact.seq % _READER_SKIPPED_FACTS_MAX == 0:
            # Occasionally move the cursor past irrelevant facts too, so that a restart has few to reread.
            self._schedule(fact.partition)

    def note_head(self, head: PartitionHead) -> None:
        """Move a cursor that stays behind the ledger, because facts are irrelevant or were not published."""
        state, now_s = self._writer_states[head.partition], self._clock.monotonic_s()
        if state.behind_since_s is None or state.stored_seq == head.next_seq - 1:
            state.behind_since_s = now_s
        elif now_s - state.behind_since_s >= REACTION_CURSOR_S:
            # If the writer is alive, `observe` finds that the cursor has moved, and leaves the work to it.
            state.behind_since_s, state.is_writer = now_s, True
            self._buffers[head.partition].head_seq = head.next_seq - 1
            self._schedule(head.partition)

    def reset_partition(self, partition: int) -> None:
        """Discard the partition's buffer because published facts were lost."""
        self._buffers[partition] = _FactBuffer()
        self._verified.discard(partition)
        self._schedule(partition)

    async def run(self, create_throttle: Callable[[], Throttle]) -> None:
        """Handle new facts until cancelled."""
        while True:
            await asyncio.sleep(self._delay_s)
            self._wake.clear()
            try:
                await self._process_due_partitions(create_throttle())
            except Exception as error:
                await asyncio.sleep(self._failure_log.record_failure(error, kind=type(error).__name__))
                continue
            self._failure_log.record_success()
            await self._wake.wait()

    def _schedule(self, partition: int) -> None:
        if partition not in self._due_since_s:
            self._due_since_s[partition] = self._clock.monotonic_s()
        self._wake.set()

    async def _process_due_partitions(self, throttle: Throttle) -> None:
        for partition in sorted(self._due_since_s):
            waited_s = self._clock.monotonic_s() - self._due_since_s[partition]
            # Give the writing process time to store the facts before checking on it.
            standby_s = self._delay_s + READER_STANDBY_S
            if not self._writer_states[partition].is_writer and waited_s < standby_s:
                self._wake.set()
                continue
            self._current_due_since_s = since_s = self._due_since_s.pop(partition)
            try:
                await throttle()
                buffer = self._buffers[partition]
                last_seq = (
                    max(buffer.last.seq, buffer.head_seq) if buffer.last else await self._last_seq(partition)
                )
                if not await self._advance(partition, last_seq, throttle, READER_TAKEOVER_S):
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
        """Whether all facts up to `last_seq` are handled, as far as is known without reading them."""
        # A cursor beyond the ledger's end suggests a restored backup, so it must be verified again.
        if partition not in self._verified or stored_seq > last_seq:
            self._verified.discard(partition)
            return False
        page = self._buffers[partition].page_after(stored_seq)
        if page is None:
            return stored_seq == last_seq
        relevant_facts, last_fact = page
        return stored_seq == last_seq or (not relevant_facts and last_fact.seq >= last_seq)

    async def _advance(self, partition: int, last_seq: int, throttle: Throttle, takeover_s: float) -> bool:
        """Handle the facts up to `last_seq`. False if some are left to another process."""
        writer_state = self._writer_states[partition]
        while True:
            async with self._write_lock:
                cursor = self._take_own_cursor(partition, last_seq) or await self._verified_cursor(partition)
                writer_state.observe(cursor.seq)
                self._buffers[partition].drop_until(cursor.seq)
                # If only irrelevant facts remain, a lagging cursor is no reason to take over.
                if cursor.seq >= last_seq or (
                    not writer_state.is_writer and self._is_complete(partition, cursor.seq, last_seq)
                ):
                    writer_state.stalled_since_s = None
                    return True
                if not writer_state.may_write(self._clock.monotonic_s(), takeover_s):
                    return False
                stored_seq = await self._store_page(partition, cursor)
                if stored_seq is None:
                    return False
                writer_state.is_writer, writer_state.stored_seq = True, stored_seq
            if stored_seq >= last_seq:
                return True
            await throttle()

    def _take_own_cursor(self, partition: int, last_seq: int) -> Cursor | None:
        """Return the cursor that this process stored last, which saves reading it. Otherwise return None.

        That cursor may be outdated. It is therefore used only if a write follows, which would then fail.
        """
        state = self._writer_states[partition]
        cursor, state.own_cursor = state.own_cursor, None
        return cursor if cursor and cursor.seq < last_seq and partition in self._verified else None

    async def _verified_cursor(self, partition: int) -> Cursor:
        """Return the cursor, first resetting the partition if the ledger was restored from a backup."""
        while True:
            cursor = (await self._cursors()).get(partition, Cursor())
            if partition in self._verified or await is_in_ledger(self._queries, partition, cursor):
                self._verified.add(partition)
                return cursor
            await self._queries.sync_reads()  # a former primary may lack the newest facts
            if not await is_in_ledger(self._queries, partition, cursor):
                await self._reset(partition, cursor)
                self._buffers[partition] = _FactBuffer()

    async def _store_page(self, partition: int, cursor: Cursor) -> int | None:
        """Handle a page of facts. Return the last one's number, or None if another process was faster."""
        facts, last = await self._page_after(partition, cursor.seq)
        if not await self._store(cursor, facts, last):
            return None
        self._buffers[partition].drop_until(last.seq)
        self._writer_states[partition].own_cursor = cursor_at(last)
        return last.seq

    async def _page_after(self, partition: int, seq: int) -> tuple[list[NumberedFact], NumberedFact]:
        """Return the next relevant facts, and the last fact that the page covers."""
        return self._buffers[partition].page_after(seq) or await self._ledger_page_after(partition, seq)

    async def _ledger_page_after(self, partition: int, seq: int) -> tuple[list[NumberedFact], NumberedFact]:
        """Like `_page_after`, but with every fact of each subject."""
        facts = await self._queries.facts(partition, seq, limits.READER_PAGE_FACTS)
        if not facts:
            raise Unavailable(f"the ledger does not show fact {seq + 1} of partition {partition} yet")
        return [fact for fact in facts if self._subject_of(fact)], facts[-1]


async def is_in_ledger(queries: Queries, partition: int, cursor: Cursor) -> bool:
    """Return whether the ledger contains exactly the fact that the cursor points to."""
    if not cursor.seq:
        return True
    return [cursor_at(fact) for fact in await queries.facts(partition, cursor.seq - 1, 1)] == [cursor]


def cursor_at(fact: NumberedFact) -> Cursor:
    """Return a cursor that identifies the fact by more than its `seq`, which is reused after a restore."""
    return Cursor(fact.seq, f"{fact.offset}/{fact.log_time_ms}/{fact.command}")


async def yield_to_event_loop() -> None:
    await asyncio.sleep(0)
