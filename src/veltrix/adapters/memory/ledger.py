"""The ledger in memory, the reference for the other ledgers."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from veltrix.adapters.memory.clock import WallClock
from veltrix.adapters.memory.queries import MemoryQueries
from veltrix.adapters.memory.tables import Partition
from veltrix.domain.commands import KIND_OF, ErasePerson
from veltrix.domain.events.event import EventStatus
from veltrix.domain.identifiers import first_offset
from veltrix.domain.orders.registration import ACTIVE
from veltrix.domain.outcomes import Decision, Outcome, split_keys
from veltrix.domain.state import EventState, Needs, Person, Pool
from veltrix.ports.errors import Fenced, Mismatch, Rejected
from veltrix.ports.ledger import Changes, Due, Head, Loaded, Term
from veltrix.ports.log import LogIdentity
from veltrix.ports.system import Clock

ERASE = KIND_OF[ErasePerson]
_RUNNING = (EventStatus.OPEN, EventStatus.CLOSED)


class MemoryLedger(MemoryQueries):
    """Ledger, Queries and LedgerRows on one set of tables."""

    def __init__(self, *, clock: Clock | None = None) -> None:
        super().__init__()
        self._clock = clock or WallClock()

    async def take_over(self, partition: int, term: Term, owner: str, log: LogIdentity) -> Head:
        self._check_open()
        self._check_log(log)
        found = self._tables.partitions.get(partition)
        if found is None:
            head = Head(partition, term, owner, 0, 0, 1, 1, 0, "", log.topic_id)
            self._tables.partitions[partition] = Partition(head, log.partitions)
            return head
        if found.head.term > term or (found.head.term == term and found.head.owner != owner):
            raise Fenced(
                f"partition {partition} is owned by {found.head.owner} under term {tuple(found.head.term)}"
            )
        found.head = replace(found.head, term=term, owner=owner)
        found.log_partitions = log.partitions
        return found.head

    async def rebind(self, partition: int, term: Term, owner: str, log: LogIdentity) -> Head:
        self._check_open()
        first = first_offset(log.generation)
        found = self._tables.partitions.get(partition)
        if found is None:
            head = Head(partition, term, owner, first, 0, 1, 1, 0, "", log.topic_id)
            self._tables.partitions[partition] = Partition(head, log.partitions)
            return head
        head = found.head
        if head.term > term or (head.term == term and head.owner != owner):
            raise Fenced(f"partition {partition} is owned by {head.owner} under term {tuple(head.term)}")
        if head.topic_id != log.topic_id and head.next_offset > first:
            raise Rejected(f"partition {partition} stands at {head.next_offset}, beyond {first}")
        if head.topic_id != log.topic_id or head.next_offset < first:
            head = replace(head, topic_id=log.topic_id, next_offset=first, last_hash="")
        found.head = replace(head, term=term, owner=owner)
        found.log_partitions = log.partitions
        return found.head

    async def load(self, partition: int, needs: Needs) -> Loaded:
        """What a batch needs, with new copies of everything that decisions change."""
        self._check_open()
        tables = self._tables
        loaded = Loaded()
        for event in needs.events:
            loaded.events[event] = self._event_state(event)
        for slug in needs.slugs:
            loaded.slugs[slug] = tables.slugs.get(slug)
        for command in needs.commands:
            if command in tables.commands:
                loaded.decided[command] = tables.commands[command]
        for registration in needs.registrations:
            loaded.registrations[registration] = tables.registrations.get(registration)
        for seat in needs.seats:
            owner = tables.seats.get(seat)
            loaded.seat_owners[seat] = None if owner is None else owner[0]
            if owner is not None:
                loaded.registrations[owner[0]] = tables.registrations[owner[0]]
        for person in needs.people:
            loaded.people[person] = self._person(person)
        loaded.fill_events()
        return loaded

    async def commit(self, changes: Changes) -> None:
        self._check_open()
        staged = self._tables.check(changes)
        self._tables.apply(changes, staged, self._clock.now_ms())
        partition = self._tables.partitions[changes.partition]
        before = partition.head
        partition.head = Head(
            before.partition,
            before.term,
            before.owner,
            changes.new_offset,
            changes.log_time_ms,
            changes.rules_version,
            changes.next_seq,
            before.relayed_seq,
            changes.last_hash,
            before.topic_id,
        )

    async def relayed(
        self, partition: int, term: Term, seq: int, times: Sequence[tuple[int, int]] = ()
    ) -> None:
        self._check_open()
        found = self._tables.partitions.get(partition)
        if found is None or found.head.term != term:
            raise Fenced(f"partition {partition} is not owned under term {tuple(term)}")
        before = found.head.relayed_seq
        if times and (not found.published or found.published[-1][0] < before):
            found.published.append((before, None))  # the times of earlier ones are not known
        found.published += [each for each in times if each[0] > before]
        found.head = replace(found.head, relayed_seq=max(before, seq))

    async def due(
        self,
        partition: int,
        before_ms: int,
        limit: int,
        *,
        reminders: bool = True,
        outlasting: bool = False,
    ) -> list[Due]:
        self._check_open()
        tables, now_ms = self._tables, self._clock.now_ms()
        found: list[Due] = []
        for registration_id, ends_ms in tables.hold_ends.items():
            registration = tables.registrations[registration_id]
            deadline = registration.hold_deadline_ms
            assert deadline is not None
            if tables.registration_partition[registration_id] != partition:
                continue
            event, hold = tables.events[registration.event].event, registration.hold_number
            over_ms = event.spec.ends_ms()
            if deadline < before_ms and ends_ms <= now_ms:
                found.append(Due(event.organizer, event.id, registration_id, hold, deadline))
            elif outlasting and event.status in _RUNNING and over_ms < before_ms <= deadline:
                found.append(Due(event.organizer, event.id, registration_id, hold, over_ms - 1))
        for row in tables.events.values():
            event, ends_ms = row.event, row.event.spec.ends_ms()
            if tables.event_partition[event.id] != partition:
                continue
            if event.status in _RUNNING and ends_ms < before_ms:
                found.append(Due(event.organizer, event.id, "", 0, ends_ms))
            remind_ms = event.remind_ms() if reminders else None
            if remind_ms is not None and remind_ms < before_ms < event.spec.last_start_ms():
                found.append(Due(event.organizer, event.id, "", 0, remind_ms, True))
        found.sort(key=lambda due: (due.due_ms, due.event, due.registration))
        return found[:limit]

    async def now_ms(self) -> int:
        self._check_open()
        return self._clock.now_ms()

    async def holds_after(self, partition: int, after_ms: int, limit: int) -> list[Due]:
        self._check_open()
        tables, found = self._tables, []
        for held in (tables.registrations[each] for each in tables.hold_ends):
            if tables.registration_partition[held.id] == partition and held.changed_ms > after_ms:
                assert held.hold_deadline_ms is not None
                organizer = tables.events[held.event].event.organizer
                found.append(Due(organizer, held.event, held.id, held.hold_number, held.hold_deadline_ms))
        return sorted(found, key=lambda due: (due.due_ms, due.registration))[:limit]

    async def keys_of(self, event: str, person: str, before_offset: int) -> list[str]:
        self._check_open()
        decisions = self._tables.decided_persons.get((event, person), [])
        found = [each.key_id for each in decisions if each.offset < before_offset]
        return list(dict.fromkeys(key for key_id in found for key in split_keys(key_id)))

    async def erasures(self, partition: int, after_offset: int, limit: int) -> list[tuple[int, str, str]]:
        self._check_open()
        found = self._tables.partitions.get(partition)
        return [
            (each.offset, each.event, each.person)
            for each in (found.decisions if found is not None else ())
            if each.kind == ERASE
            and each.outcome is Outcome.ACCEPTED
            and each.person is not None
            and each.offset > after_offset
        ][:limit]

    async def unaccepted_with_keys(
        self, partition: int, after_offset: int, before_ms: int, limit: int
    ) -> list[Decision]:
        self._check_open()
        found = self._tables.partitions.get(partition)
        unaccepted: list[Decision] = []
        for decision in [] if found is None else found.decisions[max(0, after_offset + 1) :]:
            if len(unaccepted) == limit or decision.log_time_ms >= before_ms:
                break
            if decision.key_id is not None and decision.outcome is not Outcome.ACCEPTED:
                unaccepted.append(decision)
        return unaccepted

    async def close(self) -> None:
        self._closed = True

    def _check_log(self, log: LogIdentity) -> None:
        for number, partition in self._tables.partitions.items():
            if partition.head.topic_id != log.topic_id:
                raise Mismatch(
                    f"the ledger belongs to log {partition.head.topic_id}, not {log.topic_id}; "
                    "start with the log and the ledger that belong together"
                )
            most = max(number + 1, partition.log_partitions)
            if most > log.partitions:
                raise Mismatch(
                    f"the ledger belongs to a log of {most} partitions, this one has {log.partitions}; "
                    "start with the log that the ledger was written from"
                )

    def _event_state(self, event_id: str) -> EventState | None:
        row = self._tables.events.get(event_id)
        if row is None:
            return None
        pools = {key: Pool(pool.capacity, pool.taken) for key, pool in self._tables.pools_of(row.event)}
        state = EventState(row.event, pools, row.next_seat, dict(row.code_uses))
        state.occupy(self._tables.spots.get(event_id, ()))
        registrations = self._tables.registrations
        state.line_up([registrations[waiting] for _, waiting in self._tables.waiting.get(event_id, ())])
        state.line_up_addons(
            [registrations[id_] for id_ in self._tables.waiting_for_addons.get(event_id, ())]
        )
        if row.event.has_pending_draw:
            state.add_entries([registrations[id_] for _, id_ in self._tables.arrivals.get(event_id, ())])
        for registration in registrations.values() if state.counters.unpaid_tickets else ():
            if registration.event == event_id:
                state.count_unpaid(registration)
        return state

    def _person(self, key: tuple[str, str]) -> Person:
        person = Person()
        for registration_id in self._tables.persons.get(key, ()):
            registration = self._tables.registrations[registration_id]
            if registration.status in ACTIVE:
                person.registrations += 1
                person.seats += len(registration.tickets())
        return person
