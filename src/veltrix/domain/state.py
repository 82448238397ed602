"""The in-memory copy of the database (the ledger), against which commands are accepted or refused.

Commands are decided in batches, and only the data that they need is loaded. For a cancellation:

1. `collect_needs` names the event and the registration, which the caller loads into `PartitionState`.
2. The rules accept the command and return a fact: a record that contains the cancelled registration.
3. `evolve` applies the fact. It subtracts the old registration from all counters, and adds the new one.
4. The caller writes what has `changed` to the ledger. If the batch fails, the copy is discarded.

`UNSET` marks an optional part that a registration lacks.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable
from dataclasses import dataclass, field
from typing import Final

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.codes import codes_of_rebooked, count_invitation, count_use, locked_ticket_types
from veltrix.domain.commands import (
    AddTicket,
    Approve,
    CheckIn,
    CreateEvent,
    Envelope,
    ErasePerson,
    JoinOccurrence,
    Move,
    RecordPayment,
    Register,
    Transfer,
    VerifyEntry,
)
from veltrix.domain.draws.entries import Entries
from veltrix.domain.events.counters import Counters
from veltrix.domain.events.event import Event, EventSpec
from veltrix.domain.events.programme import split_ticket_kind_key
from veltrix.domain.facts import Fact, FactKind
from veltrix.domain.lapses import Lapses
from veltrix.domain.money.unpaid import unpaid_items
from veltrix.domain.orders.holder_versions import floor_after_restore
from veltrix.domain.orders.registration import (
    ACTIVE,
    SEATED,
    AddOnStatus,
    Registration,
    RegistrationStatus,
    Ticket,
)
from veltrix.domain.outcomes import Decision, Refusal
from veltrix.domain.seats.hall import hall_of
from veltrix.domain.seats.occupancy import Occupancy
from veltrix.domain.slots.timetable import exclusive_slot_keys, pool_capacities
from veltrix.domain.waitlist import PoolDemand, WaitlistQueue

_POOL_NEEDS_CACHED: Final = 1_000
_COUNTS_MAILBOX_REFUSALS_SINCE: Final = 12
"""Sealed facts of earlier rules versions must give the counters that they gave then."""


@dataclass(slots=True)
class Pool:
    """A capacity shared by ticket types, and the number of its seats that are held or confirmed."""

    capacity: int
    taken: int = 0
    written: tuple[int, int] | None = field(default=None, compare=False, repr=False)
    """The capacity and the taken seats as last written to the ledger."""

    @property
    def free(self) -> int:
        """Seats that are still available."""
        return max(0, self.capacity - self.taken)

    @property
    def ceiling(self) -> int:
        """The limit for `taken`: the capacity, or the seats taken before it was lowered."""
        return max(self.capacity, self.taken)


class _FreeSeats(dict[str, int]):
    """Free seats by pool. Each time slot is a pool too, but is read lazily, as there may be thousands."""

    event: EventState

    def __missing__(self, slot: str) -> int:
        pool = self.event.pools[slot]
        return 0 if pool.taken and slot in self.event.exclusive_slots else pool.free


@dataclass(slots=True)
class Person:
    """The numbers of one person's active orders with tickets, and of those tickets."""

    registrations: int = 0
    ticket_count: int = 0
    proven_ticket_types: tuple[str, ...] = ()
    """The type of each ticket in the orders that the person placed as a member, sorted."""

    def count(self, registration: Registration, sign: int = 1) -> None:
        """Add an active registration, or subtract it if `sign` is -1."""
        if not registration.is_donation:
            self.registrations += sign
        self.ticket_count += sign * len(registration.tickets())
        if registration.memberships:
            counts = Counter(self.proven_ticket_types)
            for type_key in registration.proven_ticket_types():
                counts[type_key] += sign
            self.proven_ticket_types = tuple(sorted(counts.elements()))


