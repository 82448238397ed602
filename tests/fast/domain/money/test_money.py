"""Tests the rules for payment sources, underpayments, unmatched payments and transfers of unpaid tickets.

An unmatched payment ("question") is a bank payment that awaits the organizer's decision. A hold reserves an
unpaid order's seats until a deadline. `held_money` lists an order's unrefunded payments as (source, cents,
reference).

Commands go to an in-memory `Partition`, which returns a decision and its facts. The sample conference sells
the tickets `std` (€300) and `student` (€100), and the add-ons `rust` (a workshop, €50) and `dinner` (€40).
"""

from __future__ import annotations

from typing import Any

import pytest
from msgspec import UNSET

from tests.support.domain.conference import (
    DAY_S,
    TRANSFER,
    addons,
    conference,
    registration_after,
    submit_as_buyer,
    with_workshop,
)
from tests.support.domain.online_payments import open_payment, record_provider_payment
from tests.support.domain.partition import Partition, dummy_payload, fact_kinds
from tests.support.domain.recorded import recorded_orders
from tests.support.domain.refunds import held_money
from veltrix.domain import commands
from veltrix.domain.commands import Actor
from veltrix.domain.decider import Judgement
from veltrix.domain.events.event import OnlinePayment, PaymentTerms
from veltrix.domain.facts import LATE_PAYMENT, NEARLY_PAID, PAID_AFTER_TRANSFER, PAYMENT_QUESTION, FactKind
from veltrix.domain.identifiers import received_id
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.notices import addressees
from veltrix.domain.orders.registration import (
    AddOnStatus,
    MoneySource,
    Registration,
    RegistrationStatus,
)
from veltrix.domain.outcomes import Refusal
from veltrix.domain.values import replace

CONFIRMED, HELD, EXPIRED = (
    RegistrationStatus.CONFIRMED,
    RegistrationStatus.HELD,
    RegistrationStatus.EXPIRED,
)


@pytest.fixture
def partition() -> Partition:
    return Partition()


@pytest.fixture
def event(partition: Partition) -> str:
    """A conference for 300 euros that is paid by bank transfer within 14 days."""
    return partition.create(conference(payment=PaymentTerms(transfer=TRANSFER)))


def record_payment(
    partition: Partition, registration: Registration, amount_minor: int, **overrides: Any
) -> Judgement:
    """Record a bank transfer, or a refund if the amount is negative."""
    body = commands.RecordPayment(
        registration.id, registration.person, amount_minor, source=MoneySource.TRANSFER
    )
    return partition.submit(replace(body, **overrides), registration.event)


def expire_hold(partition: Partition, registration: Registration) -> Judgement:
    number = partition.registration(registration.id).hold_number
    return partition.submit(
        commands.ExpireHold(registration.id, number), registration.event, actor=Actor.SYSTEM
    )


def transfer_ticket(
    partition: Partition, registration: Registration, person: str, ticket_index: int = 0
) -> Registration:
    """Transfer a ticket and return the new holder's registration."""
    transfer = commands.Transfer(
        registration.id, person, dummy_payload("cmd_" + "1" * 32), registration.items[ticket_index].number
    )
    judgement = submit_as_buyer(partition, registration, transfer)
    assert judgement.decision.refusal is None, judgement.decision.detail
    return partition.registration(received_id(registration.id, registration.items[ticket_index].number))


def test_payments_keep_their_source_through_refunds(partition: Partition, event: str):
    """A refund is taken from the payment that it names, else from what is owed, then from the newest."""
    held = registration_after(partition.register(event, "std"))
    record_payment(partition, held, 10_000, reference="bank 1")
    record_payment(partition, held, 20_000, source=MoneySource.PROVIDER, reference="pay_2")
    record_payment(partition, held, 5_000, source=MoneySource.AT_DOOR)
    after = registration_after(record_payment(partition, held, -3_000, reference="pay_2"))
    assert after.payment
    assert held_money(partition, after) == [
        (MoneySource.TRANSFER, 10_000, "bank 1"),
        (MoneySource.PROVIDER, 17_000, "pay_2"),
        (MoneySource.AT_DOOR, 5_000, ""),
    ]
    record_payment(partition, held, -6_000)
    assert held_money(partition, after) == [
        (MoneySource.TRANSFER, 10_000, "bank 1"),
        (MoneySource.PROVIDER, 15_000, "pay_2"),
        (MoneySource.AT_DOOR, 1_000, ""),
    ]


