"""Tests of the refund rules for cancelled tickets and events.

The "promised" refund is what the event's refund terms guarantee: here 100% until 30 days before the start,
then 50% until 7 days before. Money that is neither owed nor kept as a fee is "undecided".

`ReturnMoney` is the organizer's decision to refund or keep money, and a negative payment records a refund.
`FIRST_PAYMENT_ID` and `LATER_PAYMENT_ID` are ids of online payments. The sample conference sells the tickets
`std` (€300) and `student` (€100), and the add-ons `rust` (a workshop, €50) and `dinner` (€40). Amounts
(`_minor`) are in cents.

Commands go to an in-memory `Partition`, which returns a decision and its facts.
"""

import pytest
from msgspec import UNSET

from tests.support.domain.conference import TRANSFER, conference, registration_after, submit_as_buyer
from tests.support.domain.partition import Partition, make_ticket_type
from tests.support.domain.refunds import (
    DAY_S,
    FIRST_PAYMENT_ID,
    LATER_PAYMENT_ID,
    automatic_refunds,
    buy_online,
    paid_conference,
    record_online_payment,
    set_days_before_event,
    statement,
)
from veltrix.domain import commands
from veltrix.domain.accounts.account import RefundStatus
from veltrix.domain.commands import Actor
from veltrix.domain.events.event import FullRefund, PaymentTerms, RefundStep
from veltrix.domain.facts import REFUND, REFUND_FAILED
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.money.refunds import refund_minor
from veltrix.domain.notices import addressees
from veltrix.domain.orders.registration import MoneySource, PaymentMethod, PaymentState
from veltrix.domain.outcomes import Refusal
from veltrix.domain.statement import granted_refund_minor, if_cancelled, if_decided, statement_of
from veltrix.domain.validation.event import check_spec
from veltrix.domain.values import replace


@pytest.fixture
def partition():
    return Partition()


@pytest.mark.parametrize(("days", "expected_minor"), [(31, 30_000), (30, 15_000), (8, 15_000), (7, 0)])
def test_refund_depends_on_the_days_left_before_the_event(partition: Partition, days, expected_minor):
    event = paid_conference(partition)
    registration = buy_online(partition, event)
    set_days_before_event(partition, event, days)
    after = registration_after(submit_as_buyer(partition, registration, commands.Cancel(registration.id)))
    assert after.payment.paid_minor - after.total_minor() == expected_minor
    assert after.kept_minor() == 30_000 - expected_minor
    assert after.payment_state() is (PaymentState.REFUND_OWED if expected_minor else PaymentState.PAID)


def test_cancelling_one_of_two_tickets_leaves_the_other_paid(partition: Partition):
    event = paid_conference(partition)
    registration = buy_online(partition, event, "std", "std")
    set_days_before_event(partition, event, 10)
    after = registration_after(
        submit_as_buyer(
            partition, registration, commands.Cancel(registration.id, registration.items[0].number)
        )
    )
    assert (after.total_minor(), after.payment.paid_minor) == (45_000, 60_000)
    refunded = record_online_payment(partition, after, -15_000)
    assert refunded.payment_state() is PaymentState.PAID


def test_buyer_gets_the_better_of_the_original_and_the_current_terms(partition: Partition):
    event = paid_conference(partition)
    registration = buy_online(partition, event)
    spec = partition.event(event).spec
    for number, (changes, expected_minor) in enumerate(
        [
            ({"refund_steps": (), "returning": False}, 15_000),
            ({"refund_steps": (RefundStep(hours=24, percent=10),)}, 15_000),
            ({"refund_steps": (RefundStep(hours=24, percent=80),)}, 24_000),
        ]
    ):
        other = partition.create(replace(spec, slug=f"again-{number}"))
        registration = buy_online(partition, other)
        partition.submit(
            commands.ChangeEvent(replace(partition.event(other).spec, **changes), if_version=2), other
        )
        now_ms = partition.now_ms
        set_days_before_event(partition, other, 10)
        after = registration_after(submit_as_buyer(partition, registration, commands.Cancel(registration.id)))
        assert after.payment.paid_minor - after.total_minor() == expected_minor
        partition.now_ms = now_ms


