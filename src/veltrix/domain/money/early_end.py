"""Ends a ticket of a multi-day event before its last day, as for a student who leaves a course.

Ada paid €240 for ten evenings, and leaves from the fifth on. Her ticket keeps four evenings and costs €96, so
`allocation.settle` owes her €144. Had she paid €50, she would still owe €46. No fee arises, because the
ticket stays sold. It also keeps its place and its add-ons.
"""

from __future__ import annotations

from veltrix.domain.events.event import Day, EventSpec
from veltrix.domain.money.day_refunds import bought_days, price_excluding_days
from veltrix.domain.orders.registration import Registration, Ticket
from veltrix.domain.slots.schedule import ticket_schedule
from veltrix.domain.values import replace


def possible_ends(spec: EventSpec, registration: Registration, ticket: Ticket) -> list[Day]:
    """Return the days from which the ticket can end: it keeps a bought day, and loses none that was used.

    A day that was cancelled without a refund is still part of the price, so it can be the first lost day.
    """
    if not ticket.admits:
        return []
    days = [entry.period for entry in ticket_schedule(spec, registration, ticket) if not entry.slot]
    bought, group = bought_days(spec, registration, ticket), registration.group_of(ticket)
    held = [day for day in days if not day.cancelled]
    first_bought = next((day for day in held if day in bought), None)
    if first_bought is None:
        return []
    used = [day for day in held if any(member.is_checked_in(day) for member in group)]
    later = days[max(map(days.index, (first_bought, *used))) + 1 :]
    return [day for day in later if not day.cancelled or (day in bought and not day.refund)]


def end_early(spec: EventSpec, after: Registration, ticket: Ticket, from_day: Day) -> None:
    """Take `from_day` and the later days off the ticket and the rest of its group, in place in `after`."""
    position = spec.days.index(from_day)
    kept_days = tuple(day.key for day in spec.days[:position] if ticket.keeps(day))
    group = after.group_of(ticket)

    def ended(member: Ticket) -> Ticket:
        price_minor = price_excluding_days(spec, after, member, spec.days[position:])
        return replace(member, kept_days=kept_days, price_minor=price_minor)

    after.items = tuple(ended(item) if item in group else item for item in after.items)
