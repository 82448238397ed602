"""The steps of rules version 5: tickets are checked in on the event's check-in lists.

A scan for no list is for the whole event, as before.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from msgspec import UNSET

from veltrix.domain.commands import CheckIn, Command
from veltrix.domain.facts import FactKind
from veltrix.domain.orders.registration import Registration, Ticket, Visits
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.rules.context import Context, accepted, refused
from veltrix.domain.rules.legacy.steps.common import after_change, scanned_ticket
from veltrix.domain.rules.legacy.steps.since_4 import STEPS_4, ticket_refused
from veltrix.domain.values import replace

CHECK_IN_LISTS: Final = 5
"""The rules version from which on events can have check-in lists."""


def check_in(context: Context, body: CheckIn) -> StepResult:
    """Check in a ticket on a list as often as that allows, or take back one check-in."""
    scanned = ticket_refused(context, body) or scanned_ticket(context, body)
    if isinstance(scanned, StepResult):
        return scanned
    found, ticket = scanned
    times, key = 1, ""
    at_ms = context.now_ms if body.scanned_at_ms is None else min(body.scanned_at_ms, context.now_ms)
    if body.list_key is not UNSET:
        key = body.list_key
        wanted = context.event.spec.check_in_list(key)
        if wanted is None:
            return refused(Refusal.NOT_ON_LIST, f"there is no check-in list {key!r}")
        if not wanted.admits(found.admitted_to(ticket.number)):
            return refused(Refusal.NOT_ON_LIST, f"the ticket is not valid for {key!r}")
        if wanted.window is not None and not body.undo and not wanted.window.contains(at_ms):
            return refused(Refusal.LIST_NOT_OPEN, f"{key!r} does not admit anybody at this time")
        times = wanted.times
    before = next((each for each in ticket.visits or () if each.list_key == key), None)
    if before is None and body.list_key is UNSET and ticket.checked_in_ms is not None:
        before = Visits(key, 1, ticket.checked_in_ms)
    if body.undo:
        if before is None:
            return refused(Refusal.NOT_CHECKED_IN, "the ticket is not checked in here")
        return _changed(context, found, _taken_back(ticket, before, whole=body.list_key is UNSET), body)
    if before is not None and times and before.times >= times:
        by = f"by {before.device} " if before.device else ""
        return refused(Refusal.ALREADY_CHECKED_IN, f"checked in {by}at {before.at_ms}")
    device = "" if body.device is UNSET else body.device
    visits = Visits(key, 1 if before is None else before.times + 1, at_ms, device)
    first_ms = at_ms if ticket.checked_in_ms is None else ticket.checked_in_ms
    entered = replace(ticket, checked_in_ms=first_ms)
    if body.list_key is not UNSET or device:
        entered.visits = (*_others(ticket, key), visits)
    return _changed(context, found, entered, body)


def _taken_back(ticket: Ticket, before: Visits, *, whole: bool) -> Ticket:
    """The ticket after taking back its last check-in on a list, or with `whole` all its check-ins."""
    visits = () if whole else _others(ticket, before.list_key)
    if before.times > 1 and not whole:
        visits = (*visits, replace(before, times=before.times - 1))
    return replace(ticket, visits=visits or UNSET, checked_in_ms=ticket.checked_in_ms if visits else None)


def _others(ticket: Ticket, key: str) -> tuple[Visits, ...]:
    return tuple(each for each in ticket.visits or () if each.list_key != key)


def _changed(context: Context, found: Registration, ticket: Ticket, body: CheckIn) -> StepResult:
    tickets = tuple(ticket if each.number == ticket.number else each for each in found.items)
    kind = FactKind.TICKET_CHECK_IN_UNDONE if body.undo else FactKind.TICKET_CHECKED_IN
    fact = context.fact(kind, after_change(context, found, items=tickets), ticket_number=ticket.number)
    fact.scan_id = body.scan_id
    return accepted(fact)


STEPS_5: dict[type[Command], Callable[[Context, Command], StepResult]] = {
    **STEPS_4,
    CheckIn: check_in,  # type: ignore[dict-item] # each step takes the command it is filed under
}
"""Rules version 5."""
