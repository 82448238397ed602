"""Rules version 8 by example: refunds of tickets that were passed on, and payments that were closed."""

from dataclasses import replace

import pytest
from msgspec import UNSET

from tests.domain.partition import under_rules
from tests.domain.test_refunds import DAY_S, PAY, bought, paid_conference, recorded
from tests.domain.test_ticketing import by_contact, of_decision
from tests.wire.examples import BOX
from veltrix.domain import commands as ask
from veltrix.domain.commands import Actor
from veltrix.domain.event import FullRefund
from veltrix.domain.identifiers import received_id
from veltrix.domain.rules.version_7 import VERSION_7
from veltrix.domain.rules.version_8 import VERSION_8
from veltrix.domain.rules.version_9 import VERSION_9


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
