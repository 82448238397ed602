"""Decides who gets free seats, who must wait, and who is promoted, under the frozen rules versions 1 to 10.

A party is the tickets of one registration, and its `need` is the number of seats that it wants from each
pool. The waitlist has one line for each distinct need, whose head is the pair (arrival number, waitlist key)
of its first party.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from msgspec import UNSET

from veltrix.domain.events.event import EventStatus, WaitlistMode
from veltrix.domain.facts import Fact, FactKind, Skipped
from veltrix.domain.orders.registration import (
    AddOn,
    AddOnStatus,
    PaymentMethod,
    Registration,
    RegistrationStatus,
    Ticket,
)
from veltrix.domain.rules.legacy import limits, methods
from veltrix.domain.state import EventState
from veltrix.domain.values import replace
from veltrix.domain.waitlist import PoolDemand, split_key

HOLDS_END_WITH_EVENT: Final = 3
"""From this rules version on, holds end with their event at the latest, and nobody is promoted after its
end."""

TICKETING: Final = 4
"""From this rules version on, people wait only for the pools that are short, and there are add-ons, payments
and codes for single ticket types.
"""


def fits(event: EventState, need: PoolDemand) -> bool:
    """Whether there are enough free seats for the whole party."""
    pools = event.pools
    for pool, count in need:
        counts = pools[pool]
        if counts.capacity - counts.taken < count:  # also if the capacity was lowered below the taken seats
            return False
    return True


def could_ever_fit(event: EventState, need: PoolDemand) -> bool:
    """Whether the party would fit into the empty event."""
    return all(event.pools[pool].capacity >= count for pool, count in need)


def must_queue(event: EventState, need: PoolDemand) -> bool:
    """Whether a newcomer with this need must go behind the waitlist, by the event's waitlist mode."""
    waitlist = event.event.spec.waitlist
    if not event.waiting.parties:
        return False
    if waitlist is not None and waitlist.mode is WaitlistMode.STRICT:
        return event.waiting.waits_for(need)
    return any_waiting_fits(event)


def must_queue_where_short(
    event: EventState, need: PoolDemand, free: Mapping[str, int] | None = None
) -> bool:
    """Whether a newcomer must queue behind a party that waits for one of the same pools.

    With a strict waitlist, it must if a shared pool has too few seats for that party. With any waitlist, it
    must if that party is due for promotion, which happens when one decision cannot promote all. `free`
    overrides the event's free seats by pool.
    """
    if not event.waiting.parties or not event.waiting.waits_for(need):
        return False
    if free is None:
        free = event.free_seats()
    waitlist = event.event.spec.waitlist
    strict = waitlist is not None and waitlist.mode is WaitlistMode.STRICT
    pools = {pool for pool, _ in need}
    heads = {other: line[0] for other, line in event.waiting.lines()}
    competing = [other for other in heads if any(pool in pools for pool, _ in other)]
    if strict and any(_lacks_seats(other, pools, free) for other in competing):
        return True
    # A party is due for promotion if it fits and, on a strict waitlist, nobody is ahead of it.
    # `heads[other][0]` is the party's arrival number.
    return any(
        has_room(free, other) and not (strict and _parties_ahead(heads, other, heads[other][0], free))
        for other in competing
    )


def has_room(free: Mapping[str, int], need: PoolDemand) -> bool:
    """Whether so many free seats are enough for the whole party."""
    return all(free[pool] >= count for pool, count in need)


def _lacks_seats(need: PoolDemand, pools: set[str], free: Mapping[str, int]) -> bool:
    """Whether one of these pools has too few seats for this need."""
    return any(free[pool] < count for pool, count in need if pool in pools)


def any_waiting_fits(event: EventState) -> bool:
    """Whether any party on the waitlist fits now."""
    return any(fits(event, need) for need, _ in event.waiting.lines())


