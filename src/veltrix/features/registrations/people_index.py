"""An in-memory index of an event's registrations, for filters by ticket, answer or metadata.

Personal data is encrypted at rest, so the database cannot filter by it. Instead, an event's first query
decrypts all its registrations into `_IndexEntry` objects. Each later query first applies the facts since
then. Texts are "folded" to ignore case and accents.

The index also keeps running totals for reports: when a registration changes, its old state is subtracted and
its new state added. It runs outside the process that handles registrations.
"""

from __future__ import annotations

import asyncio
import sys
from collections import Counter, OrderedDict, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from operator import attrgetter
from typing import Final

from veltrix.domain import limits
from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.facts import FactKind, NumberedFact
from veltrix.domain.identifiers import partition_of
from veltrix.domain.orders.registration import ACTIVE, SEATED, Registration, RegistrationStatus
from veltrix.domain.slots.timetable import event_slots
from veltrix.domain.values import replace
from veltrix.features.registrations.order_rows.figures import labels_of, order_row, rows_outdated_by
from veltrix.features.registrations.report_totals import ReportAnswers, ReportTotals, report_answers_of
from veltrix.features.registrations.suspicious_holds import suspicious_groups
from veltrix.formats.encoding.encryption import PersonalData
from veltrix.formats.formatting.email_addresses import mailbox_of
from veltrix.formats.formatting.name_matching import fold_name
from veltrix.foundation.schemas.personal_data import decrypt_registrations
from veltrix.ports.order_rows import Label
from veltrix.ports.paging import read_pages, registration_pages
from veltrix.ports.people_search import (
    Counts,
    GuestList,
    PeopleFound,
    PeopleQuery,
    ReportQuery,
    SuspiciousGroup,
    Totals,
)
from veltrix.ports.queries import Filter, Queries
from veltrix.ports.vault import Vault

_BATCH_SIZE: Final = 100
_FACTS_PER_PAGE: Final = 1_000
SEARCH_EVENT_ROWS: Final = 10  # an event's settings count as this many rows towards the cache's size
_SEARCH_LOADS_AT_ONCE: Final = 8
SEARCH_REPLAYED_FACTS_MAX: Final = 10_000
"""An index that is behind by more facts than this, plus its number of rows, is dropped and loaded again."""


@dataclass(slots=True)
class _IndexEntry:
    """The indexed data of one registration. `answers` and `metadata` are (key, folded text) pairs."""

    registration: Registration
    answers: tuple[tuple[str, str], ...] = ()
    metadata: tuple[tuple[str, str], ...] = ()
    report_answers: ReportAnswers | None = None
    """The answers counted in reports, or None if the registration was cancelled while waitlisted."""
    mailbox: str = ""
    """The contact's normalized address, used to detect many unpaid orders from one mailbox."""
    labels: int = 0
    """The bits of the order row's labels. Comparing a `Label` would be much slower."""


@dataclass(slots=True)
class _EventIndex:
    """The index of one event, and how far it has applied facts."""

    last_fact_seq: int = 0
    event: Event | None = None
    entries: dict[str, _IndexEntry] = field(default_factory=dict)
    report: ReportTotals = field(default_factory=ReportTotals)
    load_task: asyncio.Task[None] | None = None
    is_loaded: bool = False

    def suspicious(self) -> list[SuspiciousGroup]:
        if self.event is None or self.event.spec.payment is None:
            return []
        orders = ((entry.registration, entry.mailbox) for entry in self.entries.values())
        return suspicious_groups(self.event.spec, orders)

    def count(self, registration: Registration, answers: ReportAnswers | None, times: int = 1) -> None:
        """Add a registration to the report, unless it has no `answers` because it left the waitlist."""
        if self.event is not None and answers is not None:
            self.report.add(self.event, registration, answers, times)

    @property
    def rows(self) -> int:
        """The index's size in memory, measured in rows."""
        return SEARCH_EVENT_ROWS + len(self.entries)


