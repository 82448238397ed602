"""Tests of the rules for test mode, in which payments use no real money.

Registrations paid that way are deleted when test mode ends.

Commands go to an in-memory `Partition`, which returns a decision and its facts. `rust` is a paid workshop
add-on of the sample conference, and amounts are in cents.
"""

import pytest

from tests.support.domain.conference import conference, registration_after, submit_as_buyer
from tests.support.domain.online_payments import FIRST_PAYMENT, open_payment, record_provider_payment
from tests.support.domain.partition import Partition, fact_kinds
from veltrix.domain import commands
from veltrix.domain.commands import Actor
from veltrix.domain.events.event import OnlinePayment, PaymentTerms
from veltrix.domain.facts import FactKind
from veltrix.domain.notices import addressees
from veltrix.domain.orders.registration import MoneySource, PaymentMethod, RegistrationStatus
from veltrix.domain.outcomes import Refusal


@pytest.fixture
def partition():
    return Partition()


@pytest.fixture
def event(partition):
    """A conference for 300 euros that is paid online or at the door."""
    return partition.create(conference(payment=PaymentTerms(at_door=True, online=OnlinePayment())))


def pay_in_test_mode(partition, registration, amount_minor=30_000, payment=FIRST_PAYMENT):
    """Record a test payment from the provider. `question` names the open payment that it settles."""
    body = commands.RecordPayment(
        registration.id,
        registration.person,
        amount_minor,
        payment,
        MoneySource.PROVIDER,
        question=payment,
        test_mode=True,
    )
    return partition.submit(body, registration.event, actor=Actor.SYSTEM)


def end_test_mode(partition, registration):
    return partition.submit(commands.EndTestMode(registration.id), registration.event, actor=Actor.SYSTEM)


def register_online(partition, event, *tickets):
    return registration_after(partition.register(event, *tickets or ("std",), payment=PaymentMethod.ONLINE))


def test_test_ticket_is_refused_at_check_in_even_after_its_deletion(partition: Partition, event: str):
    registration = register_online(partition, event)
    submit_as_buyer(
        partition, registration, commands.OpenPayment(registration.id, FIRST_PAYMENT, test_mode=True)
    )
    after = registration_after(pay_in_test_mode(partition, registration))
    assert (after.status, after.is_test_mode) == (RegistrationStatus.CONFIRMED, True)
    scan = commands.CheckIn(after.items[0].number, holder=1, scan_id="scan")
    assert partition.submit(scan, event).decision.refusal is Refusal.TEST_MODE_TICKET
    end_test_mode(partition, registration)
    assert partition.submit(scan, event).decision.refusal is Refusal.TEST_MODE_TICKET


def test_invoice_is_refused_for_a_test_ticket(partition: Partition, event: str):
    """Deleting the registration would leave a gap in the invoice numbers."""
    registration = register_online(partition, event)
    pay_in_test_mode(partition, registration)
    judgement = submit_as_buyer(
        partition, registration, commands.IssueInvoice(registration.id, "A-", "en", registration.payload)
    )
    assert judgement.decision.refusal is Refusal.PAYMENT_REFUSED


def test_invoiced_order_cannot_be_paid_in_test_mode(partition: Partition, event: str):
    """Deleting the order would leave a gap in the invoice numbers."""
    confirmed = registration_after(partition.register(event, "std", payment=PaymentMethod.AT_DOOR))
    held = register_online(partition, event)
    for order in (confirmed, held):
        submit_as_buyer(partition, order, commands.IssueInvoice(order.id, "A-", "en", order.payload))
        open_result = submit_as_buyer(
            partition, order, commands.OpenPayment(order.id, FIRST_PAYMENT, test_mode=True)
        )
        assert open_result.decision.refusal is Refusal.PAYMENT_REFUSED
        assert pay_in_test_mode(partition, order).decision.refusal is Refusal.PAYMENT_REFUSED
        assert not partition.registration(order.id).is_test_mode


