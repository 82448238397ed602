"""Rules version 7 by example: what comes back for tickets that are given back."""

from dataclasses import replace

import pytest
from msgspec import UNSET

from tests.support.domain.conference import TRANSFER, by_contact, conference, of_decision
from tests.support.domain.partition import Partition, under_rules
from tests.support.domain.refunds import DAY_S, LATER, PAY, bought, days_before, paid_conference, recorded
from veltrix.domain import commands as ask
from veltrix.domain.commands import Actor
from veltrix.domain.event import FullRefund, PaymentTerms, RefundStep
from veltrix.domain.event_validation import check_spec
from veltrix.domain.facts import REFUND, REFUND_FAILED
from veltrix.domain.money.bank_refunds import owed_by_transfer
from veltrix.domain.money.refunds import refund_minor, returnable_minor, sure_minor, undecided_minor
from veltrix.domain.notices import NoticeKind, addressees
from veltrix.domain.outcomes import Refusal
from veltrix.domain.registration import MoneySource, PaymentMethod, PaymentState
from veltrix.domain.rules_versions import VERSION_7, VERSION_8
from veltrix.payments.online.records import PaymentRecord
from veltrix.payments.online.refunds import surplus_of
from veltrix.payments.online.unsent_refunds import UnrefundablePayments


@pytest.fixture
def partition():
    """An empty partition under the rules of version 7."""
    return under_rules(VERSION_7)


@pytest.mark.parametrize(("days", "back_minor"), [(31, 30_000), (30, 15_000), (8, 15_000), (7, 0)])
def test_what_comes_back_depends_on_the_day(partition: Partition, days, back_minor):
    """The refund owed is the promised part of the price, and the rest is kept."""
    event = paid_conference(partition)
    found = bought(partition, event)
    days_before(partition, event, days)
    after = of_decision(by_contact(partition, found, ask.Cancel(found.id)))
    assert after.payment.paid_minor - after.total_minor() == back_minor
    assert after.kept_minor() == 30_000 - back_minor
    assert after.payment_state() is (PaymentState.REFUND_OWED if back_minor else PaymentState.PAID)


def test_one_of_two_tickets(partition: Partition):
    """The other one stays, and stays paid."""
    event = paid_conference(partition)
    found = bought(partition, event, "std", "std")
    days_before(partition, event, 10)
    after = of_decision(by_contact(partition, found, ask.Cancel(found.id, found.seats[0].number)))
    assert (after.total_minor(), after.payment.paid_minor) == (45_000, 60_000)
    refunded = recorded(partition, after, -15_000)
    assert refunded.payment_state() is PaymentState.PAID


def test_later_changes_never_make_it_worse(partition: Partition):
    """What was promised at the purchase counts, also if it is taken back; what is better now, too."""
    event = paid_conference(partition)
    found = bought(partition, event)
    spec = partition.event(event).spec
    for number, (changes, back_minor) in enumerate(
        [
            ({"refund_steps": (), "returning": False}, 15_000),
            ({"refund_steps": (RefundStep(24, 10),)}, 15_000),
            ({"refund_steps": (RefundStep(24, 80),)}, 24_000),
        ]
    ):
        other = partition.create(replace(spec, slug=f"again-{number}"))
        found = bought(partition, other)
        partition.ask(ask.ChangeEvent(replace(partition.event(other).spec, **changes), 2), other)
        now_ms = partition.now_ms
        days_before(partition, other, 10)
        after = of_decision(by_contact(partition, found, ask.Cancel(found.id)))
        assert after.payment.paid_minor - after.total_minor() == back_minor
        partition.now_ms = now_ms


def test_the_organizer_decides_where_nothing_was_promised(partition: Partition):
    """Also if they cancel somebody's ticket themselves."""
    event = paid_conference(partition, refund_steps=())
    found = bought(partition, event)
    after = of_decision(by_contact(partition, found, ask.Cancel(found.id)))
    assert after.seats[0].kept_minor is UNSET
    event = paid_conference(partition, slug="promised")
    found = bought(partition, event)
    after = of_decision(partition.ask(ask.Cancel(found.id), event))
    assert after.seats[0].kept_minor is UNSET
    assert partition.ask(ask.ReturnMoney(found.id), event).facts[0].registration.seats[0].kept_minor == 0
    assert partition.ask(ask.ReturnMoney(found.id), event).facts == []


