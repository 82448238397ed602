"""Computes what a selection of tickets costs, for the business rules, the pages and the API.

Ticket types can form a chain of price steps: "regular" is sold `after` "early". Both take their seats from
the hall's capacity pool, and "early" also has a small pool of its own. If Ada selects three tickets while one
early seat is left, `quote` offers her early, regular, regular, and `price_lines` applies her discounts. She
then orders exactly these types, so she is never moved to a higher price unasked.

A group ticket that `admits` four people appears as four consecutive tickets, of which the first carries the
price.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from itertools import pairwise
from typing import NamedTuple

from veltrix.domain.codes import find_code, locked_ticket_types
from veltrix.domain.commands import Register
from veltrix.domain.events.event import AccessCode, EventSpec, TicketType
from veltrix.domain.events.terms import QuantityDiscount
from veltrix.domain.events.times import is_reached
from veltrix.domain.money.refunds import part_minor, refund_minor
from veltrix.domain.orders.groups import group_start_indexes
from veltrix.domain.orders.payment import GroupPrice
from veltrix.domain.values import replace


class AppliedCode(NamedTuple):
    """An access code and its number of remaining uses (`left`), which is None if unlimited."""

    code: AccessCode
    left: int | None


class TicketChoice(NamedTuple):
    """One ticket of a selection. `chosen_minor` counts only if its type lets buyers choose the price."""

    ticket_type: str
    addons: tuple[str, ...] = ()
    chosen_minor: int | None = None


class QuoteLine(NamedTuple):
    """The price of one ticket or add-on in a quote."""

    ticket: int
    """The ticket's index in the selection."""
    ticket_type: TicketType
    full_minor: int
    """The price before discounts."""
    price_minor: int
    uses_code: bool
    waits: bool = False
    """Whether this is a waitlisted add-on, which costs nothing until it gets a seat."""
    group_price: GroupPrice | None = None
    """The ticket's prices with and without the quantity discount, if the ticket counts towards one."""
    is_included: bool = False
    """Whether this is an additional person on a group ticket, whose first line carries the price."""

    @property
    def has_quantity_discount(self) -> bool:
        return self.group_price is not None and self.price_minor < self.group_price.single_minor


class Quote(NamedTuple):
    """The lines of a selection: each ticket, followed by its add-ons."""

    lines: list[QuoteLine]

    @property
    def total_minor(self) -> int:
        return sum(line.price_minor for line in self.lines if not line.waits)


def quote(
    spec: EventSpec,
    tickets: Sequence[TicketChoice],
    now_ms: int,
    free: Mapping[str, int],
    applied: AppliedCode | None = None,
) -> Quote:
    """Return what a buyer gets and pays now, given the `free` seats of each pool.

    Tickets move to the next price step if theirs is sold out. Unknown ticket types, and full add-ons without
    a waitlist, are omitted.
    """
    code = None if applied is None else applied.code
    type_keys = ticket_types_across_steps(
        spec, [ticket.ticket_type for ticket in tickets], now_ms, free, code
    )
    remaining = Counter(free)
    granted = []
    waitlisted_addons = set()
    for ticket_type in _known_types(spec, type_keys):
        remaining.subtract(ticket_type.pools)
    for index, (ticket, key) in enumerate(zip(tickets, type_keys, strict=True)):
        addons = []
        for addon in _known_types(spec, ticket.addons):
            if all(remaining[pool] > 0 for pool in addon.pools):
                remaining.subtract(addon.pools)
            elif spec.waitlist is None:
                continue
            else:
                waitlisted_addons.add((index, addon.key))
            addons.append(addon.key)
        granted.append(TicketChoice(key, tuple(addons), ticket.chosen_minor))
    lines = price_lines(spec, granted, applied, now_ms)
    return Quote(
        [line._replace(waits=(line.ticket, line.ticket_type.key) in waitlisted_addons) for line in lines]
    )


def _known_types(spec: EventSpec, keys: Iterable[str]) -> Iterable[TicketType]:
    """Return the ticket types with these keys, skipping unknown keys."""
    return filter(None, map(spec.ticket_type, keys))