def test_ending_test_mode_silently_deletes_test_tickets_and_frees_their_seats(
    partition: Partition, event: str
):
    capacity = partition.state.events[event].event.spec.pools[0].capacity
    registration = register_online(partition, event)
    pay_in_test_mode(partition, registration)
    for _ in range(capacity - 1):
        partition.register(event, "std", payment=PaymentMethod.AT_DOOR)
    waitlisted = registration_after(partition.register(event, "std", payment=PaymentMethod.AT_DOOR))
    assert waitlisted.status is RegistrationStatus.WAITLISTED
    judgement = end_test_mode(partition, registration)
    assert fact_kinds(judgement) == [FactKind.REGISTRATION_DELETED, FactKind.REGISTRATION_PROMOTED]
    assert addressees(judgement.facts[0]) == []
    assert partition.registration(waitlisted.id).status is RegistrationStatus.CONFIRMED
    for body in (commands.Cancel(registration.id), commands.EndTestMode(registration.id)):
        assert partition.submit(body, event).decision.refusal is Refusal.UNKNOWN_REGISTRATION
    assert pay_in_test_mode(partition, registration).decision.refusal is Refusal.UNKNOWN_REGISTRATION


def test_ending_test_mode_keeps_unpaid_real_tickets(partition: Partition, event: str):
    for registration in (
        register_online(partition, event),
        registration_after(partition.register(event, "std", payment=PaymentMethod.AT_DOOR)),
    ):
        assert end_test_mode(partition, registration).facts == []


def test_real_and_test_online_payments_cannot_be_mixed(partition: Partition, event: str):
    real_order, test_order = register_online(partition, event), register_online(partition, event)
    open_payment(partition, real_order)
    record_provider_payment(partition, real_order, 30_000)
    submit_as_buyer(
        partition, real_order, commands.ChooseAddOn(real_order.id, real_order.items[0].number, "rust")
    )
    open_result = submit_as_buyer(
        partition, real_order, commands.OpenPayment(real_order.id, FIRST_PAYMENT, test_mode=True)
    )
    assert open_result.decision.refusal is Refusal.PAYMENT_REFUSED
    assert pay_in_test_mode(partition, real_order).decision.refusal is Refusal.PAYMENT_REFUSED
    pay_in_test_mode(partition, test_order)
    submit_as_buyer(
        partition, test_order, commands.ChooseAddOn(test_order.id, test_order.items[0].number, "rust")
    )
    assert open_payment(partition, test_order).decision.refusal is Refusal.PAYMENT_REFUSED


def test_transferred_test_ticket_remains_a_test_ticket(partition: Partition, event: str):
    registration = register_online(partition, event, "std", "std")
    pay_in_test_mode(partition, registration, 60_000)
    judgement = submit_as_buyer(
        partition,
        registration,
        commands.Transfer(
            registration.id, "someone", registration.payload, ticket_number=registration.items[0].number
        ),
    )
    assert [fact.registration.is_test_mode for fact in judgement.facts] == [True, True]


def test_test_payment_also_marks_a_ticket_transferred_during_checkout(partition: Partition, event: str):
    registration = register_online(partition, event, "std", "std")
    submit_as_buyer(
        partition, registration, commands.OpenPayment(registration.id, FIRST_PAYMENT, test_mode=True)
    )
    submit_as_buyer(
        partition,
        registration,
        commands.Transfer(
            registration.id, "someone", registration.payload, ticket_number=registration.items[0].number
        ),
    )
    judgement = pay_in_test_mode(partition, registration, 60_000)
    assert {fact.registration.id for fact in judgement.facts} > {registration.id}
    assert all(fact.registration.is_test_mode for fact in judgement.facts)


def test_real_bank_transfer_turns_a_test_ticket_into_a_real_one():
    """Real money must stay recorded and refundable when test mode ends."""
    partition = Partition()
    event = partition.create(conference(payment=PaymentTerms(at_door=True, online=OnlinePayment())))
    registration = register_online(partition, event)
    pay_in_test_mode(partition, registration)
    transfer = commands.RecordPayment(
        registration.id,
        registration.person,
        amount_minor=30_000,
        reference="bank 1",
        source=MoneySource.TRANSFER,
    )
    after = registration_after(partition.submit(transfer, event))
    assert (after.is_test_mode, after.payment.paid_minor) == (False, 30_000)
    assert [payment.source for payment in after.account.payments] == [MoneySource.TRANSFER]
    assert end_test_mode(partition, registration).facts == []
    assert partition.registration(registration.id).status is RegistrationStatus.CONFIRMED
