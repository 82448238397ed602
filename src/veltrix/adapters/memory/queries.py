"""Read-only queries on the in-memory ledger, which stores decisions on commands and the resulting state.

`arrival` numbers registrations in the order of their requests. Facts are numbered from 1 in each partition,
by `seq`. Canonical rows have the same form in every ledger adapter, so that an audit can compare ledgers.
"""

from __future__ import annotations

import sys
from bisect import bisect_left, bisect_right
from collections import Counter
from collections.abc import AsyncGenerator, Iterator, Sequence
from itertools import groupby

import msgspec

from veltrix.adapters.memory.event_selection import select_events
from veltrix.adapters.memory.tables import Tables
from veltrix.domain import limits
from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.facts import NumberedFact
from veltrix.domain.history.address_hashes import ALL_ADDRESSES_HASHED_SINCE
from veltrix.domain.orders.registration import (
    ACTIVE,
    Entry,
    Registration,
    RegistrationStatus,
    listed_draw_entries,
)
from veltrix.domain.outcomes import Decision, Outcome
from veltrix.formats.encoding.wire import encode_fact, encode_stored_spec
from veltrix.ports.errors import Unavailable
from veltrix.ports.event_query import EventQuery
from veltrix.ports.history import Seal, StoredDecision, with_facts
from veltrix.ports.ledger import ADDON_WAITING, EventRow, PartitionHead, ticket_row_status
from veltrix.ports.queries import EventView, Filter, Mention, pool_views

_canonical_encoder = msgspec.json.Encoder(order="deterministic")


