"""The tables of the in-memory ledger as dictionaries, with the constraints that a database would enforce.

The ledger stores the decision on each command, the resulting state, and facts. A batch is committed in two
steps, so that it is atomic: `check` validates it, and `apply` stores it. A person is identified by a keyed
hash of their e-mail address.
"""

from __future__ import annotations

from bisect import bisect_left, insort
from collections.abc import Iterable
from dataclasses import dataclass, field, replace

from veltrix.domain.events.event import Event
from veltrix.domain.facts import NumberedFact
from veltrix.domain.orders.registration import ACTIVE, UNDECIDED, Registration, RegistrationStatus, Ticket
from veltrix.domain.outcomes import Decision
from veltrix.domain.slots.timetable import pool_capacities
from veltrix.ports.errors import Fenced, Rejected
from veltrix.ports.history import Seal
from veltrix.ports.ledger import Changes, EventRow, PartitionHead, guests_of, occupied_seat_rows

_ADMITTED = ACTIVE - UNDECIDED
"""The statuses that the databases' unique index `one_per_email` covers.

It omits the `UNDECIDED` registrations, which await the organizer's approval or a draw.
"""
_MAY_CHANGE_ARRIVAL = UNDECIDED | {RegistrationStatus.UNVERIFIED, RegistrationStatus.DECLINED}
"""The statuses in which a registration's arrival number, its position in the event's queue, is not final."""


@dataclass(slots=True)
class PoolRecord:
    """The counts of a pool, which is a capacity that ticket types share.

    `0 <= taken <= ceiling` always holds.
    """

    capacity: int
    taken: int
    ceiling: int
    """The capacity, or the number of seats still taken if the capacity was lowered below that number."""


@dataclass(slots=True)
class Partition:
    """The ledger's data for one log partition."""

    head: PartitionHead
    """The partition's owner and progress."""
    log_partitions: int
    """The log's total number of partitions, stored to detect a log that does not belong to this ledger."""
    decisions: list[Decision] = field(default_factory=list)
    """The decisions, indexed by log offset."""
    facts: list[NumberedFact] = field(default_factory=list)
    """The facts, indexed by sequence number minus 1."""
    commit_times: list[tuple[int, int]] = field(default_factory=list)
    """The (next offset, commit time in ms) of each batch."""
    publication_times: list[tuple[int, int | None]] = field(default_factory=list)
    """The (last sequence number, time in ms) of each publication of facts."""


@dataclass(slots=True)
class StagedBatch:
    """The new rows of a batch, checked against all constraints. Each field updates that of `Tables`."""

    events: dict[str, EventRow] = field(default_factory=dict)
    pools: dict[tuple[str, str], PoolRecord | None] = field(default_factory=dict)
    """Maps (event id, pool key) to the new counts, or to None if the batch removes the pool."""
    registrations: dict[str, Registration] = field(default_factory=dict)
    tickets: dict[tuple[str, int], tuple[str, Ticket]] = field(default_factory=dict)
    exclusive: dict[str, bool] = field(default_factory=dict)
    seats: dict[str, dict[str, int]] = field(default_factory=dict)