def may_promote(event: EventState, log_time_ms: int, rules_version: int) -> bool:
    """Whether the event's status lets the waitlist get free seats."""
    status, waitlist = event.event.status, event.event.spec.waitlist
    if rules_version >= HOLDS_END_WITH_EVENT and log_time_ms >= event.event.spec.planned_end_ms():
        return False  # its last holds end with it, but nobody needs those seats any more
    if status is EventStatus.OPEN:
        return True
    return status is EventStatus.CLOSED and waitlist is not None and waitlist.promote_after_close


def hold_end_ms(event: EventState, until_ms: int, rules_version: int) -> int:
    """When a hold until `until_ms` really ends: with the event at the latest."""
    if rules_version < HOLDS_END_WITH_EVENT:
        return until_ms
    return min(until_ms, event.event.spec.planned_end_ms())


def seated(
    event: EventState, registration: Registration, log_time_ms: int, rules_version: int
) -> Registration:
    """The registration with its seats: held if the event uses holds, otherwise confirmed."""
    after = registration.following(log_time_ms)
    after.status = RegistrationStatus.CONFIRMED
    ttl_s = hold_s(event, after, promoted=True)
    if ttl_s is None:
        after.hold_deadline_ms = None
    else:
        after.status = RegistrationStatus.HELD
        after.hold_number += 1
        after.hold_deadline_ms = hold_end_ms(event, log_time_ms + ttl_s * 1000, rules_version)
    return after


def hold_s(
    event: EventState, registration: Registration, more_minor: int = 0, *, promoted: bool = False
) -> int | None:
    """Return how long the seats are held if they cost `more_minor` more than now; None to confirm at once.

    Events with payment terms hold orders until their bank transfer or online payment arrives. People who are
    `promoted` from the waitlist get more time to pay online, because they are not at the checkout.
    """
    spec = event.event.spec
    if spec.payment is None:
        return None if spec.holds is None else spec.holds.ttl_s
    payment, terms = registration.payment, spec.payment
    if payment is UNSET or payment.method is PaymentMethod.AT_DOOR:
        return None
    if payment.method is PaymentMethod.TRANSFER and terms.transfer is not None:
        ttl_s = terms.transfer.days * limits.PAYMENT_DAY_S
    elif payment.method is PaymentMethod.ONLINE and terms.online is not None:
        ttl_s = limits.PAYMENT_MINUTE_S * (
            terms.online.waitlist_minutes if promoted else terms.online.minutes
        )
    else:
        return None
    is_paid = methods.total_minor(registration) + more_minor <= payment.paid_minor
    return None if is_paid else ttl_s


def addon_with_place(
    event: EventState,
    registration: Registration,
    ticket: Ticket,
    more_minor: int,
    now_ms: int,
    rules_version: int,
    *,
    promoted: bool = False,
) -> Ticket:
    """An add-on with its place, for which the registration owes `more_minor` more than now. It is held until
    that is paid, where the event says so."""
    assert ticket.addon is not UNSET, "tickets get their seats together"
    addon = AddOn(ticket.addon.ticket, ticket.addon.arrival, AddOnStatus.GIVEN)
    if event.event.spec.payment is not None and more_minor > 0:
        ttl_s = hold_s(event, registration, more_minor, promoted=promoted)
        if ttl_s is not None:
            until_ms = hold_end_ms(event, now_ms + ttl_s * 1000, rules_version)
            addon = replace(addon, status=AddOnStatus.HELD, until_ms=until_ms)
    return replace(ticket, addon=addon)


def _with_addon(
    event: EventState, registration: Registration, number: int, log_time_ms: int, rules_version: int
) -> Registration:
    """The registration with the place of an add-on that waited."""
    after = registration.following(log_time_ms)
    after.set_tickets(
        tuple(
            addon_with_place(
                event, registration, ticket, ticket.price_minor, log_time_ms, rules_version, promoted=True
            )
            if ticket.number == number
            else ticket
            for ticket in registration.items
        )
    )
    return after


