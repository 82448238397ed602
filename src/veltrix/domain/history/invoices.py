"""Builds invoice lines as rules 10 did: from tickets and payments instead of charges.

Prices include tax, and amounts are in minor units. A line marked `kept` charges a cancellation fee.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import UNSET

from veltrix.domain.events.event import Event, EventSpec, EventStatus, TicketType
from veltrix.domain.orders.registration import (
    SEATED,
    AddOnStatus,
    InvoiceLine,
    Registration,
    RegistrationStatus,
    Ticket,
)
from veltrix.domain.values import replace


def lines_by_old_rules(event: Event, registration: Registration, language: str) -> tuple[InvoiceLine, ...]:
    """Return the lines for a registration's places and cancellation fees, without transferred tickets.

    For a cancelled event, only what was invoiced and paid is charged, as a fee, until it is refunded.
    """
    takes_place = event.status is not EventStatus.CANCELLED
    ticket_lines = []
    for ticket, price_minor in _charged(registration, takes_place=takes_place):
        is_fee = not (takes_place and ticket.has_place and registration.status in SEATED)
        undecided = is_fee and ticket.kept_minor is UNSET
        for line in _parts(event.spec, ticket, price_minor, language):
            worth_minor = 0 if is_fee and line.worth_minor else line.worth_minor  # a fee benefits no donor
            ticket_lines.append(
                replace(line, worth_minor=worth_minor, kept=is_fee or UNSET, undecided=undecided or UNSET)
            )
    # Merge the lines that differ only in their ticket.
    ticket_numbers_by_line: dict[InvoiceLine, list[int]] = {}
    for line in ticket_lines:
        ticket_numbers_by_line.setdefault(replace(line, ticket_numbers=()), []).extend(line.ticket_numbers)
    return tuple(
        replace(line, ticket_numbers=tuple(sorted(ticket_numbers)))
        for line, ticket_numbers in ticket_numbers_by_line.items()
    )


def _charged(registration: Registration, *, takes_place: bool) -> list[tuple[Ticket, int]]:
    """The tickets that cost something or are free, each with what is charged for it.

    A cancelled ticket is charged its fee. `_undecided` handles the tickets whose fee is not decided yet.
    """
    if registration.status is RegistrationStatus.WAITLISTED:
        return []
    own = [ticket for ticket in registration.items if ticket.passed_on is not True]
    seated = takes_place and registration.status in SEATED
    charged = {
        ticket.number: ticket.price_minor if ticket.kept_minor is UNSET else ticket.kept_minor
        for ticket in own
        if ticket.kept_minor is not UNSET or (seated and ticket.has_place)
    }
    lost = [ticket for ticket in own if ticket.number not in charged]
    charged |= _undecided(registration, lost, sum(charged.values()), takes_place=takes_place)
    # A free ticket is listed with a charge of zero, but a cancelled ticket with a fee of zero is left out.
    return [
        (ticket, charged[ticket.number])
        for ticket in own
        if ticket.number in charged and (charged[ticket.number] or ticket.kept_minor is UNSET)
    ]


def _undecided(
    registration: Registration, lost: Sequence[Ticket], other_charges_minor: int, *, takes_place: bool
) -> dict[int, int]:
    """Return the charge by ticket number for `lost` tickets whose refund is undecided.

    Each is charged as on the valid invoice, as far as the money is still there, last ticket first. Money that
    came late or was not enough is not invoiced, unless the event is cancelled.
    """
    invoice = registration.invoices[-1] if registration.invoices else None
    if invoice is None or invoice.cancels or registration.payment is UNSET:
        return {}
    charges: dict[int, int] = {}
    for ticket in reversed(lost):
        if ticket.addon is UNSET or ticket.addon.status is AddOnStatus.GIVEN:
            lines = [line for line in invoice.lines if ticket.number in line.ticket_numbers]
            charges[ticket.number] = sum(
                line.price_minor for line in lines if line.ticket_type == ticket.ticket_type
            )
    left_minor = registration.payment.paid_minor - other_charges_minor
    returned_minor = sum(each.amount_minor for each in registration.payment.returned or ())
    if takes_place and left_minor + returned_minor < sum(charges.values()):
        return {}
    for number, charge_minor in charges.items():
        charges[number] = max(0, min(left_minor, charge_minor))
        left_minor -= charges[number]
    return {number: charge_minor for number, charge_minor in charges.items() if charge_minor}


def _parts(spec: EventSpec, ticket: Ticket, price_minor: int, language: str) -> list[InvoiceLine]:
    """A ticket's lines: one, or one for each part with a tax rate of its own. They add up to its price."""
    ticket_type = spec.ticket_type(ticket.ticket_type)
    if ticket_type is None:
        return [InvoiceLine(ticket.ticket_type, ticket.ticket_type, (ticket.number,), price_minor)]
    title = ticket_type.title.best(language)
    worth_minor = UNSET if ticket_type.worth_minor is None else min(ticket_type.worth_minor, price_minor)
    lines = [
        InvoiceLine(
            f"{title} – {part.title.best(language)}",
            ticket.ticket_type,
            (ticket.number,),
            part_minor,
            part.rate_bp,
        )
        for part, part_minor in zip(
            ticket_type.tax_parts, _part_prices(ticket_type, price_minor), strict=True
        )
        if part_minor
    ]
    rest_minor = price_minor - sum(line.price_minor for line in lines)
    if rest_minor or not lines:
        rest = InvoiceLine(
            title,
            ticket.ticket_type,
            (ticket.number,),
            rest_minor,
            ticket_type.tax_bp,
            worth_minor=worth_minor,
        )
        lines.insert(0, rest)
    return lines


def _part_prices(ticket_type: TicketType, price_minor: int) -> list[int]:
    """What the parts of a ticket cost at this price: a discount lowers all of them alike."""
    list_minor = ticket_type.price_minor
    prices: list[int] = []
    list_total_minor = previous_total_minor = 0
    for part in ticket_type.tax_parts:
        list_total_minor += part.price_minor
        # Scale the running total and round half up, so that rounding errors do not accumulate.
        scaled_total_minor = (
            (2 * price_minor * list_total_minor + list_minor) // (2 * list_minor) if list_minor else 0
        )
        prices.append(scaled_total_minor - previous_total_minor)
        previous_total_minor = scaled_total_minor
    return prices