def test_the_organizer_keeps_the_rest(partition: Partition):
    """After a part went back, or of all that was paid. What was promised cannot be kept."""
    event = paid_conference(partition, refund_steps=())
    found = bought(partition, event)
    keep = ask.ReturnMoney(found.id, keep=True)
    assert partition.ask(keep, event).facts == [], "the ticket is still theirs"
    partition.ask(ask.Cancel(found.id), event)
    after = recorded(partition, found, -20_000)
    assert (after.payment_state(), undecided_minor(after)) == (PaymentState.REFUND_OWED, 10_000)
    kept = partition.ask(keep, event)
    after = of_decision(kept)
    assert (after.payment_state(), after.kept_minor()) == (PaymentState.PAID, 10_000)
    assert [each.kind for each in addressees(kept.facts[0])] == [NoticeKind.MONEY_KEPT], "they are told"
    assert partition.ask(keep, event).facts == []
    promised = paid_conference(partition, slug="promised")
    found = bought(partition, promised)
    after = of_decision(by_contact(partition, found, ask.Cancel(found.id)))
    assert (after.payment_state(), undecided_minor(after)) == (PaymentState.REFUND_OWED, 0)
    assert partition.ask(ask.ReturnMoney(found.id, keep=True), promised).facts == []


def test_nothing_is_kept_that_was_not_paid(partition: Partition):
    """Whoever was to pay at the door owes nothing for a ticket that they gave back."""
    event = paid_conference(partition, payment=PaymentTerms(at_door=True))
    found = of_decision(partition.register(event, "std", payment=PaymentMethod.AT_DOOR))
    days_before(partition, event, 2)
    after = of_decision(by_contact(partition, found, ask.Cancel(found.id)))
    assert after.total_minor() == 0


def test_after_a_move_everything_comes_back(partition: Partition):
    """For whoever registered before, until the date that the organizer set, also if tickets cannot be given
    back otherwise."""
    event = paid_conference(partition, refund_steps=(), returning=False)
    found = bought(partition, event)
    assert (
        by_contact(partition, found, ask.Cancel(found.id)).decision.refusal is Refusal.ORGANIZER_MUST_CHANGE
    )
    partition.later(60)
    until_ms = partition.now_ms + 14 * DAY_S * 1000
    spec = replace(partition.event(event).spec, full_refund=FullRefund(until_ms))
    partition.ask(ask.ChangeEvent(spec, partition.event(event).version), event)
    partition.later(1)
    newcomer = bought(partition, event)
    refused = by_contact(partition, newcomer, ask.Cancel(newcomer.id))
    assert refused.decision.refusal is Refusal.ORGANIZER_MUST_CHANGE
    after = of_decision(by_contact(partition, found, ask.Cancel(found.id)))
    assert after.payment.paid_minor - after.total_minor() == 30_000


def test_a_cancelled_event_gives_everything_back(partition: Partition):
    """One command for each person; then the whole price is owed to them, and afterwards nothing."""
    event = paid_conference(partition)
    found = bought(partition, event)
    partition.ask(ask.CancelEvent(), event)
    after = of_decision(partition.ask(ask.ReturnMoney(found.id), event))
    assert after.payment_state() is PaymentState.REFUND_OWED
    assert recorded(partition, after, -30_000).payment_state() is None


def test_a_refund_by_hand_is_not_owed_again(partition: Partition):
    """The organizer gives back more than was promised."""
    event = paid_conference(partition)
    found = bought(partition, event)
    days_before(partition, event, 2)
    after = of_decision(by_contact(partition, found, ask.Cancel(found.id)))
    assert recorded(partition, after, -10_000).payment_state() is PaymentState.PAID


