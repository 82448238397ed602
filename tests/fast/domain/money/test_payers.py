"""Money keeps its payer when tickets are transferred. The bridge sees the same under rules 10."""

from dataclasses import replace

import pytest
from msgspec import UNSET

from tests.support.domain.conference import by_contact, of_decision
from tests.support.domain.partition import under_rules
from tests.support.domain.refunds import (
    DAY_S,
    LATER,
    PAY,
    automatic,
    bought,
    days_before,
    held_money,
    paid_conference,
    recorded,
    statement,
)
from tests.support.wire.examples import BOX
from veltrix.domain import commands as ask
from veltrix.domain.commands import Actor
from veltrix.domain.event import FullRefund
from veltrix.domain.identifiers import received_id
from veltrix.domain.limits import NEWEST_RULES
from veltrix.domain.money.orders import order_of
from veltrix.domain.outcomes import Refusal
from veltrix.domain.registration import MoneySource
from veltrix.domain.statement import holder_statement, order_statement


@pytest.fixture(params=[10, NEWEST_RULES])
def partition(request):
    """An empty partition under pinned or current rules."""
    return under_rules(request.param)


def test_a_ticket_that_is_passed_on_after_a_move_keeps_the_full_refund(partition):
    """It was bought for the earlier day."""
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
    assert after.payment.paid_minor - after.total_minor() == 30_000


def test_a_payment_that_was_closed_does_not_begin_again(partition):
    """Two processes worked on it: one closed it while the other gave people more time. The places would be
    held for a day."""
    event = paid_conference(partition)
    held = of_decision(partition.register(event, "std"))
    for body in (
        ask.OpenPayment(held.id, PAY),
        ask.OpenPayment(held.id, PAY, longer=True),
        ask.ClosePayment(held.id, PAY),
        ask.OpenPayment(held.id, PAY, longer=True),
    ):
        partition.ask(body, event, actor=Actor.SYSTEM)
    assert partition.registration(held.id).payment.opened is UNSET


def test_whose_money_comes_after_a_registration_was_passed_on(partition):
    """The former holder had the provider's page open, and pays there."""
    event = paid_conference(partition)
    held = of_decision(partition.register(event, "std"))
    partition.ask(ask.OpenPayment(held.id, PAY), event, actor=Actor.SYSTEM)
    given = of_decision(partition.ask(ask.Transfer(held.id, "bo", BOX), event))
    paid = recorded(partition, given, 30_000, question=PAY)
    assert [line.by_previous_holder for line in statement(partition, paid).payments] == [True]


def test_a_corrected_address_passes_nothing_on(partition):
    """The payment that somebody has begun stays theirs."""
    event = paid_conference(partition)
    held = of_decision(partition.register(event, "std"))
    partition.ask(ask.OpenPayment(held.id, PAY), event, actor=Actor.SYSTEM)
    corrected = of_decision(partition.ask(ask.Transfer(held.id, "right", BOX, corrects=True), event))
    paid = recorded(partition, corrected, 30_000, question=PAY)
    assert [line.by_previous_holder for line in statement(partition, paid).payments] == [False]
    assert order_of(paid) == order_of(held)


@pytest.mark.parametrize(("opened_first", "friends_minor"), [(False, 0), (True, 30_000)])
def test_a_card_pays_only_for_tickets_that_it_was_asked_for(partition, opened_first, friends_minor):
    """Somebody passes an unpaid ticket on, and gives another one back while the provider's page is open. What
    they pay too much is theirs, unless the friend's ticket was on that page."""
    event = paid_conference(partition)
    held = of_decision(partition.register(event, "std", "std", "std"))
    _, returned, given = (seat.number for seat in held.seats)
    steps = [ask.Transfer(held.id, "bo", BOX, given), ask.OpenPayment(held.id, PAY)]
    for body in (*(reversed(steps) if opened_first else steps), ask.Cancel(held.id, returned)):
        assert partition.ask(body, event).decision.refusal is None
    registrations = partition.of(event).registrations
    recorded(partition, held, registrations[held.id].payment.opened.amount_minor, question=PAY)
    assert registrations[held.id].payment.paid_minor == 60_000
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


def test_an_extra_goes_back_to_the_holder_who_bought_it(partition):
    """And not to the previous holder."""
    found = with_extra(partition, passed_on(partition, paid_conference(partition)))
    assert automatic(partition, given_back(partition, found, -1)) == [0, 4_000]


@pytest.mark.parametrize("order", [(0, 1), (1, 0)])
def test_each_payer_gets_the_promised_part_of_what_they_paid(partition, order):
    """Whichever is refunded first."""
    event = paid_conference(partition)
    found = with_extra(partition, passed_on(partition, event))
    days_before(partition, event, 8)
    found, owed = given_back(partition, found), [15_000, 2_000]
    for index in order:
        assert automatic(partition, found) == owed
        found, owed[index] = recorded(partition, found, -owed[index], (PAY, LATER)[index]), 0
    assert found.payment.paid_minor == found.total_minor()


def test_an_extra_that_came_with_the_ticket_goes_back_to_the_giver(partition):
    """Although its holder has paid for another one since."""
    held = of_decision(partition.register(paid_conference(partition), "std"))
    held = of_decision(by_contact(partition, held, ask.ChooseAddOn(held.id, held.seats[0].number, "rust")))
    recorded(partition, held, 35_000)
    found = with_extra(partition, of_decision(partition.ask(ask.Transfer(held.id, "bo", BOX), held.event)))
    assert automatic(partition, given_back(partition, found, 1)) == [5_000, 0]


