"""The rule for checking in a scanned ticket, and for undoing a check-in.

At a simple event, a ticket is admitted once. Other events have check-in lists, each for a separate entrance
such as a day or a workshop. A weekend ticket may be admitted once on Saturday's list and once on Sunday's. It
then has two `Visits` records, one per list, while `checked_in_ms` keeps the time of its first check-in.
"""

from __future__ import annotations

from msgspec import UNSET

from veltrix.domain.commands import CheckIn
from veltrix.domain.events.event import EventStatus
from veltrix.domain.facts import FactKind
from veltrix.domain.orders.registration import Registration, RegistrationStatus, Ticket, Visits
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.rules.context import Context, accepted, refused
from veltrix.domain.rules.lookup import next_version, tickets_with
from veltrix.domain.slots.schedule import allowed_check_ins, ticket_schedule
from veltrix.domain.slots.spanning import extended_to_last_slot
from veltrix.domain.values import replace


def check_in(context: Context, body: CheckIn) -> StepResult:
    """Check in a ticket, or undo a check-in.

    If the event has days, a scan that names no list uses the list of the current or next day.
    """
    scanned = _scanned_ticket(context, body)
    if isinstance(scanned, StepResult):
        return scanned
    registration, ticket = scanned
    # A scanner that was offline reports the time of the scan, which must not lie in the future.
    at_ms = context.now_ms if body.scanned_at_ms is None else min(body.scanned_at_ms, context.now_ms)
    fact_kind = FactKind.TICKET_CHECK_IN_UNDONE if body.undo else FactKind.TICKET_CHECKED_IN
    # Rescheduling an event can make used tickets valid again. Scans before that time no longer count.
    revalidated_ms = context.event.moves.revalidated_ms
    if at_ms == context.now_ms:  # a scan after a rescheduling counts, even in the same millisecond
        at_ms = max(at_ms, revalidated_ms)
    is_for_held_day = any(day.key == body.list_key for day in context.event.spec.held_days())
    if 0 <= at_ms < revalidated_ms and not is_for_held_day:
        # An old scan, uploaded late: record it, but leave the ticket unused.
        return _record_scan(context, fact_kind, registration, ticket, body)
    spec = context.event.spec
    # Extend the event to the end of its last time slot before looking up the current day.
    spec = extended_to_last_slot(spec) if spec.days else spec
    day = spec.current_day(at_ms) if body.list_key is UNSET else None
    if day is not None:
        body = replace(body, list_key=day.key)
    allowed_times = 1
    list_key = body.list_key or ""
    if body.list_key is not UNSET:
        check_in_list = spec.check_in_list(list_key)
        if check_in_list is None:
            return refused(Refusal.NOT_ON_LIST, f"there is no check-in list {list_key!r}")
        # The number of check-ins allowed: 0 for unlimited, None if the list does not admit the ticket.
        list_limit = allowed_check_ins(spec, check_in_list, registration, ticket)
        if list_limit is None:
            return refused(Refusal.NOT_ON_LIST, _why_not_on_list(context, registration, ticket, list_key))
        window = None if body.undo else check_in_list.window
        if window is not None and not window.contains(at_ms):
            return refused(Refusal.LIST_NOT_OPEN, f"{list_key!r} does not admit anybody at this time")
        allowed_times = list_limit
    previous_visits = next((visits for visits in ticket.visits or () if visits.list_key == list_key), None)
    # A check-in without a list or a device is stored only as `checked_in_ms`.
    if previous_visits is None and body.list_key is UNSET and ticket.checked_in_ms is not None:
        previous_visits = Visits(list_key, times=1, at_ms=ticket.checked_in_ms)
    if body.undo:
        if previous_visits is None:
            return refused(Refusal.NOT_CHECKED_IN, "the ticket is not checked in here")
        changed = _without_check_in(ticket, previous_visits, body)
    elif previous_visits is not None and allowed_times and previous_visits.times >= allowed_times:
        by_device = f"by {previous_visits.device} " if previous_visits.device else ""
        return refused(Refusal.ALREADY_CHECKED_IN, f"checked in {by_device}at {previous_visits.at_ms}")
    else:
        visits = Visits(
            list_key,
            times=1 if previous_visits is None else previous_visits.times + 1,
            at_ms=at_ms,
            device=body.device or "",
        )
        changed = _with_check_in(ticket, visits, body)
    return _record_scan(context, fact_kind, registration, changed, body)


