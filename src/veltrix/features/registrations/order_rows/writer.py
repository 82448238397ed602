"""Writes the order rows from the ledger's facts, in the same transaction as the cursor into those facts.

Rows depend only on the facts up to the cursor, so all processes compute the same rows, and a rebuild does
too. A change of an event can affect any number of rows. Such a change only marks the rows as outdated, and
`refresh` then replaces them a page at a time. `refill` does the same for rows of an older format.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from contextlib import suppress
from typing import Final

from veltrix.domain import limits
from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.facts import FactKind, NumberedFact
from veltrix.domain.identifiers import partition_of
from veltrix.domain.orders.registration import Registration
from veltrix.features.registrations.order_rows.figures import order_row, rows_outdated_by
from veltrix.features.registrations.order_rows.sales import outline_of
from veltrix.foundation.records.fact_reader import FactReader, Throttle, cursor_at, yield_to_event_loop
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import PortError, Unavailable
from veltrix.ports.journal import Cursor
from veltrix.ports.order_rows import EventChanges, EventTerms, Label, OrderRowStore, StoredText
from veltrix.ports.priority import is_background
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock

_log = get_logger("registration")

_ORDER_ROWS_VAULT_WAIT_S: Final = 0.25  # after this time, rows are written without their search texts

EncryptTexts = Callable[[Sequence[Registration]], Awaitable[list[StoredText]]]


class OrderRowWriter(FactReader[int]):
    def __init__(
        self,
        store: OrderRowStore,
        queries: Queries,
        partitions: int,
        clock: Clock,
        encrypt_texts: EncryptTexts | None = None,
        is_rush: Callable[[], bool] = lambda: False,
    ) -> None:
        delay_s = limits.ORDER_ROWS_DELAY_S
        failure_log = _log.backoff("order_rows_not_stored", delay_s, limits.READER_RETRY_MAX_S)
        super().__init__(queries, clock, partitions, _seq_if_relevant, delay_s, failure_log)
        self._rows = store
        self._encrypt_texts = encrypt_texts
        self.is_rush = is_rush
        """During a rush, rows are written without their search texts. `write_search_texts` adds them."""
        self._takeover_s = 0.0  # a request that needs the rows writes them itself, without waiting
        self.written_partitions = set(range(partitions))
        """The partitions in which this process may have left rows without a search text."""
        self.has_written = asyncio.Event()
        self.may_have_older_rows = asyncio.Event()
        """Set when another process, which may be of an earlier release, has written rows."""
        self._may_have_outdated = True
        self._last_pages: dict[int, tuple[Cursor, dict[str, NumberedFact]]] = {}
        """By partition: the cursor after this process's last write, and the newest fact of each event in it.

        It saves reading these events again for the next write.
        """

    def note_written(self, partition: int) -> None:
        self.written_partitions.add(partition)
        self.has_written.set()

    async def refresh(self, event: str, throttle: Throttle = yield_to_event_loop) -> None:
        """Replace the event's outdated rows."""
        partition = partition_of(event)
        while True:
            async with self._write_lock:
                cursor = await self._verified_cursor(partition)
                outdated = await self._rows.select(event, Label.OUTDATED, 0, limits.READER_PAGE_FACTS)
                if not outdated:
                    return
                facts = await read_facts(self._queries, partition, outdated.values())
                await self._write(partition, cursor, cursor, facts)
            await throttle()

    async def refill(self, event: str, throttle: Throttle = yield_to_event_loop) -> None:
        """Replace the event's rows of an older format, and its outline."""
        partition = partition_of(event)
        while True:
            async with self._write_lock:
                cursor = await self._verified_cursor(partition)
                seqs = await self._rows.rows_to_refill(event, limits.ORDER_ROWS_PAGE)
                facts = await read_facts(self._queries, partition, seqs)
                is_written = await self._write(partition, cursor, cursor, facts, event)
                if is_written and len(seqs) < limits.ORDER_ROWS_PAGE:
                    return
            await throttle()

    async def _process_due_partitions(self, throttle: Throttle) -> None:
        await super()._process_due_partitions(throttle)
        if not all(state.is_writer for state in self._writer_states):
            self.may_have_older_rows.set()
        if not self._may_have_outdated:
            return
        self._may_have_outdated = False
        try:
            for event in await self._rows.outdated_events():
                if self._writer_states[partition_of(event)].is_writer:
                    await self.refresh(event, throttle)
        except BaseException:
            self._may_have_outdated = True
            raise

    async def _cursors(self) -> Mapping[int, Cursor]:
        return await self._rows.cursors()

    async def _store(self, cursor: Cursor, facts: Sequence[NumberedFact], last: NumberedFact) -> bool:
        return await self._write(last.partition, cursor, cursor_at(last), facts)

    async def _write(
        self, partition: int, before: Cursor, after: Cursor, facts: Sequence[NumberedFact], *events: str
    ) -> bool:
        """Write the rows of `facts` and the outlines of further `events`, and move the cursor.

        Returns False if another process has moved the cursor from `before`.
        """
        own_cursor, cached_event_facts = self._last_pages.pop(partition, (None, {}))
        is_takeover = own_cursor != before
        event_ids = sorted({*events, *(numbered.fact.event for numbered in facts)})
        if is_takeover or not cached_event_facts.keys() >= set(event_ids):
            stored_facts = await read_facts(self._queries, partition, await self._rows.event_seqs(event_ids))
        else:
            stored_facts = [cached_event_facts[event] for event in event_ids]
        # Compute search texts only in background work on buffered facts. Requests and rebuilds skip them.
        is_buffered = self._buffers[partition].page_after(before.seq) is not None
        with_texts = is_background.get() and is_buffered and not self.is_rush()
        changes = await self._changes(stored_facts, facts, with_texts=with_texts)
        try:
            if is_written := await self._rows.write(partition, before, after, changes):
                self._last_pages[partition] = after, _newest_event_facts([*stored_facts, *facts])
        finally:  # a write whose outcome is unknown may leave work too
            self._may_have_outdated |= is_takeover or any(change.outdated for change in changes)
            if is_takeover or any(len(change.texts) < len(change.rows) for change in changes):
                self.note_written(partition)
            if is_takeover:
                self.may_have_older_rows.set()
        return is_written

    async def _texts(self, orders: Sequence[Registration]) -> dict[str, StoredText]:
        """Return the search texts by order id. Some are missing if the vault fails or is slow."""
        texts = []
        if self._encrypt_texts is not None:
            with suppress(PortError, TimeoutError):
                async with asyncio.timeout(_ORDER_ROWS_VAULT_WAIT_S):
                    for start in range(0, len(orders), limits.ORDER_ROWS_PAGE):
                        texts += await self._encrypt_texts(orders[start : start + limits.ORDER_ROWS_PAGE])
                        await yield_to_event_loop()
        return {text.public.registration: text for text in texts}

    async def _reset(self, partition: int, cursor: Cursor) -> None:
        await self._rows.reset(partition, cursor)

    async def _changes(
        self, stored_facts: Sequence[NumberedFact], facts: Sequence[NumberedFact], *, with_texts: bool
    ) -> list[EventChanges]:
        """Compute the changes to the rows for `facts`, one item per event.

        `stored_facts` has the newest fact with the state of each of these events, up to the cursor.
        """
        event_seqs = {numbered.seq for numbered in stored_facts}
        stored_events = {numbered.fact.event: numbered.fact.event_after for numbered in stored_facts}
        orders = defaultdict[str, dict[str, tuple[Registration, int]]](dict)
        erasures = {}
        for numbered in facts:
            if numbered.fact.kind is FactKind.PERSON_ERASED:
                erasures[numbered.fact.event] = numbered.seq
            if registration := numbered.fact.registration:
                orders[registration.event][registration.id] = registration, numbered.seq
        all_orders = [order for of_event in orders.values() for order, _ in of_event.values()]
        texts = await self._texts(all_orders) if with_texts else {}
        changes = []
        for event_id, numbered in _newest_event_facts([*stored_facts, *facts]).items():
            before, event = stored_events.get(event_id), numbered.fact.event_after
            assert event is not None, "only facts with an event were kept"
            terms = None if numbered.fact.kind is FactKind.EVENT_DELETED else _terms_of(event)
            outdated = rows_outdated_by(before, event) if before and numbered.seq not in event_seqs else None
            rows = [order_row(event, registration, seq) for registration, seq in orders[event_id].values()]
            change = EventChanges(event_id, event.organizer, numbered.seq, terms, outdated, rows)
            change.erasure_seq = erasures.get(event_id)
            change.outline = outline_of(event)
            change.texts = {order: texts[order] for order in orders[event_id] if order in texts}
            changes.append(change)
        return changes


