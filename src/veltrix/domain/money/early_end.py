"""Ends a ticket of a multi-day event before its last day, as for a student who leaves a course.

Ada paid €240 for ten evenings, and leaves from the fifth on. Her ticket keeps four evenings and costs €96, so
`allocation.settle` owes her €144. Had she paid €50, she would still owe €46. No fee arises, because the
ticket stays sold. It also keeps its place and its add-ons.

Suppose that the second evening was cancelled without a refund, and an eleventh was added to make up for it.
Ada loses the second evening together with the eleventh, and pays for three.
"""

from __future__ import annotations

from msgspec import UNSET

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
    later_days = spec.days[spec.days.index(from_day) :]
    replaced_days = _replaced_days(spec, after, ticket)
    lost_days = [*later_days, *(replaced_days[day.key] for day in later_days if day.key in replaced_days)]
    kept_days = tuple(day.key for day in spec.days if ticket.keeps(day) and day not in lost_days)
    group = after.group_of(ticket)

    def ended(member: Ticket) -> Ticket:
        price_minor = price_excluding_days(spec, after, member, lost_days)
        return replace(member, kept_days=kept_days, price_minor=price_minor)

    after.items = tuple(ended(item) if item in group else item for item in after.items)


def _replaced_days(spec: EventSpec, registration: Registration, ticket: Ticket) -> dict[str, Day]:
    """Return the bought days that were cancelled without a refund, by the key of their make-up day.

    Days that were added after the purchase make up for the cancelled days in the order of their dates.
    """
    bought = bought_days(spec, registration, replace(ticket, kept_days=UNSET))
    # Days before the first bought one are those that a late buyer has missed.
    days = spec.days[spec.days.index(bought[0]) :] if bought else ()
    added_keys = [
        day.key
        for day in days
        if day not in bought and not day.cancelled and spec.day_admits(day.key, (ticket.ticket_type,))
    ]
    return dict(zip(added_keys, (day for day in bought if day.cancelled and not day.refund), strict=False))