@dataclass(slots=True)
class EventState:
    """An event with its counters, its waitlist and the registrations that are currently loaded."""

    event: Event
    pools: dict[str, Pool]
    next_ticket_number: int = 1
    """The next unused ticket number."""
    code_uses: dict[str, int] = field(default_factory=dict)
    """Use counts of access codes and invitations.

    `counters` keeps its values here too, under keys of its own, because every database backend already stores
    this mapping.
    """
    waiting: WaitlistQueue = field(default_factory=WaitlistQueue)
    registrations: dict[str, Registration | None] = field(default_factory=dict)
    """Registrations by id that the batch uses or that are always loaded (see `stays_loaded`).

    None marks an id that does not exist.
    """
    people: dict[str, Person] = field(default_factory=dict)
    """The counts for the people in this batch, by the keyed hash of their e-mail address."""
    ticket_owners: dict[int, str | None] = field(default_factory=dict)
    """Registration ids by ticket number, for the tickets that the batch refers to."""
    pools_dropped: set[str] = field(default_factory=set)
    """Keys of the pools that the batch removed from a draft event."""
    touched: set[str] = field(default_factory=set)
    """Ids of the registrations that the batch uses."""
    changed: dict[str, Registration] = field(default_factory=dict)
    """The registrations that changed since changes were last collected for the ledger."""
    is_fully_loaded: bool = False
    """Whether the event was created in this batch, so that nothing needs loading."""
    is_waitlist_checked: bool = False
    """Whether the waitlist needs no check until a seat becomes free or the event changes."""
    unpaid: Counter[str] = field(default_factory=Counter)
    """Unpaid tickets by the hash of the buyer's mailbox or IP network, so that nobody can hoard seats.

    The ledger stores only the total, and recounts the tickets when it loads the event.
    """
    entries: Entries = field(default_factory=Entries)
    """The entries of the draw. They are complete only while a draw is pending."""
    occupancy: Occupancy | None = field(default=None, compare=False)
    """The taken reserved seats, or None without a seating plan."""
    # Caches of `need_of`, `always_offers` and `locked`, which are cleared when the event changes.
    _needs: dict[tuple[str, ...], PoolDemand] = field(default_factory=dict)
    _always_offered: dict[tuple[str, ...], bool] = field(default_factory=dict)
    _locked: frozenset[str] | None = None
    lapses: Lapses = field(init=False, compare=False, repr=False)
    """Tracks when tickets become unusable because their days or time slot are over or cancelled."""
    exclusive_slots: set[str] = field(init=False, compare=False, repr=False)
    """The keys of the slots that take only one order."""
    has_member_types: bool = field(init=False, compare=False, repr=False)
    """Whether a ticket type requires a membership list."""

    def __post_init__(self) -> None:
        self.lapses = Lapses(self.event.spec)
        self.exclusive_slots = exclusive_slot_keys(self.event.spec)
        self.has_member_types = bool(self.event.spec.membership_lists)

    def first_lapsed(self, now_ms: int) -> Registration | None:
        """Return the next registration with a waitlisted ticket whose days or slot are over or cancelled."""
        return self.lapses.first_lapsed(self.registrations, now_ms)

    @property
    def locked(self) -> frozenset[str]:
        """The ticket types that require an access code; "" stands for the whole event."""
        if self._locked is None:
            self._locked = locked_ticket_types(self.event.spec)
        return self._locked

    @property
    def counters(self) -> Counters:
        return Counters(self.code_uses)

    @property
    def is_slow_to_load(self) -> bool:
        return len(self.registrations) >= limits.LARGE_EVENT_TICKETS

    @property
    def taken_seats(self) -> Collection[str]:
        return () if self.occupancy is None else self.occupancy.taken

    def load_occupancy(self, seats: Iterable[str]) -> None:
        """Set up the event's seating plan, with these seats taken."""
        hall = hall_of(self.event.spec)
        self.occupancy = None if hall is None else Occupancy(hall, seats)

    def free_seats(self) -> dict[str, int]:
        """Return the free seats by pool, as a copy that the caller may decrement."""
        free = _FreeSeats({pool.key: self.pools[pool.key].free for pool in self.event.spec.pools})
        free.event = self
        return free

    @property
    def has_slots(self) -> bool:
        """Whether the event has time slots. Each slot adds a pool to those that the organizer defined."""
        return len(self.pools) > len(self.event.spec.pools)

    def person(self, person: str) -> Person:
        """Return one person's counts of registrations and tickets, which must have been loaded."""
        holdings = self.people.get(person)
        if holdings is None:
            assert self.is_fully_loaded, "a command's people are loaded before it is decided"
            holdings = self.people[person] = Person()
        return holdings

    def need_of(self, kinds: tuple[str, ...]) -> PoolDemand:
        """Return how many seats of each pool these tickets need; see the function `need_of`.

        The result is cached, because most registrations in a sales rush ask for the same tickets.
        """
        need = self._needs.get(kinds)
        if need is None:
            if len(self._needs) >= _POOL_NEEDS_CACHED:
                self._needs.clear()
            need = self._needs[kinds] = need_of(self.event.spec, kinds)
        return need

    def always_offers(self, ticket_types: tuple[str, ...]) -> bool:
        """Return whether these ticket types can be ordered together at any time. The result is cached."""
        offered = self._always_offered.get(ticket_types)
        if offered is None:
            if len(self._always_offered) >= _POOL_NEEDS_CACHED:
                self._always_offered.clear()
            spec = self.event.spec
            offered = 1 <= len(ticket_types) <= spec.tickets_per_registration and all(
                ticket_type is not None
                and ticket_type.window is None  # no sales period of its own
                and ticket_type.addon_to is None
                and ticket_type.admits == 1  # neither a group ticket nor a donation
                for ticket_type in map(spec.ticket_type, ticket_types)
            )
            offered = self._always_offered[ticket_types] = offered and not spec.has_day_tickets
        return offered

    def load_waitlisted(self, registrations: list[Registration]) -> None:
        """Add the ledger's waitlisted registrations, of which there may be very many."""
        for registration in registrations:
            self.registrations[registration.id] = registration
            kinds = tuple([ticket.kind for ticket in registration.items if ticket.has_place])
            self.waiting.add(registration.id, registration.arrival, self.need_of(kinds))

    def load_waiting_addons(self, registrations: list[Registration]) -> None:
        """Add the ledger's registrations that have a seat and wait for add-ons."""
        for registration in registrations:
            self.registrations[registration.id] = registration
            for ticket in registration.items:
                _update_addon_waitlist(self, registration, ticket, +1)

    def add_entries(self, registrations: list[Registration]) -> None:
        """Load the draw entries of these registrations, and keep the registrations that await the draw."""
        for registration in registrations:
            if registration.entry is not UNSET:
                is_undecided = registration.status is RegistrationStatus.ENTERED
                self.entries.put(registration.id, registration.entry, is_undecided=is_undecided)
                if is_undecided:
                    self.registrations[registration.id] = registration

    def count_unpaid(self, registration: Registration, sign: int = 1) -> int:
        """Add the registration's unpaid tickets to `unpaid` (or subtract, if `sign` is -1).

        Return the change of the stored total, which includes donations.
        """
        origin = registration.origin
        if origin is UNSET or not (items := unpaid_items(registration)):
            return 0
        # A buyer who has confirmed their address by mail no longer counts against their network.
        keys = (origin.mailbox,) if origin.verified else (origin.network, origin.mailbox)
        tickets = sum(not item.donation for item in items)
        for key in keys:
            self.unpaid[key] += sign * tickets
            if not self.unpaid[key]:
                del self.unpaid[key]
        return sign * len(items)

    def replace_event(self, event: Event) -> None:
        """Replace the event and its specification."""
        if self.event.has_pending_draw and not event.has_pending_draw:
            self.entries = Entries()
        self.event = event
        self.lapses = Lapses(event.spec)
        self.exclusive_slots = exclusive_slot_keys(event.spec)
        self.has_member_types = bool(event.spec.membership_lists)
        self._locked = None
        self.is_waitlist_checked = False
        self._needs.clear()
        self._always_offered.clear()


