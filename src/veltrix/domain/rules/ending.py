"""The rule by which the organizer ends a ticket from a chosen day. `money/early_end.py` has an example."""

from __future__ import annotations

from veltrix.domain.commands import EndTicket
from veltrix.domain.facts import TICKET_ENDED, FactKind
from veltrix.domain.money.early_end import end_early, possible_ends
from veltrix.domain.orders.registration import RegistrationStatus
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.rules.context import Context, accepted, refused
from veltrix.domain.rules.lookup import active_ticket, find_active_registration, next_version
from veltrix.domain.rules.refunds import announcing_refund


def end_ticket(context: Context, body: EndTicket) -> StepResult:
    """End a confirmed ticket, with the rest of its group, and lower its price. No money moves here."""
    registration = find_active_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    if context.by_registrant:
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "only the organizer ends a ticket early")
    ticket = active_ticket(registration, body.ticket_number)
    if ticket is None or not ticket.admits:
        return refused(Refusal.UNKNOWN_TICKET, f"the registration has no active ticket {body.ticket_number}")
    spec = context.event.spec
    days = {day.key: day for day in possible_ends(spec, registration, ticket)}
    if registration.status is not RegistrationStatus.CONFIRMED:
        return refused(Refusal.NOT_CONFIRMED, f"the registration is {registration.status}")
    if body.from_day not in days:
        return refused(Refusal.NOT_ON_LIST, f"the ticket can end only from one of {list(days)}")
    after = next_version(context, registration)
    with announcing_refund(context, after):
        end_early(spec, after, ticket, days[body.from_day])
    number = ticket.part_of or ticket.number
    return accepted(
        context.fact(FactKind.REGISTRATION_CHANGED, after, ticket_number=number, reason=TICKET_ENDED)
    )
