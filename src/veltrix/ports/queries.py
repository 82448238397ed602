"""Read-only queries on the ledger, the database of events, registrations and decisions.

A decision is the outcome of a command from the partitioned log. A pool is a capacity that ticket types share.

Implement a new query in the memory, SQLite and PostgreSQL adapters, forward it in the simulator's
`SimLedger`, and test it in `tests/support/conformance/suites/ledger.py`.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple, Protocol

from veltrix.domain.events.counters import Counters
from veltrix.domain.events.event import Event
from veltrix.domain.events.programme import is_slot_key
from veltrix.domain.facts import NumberedFact
from veltrix.domain.figures import Places, places_of
from veltrix.domain.orders.registration import SEATED, Entry, PaymentState, Registration, RegistrationStatus
from veltrix.domain.outcomes import Decision
from veltrix.domain.slots.timetable import Slot
from veltrix.ports.event_query import EventQuery
from veltrix.ports.ledger import PartitionHead


@dataclass(frozen=True, slots=True)
class PoolView:
    """The numbers of a pool, in seats."""

    key: str
    capacity: int
    taken: int
    free: int


def pool_views(
    event: Event, rows: Iterable[tuple[str, int, int]]
) -> tuple[tuple[PoolView, ...], dict[str, int]]:
    """Return the `pools` and `slots_taken` of an `EventView`, from the stored (key, capacity, taken)."""
    pools, slots_taken = {}, {}
    for key, capacity, taken in rows:
        if not is_slot_key(key):
            pools[key] = PoolView(key, capacity, taken, max(0, capacity - taken))
        elif taken:
            slots_taken[key] = taken
    return tuple(pools[pool.key] for pool in event.spec.pools if pool.key in pools), slots_taken


@dataclass(frozen=True, slots=True)
class EventView:
    """An event as of `next_offset` of its partition. `code_uses` is by the hash of the access code.

    `waiting` is the number of registrations on the waitlist. `waiting_addons` has the number of add-ons that
    wait for a place although their ticket has a seat, by ticket type.
    """

    event: Event
    pools: tuple[PoolView, ...]
    waiting: int
    partition: int
    next_offset: int
    code_uses: dict[str, int] = field(default_factory=dict)
    waiting_addons: Mapping[str, int] = field(default_factory=dict)
    slots_taken: Mapping[str, int] = field(default_factory=dict)
    """The taken places of the time slots that have any. Slots are not among the `pools`."""

    def free_in(self, slot: Slot) -> int:
        return slot.free(self.slots_taken.get(slot.key, 0))

    @property
    def taken(self) -> dict[str, int]:
        """The taken places of each pool, and of the time slots that have any."""
        return {**self.slots_taken, **{pool.key: pool.taken for pool in self.pools}}

    @property
    def places(self) -> Places:
        return places_of(self.event.spec, self.taken)

    @property
    def counters(self) -> Counters:
        """The event's other counters, which are stored in `code_uses` too."""
        return Counters(self.code_uses)


@dataclass(frozen=True, slots=True)
class Filter:
    """A filter for an event's registrations. All given conditions must hold."""

    event: str
    statuses: frozenset[RegistrationStatus] | None = None
    person: str | None = None
    """The keyed hash of the contact's address."""
    guest: str | None = None
    """The keyed hash of an attendee's own address."""
    payments: frozenset[PaymentState] | None = None
    ticket_type: str | None = None
    """Comma-separated ticket types. The registration must have an active ticket of at least one of them."""
    waiting_addons: bool = False
    """Whether to select only registrations that have a seat and are waitlisted for an add-on."""
    addon: str | None = None
    checked_in: bool | None = None
    """Whether any of the registration's tickets is checked in."""

    @property
    def reads_tickets(self) -> bool:
        """Whether there are conditions on more than the status and the contact."""
        conditions = (self.guest, self.payments, self.ticket_type, self.addon, self.checked_in)
        return self.waiting_addons or any(condition is not None for condition in conditions)

    def matches(self, registration: Registration) -> bool:
        """Return whether a registration of the event meets the conditions."""
        if registration.status is RegistrationStatus.DELETED:
            return False
        if self.statuses is not None and registration.status not in self.statuses:
            return False
        if self.person is not None and registration.person != self.person:
            return False
        if self.payments is not None and self.payments.isdisjoint(registration.payment_states()):
            return False
        if self.waiting_addons and not (registration.status in SEATED and registration.waits()):
            return False
        return self._matches_tickets(registration)

    def _matches_tickets(self, registration: Registration) -> bool:
        if self.guest is not None:
            guests = registration.guests(with_ended=True)
            if not any(ticket.person == self.guest for ticket in guests):
                return False
        if self.ticket_type is not None:
            wanted_types = self.ticket_type.split(",")
            if not any(ticket.ticket_type in wanted_types for ticket in registration.priced_units()):
                return False
        if self.addon is not None and all(addon.ticket_type != self.addon for addon in registration.addons()):
            return False
        return self.checked_in is None or self.checked_in == registration.checked_in()


