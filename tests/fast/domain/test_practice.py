"""The rules by example: tickets that somebody bought to practise."""

import pytest

from tests.support.domain.conference import by_contact, conference, of_decision
from tests.support.domain.online_payments import TRY, opened, paid
from tests.support.domain.partition import Partition, kinds, under_rules
from veltrix.domain import commands as ask
from veltrix.domain.commands import Actor
from veltrix.domain.event import OnlinePayment, PaymentTerms
from veltrix.domain.facts import FactKind
from veltrix.domain.notices import addressees
from veltrix.domain.outcomes import Refusal
from veltrix.domain.registration import MoneySource, PaymentMethod, RegistrationStatus


@pytest.fixture
def partition():
    """An empty partition under the current rules."""
    return under_rules()


@pytest.fixture
def event(partition):
    """A conference for 300 euros that is paid online or at the door."""
    return partition.create(conference(payment=PaymentTerms(at_door=True, online=OnlinePayment())))


def practised(partition, found, amount_minor=30_000, payment=TRY):
    """Somebody pays on the practice page."""
    body = ask.RecordPayment(
        found.id, found.person, amount_minor, payment, MoneySource.PROVIDER, question=payment, practice=True
    )
    return partition.ask(body, found.event, actor=Actor.SYSTEM)


def ended(partition, found):
    """The organizer sells in earnest."""
    return partition.ask(ask.EndPractice(found.id), found.event, actor=Actor.SYSTEM)


def buyer(partition, event, *tickets):
    """Somebody who wants to pay online."""
    return of_decision(partition.register(event, *tickets or ("std",), payment=PaymentMethod.ONLINE))


def test_a_practice_ticket_opens_no_door(partition: Partition, event: str):
    """Not even after it was deleted."""
    found = buyer(partition, event)
    by_contact(partition, found, ask.OpenPayment(found.id, TRY, practice=True))
    after = of_decision(practised(partition, found))
    assert (after.status, after.is_practice) == (RegistrationStatus.CONFIRMED, True)
    scan = ask.CheckIn(after.seats[0].number, 1, "scan")
    assert partition.ask(scan, event).decision.refusal is Refusal.PRACTICE_TICKET
    ended(partition, found)
    assert partition.ask(scan, event).decision.refusal is Refusal.PRACTICE_TICKET


def test_nobody_gets_an_invoice_for_a_practice_ticket(partition: Partition, event: str):
    """Its number would be missing later."""
    found = buyer(partition, event)
    practised(partition, found)
    asked = by_contact(partition, found, ask.IssueInvoice(found.id, "A-", "en", found.box))
    assert asked.decision.refusal is Refusal.PAYMENT_REFUSED


def test_an_order_with_an_invoice_is_not_paid_in_practice(partition: Partition, event: str):
    """It would be deleted when practice ends, and its number would be missing."""
    found = of_decision(partition.register(event, "std", payment=PaymentMethod.AT_DOOR))
    held = buyer(partition, event)
    for each in (found, held):
        by_contact(partition, each, ask.IssueInvoice(each.id, "A-", "en", each.box))
        begun = by_contact(partition, each, ask.OpenPayment(each.id, TRY, practice=True))
        assert begun.decision.refusal is Refusal.PAYMENT_REFUSED
        assert practised(partition, each).decision.refusal is Refusal.PAYMENT_REFUSED
        assert not partition.registration(each.id).is_practice


def test_practice_tickets_are_gone_when_practice_ends(partition: Partition, event: str):
    """Their places go to people who wait, nobody hears of it, and their links lead nowhere."""
    taken = partition.state.events[event].event.spec.pools[0].capacity
    found = buyer(partition, event)
    practised(partition, found)
    for _ in range(taken - 1):
        partition.register(event, "std", payment=PaymentMethod.AT_DOOR)
    waits = of_decision(partition.register(event, "std", payment=PaymentMethod.AT_DOOR))
    assert waits.status is RegistrationStatus.WAITLISTED
    decided = ended(partition, found)
    assert kinds(decided) == [FactKind.REGISTRATION_DELETED, FactKind.REGISTRATION_PROMOTED]
    assert addressees(decided.facts[0]) == []
    assert partition.registration(waits.id).status is RegistrationStatus.CONFIRMED
    for body in (ask.Cancel(found.id), ask.EndPractice(found.id)):
        assert partition.ask(body, event).decision.refusal is Refusal.UNKNOWN_REGISTRATION
    assert practised(partition, found).decision.refusal is Refusal.UNKNOWN_REGISTRATION


def test_real_tickets_stay_when_practice_ends(partition: Partition, event: str):
    """Also those that are not paid yet."""
    for found in (
        buyer(partition, event),
        of_decision(partition.register(event, "std", payment=PaymentMethod.AT_DOOR)),
    ):
        assert ended(partition, found).facts == []


def test_real_and_practice_money_do_not_mix(partition: Partition, event: str):
    """A real ticket is not paid in practice, and no real checkout begins for a practice ticket."""
    real, played = buyer(partition, event), buyer(partition, event)
    opened(partition, real)
    paid(partition, real, 30_000)
    by_contact(partition, real, ask.ChooseAddOn(real.id, real.seats[0].number, "rust"))
    begun = by_contact(partition, real, ask.OpenPayment(real.id, TRY, practice=True))
    assert begun.decision.refusal is Refusal.PAYMENT_REFUSED
    assert practised(partition, real).decision.refusal is Refusal.PAYMENT_REFUSED
    practised(partition, played)
    by_contact(partition, played, ask.ChooseAddOn(played.id, played.seats[0].number, "rust"))
    assert opened(partition, played).decision.refusal is Refusal.PAYMENT_REFUSED


def test_a_practice_ticket_that_was_passed_on_is_one(partition: Partition, event: str):
    """Its new holder has a registration of their own."""
    found = buyer(partition, event, "std", "std")
    practised(partition, found, 60_000)
    given = by_contact(
        partition, found, ask.Transfer(found.id, "someone", found.box, seat=found.seats[0].number)
    )
    assert [fact.registration.is_practice for fact in given.facts] == [True, True]


def test_practice_money_for_a_ticket_that_was_passed_on_marks_it(partition: Partition, event: str):
    """It was not paid when it changed hands."""
    found = buyer(partition, event, "std", "std")
    by_contact(partition, found, ask.OpenPayment(found.id, TRY, practice=True))
    by_contact(partition, found, ask.Transfer(found.id, "someone", found.box, seat=found.seats[0].number))
    decided = practised(partition, found, 60_000)
    assert {fact.registration.id for fact in decided.facts} > {found.id}
    assert all(fact.registration.is_practice for fact in decided.facts)


def test_real_money_makes_a_practice_ticket_real():
    """Somebody practised, and then sent money to the bank account. It is recorded, so that it can go back,
    and does not disappear when practice ends."""
    partition = under_rules()
    event = partition.create(conference(payment=PaymentTerms(at_door=True, online=OnlinePayment())))
    found = buyer(partition, event)
    practised(partition, found)
    transfer = ask.RecordPayment(found.id, found.person, 30_000, "bank 1", MoneySource.TRANSFER)
    after = of_decision(partition.ask(transfer, event))
    assert (after.is_practice, after.payment.paid_minor) == (False, 30_000)
    assert [payment.source for payment in after.account.payments] == [MoneySource.TRANSFER]
    assert ended(partition, found).facts == []
    assert partition.registration(found.id).status is RegistrationStatus.CONFIRMED
