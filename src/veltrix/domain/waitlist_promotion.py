"""Decides who gets free seats, who is promoted from the waitlist, and how long unpaid seats are held.

A party (the tickets of one registration) gets all its seats or none. Its `need` lists the seats that it takes
from each pool of capacity, such as `(("hall", 2), ("vip", 1))`.

Suppose that a party of two is waiting and the hall has one free seat, so the pool is "short" for that party.
With a strict waitlist, a single newcomer must queue behind the party. Otherwise the newcomer gets the seat.

Parties with the same need wait in one queue; `event.waiting.lines()` yields each need with its queue. If the
first party (the head) does not fit, nobody in its queue does, so only heads are compared. A head is a pair of
arrival number (lower is earlier) and key, which names a registration or one of its add-ons.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.events.event import Event, EventSpec, EventStatus, WaitlistMode
from veltrix.domain.events.times import is_reached, known_or
from veltrix.domain.facts import Fact, FactKind, Skipped
from veltrix.domain.money.repricing import apply_lowered_prices, with_lowered_price
from veltrix.domain.money.transfer_calendar import transfer_due_ms
from veltrix.domain.money.unpaid import is_provisional
from veltrix.domain.orders.registration import (
    AddOn,
    AddOnStatus,
    Arrangement,
    PaymentMethod,
    Registration,
    RegistrationStatus,
    Ticket,
)
from veltrix.domain.slots.cancelled_days import tickets_on_cancelled_days
from veltrix.domain.slots.timetable import find_slot
from veltrix.domain.state import EventState
from veltrix.domain.values import replace
from veltrix.domain.waitlist import PoolDemand, split_key

_Readmit = Callable[[Registration], object]
"""Updates a party just before its promotion: drops tickets whose time has passed, and reprices the rest."""


def wins_seats(event: EventState, need: PoolDemand, arrival: int) -> bool:
    """Return whether a draw entry gets its seats, whatever the waitlist mode.

    The seats must be free, and no earlier party that also fits may be waiting for one of the same pools.
    """
    pools = {pool for pool, _ in need}
    return fits(event, need) and not any(
        # `queue[0][0]` is the arrival number of the queue's head.
        queue[0][0] < arrival and fits(event, other_need) and any(pool in pools for pool, _ in other_need)
        for other_need, queue in event.waiting.lines()
    )


def fits(event: EventState, need: PoolDemand) -> bool:
    pools = event.pools
    for key, count in need:
        pool = pools[key]
        if pool.capacity - pool.taken < count:  # also if the capacity was lowered below the taken seats
            return False
        if key in event.exclusive_slots and pool.taken:
            return False
    return True


def could_ever_fit(event: EventState, need: PoolDemand) -> bool:
    """Whether the party would fit into the empty event."""
    for pool, count in need:  # noqa: SIM110 - `all` is slower, and this is a hot path once an event is full
        if event.pools[pool].capacity < count:
            return False
    return True


def has_room(free: Mapping[str, int], need: PoolDemand) -> bool:
    """Whether the free seats of each pool are enough for the whole party."""
    return all(free[pool] >= count for pool, count in need)


def take_seats(free: dict[str, int], need: PoolDemand) -> None:
    for pool, count in need:
        free[pool] -= count


def counted_pools(pools_of_each_type: Iterable[Collection[str]]) -> Iterator[str]:
    """Yield the pools whose capacities add up to the size of the event, without counting seats twice.

    For example, regular tickets use "hall", and early-bird tickets use "hall" and "early". Only "hall" is
    counted. The pool that covers the most remaining ticket types is picked first.
    """
    uncovered = [set(pools) for pools in pools_of_each_type]
    while any(uncovered):
        ((pool, _),) = Counter(pool for pools in uncovered for pool in sorted(pools)).most_common(1)
        yield pool
        uncovered = [pools for pools in uncovered if pool not in pools]


def must_queue(event: EventState, need: PoolDemand, free: Mapping[str, int] | None) -> bool:
    """Return whether a new party must queue instead of taking free seats.

    `free` replaces the event's current counts of free seats.
    """
    # Once a draw has closed, its pools are reserved for the winners.
    if (draw := event.event.draw) is not None and draw.reserves(need):
        return True
    if not event.waiting.parties or not event.waiting.waits_for(need):
        return False
    if free is None:
        free = event.free_seats()
    strict = _is_strict(event)
    pools = {pool for pool, _ in need}
    if event.has_slots and event.is_waitlist_checked and not is_waitlist_paused(event.event):
        # All possible promotions have been made. A party that fits and still waits wants a time slot that has
        # begun, so it has no priority.
        return strict and any(_is_short(other_need, pools, free) for other_need, _ in event.waiting.lines())
    heads = {other_need: queue[0] for other_need, queue in event.waiting.lines()}
    competing = [other_need for other_need in heads if any(pool in pools for pool, _ in other_need)]
    if strict and any(_is_short(other_need, pools, free) for other_need in competing):
        return True
    # A party that fits still waits if the waitlist is paused, or a command reached its limit of promotions.
    # That party comes first, unless a strict waitlist holds it back behind an earlier one.
    return any(
        has_room(free, other_need)
        and not (strict and _parties_ahead(heads, other_need, heads[other_need][0], free))
        for other_need in competing
    )


def _is_strict(event: EventState) -> bool:
    waitlist = event.event.spec.waitlist
    return waitlist is not None and waitlist.mode is WaitlistMode.STRICT


def _is_short(need: PoolDemand, pools: set[str], free: Mapping[str, int]) -> bool:
    """Whether one of these pools has too few seats for this need."""
    return any(free[pool] < count for pool, count in need if pool in pools)


def hold_end_ms(event: EventState, until_ms: int) -> int:
    """Return `until_ms`, capped at the end of the event."""
    return min(until_ms, event.event.spec.effective_end_ms())


def new_deadline_ms(event: EventState, registration: Registration, now_ms: int, until_ms: int) -> int:
    """Return the deadline of a new hold, capped at the event's end and at a bank transfer's due date."""
    if registration.payment is not UNSET and registration.payment.method is PaymentMethod.TRANSFER:
        until_ms = transfer_due_ms(event.event.spec, now_ms, until_ms)
    return hold_end_ms(event, until_ms)


def hold_s(
    event: EventState, registration: Registration, extra_minor: int = 0, *, promoted: bool = False
) -> int | None:
    """How long a registration's seats are held if they cost `extra_minor` more; None if they need no hold.

    Events with payment terms hold what is paid by bank transfer or online, until it is paid. People who are
    `promoted` from the waitlist get more time to pay online, because they are not at the checkout.
    """
    spec = event.event.spec
    if spec.payment is None and spec.holds is None:
        return None
    if not extra_minor and _is_arranged(registration):
        return None
    if spec.payment is None:
        return None if spec.holds is None else spec.holds.ttl_s
    payment = registration.payment
    terms = spec.payment
    if payment is UNSET:
        return None
    if payment.method is PaymentMethod.TRANSFER and terms.transfer is not None:
        ttl_s = terms.transfer.days * limits.PAYMENT_DAY_S
    elif payment.method is PaymentMethod.ONLINE and terms.online is not None:
        minutes = terms.online.waitlist_minutes if promoted else terms.online.minutes
        ttl_s = minutes * limits.PAYMENT_MINUTE_S
    else:
        return None
    is_paid = registration.total_minor() + extra_minor <= registration.spendable_minor()
    return None if is_paid else ttl_s


def first_hold_s(event: EventState, registration: Registration, *, promoted: bool = False) -> int | None:
    """Return the hold duration of a newly seated registration, or None if it needs no hold.

    A registration is provisional if its IP network already has too many unpaid tickets. It is then held only
    briefly, so that nobody can hoard seats.
    """
    ttl_s = hold_s(event, registration, promoted=promoted)
    if not is_provisional(registration) or registration.total_minor() <= registration.spendable_minor():
        return ttl_s
    brief_s = limits.PROVISIONAL_PROMOTED_HOLD_S if promoted else limits.PROVISIONAL_HOLD_S
    return min(ttl_s or brief_s, brief_s)


def _is_arranged(registration: Registration) -> bool:
    """Whether the registration has a payment arrangement, such as "pay later", which exempts it from holds.

    Only the first ticket is checked, so that tickets added later cannot make the registration expire.
    """
    return bool(registration.items) and registration.items[0].arranged is not UNSET


def seated_addon(
    event: EventState,
    registration: Registration,
    ticket: Ticket,
    extra_minor: int,
    now_ms: int,
    *,
    promoted: bool = False,
) -> Ticket:
    """Return the add-on as granted, or as held if its cost `extra_minor` must be paid first."""
    assert ticket.addon is not UNSET, "tickets get their seats together"
    addon = AddOn(ticket.addon.ticket, ticket.addon.arrival, AddOnStatus.GIVEN)
    if event.event.spec.payment is not None and extra_minor > 0 and not _is_paid_later(ticket):
        ttl_s = hold_s(event, registration, extra_minor, promoted=promoted)
        if ttl_s is not None:
            until_ms = new_deadline_ms(event, registration, now_ms, now_ms + ttl_s * 1000)
            addon = replace(addon, status=AddOnStatus.HELD, until_ms=until_ms)
    return replace(ticket, addon=addon)


def _is_paid_later(ticket: Ticket) -> bool:
    return ticket.arranged is not UNSET and ticket.arranged.kind is Arrangement.PAY_LATER


def promotions(event: EventState, now_ms: int, most: int, *, offering: bool, readmit: _Readmit) -> list[Fact]:
    """Return the facts that promote up to `most` parties and add-ons, in order of arrival.

    `offering` means that seats have just become free, so any party that fits may take them. Otherwise a
    strict waitlist promotes a party only if none of its pools is short for an earlier party, so that joining
    the waitlist is no way to jump the queue. `readmit` adjusts a party's tickets before it gets its seats,
    together with its add-ons. More promotions may be due once the caller has applied the facts.
    """
    if not (fitting := _fitting_needs(event, now_ms)):
        return []
    forbids_overtaking = not offering and _is_strict(event)
    event_id, organizer, free = event.event.id, event.event.organizer, event.free_seats()
    queues = {need: iter(queue) for need, queue in event.waiting.lines()}
    heads = {need: next(queue) for need, queue in queues.items()}
    facts: list[Fact] = []
    updated_by_id: dict[str, Registration] = {}  # a second add-on must build on the first one's result
    while len(facts) < most:
        fitting = [need for need in fitting if need in heads and has_room(free, need)]
        candidates = [
            (heads[need], need)
            for need in fitting
            if not (forbids_overtaking and _parties_ahead(heads, need, heads[need][0], free))
        ]
        if not candidates:
            break
        (arrival, chosen_key), need = min(candidates)
        registration_id, addon = split_key(chosen_key)  # the add-on's number, or None for a whole party
        waiting = updated_by_id.get(registration_id) or event.registrations[registration_id]
        assert waiting is not None, "every waiting registration is loaded"
        if tickets_on_cancelled_days(event.event.spec, waiting):
            fitting.remove(need)  # skip this queue until a background job cancels these tickets
            continue
        skipped = _describe_skipped(_parties_ahead(heads, need, arrival, free), free)
        take_seats(free, need)
        free.update((pool, 0) for pool, _ in need if pool in event.exclusive_slots)
        _advance_head(heads, need, queues[need])
        if addon is None:
            kind, promoted = FactKind.REGISTRATION_PROMOTED, waiting.following(now_ms)
            readmit(promoted)
            promoted.items = tuple(_with_available_addons(event, promoted, heads, free))
            give_seats(event, promoted, now_ms)
        else:
            kind = FactKind.ADDON_PROMOTED
            promoted = _with_promoted_addon(event, waiting, addon, now_ms)
            updated_by_id[registration_id] = promoted
        facts.append(Fact(kind, event_id, organizer, promoted, ticket_number=addon, skipped=skipped))
        if addon is None and promoted.waits():
            break  # its add-ons must join the waitlist first, in order of arrival
    return facts


def _advance_head(
    heads: dict[PoolDemand, tuple[int, str]], need: PoolDemand, queue: Iterator[tuple[int, str]]
) -> None:
    if (next_head := next(queue, None)) is None:
        del heads[need]
    else:
        heads[need] = next_head


def promote_chosen(event: EventState, party: Registration, now_ms: int) -> None:
    """Seat a waitlisted party in place, out of turn. Its add-ons keep their positions."""
    free = event.free_seats()
    take_seats(free, event.need_of(party.ticket_kinds()))
    heads = {need: queue[0] for need, queue in event.waiting.lines()}
    party.items = tuple(_with_available_addons(event, party, heads, free))
    give_seats(event, party, now_ms)


def _with_available_addons(
    event: EventState, party: Registration, heads: dict[PoolDemand, tuple[int, str]], free: dict[str, int]
) -> Iterator[Ticket]:
    """Yield a promoted party's tickets, and seat the add-ons ordered with them that nobody earlier waits for.

    A separate promotion would change the amount to pay and replace the invoice right after both were sent.
    """
    draw = event.event.draw
    for ticket in party.items:
        if ticket.active and ticket.addon and not ticket.has_place and ticket.addon.arrival == party.arrival:
            need = event.need_of((ticket.kind,))
            awaited_pools = {
                pool
                for other_need, (other_arrival, _) in heads.items()
                if other_arrival < party.arrival
                for pool, _ in other_need
            }
            if (
                has_room(free, need)
                and awaited_pools.isdisjoint(dict(need))
                and not (draw and draw.reserves(need))
            ):
                take_seats(free, need)
                yield replace(ticket, addon=replace(ticket.addon, status=AddOnStatus.GIVEN))
                continue
        yield ticket


def _fitting_needs(event: EventState, now_ms: int) -> list[PoolDemand]:
    """Return the needs of the waitlist's queues that can be given seats now."""
    if not event.waiting.parties or not _may_promote(event, now_ms):
        return []
    fitting = [need for need, _ in event.waiting.lines() if fits(event, need)]
    if (draw := event.event.draw) is not None:
        fitting = [need for need in fitting if not draw.reserves(need)]
    if event.has_slots:
        fitting = [need for need in fitting if not _has_begun(event.event.spec, need, now_ms)]
    return fitting


