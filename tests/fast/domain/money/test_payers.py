"""Tests that refunds go to whoever paid, even after a ticket was transferred to a new holder.

The sample conference sells the tickets `std` (€300) and `student` (€100), and the add-ons `rust` (a workshop,
€50) and `dinner` (€40). It refunds 100% until 30 days before the start, then 50% until 7 days before.
`FIRST_PAYMENT_ID` and `LATER_PAYMENT_ID` are the ids of a first and a second online payment, and
`automatic_refunds` lists the cents to be refunded to each. `ENCRYPTED_PAYLOAD` stands for personal data.

Commands go to an in-memory `Partition`, which returns a decision and its facts.
"""

import pytest
from msgspec import UNSET

from tests.support.domain.conference import registration_after, submit_as_buyer
from tests.support.domain.partition import Partition
from tests.support.domain.recorded import recorded_orders
from tests.support.domain.refunds import (
    DAY_S,
    FIRST_PAYMENT_ID,
    LATER_PAYMENT_ID,
    automatic_refunds,
    buy_online,
    held_money,
    paid_conference,
    record_online_payment,
    set_days_before_event,
    statement,
)
from tests.support.wire.examples import ENCRYPTED_PAYLOAD
from veltrix.domain import commands
from veltrix.domain.commands import Actor
from veltrix.domain.events.event import FullRefund
from veltrix.domain.identifiers import received_id
from veltrix.domain.money.orders import order_of, order_of_holder
from veltrix.domain.orders.registration import MoneySource
from veltrix.domain.outcomes import Refusal
from veltrix.domain.statement import holder_statement, order_statement
from veltrix.domain.values import replace


@pytest.fixture
def partition():
    return Partition()


def test_ticket_transferred_after_rescheduling_keeps_the_full_refund(partition):
    event = paid_conference(partition)
    registration = buy_online(partition, event)
    spec = partition.event(event).spec
    partition.now_ms = spec.starts_ms() - 3 * DAY_S * 1000
    moved = replace(spec, full_refund=FullRefund(partition.now_ms + DAY_S * 1000))
    partition.submit(commands.ChangeEvent(moved, partition.event(event).version), event)
    for person in "bo", "cy":
        partition.advance_time(1)
        ticket = registration.items[0].number
        judgement = partition.submit(
            commands.Transfer(registration.id, person, ENCRYPTED_PAYLOAD, ticket), event
        )
        registration = judgement.facts[1].registration  # the new holder's registration
    after = registration_after(submit_as_buyer(partition, registration, commands.Cancel(registration.id)))
    assert after.payment.paid_minor - after.total_minor() == 30_000


def test_extending_a_closed_payment_does_not_reopen_it(partition):
    """Two processes can race to close and extend a payment. Reopening would hold the seats for a day."""
    event = paid_conference(partition)
    held = registration_after(partition.register(event, "std"))
    for body in (
        commands.OpenPayment(held.id, FIRST_PAYMENT_ID),
        commands.OpenPayment(held.id, FIRST_PAYMENT_ID, longer=True),
        commands.ClosePayment(held.id, FIRST_PAYMENT_ID),
        commands.OpenPayment(held.id, FIRST_PAYMENT_ID, longer=True),
    ):
        partition.submit(body, event, actor=Actor.SYSTEM)
    assert partition.registration(held.id).payment.opened is UNSET


def test_payment_opened_before_a_transfer_belongs_to_the_previous_holder(partition):
    event = paid_conference(partition)
    held = registration_after(partition.register(event, "std"))
    partition.submit(commands.OpenPayment(held.id, FIRST_PAYMENT_ID), event, actor=Actor.SYSTEM)
    transferred = registration_after(
        partition.submit(commands.Transfer(held.id, "bo", ENCRYPTED_PAYLOAD), event)
    )
    # `question` names the open payment that this money settles.
    paid = record_online_payment(partition, transferred, 30_000, question=FIRST_PAYMENT_ID)
    assert [line.by_previous_holder for line in statement(partition, paid).payments] == [True]


