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
    """An invoice to issue, for all charges except those of the ticket numbers in `other_tickets`."""

    replaced: Invoice | None
    """The open invoice that the new one replaces, or None for an additional invoice."""
    other_tickets: set[int]


def corrections(event_id: str, invoices: Sequence[Invoice], charged: InvoiceCharges) -> list[Correction]:
    """Return the invoices to issue so that the open invoices match the charges.

    Tickets that are on no invoice yet join an invoice that is outdated or still unpaid, so that the buyer has
    only one invoice to pay. If there is no such invoice, they get a new one.
    """
    invoiced_numbers = tickets_on(invoices)
    added_lines = charged.without(invoiced_numbers).lines
    added_numbers = {number for line in added_lines for number in line.ticket_numbers}
    amounts = partial(
        amounts_of,
        events=dict.fromkeys(invoiced_numbers, event_id),
        by_rate={line.ticket_type for line in charged.lines},
    )
    outdated, unpaid = list[Correction](), list[Correction]()
    for invoice in invoices:
        correction = Correction(invoice, (invoiced_numbers | added_numbers) - tickets_on([invoice]))
        share = charged.without(correction.other_tickets)
        if amounts(invoice.lines) != amounts(share.lines) or is_wrongly_marked_paid(
            invoice, share.paid_minor
        ):
            outdated.append(correction)
        elif share.paid_minor < invoice.total_minor():
            unpaid.append(correction)
    if not total_of(added_lines):
        return outdated
    *others, extended = outdated or unpaid[-1:] or [Correction(None, invoiced_numbers)]
    return [*others, Correction(extended.replaced, extended.other_tickets - added_numbers)]
