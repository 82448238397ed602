"""Checks that a test run never oversold an event, and that it served the waitlist in order.

A model replays the facts and recomputes the usage of each pool, a capacity that ticket types share. It is
independent of the decider, the production code that accepts orders, so that it can reveal the decider's bugs.

A seat is one unit of a pool's capacity, a party is the people of one registration, and its "need" is the
seats that it takes from each pool. `before` and `after` are a registration's states around one fact.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from itertools import chain, groupby
from typing import Final

from msgspec import UNSET

from veltrix.domain.commands import Actor, AddTicket, Approve, ChooseAddOn, Envelope, Move, Register
from veltrix.domain.events.event import Event, EventStatus, WaitlistMode
from veltrix.domain.facts import (
    ADDRESS_CORRECTED,
    APPROVALS,
    DAYS_CANCELLED,
    DRAWN,
    ENTRY_REFUSED,
    LAPSED,
    LATE_PAYMENT,
    OVERTAKINGS,
    SLOT_CANCELLED,
    Fact,
    FactKind,
    NumberedFact,
)
from veltrix.domain.orders.registration import (
    ACTIVE,
    SEATED,
    AddOnStatus,
    Registration,
    RegistrationStatus,
    Ticket,
)
from veltrix.lab.invariants.slots import slot_capacities, wrong_slots
from veltrix.lab.invariants.tickets import CodeUses, wrong_tickets
from veltrix.lab.invariants.usable_tickets import unusable_tickets

_WAITLISTED: Final = RegistrationStatus.WAITLISTED
_APPLIED: Final = RegistrationStatus.APPLIED
_ENTERED: Final = RegistrationStatus.ENTERED
_UNVERIFIED: Final = RegistrationStatus.UNVERIFIED
_HELD: Final = RegistrationStatus.HELD
_CONFIRMED: Final = RegistrationStatus.CONFIRMED
_INITIAL_STATUS: Final = {
    FactKind.REGISTRATION_CONFIRMED: _CONFIRMED,
    FactKind.REGISTRATION_HELD: _HELD,
    FactKind.REGISTRATION_WAITLISTED: _WAITLISTED,
    FactKind.REGISTRATION_RECEIVED: _CONFIRMED,
    FactKind.REGISTRATION_APPLIED: _APPLIED,
    FactKind.REGISTRATION_UNVERIFIED: _UNVERIFIED,
    FactKind.REGISTRATION_ENTERED: _ENTERED,
}
_ENDING_TRANSITIONS: Final = {
    FactKind.REGISTRATION_CANCELLED: (ACTIVE, RegistrationStatus.CANCELLED),
    FactKind.REGISTRATION_RELEASED: (frozenset({_HELD}), RegistrationStatus.CANCELLED),
    FactKind.REGISTRATION_EXPIRED: (frozenset({_HELD}), RegistrationStatus.EXPIRED),
    FactKind.REGISTRATION_DECLINED: (frozenset({_APPLIED}), RegistrationStatus.DECLINED),
    FactKind.REGISTRATION_DELETED: (frozenset(RegistrationStatus), RegistrationStatus.DELETED),
}
_CHECK_IN_FACTS: Final = frozenset({FactKind.TICKET_CHECKED_IN, FactKind.TICKET_CHECK_IN_UNDONE})
_SEAT_FREEING_FACTS: Final = frozenset(
    {
        *_ENDING_TRANSITIONS,
        FactKind.REGISTRATION_TICKET_CANCELLED,
        FactKind.REGISTRATION_MOVED,
        FactKind.ADDON_EXPIRED,
        FactKind.EVENT_CHANGED,
    }
)
_LAPSE_REASONS: Final = (LAPSED, SLOT_CANCELLED, DAYS_CANCELLED)
_PROMOTION_FACTS: Final = frozenset({FactKind.REGISTRATION_PROMOTED, FactKind.ADDON_PROMOTED})
_SEATED_ADDON_STATUSES: Final = frozenset({AddOnStatus.GIVEN, AddOnStatus.HELD})
_Need = dict[str, int]
"""Number of seats by pool; pools without any are left out."""


@dataclass(slots=True)
class _Waiter:
    """A waitlisted party, or a waitlisted add-on of a ticket."""

    registration: str
    arrival: int
    need: _Need
    is_party: bool = True


@dataclass(slots=True)
class _EventModel:
    """The state of an event, rebuilt from its facts."""

    event: Event
    capacity: dict[str, int] = field(default_factory=dict)
    taken: dict[str, int] = field(default_factory=dict)
    """The seats taken in each pool, including pools that were removed."""
    ceiling: dict[str, int] = field(default_factory=dict)
    """The most seats that may be taken in each pool. It can exceed a capacity that was lowered."""
    pools_by_ticket_type: dict[str, tuple[str, ...]] = field(default_factory=dict)
    """The pools of each ticket type."""
    registrations: dict[str, Registration] = field(default_factory=dict)
    ticket_owners: dict[int, str] = field(default_factory=dict)
    waiting: dict[str | int, _Waiter] = field(default_factory=dict)
    """The waitlist, keyed by registration id, or by ticket number for add-ons."""
    codes: CodeUses = field(default_factory=CodeUses)
    transferred: _Need = field(default_factory=dict)
    """The seats that the latest ticket transfer released for its recipient."""

    def change_event(self, event: Event) -> None:
        """Apply a new version of the event."""
        self.event = event
        self.capacity = {pool.key: pool.capacity for pool in event.spec.pools} | slot_capacities(event.spec)
        self.pools_by_ticket_type = {
            ticket_type.key: ticket_type.pools for ticket_type in event.spec.ticket_types
        }
        for pool, seats in self.capacity.items():
            self.ceiling[pool] = max(seats, self.taken.setdefault(pool, 0))

    def need(self, registration: Registration) -> _Need:
        """Return what a registration takes from each pool, without add-ons that wait."""
        return self.need_of([ticket for ticket in registration.items if _uses_capacity(ticket)])

    def need_of(self, tickets: Iterable[Ticket]) -> _Need:
        """Return how many seats these tickets take from each pool."""
        need: _Need = {}
        for ticket in tickets:
            pools = self.pools_by_ticket_type.get(ticket.ticket_type, ())
            if ticket.slot:  # a time slot counts as one more pool
                pools = (*pools, ticket.slot)
            for pool in pools:
                need[pool] = need.get(pool, 0) + 1
        return need

    def additional_need(self, before: Registration | None, after: Registration) -> _Need:
        """Return how many more seats a registration takes from each pool than before."""
        old_need = self.need(before) if before is not None and before.status in SEATED else {}
        new_need = self.need(after) if after.status in SEATED else {}
        return {
            pool: seats - old_need.get(pool, 0)
            for pool, seats in new_need.items()
            if seats > old_need.get(pool, 0)
        }

    def is_reserved_for_draw(self, need: _Need) -> bool:
        """Return whether an unfinished draw reserves these seats."""
        draw = self.event.draw
        return bool(draw and not draw.finished_ms and any(pool.key in need for pool in draw.pools or ()))

    @property
    def is_waitlist_paused(self) -> bool:
        waitlist = self.event.spec.waitlist
        return self.event.status is EventStatus.CLOSED and not (waitlist and waitlist.promote_after_close)

    @property
    def promotes(self) -> bool:
        return self.event.status in (EventStatus.OPEN, EventStatus.CLOSED) and not self.is_waitlist_paused

    def has_waiting_entries(self, now_ms: int) -> bool:
        """Return whether a draw has closed, and has entries that are undecided or on the waitlist."""
        terms, progress = self.event.spec.draw, self.event.draw
        if terms is None or (progress is None and now_ms < terms.closes_ms):
            return False
        waiting = (
            self.registrations[waiter.registration] for waiter in self.waiting.values() if waiter.is_party
        )
        return not (progress and progress.finished_ms) or any(order.entry for order in waiting)

    def fits(self, need: _Need) -> bool:
        for pool, count in need.items():  # noqa: SIM110 - hot path; twice as fast as all()
            if self.capacity.get(pool, 0) - self.taken[pool] < count:
                return False
        return True


class CapacityModel:
    """Replays the facts of a partition in order. `read` yields the violations of each fact."""

    def __init__(self) -> None:
        self.models: dict[str, _EventModel] = {}
        self.now_ms = 0

    def read(self, numbered: NumberedFact, command: Envelope | None = None) -> Iterator[str]:
        """Apply a fact of the command's decision, and report what is wrong with the fact."""
        fact, where = numbered.fact, f"fact {numbered.partition}-{numbered.seq}"
        self.now_ms = numbered.log_time_ms
        if fact.event_after is not None:
            yield from self._apply_event_change(fact.event_after, where)
            return
        registration = fact.registration
        if registration is None or fact.kind is FactKind.REGISTRATION_REFUSED:
            return
        model = self.models.get(fact.event)
        if model is None:
            yield f"{where}: event {fact.event} has no earlier fact"
            return
        before = model.registrations.get(registration.id)
        spec = model.event.spec
        # A transferred ticket had its place before, so its time may be cancelled or past.
        checks_ticket_times = fact.kind is not FactKind.REGISTRATION_RECEIVED
        is_chosen = _is_chosen(model, command, before, registration) and not model.has_waiting_entries(
            self.now_ms
        )
        for violation in chain(
            _check_transition(fact, before, registration, self.now_ms, spec.effective_end_ms()),
            _check_check_in_limits(model, fact, registration),
            _check_seat_priority(model, fact, before, registration, is_chosen=is_chosen),
            wrong_tickets(spec, fact, before, registration),
            wrong_slots(spec, fact, before, registration) if spec.programme else (),
            unusable_tickets(spec, before, registration, self.now_ms) if checks_ticket_times else (),
            model.codes.count(spec, before, registration),
        ):
            yield f"{where} ({fact.kind}) of {registration.id}: {violation}"
        yield from _apply(model, fact, before, registration, where)

    def missed_promotions(self, event: str = "") -> Iterator[str]:
        """Report waitlisted parties whose seats are free and not claimed by an earlier party.

        There must be none at the end of a run. There must also be none after a command has freed seats,
        unless a later `ContinuePromotions` command promotes them.
        """
        models = [self.models[event]] if event else self.models.values()
        for model in models:
            if not model.promotes:
                continue
            if self.now_ms >= model.event.spec.effective_end_ms():  # the event has ended, but its status lags
                continue
            for waiter in model.waiting.values():
                if model.is_reserved_for_draw(waiter.need):
                    continue
                if _can_be_promoted(model, waiter):
                    yield (
                        f"{waiter.registration} waits for {waiter.need} in {model.event.id}, "
                        "although that is free"
                    )

    def compare(self, count: ObservedSeatCounts) -> Iterator[str]:
        """Compare seat counts that a client read with the model."""
        model = self.models.get(count.event)
        if model is None:
            yield f"{count.event} was reported as of {count.offset}, before it existed"
            return
        # Keys with a slash are time slots, which the counts do not include.
        pools = {key: (seats, model.taken[key]) for key, seats in model.capacity.items() if "/" not in key}
        waiting = sum(waiter.is_party for waiter in model.waiting.values())
        if (pools, waiting) != (dict(count.pools), count.waiting):
            reported = f"told {dict(count.pools)}, {count.waiting} waiting"
            actual = f"it was {pools}, {waiting} waiting"
            yield f"{count.event} as of {count.offset}: {reported}; {actual}"

    def _apply_event_change(self, event: Event, where: str) -> Iterator[str]:
        model = self.models.setdefault(event.id, _EventModel(event))
        if (
            model.event.status in (EventStatus.ENDED, EventStatus.CANCELLED)
            and event.status is EventStatus.OPEN
            and event.moves.rescheduled_ms == model.event.moves.rescheduled_ms
        ):
            yield f"{where}: {event.id} opens again after it was {model.event.status}"
        model.change_event(event)


