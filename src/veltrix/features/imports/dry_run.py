"""Simulates an import by applying the real registration rules to an in-memory copy of the event.

Capacity, waitlist and per-person limits therefore apply, but nothing is stored.
"""

from __future__ import annotations

from typing import Final

from msgspec import UnsetType
from msgspec.structs import replace

from veltrix.domain import limits
from veltrix.domain.commands import Actor, Envelope, Register
from veltrix.domain.decider import judge
from veltrix.domain.limits import NEWEST_RULES
from veltrix.domain.orders.registration import (
    ACTIVE,
    Arrangement,
    EncryptedPayload,
    Registration,
    RegistrationStatus,
    Source,
)
from veltrix.domain.outcomes import Decision
from veltrix.domain.slots.timetable import event_slots
from veltrix.domain.state import EventState, PartitionState, Person, Pool
from veltrix.features.imports.duplicates import RowIdentity
from veltrix.features.imports.seat_planner import SeatPlanner
from veltrix.features.registrations.register import add_ticket_choices
from veltrix.foundation.commands.event_cache import CachedEvent
from veltrix.foundation.schemas.group_tickets import with_whole_groups
from veltrix.foundation.schemas.registration_requests import RegisterBody
from veltrix.foundation.web.problems import Problem
from veltrix.ports.paging import registration_pages
from veltrix.ports.queries import Filter, Queries
from veltrix.ports.system import Clock

# A placeholder for the encrypted personal data, which the rules never read.
_EMPTY_PAYLOAD: Final = EncryptedPayload(key_id="", command="", form_version=1, sealed=b"")


class DryRun:
    """A copy of the event's state, changed by each row that is decided."""

    def __init__(
        self,
        queries: Queries,
        clock: Clock,
        cached_event: CachedEvent,
        state: PartitionState,
        event: EventState,
    ) -> None:
        self._queries = queries
        self._clock = clock
        self._cached_event = cached_event
        self._partition_state = state
        self._event_state = event

    @staticmethod
    async def load(queries: Queries, clock: Clock, cached_event: CachedEvent) -> DryRun:
        """Load the event with its waitlist."""
        # `head` is the processing position of the event's log partition, with its time and rules version.
        view = await queries.event(cached_event.event.id)
        head = await queries.head(cached_event.partition)
        if view is None:
            raise Problem("unknown_event")
        pools = {pool.key: Pool(pool.capacity, pool.taken) for pool in view.pools}
        for slot in event_slots(view.event.spec):
            pools[slot.key] = Pool(slot.capacity, view.slots_taken.get(slot.key, 0))
        event = EventState(view.event, pools, code_uses=dict(view.code_uses))
        event.load_occupancy(await queries.taken_seats(view.event.id))
        waitlisted = Filter(view.event.id, frozenset({RegistrationStatus.WAITLISTED}))
        for row_filter, enqueue in (
            (waitlisted, event.load_waitlisted),
            (Filter(view.event.id, waiting_addons=True), event.load_waiting_addons),
        ):
            async for page in registration_pages(queries, row_filter):
                enqueue(page)
        state = PartitionState(
            cached_event.partition,
            next_offset=view.next_offset,
            log_time_ms=0 if head is None else head.log_time_ms,
            rules_version=NEWEST_RULES if head is None else head.rules_version,
            events={view.event.id: event},
        )
        return DryRun(queries, clock, cached_event, state, event)

    async def decide(
        self,
        row: RowIdentity,
        request: RegisterBody,
        form_version: int,
        arrangement: Arrangement | UnsetType,
        seat_planner: SeatPlanner | None,
    ) -> tuple[Decision, Registration | None]:
        """Return the decision about a row of the imported file, and its registration if it is accepted.

        `arrangement` overrides the event's payment terms: free, paid elsewhere, or to be paid later.
        """
        # Each guest without an address is a distinct person.
        person = row.person or self._cached_event.hashes.person(row.command)
        if person not in self._event_state.people:
            self._event_state.people[person] = await self._load_person(person)
        event = self._cached_event.event
        now_ms = self._clock.now_ms()
        request = replace(request, tickets=with_whole_groups(event.spec, request.tickets))
        type_keys = tuple(ticket.ticket_type for ticket in request.tickets)
        body = Register(person, _EMPTY_PAYLOAD, type_keys, form_version, source=Source.IMPORT)
        body.arrangement = arrangement
        add_ticket_choices(request, body)
        if seat_planner:
            seat_planner.fill_seat_requests(body)
        envelope = Envelope(
            id=row.command,
            organizer=event.organizer,
            event=event.id,
            body=body,
            actor=Actor.ORGANIZER,
            stamp_ms=now_ms,
            fingerprint=row.command,  # a placeholder for the hash of the request
        )
        # `judge` applies the rules and updates the state. `own_seq` identifies the change made for this row,
        # as opposed to waitlist promotions in the same decision.
        result = judge(self._partition_state, envelope, self._partition_state.next_offset, now_ms)
        decision = result.decision
        if decision.own_seq is None:
            return decision, None
        return decision, result.facts[decision.own_seq - decision.first_seq].registration

    async def _load_person(self, person: str) -> Person:
        """A person's current numbers of registrations and tickets; loaded only if the event limits them."""
        if not self._event_state.event.spec.has_per_person_limit:
            return Person()
        row_filter = Filter(self._event_state.event.id, frozenset(ACTIVE), person)
        totals = Person()
        for registration in await self._queries.registrations(
            row_filter, after=-1, limit=limits.PAGE_MAX_ROWS
        ):
            totals.count(registration)
        return totals
