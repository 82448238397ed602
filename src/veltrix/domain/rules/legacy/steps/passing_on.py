"""The steps of rules version 6 for tickets that were passed on.

A ticket becomes a registration of its own. Only while a party waits, its tickets stay together, because they
get their seats together and have one place in line. Then the giver stays the contact, and keeps only what is
theirs.
"""

from __future__ import annotations

from dataclasses import replace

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


def transfer(context: Context, body: Transfer) -> StepResult:
    """Give a registration or one ticket to another person. A party stays together only while it waits."""
    return since_4.transfer(context, body, splits_while=SEATED)


def cancel(context: Context, body: Cancel) -> StepResult:
    """Cancel as before, but a contact cannot return tickets that were passed on and stayed in the party."""
    decided = since_4.cancel(context, body)
    found = context.event_state.registrations.get(body.registration)
    if not decided.facts or found is None or not context.by_registrant or context.envelope.seat is not None:
        return decided
    others = _of_others(found)
    if not others:
        return decided
    if body.seat is not None:
        if body.seat in others:
            return refused(Refusal.UNKNOWN_SEAT, f"ticket {body.seat} was passed on")
        return decided
    own = [seat for seat in found.active_tickets() if seat.number not in others]
    if not own:
        return accepted()
    after = after_change(context, found)
    after.seats = tuple(replace(seat, active=False) if seat in own else seat for seat in found.seats)
    numbers = {seat.number for seat in own}
    set_kept(context.event.spec, found, after, numbers, context.now_ms)
    fact = context.fact(FactKind.REGISTRATION_SEAT_CANCELLED, after, seat=own[0].number)
    return after_repricing(context, fact)


def _of_others(found: Registration) -> set[int]:
    """The seats of tickets that were passed on and stayed in the party, with their add-ons."""
    tickets = {seat.number for seat in found.tickets() if seat.person is not UNSET and seat.is_transferred}
    addons = {seat.number for seat in found.seats if seat.addon and seat.addon.ticket in tickets}
    return tickets | addons