def promotions(
    event: EventState, log_time_ms: int, most: int, rules_version: int, *, offering: bool
) -> list[Fact]:
    """Give seats to up to `most` parties and add-ons on the waitlist, in order of arrival. A party gets all
    its seats or none. There may be more to give once these facts are applied.

    Offering: seats became free, and are offered to everyone. Otherwise, in a strict event, a party gets seats
    only if no earlier party waits for the same pools (since `TICKETING`: because they are short): a newcomer
    must not gain by queuing what was not available at once. A skipped party is named in the fact of the
    promotion that takes seats of a pool it waits for, together with the pool that has too few.
    """
    if not event.waiting.parties or not may_promote(event, log_time_ms, rules_version):
        return []
    fitting = [need for need, _ in event.waiting.lines() if fits(event, need)]
    if not fitting:
        return []
    waitlist = event.event.spec.waitlist
    keeps_strict_order = not offering and waitlist is not None and waitlist.mode is WaitlistMode.STRICT
    free = event.free_seats()
    lines = {need: iter(line) for need, line in event.waiting.lines()}
    heads = {need: next(line) for need, line in lines.items()}
    # Since `TICKETING`, an earlier party is ahead only if a shared pool has too few seats for it.
    free_if_checked = free if rules_version >= TICKETING else None
    facts: list[Fact] = []
    updated: dict[str, Registration] = {}
    while len(facts) < most:
        fitting = [need for need in fitting if need in heads and has_room(free, need)]
        candidates = [
            (heads[need], need)
            for need in fitting
            if not (keeps_strict_order and _parties_ahead(heads, need, heads[need][0], free_if_checked))
        ]
        if not candidates:
            break
        (arrival, waitlist_key), need = min(candidates)
        skipped = _skipped(_parties_ahead(heads, need, arrival, free_if_checked), free)
        for pool, count in need:
            free[pool] -= count
        next_head = next(lines[need], None)
        if next_head is None:
            del heads[need]
        else:
            heads[need] = next_head
        registration_id, addon = split_key(waitlist_key)
        waiting = updated.get(registration_id) or event.registrations[registration_id]
        assert waiting is not None, "every waiting registration is loaded"
        kind = FactKind.REGISTRATION_PROMOTED
        if addon is None:
            after = seated(event, waiting, log_time_ms, rules_version)
        else:
            kind = FactKind.ADDON_PROMOTED
            after = updated[registration_id] = _with_addon(event, waiting, addon, log_time_ms, rules_version)
        facts.append(
            Fact(kind, event.event.id, event.event.organizer, after, ticket_number=addon, skipped=skipped)
        )
        if addon is None and after.waits():
            break  # its add-ons join the line first, at their places
    return facts


def _parties_ahead(
    heads: dict[PoolDemand, tuple[int, str]], need: PoolDemand, arrival: int, free: Mapping[str, int] | None
) -> list[tuple[int, str, PoolDemand]]:
    """Return the heads of the lines that arrived earlier and wait for one of the same pools.

    If `free` has the free seats by pool, a line counts only if a shared pool has too few seats for it.
    """
    pools = {pool for pool, _ in need}
    earlier = []
    for other_need, (other_arrival, waitlist_key) in heads.items():
        if other_arrival >= arrival:
            continue
        if free is None:
            competes = any(pool in pools for pool, _ in other_need)
        else:
            competes = _lacks_seats(other_need, pools, free)
        if competes:
            earlier.append((other_arrival, waitlist_key, other_need))
    return earlier


def _skipped(ahead: list[tuple[int, str, PoolDemand]], free: dict[str, int]) -> tuple[Skipped, ...]:
    skipped: list[Skipped] = []
    for _, waitlist_key, need in sorted(ahead)[: limits.SKIPPED_SHOWN]:
        pool, count = next((pool, count) for pool, count in need if free[pool] < count)
        skipped.append(Skipped(split_key(waitlist_key)[0], pool, count, free[pool]))
    return tuple(skipped)