class Mention(NamedTuple):
    """A registration, or another subject of a decision, that may have data of a person."""

    event: str
    subject: str
    is_certain: bool


class Queries(Protocol):
    """The ledger's read interface. Each query reads one consistent snapshot.

    A page is ordered and has at most `limit` rows. Deleted events and registrations are left out.
    """

    async def event(self, event: str) -> EventView | None:
        """Return one event with its numbers."""
        ...

    async def deleted_event(self, event: str) -> Event | None:
        """Return the last version of an event if it was deleted."""
        ...

    async def open_event_ids(self, limit: int) -> list[str]:
        """Return the ids of the open events of all organizers, by their end and then by id."""
        ...

    async def pending_draws(self) -> list[Event]:
        """Return all events with a pending draw, by id. It searches every open or closed event."""
        ...

    async def event_by_slug(self, organizer: str, slug: str) -> EventView | None:
        """Return the organizer's event with that slug."""
        ...

    async def organizers(self, limit: int) -> list[str]:
        """Return the organizers that have events, ordered by name."""
        ...

    async def events(self, query: EventQuery, after: str, limit: int, skip: int = 0) -> list[EventView]:
        """Return the matching events that follow the event `after` ("" from the start), without the first
        `skip`. That event need not match any longer, and may have been deleted."""
        ...

    async def count_events(self, query: EventQuery) -> int:
        """Return the number of matching events, without reading them."""
        ...

    async def registration(self, registration: str, *, deleted: bool = False) -> Registration | None:
        """Return a registration by id. Deleted registrations are returned only with `deleted`."""
        ...

    async def registrations(self, wanted: Filter, after: int, limit: int) -> list[Registration]:
        """Return registrations with an arrival number greater than `after` (-1 from the start), by
        arrival."""
        ...

    async def listed_entries(self, event: str) -> dict[str, Entry]:
        """Return the entries on the list of the event's draw, by registration id, including deleted ones.

        The result is unordered and not paged, because a running draw changes the arrival numbers. Other tasks
        run while it is read.
        """
        ...

    async def taken_seats(self, event: str) -> dict[str, int]:
        """Return the ticket number for each occupied seat of the event's seating plan."""
        ...

    async def waiting_ahead(self, registration: Registration) -> int:
        """Return how many registrations on its event's waitlist arrived before it."""
        ...

    async def earlier(self, registrations: Sequence[Registration]) -> dict[str, str]:
        """Map each registration's id to that of an earlier active registration of the same contact and event,
        if there is one.

        At most `limits.EARLIER_SCANNED` requests per contact are scanned.
        """
        ...

    async def decision(self, command: str) -> tuple[Decision, NumberedFact | None] | None:
        """Return the first decision of a command, with the fact that answers it."""
        ...

    async def history(
        self, event: str, person: str, after: int, limit: int
    ) -> list[tuple[Decision, NumberedFact | None]]:
        """Return all decisions after the offset `after` that name this person in this event, whatever their
        outcome, by offset, each with the fact that answers it."""
        ...

    async def head(self, partition: int) -> PartitionHead | None:
        """Return the state of a partition."""
        ...

    async def heads(self) -> list[PartitionHead]:
        """Return the state of every partition that has had an owner, by partition."""
        ...

    async def facts(self, partition: int, after_seq: int, limit: int) -> list[NumberedFact]:
        """Return committed facts with a greater sequence number, in order."""
        ...

    async def facts_at(self, partition: int, seqs: Sequence[int]) -> list[NumberedFact]:
        """Return the committed facts with these distinct sequence numbers, in order."""
        ...

    async def log_ranges(self, partition: int, events: Sequence[str], first: int, end: int) -> list[range]:
        """Return ascending ranges of the log offsets from `first` to before `end`. They cover all commands of
        these events except check-ins, and everything that is undecided.

        Commands in the same block of `limits.READ_BATCH_MAX` offsets share a range.
        """
        ...

    async def hash_keys(self, query: EventQuery, after: str, limit: int) -> list[tuple[str, str]]:
        """Like `events`, but return only (event id, id of its hash key), which is much cheaper."""
        ...

    async def mentions(self, people: Sequence[tuple[str, str]]) -> set[Mention]:
        """Return where these (event id, person) pairs occur, as a contact or a guest.

        Uncertain mentions are the events' registrations that may have an address without its hash: those
        that were edited or transferred, and those decided before `ALL_ADDRESSES_HASHED_SINCE`.
        """
        ...

    async def facts_of(
        self, organizer: str, partition: int, after_seq: int, limit: int
    ) -> list[NumberedFact]:
        """Like `facts`, but only one organizer's. The cost does not grow with the facts of others."""
        ...

    async def times(self, partition: int, offset: int, seq: int) -> tuple[int | None, int | None]:
        """Return when the decision of an offset was committed, by the ledger's clock, and when the fact `seq`
        was published, in ms. None if that has not happened, or an older version did not record it."""
        ...

    async def sync_reads(self) -> None:
        """Wait until the following reads are sure to see all committed writes (are linearizable).

        This does not succeed on a former primary database that is cut off from the cluster.
        """
        ...
