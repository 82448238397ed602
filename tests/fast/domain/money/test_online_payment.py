"""Tests of the rules that keep seats held while an online payment can still complete.

A hold reserves an unpaid order's seats, by default for 30 minutes. A payment is open while the buyer can
still complete it at the provider; after the deadline it is "closing" until the provider confirms that it is
closed.

Commands go to an in-memory `Partition`, which returns a decision and its facts. `addressees` returns who is
notified of a fact. The sample conference sells the tickets `std` (€300) and `student` (€100), and the add-ons
`rust` (a workshop, €50) and `dinner` (€40).
"""

import pytest
from msgspec import UNSET

from tests.support.domain.conference import addons, conference, registration_after, submit_as_buyer
from tests.support.domain.online_payments import (
    FIRST_PAYMENT,
    SECOND_PAYMENT,
    open_payment,
    record_provider_payment,
)
from tests.support.domain.partition import Partition, fact_kinds
from tests.support.domain.refunds import held_money
from veltrix.domain import commands, limits
from veltrix.domain.commands import Actor
from veltrix.domain.events.event import OnlinePayment, PaymentTerms
from veltrix.domain.facts import FactKind
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.notices import addressees
from veltrix.domain.orders.registration import AddOnStatus, MoneySource, PaymentMethod, RegistrationStatus
from veltrix.domain.outcomes import Refusal
from veltrix.domain.values import replace

MINUTE_S = 60


@pytest.fixture
def partition():
    return Partition()


@pytest.fixture
def event(partition):
    """A conference for 300 euros that is paid online."""
    return partition.create(conference(payment=PaymentTerms(online=OnlinePayment())))


def close_payment(partition, registration, payment=FIRST_PAYMENT):
    """Report that the provider no longer accepts this payment."""
    return partition.submit(
        commands.ClosePayment(registration.id, payment), registration.event, actor=Actor.SYSTEM
    )


def try_expire_hold(partition, registration):
    number = partition.registration(registration.id).hold_number
    return partition.submit(
        commands.ExpireHold(registration.id, number), registration.event, actor=Actor.SYSTEM
    )


def test_timely_payment_confirms_the_registration(partition: Partition, event: str):
    held = registration_after(partition.register(event, "std"))
    assert held.status is RegistrationStatus.HELD
    assert held.payment.method is PaymentMethod.ONLINE
    assert held.hold_deadline_ms == partition.now_ms + 30 * MINUTE_S * 1000
    begun = open_payment(partition, held)
    assert registration_after(begun).payment.opened.amount_minor == 30_000
    assert [addressee for fact in begun.facts for addressee in addressees(fact)] == []
    after = registration_after(record_provider_payment(partition, held, 30_000))
    assert after.status is RegistrationStatus.CONFIRMED
    assert after.payment.opened is UNSET
    assert held_money(partition, after) == [(MoneySource.PROVIDER, 30_000, f"ref {FIRST_PAYMENT}")]


def test_hold_expires_only_after_its_open_payment_is_closed(partition: Partition, event: str):
    held = registration_after(partition.register(event, "std"))
    open_payment(partition, held)
    partition.advance_time(31 * MINUTE_S)
    extended = try_expire_hold(partition, held)
    assert fact_kinds(extended) == [FactKind.REGISTRATION_HOLD_EXTENDED]
    assert registration_after(extended).payment.opened.closing_until_ms is not UNSET
    assert addressees(extended.facts[0]) == []
    partition.advance_time(limits.PAYMENT_CLOSING_S + 1)
    assert fact_kinds(try_expire_hold(partition, held)) == [FactKind.REGISTRATION_HOLD_EXTENDED]
    close_payment(partition, held)
    partition.advance_time(1)
    assert fact_kinds(try_expire_hold(partition, held)) == [FactKind.REGISTRATION_EXPIRED]


def test_hold_expires_after_a_day_if_its_payment_is_never_closed(partition: Partition, event: str):
    held = registration_after(partition.register(event, "std"))
    open_payment(partition, held)
    partition.advance_time(31 * MINUTE_S)
    try_expire_hold(partition, held)
    partition.advance_time(limits.DAY_MS / 1000 - 1)
    assert fact_kinds(try_expire_hold(partition, held)) == [FactKind.REGISTRATION_HOLD_EXTENDED]
    partition.advance_time(limits.PAYMENT_CLOSING_S + 1)
    ended = try_expire_hold(partition, held)
    assert fact_kinds(ended) == [FactKind.REGISTRATION_EXPIRED]
    assert registration_after(ended).payment.opened is UNSET


def test_system_extends_the_hold_of_a_buyer_delayed_by_the_provider(partition: Partition, event: str):
    held = registration_after(partition.register(event, "std"))

    def open_as_system():
        return partition.submit(commands.OpenPayment(held.id, FIRST_PAYMENT), event, actor=Actor.SYSTEM)

    open_payment(partition, held)
    assert open_as_system().facts == []
    partition.advance_time(31 * MINUTE_S)
    try_expire_hold(partition, held)
    assert open_payment(partition, held).facts == []
    extended = open_as_system()
    assert fact_kinds(extended) == [FactKind.REGISTRATION_HOLD_EXTENDED]
    assert addressees(extended.facts[0]) == []
    after = registration_after(extended)
    assert after.hold_deadline_ms == partition.now_ms + limits.PAYMENT_LEAST_S * 1000
    assert after.payment.opened.closing_until_ms is UNSET
    partition.advance_time(limits.PAYMENT_LEAST_S + 1)
    assert registration_after(try_expire_hold(partition, held)).payment.opened.closing_until_ms is not UNSET


