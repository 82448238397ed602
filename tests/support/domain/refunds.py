"""Helpers for domain tests of refunds: a conference with refund terms, and online payments for it.

`partition` is the in-memory `Partition` that decides commands. Amounts are in minor units (cents).
"""

from tests.support.domain.conference import conference, registration_after
from veltrix.domain import commands
from veltrix.domain.commands import Actor
from veltrix.domain.events.event import OnlinePayment, PaymentTerms, RefundStep
from veltrix.domain.orders.registration import MoneySource
from veltrix.domain.statement import statement_of

REFUND_STEPS = (RefundStep(30 * 24, percent=100), RefundStep(7 * 24, percent=50))
"""The refund terms: hours before the event's start, and the percentage refunded until then."""
DAY_S = 86_400
FIRST_PAYMENT_ID, LATER_PAYMENT_ID = "pay_" + "1" * 32, "pay_" + "2" * 32


def paid_conference(partition, **changes):
    """Create a 300-euro conference that refunds 100% until 30 days before, and 50% until 7 days."""
    terms = PaymentTerms(online=OnlinePayment())
    return partition.create(conference(**{"payment": terms, "refund_steps": REFUND_STEPS} | changes))


def buy_online(partition, event, *ticket_types, **options):
    """Register, pay in full online, and return the registration."""
    held = registration_after(partition.register(event, *(ticket_types or ("std",)), **options))
    return record_online_payment(partition, held, held.total_minor())


def record_online_payment(partition, registration, amount_minor, payment=FIRST_PAYMENT_ID, **options):
    """Record a provider payment, or a refund if negative, and return the registration."""
    body = commands.RecordPayment(
        registration.id, registration.person, amount_minor, payment, MoneySource.PROVIDER, **options
    )
    return registration_after(partition.submit(body, registration.event, actor=Actor.SYSTEM))


def set_days_before_event(partition, event, days):
    """Set the clock to `days` days before the event starts."""
    partition.now_ms = partition.event(event).spec.starts_ms() - days * DAY_S * 1000


def statement(partition, registration):
    """Return the registration's current financial statement."""
    return statement_of(partition.event(registration.event), partition.registration(registration.id))


def automatic_refunds(partition, registration):
    """Return the amounts that are refunded automatically to the first and the later payment."""
    lines = {line.payment.id: line.automatic_minor for line in statement(partition, registration).payments}
    return [lines.get(payment, 0) for payment in (FIRST_PAYMENT_ID, LATER_PAYMENT_ID)]


def held_money(partition, registration):
    """Return source, remaining amount and reference of each payment that the registration still holds."""
    lines = [line for line in statement(partition, registration).payments if line.held_minor]
    return [(line.payment.source, line.held_minor, line.payment.reference) for line in lines]
