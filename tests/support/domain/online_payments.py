"""Commands of an online payment, for tests of the rules."""

from tests.support.domain.conference import by_contact
from veltrix.domain import commands as ask
from veltrix.domain.commands import Actor
from veltrix.domain.orders.registration import MoneySource

TRY, NEXT_TRY = "pay_" + "1" * 32, "pay_" + "2" * 32


def opened(partition, registration, payment=TRY):
    """Start an online payment as the registration's contact."""
    return by_contact(partition, registration, ask.OpenPayment(registration.id, payment))


def paid(partition, registration, amount_minor, payment=TRY):
    """Record a payment that the provider has reported."""
    body = ask.RecordPayment(
        registration.id,
        registration.person,
        amount_minor,
        f"ref {payment}",
        MoneySource.PROVIDER,
        question=payment,
    )
    return partition.ask(body, registration.event, actor=Actor.SYSTEM)
