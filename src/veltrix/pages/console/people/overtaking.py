"""Asks an organizer before a party gets seats ahead of the waitlist, and says what that costs others."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from veltrix.domain import limits
from veltrix.domain.events.event import WaitlistMode
from veltrix.domain.orders.registration import Registration, RegistrationStatus
from veltrix.domain.outcomes import Refusal
from veltrix.domain.overtaking import has_draw_priority, raised_capacities
from veltrix.domain.slots.timetable import pool_capacities
from veltrix.domain.state import need_of
from veltrix.domain.waitlist import PoolDemand
from veltrix.domain.waitlist_promotion import is_waitlist_paused
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.confirmation import ask_confirmation
from veltrix.pages.console.common.pages import Fields, Visitor
from veltrix.pages.console.common.ticket_names import TicketNames
from veltrix.pages.console.people.order import Order
from veltrix.pages.console.people.selection import search_orders
from veltrix.ports.queries import EventView, Filter, Queries

_ADMIT: Final = "admit_person"
_WAIT: Final = "waitlist_person"
_NAMES_SHOWN: Final = 10


@dataclass(frozen=True, slots=True)
class _Cost:
    """What admitting a party takes. With a `refusal`, the rules would not admit the party."""

    raised: Mapping[str, int]
    """The new capacity of each pool that is too small."""
    overtaken: Sequence[Registration]
    """The earlier orders that the party leaves short of seats."""
    refusal: Refusal | None


def has_chosen_to_admit(fields: Fields) -> bool:
    return fields.get("sure") == _ADMIT and fields.get("admission") != "waitlist"


async def ask_for_new_guest(
    visitor: Visitor, queries: Queries, event: EventOut, fields: Fields, kinds: tuple[str, ...], mails: int
) -> HttpResponse | None:
    """Return the question for a guest with tickets of these kinds, or None if the guest need not queue."""
    view = await queries.event(event.id)
    if view is None:
        return None
    need, waitlist = need_of(view.event.spec, kinds), view.event.spec.waitlist
    if dict(need).keys() - pool_capacities(view.event.spec).keys():
        return None  # the API names the unknown slot
    cost = await _cost(visitor, queries, view, need)
    is_queue_binding = is_waitlist_paused(view.event) or (waitlist and waitlist.mode is WaitlistMode.STRICT)
    if not (cost.raised or cost.refusal is Refusal.FULL or (cost.overtaken and is_queue_binding)):
        return None
    who = fields.get("name", "")
    if cost.refusal:
        note = visitor.text["overtaking"][cost.refusal.value]
        return ask_confirmation(visitor, event, fields, _WAIT, mails, who, note=note) if waitlist else None
    choices = ("admit", "waitlist") if waitlist and cost.raised else ()
    return await _ask_to_admit(visitor, event, fields, who, mails, cost, choices)


async def ask_for_waiting_order(
    visitor: Visitor, queries: Queries, order: Order, fields: Fields, who: str, mails: int
) -> HttpResponse:
    """Return the question for an order on the waitlist. Raises `Problem` if the rules would refuse."""
    view, stored = await queries.event(order.event.id), await queries.registration(order.registration.id)
    if view is None or stored is None or stored.status is not RegistrationStatus.WAITLISTED:
        raise Problem(Refusal.VERSION_CONFLICT.value)
    cost = await _cost(visitor, queries, view, need_of(view.event.spec, stored.ticket_kinds()), stored)
    if cost.refusal:
        raise Problem(cost.refusal.value)
    return await _ask_to_admit(visitor, order.event, fields, who, mails, cost)


async def _cost(
    visitor: Visitor, queries: Queries, view: EventView, need: PoolDemand, own: Registration | None = None
) -> _Cost:
    event, spec = view.event, view.event.spec
    waitlisted = Filter(event.id, frozenset({RegistrationStatus.WAITLISTED}))
    waiting = await queries.registrations(waitlisted, 0, limits.OVERTAKEN_COUNTED_MAX) if view.waiting else []
    raised = raised_capacities(spec, need, view.taken)
    capacities = pool_capacities(spec)
    left = {pool: max(0, capacities[pool] - view.taken.get(pool, 0) - count) for pool, count in need}
    overtaken = [
        other
        for other in waiting
        if (own is None or other.arrival < own.arrival)
        and any(count > left.get(pool, count) for pool, count in need_of(spec, other.ticket_kinds()))
    ]
    if has_draw_priority(event, waiting, visitor.fmt.now_ms):
        return _Cost(raised or {}, overtaken, Refusal.DRAW_HAS_PRIORITY)
    return _Cost(raised or {}, overtaken, Refusal.FULL if raised is None else None)


async def _ask_to_admit(
    visitor: Visitor,
    event: EventOut,
    fields: Fields,
    who: str,
    mails: int,
    cost: _Cost,
    choices: Sequence[str] = (),
) -> HttpResponse:
    words, fmt = visitor.text["overtaking"], visitor.fmt
    effects = [
        words["raises"].format(old=fmt.count(pool.capacity), new=fmt.count(cost.raised[pool.key]))
        for pool in event.pools
        if pool.key in cost.raised
    ]
    lines = []
    if cost.overtaken:
        effects.append(words["overtakes"].format(count=len(cost.overtaken)))
        shown_ids = [other.id for other in cost.overtaken[:_NAMES_SHOWN]]
        page = await search_orders(visitor, {"registrations": ",".join(shown_ids)}, _NAMES_SHOWN)
        names = TicketNames(visitor, event)
        lines = [
            (
                other.contact.name if other.contact else visitor.text["people"]["erased"],
                names.summary([item for item in other.items if item.status != "cancelled"]),
            )
            for other in sorted(page.items, key=lambda other: shown_ids.index(other.id))
        ]
    return ask_confirmation(
        visitor,
        event,
        fields,
        _ADMIT,
        mails,
        who,
        choice="admission" if choices else "",
        options=[(choice, words[choice]) for choice in choices],
        effects=" ".join(effects),
        lines=lines,
    )
