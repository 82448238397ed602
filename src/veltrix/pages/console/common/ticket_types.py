"""Converts an event's ticket types, as the API has them, into those that the admin console shows.

An organizer sees one ticket type: "Standard, 200 tickets, the first 50 for 20 EUR, then 30 EUR". The API has
a ticket type for each of these two price steps, and expresses the quantities as pools (capacity limits):

- "early" costs 20 EUR and draws from a pool of 50 and a pool of 200.
- "standard" costs 30 EUR, has `after="early"`, and draws only from the same pool of 200.

Extras (add-ons, such as parking) are grouped in the same way.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from datetime import datetime
from operator import attrgetter
from typing import Final, NamedTuple

from veltrix.domain.seats.hall import DEFAULT_POOL, parse_hall
from veltrix.formats.formatting.venues import ONLINE_POOL, takes_online_seat
from veltrix.foundation.schemas.access_codes import AccessCodeOut, CodeBatchOut
from veltrix.foundation.schemas.events import EventOut, TicketTypeOut
from veltrix.pages.console.common.forms import slugify

_shared_by_steps: Final = attrgetter(
    "hidden", "needs_code", "needs_approval", "tax_percent", "summary", "opens_at", "price.currency", "days",
    "membership", "entry_hours",
)  # fmt: skip
"""Gets the attributes that must be equal in all price steps of one ticket type."""
Code = AccessCodeOut | CodeBatchOut


class SteppedTicketType(NamedTuple):
    """A ticket type or extra with its price steps."""

    steps: tuple[TicketTypeOut, ...]
    """The earlier price steps, in order of sale."""
    last: TicketTypeOut
    """The final or only price step, which identifies the ticket type."""
    pool: str
    """The key of the pool that limits only this ticket type, or empty."""

    @property
    def key(self) -> str:
        return self.last.key

    @property
    def ticket_types(self) -> tuple[TicketTypeOut, ...]:
        """All price steps, in order of sale."""
        return (*self.steps, self.last)

    @property
    def keys(self) -> list[str]:
        return [ticket_type.key for ticket_type in self.ticket_types]

    @property
    def is_extra(self) -> bool:
        return self.last.addon_to is not None

    @property
    def item_count(self) -> int:
        """The number of seats that one ticket takes: more than one for a group ticket."""
        return self.last.admits or 1

    @property
    def may_cost(self) -> bool:
        """Whether any price step has a price or lets buyers choose one."""
        return any(step.price.amount_minor or step.minimum_minor is not None for step in self.ticket_types)


def ticket_types(event: EventOut) -> list[SteppedTicketType]:
    """The tickets of an event, then its extras."""
    return [*_group_price_steps(event, extras=False), *_group_price_steps(event, extras=True)]


def step_groups(event: EventOut, chosen: Collection[str]) -> list[list[str]]:
    """Return the keys of each ticket type's price steps. A partly `chosen` type has a group for each step."""
    groups: list[list[str]] = []
    for ticket_type in ticket_types(event):
        is_partly_chosen = len({key in chosen for key in ticket_type.keys}) > 1
        if is_partly_chosen:
            groups += [[key] for key in ticket_type.keys]
        else:
            groups.append(ticket_type.keys)
    return groups


def _group_price_steps(event: EventOut, *, extras: bool) -> list[SteppedTicketType]:
    """Group the API's admission types, or its extras, into ticket types with price steps."""
    by_key = {
        ticket_type.key: ticket_type
        for ticket_type in event.ticket_types
        if (ticket_type.addon_to is not None) == extras
    }
    successor_counts = Counter(ticket_type.after for ticket_type in by_key.values())
    pool_use_counts = Counter(pool for ticket_type in event.ticket_types for pool in ticket_type.pools)
    # A ticket type that several others follow cannot be a price step of just one of them.
    previous_steps = {}
    for key, ticket_type in by_key.items():
        predecessor = by_key.get(ticket_type.after or "")
        is_only_successor = successor_counts[ticket_type.after] == 1
        if predecessor and is_only_successor and _is_step_of(predecessor, ticket_type, pool_use_counts):
            previous_steps[key] = predecessor
    step_keys = {step.key for step in previous_steps.values()}
    types = []
    shared_pools = {venue_pool(event), *price_areas(event), *(day.key for day in event.days)}
    if any(takes_online_seat(ticket_type.pools) for ticket_type in event.ticket_types):
        shared_pools.add(ONLINE_POOL)
    for key, last in by_key.items():
        if key not in step_keys:
            steps = _steps(last, previous_steps)
            # Every step uses the last step's pools, so a pool with no further users is this type's own.
            exclusive_pools = (
                pool
                for pool in last.pools
                if pool_use_counts[pool] == len(steps) + 1 and pool not in shared_pools
            )
            types.append(SteppedTicketType(steps, last, next(exclusive_pools, "")))
    return types


def vat_rate(event: EventOut) -> float:
    """Return the event's VAT rate in percent: the most common rate among its paid ticket types.

    If there are none, the paid extras count, and then all types.
    """
    types = ticket_types(event)
    paid = [ticket_type for ticket_type in types if ticket_type.may_cost and not ticket_type.last.is_donation]
    candidates = [ticket_type for ticket_type in paid if ticket_type.last.is_for_people] or paid or types
    counts = Counter(ticket_type.last.tax_percent for ticket_type in candidates)
    return max(counts, key=lambda rate: (counts[rate], rate))