@dataclass(slots=True)
class PartitionState:
    """The loaded state of the events whose commands share one partition of the command log.

    In `events` and `slugs`, None means that the ledger has no such event. A missing key is not loaded yet.
    """

    partition: int
    generation: int = 0
    """A counter that rises when the command log is replaced by another."""
    next_offset: int = 0
    log_time_ms: int = 0
    rules_version: int = limits.NEWEST_RULES
    """The rules version that the partition adopted last. It is below `BASE_RULES` in a new partition, and at
    the end of sealed history."""
    next_seq: int = 1
    """The sequence number of the next fact."""
    events: dict[str, EventState | None] = field(default_factory=dict)
    slugs: dict[tuple[str, str], str | None] = field(default_factory=dict)
    """Event ids by organizer and slug."""
    decided: dict[str, Decision] = field(default_factory=dict)
    """Earlier decisions by command id, used to recognize repeated commands."""
    touched: set[str] = field(default_factory=set)
    """Ids of the events that the current batch uses."""
    changed: dict[str, EventState] = field(default_factory=dict)
    """The events that the current batch has changed."""

    @property
    def rules_in_force(self) -> int:
        """The rules version that decides the next command."""
        return max(self.rules_version, limits.BASE_RULES)


@dataclass(slots=True)
class RequiredKeys:
    """The keys of the data that must be loaded before a batch of commands is decided."""

    commands: set[str] = field(default_factory=set)
    events: set[str] = field(default_factory=set)
    slugs: set[tuple[str, str]] = field(default_factory=set)
    registrations: set[str] = field(default_factory=set)
    people: set[tuple[str, str]] = field(default_factory=set)
    """Pairs of event id and person hash."""
    ticket_numbers: set[tuple[str, int]] = field(default_factory=set)
    """Pairs of event id and ticket number."""


