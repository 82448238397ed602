"""Rules version 8 by example: refunds of tickets that were passed on, and payments that were closed."""

from dataclasses import replace

import pytest
from msgspec import UNSET

from tests.support.domain.conference import by_contact, of_decision
from tests.support.domain.partition import under_rules
from tests.support.domain.refunds import DAY_S, LATER, PAY, bought, days_before, paid_conference, recorded
from tests.support.wire.examples import BOX
from veltrix.domain import commands as ask
from veltrix.domain.commands import Actor
from veltrix.domain.event import FullRefund
from veltrix.domain.identifiers import received_id
from veltrix.domain.money.bank_refunds import owed_by_transfer
from veltrix.domain.money.payers import is_owed_by_organizer
from veltrix.domain.outcomes import Refusal
from veltrix.domain.registration import MoneySource
from veltrix.domain.rules_versions import VERSION_7, VERSION_8, VERSION_9, VERSION_10
from veltrix.payments.online.refunds import surplus_of


@pytest.mark.parametrize(("version", "back_minor"), [(VERSION_7, 0), (VERSION_8, 30_000)])
def test_a_ticket_that_is_passed_on_after_a_move_keeps_the_full_refund(version, back_minor):
    """It was bought for the earlier day. Old logs still replay as they were decided."""
    partition = under_rules(version)
    event = paid_conference(partition)
    found = bought(partition, event)
    spec = partition.event(event).spec
    partition.now_ms = spec.starts_ms() - 3 * DAY_S * 1000
    moved = replace(spec, full_refund=FullRefund(partition.now_ms + DAY_S * 1000))
    partition.ask(ask.ChangeEvent(moved, partition.event(event).version), event)
    for person in "bo", "cy":
        partition.later(1)
        ticket = found.seats[0].number
        judgement = partition.ask(ask.Transfer(found.id, person, BOX, ticket), event)
        found = judgement.facts[1].registration
    after = of_decision(by_contact(partition, found, ask.Cancel(found.id)))
    assert after.payment.paid_minor - after.total_minor() == back_minor


@pytest.mark.parametrize(("version", "opened"), [(VERSION_7, True), (VERSION_8, False)])
def test_a_payment_that_was_closed_does_not_begin_again(version, opened):
    """Two processes worked on it: one closed it while the other gave people more time. The places would be
    held for a day."""
    partition = under_rules(version)
    event = paid_conference(partition)
    held = of_decision(partition.register(event, "std"))
    for body in (
        ask.OpenPayment(held.id, PAY),
        ask.OpenPayment(held.id, PAY, longer=True),
        ask.ClosePayment(held.id, PAY),
        ask.OpenPayment(held.id, PAY, longer=True),
    ):
        partition.ask(body, event, actor=Actor.SYSTEM)
    assert (partition.of(event).registrations[held.id].payment.opened is not UNSET) is opened


@pytest.mark.parametrize(("version", "of_giver"), [(VERSION_7, UNSET), (VERSION_8, True)])
def test_whose_money_comes_after_a_registration_was_passed_on(version, of_giver):
    """The former holder had the provider's page open, and pays there."""
    partition = under_rules(version)
    event = paid_conference(partition)
    held = of_decision(partition.register(event, "std"))
    partition.ask(ask.OpenPayment(held.id, PAY), event, actor=Actor.SYSTEM)
    given = of_decision(partition.ask(ask.Transfer(held.id, "bo", BOX), event))
    paid = recorded(partition, given, 30_000, question=PAY)
    assert [each.of_giver for each in paid.payment.money] == [of_giver]


@pytest.mark.parametrize(("version", "of_giver"), [(VERSION_8, True), (VERSION_9, UNSET)])
def test_a_corrected_address_passes_nothing_on(version, of_giver):
    """The payment that somebody has begun stays theirs. Old logs still replay as they were decided."""
    partition = under_rules(version)
    event = paid_conference(partition)
    held = of_decision(partition.register(event, "std"))
    partition.ask(ask.OpenPayment(held.id, PAY), event, actor=Actor.SYSTEM)
    corrected = of_decision(partition.ask(ask.Transfer(held.id, "right", BOX, corrects=True), event))
    assert (corrected.payment.opened.of_giver, corrected.is_passed_on) == (of_giver, version == VERSION_8)


