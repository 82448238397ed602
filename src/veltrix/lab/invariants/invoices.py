"""Checks that invoices are numbered without gaps, never change, match the charges and list only sold tickets.

The checks replay the facts of a test run and yield a message per violation. An order is all that one buyer is
charged for, and may span several registrations, such as the occurrences of a course.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Iterator

from msgspec import UNSET

from veltrix.domain.accounts.account import Account, Pot
from veltrix.domain.events.event import Event
from veltrix.domain.facts import NumberedFact
from veltrix.domain.history.accounts import account_of
from veltrix.domain.orders.registration import SEATED, Invoice, InvoiceLine, Registration, RegistrationStatus
from veltrix.domain.rules.billing import (
    has_shared_invoice,
    invoiced_orders,
    invoices_of,
    order_awaiting_invoice,
)


def check_invoices(facts: Iterable[NumberedFact]) -> Iterator[str]:
    """Check the facts of one partition."""
    events: dict[str, Event] = {}
    issued: dict[str, tuple[Invoice, ...]] = {}
    last_number: dict[str, int] = {}
    for numbered in facts:
        fact = numbered.fact
        registration = numbered.fact.registration
        if fact.event_after is not None:
            events[fact.event] = fact.event_after
        if registration is None or not registration.invoices:
            continue
        where = f"fact {numbered.partition}-{numbered.seq} ({fact.kind}) of {registration.id}"
        earlier_invoices = issued.get(registration.id, ())
        if registration.invoices[: len(earlier_invoices)] != earlier_invoices:
            yield f"{where}: an invoice changed"
        for invoice in registration.invoices[len(earlier_invoices) :]:
            if invoice.number != last_number.get(fact.event, 0) + 1:
                yield f"{where}: invoice {invoice.number} follows {last_number.get(fact.event, 0)}"
            last_number[fact.event] = invoice.number
        issued[registration.id] = registration.invoices
        if len(registration.invoices) > len(earlier_invoices):
            for violation in _unsold_tickets(registration, earlier_invoices):
                yield f"{where}: {violation}"
        for violation in _wrong_order_sums(registration, account_of(events[fact.event].spec, registration)):
            yield f"{where}: {violation}"


def check_order_invoices(facts: Iterable[NumberedFact]) -> Iterator[str]:
    """Check that each order's invoices minus credit notes equal its charges at the end of a run."""
    events, registrations = dict[str, Event](), dict[str, Registration]()
    for fact in (numbered.fact for numbered in facts):
        if fact.event_after is not None:
            events[fact.event] = fact.event_after
        if fact.registration is not None:
            registrations[fact.registration.id] = fact.registration
    charged, invoiced = Counter[str](), Counter[str]()
    for registration in registrations.values():
        for charge in account_of(events[registration.event].spec, registration).charges:
            charged[charge.order] += charge.amount_minor
        for order in invoiced_orders(registration):
            invoiced[order] += _balance_minor(invoices_of(registration, order))
    for order in sorted(invoiced):
        if invoiced[order] != charged[order]:
            yield f"{order}: its invoices add up to {invoiced[order]}, and it is charged {charged[order]}"


def missing_invoices(registrations: Collection[Registration]) -> Iterator[str]:
    """Report paid orders whose requested invoice has not been issued by the end of a run."""
    paid, unpaid = set[str](), set[str]()
    for registration in registrations:
        account = registration.account
        if account is not UNSET and registration.status in SEATED:
            is_paid = registration.status is RegistrationStatus.CONFIRMED and not account.due_minor()
            orders = {charge.order for charge in account.charges}
            if is_paid:
                paid |= orders
            else:
                unpaid |= orders
    # A `withheld` invoice is issued only on a new request, as after a restore that may have lost it.
    awaiting_invoice = {
        order_awaiting_invoice(registration)
        for registration in registrations
        if registration.invoice_wish and not registration.invoice_wish.withheld
    }
    for order in sorted((paid - unpaid).intersection(awaiting_invoice)):
        yield f"{order} is paid, and its requested invoice was never issued"


def _wrong_order_sums(registration: Registration, account: Account) -> Iterator[str]:
    """Check that invoices limited to this registration match its charges after every decision."""
    for order in invoiced_orders(registration):
        documents = invoices_of(registration, order)
        invoiced_minor = _balance_minor(documents)
        charged_minor = sum(charge.amount_minor for charge in account.charges if charge.order == order)
        if invoiced_minor != charged_minor and not has_shared_invoice(registration, order):
            yield f"the invoices of {order} add up to {invoiced_minor}, and it is charged {charged_minor}"


def _balance_minor(documents: Iterable[Invoice]) -> int:
    """Return the invoices minus the credit notes. A document that `cancels` another is a credit note."""
    return sum((-1 if document.cancels else 1) * document.total_minor() for document in documents)


def _unsold_tickets(registration: Registration, earlier_invoices: tuple[Invoice, ...]) -> Iterator[str]:
    """Report tickets newly added to an invoice that have no holder and for which no money is retained."""
    already_invoiced = {number for line in _current_lines(earlier_invoices) for number in line.ticket_numbers}
    # A ticket counts as sold if a fee was kept for it, if it was transferred, or if it has its place.
    sold = {
        ticket.number
        for ticket in registration.items
        if ticket.fee_minor or ticket.passed_on or (registration.status in SEATED and ticket.has_place)
    }
    if registration.account is not UNSET and registration.status is not RegistrationStatus.EXPIRED:
        sold |= {funds.ticket_number for funds in registration.account.funds if funds.pot is Pot.UNDECIDED}
    ticket_numbers = {ticket.number for ticket in registration.items}
    for line in _current_lines(registration.invoices or ()):
        if line.event:  # the line is for another occurrence
            continue
        unsold = ticket_numbers.intersection(line.ticket_numbers) - sold - already_invoiced
        if unsold:
            yield f"{sorted(unsold)} are on a new invoice, and nobody has them"


def _current_lines(documents: tuple[Invoice, ...]) -> tuple[InvoiceLine, ...]:
    """Return the lines of the latest document, unless it is a credit note."""
    if not documents or documents[-1].cancels:
        return ()
    return documents[-1].lines
