"""Frozen steps of rules version 5, which introduced check-in lists.

A scan that names no list checks the ticket in for the whole event, as in earlier versions.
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
"""The first rules version with check-in lists."""


def check_in(context: Context, body: CheckIn) -> StepResult:
    """Check a ticket in, up to the list's limit of visits, or undo a check-in."""
    scanned = ticket_refused(context, body) or scanned_ticket(context, body)
    if isinstance(scanned, StepResult):
        return scanned
    registration, ticket = scanned
    max_visits = 1  # 0 means unlimited
    key = ""  # the list key of a check-in for the whole event
    at_ms = context.now_ms if body.scanned_at_ms is None else min(body.scanned_at_ms, context.now_ms)
    if body.list_key is not UNSET:
        key = body.list_key
        check_in_list = context.event.spec.check_in_list(key)
        if check_in_list is None:
            return refused(Refusal.NOT_ON_LIST, f"there is no check-in list {key!r}")
        if not check_in_list.admits(registration.admitted_to(ticket.number)):
            return refused(Refusal.NOT_ON_LIST, f"the ticket is not valid for {key!r}")
        if check_in_list.window is not None and not body.undo and not check_in_list.window.contains(at_ms):
            return refused(Refusal.LIST_NOT_OPEN, f"{key!r} does not admit anybody at this time")
        max_visits = check_in_list.times
    earlier_visits = next((each for each in ticket.visits or () if each.list_key == key), None)
    # A check-in without a list and a device is stored only as `checked_in_ms`.
    if earlier_visits is None and body.list_key is UNSET and ticket.checked_in_ms is not None:
        earlier_visits = Visits(key, 1, ticket.checked_in_ms)
    if body.undo:
        if earlier_visits is None:
            return refused(Refusal.NOT_CHECKED_IN, "the ticket is not checked in here")
        return _accept_scan(
            context,
            registration,
            _with_check_in_undone(ticket, earlier_visits, whole=body.list_key is UNSET),
            body,
        )
    if earlier_visits is not None and max_visits and earlier_visits.times >= max_visits:
        by_device = f"by {earlier_visits.device} " if earlier_visits.device else ""
        return refused(Refusal.ALREADY_CHECKED_IN, f"checked in {by_device}at {earlier_visits.at_ms}")
    device = "" if body.device is UNSET else body.device
    visits = Visits(key, 1 if earlier_visits is None else earlier_visits.times + 1, at_ms, device)
    first_ms = at_ms if ticket.checked_in_ms is None else ticket.checked_in_ms
    entered = replace(ticket, checked_in_ms=first_ms)
    if body.list_key is not UNSET or device:
        entered.visits = (*_visits_on_other_lists(ticket, key), visits)
    return _accept_scan(context, registration, entered, body)


def _with_check_in_undone(ticket: Ticket, before: Visits, *, whole: bool) -> Ticket:
    """The ticket after taking back its last check-in on a list, or with `whole` all its check-ins."""
    visits = () if whole else _visits_on_other_lists(ticket, before.list_key)
    if before.times > 1 and not whole:
        visits = (*visits, replace(before, times=before.times - 1))
    return replace(ticket, visits=visits or UNSET, checked_in_ms=ticket.checked_in_ms if visits else None)


def _visits_on_other_lists(ticket: Ticket, key: str) -> tuple[Visits, ...]:
    return tuple(each for each in ticket.visits or () if each.list_key != key)


def _accept_scan(context: Context, registration: Registration, ticket: Ticket, body: CheckIn) -> StepResult:
    tickets = tuple(ticket if each.number == ticket.number else each for each in registration.items)
    kind = FactKind.TICKET_CHECK_IN_UNDONE if body.undo else FactKind.TICKET_CHECKED_IN
    fact = context.fact(kind, after_change(context, registration, items=tickets), ticket_number=ticket.number)
    fact.scan_id = body.scan_id
    return accepted(fact)


STEPS_5: dict[type[Command], Callable[[Context, Command], StepResult]] = {
    **STEPS_4,
    CheckIn: check_in,  # type: ignore[dict-item] # each step takes the command it is filed under
}
"""Rules version 5."""
