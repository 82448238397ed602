"""Computes a registration's order row: its labels, its payments, and what it adds to its event's totals.

A figure is a number named `counter/key`, such as `money/paid`. Amounts are in minor units, and hours are
numbered from the Unix epoch. The counters are:

- `labels`, `registrations`, `payments`: registrations by label, by status and by payment state.
- `unpaid`: registrations with the payment state `due`, by status.
- `taken`, `waiting`, `checked_in`: tickets by ticket type.
- `entered`: tickets requested by undecided draw entries, by ticket type.
- `with_ticket`: active registrations by ticket type.
- `hours`, `ticket_hours`: registrations and their current tickets, by the hour of registration.
- `money`: amounts, such as `paid`, `due`, `refund` and `returned`.
- `received`: amounts received, by payment source.
- `transfer_hours`: holds that await a bank transfer, by the hour of their deadline.
- `figures`: those of `domain/figures.py` by name and ticket type, such as `figures/tickets/regular`.
- `test_figures`: the same for orders in test mode. All other counters include those orders.

Rows are stored, so a change of their meaning needs a new `ROW_FORMAT`.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping
from enum import Enum
from functools import cache
from typing import Final

from msgspec import UNSET
from msgspec.structs import asdict

from veltrix.domain.accounts.account import MoneySource
from veltrix.domain.accounts.journal import EntryKind
from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.figures import Figures, figures_by_type
from veltrix.domain.history.accounts import order_of_invoice
from veltrix.domain.money.invoicing import needs_address
from veltrix.domain.money.paid_elsewhere import elsewhere_refund_minor
from veltrix.domain.money.returns import donated_minor
from veltrix.domain.money.unpaid import is_releasable
from veltrix.domain.orders.registration import (
    ACTIVE,
    SEATED,
    PaymentMethod,
    PaymentState,
    Registration,
    RegistrationStatus,
)
from veltrix.domain.rules.billing import awaits_invoice_address
from veltrix.domain.slots.cancelled_days import tickets_on_cancelled_days
from veltrix.domain.slots.schedule import tickets_without_slot
from veltrix.domain.statement import Statement, statement_of, without_test_money
from veltrix.features.registrations.order_rows.sales import sale_of
from veltrix.ports.order_rows import Label, Movement, OrderRow

HOUR_MS: Final = 3_600_000

_FIGURES: Final = "figures"
_TEST_FIGURES: Final = "test_figures"
_Figures = defaultdict[str, int]


def order_row(event: Event, registration: Registration, seq: int = 0) -> OrderRow:
    """Compute the registration's row. `seq` is the number of the fact that has this state."""
    status = registration.status
    if status is RegistrationStatus.DELETED:
        return OrderRow(registration.id, seq, registration.arrival, Label(0), person="", figures={})
    figures = _ticket_figures(registration)
    counter = _TEST_FIGURES if registration.is_test_mode else _FIGURES
    by_type = figures_by_type(event, registration)
    for ticket_type, type_figures in by_type.items():
        for name, amount in asdict(type_figures).items():
            if amount:
                figures[f"{counter}/{name}/{ticket_type}"] = amount
    labels = _labels(event, registration)
    movements = []
    if registration.payment is not UNSET:
        statement = statement_of(event, registration)
        labels |= labels_of(statement.states)
        statement = without_test_money(event, registration, statement)
        _add_money(figures, registration, statement)
        movements = [part for part in _movements(registration.id, statement) if part.amount_minor]
        settled_minor = statement.owed_minor + figures["money/donated"]
        if event.status is EventStatus.CANCELLED and figures["money/returnable"] > settled_minor:
            labels |= Label.MONEY_KEPT
    counted = {name: amount for name, amount in figures.items() if amount} | label_figures(labels)
    person = registration.person if status in ACTIVE and not registration.is_donation else ""
    invoices = {
        (order_of_invoice(registration, invoice), invoice.date) for invoice in registration.invoices or ()
    }
    sale = sale_of(event.spec, registration, by_type)
    return OrderRow(
        registration.id, seq, registration.arrival, labels, person, counted, movements, invoices, sale
    )


def stored_figures(totals: Mapping[str, Mapping[str, int]], *, with_test_mode: bool) -> dict[str, Figures]:
    """Return the figures by ticket type that an event's totals hold."""
    by_type = defaultdict[str, Counter[str]](Counter)
    counters = [_FIGURES, _TEST_FIGURES] if with_test_mode else [_FIGURES]
    for counter in counters:
        for key, amount in totals.get(counter, {}).items():
            name, _, ticket_type = key.partition("/")
            by_type[ticket_type][name] += amount
    return {ticket_type: Figures(**amounts) for ticket_type, amounts in by_type.items()}


def labels_of(members: Iterable[Enum]) -> Label:
    """Return the labels for statuses, payment states or members of `Pending`."""
    return Label(sum(Label[member.name] for member in members))


@cache
def label_figures(labels: Label) -> dict[str, int]:
    return {f"labels/{label.name}": 1 for label in labels}


def rows_outdated_by(before: Event, after: Event) -> Label:
    """Return the label of the rows that must be computed again after their event changed.

    If the change affects the validity of tickets, these are all rows. Otherwise they are those with a refund
    owed: an order without an account stores no promised refund, so its refund follows any change of the
    terms.
    """
    return Label.REFUND_OWED if _validity(before) == _validity(after) else Label.ORDER


def _validity(event: Event) -> tuple[object, ...]:
    """Return the parts of an event that decide whether its tickets can be used, and their date of sale."""
    spec = event.spec
    valid_days = {kind.key: kind.valid_days for kind in spec.ticket_types if kind.valid_days is not None}
    has_lost_days = any(day.cancelled or day.refund for day in spec.days)
    days = (spec.days, spec.slot_rows, spec.check_in_lists) if has_lost_days else None
    return event.status is EventStatus.CANCELLED, valid_days, days, spec.time_zone