def price_lines(
    spec: EventSpec, tickets: Sequence[TicketChoice], applied: AppliedCode | None, now_ms: int
) -> list[QuoteLine]:
    """Price exactly these ticket types.

    A ticket with its add-ons is one use of the access code. Each ticket gets the better of the code's
    discount and a quantity discount.
    """
    indexes_with_code = () if applied is None else _covered_tickets(spec, tickets, applied)
    lines = []
    group_starts = group_start_indexes(spec, (ticket.ticket_type for ticket in tickets))
    for index, ticket in enumerate(tickets):
        code = applied.code if applied is not None and group_starts[index] in indexes_with_code else None
        for key in (ticket.ticket_type, *ticket.addons):
            ticket_type = spec.ticket_type(key)
            if ticket_type and key == ticket.ticket_type and group_starts[index] != index:
                lines.append(
                    QuoteLine(
                        index, ticket_type, full_minor=0, price_minor=0, uses_code=False, is_included=True
                    )
                )
            elif ticket_type:
                ticket_type = prorated(spec, ticket_type, now_ms)
                full_minor = price_with(None, ticket_type, ticket.chosen_minor)
                price_minor = price_with(code, ticket_type, ticket.chosen_minor)
                uses_code = code is not None and (key == ticket.ticket_type or code.applies_to((key,)))
                lines.append(QuoteLine(index, ticket_type, full_minor, price_minor, uses_code))
    if spec.quantity_discounts:
        quantity_candidates = {
            index: (
                line.ticket_type.key,
                GroupPrice(line.full_minor, single_minor=line.price_minor, charged_minor=line.price_minor),
            )
            for index, line in enumerate(lines)
            if counts_for_quantity(line.ticket_type) and not line.is_included
        }
        for index, price in group_prices(spec, spec.quantity_discounts, quantity_candidates).items():
            lines[index] = lines[index]._replace(price_minor=price.charged_minor, group_price=price)
    return lines


def counts_for_quantity(ticket_type: TicketType) -> bool:
    """Whether the ticket type counts towards quantity discounts.

    Add-ons, donations, free tickets and prices that buyers choose do not.
    """
    return _is_fixed_price_ticket(ticket_type) and ticket_type.price_minor > 0


def _is_fixed_price_ticket(ticket_type: TicketType) -> bool:
    return ticket_type.is_for_people and ticket_type.minimum_minor is None


def group_prices(
    spec: EventSpec, discounts: Iterable[QuantityDiscount], tickets: Mapping[int, tuple[str, GroupPrice]]
) -> dict[int, GroupPrice]:
    """Apply quantity discounts to tickets given as (type key, price).

    The most expensive tickets count first, and discounts are never combined.
    """
    percents = dict.fromkeys(tickets, 0)
    ranked = sorted(tickets, key=lambda ticket_id: -tickets[ticket_id][1].full_minor)
    for discount in discounts:
        eligible = [ticket_id for ticket_id in ranked if discount.covers(tickets[ticket_id][0])]
        # The discount applies from the ticket that reaches the minimum, or with `all_tickets` to all of them.
        from_minimum = eligible[discount.min_tickets - 1 :]
        discounted = eligible if from_minimum and discount.all_tickets else from_minimum
        for ticket_id in discounted:
            percents[ticket_id] = max(percents[ticket_id], discount.percent)
    prices = {}
    for ticket_id, (type_key, price) in tickets.items():
        currency = (spec.ticket_type(type_key) or spec.ticket_types[0]).currency
        reduced_minor = price.full_minor - refund_minor(price.full_minor, percents[ticket_id], currency)
        prices[ticket_id] = replace(price, charged_minor=min(price.single_minor, reduced_minor))
    return prices


def marginal_prices(
    spec: EventSpec, type_keys: Sequence[str], applied: AppliedCode | None, now_ms: int
) -> list[int]:
    """Return what each successive ticket of these types adds to the total."""
    choices = [TicketChoice(key) for key in type_keys]
    if not spec.quantity_discounts:
        return [line.price_minor for line in price_lines(spec, choices, applied, now_ms)]
    quotes = (
        Quote(price_lines(spec, choices[:count], applied, now_ms)) for count in range(len(type_keys) + 1)
    )
    return [current.total_minor - previous.total_minor for previous, current in pairwise(quotes)]


def prorated(spec: EventSpec, ticket_type: TicketType, bought_ms: int) -> TicketType:
    """Return the ticket type priced for a late joiner, without the days over or refunded by `bought_ms`.

    After two of eight evenings, €80 become €60. A day cancelled without a refund has no share in the price.
    """
    if not (spec.prorated and _is_fixed_price_ticket(ticket_type)):
        return ticket_type
    priced_days = [
        day
        for day in spec.days
        if (day.refund or not day.cancelled) and spec.day_admits(day.key, (ticket_type.key,))
    ]
    # When each day stops being charged. A purchase at exactly `before_ms` still gets the refund, hence + 1.
    ends_ms = [
        min(day.planned_end_ms(spec.time_zone), day.refund.before_ms + 1) if day.refund else spec.ends_ms(day)
        for day in priced_days
    ]
    missed_days = sum(is_reached(end_ms, spec.schedule_time_ms(bought_ms)) for end_ms in ends_ms)
    if missed_days == len(ends_ms):
        return ticket_type
    missed_minor = part_minor(ticket_type.price_minor, missed_days, len(ends_ms), ticket_type.currency)
    return replace(ticket_type, price_minor=ticket_type.price_minor - missed_minor)


