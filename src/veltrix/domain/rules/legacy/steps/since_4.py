"""Frozen steps of rules version 4, which introduced add-ons, guests, and codes for single ticket types.

An order waits only for the pools that lack seats. Holds and payments are in `payments.py`, and unchanged
steps in `until_3.py`. Each step checks its refusals in the order of precedence.
"""

from __future__ import annotations

from collections.abc import Callable, Container
from typing import Final

from msgspec import UNSET

from veltrix.domain.commands import (
    Cancel,
    ChangeAnswers,
    CheckIn,
    ChooseAddOn,
    Command,
    ConfirmHold,
    CorrectHold,
    ExpireHold,
    ExtendHold,
    Move,
    RecordPayment,
    Register,
    ReleaseHold,
    Transfer,
)
from veltrix.domain.events.event import AccessCode, EventStatus
from veltrix.domain.facts import Fact, FactKind
from veltrix.domain.identifiers import received_id
from veltrix.domain.orders.registration import (
    ACTIVE,
    SEATED,
    AddOn,
    AddOnStatus,
    Registration,
    RegistrationStatus,
    Ticket,
)
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.rules.context import Context, accepted, refused
from veltrix.domain.rules.legacy import methods
from veltrix.domain.rules.legacy.codes import find_code, price_with, times_used
from veltrix.domain.rules.legacy.passes import set_visit
from veltrix.domain.rules.legacy.payers import paid_for
from veltrix.domain.rules.legacy.refunds import may_return, set_kept
from veltrix.domain.rules.legacy.seating import (
    addon_with_place,
    could_ever_fit,
    fits,
    hold_end_ms,
    hold_s,
    must_queue_where_short,
)
from veltrix.domain.rules.legacy.steps import until_3
from veltrix.domain.rules.legacy.steps.addons import (
    addon_conflict,
    addon_status,
    addon_tickets,
    choice_refused,
    chosen_addons,
    is_addon_to,
    move_conflict,
)
from veltrix.domain.rules.legacy.steps.admission import (
    closed_to,
    code_refused,
    form_refused,
    offer_refused,
    person_refused,
    ticket_code,
)
from veltrix.domain.rules.legacy.steps.common import active_ticket, after_change, find_registration
from veltrix.domain.rules.legacy.steps.invoices import INVOICES
from veltrix.domain.rules.legacy.steps.money import without_money
from veltrix.domain.rules.legacy.steps.payments import (
    after_repricing,
    confirm_hold,
    correct_hold,
    expire_hold,
    extend_hold,
    is_paid,
    owed_first,
    payment_of,
    payment_refused,
    record_payment,
    release_hold,
)
from veltrix.domain.rules.legacy.steps.prices import price_refused, set_chosen_prices
from veltrix.domain.values import replace

CONFIRMED_ONLY: Final = frozenset({RegistrationStatus.CONFIRMED})
_UNPAID_LAST: Final = 7
"""The first rules version in which held add-ons retain no money when a ticket is transferred."""


def register(context: Context, body: Register) -> StepResult:
    """Give seats at once, or a place on the waitlist; otherwise refuse with the first reason.

    Tickets are all or nothing. Add-ons are then decided one by one, and never delay a ticket.
    """
    refusal = (
        closed_to(context)
        or code_refused(context, body)
        or form_refused(context, body.form_version)
        or choice_refused(context, body)
        or price_refused(context, body)
        or payment_refused(context, body)
        or person_refused(context, body.person, len(body.ticket_types))
    )
    if refusal is None:
        event = context.event_state
        need = event.need_of(body.ticket_types)
        if fits(event, need) and not must_queue_where_short(event, need):
            return accepted(_seat_newcomer(context, body))
        waitlist = event.event.spec.waitlist
        if waitlist is None or not could_ever_fit(event, need):
            refusal = refused(Refusal.FULL, "there is no room, and no waitlist that could help")
        elif event.waiting.parties - event.waiting.addons >= waitlist.size:
            refusal = refused(Refusal.WAITLIST_FULL, f"{waitlist.size} registrations wait already")
        else:
            newcomer = _newcomer(context, body, RegistrationStatus.WAITLISTED)
            return accepted(context.fact(FactKind.REGISTRATION_WAITLISTED, newcomer))
    return newcomer_refused(context, body, refusal)