def test_correcting_the_email_address_keeps_the_payer_and_the_order(partition):
    """A correction is a `Transfer` with `corrects`. "right" stands for the hash of the corrected address."""
    event = paid_conference(partition)
    held = registration_after(partition.register(event, "std"))
    partition.submit(commands.OpenPayment(held.id, FIRST_PAYMENT_ID), event, actor=Actor.SYSTEM)
    corrected = registration_after(
        partition.submit(commands.Transfer(held.id, "right", ENCRYPTED_PAYLOAD, corrects=True), event)
    )
    paid = record_online_payment(partition, corrected, 30_000, question=FIRST_PAYMENT_ID)
    assert [line.by_previous_holder for line in statement(partition, paid).payments] == [False]
    assert order_of(paid) == order_of(held)


@pytest.mark.parametrize(("opened_first", "paid_for_bo_minor"), [(False, 0), (True, 30_000)])
def test_online_payment_covers_a_transferred_ticket_only_if_opened_before_the_transfer(
    partition, opened_first, paid_for_bo_minor
):
    event = paid_conference(partition)
    held = registration_after(partition.register(event, "std", "std", "std"))
    _, returned, transferred = (ticket.number for ticket in held.items)
    steps = [
        commands.Transfer(held.id, "bo", ENCRYPTED_PAYLOAD, transferred),
        commands.OpenPayment(held.id, FIRST_PAYMENT_ID),
    ]
    for body in (*(reversed(steps) if opened_first else steps), commands.Cancel(held.id, returned)):
        assert partition.submit(body, event).decision.refusal is None
    registrations = partition.state_of(event).registrations
    record_online_payment(
        partition, held, registrations[held.id].payment.opened.amount_minor, question=FIRST_PAYMENT_ID
    )
    assert registrations[held.id].payment.paid_minor == 60_000
    assert registrations[received_id(held.id, transferred)].payment.paid_minor == paid_for_bo_minor


def buy_and_transfer(partition, event, *ticket_types):
    """Buy tickets online, transfer the registration to Bo and return it."""
    registration = buy_online(partition, event, *ticket_types)
    return registration_after(
        partition.submit(commands.Transfer(registration.id, "bo", ENCRYPTED_PAYLOAD), event)
    )


def buy_addon(partition, registration, ticket_type="dinner", source=MoneySource.PROVIDER):
    """Add an add-on to the first ticket, pay for it and return the registration."""
    registration = registration_after(
        submit_as_buyer(
            partition,
            registration,
            commands.ChooseAddOn(registration.id, registration.items[0].number, ticket_type),
        )
    )
    reference = LATER_PAYMENT_ID if source is MoneySource.PROVIDER else ""
    body = commands.RecordPayment(
        registration.id, registration.person, registration.items[-1].price_minor, reference, source
    )
    return registration_after(partition.submit(body, registration.event))


def cancel_as_holder(partition, registration, ticket_index=None):
    """Cancel the ticket at this index, or all tickets, and return the registration."""
    number = None if ticket_index is None else registration.items[ticket_index].number
    return registration_after(
        submit_as_buyer(partition, registration, commands.Cancel(registration.id, number))
    )


def test_addon_is_refunded_to_the_new_holder_who_bought_it(partition):
    registration = buy_addon(partition, buy_and_transfer(partition, paid_conference(partition)))
    assert automatic_refunds(partition, cancel_as_holder(partition, registration, ticket_index=-1)) == [
        0,
        4_000,
    ]


@pytest.mark.parametrize("order", [(0, 1), (1, 0)])
@pytest.mark.parametrize("has_account", [True, False])
def test_each_payer_gets_the_promised_part_of_what_they_paid(partition, has_account, order):
    if has_account:
        event = paid_conference(partition)
        registration = buy_addon(partition, buy_and_transfer(partition, event))
        set_days_before_event(partition, event, 8)
        registration = cancel_as_holder(partition, registration)
    else:
        partition, (registration,) = recorded_orders("payers/half-promised")
    owed = [15_000, 2_000]
    for index in order:
        assert automatic_refunds(partition, registration) == owed
        registration, owed[index] = (
            record_online_payment(
                partition, registration, -owed[index], (FIRST_PAYMENT_ID, LATER_PAYMENT_ID)[index]
            ),
            0,
        )
    assert registration.payment.paid_minor == registration.total_minor()


