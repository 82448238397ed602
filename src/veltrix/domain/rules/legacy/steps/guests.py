"""Frozen steps of rules versions 7 and 8 for tickets that a buyer bought for a guest.

The guest claims such a ticket by entering their data through the ticket's own link. Raising a ticket's
`holder` version invalidates its ticket code.
"""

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
    """Change answers as in version 4. A guest who enters the first data of a ticket becomes its attendee."""
    result = since_4.change_answers(context, body)
    number = context.envelope.ticket_number
    if number is None:
        return result
    for fact in result.facts:
        after, before = fact.registration, context.event_state.registrations.get(body.registration)
        assert before is not None, "otherwise it is refused"
        unclaimed = any(ticket.number == number and ticket.payload is None for ticket in before.items)
        if after is not None and unclaimed:
            after.items = tuple(
                replace(ticket, person=body.person) if ticket.number == number else ticket
                for ticket in after.items
            )
            fact.reason = TICKET_CLAIMED
    return result


def change_answers_8(context: Context, body: ChangeAnswers) -> StepResult:
    """Change answers as in version 7, and issue a new link and code if the attendee's address changed.

    A stranger may have received the first mail. A claimed ticket is marked, so that its raised holder version
    is not mistaken for a ticket transfer.
    """
    registration = context.event_state.registrations.get(body.registration)
    number = context.envelope.ticket_number
    unclaimed = registration is not None and any(
        ticket.number == number and ticket.payload is None for ticket in registration.items
    )
    result = change_answers(context, body)
    if number is None:
        return result
    for fact in result.facts:
        after = fact.registration
        assert after is not None, "it was changed"
        if unclaimed:
            after.items = tuple(
                replace(ticket, claimed=True) if ticket.number == number and ticket.holder > 1 else ticket
                for ticket in after.items
            )
        attendee = next(ticket.person for ticket in after.items if ticket.number == number)
        if attendee is not UNSET and attendee != body.person:
            after.items = tuple(
                replace(_with_new_code(ticket), person=body.person) if ticket.number == number else ticket
                for ticket in after.items
            )
            fact.reason = TICKET_CLAIMED
    return result


def renew_codes(before: Registration, after: Registration) -> None:
    """Replace the guests' ticket codes after the contact's address was corrected.

    The codes were mailed to the wrong address. The guests' links were not, and stay valid.
    """
    mailed = before.mailed_tickets()
    after.items = tuple(
        replace(_with_new_code(ticket), renewed=(*(ticket.renewed or ()), ticket.holder + 1))
        if ticket in mailed  # false for the contact's own tickets, whose `holder` has already risen
        else ticket
        for ticket in after.items
    )


def _with_new_code(ticket: Ticket) -> Ticket:
    """The ticket with its next holder version, for the same attendee."""
    claimed = ticket.payload is not None and not ticket.is_transferred
    return replace(ticket, holder=ticket.holder + 1, claimed=claimed or UNSET)
