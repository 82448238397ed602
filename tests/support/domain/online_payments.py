"""Commands of an online payment, for tests of the rules."""

from tests.support.domain.conference import by_contact
from veltrix.domain import commands as ask
from veltrix.domain.commands import Actor
from veltrix.domain.registration import MoneySource

TRY, NEXT_TRY = "pay_" + "1" * 32, "pay_" + "2" * 32


def opened(partition, found, payment=TRY):
    """The contact presses the button that pays."""
    return by_contact(partition, found, ask.OpenPayment(found.id, payment))


def paid(partition, found, amount_minor, payment=TRY):
    """The provider says that somebody paid."""
    body = ask.RecordPayment(
        found.id, found.person, amount_minor, f"ref {payment}", MoneySource.PROVIDER, question=payment
    )
    return partition.ask(body, found.event, actor=Actor.SYSTEM)