def test_a_refund_that_fails_was_not_given_back(partition: Partition):
    """The money is the registration's again, and the facts say what happened."""
    event = paid_conference(partition)
    found = bought(partition, event)
    after = of_decision(by_contact(partition, found, ask.Cancel(found.id)))
    body = ask.RecordPayment(found.id, found.person, -30_000, PAY, MoneySource.PROVIDER)
    back = partition.ask(body, event, actor=Actor.SYSTEM)
    assert back.facts[0].reason == REFUND
    assert [each.kind for each in addressees(back.facts[0])] == [NoticeKind.REFUNDED]
    assert back.facts[0].registration.payment.returned[0].amount_minor == 30_000
    body = replace(body, amount_minor=30_000, refund_failed=True)
    failed = partition.ask(body, event, actor=Actor.SYSTEM)
    assert failed.facts[0].reason == REFUND_FAILED
    assert [each.kind for each in addressees(failed.facts[0])] == [NoticeKind.REFUND_FAILED]
    assert failed.facts[0].registration.payment.returned is UNSET
    assert failed.facts[0].registration.payment.paid_minor == after.payment.paid_minor


def test_only_a_part_of_what_was_given_back_fails(partition: Partition):
    """What is left of the refunds still says which payments they took."""
    event = paid_conference(partition)
    found = bought(partition, event)
    recorded(partition, found, -10_000)
    recorded(partition, found, -20_000)
    after = recorded(partition, found, 10_000, refund_failed=True)
    for each in after.payment.returned:
        assert sum(part.amount_minor for part in each.taken) == each.amount_minor
    assert sum(each.amount_minor for each in after.payment.returned) == 20_000


def test_a_ticket_that_was_passed_on_knows_whose_money_it_has(partition: Partition):
    """What was promised goes along with it."""
    event = paid_conference(partition)
    found = bought(partition, event, "std", "std")
    body = ask.Transfer(found.id, "another", found.box, found.seats[0].number)
    taken = partition.ask(body, event).facts[1].registration
    assert [each.of_giver for each in taken.payment.money] == [True]
    assert taken.payment.promised == found.payment.promised


@pytest.mark.parametrize(
    ("currency", "price_minor", "back_minor"),
    [("EUR", 999, 500), ("JPY", 999, 500), ("KWD", 9_990, 5_000), ("MGA", 99_900, 50_000)],
)
def test_parts_are_rounded_to_what_can_be_paid(currency, price_minor, back_minor):
    """In the buyer's favour."""
    assert refund_minor(price_minor, 50, currency) == back_minor


@pytest.mark.parametrize(
    "steps",
    [
        (RefundStep(24, 50), RefundStep(48, 20)),
        (RefundStep(48, 50), RefundStep(24, 50)),
        (RefundStep(24, 0),),
        (RefundStep(-1, 10),),
        tuple(RefundStep(100 - each, 90 - each) for each in range(6)),
    ],
)
def test_steps_must_make_sense(steps):
    """The later, the less comes back."""
    assert [fault.field for fault in check_spec(conference(refund_steps=steps))] == ["refund_steps"]


def test_money_for_a_cancelled_event_invites_nobody(partition: Partition):
    """People read that it arrived, and not that somebody looks forward to them."""
    event = paid_conference(partition)
    held = of_decision(partition.register(event, "std"))
    partition.ask(ask.CancelEvent(), event)
    body = ask.RecordPayment(held.id, held.person, held.total_minor(), PAY, MoneySource.PROVIDER)
    told = partition.ask(body, event, actor=Actor.SYSTEM)
    assert [each.kind for each in addressees(told.facts[0])] == [NoticeKind.PAYMENT_RECORDED]