class PeopleIndex:
    """Implements `PeopleSearch` with an LRU cache of event indexes, which is bounded by rows.

    While an event is still loading, results cover the registrations loaded so far and have `complete` false.
    A query's `text`, `tags` and `mail_returned` are ignored: the caller resolves them to `registrations`.
    """

    def __init__(self, queries: Queries, vault: Vault) -> None:
        self._queries = queries
        self._vault = vault
        self._events: OrderedDict[str, _EventIndex] = OrderedDict()
        self._loads = asyncio.Semaphore(_SEARCH_LOADS_AT_ONCE)
        self._update_lock = asyncio.Lock()

    async def find(self, query: PeopleQuery) -> PeopleFound:
        return _find(await self._updated_index(query.wanted.event), query)

    async def totals(self, event: str, wait_s: float = limits.SEARCH_WAIT_S) -> Totals:
        index = await self._updated_index(event, wait_s)
        metadata_counts = Counter(key for entry in index.entries.values() for key, _ in entry.metadata)
        return Totals(index.is_loaded, dict(metadata_counts.most_common()), index.suspicious())

    async def counts(self, query: ReportQuery) -> Counts:
        index = await self._updated_index(query.event)
        return replace(index.report.counts(query), complete=index.is_loaded)

    async def guest_list(self, event: str) -> GuestList:
        index = await self._updated_index(event)
        guests = GuestList(complete=index.is_loaded)
        for entry in index.entries.values():
            guests.add(entry.registration)
        return guests

    async def refresh(self) -> None:
        async with self._update_lock:
            await self._catch_up_on_facts(self._events)

    async def close(self) -> None:
        for index in self._events.values():
            if index.load_task is not None:
                index.load_task.cancel()
        self._events.clear()

    async def _updated_index(self, event: str, wait_s: float = limits.SEARCH_WAIT_S) -> _EventIndex:
        """Return the event's index, after starting its load if necessary and waiting briefly for it."""
        async with self._update_lock:
            await self._catch_up_on_facts([event])
        index = self._events.get(event)
        if index is None:
            index = self._events[event] = _EventIndex()
            index.load_task = asyncio.create_task(self._load(event, index), name="people/load")
        self._events.move_to_end(event)
        if index.load_task and not index.is_loaded:
            done, _ = await asyncio.wait([index.load_task], timeout=wait_s)
            if done and not index.load_task.cancelled():
                index.load_task.result()  # re-raises the load's error
        return index

    async def _load(self, event: str, index: _EventIndex) -> None:
        try:
            async with self._loads:
                # Note the last fact before loading, so that changes during the load are applied afterwards.
                index.last_fact_seq = await self._last_seq(partition_of(event))
                if view := await self._queries.event(event):
                    index.event = view.event
                    async for page in registration_pages(self._queries, Filter(event), _BATCH_SIZE):
                        await self._index_registrations(index, page)
                        self._evict()
                await self._apply_facts(partition_of(event), {event: index})
        except Exception:
            self._events.pop(event, None)  # the next request tries again
            raise
        self._evict()
        index.is_loaded = True

    def _evict(self) -> None:
        """Drop the least recently used indexes beyond the limit, but not the newest or any still loading."""
        excess_rows = sum(index.rows for index in self._events.values()) - limits.SEARCH_CACHED_ROWS_MAX
        for event in list(self._events)[:-1]:
            if excess_rows <= 0:
                return
            if self._events[event].is_loaded:
                excess_rows -= self._events.pop(event).rows

    async def _last_seq(self, partition: int) -> int:
        head = await self._queries.head(partition)
        return 0 if head is None else head.next_seq - 1

    async def _catch_up_on_facts(self, events: Iterable[str]) -> None:
        by_partition = defaultdict[int, dict[str, _EventIndex]](dict)
        for event in events:
            if (index := self._events.get(event)) and index.is_loaded:
                by_partition[partition_of(event)][event] = index
        for partition, indexes in by_partition.items():
            last_seq = await self._last_seq(partition)
            for event, index in list(indexes.items()):
                if last_seq - index.last_fact_seq > SEARCH_REPLAYED_FACTS_MAX + index.rows:
                    del indexes[event]
                    self._events.pop(event, None)
            if any(index.last_fact_seq < last_seq for index in indexes.values()):
                await self._apply_facts(partition, indexes)
                self._evict()

    async def _apply_facts(self, partition: int, indexes: Mapping[str, _EventIndex]) -> None:
        read = partial(self._queries.facts, partition)
        after_seq = min(index.last_fact_seq for index in indexes.values())
        async for page in read_pages(read, after_seq, lambda fact: fact.seq, _FACTS_PER_PAGE):
            by_event = defaultdict[str, list[NumberedFact]](list)
            for numbered in page:
                by_event[numbered.fact.event].append(numbered)
            for event, index in indexes.items():
                if facts := [numbered for numbered in by_event[event] if numbered.seq > index.last_fact_seq]:
                    await self._apply_own_facts(index, facts)
                index.last_fact_seq = max(index.last_fact_seq, page[-1].seq)

    async def _apply_own_facts(self, index: _EventIndex, facts: Sequence[NumberedFact]) -> None:
        changed = {}
        for fact in (numbered.fact for numbered in facts):
            if fact.event_after:
                self._apply_event_change(index, fact.event_after)
            if fact.registration and fact.kind is not FactKind.REGISTRATION_REFUSED:
                changed[fact.registration.id] = fact.registration
        await self._index_registrations(index, changed.values())
        for numbered in facts:
            self._apply_erasure(index, numbered)

    @staticmethod
    def _apply_event_change(index: _EventIndex, event: Event) -> None:
        if index.event is not None and index.event.version >= event.version:
            return
        for entry in _labelled(index.entries.values(), rows_outdated_by(index.event or event, event)):
            entry.labels = int(order_row(event, entry.registration).labels)
        was_cancelled = index.event is not None and index.event.status is EventStatus.CANCELLED
        index.event = event
        if event.status is EventStatus.CANCELLED and not was_cancelled:
            # The sales figures depend on whether the event is cancelled, so count everything again.
            index.report = ReportTotals()
            for entry in index.entries.values():
                index.count(entry.registration, entry.report_answers)

    def _apply_erasure(self, index: _EventIndex, numbered: NumberedFact) -> None:
        """If the fact is an erasure, clear the personal data of every registration that names the person.

        The answers of the other people in such a registration return at its next change.
        """
        erased_person = numbered.fact.person
        # The erasure itself is a fact that names a person but no registration.
        if erased_person is None or numbered.fact.registration is not None:
            return
        for entry in index.entries.values():
            registration = entry.registration
            if registration.decided_ms > numbered.log_time_ms:  # a later registration is not erased
                continue
            if erased_person == registration.person or any(
                ticket.person == erased_person for ticket in registration.guests(with_ended=True)
            ):
                # Keep counting the registration's tickets, but without its answers.
                if entry.report_answers is not None:
                    index.count(registration, entry.report_answers, times=-1)
                    index.count(registration, ())
                    entry.report_answers = ()
                entry.answers, entry.metadata, entry.mailbox = (), (), ""

    async def _index_registrations(self, index: _EventIndex, registrations: Iterable[Registration]) -> None:
        batch = list(registrations)
        decrypted = await decrypt_registrations(self._vault, batch)
        left_waitlist = {
            registration.id for registration in batch if await self._left_the_waitlist(registration)
        }
        for registration, personal_data in zip(batch, decrypted, strict=True):
            previous = index.entries.get(registration.id)
            if previous is not None and previous.registration.version > registration.version:
                continue  # the index already has a newer state
            if previous is not None:
                index.count(previous.registration, previous.report_answers, times=-1)
            if registration.status is RegistrationStatus.DELETED:
                index.entries.pop(registration.id, None)
                continue
            entry = _IndexEntry(
                registration, tuple(_fold_and_intern(_answers_of(registration, personal_data)))
            )
            if registration.id not in left_waitlist:
                entry.report_answers = report_answers_of(registration, personal_data)
                index.count(registration, entry.report_answers)
            if personal_data.person is not None:
                entry.metadata = tuple(_fold_and_intern(personal_data.person.metadata.items()))
                if registration.has_price():
                    entry.mailbox = mailbox_of(personal_data.person.email)
            index.entries[registration.id] = entry
            if index.event is not None:
                entry.labels = int(order_row(index.event, registration).labels)

    async def _left_the_waitlist(self, registration: Registration) -> bool:
        """Return whether the registration was cancelled before it got a ticket."""
        # A `hold_number` above 0 shows that seats were once reserved for the registration.
        if registration.status is not RegistrationStatus.CANCELLED or registration.hold_number:
            return False
        event, person = registration.event, registration.person
        # The registration does not store its earlier status, so read that from the person's history.
        status_by_version = {
            fact.fact.registration.version: fact.fact.registration.status
            for _, fact in await self._queries.history(event, person, after=-1, limit=limits.PAGE_MAX_ROWS)
            if fact and fact.fact.registration and fact.fact.registration.id == registration.id
        }
        cancelled_versions = [
            version for version, status in status_by_version.items() if status is RegistrationStatus.CANCELLED
        ]
        last_active_version = min(cancelled_versions, default=registration.version) - 1
        statuses_without_seat = ACTIVE - SEATED  # such as waitlisted
        return status_by_version.get(last_active_version) in statuses_without_seat