@dataclass(frozen=True, slots=True)
class ObservedSeatCounts:
    """The seat counts that a client read, which reflect all commands before the log offset `offset`."""

    event: str
    offset: int
    pools: Mapping[str, tuple[int, int]]
    """The capacity and the number of taken seats of each pool."""
    waiting: int
    """The number of waitlisted parties."""


def check_seats(
    facts: Iterable[NumberedFact],
    continued: Mapping[str, int] | None = None,
    counts: Iterable[ObservedSeatCounts] = (),
    commands: Mapping[int, Envelope] | None = None,
) -> Iterator[str]:
    """Check the capacity rules for the facts of one partition, and the seat counts that clients read.

    One command promotes, or removes as lapsed, only a limited number of waitlisted parties. If it leaves
    others waiting for free seats, a `ContinuePromotions` command must follow. `continued` maps each event to
    the offset of its last such command. `commands`, by offset, show where an organizer chose to overtake.
    """
    model = CapacityModel()
    pending_counts = deque(sorted(counts, key=lambda count: count.offset))
    for offset, decision in groupby(facts, key=lambda fact: fact.offset):
        while pending_counts and pending_counts[0].offset <= offset:
            yield from model.compare(pending_counts.popleft())
        kinds: set[FactKind] = set()
        event = ""
        advances_waitlist = False
        command = commands.get(offset) if commands else None
        raised: list[str] = []
        for numbered in decision:
            if numbered.fact.event_after and command and isinstance(command.body, Register | Approve):
                capacity = model.models[numbered.fact.event].capacity
                raised = [
                    pool.key
                    for pool in numbered.fact.event_after.spec.pools
                    if pool.capacity != capacity[pool.key]
                ]
            advances_waitlist |= (
                numbered.fact.kind in _PROMOTION_FACTS or numbered.fact.reason in _LAPSE_REASONS
            )
            kinds.add(numbered.fact.kind)
            event = numbered.fact.event
            yield from model.read(numbered, command)
        for pool in raised:
            if model.models[event].fits({pool: 1}):
                yield f"the admission at offset {offset} adds more seats to {pool} than it takes"
        if event and (advances_waitlist or kinds & _SEAT_FREEING_FACTS):
            where = f"after the decision at {numbered.partition}/{offset}"
            for violation in model.missed_promotions(event):
                if not advances_waitlist:
                    yield f"{where} {violation}"
                elif continued is not None and continued.get(event, -1) <= offset:
                    yield f"{where} no continuation follows, and {violation}"
    for count in pending_counts:
        yield from model.compare(count)
    yield from model.missed_promotions()