@dataclass(slots=True)
class Tables:
    """All rows and indexes of the ledger."""

    partitions: dict[int, Partition] = field(default_factory=dict)
    seals: dict[int, Seal] = field(default_factory=dict)
    events: dict[str, EventRow] = field(default_factory=dict)
    event_partition: dict[str, int] = field(default_factory=dict)
    slugs: dict[tuple[str, str], str] = field(default_factory=dict)
    """Maps (organizer, URL slug) to the event id."""
    pools: dict[tuple[str, str], PoolRecord] = field(default_factory=dict)
    registrations: dict[str, Registration] = field(default_factory=dict)
    registration_partition: dict[str, int] = field(default_factory=dict)
    tickets: dict[tuple[str, int], tuple[str, Ticket]] = field(default_factory=dict)
    """Maps (event id, ticket number) to (registration id, ticket)."""
    commands: dict[str, Decision] = field(default_factory=dict)
    arrivals: dict[str, list[tuple[int, str]]] = field(default_factory=dict)
    """The sorted (arrival number, registration id) pairs of each event."""
    waitlists: dict[str, list[tuple[int, str]]] = field(default_factory=dict)
    """The waitlist of each event, in the same form as `arrivals`."""
    waiting_for_addons: dict[str, set[str]] = field(default_factory=dict)
    """Maps an event id to the ids of the registrations with a waitlisted add-on."""
    registrations_by_person: dict[tuple[str, str], set[str]] = field(default_factory=dict)
    """Maps (event id, person) to the ids of that person's registrations."""
    registrations_by_guest: dict[tuple[str, str], set[str]] = field(default_factory=dict)
    """Maps (event id, person) to the ids of the registrations that have named that person on a ticket."""
    decisions_by_person: dict[tuple[str, str], list[Decision]] = field(default_factory=dict)
    exclusive: set[str] = field(default_factory=set)
    """The ids of the registrations that fall under their event's limit of one per e-mail address."""
    exclusive_by_person: dict[tuple[str, str], str] = field(default_factory=dict)
    """Maps (event id, person) to the id of that person's admitted exclusive registration."""
    hold_ends: dict[str, int] = field(default_factory=dict)
    """Maps a registration id to the time in ms at which its hold has lasted its full duration."""
    seats: dict[str, dict[str, int]] = field(default_factory=dict)
    """Maps an event id and a seat key to the number of the ticket on that seat."""

    def check(self, changes: Changes) -> StagedBatch:
        """Validate a batch and return its new rows without storing them. Raises `Fenced` or `Rejected`."""
        partition = self.partitions.get(changes.partition)
        if partition is None or partition.head.term != changes.term:
            raise Fenced(f"partition {changes.partition} is not owned under term {tuple(changes.term)}")
        if partition.head.next_offset != changes.old_offset:
            raise Fenced(
                f"partition {changes.partition} stands at offset {partition.head.next_offset}, "
                f"not {changes.old_offset}"
            )
        check_contiguous(changes, partition.head.next_seq)
        self._check_commands(changes.decisions)
        staged = StagedBatch()
        self._stage_events(staged, changes)
        self._stage_pools(staged, changes)
        self._stage_registrations(staged, changes)
        self._stage_reserved_seats(staged, changes)
        return staged

    def apply(self, changes: Changes, staged: StagedBatch, now_ms: int) -> None:
        """Store the rows of a checked batch. `now_ms` is the ledger's time."""
        for event_id, row in staged.events.items():
            stored = self.events.get(event_id)
            if stored is not None and stored.event.spec.slug != row.event.spec.slug:
                self.slugs.pop((stored.event.organizer, stored.event.spec.slug), None)
            self.events[event_id] = row
            self.event_partition.setdefault(event_id, changes.partition)
            self.slugs[row.event.organizer, row.event.spec.slug] = event_id
        for key, pool in staged.pools.items():
            if pool is None:
                self.pools.pop(key, None)
            else:
                self.pools[key] = pool
        for registration in staged.registrations.values():
            self._unindex(registration.id)
        for registration in staged.registrations.values():
            self._index(registration, changes.partition, staged.exclusive[registration.id], now_ms)
        self.tickets.update(staged.tickets)
        self.seats.update(staged.seats)
        for event, person, registration_id in guests_of(staged.registrations.values()):
            self.registrations_by_guest.setdefault((event, person), set()).add(registration_id)
        partition = self.partitions[changes.partition]
        partition.decisions += changes.decisions
        partition.commit_times.append((changes.new_offset, now_ms))
        partition.facts += changes.facts
        for decision in changes.decisions:
            if decision.original is None and decision.command:
                self.commands[decision.command] = decision
            if decision.person is not None:
                self.decisions_by_person.setdefault((decision.event, decision.person), []).append(decision)

    def pools_of(self, event: Event) -> list[tuple[str, PoolRecord]]:
        """Return an event's pools, in the order of its specification."""
        keys = [key for key in pool_capacities(event.spec) if (event.id, key) in self.pools]
        return [(key, self.pools[event.id, key]) for key in keys]

    def snapshot(self) -> Tables:
        """Return a snapshot. Rows are replaced and never mutated, so copying the containers is enough."""
        return Tables(
            {
                number: replace(partition, decisions=list(partition.decisions), facts=list(partition.facts))
                for number, partition in self.partitions.items()
            },
            dict(self.seals),
            dict(self.events),
            self.event_partition,
            pools=dict(self.pools),
            registrations=dict(self.registrations),
            registration_partition=self.registration_partition,
            tickets=dict(self.tickets),
            seats=dict(self.seats),
        )

    def _check_commands(self, decisions: Iterable[Decision]) -> None:
        """Reject a second decision on a command, unless it refers to the first one through `original`."""
        seen: set[str] = set()
        for decision in decisions:
            if decision.original is not None or not decision.command:
                continue
            if decision.command in seen or decision.command in self.commands:
                raise Rejected(f"command {decision.command} has a first decision already")
            seen.add(decision.command)

    def _stage_events(self, staged: StagedBatch, changes: Changes) -> None:
        slugs: dict[tuple[str, str], str] = {}
        for row in changes.events:
            event = row.event
            key = event.organizer, event.spec.slug
            owner = slugs.get(key) or self.slugs.get(key)
            if owner in staged.events and staged.events[owner].event.spec.slug != event.spec.slug:
                owner = None  # this batch deletes the event that had the slug
            if owner not in (None, event.id):
                raise Rejected(f"slug {event.spec.slug!r} of {event.organizer} belongs to event {owner}")
            slugs[key] = event.id
            staged.events[event.id] = EventRow(event, row.next_ticket_number, dict(row.code_uses))

    def _stage_pools(self, staged: StagedBatch, changes: Changes) -> None:
        for key in changes.pools_removed:
            stored = self.pools.get(key)
            if stored is not None and stored.taken:
                raise Rejected(f"pool {key[1]!r} of {key[0]} has {stored.taken} seats taken")
            staged.pools[key] = None
        for row in changes.pools:
            key = row.event, row.pool
            before = staged.pools[key] if key in staged.pools else self.pools.get(key)
            # After the capacity was lowered, the seats already taken may stay, but their number only falls.
            ceiling = row.capacity if before is None else max(row.capacity, min(before.ceiling, row.taken))
            if row.capacity < 0 or not 0 <= row.taken <= ceiling:
                raise Rejected(
                    f"pool {row.pool!r} of {row.event}: {row.taken} seats taken, {ceiling} allowed"
                )
            staged.pools[key] = PoolRecord(row.capacity, row.taken, ceiling)

    def _stage_registrations(self, staged: StagedBatch, changes: Changes) -> None:
        """Stage the registrations and their tickets, and enforce the limit of one per e-mail address.

        A registration from before the limit stays exempt, unless its person changes or it was unverified.
        """
        for registration in changes.registrations:
            before = self.registrations.get(registration.id)
            if before is not None and (
                before.event != registration.event
                or (before.arrival != registration.arrival and before.status not in _MAY_CHANGE_ARRIVAL)
            ):
                raise Rejected(f"registration {registration.id} changed its event or its arrival number")
            if registration.event not in self.events and registration.event not in staged.events:
                raise Rejected(f"registration {registration.id} is of no event that exists")
            staged.registrations[registration.id] = registration
            self._stage_tickets(staged, registration)
        one_per_email_by_event: dict[str, bool] = {}
        exclusive_in_batch: dict[tuple[str, str], str] = {}
        for registration in staged.registrations.values():
            event = registration.event
            if event not in one_per_email_by_event:
                one_per_email_by_event[event] = self._one_per_email(event, staged, changes)
            exclusive = one_per_email_by_event[event]
            before = self.registrations.get(registration.id)
            stays_exempt = (
                before is not None
                and registration.id not in self.exclusive
                and before.person == registration.person
                and before.status is not RegistrationStatus.UNVERIFIED
            )
            exclusive = exclusive and not stays_exempt
            staged.exclusive[registration.id] = exclusive
            if not exclusive or registration.status not in _ADMITTED:
                continue
            key = registration.event, registration.person
            other = self.exclusive_by_person.get(key)
            if key in exclusive_in_batch or (other is not None and other not in staged.registrations):
                raise Rejected(f"one person has two registrations of event {registration.event}")
            exclusive_in_batch[key] = registration.id

    def _stage_reserved_seats(self, staged: StagedBatch, changes: Changes) -> None:
        """Stage the occupied seats: free those of the batch's tickets, then seat these tickets again."""
        for event, seat_key, ticket_number in occupied_seat_rows(changes):
            if event not in staged.seats:
                stored = self.seats.get(event, {}).items()
                staged.seats[event] = {
                    key: seated_ticket
                    for key, seated_ticket in stored
                    if (event, seated_ticket) not in staged.tickets
                }
            if (
                seat_key is not None
                and staged.seats[event].setdefault(seat_key, ticket_number) != ticket_number
            ):
                raise Rejected(f"spot {seat_key!r} of {event} has two tickets")

    def _stage_tickets(self, staged: StagedBatch, registration: Registration) -> None:
        if len({ticket.number for ticket in registration.items}) != len(registration.items):
            raise Rejected(f"registration {registration.id} has a seat number twice")
        for ticket in registration.items:
            key = registration.event, ticket.number
            if existing := staged.tickets.get(key) or self.tickets.get(key):
                owner_id, _ = existing
                if owner_id != registration.id:
                    raise Rejected(f"seat {ticket.number} of {registration.event} belongs to {owner_id}")
            staged.tickets[key] = registration.id, ticket

    def _one_per_email(self, event: str, staged: StagedBatch, changes: Changes) -> bool:
        """Whether the event allowed only one registration for each e-mail address during the whole batch."""
        stored, row = self.events.get(event), staged.events.get(event)
        specs = [version.event.spec for version in (stored, row) if version is not None]
        for numbered in changes.facts:
            after = numbered.fact.event_after
            if after is not None and after.id == event:
                specs.append(after.spec)
        return all(spec.has_unique_contacts for spec in specs)

    def _unindex(self, registration_id: str) -> None:
        before = self.registrations.get(registration_id)
        if before is None:
            return
        key = before.event, before.person
        self.registrations_by_person[key].discard(before.id)
        if self.exclusive_by_person.get(key) == before.id:
            del self.exclusive_by_person[key]
        if before.status is RegistrationStatus.WAITLISTED:
            self.waitlists[before.event].remove((before.arrival, before.id))
        elif before.waits():
            self.waiting_for_addons[before.event].discard(before.id)

    def _index(self, registration: Registration, partition: int, exclusive: bool, now_ms: int) -> None:
        before = self.registrations.get(registration.id)
        key = registration.event, registration.person
        arrival_key = registration.arrival, registration.id
        self.registrations[registration.id] = registration
        self.registrations_by_person.setdefault(key, set()).add(registration.id)
        if before is None:
            self.registration_partition[registration.id] = partition
            insort(self.arrivals.setdefault(registration.event, []), arrival_key)
        elif before.arrival != registration.arrival:
            arrivals = self.arrivals[before.event]
            del arrivals[bisect_left(arrivals, (before.arrival, before.id))]
            insort(arrivals, arrival_key)
        if exclusive:
            self.exclusive.add(registration.id)
            if registration.status in _ADMITTED:
                self.exclusive_by_person[key] = registration.id
        else:
            self.exclusive.discard(registration.id)
        if registration.status is RegistrationStatus.WAITLISTED:
            insort(self.waitlists.setdefault(registration.event, []), arrival_key)
        elif registration.waits():
            self.waiting_for_addons.setdefault(registration.event, set()).add(registration.id)
        self._index_hold(before, registration, now_ms)

    def _index_hold(self, before: Registration | None, after: Registration, now_ms: int) -> None:
        """Record when a hold ends, counting from its commit so that a late decision does not shorten it."""
        deadline = after.hold_deadline_ms
        if deadline is None:
            self.hold_ends.pop(after.id, None)
        elif before is None or (before.hold_number, before.hold_deadline_ms) != (after.hold_number, deadline):
            self.hold_ends[after.id] = now_ms + deadline - after.changed_ms


def check_contiguous(changes: Changes, next_seq: int) -> None:
    """Check that each offset has one decision and that facts have no gap. Raises `Rejected`."""
    offsets = [decision.offset for decision in changes.decisions if decision.partition == changes.partition]
    if offsets != list(range(changes.old_offset, changes.new_offset)):
        raise Rejected(
            f"decisions of partition {changes.partition} are not one for each offset from "
            f"{changes.old_offset} to {changes.new_offset}"
        )
    seqs = [fact.seq for fact in changes.facts if fact.partition == changes.partition]
    if seqs != list(range(next_seq, changes.next_seq)) or len(seqs) != len(changes.facts):
        raise Rejected(f"facts of partition {changes.partition} do not go on from {next_seq} without a gap")