def _find(index: _EventIndex, query: PeopleQuery) -> PeopleFound:
    # Newest first. An application gets a new arrival number when it joins the waitlist.
    entries = sorted(index.entries.values(), key=attrgetter("registration.arrival"))[::-1]
    if query.twice:
        entries = _duplicate_entries(entries)
    if query.suspicious:
        # The value is "true" for all groups of suspicious unpaid orders, or the id of one group.
        groups = [group for group in index.suspicious() if query.suspicious in ("true", group.id)]
        suspicious = {key for group in groups for key in group.registrations}
        entries = [entry for entry in entries if entry.registration.id in suspicious]
    if query.pending:
        entries = _labelled(entries, labels_of([query.pending]))
    if query.registrations is not None:
        entries = [entry for entry in entries if entry.registration.id in query.registrations]
    if query.slot and index.event:
        entries = _entries_in_slot(entries, index.event, query.slot)
    if query.answer is not None:
        question, typed_answer = query.answer
        answer = fold_name(typed_answer.strip())
        # An empty answer finds those who gave none. Donors are left out then, because nobody asked them.
        entries = [
            entry
            for entry in entries
            if _has_value(entry.answers, question, answer) and (answer or not entry.registration.is_donation)
        ]
    if query.metadata is not None:
        key, typed_text = query.metadata
        text = fold_name(typed_text.strip())
        entries = [entry for entry in entries if _has_value(entry.metadata, key, text)]
    row_filter = query.wanted
    if row_filter.payments is not None:
        entries = _labelled(entries, labels_of(row_filter.payments))
        row_filter = replace(row_filter, payments=None)
    if row_filter != Filter(row_filter.event):  # it has conditions besides the event
        entries = [entry for entry in entries if row_filter.matches(entry.registration)]
    if index.event is not None and index.event.spec.draw is not None:  # a draw reorders registrations
        sort_attribute = "registration.undrawn_arrival" if query.undrawn_order else "registration.arrival"
        entries.sort(key=attrgetter(sort_attribute), reverse=True)
    page = entries[query.offset :][: query.limit]
    return PeopleFound(tuple(entry.registration.id for entry in page), len(entries), index.is_loaded)