@pytest.mark.parametrize(
    ("version", "opened_first", "friends_minor"),
    [(VERSION_7, False, 30_000), (VERSION_8, False, 0), (VERSION_8, True, 30_000)],
)
def test_a_card_pays_only_for_tickets_that_it_was_asked_for(version, opened_first, friends_minor):
    """Somebody passes an unpaid ticket on, and gives another one back while the provider's page is open. What
    they pay too much is theirs, unless the friend's ticket was on that page."""
    partition = under_rules(version)
    event = paid_conference(partition)
    held = of_decision(partition.register(event, "std", "std", "std"))
    _, returned, given = (seat.number for seat in held.seats)
    steps = [ask.Transfer(held.id, "bo", BOX, given), ask.OpenPayment(held.id, PAY)]
    for body in (*(reversed(steps) if opened_first else steps), ask.Cancel(held.id, returned)):
        assert partition.ask(body, event).decision.refusal is None
    registrations = partition.of(event).registrations
    recorded(partition, held, registrations[held.id].payment.opened.amount_minor, question=PAY)
    assert registrations[held.id].payment.paid_minor == 60_000 - (version == VERSION_7) * 30_000
    assert registrations[received_id(held.id, given)].payment.paid_minor == friends_minor


def passed_on(partition, event, *categories):
    """Tickets that were paid online, after somebody else got them."""
    found = bought(partition, event, *categories)
    return of_decision(partition.ask(ask.Transfer(found.id, "bo", BOX), event))


def with_extra(partition, found, category="dinner", source=MoneySource.PROVIDER):
    """The registration after its holder has added something to the first ticket, and paid for it."""
    found = of_decision(
        by_contact(partition, found, ask.ChooseAddOn(found.id, found.seats[0].number, category))
    )
    reference = LATER if source is MoneySource.PROVIDER else ""
    body = ask.RecordPayment(found.id, found.person, found.seats[-1].price_minor, reference, source)
    return of_decision(partition.ask(body, found.event))


def given_back(partition, found, seat=None):
    """The registration after its holder gave back the seat at this index, or all."""
    number = None if seat is None else found.seats[seat].number
    return of_decision(by_contact(partition, found, ask.Cancel(found.id, number)))


def shares(found):
    """What goes back to the first payment, and to the later one."""
    return [surplus_of(found, each)[0] for each in (PAY, LATER)]


@pytest.mark.parametrize("version", [VERSION_9, VERSION_10])
def test_an_extra_goes_back_to_the_holder_who_bought_it(version):
    """Also if it was paid before seats knew their payments."""
    partition = under_rules(version)
    found = with_extra(partition, passed_on(partition, paid_conference(partition)))
    assert shares(given_back(partition, found, -1)) == [0, 4_000]


@pytest.mark.parametrize("order", [(0, 1), (1, 0)])
def test_each_payer_gets_the_promised_part_of_what_they_paid(order):
    """Whichever is refunded first, and also after a refund has failed."""
    partition = under_rules(VERSION_10)
    event = paid_conference(partition)
    found = with_extra(partition, passed_on(partition, event))
    days_before(partition, event, 8)
    found, owed = given_back(partition, found), [15_000, 2_000]
    found = recorded(partition, recorded(partition, found, -15_000), 15_000, refund_failed=True)
    for index in order:
        assert shares(found) == owed
        found, owed[index] = recorded(partition, found, -owed[index], (PAY, LATER)[index]), 0
    assert found.payment.paid_minor == found.total_minor()


