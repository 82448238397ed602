"""Builds the bank transfer instructions that pages and mails show for a booking.

A booking is a purchase of several occurrences of a recurring event. It has one registration per occurrence,
and a single transfer pays for all of them.

The transfer is due at the earliest deadline of the occurrences, which a change of date never extends. An
occurrence that awaits the transfer can move only to one with the same bank account.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import date

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.events.times import known_or
from veltrix.domain.money.bookings import shared_deadline_ms
from veltrix.domain.money.orders import order_of
from veltrix.domain.money.payment_reference import payment_reference
from veltrix.domain.orders.registration import PaymentMethod
from veltrix.domain.rules.billing import open_invoice
from veltrix.features.registrations.booked_occurrences import BookedOccurrence
from veltrix.formats.formatting.bank_transfers import BankTransferView, describe_transfer
from veltrix.formats.formatting.formats import local_day
from veltrix.formats.formatting.formatter import Formatter, Instant


def shared_transfer_view(
    occurrences: Sequence[BookedOccurrence], due_minor: int, fmt: Formatter
) -> BankTransferView | None:
    """Return the payment instructions, or None unless the buyer chose a bank transfer and an amount is due.

    Like the invoice, they use the first registration's payment reference. If no registration is on hold, an
    open invoice's due date applies.
    """
    first, event = next((booked for booked in occurrences if booked.registration.payment), occurrences[0])
    spec = event.spec
    account = None if spec.payment is None else spec.payment.transfer
    by_transfer = first.payment is not UNSET and first.payment.method is PaymentMethod.TRANSFER
    if account is None or not by_transfer or not due_minor:
        return None
    held_until_ms = shared_deadline_ms(booked.registration for booked in occurrences if booked.is_active)
    starts_ms = known_or(spec.starts_ms(), limits.CLOCK_MAX_MS)
    due_ms = held_until_ms or account.due_ms(first.decided_ms, starts_ms)
    deadline: Instant = due_ms
    day = local_day(due_ms, spec.time_zone)
    is_before_deadline = fmt.now_ms < due_ms
    invoice = open_invoice(first, order_of(first))
    # An invoice names only a day. If that is the day of `due_ms`, keep `due_ms`, which has the exact time.
    if invoice and not held_until_ms and invoice.due not in (UNSET, day.isoformat()):
        deadline = f"{invoice.due}T23:59"
        is_before_deadline = local_day(fmt.now_ms, spec.time_zone) <= date.fromisoformat(str(invoice.due))
    amount = fmt.money(due_minor, first.currency)
    return describe_transfer(
        spec, payment_reference(first), amount, deadline if is_before_deadline else None, fmt
    )
