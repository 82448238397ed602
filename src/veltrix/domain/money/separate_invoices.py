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
    """A new invoice for all charges except those for `other_tickets`."""

    replaced: Invoice | None
    other_tickets: set[int]


def corrections(event_id: str, invoices: Sequence[Invoice], charged: InvoiceCharges) -> list[Correction]:
    """Return the steps that make the open invoices match the charges.

    Additions join an invoice that is replaced anyway or still unpaid, so that the buyer has one to pay.
    """
    invoiced = tickets_on(invoices)
    additions = charged.without(invoiced).lines
    added = {number for line in additions for number in line.ticket_numbers}
    amounts = partial(
        amounts_of,
        events=dict.fromkeys(invoiced, event_id),
        by_rate={line.ticket_type for line in charged.lines},
    )
    outdated, unpaid = list[Correction](), list[Correction]()
    for invoice in invoices:
        correction = Correction(invoice, (invoiced | added) - tickets_on([invoice]))
        share = charged.without(correction.other_tickets)
        if amounts(invoice.lines) != amounts(share.lines) or is_wrongly_marked_paid(
            invoice, share.paid_minor
        ):
            outdated.append(correction)
        elif share.paid_minor < invoice.total_minor():
            unpaid.append(correction)
    if not total_of(additions):
        return outdated
    *others, extended = outdated or unpaid[-1:] or [Correction(None, invoiced)]
    return [*others, Correction(extended.replaced, extended.other_tickets - added)]
