"""Builds the bank transfer instructions that pages and mails show for a booking.

A booking is a purchase of several occurrences of a recurring event. It has one registration per occurrence,
and a single transfer pays for all of them.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import date
from typing import NamedTuple

from msgspec import UNSET

from veltrix.commands.booked_occurrences import BookedOccurrence
from veltrix.domain.events.event import BankTransfer
from veltrix.domain.money.orders import order_of
from veltrix.domain.money.payment_reference import payment_reference
from veltrix.domain.orders.registration import PaymentMethod
from veltrix.domain.rules.billing import open_invoice
from veltrix.formatting.formats import format_iban, local_day
from veltrix.formatting.formatter import Formatter, Instant
from veltrix.texts import texts


class BankTransferView(NamedTuple):
    """The details that a payer needs to make a bank transfer."""

    asked: str
    """The sentence that requests the payment, with amount and deadline."""
    account: BankTransfer
    iban: str
    reference: str
    instructions: str


def bank_transfer_view(
    occurrences: Sequence[BookedOccurrence], due_minor: int, fmt: Formatter
) -> BankTransferView | None:
    """Return the payment instructions, or None unless the buyer chose a bank transfer and an amount is due.

    Like the invoice, they use the first registration's payment reference. An open invoice's due date takes
    precedence.
    """
    first, event = next((booked for booked in occurrences if booked.registration.payment), occurrences[0])
    spec = event.spec
    account = None if spec.payment is None else spec.payment.transfer
    by_transfer = first.payment is not UNSET and first.payment.method is PaymentMethod.TRANSFER
    if account is None or not by_transfer or not due_minor:
        return None
    deadlines_ms = (booked.registration.pay_by_ms for booked in occurrences if booked.is_active)
    due_ms = min(filter(None, deadlines_ms), default=account.due_ms(first.decided_ms, spec.starts_ms()))
    deadline: Instant = due_ms
    day = local_day(due_ms, spec.time_zone)
    in_time = fmt.now_ms < due_ms
    invoice = open_invoice(first, order_of(first))
    if invoice is not None and invoice.due not in (UNSET, day.isoformat()):
        deadline = f"{invoice.due}T23:59"
        in_time = local_day(fmt.now_ms, spec.time_zone) <= date.fromisoformat(str(invoice.due))
    payment_request = texts(fmt.language, "pages")["please_transfer"].format(
        amount=fmt.money(due_minor, first.seats[0].currency),
        deadline=fmt.deadline(deadline, spec.time_zone, "by") if in_time else "",
    )
    instructions = "" if account.instructions is None else account.instructions.best(fmt.language)
    return BankTransferView(
        payment_request.strip(), account, format_iban(account.iban), payment_reference(first), instructions
    )