def collect_needs(envelope: Envelope, needs: RequiredKeys) -> None:
    """Add what this command needs to `needs`."""
    body = envelope.body
    needs.commands.add(envelope.id)
    if envelope.event:
        needs.events.add(envelope.event)
    if isinstance(body, Register):
        needs.people.add((envelope.event, body.person))
        if body.invitation is not UNSET:
            needs.registrations.update(body.invitation.applications)
    elif isinstance(body, CreateEvent):
        needs.slugs.add((envelope.organizer, body.spec.slug))
    elif isinstance(body, CheckIn):
        needs.ticket_numbers.add((envelope.event, body.ticket_number))
    elif isinstance(body, ErasePerson):
        needs.registrations.update(body.applications or ())
    elif hasattr(body, "registration"):
        needs.registrations.add(body.registration)
        if isinstance(body, Transfer | RecordPayment | JoinOccurrence | VerifyEntry):
            needs.people.add((envelope.event, body.person))
        elif isinstance(body, Approve) and body.declined_person:
            needs.people.add((envelope.event, body.declined_person))
        elif isinstance(body, AddTicket) and body.allowance:
            needs.people.add((envelope.event, body.allowance.person))
        elif isinstance(body, Move) and body.member:
            needs.people.add((envelope.event, body.member.person))


def stays_loaded(registration: Registration) -> bool:
    """Return whether the registration must stay in memory, because a draw or a promotion may change it."""
    return registration.status is RegistrationStatus.ENTERED or registration.waits()


def need_of(spec: EventSpec, kinds: tuple[str, ...]) -> PoolDemand:
    """Return how many seats of each pool these tickets need, such as `(("hall", 2), ("vip", 1))`.

    `kinds` has one item for each ticket: the key of its type, combined with that of its time slot, if any.
    """
    counts: dict[str, int] = {}
    for type_key, slot in map(split_ticket_kind_key, kinds):
        ticket_type = spec.ticket_type(type_key)
        assert ticket_type is not None, f"a decided seat names category {type_key!r}, which must exist"
        pools = (*ticket_type.pools, slot) if slot else ticket_type.pools
        for pool in pools:
            counts[pool] = counts.get(pool, 0) + 1
    return tuple(sorted(counts.items()))


