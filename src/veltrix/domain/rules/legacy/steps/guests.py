"""The steps of rules versions 7 and 8 that give a ticket to the person it was bought for."""

from __future__ import annotations

from msgspec import UNSET

from veltrix.domain.commands import ChangeAnswers
from veltrix.domain.facts import TICKET_CLAIMED
from veltrix.domain.orders.registration import Registration, Ticket
from veltrix.domain.outcomes import StepResult
from veltrix.domain.rules.context import Context
from veltrix.domain.rules.legacy.steps import since_4
from veltrix.domain.values import replace


def change_answers(context: Context, body: ChangeAnswers) -> StepResult:
    """As before. Whoever enters their data by the link of a ticket that has none is its attendee from then
    on, as if they had been registered with their address."""
    decided = since_4.change_answers(context, body)
    number = context.envelope.ticket_number
    for fact in decided.facts if number is not None else ():
        after, before = fact.registration, context.event_state.registrations.get(body.registration)
        assert before is not None, "otherwise it is refused"
        if after is not None and any(
            ticket.number == number and ticket.payload is None for ticket in before.items
        ):
            after.items = tuple(
                replace(ticket, person=body.person) if ticket.number == number else ticket
                for ticket in after.items
            )
            fact.reason = TICKET_CLAIMED
    return decided


def change_answers_8(context: Context, body: ChangeAnswers) -> StepResult:
    """As before. If the person has another address, they get a new link and code there: a stranger may
    have the first mail. Whoever claims a ticket was not given it by somebody else, whatever its holder
    version is."""
    found, number = context.event_state.registrations.get(body.registration), context.envelope.ticket_number
    unclaimed = found is not None and any(
        ticket.number == number and ticket.payload is None for ticket in found.items
    )
    decided = change_answers(context, body)
    for fact in decided.facts if number is not None else ():
        after = fact.registration
        assert after is not None, "it was changed"
        if unclaimed:
            after.items = tuple(
                replace(ticket, claimed=True) if ticket.number == number and ticket.holder > 1 else ticket
                for ticket in after.items
            )
        known = next(ticket.person for ticket in after.items if ticket.number == number)
        if known is not UNSET and known != body.person:
            after.items = tuple(
                replace(_with_new_code(ticket), person=body.person) if ticket.number == number else ticket
                for ticket in after.items
            )
            fact.reason = TICKET_CLAIMED
    return decided


def renew_codes(before: Registration, after: Registration) -> None:
    """Replace friends' codes too, after the contact's address was corrected: they were mailed to the wrong
    one. Their links were not, and stay valid."""
    mailed = before.mailed_tickets()
    after.items = tuple(
        replace(_with_new_code(ticket), renewed=(*(ticket.renewed or ()), ticket.holder + 1))
        if ticket in mailed  # those of the contact have changed already
        else ticket
        for ticket in after.items
    )


def _with_new_code(ticket: Ticket) -> Ticket:
    """The ticket with its next holder version, for the same attendee."""
    claimed = ticket.payload is not None and not ticket.is_transferred
    return replace(ticket, holder=ticket.holder + 1, claimed=claimed or UNSET)