def test_an_extra_that_came_with_the_ticket_goes_back_to_the_giver():
    """Although its holder has paid for another one since."""
    partition = under_rules(VERSION_10)
    held = of_decision(partition.register(paid_conference(partition), "std"))
    held = of_decision(by_contact(partition, held, ask.ChooseAddOn(held.id, held.seats[0].number, "rust")))
    recorded(partition, held, 35_000)
    found = with_extra(partition, of_decision(partition.ask(ask.Transfer(held.id, "bo", BOX), held.event)))
    assert shares(given_back(partition, found, 1)) == [5_000, 0]


def test_who_paid_for_a_dearer_ticket_gets_the_difference_back():
    """When it becomes the cheaper one again."""
    partition = under_rules(VERSION_10)
    found = passed_on(partition, paid_conference(partition), "student")
    partition.ask(ask.Move(found.id, found.seats[0].number, "std"), found.event)
    recorded(partition, found, 20_000, LATER)
    found = of_decision(partition.ask(ask.Move(found.id, found.seats[0].number, "student"), found.event))
    assert shares(found) == [0, 20_000]


def test_a_ticket_takes_along_the_money_that_paid_for_it():
    """And not the newest, which paid for something that stays."""
    partition = under_rules(VERSION_10)
    found = with_extra(partition, passed_on(partition, paid_conference(partition), "std", "std"))
    taken = of_decision(partition.ask(ask.Transfer(found.id, "cy", BOX, found.seats[1].number), found.event))
    assert [(each.reference, each.amount_minor) for each in taken.payment.money] == [(PAY, 30_000)]


def test_a_payment_for_a_ticket_and_its_extra_goes_along_as_one():
    """A registration has each payment once."""
    partition = under_rules(VERSION_10)
    held = of_decision(partition.register(paid_conference(partition), "std"))
    ticket = held.seats[0].number
    by_contact(partition, held, ask.ChooseAddOn(held.id, ticket, "rust"))
    recorded(partition, held, 35_000)
    taken = of_decision(partition.ask(ask.Transfer(held.id, "bo", BOX, ticket), held.event))
    assert [each.amount_minor for each in taken.payment.money] == [35_000]


@pytest.mark.parametrize("source", [MoneySource.BY_HAND, MoneySource.TRANSFER])
def test_what_the_holder_paid_otherwise_does_not_go_to_the_givers_card(source):
    """The organizer owes it to the holder."""
    partition = under_rules(VERSION_10)
    found = with_extra(partition, passed_on(partition, paid_conference(partition)), source=source)
    found = given_back(partition, found, -1)
    assert shares(found) == [0, 0]
    assert is_owed_by_organizer(found)
    assert (owed_by_transfer(found) is not None) == (source is MoneySource.TRANSFER)


def test_a_refund_by_hand_is_taken_from_the_payment_that_is_owed():
    """The provider could not return the giver's money. The holder's stays for what they keep."""
    partition = under_rules(VERSION_10)
    event = paid_conference(partition)
    found = given_back(partition, with_extra(partition, passed_on(partition, event, "std", "std")), 1)
    after = of_decision(partition.ask(ask.RecordPayment(found.id, found.person, -30_000), event))
    assert [each.amount_minor for each in after.payment.money] == [30_000, 4_000]


@pytest.mark.parametrize(("version", "refusal"), [(VERSION_9, None), (VERSION_10, Refusal.PAYMENT_REFUSED)])
def test_a_provider_returns_only_money_that_the_registration_has_of_it(version, refusal):
    """A ticket took it along just before, and would keep money that went back."""
    partition = under_rules(version)
    event = paid_conference(partition)
    found = recorded(partition, bought(partition, event), 30_000, LATER)
    taken = of_decision(partition.ask(ask.Transfer(found.id, "bo", BOX, found.seats[0].number), event))
    gone = taken.payment.money[0].reference
    body = ask.RecordPayment(found.id, found.person, -30_000, gone, MoneySource.PROVIDER)
    assert partition.ask(body, event, actor=Actor.SYSTEM).decision.refusal is refusal