def _check_transition(
    fact: Fact, before: Registration | None, after: Registration, now_ms: int, ends_ms: int
) -> Iterator[str]:
    """Check that this fact can follow the registration's previous state. A hold may end with its event."""
    if before is None:
        yield from _check_initial_state(fact, after)
        return
    if after.version != before.version + 1:
        yield f"version {after.version} after {before.version}"
    if fact.reason in APPROVALS:
        yield from _check_approval(fact, before, after)
    elif fact.reason == DRAWN or (before.status is _UNVERIFIED and after.status is not _UNVERIFIED):
        yield from _check_draw_entry(fact, before, after)
    else:
        yield from _check_change(fact, before, after, now_ms, ends_ms)


def _check_change(
    fact: Fact, before: Registration, after: Registration, now_ms: int, ends_ms: int
) -> Iterator[str]:
    if (after.event, after.arrival) != (before.event, before.arrival):
        yield f"its event or arrival changed from {before.event} {before.arrival}"
    if fact.kind in _ENDING_TRANSITIONS:
        allowed_before, expected_after = _ENDING_TRANSITIONS[fact.kind]
        if before.status not in allowed_before or after.status is not expected_after:
            yield f"from {before.status} to {after.status}"
    elif fact.kind is FactKind.REGISTRATION_PROMOTED:
        if before.status is not _WAITLISTED or after.status not in SEATED:
            yield f"from {before.status} to {after.status}: only waitlisted registrations are promoted"
    elif fact.kind is FactKind.REGISTRATION_CONFIRMED:
        was_held = before.status is _HELD or before.hold_deadline_ms is not None
        is_late_payment = before.status is RegistrationStatus.EXPIRED and fact.reason == LATE_PAYMENT
        if not (was_held or is_late_payment) or after.status is not _CONFIRMED:
            yield f"from {before.status} to {after.status}: only a hold is confirmed"
    elif fact.kind in _CHECK_IN_FACTS:
        yield from _check_check_in(fact, before, after)
    elif after.status is not before.status:
        transferred_all = fact.kind is FactKind.REGISTRATION_TRANSFERRED and not after.tickets_and_donations()
        is_ended_by_transfer = transferred_all and after.status is RegistrationStatus.CANCELLED
        must_verify_new_address = (
            fact.reason == ADDRESS_CORRECTED and before.status is _ENTERED and after.status is _UNVERIFIED
        )
        if not must_verify_new_address and not is_ended_by_transfer:
            yield f"from {before.status} to {after.status}"
    deadline_ms = min(before.hold_deadline_ms or 0, ends_ms)
    if fact.kind in (FactKind.REGISTRATION_EXPIRED, FactKind.ADDON_EXPIRED) and now_ms < deadline_ms:
        yield f"{deadline_ms - now_ms} ms before its deadline"