def newcomer_refused(context: Context, body: Register, refusal: StepResult) -> StepResult:
    """This refusal, with the registration that was refused."""
    newcomer = until_3.new_registration(context, body, RegistrationStatus.REFUSED)
    fact = context.fact(FactKind.REGISTRATION_REFUSED, newcomer)
    fact.reason = refusal.refusal
    return StepResult([fact], refusal.refusal, refusal.detail)


def _seat_newcomer(context: Context, body: Register) -> Fact:
    newcomer = _newcomer(context, body, RegistrationStatus.CONFIRMED)
    ttl_s = hold_s(context.event_state, newcomer)
    if ttl_s is None:
        return context.fact(FactKind.REGISTRATION_CONFIRMED, newcomer)
    newcomer.status = RegistrationStatus.HELD
    newcomer.hold_number = 1
    until_ms = context.now_ms + ttl_s * 1000
    newcomer.hold_deadline_ms = hold_end_ms(context.event_state, until_ms, context.state.rules_version)
    return context.fact(FactKind.REGISTRATION_HELD, newcomer)


def _newcomer(context: Context, body: Register, status: RegistrationStatus) -> Registration:
    """A new registration with its add-ons, which get places only if the tickets do."""
    newcomer = until_3.new_registration(context, body, status)
    set_chosen_prices(context, body, newcomer.items)
    if body.visit is not UNSET:  # only since version 7
        set_visit(body.visit, newcomer)
    if context.state.rules_version >= INVOICES:
        newcomer.invoice_wish = body.invoice
    if context.event.spec.payment is not None:
        newcomer.payment = payment_of(context, body)
    if body.guests is not UNSET:
        for ticket, guest in zip(newcomer.items, body.guests, strict=False):
            if guest is not None:
                ticket.payload, ticket.person = guest.payload, guest.person
    if body.addons is not UNSET:
        free = None
        if status in SEATED:
            free = context.event_state.free_seats()
            for pool, count in context.event_state.need_of(body.ticket_types):
                free[pool] -= count
        newcomer.items += tuple(chosen_addons(context, newcomer.items, body, free))
    if body.access_code is not None and context.event.spec.codes_by_ticket_type:
        newcomer.access_code = None  # it counts for each ticket instead
        code = find_code(context.event.spec, body.access_code)
        if code is not None:
            _use_code(context, code, newcomer)
    return newcomer


def _use_code(context: Context, code: AccessCode, newcomer: Registration) -> None:
    """Apply a code to as many tickets as it has uses left, first to those that require a code."""
    items_by_attendee = [[ticket, *addon_tickets(newcomer, ticket.number)] for ticket in newcomer.tickets()]
    covered = [
        items
        for items in items_by_attendee
        if any(code.applies_to((ticket.ticket_type,)) for ticket in items)
    ]
    if code.uses is not None:
        locked = context.event_state.locked
        covered.sort(key=lambda items: all(ticket.ticket_type not in locked for ticket in items))
        covered = covered[: code.uses - times_used(context.event_state.code_uses, code.hash)]
    for items in covered:
        items[0].code = code.hash
        for item in items:
            if code.applies_to((item.ticket_type,)):
                item.code = code.hash
                if code.discount is not None:
                    item.price_minor = methods.applied(code.discount, item.price_minor)


