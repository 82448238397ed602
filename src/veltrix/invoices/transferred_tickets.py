"""Finds the parts of an invoice whose tickets were transferred to new holders. The new holders' registrations
correct those parts, in the name of the original buyer."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from typing import NamedTuple

from msgspec import UNSET

from veltrix.domain.identifiers import received_id
from veltrix.domain.money.invoicing import open_invoice, passed_seats
from veltrix.domain.registration import Invoice, Registration
from veltrix.ports.queries import Queries
from veltrix.registrations.transfers import follow_transfers


class TransferredInvoiceParts(NamedTuple):
    """What became of them: the seats that are corrected `elsewhere`, and what was paid for the others."""

    elsewhere: tuple[int, ...]
    paid_minor: int


async def parts_of(queries: Queries, giver: Registration) -> TransferredInvoiceParts:
    """The parts of the invoice that holds."""
    holds, passed = open_invoice(giver), passed_seats(giver)
    tickets = dict[int, list[int]]()
    for seat in giver.seats:
        if holds is not None and seat.number in passed and any(seat.number in it.seats for it in holds.lines):
            tickets.setdefault(seat.number if seat.addon is UNSET else seat.addon.ticket, []).append(
                seat.number
            )
    elsewhere, paid_minor = list[int](), 0
    for ticket, seats in tickets.items():
        first = await queries.registration(received_id(giver.id, ticket))
        takers = [] if first is None else [first, *await follow_transfers(queries, first)]
        if any(not invoice.received for each in takers for invoice in each.invoices or ()):
            elsewhere += seats
        else:
            paid_minor += sum(each.payment.paid_minor for each in takers if each.payment is not UNSET)
    return TransferredInvoiceParts(tuple(elsewhere), paid_minor)


def is_for_giver(invoice: Invoice) -> bool:
    """Whether a document is in the name of whoever passed its ticket on."""
    return invoice.holder == 0


def cancelled(invoices: Iterable[Invoice]) -> set[str]:
    """The names of those that the others cancel as a whole."""
    left_minor, named = Counter[str](), set[str]()
    for each in invoices:
        if each.cancels and each.about is not UNSET:
            left_minor[each.about] -= each.total_minor()
            named.add(each.about)
        else:
            left_minor[each.name] += each.total_minor()
    return {name for name in named if left_minor[name] <= 0}