def evolve(state: PartitionState, fact: Fact) -> None:
    """Apply one fact to the state."""
    if fact.registration is not None:
        if fact.kind is not FactKind.REGISTRATION_REFUSED:
            event = state.events[fact.event]
            assert event is not None
            put_registration(event, fact.registration)
            state.changed[fact.event] = event
        elif fact.reason == Refusal.NETWORK_UNPAID or (
            fact.reason == Refusal.MAILBOX_UNPAID and state.rules_version >= _COUNTS_MAILBOX_REFUSALS_SINCE
        ):
            # Of the refused registrations, only those with too many unpaid tickets are counted.
            state.changed[fact.event] = _count_unpaid_refusal(state, fact.registration)
    elif fact.event_after is not None:
        state.changed[fact.event] = _put_event(state, fact.event_after)
    elif fact.kind is FactKind.EVENT_RESTORED:
        state.changed[fact.event] = _apply_restore(state, fact)
    elif fact.kind is FactKind.RULES_ADOPTED:
        assert fact.rules_version is not None
        state.rules_version = fact.rules_version
        for event_state in state.events.values():
            if event_state is not None:
                event_state.is_waitlist_checked = False  # the new rules may give a seat to somebody who waits


def _count_unpaid_refusal(state: PartitionState, refused: Registration) -> EventState:
    event = state.events[refused.event]
    assert event is not None
    event.counters.count_turned_away(refused.decided_ms)
    return event


def _apply_restore(state: PartitionState, fact: Fact) -> EventState:
    """Skip the numbers that may have been issued between a backup and its restore.

    People may still have those lost tickets, whose codes must not match new ones. Ticket numbers resume at
    `fact.ticket_number`. Holder versions, which tell a ticket's codes apart after transfers, resume at a new
    floor.
    """
    event = state.events[fact.event]
    assert event is not None
    assert fact.ticket_number is not None
    assert fact.restored_ms is not None
    event.counters.restored_ms = fact.restored_ms
    event.counters.tickets_skipped += fact.ticket_number - event.next_ticket_number
    event.counters.add_holder_floor(floor_after_restore(event.event.created_ms, fact.restored_ms))
    event.next_ticket_number = fact.ticket_number
    return event


def _put_event(state: PartitionState, event: Event) -> EventState:
    event_state = state.events.get(event.id)
    capacities = pool_capacities(event.spec)
    if event_state is None:
        event_state = EventState(
            event, {key: Pool(capacity) for key, capacity in capacities.items()}, is_fully_loaded=True
        )
        event_state.load_occupancy(())
        state.events[event.id] = event_state
        state.touched.add(event.id)
        state.slugs[event.organizer, event.spec.slug] = event.id
        return event_state
    before = event_state.event
    event_state.replace_event(event)
    if event.spec.hall != before.spec.hall:
        event_state.load_occupancy(event_state.taken_seats)
    if event.spec.slug != before.spec.slug:
        state.slugs[event.organizer, before.spec.slug] = None
    for key, capacity in capacities.items():
        event_state.pools.setdefault(key, Pool(capacity)).capacity = capacity
    for key in event_state.pools.keys() - capacities.keys():
        del event_state.pools[key]  # only drafts can lose a pool, and they have no seats
        event_state.pools_dropped.add(key)
    return event_state


def put_registration(event: EventState, new: Registration) -> None:
    """Replace a registration's former state, and update all counters by the difference."""
    old = event.registrations.get(new.id)
    if old is not None:
        event.is_waitlist_checked = False
        _update_counters(event, old, -1)
    event.registrations[new.id] = event.changed[new.id] = new
    if new.invoices is not UNSET:
        event.counters.last_invoice = max(event.counters.last_invoice, new.invoices[-1].number)
    _update_counters(event, new, +1)
    if event.lapses.are_possible:
        event.lapses.watch(new, event.waiting.parties)
    if event.occupancy is not None:
        event.occupancy.release(old.reserved_seats().values() if old else ())
        event.occupancy.take(new.reserved_seats().values())
    if new.entry is not UNSET:
        _put_entry(event, old, new)
    owners = event.ticket_owners
    for ticket in new.items:
        number = ticket.number
        if number >= event.next_ticket_number:
            event.next_ticket_number = number + 1
        if event.is_fully_loaded or number in owners:
            owners[number] = new.id


