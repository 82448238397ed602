"""Frozen steps of rules version 7 that mostly organizers request.

They correct a contact's e-mail address, add a ticket to a registration, and erase a guest's answers.
"""

from __future__ import annotations

from msgspec import UNSET

from veltrix.domain.commands import AddTicket, RemoveAttendee, Transfer
from veltrix.domain.facts import ADDRESS_CORRECTED, ERASURE, TICKET_ADDED, FactKind
from veltrix.domain.orders.registration import ACTIVE, SEATED, Registration, Ticket
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.rules.context import Context, accepted, refused
from veltrix.domain.rules.legacy import limits
from veltrix.domain.rules.legacy.codes import price_with
from veltrix.domain.rules.legacy.seating import fits, must_queue_where_short
from veltrix.domain.rules.legacy.steps import passing_on, until_3
from veltrix.domain.rules.legacy.steps.admission import person_refused
from veltrix.domain.rules.legacy.steps.common import after_change, find_registration
from veltrix.domain.rules.legacy.steps.invoices import pass_on_invoice
from veltrix.domain.values import replace


def transfer(context: Context, body: Transfer) -> StepResult:
    """Transfer as in version 6, or with `corrects` only correct the contact's e-mail address.

    A correction invalidates the link and the tickets that were mailed to the wrong address. Checked-in
    tickets and those of guests stay valid.
    """
    if not body.corrects:
        result = _with_givers_money(passing_on.transfer(context, body), body.person)
        pass_on_invoice(result)
        return result
    registration = find_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    if registration.status not in ACTIVE:
        return refused(Refusal.NOT_ACTIVE, f"the registration is {registration.status}")
    if context.envelope.ticket_number is not None:
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "a ticket's link does not change the contact")
    if body.person != registration.person:
        over_limit = person_refused(context, body.person, len(registration.tickets()))
        if over_limit is not None:
            return over_limit
    return with_address(context, body, registration)


def with_address(context: Context, body: Transfer, registration: Registration) -> StepResult:
    """Give a registration the corrected address, and the contact a new link and new tickets."""
    after = after_change(
        context, registration, person=body.person, payload=body.payload, holder=registration.holder + 1
    )
    # `friends` lists the tickets that guests have not claimed yet, whose links must stay valid.
    guest_ticket_numbers = body.friends or ()
    after.items = tuple(
        replace(ticket, holder=ticket.holder + 1)
        if ticket.payload is None
        and ticket.checked_in_ms is None
        and ticket.number not in guest_ticket_numbers
        else ticket
        for ticket in registration.items
    )
    fact = context.fact(FactKind.REGISTRATION_CHANGED, after)
    fact.reason, fact.previous = ADDRESS_CORRECTED, registration
    return accepted(fact)


def _with_givers_money(result: StepResult, person: str) -> StepResult:
    """Mark all money in a transfer's facts as paid by the former holder."""
    for fact in result.facts:
        after, before = fact.registration, fact.previous
        changed_holder = before is not None and fact.ticket_number is None and before.person != person
        has_new_holder = changed_holder or fact.kind is FactKind.REGISTRATION_RECEIVED
        if after is None or after.payment is UNSET or not has_new_holder:
            continue
        money = tuple(replace(each, of_giver=True) for each in after.payment.money or ())
        after.payment = replace(after.payment, money=money or UNSET)
    return result


def remove_data(context: Context, body: RemoveAttendee) -> StepResult:
    """Encrypt a registration's data with another key as before, or that of one ticket's own holder."""
    if body.ticket_number is UNSET:
        return until_3.remove_attendee(context, body)
    registration = find_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    tickets = tuple(
        replace(ticket, payload=body.payload) if ticket.number == body.ticket_number else ticket
        for ticket in registration.items
    )
    fact = context.fact(
        FactKind.REGISTRATION_CHANGED,
        after_change(context, registration, items=tickets),
        ticket_number=body.ticket_number,
    )
    fact.reason = ERASURE
    return accepted(fact)


def add_ticket(context: Context, body: AddTicket) -> StepResult:
    """Add a ticket to a registration, at its price. It needs a free place that nobody waits for, unless the
    whole registration waits."""
    registration = find_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    if registration.status not in ACTIVE:
        return refused(Refusal.NOT_ACTIVE, f"the registration is {registration.status}")
    if context.by_registrant:
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "only the organizer adds tickets")
    ticket_type = context.event.spec.ticket_type(body.ticket_type)
    if ticket_type is None or ticket_type.addon_to is not None:
        return refused(Refusal.UNKNOWN_TICKET_TYPE, f"there is no ticket {body.ticket_type!r}")
    if len(registration.tickets()) >= limits.TICKETS_PER_REGISTRATION_MAX:
        return refused(Refusal.TICKETS_PER_PERSON, f"it has {limits.TICKETS_PER_REGISTRATION_MAX} tickets")
    need = context.event_state.need_of((body.ticket_type,))
    if registration.status in SEATED and (
        not fits(context.event_state, need) or must_queue_where_short(context.event_state, need)
    ):
        return refused(Refusal.FULL, f"there is no room in category {body.ticket_type!r}")
    ticket = Ticket(
        context.event_state.next_ticket_number,
        body.ticket_type,
        price_with(None, ticket_type),
        ticket_type.currency,
    )
    after = after_change(context, registration)
    after.set_tickets((*registration.items, ticket))
    fact = context.fact(FactKind.REGISTRATION_CHANGED, after)
    fact.reason = TICKET_ADDED
    return accepted(fact)
