"""Finds the invoices and credit notes of an order, and turns its charges into invoice lines.

A registration holds tickets for one event, while an order is all that one buyer is charged for. If Ada books
three dates together, her order spans three registrations, and one of them, the billing registration, stores
all her invoices. If she gives a ticket to Ben and he adds a dinner, that registration has charges for two
orders: the ticket for Ada's, and the dinner for Ben's. `order` is always an order's id.
"""

from __future__ import annotations

from copy import copy

from msgspec import UNSET

from veltrix.domain.accounts.account import Account, Pot, RefundStatus, TicketCharge
from veltrix.domain.accounts.amounts import split_proportionally
from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.events.local_times import local_time
from veltrix.domain.history.accounts import account_of, open_account, order_of_invoice
from veltrix.domain.money.allocation import is_charged, settle
from veltrix.domain.money.invoicing import InvoiceCharges, part_prices, spans_other_registrations
from veltrix.domain.money.orders import order_of_holder
from veltrix.domain.money.vat import type_as_sold
from veltrix.domain.naming import ticket_title
from veltrix.domain.orders.registration import SEATED, Invoice, InvoiceLine, Registration
from veltrix.domain.slots.timetable import Slot, find_slot
from veltrix.domain.values import replace


def invoices_of(registration: Registration, order: str) -> list[Invoice]:
    """The order's invoices and credit notes, the oldest first. Only its billing registration has any."""
    return [
        invoice for invoice in registration.invoices or () if order_of_invoice(registration, invoice) == order
    ]


def invoiced_orders(registration: Registration) -> list[str]:
    """Return the ids of the orders whose documents are stored in this registration."""
    orders = [order_of_invoice(registration, invoice) for invoice in registration.invoices or ()]
    return list(dict.fromkeys(orders))


def awaits_invoice_address(registration: Registration) -> bool:
    """Whether an order with tickets gets its requested invoice only after the address is entered again."""
    request = registration.invoice_wish
    return bool(request and request.address_lost) and registration.status in SEATED


def order_awaiting_invoice(registration: Registration) -> str | None:
    """Return the id of the order whose requested invoice has not been issued yet, or None."""
    return None if registration.invoice_wish is UNSET else order_of_holder(registration, holder=1)


def open_invoices(registration: Registration, order: str) -> list[Invoice]:
    """Return the order's invoices that are neither cancelled nor replaced, the oldest first."""
    invoices: list[Invoice] = []
    for document in invoices_of(registration, order):
        if document.separate:  # it replaces only the invoice that it names
            invoices = [invoice for invoice in invoices if invoice.name != document.about]
        else:
            invoices = []
        if not document.cancels:
            invoices.append(document)
    return invoices


def open_invoice(registration: Registration, order: str) -> Invoice | None:
    """Return the order's newest open invoice, if any."""
    return next(reversed(open_invoices(registration, order)), None)


def has_shared_invoice(registration: Registration, order: str) -> bool:
    """Whether an invoiced order also has tickets in other registrations."""
    newest_document = invoices_of(registration, order)[-1]  # may be a credit note
    documents = [*open_invoices(registration, order), newest_document]
    return any(spans_other_registrations(document, registration) for document in documents)


def is_invoiced(registration: Registration, order: str) -> bool:
    """Whether the order has an open invoice in this registration, or its buyer waits for one."""
    return order_awaiting_invoice(registration) == order or open_invoice(registration, order) is not None


def charged_to(
    order: str, event: Event, registration: Registration, language: str, *, as_sample: bool = False
) -> InvoiceCharges:
    """Return the invoice lines of an order in one registration, and how much of them is paid.

    For example, three €20 tickets of which one was cancelled for a €5 fee give the lines "2 at €20" and "1 at
    €5, retained". The holder's free tickets are listed too. Charges paid with test money appear only if
    `as_sample` is true.
    """
    account = _settled_account(event, registration)
    is_event_cancelled = event.status is EventStatus.CANCELLED
    account = account if as_sample else account.without_test_payments()
    charges = [charge for charge in account.charges if charge.order == order]
    if order == account.order and not is_event_cancelled:
        charges += _free_charges(order, registration)
    donations: set[int] = set()
    if account.keeps_donations:
        donations = {item.number for item in registration.donations(with_ended=True)}
    slot_keys = {ticket.number: ticket.slot for ticket in registration.items}
    downgraded_numbers = {
        ticket.number
        for ticket in registration.items
        if ticket.downgrade_fee_minor and is_charged(registration, ticket)
    }
    # Tickets with identical lines are merged into one line, which lists their numbers.
    numbers_by_line: dict[InvoiceLine, list[int]] = {}
    # An add-on that was swapped for an equivalent keeps the ticket type under which it was invoiced.
    invoiced_types = {
        ticket.number: ticket.invoiced_as for ticket in registration.items if ticket.invoiced_as
    }
    # A charge's `pot` says whether it is a price, a fee, or money that the organizer may still refund.
    for charge in sorted(charges, key=lambda charge: charge.ticket_number):
        slot = find_slot(event.spec, slot_keys.get(charge.ticket_number))
        for line in _lines_of(event, charge, slot, language):
            if charge.pot is Pot.PRICE and (not is_event_cancelled or charge.ticket_number in donations):
                price_line = line
                if charge.ticket_number in invoiced_types:
                    price_line = replace(line, ticket_type=invoiced_types[charge.ticket_number])
                numbers_by_line.setdefault(price_line, []).append(charge.ticket_number)
            else:
                is_downgrade = charge.pot is Pot.FEE and charge.ticket_number in downgraded_numbers
                retained_line = replace(_as_retained_line(line, charge.pot), downgrade=is_downgrade or UNSET)
                numbers_by_line.setdefault(retained_line, []).append(charge.ticket_number)
    lines = tuple(replace(line, ticket_numbers=tuple(numbers)) for line, numbers in numbers_by_line.items())
    paid_by_ticket = _paid_by_ticket(account, charges)
    return InvoiceCharges(lines, sum(minor for _, minor in paid_by_ticket), paid_by_ticket)