def _put_entry(event: EventState, old: Registration | None, new: Registration) -> None:
    """Update the draw's counters after a change to a registration's draw entry."""
    assert new.entry is not UNSET
    old_entry = UNSET if old is None else old.entry
    was_listed = old_entry is not UNSET and old_entry.listed
    event.counters.listed_entries += int(new.entry.listed) - int(was_listed)
    if old_entry and new.entry.removal and new.entry.removal is not old_entry.removal:
        event.counters.count_removal(new.entry.removal)
    if was_listed and new.status is RegistrationStatus.UNVERIFIED:
        # The entrant corrected their address. Each mailbox may enter only once, so the old one stays reserved
        # until the new one is confirmed.
        event.counters.hold_mailbox(new.entry.mailbox)
    elif old and old_entry and old.status is RegistrationStatus.UNVERIFIED and new.status is not old.status:
        event.counters.release_mailbox(old_entry.mailbox)
    if old_entry is not UNSET and old_entry.place is None and new.entry.place and new.status in SEATED:
        # The entry has just been drawn and has won seats. `place` is its rank in the draw.
        event.counters.last_seated_place = new.entry.place
    if event.event.has_pending_draw:
        event.entries.put(new.id, new.entry, is_undecided=new.status is RegistrationStatus.ENTERED)


def _update_counters(event: EventState, registration: Registration, sign: int) -> None:
    """Add a registration to all of the event's counters (`sign` is 1), or remove it (`sign` is -1)."""
    status = registration.status
    if registration.invitation is not UNSET and registration.uses_invitation:
        count_invitation(event.code_uses, registration.invitation, sign)
    if status not in ACTIVE:
        # Tickets that moved to another date of a series still use up their codes at this event.
        for name in codes_of_rebooked(registration):
            count_use(event.code_uses, name, sign)
        return
    if registration.origin is not UNSET and (unpaid := event.count_unpaid(registration, sign)):
        event.counters.unpaid_tickets += unpaid
    # Collect the tickets and add-ons that get their seats together. A waitlisted add-on queues by itself,
    # once its registration has seats.
    kinds: list[str] = []
    for ticket in registration.items:
        if not ticket.active:
            continue
        if ticket.addon is UNSET:
            kinds.append(ticket.kind)
            if ticket.code is not UNSET:  # its add-ons are part of the same use
                count_use(event.code_uses, ticket.code, sign)
        elif ticket.addon.status is not AddOnStatus.WAITING:
            kinds.append(ticket.kind)
        elif status in SEATED:
            _update_addon_waitlist(event, registration, ticket, sign)
    if event.is_fully_loaded or registration.person in event.people:
        event.person(registration.person).count(registration, sign)
    code = registration.access_code
    if code is not None:
        event.code_uses[code] = event.code_uses.get(code, 0) + sign
    _count_by_status(event, registration, tuple(kinds), sign)


def _count_by_status(
    event: EventState, registration: Registration, kinds: tuple[str, ...], sign: int
) -> None:
    """Count the tickets in the pools, the open applications or the waitlist, depending on the status."""
    status = registration.status
    if status in SEATED:
        for pool, count in event.need_of(kinds):
            event.pools[pool].taken += sign * count
    elif status is RegistrationStatus.APPLIED:
        event.counters.open_applications += sign
    elif status is RegistrationStatus.ENTERED:
        return  # a draw entry neither has seats nor is on the waitlist
    elif sign > 0:
        event.waiting.add(registration.id, registration.arrival, event.need_of(kinds))
    else:
        event.waiting.remove(registration.id, registration.arrival)


def _update_addon_waitlist(event: EventState, registration: Registration, ticket: Ticket, sign: int) -> None:
    """Add a waitlisted add-on to the waitlist (`sign` is 1), or remove it (`sign` is -1)."""
    addon = ticket.addon
    if not ticket.active or addon is UNSET or addon.status is not AddOnStatus.WAITING:
        return
    if sign > 0:
        event.waiting.add_addon(registration.id, ticket.number, addon.arrival, event.need_of((ticket.kind,)))
    else:
        event.waiting.remove_addon(registration.id, ticket.number, addon.arrival)