def test_addon_bought_before_the_transfer_is_refunded_to_the_previous_holder(partition):
    held = registration_after(partition.register(paid_conference(partition), "std"))
    held = registration_after(
        submit_as_buyer(partition, held, commands.ChooseAddOn(held.id, held.items[0].number, "rust"))
    )
    record_online_payment(partition, held, 35_000)
    registration = buy_addon(
        partition,
        registration_after(partition.submit(commands.Transfer(held.id, "bo", ENCRYPTED_PAYLOAD), held.event)),
    )
    assert automatic_refunds(partition, cancel_as_holder(partition, registration, ticket_index=1)) == [
        5_000,
        0,
    ]


def test_undone_upgrade_is_refunded_to_whoever_paid_for_it(partition):
    registration = buy_and_transfer(partition, paid_conference(partition), "student")
    partition.submit(commands.Move(registration.id, registration.items[0].number, "std"), registration.event)
    record_online_payment(partition, registration, 20_000, LATER_PAYMENT_ID)
    registration = registration_after(
        partition.submit(
            commands.Move(registration.id, registration.items[0].number, "student"), registration.event
        )
    )
    assert automatic_refunds(partition, registration) == [0, 20_000]


def test_transferred_ticket_takes_its_own_payment_rather_than_the_newest(partition):
    registration = buy_addon(partition, buy_and_transfer(partition, paid_conference(partition), "std", "std"))
    received = registration_after(
        partition.submit(
            commands.Transfer(registration.id, "cy", ENCRYPTED_PAYLOAD, registration.items[1].number),
            registration.event,
        )
    )
    assert held_money(partition, received) == [(MoneySource.PROVIDER, 30_000, FIRST_PAYMENT_ID)]


def test_payment_for_a_ticket_and_its_addon_stays_one_payment_after_a_transfer(partition):
    held = registration_after(partition.register(paid_conference(partition), "std"))
    ticket = held.items[0].number
    submit_as_buyer(partition, held, commands.ChooseAddOn(held.id, ticket, "rust"))
    record_online_payment(partition, held, 35_000)
    received = registration_after(
        partition.submit(commands.Transfer(held.id, "bo", ENCRYPTED_PAYLOAD, ticket), held.event)
    )
    assert held_money(partition, received) == [(MoneySource.PROVIDER, 35_000, FIRST_PAYMENT_ID)]


@pytest.mark.parametrize("source", [MoneySource.BY_HAND, MoneySource.TRANSFER])
def test_holders_offline_payment_is_not_refunded_to_the_previous_holders_card(partition, source):
    registration = buy_addon(
        partition, buy_and_transfer(partition, paid_conference(partition)), source=source
    )
    registration = cancel_as_holder(partition, registration, ticket_index=-1)
    assert automatic_refunds(partition, registration) == [0, 0]
    assert [line.owed_minor for line in statement(partition, registration).payments] == [0, 4_000]


def test_manual_refund_is_deducted_from_the_payment_that_is_owed_back(partition):
    event = paid_conference(partition)
    registration = cancel_as_holder(
        partition, buy_addon(partition, buy_and_transfer(partition, event, "std", "std")), 1
    )
    after = registration_after(
        partition.submit(commands.RecordPayment(registration.id, registration.person, -30_000), event)
    )
    assert [line.held_minor for line in statement(partition, after).payments] == [30_000, 4_000]


def test_provider_refund_is_refused_for_a_payment_that_moved_with_a_ticket(partition):
    event = paid_conference(partition)
    registration = record_online_payment(partition, buy_online(partition, event), 30_000, LATER_PAYMENT_ID)
    received = registration_after(
        partition.submit(
            commands.Transfer(registration.id, "bo", ENCRYPTED_PAYLOAD, registration.items[0].number), event
        )
    )
    ((_, _, moved_reference),) = held_money(partition, received)
    body = commands.RecordPayment(
        registration.id, registration.person, -30_000, moved_reference, MoneySource.PROVIDER
    )
    assert partition.submit(body, event, actor=Actor.SYSTEM).decision.refusal is Refusal.PAYMENT_REFUSED