def _has_begun(spec: EventSpec, need: PoolDemand, now_ms: int) -> bool:
    """Whether the need includes a time slot that has begun. Each slot is a pool with the slot's key."""
    slots = (find_slot(spec, pool) for pool, _ in need)
    return any(is_reached(slot.starts_ms, now_ms) for slot in slots if slot)


def _may_promote(event: EventState, now_ms: int) -> bool:
    if event.event.spec.has_ended(now_ms):
        return False  # holds expire when the event ends, but the freed seats are useless
    return event.event.status in (EventStatus.OPEN, EventStatus.CLOSED) and not is_waitlist_paused(
        event.event
    )


def is_waitlist_paused(event: Event) -> bool:
    """Whether nobody is promoted because the sale is closed."""
    waitlist = event.spec.waitlist
    return event.status is EventStatus.CLOSED and not (waitlist and waitlist.promote_after_close)


def give_seats(event: EventState, after: Registration, now_ms: int, *, has_waited: bool = True) -> None:
    """Hold or confirm the registration `after` in place. Its tickets must fit.

    A booking buys several dates of a series at once, with one registration each. A new registration of a
    booking is held even if nothing is due, until all the dates have seats.
    """
    if has_waited:
        apply_lowered_prices(event.event, after)
        after.status = RegistrationStatus.CONFIRMED  # a new registration already has this status
    ttl_s = first_hold_s(event, after, promoted=has_waited)
    if ttl_s is None and after.booking is not UNSET and not has_waited:
        ttl_s = limits.BOOKING_HOLD_S
    if ttl_s is None:
        after.hold_deadline_ms = None
    else:
        after.status = RegistrationStatus.HELD
        after.hold_number += 1
        days = _days_to_pay(event, after) if has_waited else None
        until_ms = now_ms + ttl_s * 1000 if days is None else _pay_until_ms(event, now_ms, days)
        after.hold_deadline_ms = new_deadline_ms(event, after, now_ms, until_ms)