def _newest_event_facts(facts: Sequence[NumberedFact]) -> dict[str, NumberedFact]:
    return {
        numbered.fact.event: numbered
        for numbered in sorted(facts, key=lambda numbered: numbered.seq)
        if numbered.fact.event_after
    }


def _seq_if_relevant(numbered: NumberedFact) -> int | None:
    """Return the fact's number as its `FactReader` subject, or None for a refused registration.

    With a subject of its own, no fact is skipped, so the rows are complete wherever the cursor stops. A
    refused registration has no row, as in the ledger.
    """
    return None if numbered.fact.kind is FactKind.REGISTRATION_REFUSED else numbered.seq


async def read_facts(queries: Queries, partition: int, seqs: Collection[int]) -> list[NumberedFact]:
    """Return the facts that rows point to. Raises `Unavailable` if one is missing, as during a failover."""
    facts = await queries.facts_at(partition, list(seqs))
    if len(facts) < len(seqs):
        raise Unavailable(f"the ledger does not show all facts of partition {partition} yet")
    return facts


async def read_orders(queries: Queries, partition: int, seqs: Collection[int]) -> list[Registration]:
    facts = await read_facts(queries, partition, seqs)
    return [order for numbered in facts if (order := numbered.fact.registration)]


def _terms_of(event: Event) -> EventTerms:
    spec, payment = event.spec, event.spec.payment
    return EventTerms(
        currency=spec.price_currency,
        iban=payment.transfer.iban if payment and payment.transfer else "",
        time_zone=spec.time_zone,
        takes_payments=payment is not None,
        is_current=event.status in (EventStatus.OPEN, EventStatus.CLOSED),
    )