def choose_addon(context: Context, body: ChooseAddOn) -> StepResult:
    """Add an add-on to a ticket: with a place, or in line for one."""
    closed = closed_to(context) if context.by_registrant else None
    registration = closed or find_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    if registration.status not in ACTIVE:
        return refused(Refusal.NOT_ACTIVE, f"the registration is {registration.status}")
    if context.envelope.ticket_number is not None:
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "only the contact chooses what costs more")
    ticket = _accessible_ticket(context, registration, body.ticket_number)
    if ticket is None:
        return refused(Refusal.UNKNOWN_TICKET, f"the registration has no ticket {body.ticket_number}")
    event, code = context.event_state, ticket_code(context, ticket)
    refusal = offer_refused(context, body.ticket_type, code)
    if refusal is not None:
        return refusal
    existing_addons = [item.ticket_type for item in addon_tickets(registration, ticket.number)]
    conflict = addon_conflict(context, ticket.ticket_type, existing_addons, body.ticket_type)
    if conflict is not None:
        return refused(Refusal.ADDON_NOT_ALLOWED, conflict)
    free = event.free_seats() if registration.status in SEATED else None
    status = addon_status(context, event.need_of((body.ticket_type,)), free)
    if status is AddOnStatus.FULL:
        return refused(Refusal.FULL, f"there is no room in category {body.ticket_type!r}")
    item = _new_addon(context, registration, ticket, body.ticket_type, code)
    item.addon = AddOn(ticket.number, context.arrival, status)
    if status is AddOnStatus.GIVEN:
        item = addon_with_place(
            event, registration, item, item.price_minor, context.now_ms, context.state.rules_version
        )
    after = after_change(context, registration)
    after.set_tickets((*(each for each in registration.items if each.number != item.number), item))
    return accepted(context.fact(FactKind.ADDON_CHOSEN, after, ticket_number=item.number))


def _new_addon(
    context: Context, registration: Registration, ticket: Ticket, key: str, code: AccessCode | None
) -> Ticket:
    """The item of a new add-on. A ticket that had this add-on before gets the same item again, so that a
    registration cannot grow without end. An item of which something was kept stays as it is.
    """
    ticket_type = context.event.spec.ticket_type(key)
    assert ticket_type is not None, "an unknown category is refused"
    numbers = [
        item.number
        for item in registration.items
        if is_addon_to(item, ticket.number) and item.ticket_type == key and not item.kept_minor
    ]
    number = numbers[0] if numbers else context.event_state.next_ticket_number
    item = Ticket(number, key, price_with(code, ticket_type), ticket_type.currency)
    if code is not None and code.applies_to((key,)):
        item.code = code.hash
    return item


def cancel(context: Context, body: Cancel) -> StepResult:
    """Cancel the registration, a ticket with its add-ons, or one add-on. Cancelling the last ticket cancels
    the registration. Attendees get back what was promised."""
    registration = find_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    if registration.status is RegistrationStatus.CANCELLED and body.ticket_number is None:
        return accepted()
    if registration.status not in ACTIVE:
        return refused(Refusal.NOT_ACTIVE, f"the registration is {registration.status}")
    if body.ticket_number is None:
        if context.envelope.ticket_number is not None:
            return refused(Refusal.UNKNOWN_TICKET, "a ticket's link cancels only that ticket; name its seat")
        cancelled_items = registration.active_tickets()
    else:
        ticket = active_ticket(registration, body.ticket_number)
        if ticket is None or not _may_change(context, ticket):
            return refused(
                Refusal.UNKNOWN_TICKET, f"the registration has no active seat {body.ticket_number}"
            )
        cancelled_items = [ticket, *addon_tickets(registration, ticket.number)]
    spec = context.event.spec  # it has cancellation deadlines and refund steps since version 7
    if (
        context.by_registrant
        and not may_return(spec, registration, context.now_ms)
        and _any_confirmed(registration, cancelled_items)
    ):
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "only the organizer cancels tickets of this event")
    if context.by_registrant and any(ticket.checked_in_ms is not None for ticket in cancelled_items):
        return refused(Refusal.TICKET_CHECKED_IN, "a seat that was checked in cannot be given back")
    numbers = {ticket.number for ticket in cancelled_items}
    if all(ticket.number in numbers for ticket in registration.tickets()):
        after = after_change(
            context, registration, status=RegistrationStatus.CANCELLED, hold_deadline_ms=None
        )
        if context.by_registrant:
            set_kept(spec, registration, after, numbers, context.now_ms)
        return accepted(context.fact(FactKind.REGISTRATION_CANCELLED, after))
    after = after_change(context, registration)
    after.items = tuple(
        replace(ticket, active=False) if ticket.number in numbers else ticket for ticket in registration.items
    )
    if context.by_registrant:
        set_kept(spec, registration, after, numbers, context.now_ms)
    return after_repricing(
        context, context.fact(FactKind.REGISTRATION_TICKET_CANCELLED, after, ticket_number=body.ticket_number)
    )