def types_with_other_vat(event: EventOut) -> list[SteppedTicketType]:
    """Return the paid ticket types that have another VAT rate than the event, or are donations."""
    rate = vat_rate(event)
    return [
        ticket_type
        for ticket_type in ticket_types(event)
        if ticket_type.may_cost and (ticket_type.last.tax_percent != rate or ticket_type.last.is_donation)
    ]


def currency_of(event: EventOut) -> str:
    prices = [ticket_type.price for ticket_type in event.ticket_types]
    return next((price for price in prices if price.amount_minor), prices[0]).currency


def venue_pool(event: EventOut) -> str:
    """Return the key of the pool that all admissions to the venue share; empty if there is none."""
    admissions = [ticket_type.pools for ticket_type in event.ticket_types if ticket_type.is_for_people]
    at_venue = [pools for pools in admissions if not takes_online_seat(pools)] or admissions
    return next((pool.key for pool in event.pools if all(pool.key in pools for pools in at_venue)), "")


def online_guests_cannot_pay(event: EventOut) -> bool:
    """Whether an online ticket costs money, but can be paid only at the door."""
    sells_online_seats = any(
        ticket_type.may_cost and takes_online_seat(ticket_type.last.pools)
        for ticket_type in ticket_types(event)
    )
    return bool(sells_online_seats and event.payment and not (event.payment.online or event.payment.transfer))


def price_areas(event: EventOut) -> Mapping[str, int]:
    """Return the number of seats in each price area of the seating plan, by pool key."""
    return parse_hall(event.hall).capacities if event.hall else {}


def area_names(event: EventOut, words: Mapping[str, str]) -> dict[str, str]:
    """Return display names for the price areas.

    Pools have only keys, derived from ticket titles. `words` supplies the names of default pools.
    """
    titles = (title for ticket_type in event.ticket_types for title in ticket_type.title.values.values())
    names = {**{slugify(title): title for title in titles}, **words, "all": words[DEFAULT_POOL]}
    return {pool: names.get(pool, pool.replace("-", " ").title()) for pool in price_areas(event)}


def area_of(event: EventOut, ticket: SteppedTicketType) -> str:
    """Return the ticket type's price area; empty if it has no reserved seating."""
    return next((pool for pool in price_areas(event) if pool in ticket.last.pools), "")


def seats_pool(event: EventOut, ticket: SteppedTicketType) -> str:
    """Return the key of the shared pool that the ticket type's seats come from, or an empty string."""
    if takes_online_seat(ticket.last.pools):
        return ONLINE_POOL
    if not ticket.last.is_for_people:
        return ""
    return area_of(event, ticket) or venue_pool(event)


def ticket_limit(event: EventOut, ticket: SteppedTicketType, listed: Sequence[SteppedTicketType]) -> int:
    """Return the ticket type's capacity, or 0 if its only limit is shared with other `listed` types."""
    capacities = {pool.key: pool.capacity for pool in event.pools}
    limit = min((capacities[pool] for pool in ticket.last.pools), default=0)
    shared = seats_pool(event, ticket)
    is_shared = sum(seats_pool(event, other) == shared for other in listed) > 1
    return 0 if is_shared and limit == capacities.get(shared) else limit


def step_pool(step: TicketTypeOut, last: TicketTypeOut) -> str:
    """Return the pool that limits the quantity of a price step; empty if the step ends only by date."""
    return next((pool for pool in step.pools if pool not in last.pools), "")


def codes_of(event: EventOut) -> dict[str, list[Code]]:
    """Return the access codes under "c" and the batches of single-use codes under "b", as the form names
    them.
    """
    return {"c": [*(event.access_codes or ())], "b": [*(event.code_batches or ())]}


def key_of(code: Code) -> str:
    return code.id if isinstance(code, AccessCodeOut) else code.key


def code_protected_keys(event: EventOut) -> set[str]:
    """Return the keys of the ticket types that require an access code."""
    if event.needs_access_code:
        return {ticket_type.key for ticket_type in event.ticket_types}
    locking_codes = (code for codes in codes_of(event).values() for code in codes if code.locks)
    locked = {key for code in locking_codes for key in code.ticket_types}
    return locked | {ticket_type.key for ticket_type in event.ticket_types if ticket_type.needs_code}


def is_over(closes_at: object, now_ms: int) -> bool:
    """Whether a sale has ended. Invalid times are left for the API to reject."""
    try:
        return isinstance(closes_at, str) and datetime.fromisoformat(closes_at).timestamp() * 1000 <= now_ms
    except ValueError:
        return False


def _steps(last: TicketTypeOut, previous: Mapping[str, TicketTypeOut]) -> tuple[TicketTypeOut, ...]:
    """Return the price steps before `last`, earliest first. `previous` maps a key to the preceding step."""
    steps: list[TicketTypeOut] = []
    key = last.key
    while key in previous and len(steps) < len(previous):  # the length check ends a cycle
        steps.insert(0, previous[key])
        key = previous[key].key
    return tuple(steps)


def _is_step_of(step: TicketTypeOut, last: TicketTypeOut, pool_use_counts: Counter[str]) -> bool:
    """Whether `step` is only an earlier price of `last`, and not a ticket type of its own.

    It must have a fixed price, the same settings and the same pools. It may have one more pool that nothing
    else uses, which limits the number of tickets at that price.
    """
    if step.minimum_minor is not None or _shared_by_steps(step) != _shared_by_steps(last):
        return False
    exclusive_pools = [pool for pool in step.pools if pool not in last.pools]
    return (
        set(last.pools) <= set(step.pools)
        and len(exclusive_pools) <= 1
        and all(pool_use_counts[pool] == 1 for pool in exclusive_pools)
    )