def _days_to_pay(event: EventState, registration: Registration) -> int | None:
    """Return the days that an approved applicant or a draw winner has to pay by any method, else None."""
    spec = event.event.spec
    if registration.approved:
        return spec.approval_days
    if registration.entry is UNSET or spec.draw is None or is_provisional(registration):
        return None
    return spec.draw.payment_days


def _pay_until_ms(event: EventState, now_ms: int, days: int) -> int:
    """Return the payment deadline, which is no later than the start of an upcoming event."""
    until_ms = now_ms + days * limits.PAYMENT_DAY_S * 1000
    starts_ms = known_or(event.event.spec.starts_ms(), until_ms)
    return min(until_ms, starts_ms) if now_ms < starts_ms else until_ms


def _with_promoted_addon(
    event: EventState, registration: Registration, number: int, now_ms: int
) -> Registration:
    addon = with_lowered_price(event.event, registration, registration.item(number))
    addon = seated_addon(event, registration, addon, addon.price_minor, now_ms, promoted=True)
    after = registration.following(now_ms)
    after.set_tickets(tuple(addon if item.number == number else item for item in registration.items))
    return after


def _parties_ahead(
    heads: dict[PoolDemand, tuple[int, str]], need: PoolDemand, arrival: int, free: Mapping[str, int]
) -> list[tuple[int, str, PoolDemand]]:
    """Return (arrival, key, need) of each earlier head that lacks seats in one of the pools of `need`."""
    pools = {pool for pool, _ in need}
    return [
        (*head, other_need)
        for other_need, head in heads.items()
        if head[0] < arrival and _is_short(other_need, pools, free)
    ]


def _describe_skipped(ahead: list[tuple[int, str, PoolDemand]], free: dict[str, int]) -> tuple[Skipped, ...]:
    """Record which earlier parties a promotion skipped, each with a pool that was short for it."""
    skipped: list[Skipped] = []
    for _, key, need in sorted(ahead)[: limits.SKIPPED_SHOWN]:
        pool, count = next((pool, count) for pool, count in need if free[pool] < count)
        skipped.append(Skipped(split_key(key)[0], pool, count, free[pool]))
    return tuple(skipped)
