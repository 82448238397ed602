"""The steps of rules version 6 for tickets that were passed on.

A ticket becomes a registration of its own. Only while a party waits, its tickets stay together, because they
get their seats together and have one place in line. Then the giver stays the contact, and keeps only what is
theirs.
"""

from __future__ import annotations

from msgspec import UNSET

from veltrix.domain.commands import Cancel, Transfer
from veltrix.domain.facts import FactKind
from veltrix.domain.orders.registration import SEATED, Registration
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.rules.context import Context, accepted, refused
from veltrix.domain.rules.legacy.refunds import set_kept
from veltrix.domain.rules.legacy.steps import since_4
from veltrix.domain.rules.legacy.steps.common import after_change
from veltrix.domain.rules.legacy.steps.payments import after_repricing
from veltrix.domain.values import replace


def transfer(context: Context, body: Transfer) -> StepResult:
    """Give a registration or one ticket to another person. A party stays together only while it waits."""
    return since_4.transfer(context, body, splits_while=SEATED)


def cancel(context: Context, body: Cancel) -> StepResult:
    """Cancel as before, but a contact cannot return tickets that were passed on and stayed in the party."""
    decided = since_4.cancel(context, body)
    found = context.event_state.registrations.get(body.registration)
    if (
        not decided.facts
        or found is None
        or not context.by_registrant
        or context.envelope.ticket_number is not None
    ):
        return decided
    others = _of_others(found)
    if not others:
        return decided
    if body.ticket_number is not None:
        if body.ticket_number in others:
            return refused(Refusal.UNKNOWN_TICKET, f"ticket {body.ticket_number} was passed on")
        return decided
    own = [ticket for ticket in found.active_tickets() if ticket.number not in others]
    if not own:
        return accepted()
    after = after_change(context, found)
    after.items = tuple(replace(ticket, active=False) if ticket in own else ticket for ticket in found.items)
    numbers = {ticket.number for ticket in own}
    set_kept(context.event.spec, found, after, numbers, context.now_ms)
    fact = context.fact(FactKind.REGISTRATION_TICKET_CANCELLED, after, ticket_number=own[0].number)
    return after_repricing(context, fact)


def _of_others(found: Registration) -> set[int]:
    """The tickets that were passed on and stayed in the party, with their add-ons."""
    tickets = {
        ticket.number for ticket in found.tickets() if ticket.person is not UNSET and ticket.is_transferred
    }
    addons = {ticket.number for ticket in found.items if ticket.addon and ticket.addon.ticket in tickets}
    return tickets | addons
