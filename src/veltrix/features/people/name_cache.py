"""Keeps the names and addresses of an organization's orders in memory, because no file may index them.

The order rows tell which orders have changed, and those are decrypted from the ledger. A request reads for a
moment, and leaves the rest to a background task that gives way to sales. An erasure discards the event's part
of the cache.
"""

from __future__ import annotations

import asyncio
from collections import OrderedDict, defaultdict
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final, NamedTuple
from weakref import WeakValueDictionary

from veltrix.domain import limits
from veltrix.domain.facts import FactKind, NumberedFact
from veltrix.domain.identifiers import partition_of
from veltrix.domain.orders.registration import Registration
from veltrix.features.registrations.attendee_lookup import holder_of
from veltrix.features.registrations.order_rows.reader import OrderRows
from veltrix.features.registrations.order_rows.writer import read_orders
from veltrix.formats.encoding.encryption import PersonalData
from veltrix.formats.formatting.email_addresses import canonical_email
from veltrix.formats.formatting.name_matching import fold_name, search_key
from veltrix.foundation.records.batches import small_batches
from veltrix.foundation.records.fact_reader import Throttle
from veltrix.foundation.schemas.personal_data import decrypt_payloads, decrypt_registrations
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import PortError
from veltrix.ports.order_rows import RowsVersion, TextRow
from veltrix.ports.registration import Ports

_log = get_logger("registration")
_READ_IN_REQUEST_S: Final = 0.5


class Name:
    """A name with its canonical address, which may be empty. All orders that have both share one object."""

    __slots__ = ("__weakref__", "email", "text", "words")

    def __init__(self, text: str, email: str) -> None:
        self.text = text
        self.email = canonical_email(email) or email
        domain = email.rpartition("@")[2]
        self.words = f" {fold_name(f'{text} {email} {domain}')} {search_key(text)}"
        """The spellings that a search compares. Each word follows a space."""


class NameInOrder(NamedTuple):
    name: Name
    ticket_numbers: tuple[int, ...]


@dataclass(slots=True)
class EventNames:
    """The names in an event's orders, from the rows up to `read_seq`."""

    stored: RowsVersion
    read_seq: int = 0
    orders: dict[str, tuple[NameInOrder, ...]] = field(default_factory=dict)
    """By order id, with the contact first."""
    holder_versions: dict[int, int] = field(default_factory=dict)
    """By ticket number, for the few tickets whose code was replaced."""

    @property
    def is_complete(self) -> bool:
        return self.read_seq >= self.stored.last_seq