def _check_initial_state(fact: Fact, after: Registration) -> Iterator[str]:
    is_unpaid_transfer = fact.kind is FactKind.REGISTRATION_RECEIVED and after.status is _HELD
    expected_status = after.status if is_unpaid_transfer else _INITIAL_STATUS.get(fact.kind)
    if after.status is not expected_status or after.version != 1:
        yield f"it begins as {after.status}, version {after.version}"


def _check_approval(fact: Fact, before: Registration, after: Registration) -> Iterator[str]:
    """Check that an approved application gets an initial status, and a new arrival only if waitlisted."""
    was_application = before.status in (_APPLIED, RegistrationStatus.DECLINED)
    if not was_application or after.status is not _INITIAL_STATUS.get(fact.kind):
        yield f"from {before.status} to {after.status}: only applications are approved"
    if after.status is _WAITLISTED:
        has_right_arrival = after.arrival > before.arrival
    else:
        has_right_arrival = after.arrival == before.arrival
    if not has_right_arrival:
        yield f"it is {after.status} with arrival {after.arrival}, after {before.arrival}"


def _check_draw_entry(fact: Fact, before: Registration, after: Registration) -> Iterator[str]:
    """Check the status of a draw entry after it is verified or drawn. `draws.py` checks the order."""
    expected_before = _ENTERED if fact.reason == DRAWN else _UNVERIFIED
    expected_after = (
        RegistrationStatus.CANCELLED if fact.reason == ENTRY_REFUSED else _INITIAL_STATUS.get(fact.kind)
    )
    if before.status is not expected_before or after.status is not expected_after:
        yield f"from {before.status} to {after.status}"


