"""Checks which add-ons a ticket can have and whether they get a place, in frozen rules versions 4 to 10."""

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
    if body.addons is UNSET and context.event_state.always_offers(body.ticket_types):
        return None
    spec = context.event.spec
    off_sale_key: str | None = None
    type_keys = body.ticket_types
    # An add-on may also have been requested, wrongly, among the tickets. The loop detects that.
    has_no_addons = body.addons is UNSET
    if body.addons is not UNSET:
        type_keys = (*type_keys, *(addon.ticket_type for addon in body.addons))
    for key in type_keys:
        ticket_type = spec.ticket_type(key)
        if ticket_type is None:
            return refused(Refusal.UNKNOWN_TICKET_TYPE, f"there is no category {key!r}")
        if context.by_registrant and not on_sale(context, ticket_type):
            off_sale_key = key
        has_no_addons = has_no_addons and ticket_type.addon_to is None
    if off_sale_key is not None:
        return refused(Refusal.TICKET_TYPE_NOT_ON_SALE, f"category {off_sale_key!r} is not on sale now")
    if not 1 <= len(body.ticket_types) <= spec.tickets_per_registration:
        return refused(
            Refusal.PARTY_TOO_LARGE,
            f"{len(body.ticket_types)} seats; 1 to {spec.tickets_per_registration} are allowed",
        )
    conflict = None if has_no_addons else next(_conflicts(context, body), None)
    return None if conflict is None else refused(Refusal.ADDON_NOT_ALLOWED, conflict)


def _conflicts(context: Context, body: Register) -> Iterator[str]:
    for key in body.ticket_types:
        if not _is_ticket(context, key):
            yield f"{key!r} is an add-on; choose it with a ticket"
    chosen: dict[int, list[str]] = {}
    for addon in addons_of(body):
        if not 0 <= addon.ticket_number < len(body.ticket_types):
            yield f"there is no ticket {addon.ticket_number} for an add-on"
            continue
        ticket_addons = chosen.setdefault(addon.ticket_number, [])
        conflict = addon_conflict(
            context, body.ticket_types[addon.ticket_number], ticket_addons, addon.ticket_type
        )
        if conflict is not None:
            yield conflict
        ticket_addons.append(addon.ticket_type)


def addon_conflict(context: Context, ticket_type: str, others: Sequence[str], key: str) -> str | None:
    """Why a ticket of type `ticket_type` that has these other add-ons cannot have this one, if so."""
    spec = context.event.spec
    addon_type = spec.ticket_type(key)
    if addon_type is None or not addon_type.adds_to(ticket_type):
        return f"{key!r} is not an add-on to {ticket_type!r}"
    if key in others:
        return f"the ticket has add-on {key!r} already"
    if len(others) >= limits.ADDONS_PER_TICKET_MAX:
        return f"a ticket can have {limits.ADDONS_PER_TICKET_MAX} add-ons"
    for other in others:
        other_type = spec.ticket_type(other)
        if addon_type.group is not None and other_type is not None and other_type.group == addon_type.group:
            return f"{key!r} and {other!r} cannot be chosen together"
    return None


def move_conflict(context: Context, registration: Registration, item: Ticket, key: str) -> str | None:
    """Why an item cannot move to this ticket type, if so: a ticket keeps its add-ons, and an add-on its
    ticket.
    """
    if item.addon is not UNSET:
        admission_number = item.addon.ticket
        admission_type = next(
            each.ticket_type for each in registration.items if each.number == admission_number
        )
        others = [
            each.ticket_type for each in addon_tickets(registration, admission_number) if each is not item
        ]
        return addon_conflict(context, admission_type, others, key)
    if not _is_ticket(context, key):
        return f"{key!r} is an add-on, and the seat is a ticket"
    spec = context.event.spec
    for each in addon_tickets(registration, item.number):
        ticket_type = spec.ticket_type(each.ticket_type)
        if ticket_type is not None and not ticket_type.adds_to(key):
            return f"the ticket has add-on {each.ticket_type!r}, which does not go with {key!r}"
    return None


def addon_tickets(registration: Registration, ticket: int) -> list[Ticket]:
    """The active add-ons to a ticket."""
    return [item for item in registration.items if item.active and is_addon_to(item, ticket)]


def is_addon_to(item: Ticket, ticket: int) -> bool:
    """Whether an item is an add-on to this ticket."""
    return item.addon is not UNSET and item.addon.ticket == ticket


def _is_ticket(context: Context, key: str) -> bool:
    ticket_type = context.event.spec.ticket_type(key)
    return ticket_type is not None and ticket_type.addon_to is None


def chosen_addons(
    context: Context, tickets: tuple[Ticket, ...], body: Register, free: dict[str, int] | None
) -> Iterator[Ticket]:
    """Yield the items of the requested add-ons, deducting their places from `free`.

    `free` has the free places by pool, and is None if the tickets themselves are waitlisted.
    """
    spec = context.event.spec
    for number, chosen in enumerate(addons_of(body), context.event_state.next_ticket_number + len(tickets)):
        ticket_type = spec.ticket_type(chosen.ticket_type)
        assert ticket_type is not None, "an unknown category is refused"
        need = context.event_state.need_of((ticket_type.key,))
        status = addon_status(context, need, free)
        if status is AddOnStatus.GIVEN and free is not None:
            for pool, count in need:
                free[pool] -= count
        ticket = Ticket(number, ticket_type.key, ticket_type.price_minor, ticket_type.currency)
        ticket.active = status is not AddOnStatus.FULL
        ticket.addon = AddOn(tickets[chosen.ticket_number].number, context.arrival, status)
        yield ticket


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
