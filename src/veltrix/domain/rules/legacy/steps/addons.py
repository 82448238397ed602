"""Checks which add-ons a ticket can have, and decides whether they get a place."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec import UNSET

from veltrix.domain.commands import ChosenAddOn, Register
from veltrix.domain.orders.registration import AddOn, AddOnStatus, Registration, Ticket
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.rules.context import Context, refused
from veltrix.domain.rules.legacy import limits
from veltrix.domain.rules.legacy.seating import could_ever_fit, has_room, must_queue_where_short
from veltrix.domain.rules.legacy.steps.admission import on_sale
from veltrix.domain.waitlist import PoolDemand


def addons_of(body: Register) -> tuple[ChosenAddOn, ...]:
    """The add-ons in a request."""
    return () if body.addons is UNSET else body.addons


def choice_refused(context: Context, body: Register) -> StepResult | None:
    """Why these tickets and add-ons cannot be registered together, even if all places are free."""
    if body.addons is UNSET and context.event_state.always_offers(body.categories):
        return None
    spec = context.event.spec
    off_sale: str | None = None
    wanted, plain = body.categories, body.addons is UNSET
    if body.addons is not UNSET:
        wanted = (*wanted, *(addon.category for addon in body.addons))
    for key in wanted:
        category = spec.ticket_type(key)
        if category is None:
            return refused(Refusal.UNKNOWN_CATEGORY, f"there is no category {key!r}")
        if context.by_registrant and not on_sale(context, category):
            off_sale = key
        plain = plain and category.addon_to is None
    if off_sale is not None:
        return refused(Refusal.CATEGORY_NOT_ON_SALE, f"category {off_sale!r} is not on sale now")
    if not 1 <= len(body.categories) <= spec.seats_per_registration:
        return refused(
            Refusal.PARTY_TOO_LARGE,
            f"{len(body.categories)} seats; 1 to {spec.seats_per_registration} are allowed",
        )
    conflict = None if plain else next(_conflicts(context, body), None)
    return None if conflict is None else refused(Refusal.ADDON_NOT_ALLOWED, conflict)


def _conflicts(context: Context, body: Register) -> Iterator[str]:
    for key in body.categories:
        if not _is_ticket(context, key):
            yield f"{key!r} is an add-on; choose it with a ticket"
    chosen: dict[int, list[str]] = {}
    for addon in addons_of(body):
        if not 0 <= addon.seat < len(body.categories):
            yield f"there is no ticket {addon.seat} for an add-on"
            continue
        theirs = chosen.setdefault(addon.seat, [])
        conflict = addon_conflict(context, body.categories[addon.seat], theirs, addon.category)
        if conflict is not None:
            yield conflict
        theirs.append(addon.category)


def addon_conflict(context: Context, ticket: str, others: Sequence[str], key: str) -> str | None:
    """Why a ticket of category `ticket` that has these other add-ons cannot have this one, if so."""
    spec = context.event.spec
    category = spec.ticket_type(key)
    if category is None or not category.adds_to(ticket):
        return f"{key!r} is not an add-on to {ticket!r}"
    if key in others:
        return f"the ticket has add-on {key!r} already"
    if len(others) >= limits.ADDONS_PER_TICKET_MAX:
        return f"a ticket can have {limits.ADDONS_PER_TICKET_MAX} add-ons"
    for other in others:
        known = spec.ticket_type(other)
        if category.group is not None and known is not None and known.group == category.group:
            return f"{key!r} and {other!r} cannot be chosen together"
    return None


def move_conflict(context: Context, found: Registration, seat: Ticket, key: str) -> str | None:
    """Why a seat cannot move to this category, if so: a ticket keeps its add-ons, and an add-on its
    ticket."""
    if seat.addon is not UNSET:
        number = seat.addon.ticket
        ticket = next(each.category for each in found.seats if each.number == number)
        others = [each.category for each in addon_seats(found, number) if each is not seat]
        return addon_conflict(context, ticket, others, key)
    if not _is_ticket(context, key):
        return f"{key!r} is an add-on, and the seat is a ticket"
    spec = context.event.spec
    for each in addon_seats(found, seat.number):
        category = spec.ticket_type(each.category)
        if category is not None and not category.adds_to(key):
            return f"the ticket has add-on {each.category!r}, which does not go with {key!r}"
    return None


def addon_seats(registration: Registration, ticket: int) -> list[Ticket]:
    """The active add-ons to a ticket."""
    return [seat for seat in registration.seats if seat.active and is_addon_to(seat, ticket)]


def is_addon_to(seat: Ticket, ticket: int) -> bool:
    """Whether a seat is an add-on to this ticket."""
    return seat.addon is not UNSET and seat.addon.ticket == ticket


def _is_ticket(context: Context, key: str) -> bool:
    category = context.event.spec.ticket_type(key)
    return category is not None and category.addon_to is None


def chosen_addons(
    context: Context, tickets: tuple[Ticket, ...], body: Register, free: dict[str, int] | None
) -> Iterator[Ticket]:
    """The seats of new add-ons. They take places from `free`; None while the tickets wait themselves."""
    spec = context.event.spec
    for number, chosen in enumerate(addons_of(body), context.event_state.next_seat + len(tickets)):
        category = spec.ticket_type(chosen.category)
        assert category is not None, "an unknown category is refused"
        need = context.event_state.need_of((category.key,))
        status = addon_status(context, need, free)
        if status is AddOnStatus.GIVEN and free is not None:
            for pool, count in need:
                free[pool] -= count
        seat = Ticket(number, category.key, category.price_minor, category.currency)
        seat.active = status is not AddOnStatus.FULL
        seat.addon = AddOn(tickets[chosen.seat].number, context.arrival, status)
        yield seat


def addon_status(context: Context, need: PoolDemand, free: dict[str, int] | None) -> AddOnStatus:
    """Whether an add-on gets a place, waits for one, or neither; `free` None: its ticket has no seat yet.

    Each kind of add-on has a waitlist of its own, as long as that of the event.
    """
    event = context.event_state
    if free is not None and has_room(free, need) and not must_queue_where_short(event, need, free):
        return AddOnStatus.GIVEN
    waitlist = event.event.spec.waitlist
    if waitlist is None or not could_ever_fit(event, need):
        return AddOnStatus.FULL
    return AddOnStatus.WAITING if event.waiting.addons_for(need) < waitlist.size else AddOnStatus.FULL
