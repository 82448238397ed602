"""Rules for add-ons, such as a workshop or a dinner: which a ticket can have, and whether they get a seat.

Unlike tickets, add-ons are decided one by one. If Ada orders two tickets with a workshop each, and the
workshop has one seat left, the first add-on is `GIVEN`. The second is `WAITING` if the waitlist has room, and
otherwise `FULL`. Ada gets both tickets in either case.

An add-on is stored beside its ticket in `Registration.items`, as a `Ticket` whose `addon` field holds the
status and the ticket's number. Its `kind` is the key of its ticket type with the time slot, if any.
`free_seats` counts the seats left in each capacity pool.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.commands import ChooseAddOn, Register
from veltrix.domain.events.event import AccessCode
from veltrix.domain.events.programme import split_ticket_kind_key, ticket_kind_key
from veltrix.domain.facts import FactKind
from veltrix.domain.money.pricing import price_with
from veltrix.domain.orders.registration import (
    SEATED,
    AddOn,
    AddOnStatus,
    Registration,
    RegistrationStatus,
    Ticket,
)
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.rules.admission import closed_refusal, has_lapsed, ticket_code, ticket_type_refusal
from veltrix.domain.rules.context import Context, accepted, refused
from veltrix.domain.rules.lookup import (
    active_addons,
    active_ticket,
    find_active_registration,
    is_addon_to,
    next_version,
)
from veltrix.domain.rules.slots.choosing import chosen_slot, ordered_slot, slot_conflict, ticket_kinds
from veltrix.domain.slots.timetable import find_slot, is_on_days_of
from veltrix.domain.values import replace
from veltrix.domain.waitlist import PoolDemand
from veltrix.domain.waitlist_promotion import could_ever_fit, has_room, seated_addon, take_seats


def choose_addon(context: Context, body: ChooseAddOn) -> StepResult:
    """Add an add-on to the ticket with the number `body.ticket_number`.

    The add-on gets a seat or joins the waitlist.

    The lookups return a `StepResult` instead of their value if the command must be refused.
    """
    if context.by_registrant and (refusal := closed_refusal(context)):
        return refusal
    registration = find_active_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    # `envelope.ticket_number` is set if the request came through a single ticket's link.
    if context.envelope.ticket_number is not None:
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "only the contact chooses what costs more")
    ticket = active_ticket(registration, body.ticket_number)
    if ticket is None or ticket.addon is not UNSET:
        return refused(Refusal.UNKNOWN_TICKET, f"the registration has no ticket {body.ticket_number}")
    event = context.event_state
    access_code = ticket_code(context, registration, ticket)
    if refusal := ticket_type_refusal(context, body.ticket_type, access_code):
        return refusal
    slot = chosen_slot(context, body.ticket_type, body.slot)
    if isinstance(slot, StepResult):
        return slot
    kind = ticket_kind_key(body.ticket_type, slot)
    other_kinds = [other.kind for other in active_addons(registration, ticket.number)]
    if conflict := addon_conflict(context, ticket.ticket_type, other_kinds, kind):
        return refused(Refusal.ADDON_NOT_ALLOWED, conflict)
    free_seats = None if registration.status is RegistrationStatus.WAITLISTED else event.free_seats()
    status = _addon_status(context, event.need_of((kind,)), free_seats)
    if status is AddOnStatus.FULL:
        return refused(Refusal.FULL, f"there is no room in category {body.ticket_type!r}")
    addon = _new_addon(context, registration, ticket, body.ticket_type, access_code)
    addon.addon, addon.slot = AddOn(ticket.number, context.arrival, status), slot or UNSET
    if has_lapsed(context, registration, addon, context.channel):
        return refused(Refusal.TICKET_TYPE_NOT_ON_SALE, "the ticket's days are over or cancelled")
    # If the add-on must be paid first, its seat is only held until a deadline.
    if status is AddOnStatus.GIVEN and registration.status in SEATED:
        addon = seated_addon(event, registration, addon, addon.price_minor, context.now_ms)
    after = next_version(context, registration)
    after.set_tickets((*(item for item in registration.items if item.number != addon.number), addon))
    return accepted(context.fact(FactKind.ADDON_CHOSEN, after, ticket_number=addon.number))


def _new_addon(
    context: Context, registration: Registration, ticket: Ticket, type_key: str, code: AccessCode | None
) -> Ticket:
    """Create an add-on.

    If the ticket had the same add-on before, its number is reused unless it bears a cancellation fee, so that
    a registration cannot grow without bound.
    """
    ticket_type = context.event.spec.ticket_type(type_key)
    assert ticket_type is not None, "an unknown ticket type is refused"
    reusable_numbers = (
        item.number
        for item in registration.items
        if is_addon_to(item, ticket.number)
        and item.ticket_type == type_key
        and not (item.active or item.fee_minor)
    )
    addon = Ticket(
        next(reusable_numbers, context.event_state.next_ticket_number),
        type_key,
        price_with(code, ticket_type),
        ticket_type.currency,
    )
    if code is not None and code.applies_to((type_key,)):
        addon.code = code.hash
    return addon


def ordered_addons(context: Context, registration: Registration, body: Register) -> Iterator[Ticket]:
    """The add-ons of a new registration that has only its tickets so far."""
    event = context.event_state
    tickets = registration.items
    free_seats = None
    if registration.status in SEATED:
        free_seats = event.free_seats()
        take_seats(free_seats, event.need_of(ticket_kinds(body)))
    # `chosen.ticket_number` is an index into the order's tickets.
    for number, chosen in enumerate(body.addons or (), event.next_ticket_number + len(tickets)):
        ticket_type = event.event.spec.ticket_type(chosen.ticket_type)
        assert ticket_type is not None, "an unknown ticket type is refused"
        addon = Ticket(number, ticket_type.key, ticket_type.price_minor, ticket_type.currency)
        addon.slot = ordered_slot(body, number - event.next_ticket_number)
        _decide_addon(context, addon, tickets[chosen.ticket_number].number, free_seats)
        yield addon


def redecide_addons(
    context: Context, tickets: Sequence[Ticket], free_seats: dict[str, int] | None
) -> Iterator[Ticket]:
    """Yield the tickets of a registration that has no seats yet, with each add-on's status decided again.

    `free_seats` holds the seats left after its tickets, or is None if they are waitlisted.
    """
    for ticket in tickets:
        if not ticket.active or ticket.addon is UNSET:
            yield ticket
            continue
        addon = replace(ticket)
        _decide_addon(context, addon, ticket.addon.ticket, free_seats)
        yield addon


def _decide_addon(
    context: Context, addon: Ticket, ticket_number: int, free_seats: dict[str, int] | None
) -> None:
    """Set the status of `addon` in place and, if it gets a seat, deduct the seat from `free_seats`."""
    needed_seats = context.event_state.need_of((addon.kind,))
    status = _addon_status(context, needed_seats, free_seats)
    if status is AddOnStatus.GIVEN and free_seats is not None:
        take_seats(free_seats, needed_seats)
    addon.active = status is not AddOnStatus.FULL
    addon.addon = AddOn(ticket_number, context.arrival, status)


def _addon_status(
    context: Context, needed_seats: PoolDemand, free_seats: dict[str, int] | None
) -> AddOnStatus:
    """Return whether an add-on gets a seat, is waitlisted or is full.

    `free_seats` is None if its ticket has no seat.

    Each kind of add-on has its own waitlist, with the same size limit as the event's waitlist.
    """
    event = context.event_state
    if (
        free_seats is not None
        and has_room(free_seats, needed_seats)
        and (context.skips_queue or not context.must_queue(needed_seats, free_seats))
    ):
        return AddOnStatus.GIVEN
    waitlist = event.event.spec.waitlist
    if waitlist is None or not could_ever_fit(event, needed_seats):
        return AddOnStatus.FULL
    return AddOnStatus.WAITING if event.waiting.addons_for(needed_seats) < waitlist.size else AddOnStatus.FULL


def combination_refusal(context: Context, body: Register) -> StepResult | None:
    """Return a refusal if the tickets and add-ons of a new registration cannot be combined."""
    # Fast path for an order of plain tickets.
    if body.addons is UNSET and context.event_state.always_offers(body.ticket_types):
        return None
    for key in body.ticket_types:
        if not _is_ticket(context, key):
            return refused(Refusal.ADDON_NOT_ALLOWED, f"{key!r} is an add-on; choose it with a ticket")
    addons_by_ticket: dict[int, list[str]] = {}
    # The command lists the slots of the add-ons after those of the tickets, hence the starting index.
    for index, addon in enumerate(body.addons or (), len(body.ticket_types)):
        kind = ticket_kind_key(addon.ticket_type, ordered_slot(body, index))
        if not 0 <= addon.ticket_number < len(body.ticket_types):
            return refused(
                Refusal.ADDON_NOT_ALLOWED, f"there is no ticket {addon.ticket_number} for an add-on"
            )
        other_kinds = addons_by_ticket.setdefault(addon.ticket_number, [])
        if conflict := addon_conflict(context, body.ticket_types[addon.ticket_number], other_kinds, kind):
            return refused(Refusal.ADDON_NOT_ALLOWED, conflict)
        other_kinds.append(kind)
    return None


def addon_conflict(context: Context, ticket_key: str, other_kinds: Sequence[str], kind: str) -> str | None:
    """Return why a ticket with the add-ons `other_kinds` cannot also have the add-on `kind`, or None."""
    spec = context.event.spec
    type_key, slot_key = split_ticket_kind_key(kind)
    types_and_slots = [split_ticket_kind_key(other) for other in other_kinds]
    other_type_keys = [other for other, _ in types_and_slots]
    other_slots = [slot for _, slot in types_and_slots if slot]
    ticket_type = spec.ticket_type(type_key)
    if ticket_type is None or not ticket_type.adds_to(ticket_key) or spec.is_donation(ticket_key):
        return f"{type_key!r} is not an add-on to {ticket_key!r}"
    # Add-ons with a time slot have their own limits: a ticket may have the same type at several times.
    if slot := find_slot(spec, slot_key):
        if conflict := slot_conflict(spec, ticket_key, other_slots, slot):
            return conflict
    elif type_key in other_type_keys:
        return f"the ticket has add-on {type_key!r} already"
    elif len(other_type_keys) - len(other_slots) >= limits.ADDONS_PER_TICKET_MAX:
        return f"a ticket can have {limits.ADDONS_PER_TICKET_MAX} add-ons"
    for other_key in other_type_keys:
        other = spec.ticket_type(other_key)
        if ticket_type.group is not None and other is not None and other.group == ticket_type.group:
            return f"{type_key!r} and {other_key!r} cannot be chosen together"
    return None


def move_conflict(
    context: Context, registration: Registration, ticket: Ticket, item: Ticket, kind: str
) -> str | None:
    """Return why `item`, which is `ticket` or one of its add-ons, cannot change to this kind, or None."""
    spec = context.event.spec
    type_key, _ = split_ticket_kind_key(kind)
    addons = active_addons(registration, ticket.number)
    if item.addon is not UNSET:
        other_kinds = [addon.kind for addon in addons if addon is not item]
        return addon_conflict(context, ticket.ticket_type, other_kinds, kind)
    if not _is_ticket(context, type_key):
        return f"{type_key!r} is an add-on, and the seat is a ticket"
    old_type = spec.ticket_type(item.ticket_type)
    new_type = spec.ticket_type(type_key)
    if old_type and new_type and old_type.admits != new_type.admits:
        return f"{type_key!r} is for another number of people than the ticket"
    for addon in addons:
        ticket_type = spec.ticket_type(addon.ticket_type)
        slot = find_slot(spec, addon.slot)
        if (ticket_type and not ticket_type.adds_to(type_key)) or (
            slot and not is_on_days_of(spec, type_key, slot)
        ):
            return f"the ticket has add-on {addon.ticket_type!r}, which does not go with {type_key!r}"
    return None


def _is_ticket(context: Context, key: str) -> bool:
    ticket_type = context.event.spec.ticket_type(key)
    return ticket_type is not None and ticket_type.addon_to is None