def test_organizer_decides_the_refund_if_there_are_no_terms(partition: Partition):
    event = paid_conference(partition, refund_steps=())
    registration = buy_online(partition, event)
    after = registration_after(submit_as_buyer(partition, registration, commands.Cancel(registration.id)))
    assert after.items[0].kept_minor is UNSET
    registration = buy_online(partition, event)
    after = registration_after(partition.submit(commands.Cancel(registration.id), event))
    assert after.items[0].kept_minor is UNSET
    assert (
        partition.submit(commands.ReturnMoney(registration.id), event)
        .facts[0]
        .registration.items[0]
        .kept_minor
        == 0
    )
    assert partition.submit(commands.ReturnMoney(registration.id), event).facts == []


def test_organizer_can_keep_undecided_money_but_not_a_promised_refund(partition: Partition):
    event = paid_conference(partition, refund_steps=())
    registration = buy_online(partition, event)
    keep = commands.ReturnMoney(registration.id, keep=True)
    assert partition.submit(keep, event).facts == [], "the ticket is still active"
    partition.submit(commands.Cancel(registration.id), event)
    after = record_online_payment(partition, registration, -20_000)
    assert after.payment_state() == PaymentState.REFUND_OWED
    assert statement(partition, after).undecided_minor == 10_000
    kept = partition.submit(keep, event)
    after = registration_after(kept)
    assert (after.payment_state(), after.kept_minor()) == (PaymentState.PAID, 10_000)
    assert [addressee.kind for addressee in addressees(kept.facts[0])] == [NoticeKind.MONEY_KEPT]
    assert partition.submit(keep, event).facts == []
    event_with_terms = paid_conference(partition, slug="promised")
    registration = buy_online(partition, event_with_terms)
    after = registration_after(submit_as_buyer(partition, registration, commands.Cancel(registration.id)))
    assert after.payment_state() == PaymentState.REFUND_OWED
    assert statement(partition, after).undecided_minor == 0
    assert partition.submit(commands.ReturnMoney(registration.id, keep=True), event_with_terms).facts == []


def test_cancelling_an_unpaid_ticket_costs_no_fee(partition: Partition):
    event = paid_conference(partition, payment=PaymentTerms(at_door=True))
    registration = registration_after(partition.register(event, "std", payment=PaymentMethod.AT_DOOR))
    set_days_before_event(partition, event, 2)
    after = registration_after(submit_as_buyer(partition, registration, commands.Cancel(registration.id)))
    assert after.total_minor() == 0


def test_rescheduling_grants_a_full_refund_only_to_earlier_buyers(partition: Partition):
    event = paid_conference(partition, refund_steps=(), returning=False)
    registration = buy_online(partition, event)
    assert (
        submit_as_buyer(partition, registration, commands.Cancel(registration.id)).decision.refusal
        is Refusal.ORGANIZER_MUST_CHANGE
    )
    partition.advance_time(60)
    until_ms = partition.now_ms + 14 * DAY_S * 1000
    spec = replace(partition.event(event).spec, full_refund=FullRefund(until_ms))
    partition.submit(commands.ChangeEvent(spec, partition.event(event).version), event)
    partition.advance_time(1)
    newcomer = buy_online(partition, event)
    refused = submit_as_buyer(partition, newcomer, commands.Cancel(newcomer.id))
    assert refused.decision.refusal is Refusal.ORGANIZER_MUST_CHANGE
    after = registration_after(submit_as_buyer(partition, registration, commands.Cancel(registration.id)))
    assert after.payment.paid_minor - after.total_minor() == 30_000


def test_cancelled_event_can_be_refunded_in_full(partition: Partition):
    event = paid_conference(partition)
    registration = buy_online(partition, event)
    partition.submit(commands.CancelEvent(), event)
    after = registration_after(partition.submit(commands.ReturnMoney(registration.id), event))
    assert after.payment_state() is PaymentState.REFUND_OWED
    assert record_online_payment(partition, after, -30_000).payment_state() is None


def test_refund_beyond_the_terms_leaves_nothing_due(partition: Partition):
    event = paid_conference(partition)
    registration = buy_online(partition, event)
    set_days_before_event(partition, event, 2)
    after = registration_after(submit_as_buyer(partition, registration, commands.Cancel(registration.id)))
    assert record_online_payment(partition, after, -10_000).payment_state() is PaymentState.PAID


