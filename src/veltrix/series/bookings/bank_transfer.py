"""How pages and mails ask for one bank transfer for all dates of a course."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import date
from typing import NamedTuple

from msgspec import UNSET

from veltrix.commands.booked_occurrences import DateTogether, owed_together
from veltrix.domain.event import BankTransfer, EventSpec
from veltrix.domain.money.invoicing import open_invoice
from veltrix.domain.money.payment_reference import payment_reference
from veltrix.domain.registration import PaymentMethod
from veltrix.formatting.formats import amount, calendar_day, grouped, local_day
from veltrix.texts import texts


class TransferView(NamedTuple):
    """The sentence that asks for the money, and what people type into their bank's form."""

    asked: str
    account: BankTransfer
    iban: str
    reference: str
    instructions: str


def transfer_view(dates: Sequence[DateTogether], language: str, now_ms: int) -> TransferView | None:
    """None unless somebody chose a transfer for these dates, and still owes it. It has the reference of the
    first one, like the invoice, and the day that this names."""
    first, spec, owed_minor = dates[0].registration, dates[0].event.spec, owed_together(dates)
    account = None if spec.payment is None else spec.payment.transfer
    by_transfer = first.payment is not UNSET and first.payment.method is PaymentMethod.TRANSFER
    if account is None or not by_transfer or not owed_minor:
        return None
    due_ms = account.due_ms(first.decided_ms, spec.starts_ms())
    day, in_time = local_day(due_ms, spec.time_zone), now_ms < due_ms
    if (invoice := open_invoice(first)) is not None and invoice.due not in (UNSET, day.isoformat()):
        day = date.fromisoformat(str(invoice.due))
        in_time = local_day(now_ms, spec.time_zone) <= day
    asked = texts(language, "pages")["transfer_until" if in_time else "transfer_to"].format(
        due=amount(owed_minor, first.seats[0].currency, language), deadline=calendar_day(day, language)
    )
    instructions = "" if account.instructions is None else account.instructions.best(language)
    return TransferView(asked, account, grouped(account.iban), payment_reference(first), instructions)


def day_of(at_ms: int, spec: EventSpec, language: str) -> str:
    """The day of a moment where the event is."""
    return calendar_day(local_day(at_ms, spec.time_zone), language)