@pytest.mark.parametrize(("version", "back_minor"), [(VERSION_7, 0), (VERSION_8, 30_000)])
def test_what_was_promised_cannot_be_kept(version, back_minor):
    """After the event was moved, the organizer cancels the ticket and wants to keep the money. Whoever gave
    theirs back before the move was promised nothing."""
    partition = under_rules(version)
    event = paid_conference(partition, refund_steps=())
    found, before = bought(partition, event), bought(partition, event)
    partition.ask(ask.Cancel(before.id), event)
    partition.later(60)
    spec = replace(partition.event(event).spec, full_refund=FullRefund(partition.now_ms + 14 * DAY_S * 1000))
    partition.ask(ask.ChangeEvent(spec, partition.event(event).version), event)
    partition.later(1)
    partition.ask(ask.Cancel(found.id), event)
    partition.later(20 * DAY_S)
    for each, owed_minor in ((found, back_minor), (before, 0)):
        partition.ask(ask.ReturnMoney(each.id, keep=True), event)
        after = partition.registration(each.id)
        assert after.payment.paid_minor - after.total_minor() == owed_minor
        assert undecided_minor(after) == 0


def test_a_part_of_the_price_is_told_without_an_earlier_overpayment(partition: Partition):
    """The preview of a bulk action adds these up."""
    found = bought(partition, paid_conference(partition))
    after = recorded(partition, found, 1_000)
    assert returnable_minor(after, cancelled=False, percent=15) == 4_500


@pytest.mark.parametrize(
    ("version", "days", "owed_minor"), [(VERSION_7, 40, 0), (VERSION_8, 40, 20_000), (VERSION_8, 8, 5_000)]
)
def test_a_part_for_a_cancelled_event_is_not_all_that_was_promised(version, days, owed_minor):
    """After the organizer gives back a third of the price, the rest of what was promised is still owed."""
    partition = under_rules(version)
    event = paid_conference(partition)
    found = bought(partition, event)
    days_before(partition, event, days)
    partition.ask(ask.CancelEvent(), event)
    after = recorded(partition, found, -10_000)
    assert after.payment.paid_minor - after.total_minor() == owed_minor


@pytest.mark.parametrize(("version", "price_minor"), [(VERSION_7, 0), (VERSION_8, 30_000)])
def test_a_part_for_a_cancelled_event_leaves_the_price(version, price_minor):
    """What is kept says already that less is paid. The ticket did not become free."""
    partition = under_rules(version)
    event = paid_conference(partition)
    found = bought(partition, event)
    days_before(partition, event, 2)
    partition.ask(ask.CancelEvent(), event)
    after = recorded(partition, found, -10_000, accept_less=True)
    assert (after.seats[0].price_minor, after.total_minor()) == (price_minor, 20_000)


def test_a_payment_that_was_recorded_wrongly_leaves_what_is_kept():
    """It is taken back and recorded again. The same comes back as before."""
    partition = under_rules(VERSION_8)
    event = paid_conference(partition)
    found = of_decision(partition.register(event, "std"))
    body = ask.RecordPayment(found.id, found.person, 30_000, source=MoneySource.BY_HAND)
    partition.ask(body, event)
    days_before(partition, event, 8)
    before = of_decision(by_contact(partition, found, ask.Cancel(found.id)))
    partition.ask(replace(body, amount_minor=-30_000, mistaken=True), event)
    after = of_decision(partition.ask(body, event))
    assert (after.kept_minor(), after.total_minor()) == (before.kept_minor(), 15_000)


@pytest.mark.parametrize(
    ("days", "back_minor", "left_minor"), [(31, 30_000, 0), (8, 15_000, 15_000), (7, 0, 30_000)]
)
def test_what_was_promised_goes_back_if_the_organizer_cancels(days, back_minor, left_minor):
    """By itself, and once. The organizer decides about the rest, whatever the event promises later."""
    partition = under_rules(VERSION_8)
    event = paid_conference(partition)
    found = bought(partition, event, "std", "std")
    days_before(partition, event, days)
    after = of_decision(partition.ask(ask.Cancel(found.id, found.seats[0].number), event))
    assert surplus_of(after, PAY)[0] == back_minor
    after = recorded(partition, after, -back_minor)
    assert (surplus_of(after, PAY)[0], undecided_minor(after)) == (0, left_minor)
    assert sure_minor(partition.event(event).spec, after) == 0