def _check_check_in(fact: Fact, before: Registration, after: Registration) -> Iterator[str]:
    """Check that a check-in raises the ticket's count by one, and that an undo lowers it."""
    if before.status is not _CONFIRMED:
        yield f"a ticket of a {before.status} registration was scanned"
    for old, new in zip(before.items, after.items, strict=True):
        old_count, new_count = _check_ins(old), _check_ins(new)
        if old.number != fact.ticket_number:
            continue
        if fact.kind is FactKind.TICKET_CHECKED_IN and new_count != old_count + 1:
            yield f"seat {old.number} was already in"
        if fact.kind is FactKind.TICKET_CHECK_IN_UNDONE and new_count >= old_count:
            yield f"seat {old.number} was already out"


def _check_ins(ticket: Ticket) -> int:
    """How often the ticket was checked in, on all lists together."""
    return sum(visits.times for visits in ticket.visits or ()) or int(ticket.checked_in_ms is not None)


def _check_check_in_limits(model: _EventModel, fact: Fact, after: Registration) -> Iterator[str]:
    """Check that nobody comes in more often than a check-in list allows."""
    if fact.kind is not FactKind.TICKET_CHECKED_IN:
        return
    for ticket in after.items:
        for visits in ticket.visits or ():
            check_in_list = model.event.spec.check_in_list(visits.list_key)
            if any(row.key == visits.list_key for row in model.event.spec.slot_rows):
                continue  # a ticket that moved to another time slot may be checked in again
            if check_in_list is not None and check_in_list.times and visits.times > check_in_list.times:
                yield f"seat {ticket.number} came {visits.times} times to {check_in_list.key!r}"


