"""Computes the totals and taxes of invoice lines.

Prices include tax. Tax is computed once per rate, from the sum, and the rounding remainder is distributed
over the lines. A line's quantity is the count of its `ticket_numbers`. `tax_bp` is a rate in basis points.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.events.event import TicketType
from veltrix.domain.orders.registration import EncryptedPayload, Invoice, InvoiceLine, Registration
from veltrix.domain.values import replace

_HUNDRED_PERCENT_BP = 10_000


@dataclass(frozen=True, slots=True)
class RateSum:
    """The totals for one tax rate. `net_minor` and `tax_minor` add up to `gross_minor`."""

    tax_bp: int
    gross_minor: int
    net_minor: int
    tax_minor: int


class InvoiceCharges(NamedTuple):
    """Charges as lines of an invoice, and how much of them is paid."""

    lines: tuple[InvoiceLine, ...] = ()
    paid_minor: int = 0
    paid_by_ticket: tuple[tuple[int, int], ...] = ()
    """The parts of `paid_minor`, each as a ticket number and an amount."""

    def plus(self, other: InvoiceCharges) -> InvoiceCharges:
        return InvoiceCharges(
            self.lines + other.lines,
            self.paid_minor + other.paid_minor,
            self.paid_by_ticket + other.paid_by_ticket,
        )

    def without(self, numbers: Collection[int]) -> InvoiceCharges:
        """Return the charges for all tickets but these."""
        return InvoiceCharges(
            without_tickets(self.lines, numbers),
            self.paid_minor - sum(minor for number, minor in self.paid_by_ticket if number in numbers),
            tuple((number, minor) for number, minor in self.paid_by_ticket if number not in numbers),
        )

    def paid_for(self, invoice: Invoice, open_invoices: Iterable[Invoice]) -> int:
        """Return the money that pays for one of the order's open invoices."""
        other_invoices = [other for other in open_invoices if other != invoice]
        return self.without(tickets_on(other_invoices)).paid_minor


def tickets_on(invoices: Iterable[Invoice]) -> set[int]:
    """Return the numbers of all tickets on these invoices."""
    return {number for invoice in invoices for line in invoice.lines for number in line.ticket_numbers}


def tax_in(gross_minor: int, tax_bp: int) -> int:
    """The tax that an amount contains. Halves are rounded up."""
    gross_bp = _HUNDRED_PERCENT_BP + tax_bp
    return _divide_half_up(gross_minor * tax_bp, gross_bp)


def _divide_half_up(dividend: int, divisor: int) -> int:
    """Divide integers, and round to the nearest result. Halves are rounded up."""
    return (2 * dividend + divisor) // (2 * divisor)


def rate_sums(lines: Iterable[InvoiceLine]) -> list[RateSum]:
    """The sums for each tax rate, the lowest rate first."""
    gross: dict[int, int] = {}
    for line in lines:
        gross[line.tax_bp] = gross.get(line.tax_bp, 0) + line.price_minor * len(line.ticket_numbers)
    sums = []
    for tax_bp, gross_minor in sorted(gross.items()):
        tax_minor = tax_in(gross_minor, tax_bp)
        sums.append(RateSum(tax_bp, gross_minor, gross_minor - tax_minor, tax_minor))
    return sums


def line_nets(lines: Sequence[InvoiceLine]) -> list[int]:
    """Return each line's net amount, rounded by largest remainder so that each rate's net total is exact."""
    nets = [0] * len(lines)
    for rate_sum in rate_sums(lines):
        gross_bp = _HUNDRED_PERCENT_BP + rate_sum.tax_bp
        remainders: dict[int, int] = {}  # by the index of the line
        for index, line in enumerate(lines):
            if line.tax_bp == rate_sum.tax_bp:
                nets[index], remainder = divmod(
                    line.price_minor * len(line.ticket_numbers) * _HUNDRED_PERCENT_BP, gross_bp
                )
                remainders[index] = remainder
        undistributed_minor = rate_sum.net_minor - sum(nets[index] for index in remainders)
        largest_first = sorted(remainders, key=remainders.__getitem__, reverse=True)
        for index in largest_first[:undistributed_minor]:
            nets[index] += 1
    return nets


def total_of(lines: Iterable[InvoiceLine]) -> int:
    """The sum with taxes."""
    return sum(line.price_minor * len(line.ticket_numbers) for line in lines)


