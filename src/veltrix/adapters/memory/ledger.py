"""The in-memory ledger, which is the reference implementation for the SQLite and PostgreSQL ledgers.

The ledger stores the decision on each command of the log, and the resulting events, registrations and facts.
Each log partition has a head: its owner, the owner's term (a fencing token) and the next offset to decide. A
hold is a registration that reserves capacity until a deadline. The ports document the methods.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from veltrix.adapters.memory.clock import WallClock
from veltrix.adapters.memory.queries import MemoryQueries
from veltrix.adapters.memory.tables import Partition
from veltrix.domain import limits
from veltrix.domain.commands import KIND_OF, ErasePerson
from veltrix.domain.events.event import EventStatus
from veltrix.domain.identifiers import first_offset, partition_of
from veltrix.domain.orders.registration import ACTIVE
from veltrix.domain.outcomes import Decision, Outcome, split_keys
from veltrix.domain.state import EventState, Person, Pool, RequiredKeys
from veltrix.ports.errors import Fenced, Mismatch, Rejected
from veltrix.ports.history import Seal
from veltrix.ports.ledger import NO_RULES_ADOPTED, Changes, DueItem, LoadedState, PartitionHead, Term
from veltrix.ports.log import LogIdentity
from veltrix.ports.system import Clock

ERASE_PERSON_KIND = KIND_OF[ErasePerson]
_ACTIVE_EVENT_STATUSES = (EventStatus.OPEN, EventStatus.CLOSED)


def _initial_head(
    partition: int, term: Term, owner: str, log: LogIdentity, next_offset: int
) -> PartitionHead:
    """Return the head of a partition that has neither recorded nor published any fact."""
    return PartitionHead(
        partition,
        term,
        owner,
        next_offset,
        log_time_ms=0,
        rules_version=NO_RULES_ADOPTED,
        next_seq=1,
        relayed_seq=0,
        last_hash="",
        topic_id=log.topic_id,
    )


class MemoryLedger(MemoryQueries):
    """Implements the ports `Ledger`, `Queries` and `LedgerRows` on one set of tables."""

    def __init__(self, *, clock: Clock | None = None) -> None:
        super().__init__()
        self._clock = clock or WallClock()

    async def take_over(self, partition: int, term: Term, owner: str, log: LogIdentity) -> PartitionHead:
        self._check_open()
        self._check_log(log)
        stored = self._tables.partitions.get(partition)
        if stored is None:
            head = _initial_head(partition, term, owner, log, next_offset=0)
            self._tables.partitions[partition] = Partition(head, log.partitions)
            return head
        if stored.head.term > term or (stored.head.term == term and stored.head.owner != owner):
            raise Fenced(
                f"partition {partition} is owned by {stored.head.owner} under term {tuple(stored.head.term)}"
            )
        stored.head = replace(stored.head, term=term, owner=owner)
        stored.log_partitions = log.partitions
        return stored.head

    async def rebind(self, partition: int, term: Term, owner: str, log: LogIdentity) -> PartitionHead:
        """Take over a partition and attach it to `log`, which replaces a lost log."""
        self._check_open()
        start_offset = first_offset(log.generation)
        stored = self._tables.partitions.get(partition)
        if stored is None:
            head = _initial_head(partition, term, owner, log, next_offset=start_offset)
            self._tables.partitions[partition] = Partition(head, log.partitions)
            return head
        head = stored.head
        if head.term > term or (head.term == term and head.owner != owner):
            raise Fenced(f"partition {partition} is owned by {head.owner} under term {tuple(head.term)}")
        if head.topic_id != log.topic_id and head.next_offset > start_offset:
            raise Rejected(f"partition {partition} stands at {head.next_offset}, beyond {start_offset}")
        if head.topic_id != log.topic_id or head.next_offset < start_offset:
            head = replace(head, topic_id=log.topic_id, next_offset=start_offset, last_hash="")
        stored.head = replace(head, term=term, owner=owner)
        stored.log_partitions = log.partitions
        return stored.head

    async def load(self, partition: int, needs: RequiredKeys) -> LoadedState:
        """Load the state that a batch needs, copying everything that decisions mutate."""
        self._check_open()
        tables = self._tables
        loaded = LoadedState()
        for event in needs.events:
            loaded.events[event] = self._event_state(event)
        for slug in needs.slugs:
            loaded.slugs[slug] = tables.slugs.get(slug)
        for command in needs.commands:
            if command in tables.commands:
                loaded.decided[command] = tables.commands[command]
        for registration in needs.registrations:
            loaded.registrations[registration] = tables.registrations.get(registration)
        for ticket_key in needs.ticket_numbers:
            ticket_row = tables.tickets.get(ticket_key)
            registration_id = None if ticket_row is None else ticket_row[0]
            loaded.ticket_owners[ticket_key] = registration_id
            if registration_id is not None:
                loaded.registrations[registration_id] = tables.registrations[registration_id]
        for person in needs.people:
            loaded.people[person] = self._person(person)
        loaded.fill_events()
        return loaded

    async def large_events(self, partition: int) -> list[str]:
        self._check_open()
        # Events with a pending draw come first, and then those with the most tickets.
        ranked = sorted(
            (not row.event.has_pending_draw, -row.next_ticket_number, event)
            for event, row in self._tables.events.items()
            if row.next_ticket_number > limits.LARGE_EVENT_TICKETS
            and row.event.status in (EventStatus.OPEN, EventStatus.CLOSED)
            and partition_of(event) == partition
        )
        return [event for *_, event in ranked[: limits.LARGE_EVENTS_PRELOADED]]

    async def commit(self, changes: Changes) -> None:
        self._check_open()
        staged = self._tables.check(changes)
        self._tables.apply(changes, staged, self._clock.now_ms())
        partition = self._tables.partitions[changes.partition]
        head = partition.head
        partition.head = PartitionHead(
            head.partition,
            head.term,
            head.owner,
            changes.new_offset,
            changes.log_time_ms,
            changes.rules_version,
            changes.next_seq,
            head.relayed_seq,
            changes.last_hash,
            head.topic_id,
        )

    async def store_seal(self, seal: Seal) -> None:
        self._check_open()
        self._tables.seals[seal.partition] = seal

    # Records that the facts up to `seq` are published. `times` has (fact number, time in ms) pairs.
    async def relayed(
        self, partition: int, term: Term, seq: int, times: Sequence[tuple[int, int]] = ()
    ) -> None:
        self._check_open()
        stored = self._tables.partitions.get(partition)
        if stored is None or stored.head.term != term:
            raise Fenced(f"partition {partition} is not owned under term {tuple(term)}")
        previous_seq = stored.head.relayed_seq
        if times and (not stored.publication_times or stored.publication_times[-1][0] < previous_seq):
            stored.publication_times.append((previous_seq, None))  # earlier facts have no publication time
        stored.publication_times += [publication for publication in times if publication[0] > previous_seq]
        stored.head = replace(stored.head, relayed_seq=max(previous_seq, seq))

    async def due_partitions(self, before_ms: int) -> list[int]:
        partitions = [head.partition for head in await self.heads()]
        return [number for number in partitions if await self.due(number, before_ms, 1)]

    async def due(self, partition: int, before_ms: int, limit: int) -> list[DueItem]:
        """Return the hold deadlines, event ends and reminders that are due before `before_ms`."""
        self._check_open()
        tables = self._tables
        now_ms = self._clock.now_ms()
        deadlines: list[DueItem] = []
        for registration_id, hold_end_ms in tables.hold_ends.items():
            registration = tables.registrations[registration_id]
            deadline = registration.hold_deadline_ms
            assert deadline is not None
            if tables.registration_partition[registration_id] != partition:
                continue
            event = tables.events[registration.event].event
            hold_number = registration.hold_number
            event_end_ms = event.spec.effective_end_ms()
            # A hold must be over both by the caller's clock and by the ledger's.
            if deadline < before_ms and hold_end_ms <= now_ms:
                deadlines.append(DueItem(event.organizer, event.id, registration_id, hold_number, deadline))
            elif event.status in _ACTIVE_EVENT_STATUSES and event_end_ms < before_ms <= deadline:
                deadlines.append(
                    # One millisecond early, so that the hold sorts before the end of its event.
                    DueItem(event.organizer, event.id, registration_id, hold_number, event_end_ms - 1)
                )
        for row in tables.events.values():
            event = row.event
            ends_ms = row.event.spec.effective_end_ms()
            if tables.event_partition[event.id] != partition:
                continue
            if event.status in _ACTIVE_EVENT_STATUSES and ends_ms < before_ms:
                deadlines.append(
                    DueItem(event.organizer, event.id, registration="", hold_number=0, due_ms=ends_ms)
                )
            remind_ms = event.remind_ms()
            if remind_ms is not None and remind_ms < before_ms < event.spec.last_start_ms():
                deadlines.append(
                    DueItem(
                        event.organizer,
                        event.id,
                        registration="",
                        hold_number=0,
                        due_ms=remind_ms,
                        remind=True,
                    )
                )
        deadlines.sort(key=lambda due: (due.due_ms, due.event, due.registration))
        return deadlines[:limit]

    async def now_ms(self) -> int:
        self._check_open()
        return self._clock.now_ms()

    async def holds_after(self, partition: int, after_ms: int, limit: int) -> list[DueItem]:
        self._check_open()
        tables = self._tables
        holds = []
        for held in (tables.registrations[id_] for id_ in tables.hold_ends):
            if tables.registration_partition[held.id] == partition and held.changed_ms > after_ms:
                assert held.hold_deadline_ms is not None
                organizer = tables.events[held.event].event.organizer
                holds.append(DueItem(organizer, held.event, held.id, held.hold_number, held.hold_deadline_ms))
        return sorted(holds, key=lambda due: (due.due_ms, due.registration))[:limit]

    async def keys_of(self, event: str, person: str, before_offset: int) -> list[str]:
        """Return the ids of the encryption keys of a person's commands at an event."""
        self._check_open()
        decisions = self._tables.decisions_by_person.get((event, person), [])
        key_ids = [decision.key_id for decision in decisions if decision.offset < before_offset]
        return list(dict.fromkeys(key for key_id in key_ids for key in split_keys(key_id)))

    async def erasures(self, partition: int, after_offset: int, limit: int) -> list[tuple[int, str, str]]:
        self._check_open()
        stored = self._tables.partitions.get(partition)
        if stored is None:
            return []
        return [
            (decision.offset, decision.event, decision.person)
            for decision in stored.decisions
            if decision.kind == ERASE_PERSON_KIND
            and decision.outcome is Outcome.ACCEPTED
            and decision.person is not None
            and decision.offset > after_offset
        ][:limit]

    async def unaccepted_with_keys(
        self, partition: int, after_offset: int, before_ms: int, limit: int
    ) -> list[Decision]:
        self._check_open()
        stored = self._tables.partitions.get(partition)
        unaccepted: list[Decision] = []
        if stored is None:
            return unaccepted
        for decision in stored.decisions[max(0, after_offset + 1) :]:
            if len(unaccepted) == limit or decision.log_time_ms >= before_ms:
                break
            if decision.key_id is not None and decision.outcome is not Outcome.ACCEPTED:
                unaccepted.append(decision)
        return unaccepted

    async def close(self) -> None:
        self._closed = True

    def _check_log(self, log: LogIdentity) -> None:
        """Raise `Mismatch` if the ledger was written from another log, or from one with more partitions."""
        for number, partition in self._tables.partitions.items():
            if partition.head.topic_id != log.topic_id:
                raise Mismatch(
                    f"the ledger belongs to log {partition.head.topic_id}, not {log.topic_id}; "
                    "start with the log and the ledger that belong together"
                )
            required = max(number + 1, partition.log_partitions)
            if required > log.partitions:
                raise Mismatch(
                    f"the ledger belongs to a log of {required} partitions, this one has {log.partitions}; "
                    "start with the log that the ledger was written from"
                )

    def _event_state(self, event_id: str) -> EventState | None:
        row = self._tables.events.get(event_id)
        if row is None:
            return None
        pools = {key: Pool(pool.capacity, pool.taken) for key, pool in self._tables.pools_of(row.event)}
        state = EventState(row.event, pools, row.next_ticket_number, dict(row.code_uses))
        state.load_occupancy(self._tables.seats.get(event_id, ()))
        registrations = self._tables.registrations
        state.load_waitlisted(
            [
                registrations[registration_id]
                for _, registration_id in self._tables.waitlists.get(event_id, ())
            ]
        )
        state.load_waiting_addons(
            [registrations[id_] for id_ in self._tables.waiting_for_addons.get(event_id, ())]
        )
        if row.event.has_pending_draw:
            state.add_entries([registrations[id_] for _, id_ in self._tables.arrivals.get(event_id, ())])
        if state.counters.unpaid_tickets:
            for registration in registrations.values():
                if registration.event == event_id:
                    state.count_unpaid(registration)
        return state

    def _person(self, key: tuple[str, str]) -> Person:
        """Count the active registrations and their tickets for an (event id, person hash) key."""
        person = Person()
        for registration_id in self._tables.registrations_by_person.get(key, ()):
            registration = self._tables.registrations[registration_id]
            if registration.status in ACTIVE:
                person.count(registration)
        return person