def _is_chosen(
    model: _EventModel, command: Envelope | None, before: Registration | None, after: Registration
) -> bool:
    """Return whether an organizer chose this order: by an option, or while the waitlist is paused."""
    if command is None or command.actor is not Actor.ORGANIZER:
        return False
    match command.body:
        case Register(order=rebooked_order, ahead_of_waitlist=is_ahead) if before is None:
            return bool(is_ahead) or (model.is_waitlist_paused and not rebooked_order)
        case Approve(registration=after.id, ahead_of_waitlist=True):
            return True
        case Approve(after.id) | AddTicket(after.id) | Move(after.id) | ChooseAddOn(after.id):
            return model.is_waitlist_paused
    return False


def _check_seat_priority(
    model: _EventModel, fact: Fact, before: Registration | None, after: Registration, *, is_chosen: bool
) -> Iterator[str]:
    """Check that a registration gets only free seats, and overtakes only if an organizer has chosen it."""
    need = model.additional_need(before, after)
    if fact.reason in OVERTAKINGS and not is_chosen:
        yield "is admitted ahead of the waitlist, without the organizer's choice or ahead of a draw"
    if fact.kind is FactKind.REGISTRATION_TRANSFERRED and before is not None:
        # A transfer has two facts. Remember what the giver releases, to check the recipient's fact next.
        model.transferred = {
            pool: seats - model.need(after).get(pool, 0) for pool, seats in model.need(before).items()
        }
        return
    drawn_arrival = after.arrival if fact.reason == DRAWN else None
    if fact.kind is FactKind.REGISTRATION_WAITLISTED:
        wanted = model.need(after)
        if (
            model.fits(wanted)
            and not model.is_reserved_for_draw(wanted)
            and (is_chosen or _waiter_with_priority(model, wanted, drawn_arrival) is None)
        ):
            yield f"must wait for {wanted}, although that is free"
    if not need:
        return
    if fact.kind is FactKind.REGISTRATION_RECEIVED:  # a transfer is allowed even in an overbooked event
        if any(seats > model.transferred.get(pool, 0) for pool, seats in need.items()):
            yield f"receives {need}, and the giver gave {model.transferred}"
        return
    if not model.fits(need):
        yield f"gets {need}; taken {model.taken} of {model.capacity}"
    if model.is_reserved_for_draw(need) and fact.reason != DRAWN:
        yield f"gets {need} outside the draw, after it has closed"
    # A registration is listed if it is on the entry list of the draw.
    if is_chosen or (model.is_reserved_for_draw(need) and after.is_listed()):
        return  # the organizer or the draw sets the order, and not the waitlist
    if fact.kind not in _PROMOTION_FACTS:
        overtaken = _waiter_with_priority(model, need, drawn_arrival)
        if overtaken is not None:
            yield f"a newcomer gets seats, while {overtaken} waits for them"
        return
    yield from _check_promotion(model, fact, after, need)


def _check_promotion(model: _EventModel, fact: Fact, after: Registration, need: _Need) -> Iterator[str]:
    """Check that the waitlist is running, and that it is the turn of this party or add-on."""
    if not model.promotes:
        yield f"is promoted in an event that is {model.event.status}"
    addon = next((ticket.addon for ticket in after.items if ticket.number == fact.ticket_number), UNSET)
    arrival = after.arrival if addon is UNSET else addon.arrival
    if addon is UNSET:
        need = model.need_of(after.tickets())  # a party waits without its add-ons
    for other in model.waiting.values():
        if other.need == need and other.arrival < arrival:
            yield f"is promoted before {other.registration}, which came earlier and needs the same"
            return


