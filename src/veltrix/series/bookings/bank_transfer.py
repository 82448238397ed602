"""The payment instructions that pages and mails show for one bank transfer covering all occurrences of a
course."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import date
from typing import NamedTuple

from msgspec import UNSET

from veltrix.commands.booked_occurrences import BookedOccurrence
from veltrix.domain.event import BankTransfer, EventSpec
from veltrix.domain.money.orders import order_of
from veltrix.domain.money.payment_reference import payment_reference
from veltrix.domain.registration import PaymentMethod
from veltrix.domain.rules.billing import open_invoice
from veltrix.formatting.formats import amount, format_day, format_iban, local_day
from veltrix.texts import texts


class BankTransferView(NamedTuple):
    """The sentence that requests the payment (`asked`), and the details that the payer enters at their
    bank."""

    asked: str
    account: BankTransfer
    iban: str
    reference: str
    instructions: str


def bank_transfer_view(
    occurrences: Sequence[BookedOccurrence], due_minor: int, language: str, now_ms: int
) -> BankTransferView | None:
    """None unless the buyer chose a bank transfer and an amount is due. Like the invoice, the instructions
    use the first registration's payment reference; an open invoice's due date takes precedence."""
    first, spec = occurrences[0].registration, occurrences[0].event.spec
    account = None if spec.payment is None else spec.payment.transfer
    by_transfer = first.payment is not UNSET and first.payment.method is PaymentMethod.TRANSFER
    if account is None or not by_transfer or not due_minor:
        return None
    due_ms = account.due_ms(first.decided_ms, spec.starts_ms())
    day, in_time = local_day(due_ms, spec.time_zone), now_ms < due_ms
    if (invoice := open_invoice(first, order_of(first))) is not None and invoice.due not in (
        UNSET,
        day.isoformat(),
    ):
        day = date.fromisoformat(str(invoice.due))
        in_time = local_day(now_ms, spec.time_zone) <= day
    payment_request = texts(language, "pages")["transfer_until" if in_time else "transfer_to"].format(
        due=amount(due_minor, first.seats[0].currency, language), deadline=format_day(day, language)
    )
    instructions = "" if account.instructions is None else account.instructions.best(language)
    return BankTransferView(
        payment_request, account, format_iban(account.iban), payment_reference(first), instructions
    )


def format_event_day(at_ms: int, spec: EventSpec, language: str) -> str:
    """Format the calendar day of an instant in the event's time zone."""
    return format_day(local_day(at_ms, spec.time_zone), language)
