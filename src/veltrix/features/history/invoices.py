"""Computes invoice lines as versions 10 and earlier of the business rules (the "old rules") did.

Their invoices stay valid, and may need corrections. An order can span several registrations, its `parts`. One
of them, the billing registration, stores the invoice.

For example, Ada has an invoice for tickets 1 and 2, and transfers ticket 2 to Bob. The old rules "split off"
its line: they stored a copy, marked `received`, as the first document of Bob's new registration. If ticket 2
is cancelled later, Bob's registration issues the credit note to Ada.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Protocol

from msgspec import UNSET

from veltrix.domain.history.accounts import charged_order
from veltrix.domain.history.invoices import lines_by_old_rules
from veltrix.domain.money.invoicing import (
    InvoiceCharges,
    invoice_payload,
    total_of,
    transferred_ticket_numbers,
    without_tickets,
)
from veltrix.domain.orders.registration import Invoice, Registration
from veltrix.domain.rules.billing import invoices_of, open_invoice
from veltrix.domain.rules.lookup import payment_of
from veltrix.domain.values import replace
from veltrix.foundation.commands.event_cache import CachedEvent


class Part(Protocol):
    """A registration of an order. `numbers` maps its ticket numbers to those on the invoice."""

    @property
    def registration(self) -> Registration: ...
    @property
    def cached_event(self) -> CachedEvent: ...
    @property
    def numbers(self) -> Mapping[int, int]: ...


class OrderParts(Protocol):
    @property
    def billing(self) -> Part: ...
    @property
    def others(self) -> Sequence[Part]: ...


def charges_by_part(order: str, parts: OrderParts, language: str) -> list[InvoiceCharges]:
    """Return what the old rules charge for each registration of the order, the billing registration first.

    Another registration is included only if it is for a different occurrence and has no invoice of its own.
    """
    billing = parts.billing.registration
    if charged_order(billing) != order:
        return [InvoiceCharges()] * (1 + len(parts.others))
    invoice = open_invoice(billing, order)
    charges = [_part_charges(parts.billing, billing, language)]
    for part in parts.others:
        if part.registration.event != billing.event and not part.registration.invoices:
            charges.append(_part_charges(part, _with_own_invoice_lines(part, invoice), language))
        else:
            charges.append(InvoiceCharges())
    return charges


def _part_charges(part: Part, registration: Registration, language: str) -> InvoiceCharges:
    lines = lines_by_old_rules(part.cached_event.event, registration, language)
    return InvoiceCharges(lines, min(payment_of(registration).paid_minor, total_of(lines)))


def _with_own_invoice_lines(part: Part, invoice: Invoice | None) -> Registration:
    """Return a copy of the part's registration whose only invoice has that part's lines of `invoice`."""
    if invoice is None:
        return part.registration
    local_numbers = {number: local for local, number in part.numbers.items()}
    lines = []
    for line in invoice.lines:
        numbers = tuple(local_numbers[number] for number in line.ticket_numbers if number in local_numbers)
        if numbers:
            lines.append(replace(line, ticket_numbers=numbers, day=UNSET))
    return replace(part.registration, invoices=(replace(invoice, lines=tuple(lines)),))


def _receivers(parts: OrderParts) -> Iterator[tuple[Part, set[int]]]:
    """Yield each registration that received invoice lines, with the original numbers of its tickets."""
    transferred = set(transferred_ticket_numbers(parts.billing.registration))
    if not transferred:
        return
    for part in parts.others:
        invoices = part.registration.invoices
        if invoices and invoices[0].received:
            yield part, transferred.intersection(part.numbers.values())


def split_off_tickets(parts: OrderParts) -> tuple[int, ...]:
    """Return the billing registration's ticket numbers whose lines other registrations correct."""
    return tuple(sorted({number for _, numbers in _receivers(parts) for number in numbers}))


def split_off_corrections(order: str, parts: OrderParts) -> Iterator[tuple[Part, Invoice]]:
    """Yield the documents that the registrations of transferred tickets issued to this order's buyer."""
    billing = parts.billing.registration
    key_ids = {invoice_payload(billing, invoice).key_id for invoice in invoices_of(billing, order)}
    for part, _ in _receivers(parts):
        received, *issued = part.registration.invoices or ()
        # A copy shares the encryption key of its original, so the key shows which order it came from.
        if invoice_payload(part.registration, received).key_id in key_ids:
            # Holder version 0 marks a document that is addressed to the original buyer.
            yield from ((part, invoice) for invoice in issued if invoice.holder == 0)


def corrected_tickets(parts: OrderParts) -> set[int]:
    """Return the numbers of split-off tickets for which the new registration has issued a credit note."""
    # The first document is the received copy, so a second one is a correction.
    corrected = (numbers for part, numbers in _receivers(parts) if len(part.registration.invoices or ()) > 1)
    return set[int]().union(*corrected)


def charges_to_repeat(invoice: Invoice | None, parts: OrderParts) -> InvoiceCharges:
    """Return the open invoice's uncorrected lines of transferred tickets, which a reissue repeats."""
    lines = () if invoice is None else invoice.lines
    invoiced = {number for line in lines for number in line.ticket_numbers}
    uncorrected = invoiced.intersection(split_off_tickets(parts)) - corrected_tickets(parts)
    receivers = [part.registration for part, numbers in _receivers(parts) if numbers & uncorrected]
    paid_minor = sum(payment_of(registration).paid_minor for registration in receivers)
    return InvoiceCharges(without_tickets(lines, invoiced - uncorrected), paid_minor)
