"""The steps of rules versions 7 and 8 that give a ticket to the person it was bought for."""

from __future__ import annotations

from dataclasses import replace

from msgspec import UNSET

from veltrix.domain.commands import ChangeAnswers
from veltrix.domain.facts import TICKET_CLAIMED
from veltrix.domain.orders.registration import Registration, Ticket
from veltrix.domain.outcomes import StepResult
from veltrix.domain.rules.context import Context
from veltrix.domain.rules.legacy.steps import since_4


def change_answers(context: Context, body: ChangeAnswers) -> StepResult:
    """As before. Whoever enters their data by the link of a ticket that has none is its attendee from then
    on, as if they had been registered with their address."""
    decided = since_4.change_answers(context, body)
    number = context.envelope.seat
    for fact in decided.facts if number is not None else ():
        after, before = fact.registration, context.event_state.registrations.get(body.registration)
        assert before is not None, "otherwise it is refused"
        if after is not None and any(seat.number == number and seat.box is None for seat in before.seats):
            after.seats = tuple(
                replace(seat, person=body.person) if seat.number == number else seat for seat in after.seats
            )
            fact.reason = TICKET_CLAIMED
    return decided


def change_answers_8(context: Context, body: ChangeAnswers) -> StepResult:
    """As before. If the person has another address, they get a new link and code there: a stranger may
    have the first mail. Whoever claims a ticket was not given it by somebody else, whatever its holder
    version is."""
    found, number = context.event_state.registrations.get(body.registration), context.envelope.seat
    unclaimed = found is not None and any(seat.number == number and seat.box is None for seat in found.seats)
    decided = change_answers(context, body)
    for fact in decided.facts if number is not None else ():
        after = fact.registration
        assert after is not None, "it was changed"
        if unclaimed:
            after.seats = tuple(
                replace(seat, claimed=True) if seat.number == number and seat.holder > 1 else seat
                for seat in after.seats
            )
        known = next(seat.person for seat in after.seats if seat.number == number)
        if known is not UNSET and known != body.person:
            after.seats = tuple(
                replace(_with_new_code(seat), person=body.person) if seat.number == number else seat
                for seat in after.seats
            )
            fact.reason = TICKET_CLAIMED
    return decided


def renew_codes(before: Registration, after: Registration) -> None:
    """Replace friends' codes too, after the contact's address was corrected: they were mailed to the wrong
    one. Their links were not, and stay valid."""
    mailed = before.mailed_tickets()
    after.seats = tuple(
        replace(_with_new_code(seat), renewed=(*(seat.renewed or ()), seat.holder + 1))
        if seat in mailed  # those of the contact have changed already
        else seat
        for seat in after.seats
    )


def _with_new_code(seat: Ticket) -> Ticket:
    """The ticket with its next holder version, for the same attendee."""
    claimed = seat.box is not None and not seat.is_transferred
    return replace(seat, holder=seat.holder + 1, claimed=claimed or UNSET)
