"""Tests of `check_online`, with which the simulator compares registrations with the payment provider's
records.

Every ticket must be paid, and every payment must buy a ticket or be refunded. The tests produce registrations
with the real business rules in memory (`partition`), and then corrupt them. On a cancelled ticket,
`kept_minor` is the fee that the organizer may keep.
"""

import pytest
from msgspec import UNSET, structs

from tests.support.domain.conference import conference, registration_after, submit_as_buyer
from tests.support.domain.online_payments import FIRST_PAYMENT, open_payment, record_provider_payment
from tests.support.domain.partition import Partition
from veltrix.domain import commands
from veltrix.domain.accounts.account import Pot
from veltrix.domain.events.event import OnlinePayment, PaymentTerms
from veltrix.domain.facts import NumberedFact
from veltrix.domain.orders.registration import MoneySource, RegistrationStatus
from veltrix.domain.values import replace
from veltrix.lab.invariants.online import PaymentAtProvider, check_online, late_payments

PRICE_MINOR = 30_000
PAYMENT_REFERENCE = f"ref {FIRST_PAYMENT}"


@pytest.fixture
def partition():
    return Partition()


@pytest.fixture
def paid_registration(partition):
    """Return a registration that was paid online."""
    event = partition.create(conference(payment=PaymentTerms(online=OnlinePayment())))
    held = registration_after(partition.register(event, "std"))
    open_payment(partition, held)
    return registration_after(record_provider_payment(partition, held, PRICE_MINOR))


def violations(registration, *payments):
    return "\n".join(check_online(payments, [registration]))


def test_ticket_matching_the_provider_payment_passes(paid_registration):
    assert (
        violations(paid_registration, PaymentAtProvider(PAYMENT_REFERENCE, PRICE_MINOR, refunded_minor=0))
        == ""
    )


def test_unpaid_ticket_is_reported_unless_the_organizer_confirmed_it(partition):
    event = partition.create(conference(payment=PaymentTerms(online=OnlinePayment())))
    unpaid = replace(
        registration_after(partition.register(event, "std")), status=RegistrationStatus.CONFIRMED
    )
    assert "and paid 0" in violations(unpaid)
    assert list(check_online([], [unpaid], confirmed_by_organizer={unpaid.id})) == []


def test_double_payment_or_payment_for_an_expired_order_is_reported(paid_registration):
    second_payment = PaymentAtProvider("another", PRICE_MINOR, refunded_minor=0)
    assert "neither for a ticket nor returned" in violations(
        paid_registration, PaymentAtProvider(PAYMENT_REFERENCE, PRICE_MINOR, refunded_minor=0), second_payment
    )
    ended = replace(paid_registration, status=RegistrationStatus.EXPIRED)
    assert "which is expired" in violations(
        ended, PaymentAtProvider(PAYMENT_REFERENCE, PRICE_MINOR, refunded_minor=0)
    )


def test_unrefunded_payment_after_cancellation_is_reported(partition):
    """The organizer may keep money that was paid before the cancellation, but not money paid after it."""
    event = partition.create(conference(payment=PaymentTerms(online=OnlinePayment())))
    held = registration_after(partition.register(event, "std"))
    facts = [
        *open_payment(partition, held).facts,
        *submit_as_buyer(partition, held, commands.Cancel(held.id)).facts,
    ]
    facts += record_provider_payment(partition, held, PRICE_MINOR).facts
    late = late_payments(
        [
            NumberedFact(
                partition=0, seq=number, offset=number, command="", log_time_ms=0, trace="", fact=fact
            )
            for number, fact in enumerate(facts)
        ]
    )
    assert late == {(held.id, PAYMENT_REFERENCE)}
    registration = partition.registration(held.id)
    payment = PaymentAtProvider(PAYMENT_REFERENCE, PRICE_MINOR, refunded_minor=0)
    assert list(check_online([payment], [registration])) == []
    assert "had no tickets" in "\n".join(check_online([payment], [registration], late))


def test_missing_refund_for_a_cancelled_event_is_reported(paid_registration):
    (violation,) = check_online(
        [PaymentAtProvider(PAYMENT_REFERENCE, PRICE_MINOR, refunded_minor=0)],
        [paid_registration],
        returned={paid_registration.id},
    )
    assert "was to go back" in violation


def test_payment_for_an_expired_order_is_allowed_if_its_refund_failed(paid_registration):
    ended = replace(paid_registration, status=RegistrationStatus.EXPIRED)
    assert (
        violations(
            ended, PaymentAtProvider(PAYMENT_REFERENCE, PRICE_MINOR, refunded_minor=0, refund_failed=True)
        )
        == ""
    )