def _any_confirmed(registration: Registration, tickets: list[Ticket]) -> bool:
    """Whether one of these places is confirmed. People may always leave a waitlist, and give up a hold."""
    return registration.status is RegistrationStatus.CONFIRMED and any(
        ticket.has_place and ticket.held_until_ms is None for ticket in tickets
    )


def move(context: Context, body: Move) -> StepResult:
    """Move a ticket or an add-on to another ticket type, at its price, if that has a free seat that nobody
    waits for. A ticket keeps its add-ons, so they must fit the new ticket type.
    """
    registration = find_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    if registration.status not in ACTIVE:
        return refused(Refusal.NOT_ACTIVE, f"the registration is {registration.status}")
    if context.envelope.ticket_number is not None:
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "only the contact chooses what costs more")
    item = active_ticket(registration, body.ticket_number)
    if item is None:
        return refused(Refusal.UNKNOWN_TICKET, f"the registration has no active seat {body.ticket_number}")
    if context.by_registrant and item.checked_in_ms is not None:
        return refused(Refusal.TICKET_CHECKED_IN, "a seat that was checked in cannot be moved")
    ticket = item if item.addon is UNSET else active_ticket(registration, item.addon.ticket)
    assert ticket is not None, "add-ons are cancelled with their ticket"
    code = ticket_code(context, ticket)
    refusal = offer_refused(context, body.ticket_type, code)
    if refusal is not None:
        return refusal
    if body.ticket_type == item.ticket_type:
        return accepted()
    conflict = move_conflict(context, registration, item, body.ticket_type)
    if conflict is not None:
        return refused(Refusal.ADDON_NOT_ALLOWED, conflict)
    moved = _moved(context, registration, item, body.ticket_type, code)
    if isinstance(moved, StepResult):
        return moved
    after = after_change(context, registration)
    after.items = tuple(moved if each is item else each for each in registration.items)
    return after_repricing(
        context, context.fact(FactKind.REGISTRATION_MOVED, after, ticket_number=body.ticket_number)
    )


def _moved(
    context: Context, registration: Registration, ticket: Ticket, key: str, code: AccessCode | None
) -> Ticket | StepResult:
    """The item with its new type, or why it cannot have a place there."""
    event, spec = context.event_state, context.event.spec
    source, target = spec.ticket_type(ticket.ticket_type), spec.ticket_type(key)
    assert source is not None
    assert target is not None
    moved = replace(ticket, ticket_type=key, price_minor=price_with(code, target), currency=target.currency)
    if ticket.addon is not UNSET:
        moved.code = code.hash if code is not None and code.applies_to((key,)) else UNSET
    if not ticket.has_place or registration.status not in SEATED:
        if ticket.addon is not UNSET:  # it joins the end of the new type's waitlist
            moved.addon = replace(ticket.addon, arrival=context.arrival)
        return moved
    more_minor = moved.price_minor - ticket.price_minor
    if (
        context.by_registrant
        and ticket.addon is UNSET
        and registration.status is RegistrationStatus.CONFIRMED
        and spec.payment is not None
        and more_minor > 0
        and hold_s(event, registration, more_minor) is not None
    ):
        return refused(
            Refusal.PAYMENT_REFUSED, "only the organizer moves a confirmed ticket that then costs more"
        )
    need = tuple((pool, 1) for pool in sorted(target.pools) if pool not in source.pools)
    if not fits(event, need) or must_queue_where_short(event, need):
        return refused(Refusal.FULL, f"there is no room in category {key!r}")
    if ticket.addon is UNSET or ticket.held_until_ms is not None:
        return moved
    return addon_with_place(
        event, registration, moved, more_minor, context.now_ms, context.state.rules_version
    )