def test_a_promise_does_not_end_while_the_organizer_waits():
    """It is that of the day on which the ticket was cancelled, also if something else changes later."""
    partition = under_rules(VERSION_8)
    event = paid_conference(partition)
    found = bought(partition, event, "std", "std")
    for days, seat in zip((8, 2), found.seats, strict=True):
        days_before(partition, event, days)
        partition.ask(ask.Cancel(found.id, seat.number), event)
    assert of_decision(partition.ask(ask.ReturnMoney(found.id, keep=True), event)).kept_minor() == 45_000


@pytest.mark.parametrize("source", MoneySource)
@pytest.mark.parametrize("percent", [UNSET, 20])
def test_people_are_told_of_money_that_does_not_come_by_itself(source, percent):
    """Of a cancelled event, or a part of the price. Who ordered by transfer can name an account, also after
    paying cash. What goes back online has a mail when it is on its way."""
    partition = under_rules(VERSION_8)
    event = paid_conference(partition, payment=PaymentTerms(transfer=TRANSFER))
    found = of_decision(partition.register(event, "std"))
    partition.ask(ask.RecordPayment(found.id, found.person, 30_000, source=source), event)
    if percent is UNSET:
        partition.ask(ask.CancelEvent(), event)
    (fact,) = partition.ask(ask.ReturnMoney(found.id, percent), event).facts
    told, owed = [each.kind for each in addressees(fact)], owed_by_transfer(fact.registration)
    if source is MoneySource.PROVIDER:
        assert (told, owed) == ([], None)
        return
    assert (told, owed.amount_minor) == (["refund_owed"], 6_000 if percent else 30_000)
    sent = ask.RecordPayment(found.id, found.person, -owed.amount_minor, source=MoneySource.TRANSFER)
    assert of_decision(partition.ask(sent, event)).payment.returned[0].source is MoneySource.TRANSFER


def paid_in_two_parts(partition):
    """A ticket of which 200 euros were paid first and 100 later, while half of its price comes back."""
    event = paid_conference(partition)
    found = recorded(partition, of_decision(partition.register(event, "std")), 20_000)
    found = recorded(partition, found, 10_000, LATER)
    days_before(partition, event, 8)
    return found


@pytest.mark.parametrize("order", [(PAY, LATER), (LATER, PAY)])
def test_two_payments_share_what_goes_back(order):
    """Each is refunded on its own, so its part is the same before and after the refund of the other."""
    partition = under_rules(VERSION_8)
    found = paid_in_two_parts(partition)
    found = of_decision(by_contact(partition, found, ask.Cancel(found.id)))
    shares = {LATER: 10_000, PAY: 5_000}
    for payment in order:
        assert {each: surplus_of(found, each)[0] for each in shares} == shares
        found = recorded(partition, found, -shares[payment], payment)
        shares[payment] = 0
    assert found.payment.paid_minor == found.total_minor()


def test_who_passed_a_ticket_on_is_refunded_first():
    """Pages say so. What the holder pays too much is their own."""
    partition = under_rules(VERSION_8)
    found = paid_in_two_parts(partition)
    twice = recorded(partition, found, 3_000, LATER)
    recorded(partition, twice, -3_000, LATER)
    back = of_decision(by_contact(partition, found, ask.Cancel(found.id)))
    for each, shares in ((twice, [0, 3_000]), (back, [15_000, 0])):
        first, later = each.payment.money
        each.payment = replace(each.payment, money=(replace(first, of_giver=True), later))
        assert [surplus_of(each, payment)[0] for payment in (PAY, LATER)] == shares


def test_only_the_share_of_a_disputed_payment_is_not_sent():
    """The sum before a bulk refund says what the refunds will do."""
    found = paid_in_two_parts(under_rules(VERSION_8))
    disputed = PaymentRecord(found.id, "stripe", "en", 0, amount_minor=20_000, withdrawn_minor=20_000)
    assert UnrefundablePayments({PAY: disputed}).minor(found, cancelled=False, percent=50) == 5_000