def test_failed_refund_restores_the_paid_amount_and_notifies_the_buyer(partition: Partition):
    event = paid_conference(partition)
    registration = buy_online(partition, event)
    after = registration_after(submit_as_buyer(partition, registration, commands.Cancel(registration.id)))
    body = commands.RecordPayment(
        registration.id, registration.person, -30_000, FIRST_PAYMENT_ID, MoneySource.PROVIDER
    )
    refunded = partition.submit(body, event, actor=Actor.SYSTEM)
    assert refunded.facts[0].reason == REFUND
    assert [addressee.kind for addressee in addressees(refunded.facts[0])] == [NoticeKind.REFUNDED]
    assert statement(partition, registration).refunded_minor == 30_000
    body = replace(body, amount_minor=30_000, refund_failed=True)
    failed = partition.submit(body, event, actor=Actor.SYSTEM)
    assert failed.facts[0].reason == REFUND_FAILED
    assert [addressee.kind for addressee in addressees(failed.facts[0])] == [NoticeKind.REFUND_FAILED]
    assert [
        (line.refunded_minor, line.failed_minor) for line in statement(partition, registration).payments
    ] == [(0, 30_000)]
    assert failed.facts[0].registration.payment.paid_minor == after.payment.paid_minor


def test_part_of_the_refunded_amount_can_fail(partition: Partition):
    """`RecordPayment(refund_failed=True)` names only an amount, which need not match a single refund."""
    event = paid_conference(partition)
    registration = buy_online(partition, event)
    record_online_payment(partition, registration, -10_000)
    record_online_payment(partition, registration, -20_000)
    after = record_online_payment(partition, registration, 10_000, refund_failed=True)
    assert (statement(partition, after).refunded_minor, after.payment.paid_minor) == (20_000, 10_000)
    after = record_online_payment(partition, registration, 5_000, refund_failed=True)
    assert (statement(partition, after).refunded_minor, after.payment.paid_minor) == (15_000, 15_000)


def test_transferred_ticket_keeps_its_payer_and_refund_terms(partition: Partition):
    event = paid_conference(partition)
    registration = buy_online(partition, event, "std", "std")
    body = commands.Transfer(registration.id, "another", registration.payload, registration.items[0].number)
    received = partition.submit(body, event).facts[1].registration
    assert [line.by_previous_holder for line in statement(partition, received).payments] == [True]
    assert received.payment.promised == registration.payment.promised


@pytest.mark.parametrize(
    ("currency", "price_minor", "expected_minor"),
    [("EUR", 999, 500), ("JPY", 999, 500), ("KWD", 9_990, 5_000), ("MGA", 99_900, 50_000)],
)
def test_partial_refund_is_rounded_up_to_a_payable_amount(currency, price_minor, expected_minor):
    assert refund_minor(price_minor, 50, currency) == expected_minor


@pytest.mark.parametrize(
    "steps",
    [
        (RefundStep(hours=24, percent=50), RefundStep(hours=48, percent=20)),
        (RefundStep(hours=48, percent=50), RefundStep(hours=24, percent=50)),
        (RefundStep(hours=24, percent=0),),
        (RefundStep(-1, percent=10),),
        tuple(RefundStep(100 - index, 90 - index) for index in range(6)),
    ],
)
def test_invalid_refund_steps_are_rejected(steps):
    assert [fault.field for fault in check_spec(conference(refund_steps=steps))] == ["refund_steps"]


def test_payment_for_a_cancelled_event_sends_a_payment_notice_but_no_confirmation(partition: Partition):
    event = paid_conference(partition)
    held = registration_after(partition.register(event, "std"))
    partition.submit(commands.CancelEvent(), event)
    body = commands.RecordPayment(
        held.id, held.person, held.total_minor(), FIRST_PAYMENT_ID, MoneySource.PROVIDER
    )
    judgement = partition.submit(body, event, actor=Actor.SYSTEM)
    assert [addressee.kind for addressee in addressees(judgement.facts[0])] == [NoticeKind.PAYMENT_RECORDED]