def _paid_by_ticket(account: Account, charges: list[TicketCharge]) -> tuple[tuple[int, int], ...]:
    """Return the ticket number and amount of each part of a payment that pays one of these charges."""
    claims = {(charge.ticket_number, charge.order, charge.pot) for charge in charges}
    return tuple(
        (funds.ticket_number, funds.amount_minor)
        for funds in account.funds
        if (funds.ticket_number, funds.order, funds.pot) in claims
    )


def _free_charges(order: str, registration: Registration) -> list[TicketCharge]:
    """Return a charge of zero for each free ticket, for which none is stored."""
    # `rates` are (VAT rate, weight) pairs: here, the whole amount is taxed at 0%.
    return [
        TicketCharge(
            ticket.number, order, Pot.PRICE, amount_minor=0, ticket_type=ticket.ticket_type, rates=((0, 1),)
        )
        for ticket in registration.items
        if ticket.part_of is UNSET  # a group ticket is listed once, not for each member
        and not ticket.price_minor
        and not ticket.covered_minor  # not a priced ticket that was given away or paid elsewhere
        and is_charged(registration, ticket)
    ]


def refunded_charges_minor(order: str, registration: Registration) -> int:
    """Return how much was refunded of the money that paid the order's prices and fees here."""
    refunds = () if registration.account is UNSET else registration.account.refunds
    return sum(
        part.amount_minor
        for refund in refunds
        if refund.status is not RefundStatus.FAILED
        for part in refund.parts
        if part.order == order and part.pot in (Pot.PRICE, Pot.FEE)
    )


def _settled_account(event: Event, registration: Registration) -> Account:
    """Return the account with up-to-date charges and allocated payments.

    The account is recomputed on a copy if none is stored, or if the event was cancelled, after which the
    stored account may lag behind.
    """
    if registration.account is not UNSET and event.status is not EventStatus.CANCELLED:
        return registration.account
    draft = copy(registration)
    open_account(event.spec, registration, draft)
    settle(event, draft)
    return account_of(event.spec, draft)


def _as_retained_line(line: InvoiceLine, pot: Pot) -> InvoiceLine:
    """Mark a line as a retained amount, such as a cancellation fee, for which the buyer receives no value."""
    # `worth_minor` is set only if part of the price is a donation, so an unset value must stay unset.
    worth_minor = 0 if line.worth_minor else line.worth_minor
    return replace(line, worth_minor=worth_minor, kept=True, undecided=UNSET if pot is Pot.FEE else True)


def _lines_of(event: Event, charge: TicketCharge, slot: Slot | None, language: str) -> list[InvoiceLine]:
    """Return the lines of a charge, one for each part with its own tax rate, without ticket numbers.

    For example, a €100 ticket that includes €30 of catering gives lines of €70 and €30.
    """
    type_key = charge.ticket_type
    price_minor = charge.amount_minor
    ticket_type = event.spec.ticket_type(charge.ticket_type)
    if ticket_type is None:
        parts = split_proportionally(price_minor, dict(charge.rates))
        return [
            InvoiceLine(
                title=type_key, ticket_type=type_key, ticket_numbers=(), price_minor=part_minor, tax_bp=tax_bp
            )
            for tax_bp, part_minor in parts.items()
        ]
    ticket_type = type_as_sold(event, ticket_type, charge.rates)
    title = ticket_title(event.spec, ticket_type, slot, language)
    worth_minor = UNSET if ticket_type.worth_minor is None else min(ticket_type.worth_minor, price_minor)
    lines = [
        InvoiceLine(f"{title} – {part.title.best(language)}", type_key, (), part_minor, part.rate_bp)
        for part, part_minor in zip(ticket_type.tax_parts, part_prices(ticket_type, price_minor), strict=True)
        if part_minor
    ]
    rest_minor = price_minor - sum(line.price_minor for line in lines)
    if rest_minor or not lines:
        lines.insert(
            0, InvoiceLine(title, type_key, (), rest_minor, ticket_type.tax_bp, worth_minor=worth_minor)
        )
    if slot is None or ticket_type.addon_to is None:
        return lines
    day = local_time(slot.planned_start_ms, event.spec.time_zone).partition("T")[0]
    return [replace(line, slot_day=day) for line in lines]