def code_uses(spec: EventSpec, tickets: Sequence[TicketChoice]) -> dict[int, set[str]]:
    """Return the type keys that share each use of an access code, by the index of its first ticket."""
    uses: dict[int, set[str]] = {}
    for group_start, ticket in zip(
        group_start_indexes(spec, (ticket.ticket_type for ticket in tickets)), tickets, strict=True
    ):
        uses.setdefault(group_start, set()).update((ticket.ticket_type, *ticket.addons))
    return uses


def _covered_tickets(
    spec: EventSpec, tickets: Sequence[TicketChoice], applied: AppliedCode
) -> Collection[int]:
    """Return the indexes of the tickets that the code's remaining uses cover.

    If too few uses remain, tickets that cannot be bought without the code come first.
    """
    uses = code_uses(spec, tickets)
    covered = [
        index
        for index, type_keys in uses.items()
        if (ticket_type := spec.ticket_type(tickets[index].ticket_type))
        and is_code_used_for(applied, ticket_type, type_keys)
    ]
    if applied.left is None or applied.left >= len(covered):
        return covered
    locked = locked_ticket_types(spec)
    locked_first = sorted(covered, key=lambda index: locked.isdisjoint(uses[index]))
    return locked_first[: max(0, applied.left)]


def is_code_used_for(applied: AppliedCode, ticket_type: TicketType, addons: Iterable[str] = ()) -> bool:
    """Whether a ticket of this type, with these add-ons, counts as a use of the code."""
    code = applied.code
    if _discount_excludes(code, ticket_type):
        return code.locks and not ticket_type.is_donation
    return any(code.applies_to((key,)) for key in (ticket_type.key, *addons))


def _discount_excludes(code: AccessCode, ticket_type: TicketType) -> bool:
    """Whether a code for all ticket types gives no discount on this one, which is a donation or a group."""
    skips_group = ticket_type.admits > 1 and code.discount is not None and code.discount.skips_groups
    return not code.ticket_types and (ticket_type.is_donation or skips_group)


def price_with(code: AccessCode | None, ticket_type: TicketType, chosen_minor: int | None = None) -> int:
    """Return the list price or chosen price of one ticket, discounted if the code applies to its type."""
    full_minor = (
        ticket_type.price_minor if chosen_minor is None or ticket_type.minimum_minor is None else chosen_minor
    )
    if code is None or code.discount is None or not code.applies_to((ticket_type.key,)):
        return full_minor
    return full_minor if _discount_excludes(code, ticket_type) else code.discount.applied(full_minor)


def sells_at(ticket_type: TicketType, price_minor: int) -> bool:
    """Whether this is the ticket type's price, or one that buyers may choose."""
    if ticket_type.minimum_minor is None:
        return price_minor == ticket_type.price_minor
    return price_minor >= ticket_type.minimum_minor


def choices_of(body: Register) -> list[TicketChoice]:
    prices = body.prices or ()
    return [
        TicketChoice(
            key,
            tuple(addon.ticket_type for addon in body.addons or () if addon.ticket_number == index),
            prices[index] if index < len(prices) else None,
        )
        for index, key in enumerate(body.ticket_types)
    ]


def ordered_prices_minor(spec: EventSpec, body: Register, now_ms: int) -> list[int]:
    """The price of each ticket and add-on that is ordered, if its code has enough uses left."""
    code = None if body.access_code is None else find_code(spec, body.access_code)
    applied = None if code is None else AppliedCode(code, left=None)
    return [line.price_minor for line in price_lines(spec, choices_of(body), applied, now_ms)]


def ticket_types_across_steps(
    spec: EventSpec,
    tickets: Sequence[str],
    now_ms: int,
    free: Mapping[str, int],
    code: AccessCode | None = None,
) -> list[str]:
    """Return the type of each ticket: the requested one until it is sold out, then its later steps.

    With one early ticket left, three times `early` gives `early, regular, regular`.
    """
    return _first_steps_with_room(spec, tickets, free, lambda key: steps_on_sale(spec, key, now_ms, code))