def test_cancelling_the_event_waives_an_unpaid_fee(partition: Partition):
    event = paid_conference(partition)
    registration = buy_online(partition, event)
    set_days_before_event(partition, event, 10)
    submit_as_buyer(partition, registration, commands.Cancel(registration.id))
    mistake = commands.ReversePayment(
        registration.id, registration.person, amount_minor=30_000, source=MoneySource.BY_HAND
    )
    partition.submit(mistake, event)
    assert statement(partition, registration).due_minor == 15_000
    partition.submit(commands.CancelEvent(), event)
    facts = partition.submit(commands.SettleAccount(registration.id), event).facts
    assert [charge.amount_minor for fact in facts for charge in fact.charges] == [-15_000]
    record_online_payment(partition, registration, 1_000, LATER_PAYMENT_ID)
    assert statement(partition, registration).owed_minor == 1_000


def test_full_refund_after_rescheduling_cannot_be_kept():
    """A ticket that was cancelled before the rescheduling has no such claim."""
    partition = Partition()
    event = paid_conference(partition, refund_steps=())
    registration, cancelled_earlier = buy_online(partition, event), buy_online(partition, event)
    partition.submit(commands.Cancel(cancelled_earlier.id), event)
    partition.advance_time(60)
    spec = replace(partition.event(event).spec, full_refund=FullRefund(partition.now_ms + 14 * DAY_S * 1000))
    partition.submit(commands.ChangeEvent(spec, partition.event(event).version), event)
    partition.advance_time(1)
    partition.submit(commands.Cancel(registration.id), event)
    partition.advance_time(20 * DAY_S)
    for order, owed_minor in ((registration, 30_000), (cancelled_earlier, 0)):
        partition.submit(commands.ReturnMoney(order.id, keep=True), event)
        after = partition.registration(order.id)
        assert after.payment.paid_minor - after.total_minor() == owed_minor
        assert statement(partition, after).undecided_minor == 0


def test_percentage_refund_adds_to_an_earlier_overpayment(partition: Partition):
    registration = buy_online(partition, paid_conference(partition))
    after = record_online_payment(partition, registration, 1_000)
    event = partition.event(registration.event)
    assert statement(partition, after).owed_minor == 1_000
    # 15% of 30,000, plus the overpayment.
    assert statement_of(event, if_decided(event, after, percent=15)).owed_minor == 5_500


def buy_then_cancel_event(partition, days):
    """Buy a ticket, cancel the event `days` before its start and return the registration."""
    event = paid_conference(partition)
    registration = buy_online(partition, event)
    set_days_before_event(partition, event, days)
    partition.submit(commands.CancelEvent(), event)
    return registration


@pytest.mark.parametrize(("days", "fee_minor"), [(40, 0), (8, 0), (2, 20_000)])
def test_partial_refund_for_a_cancelled_event_leaves_nothing_else_owed(days, fee_minor):
    """The remainder is not a fee while the terms promise more, so a later bulk refund includes it."""
    partition = Partition()
    after = record_online_payment(partition, buy_then_cancel_event(partition, days), -10_000)
    balance = statement(partition, after)
    assert balance.owed_minor == 0
    assert balance.due_minor == 0
    assert after.kept_minor() == fee_minor
    partition.submit(commands.ReturnMoney(after.id), after.event)
    assert statement(partition, after).owed_minor == 20_000 - fee_minor


@pytest.mark.parametrize(
    ("days", "fees_minor"), [(40, [0, 0, 0]), (8, [0, 6_000, 0]), (2, [18_000, 6_000, 0])]
)
def test_a_percentage_for_a_cancelled_event_is_refunded_as_previewed(days, fees_minor):
    """The remainder becomes a fee once the promised amount is reached."""
    partition = Partition()
    registration = buy_then_cancel_event(partition, days)
    owed_minor = 0
    event = partition.event(registration.event)
    for part_minor, fee_minor in zip((12_000, 12_000, 6_000), fees_minor, strict=True):
        assert granted_refund_minor(event, registration, 40) == part_minor
        registration = registration_after(
            partition.submit(commands.ReturnMoney(registration.id, percent=40), event.id)
        )
        owed_minor += part_minor
        assert statement(partition, registration).owed_minor == owed_minor
        assert registration.kept_minor() == fee_minor
    assert partition.submit(commands.ReturnMoney(registration.id, percent=40), event.id).facts == []