def test_payment_without_a_source_counts_as_manual_and_is_refunded_last():
    """The recorded order costs €300, of which €100 are paid."""
    partition, (held,) = recorded_orders("payment-without-source")
    assert registration_after(record_payment(partition, held, 20_000, reference="bank 2")).status is CONFIRMED
    assert held_money(partition, held) == [
        (MoneySource.BY_HAND, 10_000, ""),
        (MoneySource.TRANSFER, 20_000, "bank 2"),
    ]
    record_payment(partition, held, -25_000)
    assert held_money(partition, held) == [(MoneySource.BY_HAND, 5_000, "")]


def test_paying_90_percent_extends_the_hold_until_the_event_starts(partition: Partition, event: str):
    nearly_paid = registration_after(partition.register(event, "std"))
    underpaid = registration_after(partition.register(event, "std"))
    record_payment(partition, nearly_paid, 27_000)
    record_payment(partition, underpaid, 26_999)
    partition.advance_time(14 * DAY_S)
    assert fact_kinds(expire_hold(partition, underpaid)) == [FactKind.REGISTRATION_EXPIRED]
    (fact,) = expire_hold(partition, nearly_paid).facts
    assert (fact.kind, fact.reason) == (FactKind.REGISTRATION_HOLD_EXTENDED, NEARLY_PAID)
    starts_ms = partition.event(event).spec.starts_ms()
    assert partition.registration(nearly_paid.id).hold_deadline_ms == starts_ms
    partition.advance_time((starts_ms - partition.now_ms) // 1000)
    assert fact_kinds(expire_hold(partition, nearly_paid)) == [FactKind.REGISTRATION_EXPIRED]


def test_only_a_nearly_paid_addon_outlasts_its_hold(partition: Partition, event: str):
    """The 39 euros paid nearly cover the dinner (40 euros), but not the workshop (50 euros)."""
    registration = registration_after(partition.register(event, "std"))
    record_payment(partition, registration, 30_000)
    for key in ("rust", "dinner"):
        submit_as_buyer(
            partition, registration, commands.ChooseAddOn(registration.id, registration.items[0].number, key)
        )
    record_payment(partition, registration, 3_900)
    partition.advance_time(14 * DAY_S)
    assert fact_kinds(expire_hold(partition, registration)) == [FactKind.ADDON_EXPIRED]
    after = partition.registration(registration.id)
    assert addons(after) == {"rust": AddOnStatus.EXPIRED, "dinner": AddOnStatus.HELD}
    assert after.hold_deadline_ms == partition.event(event).spec.starts_ms()
    assert fact_kinds(record_payment(partition, registration, 100)) == [
        FactKind.REGISTRATION_PAYMENT_RECORDED
    ]
    assert addons(partition.registration(registration.id))["dinner"] is AddOnStatus.GIVEN


def test_unmatched_payment_silently_extends_the_hold(partition: Partition, event: str):
    """If the payment turns out to be someone else's, the buyer is notified and has three more days."""
    held = registration_after(partition.register(event, "std"))
    question = commands.QuestionPayment(held.id, "q1")
    (flagged,) = partition.submit(question, event).facts
    assert (flagged.kind, flagged.reason) == (FactKind.REGISTRATION_CHANGED, PAYMENT_QUESTION)
    assert partition.submit(question, event).facts == []
    partition.advance_time(14 * DAY_S)
    (extended,) = expire_hold(partition, held).facts
    assert (extended.kind, extended.reason) == (FactKind.REGISTRATION_HOLD_EXTENDED, PAYMENT_QUESTION)
    assert addressees(flagged) == addressees(extended) == []
    (resolved,) = partition.submit(replace(question, answered=True), event).facts
    assert [addressee.kind for addressee in addressees(resolved)] == [NoticeKind.HOLD_EXTENDED]
    assert partition.registration(held.id).hold_deadline_ms == partition.now_ms + 3 * DAY_S * 1000
    partition.advance_time(3 * DAY_S)
    assert fact_kinds(expire_hold(partition, held)) == [FactKind.REGISTRATION_EXPIRED]


def test_unmatched_payment_resolved_in_time_keeps_the_deadline(partition: Partition, event: str):
    held = registration_after(partition.register(event, "std"))
    partition.submit(commands.QuestionPayment(held.id, "q1"), event)
    partition.submit(commands.QuestionPayment(held.id, "q2"), event)
    partition.submit(commands.QuestionPayment(held.id, "q1", answered=True), event)
    assert partition.registration(held.id).hold_deadline_ms == held.hold_deadline_ms
    after = registration_after(record_payment(partition, held, 30_000, question="q2"))
    assert after.payment
    assert (after.status, after.payment.questions) == (CONFIRMED, UNSET)


def test_accepting_an_underpayment_lowers_the_price_to_the_amount_paid(partition: Partition, event: str):
    held = with_workshop(partition, event)
    after = registration_after(record_payment(partition, held, 34_900, accept_less=True))
    assert (after.status, after.total_minor()) == (CONFIRMED, 34_900)
    underpaid = registration_after(partition.register(event, "std"))
    record_payment(partition, underpaid, 29_000)
    after = registration_after(record_payment(partition, underpaid, 0, accept_less=True))
    assert (after.status, after.total_minor()) == (CONFIRMED, 29_000)


def test_unpaid_transferred_ticket_is_held_for_its_new_holder(partition: Partition, event: str):
    anna = with_workshop(partition, event)
    cleo = transfer_ticket(partition, anna, "cleo")
    assert cleo.status == HELD
    assert cleo.person == "cleo"
    assert cleo.total_minor() == 35_000
    assert cleo.hold_deadline_ms == anna.hold_deadline_ms
    assert partition.registration(anna.id).status is RegistrationStatus.CANCELLED
    assert (
        submit_as_buyer(partition, anna, commands.Cancel(anna.id, ticket_number=1)).decision.refusal
        is Refusal.NOT_ACTIVE
    )
    assert fact_kinds(record_payment(partition, cleo, 35_000)) == [FactKind.REGISTRATION_CONFIRMED]


def test_buyers_payment_of_the_original_total_also_covers_a_transferred_ticket(
    partition: Partition, event: str
):
    anna = registration_after(partition.register(event, "std", "std", "std"))
    cleo = transfer_ticket(partition, anna, "cleo")
    judgement = record_payment(partition, anna, 90_000, reference="bank 1")
    assert fact_kinds(judgement) == [FactKind.REGISTRATION_CONFIRMED] * 2
    assert judgement.decision.subject == anna.id
    for registration, minor in ((anna, 60_000), (cleo, 30_000)):
        after = partition.registration(registration.id)
        assert after.payment
        assert held_money(partition, after) == [(MoneySource.TRANSFER, minor, "bank 1")]
        assert after.status == CONFIRMED
        assert after.total_minor() == minor
        assert after.payment.paid_minor == minor


def test_buyers_payment_reaches_a_ticket_that_was_transferred_twice(partition: Partition, event: str):
    anna = registration_after(partition.register(event, "std", "std"))
    cleo = transfer_ticket(partition, anna, "cleo")
    dora = transfer_ticket(partition, cleo, "dora")
    record_payment(partition, anna, 30_000)
    first, second = record_payment(partition, anna, 31_000).facts
    assert (first.registration or dora).id == anna.id
    assert (second.registration or anna).id == dora.id
    assert second.kind is FactKind.REGISTRATION_CONFIRMED
    after = partition.registration(anna.id)
    assert after.payment
    assert after.payment.paid_minor - after.total_minor() == 1_000, "the excess stays with the buyer"


def test_payment_solely_for_a_transferred_ticket_notifies_only_its_new_holder(
    partition: Partition, event: str
):
    anna = registration_after(partition.register(event, "std", "std"))
    transfer_ticket(partition, anna, "cleo")
    record_payment(partition, anna, 30_000)
    first, second = record_payment(partition, anna, 30_000).facts
    assert (first.kind, first.reason) == (FactKind.REGISTRATION_PAYMENT_RECORDED, PAID_AFTER_TRANSFER)
    assert [addressee.recipient for fact in (first, second) for addressee in addressees(fact)] == ["cleo"]


def test_late_group_payment_also_reinstates_a_transferred_ticket(partition: Partition, event: str):
    anna = registration_after(partition.register(event, "std", "std"))
    cleo = transfer_ticket(partition, anna, "cleo")
    partition.advance_time(14 * DAY_S)
    for registration in (anna, cleo):
        assert fact_kinds(expire_hold(partition, registration)) == [FactKind.REGISTRATION_EXPIRED]
    late = record_payment(partition, anna, 60_000)
    assert [(fact.kind, fact.reason) for fact in late.facts] == [
        (FactKind.REGISTRATION_CONFIRMED, LATE_PAYMENT)
    ] * 2


def test_transferring_the_unpaid_ticket_confirms_the_paid_remainder(partition: Partition, event: str):
    anna = registration_after(partition.register(event, "std", "std"))
    record_payment(partition, anna, 30_000)
    transfer = commands.Transfer(anna.id, "cleo", dummy_payload("cmd_" + "1" * 32), anna.items[1].number)
    judgement = submit_as_buyer(partition, anna, transfer)
    assert fact_kinds(judgement) == [
        FactKind.REGISTRATION_TRANSFERRED,
        FactKind.REGISTRATION_RECEIVED,
        FactKind.REGISTRATION_CONFIRMED,
    ]
    cleo = received_id(anna.id, anna.items[1].number)
    assert judgement.decision.subject == cleo
    assert partition.registration(anna.id).status is CONFIRMED
    assert partition.registration(cleo).status is HELD


def test_buyer_cannot_cancel_a_transferred_ticket_of_a_waitlisted_party(partition: Partition):
    """A waitlisted party stays one registration. The buyer can leave it, and Cleo keeps her place."""
    event = partition.create(conference(seats=2))
    partition.registered(event)
    party = registration_after(partition.register(event, "std", "std"))
    kept, transferred = (ticket.number for ticket in party.items)
    submit_as_buyer(
        partition, party, commands.Transfer(party.id, "cleo", dummy_payload("cmd_1"), transferred)
    )
    attempt = submit_as_buyer(partition, party, commands.Cancel(party.id, transferred))
    assert attempt.decision.refusal is Refusal.UNKNOWN_TICKET
    submit_as_buyer(partition, party, commands.Cancel(party.id))
    after = partition.registration(party.id)
    assert [(ticket.number, ticket.active) for ticket in after.items] == [(kept, False), (transferred, True)]
    assert after.status is CONFIRMED, "there was room for one"


@pytest.mark.parametrize("addon_ticket", [0, 1], ids=["of the buyer", "of a recipient"])
def test_checkout_pays_transferred_tickets_before_an_addon_that_was_promoted_meanwhile(
    partition: Partition, addon_ticket
):
    event = partition.create(conference(payment=PaymentTerms(online=OnlinePayment())))
    rival = with_workshop(partition, event)
    buyer = registration_after(
        partition.register(event, "std", "std", "std", addons=((addon_ticket, "rust"),))
    )
    open_payment(partition, buyer)
    holders = [buyer, transfer_ticket(partition, buyer, "bo", 1), transfer_ticket(partition, buyer, "cy", 2)]
    partition.submit(commands.Cancel(rival.id), event)

    record_provider_payment(partition, buyer, 90_000)

    paid = [partition.registration(holder.id) for holder in holders]
    assert [holder.status for holder in paid] == [CONFIRMED, CONFIRMED, CONFIRMED]
    assert addons(paid[addon_ticket]) == {"rust": AddOnStatus.HELD}