def transfer(
    context: Context, body: Transfer, splits_while: Container[RegistrationStatus] = CONFIRMED_ONLY
) -> StepResult:
    """Give a registration or one ticket to another person.

    A single ticket becomes a registration of its own, with its add-ons. The giver can no longer read or
    change it. In other states than `splits_while`, the party stays together and only the attendee changes.
    """
    registration = find_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    if registration.status not in ACTIVE:
        return refused(Refusal.NOT_ACTIVE, f"the registration is {registration.status}")
    if context.by_registrant and not context.event.spec.passing_on:
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "only the organizer transfers tickets of this event")
    transferred = registration.tickets()
    if body.ticket_number is not None:
        transferred = [
            ticket
            for ticket in transferred
            if ticket.number == body.ticket_number and _may_change(context, ticket)
        ]
    elif context.envelope.ticket_number is not None:
        return refused(Refusal.UNKNOWN_TICKET, "a ticket's link passes on only that ticket; name its seat")
    if not transferred:
        return refused(Refusal.UNKNOWN_TICKET, f"the registration has no ticket {body.ticket_number}")
    if any(ticket.checked_in_ms is not None for ticket in transferred):
        return refused(Refusal.TICKET_CHECKED_IN, "a seat that was checked in cannot change hands")
    to_another = body.person != registration.person
    splits = to_another and body.ticket_number is not None and registration.status in splits_while
    if to_another and (splits or body.ticket_number is None):
        over_limit = person_refused(context, body.person, len(transferred))
        if over_limit is not None:
            return over_limit
    if splits:
        return _split(context, body, registration, transferred[0])
    after = after_change(context, registration)
    if body.ticket_number is None:
        after.person, after.payload, after.holder = body.person, body.payload, registration.holder + 1
        contact_numbers = {
            ticket.number for ticket in transferred if ticket.payload is None
        }  # guests keep their tickets
        after.items = tuple(
            replace(ticket, holder=ticket.holder + 1) if ticket.number in contact_numbers else ticket
            for ticket in registration.items
        )
    else:
        holder = transferred[0].holder + 1
        with_new_holder = replace(
            transferred[0], holder=holder, payload=body.payload, person=body.person, claimed=UNSET
        )
        after.items = tuple(
            with_new_holder if ticket is transferred[0] else ticket for ticket in registration.items
        )
    fact = context.fact(FactKind.REGISTRATION_TRANSFERRED, after, ticket_number=body.ticket_number)
    fact.person, fact.previous = body.person, registration
    return accepted(fact)


def _as_received(item: Ticket, number: int, ticket: int) -> Ticket:
    """A ticket or its add-on in the registration of its new holder, where they have other numbers."""
    addon = UNSET if item.addon is UNSET else replace(item.addon, ticket=ticket)
    return replace(item, number=number, holder=1, renewed=UNSET, payload=None, person=UNSET, addon=addon)


def _split(context: Context, body: Transfer, registration: Registration, ticket: Ticket) -> StepResult:
    """Make a registration of its own from a ticket and its add-ons. What was paid for them goes along."""
    transferred = [ticket, *addon_tickets(registration, ticket.number)]
    new_numbers = {
        item.number: number for number, item in enumerate(transferred, context.event_state.next_ticket_number)
    }
    received_items = tuple(
        _as_received(item, new_numbers[item.number], new_numbers[ticket.number]) for item in transferred
    )
    remaining = after_change(context, registration)
    remaining.set_tickets(
        tuple(
            replace(item, active=False, passed_on=True) if item.number in new_numbers else item
            for item in registration.items
        )
    )
    new_registration = Registration(
        received_id(registration.id, ticket.number),
        registration.event,
        context.arrival,
        registration.status,
        body.person,
        body.payload,
        (),
        context.now_ms,
        context.now_ms,
        source=registration.source,
    )
    new_registration.set_tickets(received_items)
    if registration.payment is not UNSET:
        # What is only held has not been paid yet, so it keeps no money.
        unpaid_last = context.state.rules_version >= _UNPAID_LAST
        staying_minor = owed_first(remaining) if unpaid_last else methods.total_minor(remaining)
        moved_minor = max(
            0, min(methods.total_minor(new_registration), registration.payment.paid_minor - staying_minor)
        )
        paid_parts = (part for item in transferred for part in paid_for(item))
        remaining.payment, moved_money = without_money(registration.payment, moved_minor, first=paid_parts)
        new_registration.payment = methods.passed_on(registration.payment, moved_minor, tuple(moved_money))
    if registration.status is RegistrationStatus.HELD:
        new_registration.hold_number, new_registration.hold_deadline_ms = 1, registration.hold_deadline_ms
        if is_paid(new_registration):
            new_registration.status = RegistrationStatus.CONFIRMED
            new_registration.hold_number, new_registration.hold_deadline_ms = 0, None
    if not remaining.tickets():
        remaining.status, remaining.hold_deadline_ms = RegistrationStatus.CANCELLED, None
    transfer_fact = context.fact(
        FactKind.REGISTRATION_TRANSFERRED, remaining, ticket_number=body.ticket_number
    )
    transfer_fact.person, transfer_fact.previous = body.person, registration
    received_fact = context.fact(FactKind.REGISTRATION_RECEIVED, new_registration)
    if remaining.status is not RegistrationStatus.HELD:
        return accepted(transfer_fact, received_fact)
    # The remaining tickets may now be fully paid. The first fact of `after_repricing` is `transfer_fact`.
    return accepted(transfer_fact, received_fact, *after_repricing(context, transfer_fact).facts[1:])