@pytest.mark.parametrize(
    ("days", "refunded_minor", "fee_minor"),
    [
        (2, 500, 39_500),
        (2, 10_000, 0),  # exactly one ticket
        (8, 5_000, 0),  # half of the order is promised
        (8, 20_000, 20_000),
    ],
)
def test_fee_for_a_cancelled_event_is_decided_per_order(
    partition: Partition, days, refunded_minor, fee_minor
):
    """Money that is not a fee can still be refunded."""
    event = paid_conference(partition)
    registration = buy_online(partition, event, "std", "student")
    set_days_before_event(partition, event, days)
    partition.submit(commands.CancelEvent(), event)
    after = record_online_payment(partition, registration, -refunded_minor)
    assert (after.kept_minor(), statement(partition, after).owed_minor) == (fee_minor, 0)
    partition.submit(commands.ReturnMoney(after.id), event)
    assert statement(partition, after).owed_minor == 40_000 - refunded_minor - fee_minor


def test_partial_refund_for_a_cancelled_event_keeps_the_ticket_price():
    partition = Partition()
    event = paid_conference(partition)
    registration = buy_online(partition, event)
    set_days_before_event(partition, event, 2)
    partition.submit(commands.CancelEvent(), event)
    after = record_online_payment(partition, registration, -10_000, accept_less=True)
    assert (after.items[0].price_minor, after.total_minor()) == (30_000, 20_000)


def test_reversing_and_re_recording_a_payment_preserves_the_fee():
    partition = Partition()
    event = paid_conference(partition)
    registration = registration_after(partition.register(event, "std"))
    body = commands.RecordPayment(
        registration.id, registration.person, amount_minor=30_000, source=MoneySource.BY_HAND
    )
    partition.submit(body, event)
    set_days_before_event(partition, event, 8)
    before = registration_after(submit_as_buyer(partition, registration, commands.Cancel(registration.id)))
    partition.submit(replace(body, amount_minor=-30_000, mistaken=True), event)
    after = registration_after(partition.submit(body, event))
    assert (after.kept_minor(), after.total_minor()) == (before.kept_minor(), 15_000)


@pytest.mark.parametrize(
    ("days", "expected_minor", "left_minor"), [(31, 30_000, 0), (8, 15_000, 15_000), (7, 0, 30_000)]
)
def test_organizer_cancellation_refunds_the_promised_part_and_leaves_the_rest_undecided(
    days, expected_minor, left_minor
):
    partition = Partition()
    event = paid_conference(partition)
    registration = buy_online(partition, event, "std", "std")
    set_days_before_event(partition, event, days)
    after = registration_after(
        partition.submit(commands.Cancel(registration.id, registration.items[0].number), event)
    )
    assert automatic_refunds(partition, after) == [expected_minor, 0]
    after = record_online_payment(partition, after, -expected_minor)
    assert statement(partition, after).owed_minor == 0
    assert statement(partition, after).undecided_minor == left_minor
    assert statement(partition, after).promised_minor == 0


def test_promised_refund_is_fixed_on_the_day_of_cancellation():
    """Half of the ticket cancelled eight days before is kept, and all of the one cancelled two days
    before.
    """
    partition = Partition()
    event = paid_conference(partition)
    registration = buy_online(partition, event, "std", "std")
    for days, ticket in zip((8, 2), registration.items, strict=True):
        set_days_before_event(partition, event, days)
        partition.submit(commands.Cancel(registration.id, ticket.number), event)
    assert (
        registration_after(
            partition.submit(commands.ReturnMoney(registration.id, keep=True), event)
        ).kept_minor()
        == 45_000
    )


