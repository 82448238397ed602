"""Frozen steps of rules version 6 for ticket transfers.

A transferred ticket becomes a registration of its own. On the waitlist, however, the tickets of one
registration (a party) stay together, because they share one position. The giver then remains the contact, but
cannot cancel the transferred tickets.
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
    """Cancel as in version 4, but a contact cannot cancel transferred tickets that stayed in the party."""
    result = since_4.cancel(context, body)
    registration = context.event_state.registrations.get(body.registration)
    by_contact = context.by_registrant and context.envelope.ticket_number is None
    if not result.facts or registration is None or not by_contact:
        return result
    transferred_numbers = _transferred_numbers(registration)
    if not transferred_numbers:
        return result
    if body.ticket_number is not None:
        if body.ticket_number in transferred_numbers:
            return refused(Refusal.UNKNOWN_TICKET, f"ticket {body.ticket_number} was passed on")
        return result
    own_tickets = [
        ticket for ticket in registration.active_tickets() if ticket.number not in transferred_numbers
    ]
    if not own_tickets:
        return accepted()
    after = after_change(context, registration)
    after.items = tuple(
        replace(ticket, active=False) if ticket in own_tickets else ticket for ticket in registration.items
    )
    numbers = {ticket.number for ticket in own_tickets}
    set_kept(context.event.spec, registration, after, numbers, context.now_ms)
    fact = context.fact(FactKind.REGISTRATION_TICKET_CANCELLED, after, ticket_number=own_tickets[0].number)
    return after_repricing(context, fact)


def _transferred_numbers(registration: Registration) -> set[int]:
    """The tickets that were passed on and stayed in the party, with their add-ons."""
    tickets = {
        ticket.number
        for ticket in registration.tickets()
        if ticket.person is not UNSET and ticket.is_transferred
    }
    addons = {
        ticket.number for ticket in registration.items if ticket.addon and ticket.addon.ticket in tickets
    }
    return tickets | addons