class MemoryQueries:
    """The ports `Queries` and `LedgerRows`."""

    def __init__(self) -> None:
        self._tables = Tables()
        self._closed = False

    async def event(self, event: str) -> EventView | None:
        self._check_open()
        row = self._tables.events.get(event)
        return None if row is None or _is_deleted(row) else self._view(row.event)

    async def deleted_event(self, event: str) -> Event | None:
        self._check_open()
        row = self._tables.events.get(event)
        return row.event if row and _is_deleted(row) else None

    async def open_event_ids(self, limit: int) -> list[str]:
        self._check_open()
        events = (row.event for row in self._tables.events.values() if row.event.status is EventStatus.OPEN)
        return [
            event.id
            for event in sorted(events, key=lambda event: (event.spec.effective_end_ms(), event.id))[:limit]
        ]

    async def pending_draws(self) -> list[Event]:
        self._check_open()
        return [row.event for _, row in sorted(self._tables.events.items()) if row.event.has_pending_draw]

    async def event_by_slug(self, organizer: str, slug: str) -> EventView | None:
        self._check_open()
        event = self._tables.slugs.get((organizer, slug))
        return None if event is None else await self.event(event)

    async def organizers(self, limit: int) -> list[str]:
        self._check_open()
        return sorted({row.event.organizer for row in self._tables.events.values()})[:limit]

    async def events(self, query: EventQuery, after: str, limit: int, skip: int = 0) -> list[EventView]:
        self._check_open()
        events = select_events(self._tables.events, query, after)
        return [self._view(event) for event in events[skip : skip + limit]]

    async def count_events(self, query: EventQuery) -> int:
        self._check_open()
        return len(select_events(self._tables.events, query))

    async def registration(self, registration: str, *, deleted: bool = False) -> Registration | None:
        self._check_open()
        stored = self._tables.registrations.get(registration)
        if stored is None or (stored.status is RegistrationStatus.DELETED and not deleted):
            return None
        return stored

    async def registrations(self, wanted: Filter, after: int, limit: int) -> list[Registration]:
        self._check_open()
        arrivals = self._tables.arrivals.get(wanted.event, [])
        matches: list[Registration] = []
        for index in range(bisect_right(arrivals, after, key=lambda item: item[0]), len(arrivals)):
            registration = self._tables.registrations[arrivals[index][1]]
            if not wanted.matches(registration):
                continue
            if len(matches) == limit:
                break
            matches.append(registration)
        return matches

    async def earlier(self, registrations: Sequence[Registration]) -> dict[str, str]:
        """Map each registration's id to the same person's first active registration that precedes it, if
        any.
        """
        self._check_open()
        earliest: dict[str, str] = {}
        for registration in registrations:
            person_ids = self._tables.registrations_by_person.get(
                (registration.event, registration.person), ()
            )
            earlier_active = [
                other
                for other in map(self._tables.registrations.__getitem__, person_ids)
                if other.arrival < registration.arrival and other.status in ACTIVE
            ]
            if earlier_active:
                earliest[registration.id] = min(earlier_active, key=lambda other: other.arrival).id
        return earliest

    async def listed_entries(self, event: str) -> dict[str, Entry]:
        """Return the entries that take part in the event's draw."""
        self._check_open()
        registrations = (self._tables.registrations[id_] for _, id_ in self._tables.arrivals.get(event, ()))
        return listed_draw_entries(registrations)

    async def taken_seats(self, event: str) -> dict[str, int]:
        self._check_open()
        return dict(self._tables.seats.get(event, {}))

    async def waiting_ahead(self, registration: Registration) -> int:
        self._check_open()
        waitlist = self._tables.waitlists.get(registration.event, [])
        return bisect_left(waitlist, registration.arrival, key=lambda item: item[0])

    async def decision(self, command: str) -> tuple[Decision, NumberedFact | None] | None:
        """Return a command's decision, and the fact that is its direct result (`own_seq`), if any."""
        self._check_open()
        decision = self._tables.commands.get(command)
        if decision is None:
            return None
        return decision, self._own_fact(decision)

    async def history(
        self, event: str, person: str, after: int, limit: int
    ) -> list[tuple[Decision, NumberedFact | None]]:
        self._check_open()
        decisions = self._tables.decisions_by_person.get((event, person), [])
        page = sorted(
            (decision for decision in decisions if decision.offset > after),
            key=lambda decision: decision.offset,
        )[:limit]
        return [(decision, self._own_fact(decision)) for decision in page]

    def _own_fact(self, decision: Decision) -> NumberedFact | None:
        if decision.own_seq is None:
            return None
        return self._tables.partitions[decision.partition].facts[decision.own_seq - 1]

    async def head(self, partition: int) -> PartitionHead | None:
        self._check_open()
        stored = self._tables.partitions.get(partition)
        return None if stored is None else stored.head

    async def heads(self) -> list[PartitionHead]:
        self._check_open()
        return [stored.head for _, stored in sorted(self._tables.partitions.items())]

    async def facts(self, partition: int, after_seq: int, limit: int) -> list[NumberedFact]:
        self._check_open()
        stored = self._tables.partitions.get(partition)
        return [] if stored is None else stored.facts[max(0, after_seq) : max(0, after_seq) + limit]

    async def facts_at(self, partition: int, seqs: Sequence[int]) -> list[NumberedFact]:
        self._check_open()
        stored = self._tables.partitions.get(partition)
        return [stored.facts[seq - 1] for seq in sorted(seqs) if stored and seq <= len(stored.facts)]

    async def log_ranges(self, partition: int, events: Sequence[str], first: int, end: int) -> list[range]:
        """Return the offset ranges that may hold commands of these events, except check-ins.

        There is one range for each block of the log with such a command, and one for undecided commands.
        """
        self._check_open()
        stored = self._tables.partitions.get(partition)
        decisions = stored.decisions if stored else ()
        offsets = (
            decision.offset
            for decision in decisions
            if decision.event in events and decision.kind != "check_in" and first <= decision.offset < end
        )
        blocks = (
            list(block) for _, block in groupby(offsets, lambda offset: offset // limits.READ_BATCH_MAX)
        )
        ranges = [range(block[0], block[-1] + 1) for block in blocks]
        undecided = range(max(first, stored.head.next_offset if stored else 0), end)
        return [*ranges, undecided] if undecided else ranges

    async def hash_keys(self, query: EventQuery, after: str, limit: int) -> list[tuple[str, str]]:
        return [(view.event.id, view.event.hash_key) for view in await self.events(query, after, limit)]

    async def mentions(self, people: Sequence[tuple[str, str]]) -> set[Mention]:
        self._check_open()
        tables = self._tables
        events = {event for event, _ in people}
        # Edited and transferred registrations, and those decided by early rules, may contain addresses
        # that have no hash.
        found = {
            Mention(decision.event, decision.subject, is_certain=False)
            for partition in tables.partitions.values()
            for decision in partition.decisions
            if decision.event in events
            and (
                decision.kind in ("change_answers", "transfer")
                or decision.rules_version < ALL_ADDRESSES_HASHED_SINCE
            )
        }
        for event, person in people:
            subjects = [decision.subject for decision in tables.decisions_by_person.get((event, person), ())]
            subjects += tables.registrations_by_guest.get((event, person), ())
            found |= {Mention(event, subject, is_certain=True) for subject in subjects}
        return found

    async def facts_of(
        self, organizer: str, partition: int, after_seq: int, limit: int
    ) -> list[NumberedFact]:
        facts = await self.facts(partition, after_seq, sys.maxsize)
        return [numbered for numbered in facts if numbered.fact.organizer == organizer][:limit]

    async def times(self, partition: int, offset: int, seq: int) -> tuple[int | None, int | None]:
        """Return when the decision at `offset` was committed and when fact `seq` was published, or None if
        unknown.
        """
        self._check_open()
        stored = self._tables.partitions.get(partition)
        if stored is None:
            return None, None
        # The lists hold (a batch's next offset, time) and (a publication's last fact number, time).
        batch = bisect_right(stored.commit_times, offset, key=lambda item: item[0])
        publication = bisect_left(stored.publication_times, seq, key=lambda item: item[0])
        return (
            stored.commit_times[batch][1] if batch < len(stored.commit_times) else None,
            stored.publication_times[publication][1] if publication < len(stored.publication_times) else None,
        )

    async def sync_reads(self) -> None:
        """Return at once, because reads in memory are always linearizable."""
        self._check_open()

    async def rows(self) -> AsyncGenerator[tuple[str, tuple[object, ...]], None]:
        self._check_open()
        for row in canonical_rows(self._tables.snapshot()):
            yield row

    def row_count(self) -> int:
        """How many rows there are."""
        tables = self._tables
        history_rows = sum(
            len(partition.decisions) + len(partition.facts) for partition in tables.partitions.values()
        )
        state_rows = len(tables.events) + len(tables.pools) + len(tables.registrations) + len(tables.tickets)
        return len(tables.partitions) + history_rows + state_rows

    async def decisions(self, partition: int, from_offset: int, limit: int) -> list[StoredDecision]:
        async def read_facts(after_seq: int, count: int) -> list[bytes]:
            return [encode_fact(fact) for fact in await self.facts(partition, after_seq, count)]

        stored = self._tables.partitions.get(partition)
        decisions = [] if stored is None else stored.decisions
        start = bisect_left(decisions, from_offset, key=lambda decision: decision.offset)
        return await with_facts(decisions[start : start + limit], read_facts)

    async def seals(self) -> dict[int, Seal]:
        self._check_open()
        return dict(self._tables.seals)

    async def quarantined(self, partition: int) -> dict[int, str]:
        """Return the error details, by log offset, of the commands whose processing raised an error."""
        self._check_open()
        stored = self._tables.partitions.get(partition)
        decisions = [] if stored is None else stored.decisions
        return {
            decision.offset: decision.detail
            for decision in decisions
            if decision.outcome is Outcome.QUARANTINED
        }

    def _check_open(self) -> None:
        if self._closed:
            raise Unavailable("the ledger is closed")

    def _view(self, event: Event) -> EventView:
        partition = self._tables.event_partition[event.id]
        rows = ((key, pool.capacity, pool.taken) for key, pool in self._tables.pools_of(event))
        pools, slots_taken = pool_views(event, rows)
        waiting = len(self._tables.waitlists.get(event.id, ()))
        next_offset = self._tables.partitions[partition].head.next_offset
        code_uses = dict(self._tables.events[event.id].code_uses)
        addons = self._waiting_addons(event.id)
        return EventView(event, pools, waiting, partition, next_offset, code_uses, addons, slots_taken)

    def _waiting_addons(self, event: str) -> dict[str, int]:
        registrations = self._tables.registrations
        return Counter(
            ticket.ticket_type
            for registration_id in self._tables.waiting_for_addons.get(event, ())
            for ticket in registrations[registration_id].items
            if ticket_row_status(registrations[registration_id], ticket) == ADDON_WAITING
        )


def canonical_rows(tables: Tables) -> Iterator[tuple[str, tuple[object, ...]]]:
    """Yield the rows that a replay of the log reproduces: no owner, term, relay position or commit time."""
    for number, partition in sorted(tables.partitions.items()):
        head = partition.head
        yield (
            "partitions",
            (
                number,
                head.topic_id,
                head.next_offset,
                head.log_time_ms,
                head.rules_version,
                head.next_seq,
                head.last_hash,
            ),
        )
    for event_id, row in sorted(tables.events.items()):
        yield "events", _event_row(tables.event_partition[event_id], row)
    for (event_id, key), pool in sorted(tables.pools.items()):
        yield "pools", (event_id, key, pool.capacity, pool.taken, pool.ceiling)
    for _, registration in sorted(tables.registrations.items()):
        yield (
            "registrations",
            _registration_row(tables.registration_partition[registration.id], registration),
        )
    yield from _ticket_rows(tables)
    for event_id, seats in sorted(tables.seats.items()):
        for seat_key, ticket_number in sorted(seats.items()):
            yield "spots", (event_id, seat_key, ticket_number)
    for _, partition in sorted(tables.partitions.items()):
        for decision in partition.decisions:
            yield "decisions", _decision_row(decision)
    for number, partition in sorted(tables.partitions.items()):
        for fact in partition.facts:
            yield "facts", (number, fact.seq, encode_fact(fact))


def _event_row(partition: int, row: EventRow) -> tuple[object, ...]:
    event = row.event
    return (
        event.id,
        partition,
        event.organizer,
        event.spec.slug,
        str(event.status),
        event.version,
        event.hash_key,
        event.created_ms,
        event.changed_ms,
        event.spec.effective_end_ms(),
        encode_stored_spec(event),
        row.next_ticket_number,
        _canonical_encoder.encode(row.code_uses),
        event.reminded_ms,
    )


def _registration_row(partition: int, registration: Registration) -> tuple[object, ...]:
    return (
        registration.id,
        partition,
        registration.event,
        registration.arrival,
        str(registration.status),
        registration.person,
        len(registration.tickets_and_donations()),
        registration.hold_number,
        registration.hold_deadline_ms,
        _canonical_encoder.encode(registration),
    )


def _ticket_rows(tables: Tables) -> Iterator[tuple[str, tuple[object, ...]]]:
    for (event_id, number), (owner, ticket) in sorted(tables.tickets.items(), key=lambda item: item[0]):
        status = ticket_row_status(tables.registrations[owner], ticket)
        yield (
            "seats",
            (
                event_id,
                number,
                owner,
                status,
                ticket.ticket_type,
                ticket.price_minor,
                ticket.currency,
                ticket.holder,
                ticket.checked_in_ms,
            ),
        )


def _is_deleted(row: EventRow) -> bool:
    return row.event.status is EventStatus.DELETED


def _decision_row(decision: Decision) -> tuple[object, ...]:
    return (
        decision.partition,
        decision.offset,
        str(decision.outcome),
        decision.log_time_ms,
        decision.rules_version,
        decision.command,
        decision.kind,
        None if decision.refusal is None else str(decision.refusal),
        decision.detail,
        decision.organizer,
        decision.event,
        decision.subject,
        decision.person,
        decision.key_id,
        decision.fingerprint,
        decision.first_seq,
        decision.facts,
        decision.own_seq,
        decision.original,
    )