@pytest.mark.parametrize("source", MoneySource)
@pytest.mark.parametrize("percent", [UNSET, 20])
def test_buyer_is_notified_of_an_owed_refund_unless_it_is_automatic(source, percent):
    """An automatic online refund has its own mail when it is sent."""
    partition = Partition()
    event = paid_conference(partition, payment=PaymentTerms(transfer=TRANSFER))
    registration = registration_after(partition.register(event, "std"))
    partition.submit(
        commands.RecordPayment(registration.id, registration.person, amount_minor=30_000, source=source),
        event,
    )
    if percent is UNSET:
        partition.submit(commands.CancelEvent(), event)
    (fact,) = partition.submit(commands.ReturnMoney(registration.id, percent), event).facts
    (line,) = statement(partition, registration).payments
    assert line.owed_minor == (6_000 if percent else 30_000)
    if source is MoneySource.PROVIDER:
        assert (addressees(fact), line.automatic_minor) == ([], line.owed_minor)
        return
    assert ([addressee.kind for addressee in addressees(fact)], line.automatic_minor) == (["refund_owed"], 0)
    partition.submit(
        commands.RecordRefund(registration.id, registration.person, line.owed_minor, MoneySource.TRANSFER),
        event,
    )
    assert [refund.source for refund in statement(partition, registration).refunds] == [MoneySource.TRANSFER]


@pytest.mark.parametrize("order", [(0, 1), (1, 0)])
def test_two_payments_share_a_refund(partition: Partition, order):
    """Each payment's share stays the same, whichever is refunded first."""
    event = paid_conference(partition)
    registration = record_online_payment(
        partition, registration_after(partition.register(event, "std")), 20_000
    )
    registration = record_online_payment(partition, registration, 10_000, LATER_PAYMENT_ID)
    set_days_before_event(partition, event, 8)
    submit_as_buyer(partition, registration, commands.Cancel(registration.id))
    owed = [10_000, 5_000]
    for index in order:
        assert automatic_refunds(partition, registration) == owed
        registration, owed[index] = (
            record_online_payment(
                partition, registration, -owed[index], (FIRST_PAYMENT_ID, LATER_PAYMENT_ID)[index]
            ),
            0,
        )
    assert registration.payment_state() is PaymentState.PAID


@pytest.mark.parametrize("days", [31, 8, 2])
def test_cancellation_preview_matches_the_result(partition: Partition, days):
    event = paid_conference(partition)
    registration = buy_online(partition, event, "std", "std")
    set_days_before_event(partition, event, days)
    number = registration.items[1].number
    preview = if_cancelled(partition.event(event), registration, registration.items[1], partition.now_ms)
    after = registration_after(
        submit_as_buyer(partition, registration, commands.Cancel(registration.id, number))
    )
    assert preview.account == after.account != registration.account


@pytest.mark.parametrize(
    ("terms", "days", "owed_undecided_fee"),
    [
        ({}, 31, (20_000, 0, 0)),
        ({}, 8, (10_000, 0, 10_000)),
        ({}, 2, (0, 0, 20_000)),
        ({"refund_steps": ()}, 31, (0, 20_000, 0)),
        ({"refund_steps": (), "returning": False}, 31, (0, 0, 20_000)),
    ],
)
def test_a_cheaper_ticket_follows_the_refund_terms(partition: Partition, terms, days, owed_undecided_fee):
    """The difference is treated like a cancelled ticket."""
    event = paid_conference(partition, **terms)
    registration = buy_online(partition, event)
    set_days_before_event(partition, event, days)
    submit_as_buyer(
        partition, registration, commands.Move(registration.id, registration.items[0].number, "student")
    )
    sums = statement(partition, registration)
    assert (sums.owed_minor, sums.undecided_minor, sums.fee_minor) == owed_undecided_fee
    partition.submit(commands.ReturnMoney(registration.id, keep=True), event)
    assert statement(partition, registration).fee_minor == sum(owed_undecided_fee[1:])


def test_a_cheaper_ticket_does_not_lower_the_cancellation_fee(partition: Partition):
    """Half of the price is retained, in one step or in two."""
    event = paid_conference(partition)
    registration = buy_online(partition, event)
    set_days_before_event(partition, event, 8)
    submit_as_buyer(
        partition, registration, commands.Move(registration.id, registration.items[0].number, "student")
    )
    submit_as_buyer(partition, registration, commands.Cancel(registration.id))
    assert statement(partition, registration).fee_minor == 15_000