def test_debt_for_an_upgrade_does_not_move_with_another_paid_ticket(partition):
    registration = buy_online(partition, paid_conference(partition), "student", "student")
    first, second = (ticket.number for ticket in registration.items)
    partition.submit(commands.Move(registration.id, first, "std"), registration.event)
    received = registration_after(
        partition.submit(
            commands.Transfer(registration.id, "bo", ENCRYPTED_PAYLOAD, second), registration.event
        )
    )
    assert [statement(partition, side).due_minor for side in (registration, received)] == [20_000, 0]


def test_refund_owed_to_the_buyer_does_not_pay_for_the_new_holders_addon(partition):
    event = paid_conference(partition)
    registration = cancel_as_holder(partition, buy_online(partition, event, "std", "std"), 1)
    received = registration_after(
        partition.submit(commands.Transfer(registration.id, "bo", ENCRYPTED_PAYLOAD), event)
    )
    received = registration_after(
        submit_as_buyer(
            partition, received, commands.ChooseAddOn(received.id, received.items[0].number, "dinner")
        )
    )
    both = [(partition.event(event), received)]
    holder = holder_statement(both)
    buyer = order_statement(order_of(registration), both)
    assert (holder.due_minor, holder.owed_minor) == (4_000, 0)
    assert (buyer.total_minor, buyer.due_minor, buyer.owed_minor) == (30_000, 0, 30_000)


@pytest.mark.parametrize("ticket_number", [None, 1])
@pytest.mark.parametrize("invoiced", [UNSET, True])
def test_an_unpaid_ticket_stays_on_an_order_only_with_an_invoice(partition, ticket_number, invoiced):
    """A part payment keeps its payer either way."""
    event = paid_conference(partition)
    registration = record_online_payment(
        partition, registration_after(partition.register(event, "std")), 10_000
    )
    received = registration_after(
        partition.submit(
            commands.Transfer(registration.id, "bo", ENCRYPTED_PAYLOAD, ticket_number, invoiced=invoiced),
            event,
        )
    )
    assert [charge.order for charge in received.account.charges] == [
        order_of(registration if invoiced else received)
    ]
    assert [payment.payer for payment in received.account.payments] == [order_of(registration)]
    assert order_of(received) != order_of(registration)


# -- orders without an account -------------------------------------------------------------------
# The recordings hold the final states of the stories above. Their accounts are derived.


@pytest.mark.parametrize(
    ("recording", "field", "expected"),
    [
        ("paid-after-transfer", "by_previous_holder", [True]),
        ("paid-after-correction", "by_previous_holder", [False]),
        ("addon-paid-by-hand", "owed_minor", [0, 4_000]),
        ("addon-paid-by-transfer", "owed_minor", [0, 4_000]),
        ("refunded-by-hand", "held_minor", [30_000, 4_000]),
    ],
)
def test_statement_of_an_order_without_an_account_tells_the_payers_apart(recording, field, expected):
    partition, (registration,) = recorded_orders(f"payers/{recording}")
    assert [getattr(line, field) for line in statement(partition, registration).payments] == expected


def test_corrected_order_without_an_account_keeps_its_id():
    _, (registration,) = recorded_orders("payers/paid-after-correction")
    assert order_of(registration) == order_of_holder(registration, holder=1)


@pytest.mark.parametrize(
    ("recording", "refunds"),
    [
        ("holders-addon-returned", [0, 4_000]),
        ("buyers-addon-returned", [5_000, 0]),
        ("buyer-refunded", [0, 2_000]),
        ("holder-refunded", [15_000, 0]),
        ("upgrade-undone", [0, 20_000]),
        ("addon-paid-by-hand", [0, 0]),
        ("addon-paid-by-transfer", [0, 0]),
    ],
)
def test_order_without_an_account_is_refunded_to_whoever_paid(recording, refunds):
    partition, (registration,) = recorded_orders(f"payers/{recording}")
    assert automatic_refunds(partition, registration) == refunds


@pytest.mark.parametrize(
    ("recording", "held_minor"), [("transferred-twice", 30_000), ("transferred-with-addon", 35_000)]
)
def test_transferred_ticket_without_an_account_holds_its_own_payment(recording, held_minor):
    partition, (_, received) = recorded_orders(f"payers/{recording}")
    assert held_money(partition, received) == [(MoneySource.PROVIDER, held_minor, FIRST_PAYMENT_ID)]