def steps_with_room(spec: EventSpec, tickets: Sequence[str], free: Mapping[str, int]) -> tuple[str, ...]:
    """Return a price step with a `free` seat, on sale or not, for each ticket that is already paid by a pass
    or at another occurrence.

    If no step has room, the ticket keeps its type.
    """
    return tuple(
        _first_steps_with_room(
            spec, tickets, free, lambda key: [(step, step.pools) for step in all_steps(spec, key)]
        )
    )


def _first_steps_with_room(
    spec: EventSpec,
    tickets: Sequence[str],
    free: Mapping[str, int],
    steps_of: Callable[[str], Iterable[tuple[TicketType, Sequence[str]]]],
) -> list[str]:
    """Return the first price step with room for each ticket, never splitting a group.

    `steps_of` lists a ticket type's steps, each with the pools that limit it.
    """
    remaining = Counter(free)
    group_starts = group_start_indexes(spec, tickets)
    chosen = list(tickets)
    for group_start in dict.fromkeys(group_starts):
        for step, limiting_pools in steps_of(tickets[group_start]):
            if all(remaining[pool] >= step.admits for pool in limiting_pools):
                # Repeating the tuple of pool keys takes one seat per person from each pool.
                remaining.subtract(step.pools * step.admits)
                chosen[group_start] = step.key
                break
    return [chosen[group_start] for group_start in group_starts]


def all_steps(spec: EventSpec, key: str) -> list[TicketType]:
    """Return a ticket type, its later price steps, and then its earlier ones.

    Restricted steps are included only if the ticket type is itself restricted; a dummy access code then
    unlocks them.
    """
    ticket_type = spec.ticket_type(key)
    is_restricted = ticket_type and (ticket_type.hidden or key in locked_ticket_types(spec))
    code = AccessCode(hash="") if is_restricted else None
    later = price_steps(spec, key, code)
    return later + [
        step for step in price_steps(spec, first_step(spec, key, code), code) if step not in later
    ]


def is_past_step(spec: EventSpec, ticket_type: TicketType, now_ms: int, free: Mapping[str, int]) -> bool:
    """Whether a later price has replaced this one, even if public sale has ended for both."""
    steps = price_steps(spec, ticket_type.key)
    if len(steps) == 1:
        return False
    closes_ms = None if ticket_type.window is None else ticket_type.window.closes_ms
    is_sold_out = any(
        free.get(pool, 0) < ticket_type.admits for pool in ticket_type.pools if pool not in steps[1].pools
    )
    return is_sold_out or (closes_ms is not None and closes_ms <= now_ms)


def steps_on_sale(
    spec: EventSpec, key: str, now_ms: int, code: AccessCode | None = None
) -> list[tuple[TicketType, list[str]]]:
    """Return the price steps from `key` on that are on sale now, each with the pools that limit it.

    A pool shared with the next step is omitted: if it is full, the higher price has no seat either. The last
    step is paired with itself, so it has no such pools and takes all remaining tickets.
    """
    steps = [
        step for step in price_steps(spec, key, code) if step.window is None or step.window.contains(now_ms)
    ]
    return [
        (step, [pool for pool in step.pools if pool not in following.pools])
        for step, following in zip(steps, (*steps[1:], *steps[-1:]), strict=True)
    ]


def price_steps(spec: EventSpec, key: str, code: AccessCode | None = None) -> list[TicketType]:
    """Return a ticket type and its later price steps.

    If several types follow a step, the first one available to the buyer is used.
    """
    steps: list[TicketType] = []
    step = spec.ticket_type(key)
    while step is not None and step not in steps:
        steps.append(step)
        followers = (other for other in spec.ticket_types if other.after == steps[-1].key)
        step = next((other for other in followers if _may_substitute(spec, steps[-1], other, code)), None)
    return steps


def first_step(spec: EventSpec, key: str, code: AccessCode | None = None) -> str:
    """Return the key of the earliest price step that leads to this ticket type."""
    seen = {key}
    while (step := spec.ticket_type(key)) is not None and step.after is not None and step.after not in seen:
        chain = price_steps(spec, step.after, code)
        leads_to_step = len(chain) > 1 and chain[1] == step
        if not leads_to_step or not _may_substitute(spec, step, chain[0], code):
            break
        key = step.after
        seen.add(key)
    return key


def _may_substitute(spec: EventSpec, step: TicketType, other: TicketType, code: AccessCode | None) -> bool:
    """Whether the buyer of `step` may get `other` instead."""
    if other.addon_to is not None or step.addon_to is not None or other.membership != step.membership:
        return False
    locked = locked_ticket_types(spec)
    if code is None:
        return not other.hidden and other.key not in locked
    # In `locked`, "" means that the whole event needs an access code.
    return code.unlocks((other.key,)) or not (other.hidden or {other.key, ""} & locked)
