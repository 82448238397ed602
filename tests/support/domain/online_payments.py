"""Helpers that submit the commands of an online payment to the in-memory `Partition` of domain tests."""

from tests.support.domain.conference import submit_as_buyer
from veltrix.domain import commands
from veltrix.domain.commands import Actor
from veltrix.domain.orders.registration import MoneySource

FIRST_PAYMENT, SECOND_PAYMENT = "pay_" + "1" * 32, "pay_" + "2" * 32


def open_payment(partition, registration, payment=FIRST_PAYMENT):
    """Start an online payment as the registration's contact."""
    return submit_as_buyer(partition, registration, commands.OpenPayment(registration.id, payment))


def record_provider_payment(partition, registration, amount_minor, payment=FIRST_PAYMENT):
    """Record a payment that the provider has reported."""
    body = commands.RecordPayment(
        registration.id,
        registration.person,
        amount_minor,
        f"ref {payment}",
        MoneySource.PROVIDER,
        question=payment,  # the pending payment that this command resolves
    )
    return partition.submit(body, registration.event, actor=Actor.SYSTEM)