def _labelled(entries: Iterable[_IndexEntry], labels: Label) -> list[_IndexEntry]:
    bits = int(labels)
    return [entry for entry in entries if entry.labels & bits]


def _entries_in_slot(entries: list[_IndexEntry], event: Event, key: str) -> list[_IndexEntry]:
    """Return the active registrations in the time slot, or row of slots, with this key.

    If all matching slots are cancelled, cancelled tickets match too, so that the organizer can reach their
    holders.
    """
    slots = {slot.key: slot for slot in event_slots(event.spec) if key in (slot.key, slot.row.key)}
    is_cancelled = all(slot.is_closed for slot in slots.values())
    return [
        entry
        for entry in entries
        if entry.registration.status in ACTIVE
        if any(ticket.slot in slots for ticket in entry.registration.places(with_ended=is_cancelled))
    ]


def _has_value(pairs: Iterable[tuple[str, str]], key: str, text: str) -> bool:
    """Return whether the key has this text. An empty text matches if the key is absent."""
    return (key, text) in pairs if text else all(other_key != key for other_key, _ in pairs)


def _fold_and_intern(pairs: Iterable[tuple[str, str]]) -> Iterator[tuple[str, str]]:
    """Yield the pairs with their texts folded, and all strings interned to save memory."""
    for key, text in pairs:
        yield sys.intern(key), sys.intern(fold_name(text.strip()))


def _duplicate_entries(entries: Iterable[_IndexEntry]) -> list[_IndexEntry]:
    """Return the active registrations of people who have more than one, apart from donations."""
    active = [
        entry
        for entry in entries
        if entry.registration.status in ACTIVE and not entry.registration.is_donation
    ]
    counts = Counter(entry.registration.person for entry in active)
    return [entry for entry in active if counts[entry.registration.person] > 1]


def _answers_of(registration: Registration, data: PersonalData) -> Iterator[tuple[str, str]]:
    """Yield the answers for the registration and its active tickets, as text."""
    person = data.person
    answer_sets = [] if person is None else [person.answers]
    for index, ticket in registration.indexed(registration.tickets()):
        if ticket.number in data.tickets:  # the attendee's data is stored apart from the contact's
            holder = data.tickets[ticket.number]
            answer_sets.append({} if holder is None else holder.answers)
        elif person is not None and index < len(person.ticket_answers):
            answer_sets.append(person.ticket_answers[index] or {})
    for answers in answer_sets:
        for question, answer in answers.items():
            choices = answer if isinstance(answer, list) else [answer]
            for choice in choices:
                yield question, str(choice).lower() if isinstance(choice, bool) else str(choice)
