"""The steps of rules version 7 that mostly organizers ask for: they correct somebody's address, as its holder
can too, add a ticket to a registration, and delete the answers of guests."""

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
    """Pass on as before, or correct the contact's address: the same person goes on under another one.

    The link and the tickets that were mailed to the wrong address stop working. Tickets that were used stay
    as they are, and so do those of guests and of friends who will enter their own data.
    """
    if not body.corrects:
        decided = _with_givers_money(passing_on.transfer(context, body), body.person)
        pass_on_invoice(decided)
        return decided
    found = find_registration(context, body.registration)
    if isinstance(found, StepResult):
        return found
    if found.status not in ACTIVE:
        return refused(Refusal.NOT_ACTIVE, f"the registration is {found.status}")
    if context.envelope.ticket_number is not None:
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "a ticket's link does not change the contact")
    if body.person != found.person:
        over_limit = person_refused(context, body.person, len(found.tickets()))
        if over_limit is not None:
            return over_limit
    return with_address(context, body, found)


def with_address(context: Context, body: Transfer, found: Registration) -> StepResult:
    """Give a registration the corrected address, and the contact a new link and new tickets."""
    after = after_change(context, found, person=body.person, payload=body.payload, holder=found.holder + 1)
    friends = body.friends or ()
    after.items = tuple(
        replace(ticket, holder=ticket.holder + 1)
        if ticket.payload is None and ticket.checked_in_ms is None and ticket.number not in friends
        else ticket
        for ticket in found.items
    )
    fact = context.fact(FactKind.REGISTRATION_CHANGED, after)
    fact.reason, fact.previous = ADDRESS_CORRECTED, found
    return accepted(fact)


def _with_givers_money(decided: StepResult, person: str) -> StepResult:
    """A transfer whose money is known to be that of the former holder."""
    for fact in decided.facts:
        after, before = fact.registration, fact.previous
        given = before is not None and fact.ticket_number is None and before.person != person
        if (
            after is None
            or after.payment is UNSET
            or not (given or fact.kind is FactKind.REGISTRATION_RECEIVED)
        ):
            continue
        money = tuple(replace(each, of_giver=True) for each in after.payment.money or ())
        after.payment = replace(after.payment, money=money or UNSET)
    return decided


def remove_data(context: Context, body: RemoveAttendee) -> StepResult:
    """Encrypt a registration's data with another key as before, or that of one ticket's own holder."""
    if body.ticket_number is UNSET:
        return until_3.remove_attendee(context, body)
    found = find_registration(context, body.registration)
    if isinstance(found, StepResult):
        return found
    tickets = tuple(
        replace(ticket, payload=body.payload) if ticket.number == body.ticket_number else ticket
        for ticket in found.items
    )
    fact = context.fact(
        FactKind.REGISTRATION_CHANGED,
        after_change(context, found, items=tickets),
        ticket_number=body.ticket_number,
    )
    fact.reason = ERASURE
    return accepted(fact)


def add_ticket(context: Context, body: AddTicket) -> StepResult:
    """Add a ticket to a registration, at its price. It needs a free place that nobody waits for, unless the
    whole registration waits."""
    found = find_registration(context, body.registration)
    if isinstance(found, StepResult):
        return found
    if found.status not in ACTIVE:
        return refused(Refusal.NOT_ACTIVE, f"the registration is {found.status}")
    if context.by_registrant:
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "only the organizer adds tickets")
    ticket_type = context.event.spec.ticket_type(body.ticket_type)
    if ticket_type is None or ticket_type.addon_to is not None:
        return refused(Refusal.UNKNOWN_TICKET_TYPE, f"there is no ticket {body.ticket_type!r}")
    if len(found.tickets()) >= limits.TICKETS_PER_REGISTRATION_MAX:
        return refused(Refusal.TICKETS_PER_PERSON, f"it has {limits.TICKETS_PER_REGISTRATION_MAX} tickets")
    need = context.event_state.need_of((body.ticket_type,))
    if found.status in SEATED and (
        not fits(context.event_state, need) or must_queue_where_short(context.event_state, need)
    ):
        return refused(Refusal.FULL, f"there is no room in category {body.ticket_type!r}")
    ticket = Ticket(
        context.event_state.next_ticket_number,
        body.ticket_type,
        price_with(None, ticket_type),
        ticket_type.currency,
    )
    after = after_change(context, found)
    after.set_tickets((*found.items, ticket))
    fact = context.fact(FactKind.REGISTRATION_CHANGED, after)
    fact.reason = TICKET_ADDED
    return accepted(fact)