def test_ticket_without_a_matching_payment_is_reported(paid_registration):
    assert "was not paid" in violations(paid_registration)
    assert "was not paid" in violations(
        paid_registration, PaymentAtProvider(PAYMENT_REFERENCE, PRICE_MINOR, PRICE_MINOR)
    )
    unpaid = replace(paid_registration, payment=replace(paid_registration.payment, paid_minor=0, money=UNSET))
    assert f"tickets for {PRICE_MINOR}, and paid 0" in violations(unpaid)


def test_ticket_transferred_after_a_refund_passes(partition, paid_registration):
    refund = commands.RecordPayment(
        paid_registration.id, paid_registration.person, -PRICE_MINOR, PAYMENT_REFERENCE, MoneySource.PROVIDER
    )
    partition.submit(refund, paid_registration.event)
    transfer = commands.Transfer(
        paid_registration.id, "friend", paid_registration.payload, paid_registration.items[0].number
    )
    sender, recipient = (
        fact.registration for fact in partition.submit(transfer, paid_registration.event).facts
    )
    payment = PaymentAtProvider(PAYMENT_REFERENCE, PRICE_MINOR, PRICE_MINOR)
    assert list(check_online([payment], [sender, recipient])) == []
    without_refund = [
        replace(order, account=replace(order.account, refunds=())) for order in (sender, recipient)
    ]
    assert "and paid 0" in "\n".join(check_online([payment], without_refund))


def test_missing_refund_is_reported_despite_a_transferred_ticket(paid_registration):
    """The transferred ticket's money went to its new holder, so the remaining money must be refunded."""
    (ticket,) = paid_registration.items
    cancelled_ticket = replace(ticket, active=False, kept_minor=0)
    transferred = replace(ticket, number=ticket.number + 1, active=False, passed_on=True)
    ended = replace(
        paid_registration, status=RegistrationStatus.CANCELLED, items=(cancelled_ticket, transferred)
    )
    assert "for tickets given back, and is kept" in violations(
        ended, PaymentAtProvider(PAYMENT_REFERENCE, PRICE_MINOR, refunded_minor=0)
    )


def test_online_refund_is_not_required_for_a_new_holders_manual_payment(paid_registration):
    """If the previous holder paid online, the organizer refunds the 500 manually.

    If one person made both payments, the refund must be online.
    """
    (ticket,), (online,) = paid_registration.items, paid_registration.account.payments
    tickets = (ticket, replace(ticket, number=ticket.number + 1, price_minor=500, active=False, kept_minor=0))
    payment = replace(paid_registration.payment, paid_minor=PRICE_MINOR + 500)
    for payer in "new holder", online.payer:
        manual = replace(online, id="manual", source=MoneySource.BY_HAND, payer=payer)
        account = replace(paid_registration.account, payments=(online, manual))
        report = violations(
            replace(paid_registration, items=tickets, payment=payment, account=account),
            PaymentAtProvider(PAYMENT_REFERENCE, PRICE_MINOR, refunded_minor=0),
        )
        assert ("is kept" in report) == (payer == online.payer)


@pytest.mark.parametrize(("pot", "is_kept"), [(Pot.OWED, False), (Pot.SENDING, False), (Pot.FEE, True)])
def test_a_manual_payment_that_is_booked_for_a_refund_is_not_kept(pot, is_kept):
    """The online payment covers the cancellation fee, so the further 500 must be refunded by the organizer.

    The pot says what that money is set aside for: a refund that is owed or being sent, or a fee.
    """
    partition = Partition()
    event = partition.create(conference(payment=PaymentTerms(online=OnlinePayment())))
    held = registration_after(partition.register(event, "std"))
    open_payment(partition, held)
    record_provider_payment(partition, held, PRICE_MINOR)
    partition.submit(commands.Cancel(held.id), event)
    ended = registration_after(
        partition.submit(
            commands.RecordPayment(held.id, held.person, amount_minor=500, source=MoneySource.BY_HAND), event
        )
    )
    funds = tuple(
        structs.replace(row, pot=pot) if row.amount_minor == 500 else row for row in ended.account.funds
    )
    tickets = (replace(ended.items[0], kept_minor=PRICE_MINOR),)
    ended = replace(ended, items=tickets, account=structs.replace(ended.account, funds=funds))
    assert (
        "500 was promised"
        in violations(ended, PaymentAtProvider(PAYMENT_REFERENCE, PRICE_MINOR, refunded_minor=0))
    ) is is_kept