def net_total(lines: Iterable[InvoiceLine]) -> int:
    """The sum without taxes."""
    return sum(rate_sum.net_minor for rate_sum in rate_sums(lines))


def needs_address(currency: str, total_minor: int) -> bool:
    """Whether the law requires the buyer's address on an invoice with this total."""
    above_minor = limits.INVOICE_ADDRESS_ABOVE_MINOR.get(currency)
    return above_minor is not None and total_minor > above_minor


def is_settled(invoice: Invoice, paid_minor: int) -> bool:
    """Whether the invoice asked for money, all of which has arrived since."""
    return invoice.paid_minor < invoice.total_minor() <= paid_minor


def is_wrongly_marked_paid(invoice: Invoice, paid_minor: int) -> bool:
    """Return whether the invoice was issued as paid, although `paid_minor` no longer covers its total."""
    return paid_minor < invoice.total_minor() <= invoice.paid_minor


def invoice_payload(registration: Registration, invoice: Invoice) -> EncryptedPayload:
    """Return the encrypted payload that holds the invoice's seller, buyer and attendee names.

    A document without a payload of its own uses that of the previous invoice or credit note.
    """
    documents = registration.invoices or ()
    documents_so_far = documents[: documents.index(invoice) + 1]
    return next(document.payload for document in reversed(documents_so_far) if document.payload is not UNSET)


def other_lines(invoice: Invoice, registration: Registration) -> tuple[InvoiceLine, ...]:
    """Return the lines for tickets outside `registration`, which is the registration that stores the
    invoice.
    """
    own_numbers = {ticket.number for ticket in registration.items}
    # Only lines of other registrations name an event, and not all of them do, so numbers are compared too.
    return tuple(line for line in invoice.lines if line.event or line.ticket_numbers[0] not in own_numbers)


def spans_other_registrations(invoice: Invoice, registration: Registration) -> bool:
    """Whether some invoiced tickets are now in other registrations, after a transfer for example."""
    if other_lines(invoice, registration) or is_rebooked(registration):
        return True
    return without_tickets(invoice.lines, transferred_ticket_numbers(registration)) != invoice.lines


def is_rebooked(registration: Registration) -> bool:
    return registration.account is not UNSET and registration.account.rebooked is not None


def transferred_ticket_numbers(registration: Registration) -> list[int]:
    """Return the numbers of the tickets that were transferred to registrations of their own."""
    return [ticket.number for ticket in registration.items if ticket.passed_on is True]


def without_tickets(lines: Iterable[InvoiceLine], ticket_numbers: Collection[int]) -> tuple[InvoiceLine, ...]:
    """Return the invoice lines without the tickets with these numbers."""
    rest = (
        replace(
            line,
            ticket_numbers=tuple(number for number in line.ticket_numbers if number not in ticket_numbers),
        )
        for line in lines
    )
    return tuple(line for line in rest if line.ticket_numbers)


def part_prices(ticket_type: TicketType, price_minor: int) -> list[int]:
    """Return the price of each tax part of a ticket. A discount lowers all parts proportionally."""
    list_minor = ticket_type.price_minor
    prices = list[int]()
    list_total_minor = 0
    previous_total_minor = 0
    for part in ticket_type.tax_parts:
        list_total_minor += part.price_minor
        # Round the running total (half up), so that rounding errors do not add up.
        scaled_total_minor = _divide_half_up(price_minor * list_total_minor, list_minor) if list_minor else 0
        prices.append(scaled_total_minor - previous_total_minor)
        previous_total_minor = scaled_total_minor
    return prices


def amounts_of(
    lines: Iterable[InvoiceLine], events: Mapping[int, str] | None = None, by_rate: Collection[str] = ()
) -> Counter[tuple[str, int, str]]:
    """Return the totals by (event, VAT rate, ticket type). An invoice is correct while they are unchanged.

    `events` maps ticket numbers to events, for lines that name no event. The ticket types in `by_rate` have
    a total for each VAT rate. All other types have one total, under the rate 0.
    """
    amounts = Counter[tuple[str, int, str]]()
    for line in lines:
        tax_bp = line.tax_bp if line.ticket_type in by_rate else 0
        for number in line.ticket_numbers:
            event = line.event or (events or {}).get(number, "")
            amounts[event, tax_bp, line.ticket_type] += line.price_minor
    return +amounts  # keeps only the positive totals
