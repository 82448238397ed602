"""Computes the lines of an invoice under the frozen rules versions 7 to 10, for `steps/invoices.py`.

Prices include tax, and amounts are in minor units. A line marked `kept` charges a cancellation fee.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from typing import Final

from msgspec import UNSET

from veltrix.domain.events.event import Event, EventSpec, EventStatus, TicketType
from veltrix.domain.orders.registration import (
    SEATED,
    AddOnStatus,
    EncryptedPayload,
    Invoice,
    InvoiceLine,
    Registration,
    RegistrationStatus,
    Ticket,
)
from veltrix.domain.values import replace

KEPT_IN_PART: Final = 8
"""The first rules version in which a cancelled event's invoice keeps charging a partial payment."""

SAYS_UNDECIDED: Final = 9
"""The first rules version that marks a line whose fee the organizer has not decided yet."""

KEPT_IS_WORTHLESS: Final = 9
"""The first rules version in which a cancellation fee counts as no benefit to a donor."""


def total_of(lines: Iterable[InvoiceLine]) -> int:
    """The sum with taxes."""
    return sum(line.price_minor * len(line.ticket_numbers) for line in lines)


def open_invoice(registration: Registration) -> Invoice | None:
    """Return the valid invoice: the last one, unless it is a cancellation."""
    last = registration.invoices[-1] if registration.invoices else None
    return None if last is None or last.cancels else last


def payload_of(registration: Registration) -> EncryptedPayload:
    """The seller, buyer and names that hold for the last of its invoices."""
    return next(each.payload for each in reversed(registration.invoices or ()) if each.payload is not UNSET)


def other_lines(invoice: Invoice, registration: Registration) -> tuple[InvoiceLine, ...]:
    """The lines of other dates than that of the registration which has the invoice."""
    own = {ticket.number for ticket in registration.items}
    return tuple(line for line in invoice.lines if line.ticket_numbers[0] not in own)


def is_shared(registration: Registration) -> bool:
    """Whether the valid invoice has lines of other dates."""
    invoice = open_invoice(registration)
    return invoice is not None and bool(other_lines(invoice, registration))


def was_shared(registration: Registration) -> bool:
    """Whether an invoice for several dates was cancelled without a new one, as they were all given back."""
    last = registration.invoices[-1] if registration.invoices else None
    if last is None or not last.cancels or registration.status is not RegistrationStatus.CANCELLED:
        return False
    return bool(other_lines(last, registration))


def passed_tickets(registration: Registration) -> list[int]:
    """The tickets that were passed on, whose lines are corrected by the registrations that they became."""
    return [ticket.number for ticket in registration.items if ticket.passed_on is True]


def without_tickets(lines: Iterable[InvoiceLine], ticket_numbers: Collection[int]) -> tuple[InvoiceLine, ...]:
    """The lines of all other tickets."""
    rest = (
        replace(
            line,
            ticket_numbers=tuple(
                ticket_number for ticket_number in line.ticket_numbers if ticket_number not in ticket_numbers
            ),
        )
        for line in lines
    )
    return tuple(line for line in rest if line.ticket_numbers)


def invoice_lines(
    event: Event, registration: Registration, language: str, rules_version: int
) -> tuple[InvoiceLine, ...]:
    """Return the lines that a registration is charged: its places and its cancellation fees.

    A transferred ticket stays on its original invoice. For a cancelled event, only what was invoiced and paid
    is charged, until it is refunded.
    """
    ticket_lines, valid_invoice = list[InvoiceLine](), open_invoice(registration)
    takes_place = event.status is not EventStatus.CANCELLED
    # Whether even a partial payment stays invoiced, as a fee, because the event is cancelled.
    in_part = rules_version >= KEPT_IN_PART and not takes_place
    for ticket in registration.items:
        if ticket.passed_on is True and valid_invoice is not None:
            ticket_lines += [
                replace(line, ticket_numbers=(ticket.number,))
                for line in valid_invoice.lines
                if ticket.number in line.ticket_numbers
            ]
    for ticket, price_minor in _charged(registration, takes_place=takes_place, in_part=in_part):
        is_fee = not ticket.has_place or registration.status not in SEATED or in_part
        undecided = is_fee and ticket.kept_minor is UNSET and rules_version >= SAYS_UNDECIDED
        has_no_donor_benefit = is_fee and rules_version >= KEPT_IS_WORTHLESS
        for line in _parts(event.spec, ticket, price_minor, language):
            worth_minor = 0 if has_no_donor_benefit and line.worth_minor else line.worth_minor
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


def _charged(registration: Registration, *, takes_place: bool, in_part: bool) -> list[tuple[Ticket, int]]:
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
    charged |= _undecided(registration, lost, sum(charged.values()), in_part=in_part)
    # A free ticket is listed with a charge of zero, but a cancelled ticket with a fee of zero is left out.
    return [
        (ticket, charged[ticket.number])
        for ticket in own
        if ticket.number in charged and (charged[ticket.number] or ticket.kept_minor is UNSET)
    ]


def _undecided(
    registration: Registration, lost: Sequence[Ticket], other_charges_minor: int, *, in_part: bool
) -> dict[int, int]:
    """Return the charge by ticket number for `lost` tickets whose refund is undecided.

    Each is charged as on the valid invoice, as far as the money is still there, last ticket first. Money that
    came late or was not enough is not invoiced, unless `in_part` is set because the event is cancelled.
    """
    invoice = open_invoice(registration)
    if invoice is None or registration.payment is UNSET:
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
    if not in_part and left_minor + returned_minor < sum(charges.values()):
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
        for part, part_minor in zip(ticket_type.tax_parts, part_prices(ticket_type, price_minor), strict=True)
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


def part_prices(ticket_type: TicketType, price_minor: int) -> list[int]:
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


def says_the_same(lines: Iterable[InvoiceLine], others: Iterable[InvoiceLine]) -> bool:
    """Whether the same is charged for the same tickets."""
    return _by_ticket(lines) == _by_ticket(others)


def _by_ticket(lines: Iterable[InvoiceLine]) -> dict[tuple[int, str], int]:
    prices: dict[tuple[int, str], int] = {}
    for line in lines:
        for ticket_number in line.ticket_numbers:
            key = ticket_number, line.ticket_type
            prices[key] = prices.get(key, 0) + line.price_minor
    return prices