def test_open_payment_completed_after_the_deadline_confirms_the_registration(
    partition: Partition, event: str
):
    held = registration_after(partition.register(event, "std"))
    open_payment(partition, held)
    partition.advance_time(31 * MINUTE_S)
    try_expire_hold(partition, held)
    assert (
        registration_after(record_provider_payment(partition, held, 30_000)).status
        is RegistrationStatus.CONFIRMED
    )


def test_only_one_payment_can_be_open_and_only_during_the_hold(partition: Partition, event: str):
    held = registration_after(partition.register(event, "std"))
    open_payment(partition, held)
    assert open_payment(partition, held).facts == []
    assert open_payment(partition, held, SECOND_PAYMENT).decision.refusal is Refusal.PAYMENT_REFUSED
    assert close_payment(partition, held, SECOND_PAYMENT).facts == []
    close_payment(partition, held)
    again = registration_after(open_payment(partition, held, SECOND_PAYMENT))
    assert (again.payment.opened.id, again.hold_deadline_ms) == (SECOND_PAYMENT, held.hold_deadline_ms)
    close_payment(partition, held, SECOND_PAYMENT)
    partition.advance_time(31 * MINUTE_S)
    assert open_payment(partition, held).decision.refusal is Refusal.NOT_HELD


def test_contact_cannot_close_a_payment_or_pay_a_settled_order(partition: Partition, event: str):
    held = registration_after(partition.register(event, "std"))
    open_payment(partition, held)
    refused = submit_as_buyer(partition, held, commands.ClosePayment(held.id, FIRST_PAYMENT))
    assert refused.decision.refusal is Refusal.ORGANIZER_MUST_CONFIRM
    record_provider_payment(partition, held, 30_000)
    assert open_payment(partition, held, SECOND_PAYMENT).decision.refusal is Refusal.PAYMENT_REFUSED


def test_promotion_from_the_waitlist_allows_a_day_to_pay(partition: Partition):
    """The buyer is not at the checkout when a seat becomes free."""
    spec = conference(payment=PaymentTerms(online=OnlinePayment()))
    event = partition.create(spec)
    registrations = [
        registration_after(partition.register(event, "std")) for _ in range(spec.pools[0].capacity + 1)
    ]
    waiting = registrations[-1]
    assert waiting.status is RegistrationStatus.WAITLISTED
    submit_as_buyer(partition, registrations[0], commands.ReleaseHold(registrations[0].id))
    after = partition.registration(waiting.id)
    assert after.hold_deadline_ms == partition.now_ms + 24 * 60 * MINUTE_S * 1000


def test_held_addon_expires_only_after_its_open_payment_is_closed(partition: Partition, event: str):
    registration = registration_after(partition.register(event, "std"))
    open_payment(partition, registration)
    record_provider_payment(partition, registration, 30_000)
    chosen = submit_as_buyer(
        partition, registration, commands.ChooseAddOn(registration.id, registration.items[0].number, "rust")
    )
    assert addons(registration_after(chosen)) == {"rust": AddOnStatus.HELD}
    open_payment(partition, registration, SECOND_PAYMENT)
    partition.advance_time(31 * MINUTE_S)
    assert fact_kinds(try_expire_hold(partition, registration)) == [FactKind.REGISTRATION_HOLD_EXTENDED]
    close_payment(partition, registration, SECOND_PAYMENT)
    partition.advance_time(1)
    assert fact_kinds(try_expire_hold(partition, registration)) == [FactKind.ADDON_EXPIRED]


def test_transferred_ticket_keeps_its_payment_despite_the_buyers_unpaid_addon(
    partition: Partition, event: str
):
    registration = registration_after(partition.register(event, "std", "std"))
    open_payment(partition, registration)
    record_provider_payment(partition, registration, 60_000)
    own, transferred = (ticket.number for ticket in registration.items)
    submit_as_buyer(partition, registration, commands.ChooseAddOn(registration.id, own, "rust"))
    judgement = submit_as_buyer(
        partition,
        registration,
        commands.Transfer(registration.id, "friend", registration.payload, transferred),
    )
    buyer, friend = (fact.registration for fact in judgement.facts)
    assert (buyer.payment.paid_minor, friend.payment.paid_minor) == (30_000, 30_000)
    assert addons(buyer) == {"rust": AddOnStatus.HELD}


def test_mistaken_payment_is_reversed_without_being_reported_as_a_refund(partition: Partition, event: str):
    held = registration_after(partition.register(event, "std"))
    cash = commands.RecordPayment(held.id, held.person, amount_minor=30_000, source=MoneySource.AT_DOOR)
    assert registration_after(partition.submit(cash, event)).payment.paid_minor == 30_000
    undone = partition.submit(replace(cash, amount_minor=-30_000, mistaken=True), event)
    notice_kinds = [addressee.kind for fact in undone.facts for addressee in addressees(fact)]
    assert notice_kinds == [NoticeKind.PAYMENT_TAKEN_BACK]
    after = registration_after(undone)
    assert (after.payment.paid_minor, after.payment.returned) == (0, UNSET)
    assert after.status is RegistrationStatus.CONFIRMED, "a reversal does not revoke the confirmation"