def _waiter_with_priority(model: _EventModel, need: _Need, drawn_arrival: int | None) -> str | None:
    """Return a waiting registration that has priority over a newcomer for these seats, if any.

    An entry drawn with the arrival number `drawn_arrival` yields only to earlier parties that fit.
    """
    strict = _is_strict(model)
    for other in model.waiting.values():
        if drawn_arrival is not None:
            if other.arrival < drawn_arrival and _overlap(other.need, need) and model.fits(other.need):
                return other.registration
        elif _overlap(other.need, need):
            blocks_shared_pool = strict and _shares_insufficient_pool(model, other.need, need)
            if blocks_shared_pool or _can_be_promoted(model, other):
                return other.registration
    return None


def _apply(
    model: _EventModel, fact: Fact, before: Registration | None, after: Registration, where: str
) -> Iterator[str]:
    """Apply a registration's change to the model. Report shared ticket numbers and oversold pools."""
    if before is not None and before.status in SEATED:
        for pool, seats in model.need(before).items():
            model.taken[pool] -= seats
    need = model.need(after)
    if after.status in SEATED:
        for pool, seats in need.items():
            model.taken[pool] += seats
    model.registrations[after.id] = after
    model.waiting.pop(after.id, None)
    if after.status is _WAITLISTED:
        model.waiting[after.id] = _Waiter(after.id, after.arrival, need)
    for ticket in after.items:
        if ticket.addon is not UNSET:
            model.waiting.pop(ticket.number, None)
            if after.status in SEATED and ticket.active and ticket.addon.status is AddOnStatus.WAITING:
                addon_need = model.need_of([ticket])
                model.waiting[ticket.number] = _Waiter(
                    after.id, ticket.addon.arrival, addon_need, is_party=False
                )
        owner = model.ticket_owners.setdefault(ticket.number, after.id)
        if owner != after.id:
            yield f"{where}: seat {ticket.number} of {after.event} belongs to {owner} and to {after.id}"
    if fact.kind is FactKind.REGISTRATION_TRANSFERRED:
        return  # the ceilings stay, because the recipient takes over the freed seats
    for pool in model.capacity:
        taken = model.taken[pool]
        model.ceiling[pool] = max(model.capacity[pool], min(model.ceiling.get(pool, 0), taken))
        if taken > model.ceiling[pool]:
            yield f"{where}: pool {pool} of {after.event}: {taken} taken, {model.ceiling[pool]} allowed"
            model.ceiling[pool] = taken  # report only once


def _uses_capacity(ticket: Ticket) -> bool:
    """Return whether a ticket uses capacity while its registration is held or confirmed."""
    return ticket.active and (ticket.addon is UNSET or ticket.addon.status in _SEATED_ADDON_STATUSES)


def _is_strict(model: _EventModel) -> bool:
    waitlist = model.event.spec.waitlist
    return waitlist is not None and waitlist.mode is WaitlistMode.STRICT


def _can_be_promoted(model: _EventModel, waiter: _Waiter) -> bool:
    return model.fits(waiter.need) and not _is_blocked_by_earlier_party(model, waiter)


def _is_blocked_by_earlier_party(model: _EventModel, waiter: _Waiter) -> bool:
    """Return whether, on a strict waitlist, an earlier party has a claim to one of the waiter's pools.

    A party claims only the pools that have too few seats for it.
    """
    return _is_strict(model) and any(
        other.arrival < waiter.arrival and _shares_insufficient_pool(model, other.need, waiter.need)
        for other in model.waiting.values()
    )


def _shares_insufficient_pool(model: _EventModel, earlier_need: _Need, need: _Need) -> bool:
    """Return whether a pool in both needs has too few free seats for `earlier_need`."""
    return any(
        model.capacity.get(pool, 0) - model.taken[pool] < earlier_need[pool]
        for pool in need
        if pool in earlier_need
    )


def _overlap(need: _Need, other: _Need) -> bool:
    """Return whether both need seats of the same pool."""
    return not need.keys().isdisjoint(other)
