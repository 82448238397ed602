"""Frozen copies of the data classes' methods that compute money or read a limit.

Rules versions 1 to 10 call these functions instead of the current methods, so that a change to a data class
cannot change the replay of an old log.
"""

from __future__ import annotations

from typing import Final

from msgspec import UNSET

from veltrix.domain.events.event import (
    BankTransfer,
    Discount,
    DiscountKind,
    Event,
    EventSpec,
    EventStatus,
    TicketType,
)
from veltrix.domain.history import limits
from veltrix.domain.orders.registration import (
    SEATED,
    Invoice,
    Money,
    MoneySource,
    Payment,
    PaymentMethod,
    PaymentState,
    Registration,
)

_HOUR_MS: Final = 3_600_000


def total_minor(registration: Registration) -> int:
    """Return what the registration costs: its places and its cancellation fees."""
    seated = registration.status in SEATED
    return sum(
        ticket.kept_minor if ticket.kept_minor is not UNSET else ticket.price_minor
        for ticket in registration.items
        if ticket.kept_minor is not UNSET or (seated and ticket.has_place)
    )


def kept_minor(registration: Registration) -> int:
    """Return the sum of the cancellation fees."""
    return sum(ticket.kept_minor for ticket in registration.items if ticket.kept_minor is not UNSET)


def payment_state(registration: Registration) -> PaymentState | None:
    if registration.payment is UNSET:
        return None
    price_minor, paid_minor = total_minor(registration), registration.payment.paid_minor
    if paid_minor != price_minor:
        return PaymentState.DUE if paid_minor < price_minor else PaymentState.REFUND_OWED
    return PaymentState.PAID if price_minor else None


def is_test_mode(registration: Registration) -> bool:
    return registration.payment is not UNSET and registration.payment.test_mode is True


def passed_on(payment: Payment, paid_minor: int, money: tuple[Money, ...]) -> Payment:
    """Return the payment of the registration that a transferred ticket becomes."""
    return Payment(
        payment.method,
        paid_minor,
        money or UNSET,
        promised=payment.promised,
        test_mode=payment.test_mode,
        lead_ms=payment.lead_ms,
    )


def returns_by_transfer(payment: Payment, source: MoneySource) -> bool:
    is_offline_money_of_transfer_order = (
        payment.method is PaymentMethod.TRANSFER and source is not MoneySource.PROVIDER
    )
    return source is MoneySource.TRANSFER or is_offline_money_of_transfer_order


def invoice_total_minor(invoice: Invoice) -> int:
    return sum(line.price_minor * len(line.ticket_numbers) for line in invoice.lines)


def may_cost(ticket_type: TicketType) -> bool:
    return bool(ticket_type.price_minor) or ticket_type.minimum_minor is not None


def applied(discount: Discount, price_minor: int) -> int:
    """Return the discounted price. A percentage is in basis points, and the discount is rounded half up."""
    if discount.kind is DiscountKind.PERCENT:
        return price_minor - (price_minor * discount.value + 5_000) // 10_000
    if discount.kind is DiscountKind.AMOUNT:
        return max(0, price_minor - discount.value)
    return min(price_minor, discount.value)


def offered(transfer: BankTransfer, now_ms: int, starts_ms: int) -> bool:
    """Whether payment by bank transfer is still offered."""
    return not transfer.ends_days or now_ms < starts_ms - transfer.ends_days * limits.DAY_MS


def due_ms(transfer: BankTransfer, since_ms: int, starts_ms: int) -> int:
    until_ms = since_ms + transfer.days * limits.PAYMENT_DAY_S * 1000
    return min(until_ms, starts_ms) if since_ms < starts_ms else until_ms


def returning_ends_ms(spec: EventSpec) -> int | None:
    """Return when buyers can no longer cancel, or None if there is no deadline."""
    return None if spec.returning_until is None else spec.planned_start_ms() - spec.returning_until * _HOUR_MS


def may_return(spec: EventSpec, now_ms: int) -> bool:
    ends_ms = returning_ends_ms(spec)
    return spec.returning and (ends_ms is None or now_ms < ends_ms)


def remind_ms(event: Event) -> int | None:
    """Return when the next reminder is due, or None if there is none."""
    if event.status not in (EventStatus.OPEN, EventStatus.CLOSED):
        return None
    reminders = limits.REMINDERS_DEFAULT_H if event.spec.reminders is None else event.spec.reminders
    last_reminded_ms = -1 if event.reminded_ms is None else event.reminded_ms
    times_ms = (event.spec.planned_start_ms() - hours * _HOUR_MS for hours in reminders)
    return min((at_ms for at_ms in times_ms if at_ms > last_reminded_ms), default=None)