def change_answers(context: Context, body: ChangeAnswers) -> StepResult:
    """Replace answers or names; the person stays the same. A ticket's link changes only its attendee."""
    number = context.envelope.ticket_number
    if number is None:
        return until_3.change_answers(context, body)
    registration = find_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    if registration.status not in ACTIVE:
        return refused(Refusal.NOT_ACTIVE, f"the registration is {registration.status}")
    outdated = form_refused(context, body.form_version)
    if outdated is not None:
        return outdated
    tickets = tuple(
        replace(ticket, payload=body.payload) if ticket.number == number else ticket
        for ticket in registration.items
    )
    after = after_change(context, registration, items=tickets)
    return accepted(context.fact(FactKind.REGISTRATION_CHANGED, after, ticket_number=number))


def check_in(context: Context, body: CheckIn) -> StepResult:
    """Check in a ticket once, or undo it. An add-on has no code of its own."""
    return ticket_refused(context, body) or until_3.check_in(context, body)


def ticket_refused(context: Context, body: CheckIn) -> StepResult | None:
    """Why the scanned item is no ticket, if so: it was passed on, or is an add-on."""
    event = context.event_state
    owner = event.ticket_owners.get(body.ticket_number)
    registration = event.registrations.get(owner) if owner else None
    ticket = (
        next((each for each in registration.items if each.number == body.ticket_number), None)
        if registration
        else None
    )
    if event.event.status is EventStatus.CANCELLED or ticket is None:
        return None
    if ticket.passed_on is not UNSET:
        return refused(Refusal.TICKET_REPLACED, "the ticket was passed on, and its new holder has another")
    if ticket.addon is not UNSET:
        return refused(Refusal.UNKNOWN_TICKET, f"seat {body.ticket_number} is an add-on; scan the ticket")
    return None


def _accessible_ticket(context: Context, registration: Registration, number: int) -> Ticket | None:
    """The ticket with this number, if the sender may change it."""
    ticket = active_ticket(registration, number)
    return ticket if ticket is not None and ticket.addon is UNSET and _may_change(context, ticket) else None


def _may_change(context: Context, ticket: Ticket) -> bool:
    """Whether the sender's link gives access to this item."""
    linked_number = context.envelope.ticket_number
    return linked_number is None or ticket.number == linked_number or is_addon_to(ticket, linked_number)


STEPS_4: dict[type[Command], Callable[[Context, Command], StepResult]] = {
    **until_3.STEPS_3,
    Register: register,  # type: ignore[dict-item] # each step takes the command it is filed under
    ChooseAddOn: choose_addon,  # type: ignore[dict-item]
    Cancel: cancel,  # type: ignore[dict-item]
    Move: move,  # type: ignore[dict-item]
    Transfer: transfer,  # type: ignore[dict-item]
    ChangeAnswers: change_answers,  # type: ignore[dict-item]
    CheckIn: check_in,  # type: ignore[dict-item]
    CorrectHold: correct_hold,  # type: ignore[dict-item]
    ConfirmHold: confirm_hold,  # type: ignore[dict-item]
    ReleaseHold: release_hold,  # type: ignore[dict-item]
    ExtendHold: extend_hold,  # type: ignore[dict-item]
    ExpireHold: expire_hold,  # type: ignore[dict-item]
    RecordPayment: record_payment,  # type: ignore[dict-item]
}
"""Rules version 4."""