def _labels(event: Event, registration: Registration) -> Label:
    labels = Label.ORDER | Label[registration.status.name]
    for pending in _pending_labels(event, registration):
        labels |= pending
    for invoice in registration.invoices or ():
        labels |= Label.INVOICED
        if needs_address(invoice.currency, invoice.total_minor()):
            labels |= Label.LARGE_INVOICE
    if registration.status is RegistrationStatus.EXPIRED or PaymentState.DUE in registration.payment_states():
        labels |= Label.DEBTOR
    if is_releasable(registration):
        labels |= Label.RELEASABLE
    if registration.origin and registration.origin.verified:
        labels |= Label.VERIFIED_MAILBOX
    return labels


def _pending_labels(event: Event, registration: Registration) -> Iterator[Label]:
    """Yield a label for each matter that the organizer has to settle for a registration."""
    spec, payment = event.spec, registration.payment
    if registration.overdue_since_ms is not None:
        yield Label.TRANSFER
    # The hold is overdue, and no unmatched transfer (`questions`) awaits review.
    if registration.hold_deadline_ms and payment and payment.overdue and not payment.questions:
        yield Label.SHORTFALL
    if elsewhere_refund_minor(event, registration) > 0:
        yield Label.REFUND_ELSEWHERE
    if registration.account and registration.account.has_mixed_money:
        yield Label.MIXED_MONEY
    if awaits_invoice_address(registration):
        yield Label.LOST_ADDRESS
    if (request := registration.invoice_wish) and request.withheld and not request.address_lost:
        yield Label.WITHHELD_INVOICE
    if registration.status is RegistrationStatus.CONFIRMED and any(
        ticket.price_minor or ticket.arranged for ticket in tickets_without_slot(spec, registration)
    ):
        yield Label.SLOT
    has_tickets = registration.status in SEATED and event.status is not EventStatus.CANCELLED
    if has_tickets and tickets_on_cancelled_days(spec, registration):
        yield Label.CANCELLED_DAY


def _ticket_figures(registration: Registration) -> _Figures:
    status, hour = registration.status, registration.decided_ms // HOUR_MS
    figures = defaultdict(int, {f"registrations/{status}": 1, f"hours/{hour}": 1})
    for ticket in registration.places() + registration.donations() if status in ACTIVE else ():
        figures[f"with_ticket/{ticket.ticket_type}"] = 1
        if status is RegistrationStatus.ENTERED:
            figures[f"entered/{ticket.ticket_type}"] += 1
        elif status in SEATED and ticket.has_place:
            figures[f"taken/{ticket.ticket_type}"] += 1
            figures[f"ticket_hours/{hour}"] += ticket.admits
        # An add-on can be waitlisted although its order has seats.
        elif status in SEATED or (status is RegistrationStatus.WAITLISTED and ticket.has_place):
            figures[f"waiting/{ticket.ticket_type}"] += 1
        if ticket.checked_in_ms is not None and ticket.has_place:
            figures[f"checked_in/{ticket.ticket_type}"] += 1
    return figures


def _add_money(figures: _Figures, registration: Registration, statement: Statement) -> None:
    payment, deadline_ms = registration.payment, registration.hold_deadline_ms
    is_seated = registration.status in SEATED
    # A transfer is not awaited while a payment awaits review.
    if deadline_ms and payment and payment.method is PaymentMethod.TRANSFER and not payment.questions:
        figures[f"transfer_hours/{deadline_ms // HOUR_MS}"] = 1
    for state in statement.states:
        figures[f"payments/{state}"] = 1
    if PaymentState.DUE in statement.states:
        figures[f"unpaid/{registration.status}"] = 1
    if is_seated and registration.has_price():
        figures["money/priced"] += 1
    figures["money/due"] = statement.due_minor
    figures["money/fee"] = statement.fee_minor  # cancellation fees
    figures["money/donated"] = min(statement.paid_minor, donated_minor(registration))  # without test money
    figures["money/withdrawn"] = statement.withdrawn_minor  # by banks, including open disputes
    figures["money/charged_back"] = statement.charged_back_minor
    # "received" is the gross amount, so it includes money that was later charged back or refunded.
    figures[f"received/{MoneySource.PROVIDER}"] = statement.charged_back_minor
    for line in statement.payments:
        figures[f"received/{line.payment.source}"] += line.held_minor + line.refunded_minor
        figures["money/paid"] += line.held_minor
        figures["money/refund"] += line.refundable_minor  # refundable, and not paid out yet
        figures["money/undecided"] += line.undecided_minor  # may become a fee or a refund
        figures["money/returned"] += line.refunded_minor  # already paid out
    # The amount that a full refund of the event would pay out, and the number of orders that get it.
    if statement.payments and (returnable_minor := statement.returnable_minor):
        figures["money/returnable"] = returnable_minor
        figures["money/payers"] = 1


def _movements(registration_id: str, statement: Statement) -> Iterator[Movement]:
    for payment in statement.arrivals:
        yield Movement(
            registration_id, payment.source.value, payment.arrived_minor, payment.at_ms,
            payment.reference, payment.id, payment.day, (payment.payer,),
        )  # fmt: skip
    for refund in statement.sent_refunds:
        refunded = {part.payment for part in refund.parts}
        payers = tuple(line.payment.payer for line in statement.payments if line.payment.id in refunded)
        yield Movement(
            registration_id, refund.source.value, -refund.amount_minor, refund.at_ms,
            refund.reference, refund.id, refund.day, payers, EntryKind.REFUND,
        )  # fmt: skip