def _record_scan(
    context: Context, kind: FactKind, registration: Registration, ticket: Ticket, body: CheckIn
) -> StepResult:
    after = next_version(context, registration, items=tickets_with(registration, ticket))
    fact = context.fact(kind, after, ticket_number=ticket.number)
    fact.scan_id = body.scan_id
    return accepted(fact)


def _why_not_on_list(context: Context, registration: Registration, ticket: Ticket, list_key: str) -> str:
    """Explain why the list does not admit the ticket, naming the ticket's days if the day is wrong."""
    spec = context.event.spec
    explanation = f"the ticket is not valid for {list_key!r}"
    if spec.day(list_key) is None:
        return explanation
    ticket_days = {entry.day for entry in ticket_schedule(spec, registration, ticket)}
    days = [day.key for day in spec.scheduled_days() if day.key in ticket_days]
    return f"{explanation}; its days are {days}" if days and list_key not in days else explanation


def _scanned_ticket(context: Context, body: CheckIn) -> tuple[Registration, Ticket] | StepResult:
    """Return the confirmed ticket with the scanned number and its registration, or a refusal."""
    event = context.event_state
    if event.event.status is EventStatus.CANCELLED:
        return refused(Refusal.EVENT_CANCELLED, "the event is cancelled")
    registration_id = event.ticket_owners.get(body.ticket_number)
    registration = event.registrations.get(registration_id) if registration_id else None
    tickets = () if registration is None else registration.items
    ticket = next((ticket for ticket in tickets if ticket.number == body.ticket_number), None)
    if ticket is not None and ticket.passed_on is not UNSET:
        return refused(Refusal.TICKET_REPLACED, "the ticket was passed on, and its new holder has another")
    if ticket is not None and ticket.addon is not UNSET:
        return refused(Refusal.UNKNOWN_TICKET, f"seat {body.ticket_number} is an add-on; scan the ticket")
    if registration is None or ticket is None or not ticket.active or ticket.donation:
        return refused(Refusal.UNKNOWN_TICKET, f"there is no active seat {body.ticket_number}")
    # `holder` is a counter in the QR code. A transfer raises it, which invalidates the old code.
    if ticket.holder != body.holder:
        return refused(Refusal.TICKET_REPLACED, "the seat has a newer ticket")
    if registration.is_test_mode:
        return refused(Refusal.TEST_MODE_TICKET, "no money was paid for the ticket")
    if registration.status is not RegistrationStatus.CONFIRMED:
        return refused(Refusal.NOT_CONFIRMED, f"the registration is {registration.status}")
    return registration, ticket


def _with_check_in(ticket: Ticket, visits: Visits, body: CheckIn) -> Ticket:
    first_ms = visits.at_ms if ticket.checked_in_ms is None else ticket.checked_in_ms
    changed = replace(ticket, checked_in_ms=first_ms)
    if body.list_key is not UNSET or visits.device:
        changed.visits = (*_visits_of_other_lists(ticket, visits.list_key), visits)
    return changed


def _without_check_in(ticket: Ticket, previous_visits: Visits, body: CheckIn) -> Ticket:
    """Return the ticket with its last check-in on the list removed, or all check-ins if no list is named."""
    visits: tuple[Visits, ...] = ()
    if body.list_key is not UNSET:
        visits = _visits_of_other_lists(ticket, previous_visits.list_key)
        if previous_visits.times > 1:
            visits = (*visits, replace(previous_visits, times=previous_visits.times - 1))
    return replace(ticket, visits=visits or UNSET, checked_in_ms=ticket.checked_in_ms if visits else None)


def _visits_of_other_lists(ticket: Ticket, list_key: str) -> tuple[Visits, ...]:
    return tuple(visits for visits in ticket.visits or () if visits.list_key != list_key)