def test_who_paid_for_a_dearer_ticket_gets_the_difference_back(partition):
    """When it becomes the cheaper one again."""
    found = passed_on(partition, paid_conference(partition), "student")
    partition.ask(ask.Move(found.id, found.seats[0].number, "std"), found.event)
    recorded(partition, found, 20_000, LATER)
    found = of_decision(partition.ask(ask.Move(found.id, found.seats[0].number, "student"), found.event))
    assert automatic(partition, found) == [0, 20_000]


def test_a_ticket_takes_along_the_money_that_paid_for_it(partition):
    """And not the newest, which paid for something that stays."""
    found = with_extra(partition, passed_on(partition, paid_conference(partition), "std", "std"))
    taken = of_decision(partition.ask(ask.Transfer(found.id, "cy", BOX, found.seats[1].number), found.event))
    assert held_money(partition, taken) == [(MoneySource.PROVIDER, 30_000, PAY)]


def test_a_payment_for_a_ticket_and_its_extra_goes_along_as_one(partition):
    """A registration has each payment once."""
    held = of_decision(partition.register(paid_conference(partition), "std"))
    ticket = held.seats[0].number
    by_contact(partition, held, ask.ChooseAddOn(held.id, ticket, "rust"))
    recorded(partition, held, 35_000)
    taken = of_decision(partition.ask(ask.Transfer(held.id, "bo", BOX, ticket), held.event))
    assert held_money(partition, taken) == [(MoneySource.PROVIDER, 35_000, PAY)]


@pytest.mark.parametrize("source", [MoneySource.BY_HAND, MoneySource.TRANSFER])
def test_what_the_holder_paid_otherwise_does_not_go_to_the_givers_card(partition, source):
    """The organizer owes it to the holder."""
    found = with_extra(partition, passed_on(partition, paid_conference(partition)), source=source)
    found = given_back(partition, found, -1)
    assert automatic(partition, found) == [0, 0]
    assert [line.owed_minor for line in statement(partition, found).payments] == [0, 4_000]


def test_a_refund_by_hand_is_taken_from_the_payment_that_is_owed(partition):
    """The provider could not return the giver's money. The holder's stays for what they keep."""
    event = paid_conference(partition)
    found = given_back(partition, with_extra(partition, passed_on(partition, event, "std", "std")), 1)
    after = of_decision(partition.ask(ask.RecordPayment(found.id, found.person, -30_000), event))
    assert [line.held_minor for line in statement(partition, after).payments] == [30_000, 4_000]


def test_a_provider_returns_only_money_that_the_registration_has_of_it(partition):
    """A ticket took it along just before, and would keep money that went back."""
    event = paid_conference(partition)
    found = recorded(partition, bought(partition, event), 30_000, LATER)
    taken = of_decision(partition.ask(ask.Transfer(found.id, "bo", BOX, found.seats[0].number), event))
    ((_, _, gone),) = held_money(partition, taken)
    body = ask.RecordPayment(found.id, found.person, -30_000, gone, MoneySource.PROVIDER)
    assert partition.ask(body, event, actor=Actor.SYSTEM).decision.refusal is Refusal.PAYMENT_REFUSED


def test_a_paid_ticket_does_not_take_along_a_debt():
    """The previous holder owes the difference for their own, dearer ticket."""
    partition = under_rules()
    registration = bought(partition, paid_conference(partition), "student", "student")
    first, second = (seat.number for seat in registration.seats)
    partition.ask(ask.Move(registration.id, first, "std"), registration.event)
    taken = of_decision(partition.ask(ask.Transfer(registration.id, "bo", BOX, second), registration.event))
    assert [statement(partition, each).due_minor for each in (registration, taken)] == [20_000, 0]


def test_the_new_holder_of_all_tickets_gets_no_refund_of_the_buyer():
    """Nor does that money pay for what the new holder adds."""
    partition = under_rules()
    event = paid_conference(partition)
    registration = given_back(partition, bought(partition, event, "std", "std"), 1)
    taken = of_decision(partition.ask(ask.Transfer(registration.id, "bo", BOX), event))
    taken = of_decision(
        by_contact(partition, taken, ask.ChooseAddOn(taken.id, taken.seats[0].number, "dinner"))
    )
    both = [(partition.event(event), taken)]
    holder, buyer = holder_statement(both), order_statement(order_of(registration), both)
    assert (holder.due_minor, holder.owed_minor) == (4_000, 0)
    assert (buyer.total_minor, buyer.due_minor, buyer.owed_minor) == (30_000, 0, 30_000)


@pytest.mark.parametrize("seat", [None, 1])
@pytest.mark.parametrize("invoiced", [UNSET, True])
def test_an_unpaid_ticket_stays_on_an_order_only_with_an_invoice(seat, invoiced):
    """A part payment keeps its payer either way."""
    partition = under_rules()
    event = paid_conference(partition)
    registration = recorded(partition, of_decision(partition.register(event, "std")), 10_000)
    taken = of_decision(
        partition.ask(ask.Transfer(registration.id, "bo", BOX, seat, invoiced=invoiced), event)
    )
    assert [charge.order for charge in taken.account.charges] == [
        order_of(registration if invoiced else taken)
    ]
    assert [payment.payer for payment in taken.account.payments] == [order_of(registration)]
    assert order_of(taken) != order_of(registration)
