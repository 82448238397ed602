"""Divides an order's charges among several invoices, for events with `separate_invoices`.

Each ticket belongs to one open invoice. Ada has paid invoice 1 and adds a workshop, which gets invoice 2. If
the workshop expires, only invoice 2 is cancelled. If she returns a ticket, only invoice 1 is replaced.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import NamedTuple

from veltrix.domain.money.invoicing import (
    InvoiceCharges,
    amounts_of,
    is_wrongly_marked_paid,
    tickets_on,
    total_of,
)
from veltrix.domain.orders.registration import Invoice


class Correction(NamedTuple):
    """An invoice that must be issued."""

    replaced: Invoice | None
    """The open invoice that the new one replaces, or None for an additional invoice."""
    other_tickets: set[int]
    """The numbers of the tickets to leave out. The invoice lists all other charges of the order."""


def corrections(event_id: str, invoices: Sequence[Invoice], charged: InvoiceCharges) -> list[Correction]:
    """Return the invoices to issue so that the open invoices match the charges.

    Tickets that are on no invoice yet join an invoice that is outdated or still unpaid, so that the buyer has
    only one invoice to pay. If there is no such invoice, they get a new one.
    """
    invoiced_numbers = tickets_on(invoices)
    added_lines = charged.without(invoiced_numbers).lines
    added_numbers = {number for line in added_lines for number in line.ticket_numbers}
    all_numbers = invoiced_numbers | added_numbers
    # Reduces invoice lines to their amounts, so that an invoice can be compared with the current charges.
    amounts = partial(
        amounts_of,
        events=dict.fromkeys(invoiced_numbers, event_id),
        by_rate={line.ticket_type for line in charged.lines},
    )
    outdated: list[Correction] = []
    unpaid: list[Correction] = []
    for invoice in invoices:
        correction = Correction(invoice, other_tickets=all_numbers - tickets_on([invoice]))
        own_charges = charged.without(correction.other_tickets)
        has_other_amounts = amounts(invoice.lines) != amounts(own_charges.lines)
        if has_other_amounts or is_wrongly_marked_paid(invoice, own_charges.paid_minor):
            outdated.append(correction)
        elif own_charges.paid_minor < invoice.total_minor():
            unpaid.append(correction)
    if not total_of(added_lines):
        return outdated

    # Choose the invoice that takes the added tickets, and no longer leave them out of it.
    if outdated:
        extended = outdated.pop()
    elif unpaid:
        extended = unpaid[-1]
    else:
        extended = Correction(replaced=None, other_tickets=invoiced_numbers)
    return [*outdated, Correction(extended.replaced, extended.other_tickets - added_numbers)]