def test_refund_in_progress_blocks_another_until_it_is_cancelled(partition: Partition):
    event = paid_conference(partition)
    registration = buy_online(partition, event, "std", "std")
    submit_as_buyer(partition, registration, commands.Cancel(registration.id, registration.items[0].number))
    ids = (registration.id, registration.person)
    money = (30_000, MoneySource.TRANSFER, "")
    assert (
        partition.submit(
            commands.BeginRefund(*ids, "first", *money, (FIRST_PAYMENT_ID,)), event
        ).decision.refusal
        is None
    )
    second = partition.submit(commands.BeginRefund(*ids, "second", *money, (FIRST_PAYMENT_ID,)), event)
    assert second.decision.refusal is Refusal.PAYMENT_REFUSED
    assert (
        partition.submit(commands.RecordRefund(*ids, *money), event).decision.refusal
        is Refusal.REFUND_IN_PROGRESS
    )
    partition.submit(commands.EndRefund(*ids, "first", RefundStatus.CANCELLED, *money), event)
    assert partition.submit(commands.RecordRefund(*ids, *money), event).decision.refusal is None
    assert statement(partition, registration).balance_minor == 0


def test_failed_refund_is_reduced_by_a_new_addon_and_not_retried(partition: Partition):
    event = paid_conference(partition)
    registration = buy_online(partition, event, "std", "std")
    first, second = (ticket.number for ticket in registration.items)
    submit_as_buyer(partition, registration, commands.Cancel(registration.id, second))
    ids = (registration.id, registration.person, "r1")
    money = (30_000, MoneySource.PROVIDER, FIRST_PAYMENT_ID)
    partition.submit(commands.BeginRefund(*ids, *money, (FIRST_PAYMENT_ID,)), event)
    for status in (RefundStatus.SENT, RefundStatus.FAILED):
        partition.submit(commands.EndRefund(*ids, status, *money), event)
    submit_as_buyer(partition, registration, commands.ChooseAddOn(registration.id, first, "dinner"))
    (line,) = statement(partition, registration).payments
    # The dinner's 4,000 are deducted from the failed refund.
    assert (line.failed_minor, line.automatic_minor) == (26_000, 0)


def test_percentage_of_the_price_spares_donations(partition: Partition):
    gift = replace(make_ticket_type("gift", price_minor=2500), admits=0, pools=())
    event = paid_conference(partition, ticket_types=(make_ticket_type("std", price_minor=4000), gift))
    order = buy_online(partition, event, "std", "gift")
    assert granted_refund_minor(partition.event(event), order, 20) == 800
    partition.submit(commands.ReturnMoney(order.id, percent=20), event)
    assert statement(partition, order).owed_minor == 800


@pytest.mark.parametrize(
    ("type_keys", "paid_minor", "retained"),
    [
        (("gift", "std"), 3000, {"gift": 1000, "std": 1000}),
        (("std", "gift"), 4000, {"std": 2000, "gift": 0}),
    ],
)
def test_tickets_and_donations_retain_only_their_own_money(
    partition: Partition, type_keys, paid_minor, retained
):
    gift = replace(make_ticket_type("gift", price_minor=2000), admits=0, pools=())
    ticket_types = (make_ticket_type("std", price_minor=4000), gift)
    event = paid_conference(partition, ticket_types=ticket_types, payment=PaymentTerms(at_door=True))
    order = registration_after(partition.register(event, *type_keys, payment=PaymentMethod.AT_DOOR))
    partition.submit(commands.RecordPayment(order.id, order.person, paid_minor), event)
    set_days_before_event(partition, event, 10)
    cancelled = registration_after(submit_as_buyer(partition, order, commands.Cancel(order.id)))
    assert {item.ticket_type: item.kept_minor for item in cancelled.items} == retained


def test_later_date_restores_no_refund(partition: Partition):
    event = partition.event(paid_conference(partition))
    order = buy_online(partition, event.id)
    set_days_before_event(partition, event.id, 8)
    later = replace(event.spec, starts_local="2040-01-01T10:00", ends_local="2040-01-01T12:00")
    assert partition.submit(commands.ChangeEvent(later, event.version), event.id).facts
    submit_as_buyer(partition, order, commands.Cancel(order.id))
    assert statement(partition, order).owed_minor == 15_000