class NameCache:
    def __init__(self, ports: Ports, orders: OrderRows) -> None:
        self._ports = ports
        self._orders = orders
        self._events = OrderedDict[str, EventNames]()
        self._names = WeakValueDictionary[tuple[str, str], Name]()
        self._read_lock = asyncio.Lock()
        self._unfinished: dict[str, Mapping[str, EventNames]] = {}
        """What the background task has to read, by organizer."""
        self._has_unfinished = asyncio.Event()

    async def of_events(self, organizer: str, events: Sequence[str]) -> tuple[dict[str, EventNames], bool]:
        """Return the names by event, and whether they include all that was committed. Raises `PortError`.

        If the events have more orders than the cache may hold, the last events stay incomplete.
        """
        has_rows = await self._orders.try_catch_up()
        cached = await self._entries(events)
        now_s = self._ports.clock.monotonic_s
        deadline_s = now_s() + _READ_IN_REQUEST_S
        while await self._read_page(cached):
            if now_s() >= deadline_s:
                self._unfinished[organizer] = cached
                self._has_unfinished.set()
                break
        return cached, has_rows and all(entry.is_complete for entry in cached.values())

    async def run(self, create_throttle: Callable[[], Throttle]) -> None:
        """Read what requests have left, one page for each organizer in turn, until cancelled."""
        while True:
            await self._has_unfinished.wait()
            throttle = create_throttle()
            while self._unfinished:
                await throttle()
                organizer = next(iter(self._unfinished))
                cached = self._unfinished.pop(organizer)
                try:
                    if await self._read_page(cached):
                        self._unfinished.setdefault(organizer, cached)
                except PortError as error:  # the next request continues
                    _log.warning("names_not_read", error=str(error))
            self._has_unfinished.clear()

    def apply_fact(self, numbered: NumberedFact) -> None:
        """Drop an event when an erasure is published. The keys are gone by then, so no name returns."""
        if numbered.fact.kind is FactKind.PERSON_ERASED:
            self._events.pop(numbered.fact.event, None)

    def reset_partition(self, partition: int) -> None:
        """Drop a partition's events, because its lost facts may include an erasure."""
        for event in list(self._events):
            if partition_of(event) == partition:
                del self._events[event]

    async def _entries(self, events: Sequence[str]) -> dict[str, EventNames]:
        """Return the events' entries, with the current version of their rows."""
        versions = await self._ports.order_rows.versions(events)
        cached = {}
        for event in events:
            version, entry = versions.get(event, RowsVersion()), self._events.pop(event, None)
            # Start afresh after an erasure, even an unpublished one, and after a restore, which lowers the
            # version.
            if entry is None or version.erasure_seq != entry.stored.erasure_seq or version < entry.stored:
                entry = EventNames(version)
            entry.stored = version
            cached[event] = self._events[event] = entry
        return cached

    async def _read_page(self, cached: Mapping[str, EventNames]) -> bool:
        """Read the next page of rows. Return False if there is none, or no room for it."""
        async with self._read_lock:
            events = _next_events(cached)
            if not events:
                return False
            after_seq = cached[events[0]].read_seq
            rows = await self._ports.order_rows.texts(events, after_seq, limits.PAGE_MAX_ROWS)
            names = await self._decrypt(rows, cached)
            for row in rows:
                entry = cached[row.event]
                entry.read_seq = row.seq
                if row.registration in names:
                    entry.orders[row.registration] = names[row.registration]
                else:  # deleted
                    entry.orders.pop(row.registration, None)
            self._evict(keep=cached)
            return bool(rows)  # there are none while the rows are rebuilt

    async def _decrypt(
        self, rows: Sequence[TextRow], cached: Mapping[str, EventNames]
    ) -> dict[str, tuple[NameInOrder, ...]]:
        """Return the names by order id, and note the holder versions in `cached`."""
        seqs_by_partition = defaultdict[int, list[int]](list)
        for row in rows:
            if row.labels:
                seqs_by_partition[partition_of(row.event)].append(row.seq)
        orders = []
        for partition, seqs in seqs_by_partition.items():
            orders += await read_orders(self._ports.queries, partition, seqs)
        names = {}
        for batch in small_batches(orders):
            for order, data in zip(batch, await decrypt_registrations(self._ports.vault, batch), strict=True):
                names[order.id] = await self._names_in(order, data)
                for ticket in order.tickets():
                    if ticket.holder > 1:
                        cached[order.event].holder_versions[ticket.number] = ticket.holder
            await asyncio.sleep(0)
        return names

    async def _names_in(self, order: Registration, data: PersonalData) -> tuple[NameInOrder, ...]:
        """Return the order's contact, attendees and former holders."""
        tickets = dict[tuple[str, str], list[int]]()
        contact = data.person
        if contact is not None:
            tickets[contact.name, contact.email] = []
        for index, ticket in order.indexed(order.tickets(with_ended=True)):
            if holder := holder_of(data, index, ticket):
                if contact and not holder.email and holder.name.casefold() == contact.name.casefold():
                    holder = contact  # the buyer repeated their own name on the ticket
                tickets.setdefault((holder.name, holder.email or ""), []).append(ticket.number)
        if order.former_holders:
            payloads = [former.payload for former in order.former_holders]
            for former in filter(None, await decrypt_payloads(self._ports.vault, order.event, payloads)):
                tickets.setdefault((former.name, former.email), [])
        return tuple(NameInOrder(self._name(*person), tuple(numbers)) for person, numbers in tickets.items())

    def _name(self, text: str, email: str) -> Name:
        name = self._names.get((text, email))
        if name is None:
            name = self._names[text, email] = Name(text, email)
        return name

    def _evict(self, keep: Mapping[str, EventNames]) -> None:
        """Discard the least recently used events beyond the limit."""
        excess = sum(1 + len(entry.orders) for entry in self._events.values()) - limits.SEARCH_CACHED_ROWS_MAX
        for event in list(self._events):
            if excess <= 0:
                return
            if event not in keep:
                excess -= 1 + len(self._events.pop(event).orders)


def _next_events(cached: Mapping[str, EventNames]) -> list[str]:
    """Return the first incomplete event, and later ones whose rows continue at the same position."""
    events: list[str] = []
    order_count = 0
    for event, entry in cached.items():
        order_count += len(entry.orders)
        if order_count >= limits.SEARCH_CACHED_ROWS_MAX or len(events) == limits.EVENTS_READ_AT_ONCE:
            break
        if entry.is_complete:
            continue
        if not events or entry.read_seq == cached[events[0]].read_seq:
            events.append(event)
    return events
