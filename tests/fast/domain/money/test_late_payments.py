"""Tests of payments that arrive after a hold expired, a ticket was transferred or the event was cancelled.

A hold reserves an unpaid order's seats until a deadline. A late payment reinstates an expired ticket. After a
transfer, buyer and new holder each have an order id, and each charge names the order that it is billed to.
Rebooking moves a registration to another occurrence (date). The rules run in memory, and amounts are in
cents.
"""

import pytest
from msgspec import UNSET

from tests.support.domain.account_laws import check_account
from tests.support.domain.conference import TRANSFER, registration_after
from tests.support.domain.partition import Partition, dummy_payload, event_spec, make_ticket_type
from veltrix.domain import commands
from veltrix.domain.accounts.account import MoneySource
from veltrix.domain.commands import Actor
from veltrix.domain.events.event import OnlinePayment, PaymentTerms
from veltrix.domain.money.orders import order_of
from veltrix.domain.orders.registration import InvoiceWish, PaymentMethod, RegistrationStatus
from veltrix.domain.rules.billing import open_invoice
from veltrix.domain.statement import payable_minor, statement_of

# A placeholder for the encrypted personal data that commands carry.
ENCRYPTED_PAYLOAD = dummy_payload("cmd_" + "7" * 32)
ONLINE_PAYMENT_ID = "pay_" + "1" * 32


class Purchase:
    """Ada's unpaid registration for the first of two occurrences."""

    def __init__(self, *ticket_types, invoice=False, method=PaymentMethod.TRANSFER):
        self.partition = Partition()
        self.ticket_types = ticket_types
        terms = {
            "ticket_types": (
                make_ticket_type("std", price_minor=4_000),
                make_ticket_type("vip", price_minor=7_000),
            ),
            "payment": PaymentTerms(transfer=TRANSFER, online=OnlinePayment()),
            "tickets_per_registration": 4,
        }
        self.event, self.other = (self.partition.create(event_spec(slug=slug, **terms)) for slug in "ab")
        invoice_request = InvoiceWish("A-", "en", ENCRYPTED_PAYLOAD) if invoice else UNSET
        command = commands.Register(
            "ada", ENCRYPTED_PAYLOAD, ticket_types, form_version=1, payment=method, invoice=invoice_request
        )
        registration = registration_after(self.partition.submit(command, self.event))
        self.id = registration.id
        self.order = order_of(registration)

    def get(self, registration_id=None):
        return self.partition.registration(registration_id or self.id)

    def submit(self, command):
        event = self.get(command.registration).event
        judgement = self.partition.submit(command, event, actor=Actor.SYSTEM)
        assert judgement.decision.refusal is None
        for fact in judgement.facts:
            check_account(self.partition.event(event), fact.registration)
        return judgement

    def pay(self, amount_minor, payer=None, registration_id=None):
        registration = self.get(registration_id)
        self.submit(
            commands.RecordPayment(
                registration.id, registration.person, amount_minor,
                source=MoneySource.TRANSFER, payer=payer or self.order,
            )
        )  # fmt: skip

    def transfer(self, ticket_number=None):
        """Transfer one ticket or the whole registration to Bo, and return the id of Bo's registration."""
        # Transferring a single ticket creates a new registration, which is in the second recorded change.
        return (
            self.submit(commands.Transfer(self.id, "bo", ENCRYPTED_PAYLOAD, ticket_number))
            .facts[ticket_number is not None]
            .registration.id
        )

    def expire(self, *registration_ids):
        self.partition.now_ms = self.get(registration_ids[0]).hold_deadline_ms
        for registration in map(self.get, registration_ids):
            if registration.status is RegistrationStatus.HELD:
                self.submit(commands.ExpireHold(registration.id, registration.hold_number))
        assert self.get(registration_ids[0]).status is RegistrationStatus.EXPIRED

    def cancel_event(self):
        self.partition.submit(commands.CancelEvent(), self.event)
        self.submit(commands.SettleAccount(self.id))

    def rebook(self):
        """Rebook to the other occurrence, and return the id of the new registration."""
        old = self.get()
        command = commands.Register(
            old.person,
            ENCRYPTED_PAYLOAD,
            self.ticket_types,
            form_version=1,
            booking="bok_1",
            order=order_of(old),
        )
        new = registration_after(self.partition.submit(command, self.other))
        old_numbers, new_numbers = (
            tuple(ticket.number for ticket in registration.items) for registration in (old, new)
        )
        self.submit(commands.LeaveOccurrence(old.id, old.person, new.id, old_numbers))
        self.submit(
            commands.JoinOccurrence(
                new.id, new.person, new_numbers, self.get().account.rebooked, confirm=False
            )
        )
        return new.id

    def statement(self, registration_id=None):
        registration = self.get(registration_id)
        return statement_of(self.partition.event(registration.event), registration)

    def charges(self, registration_id=None):
        return [(charge.order, charge.amount_minor) for charge in self.get(registration_id).account.charges]


@pytest.mark.parametrize("invoice", [False, True])
@pytest.mark.parametrize("ticket_number", [None, 1])
@pytest.mark.parametrize("by_holder", [False, True])
@pytest.mark.parametrize("parts", [(4_000,), (1_000, 3_000)])
def test_late_balance_payment_reinstates_a_transferred_ticket_on_the_same_order(
    invoice, ticket_number, by_holder, parts
):
    purchase = Purchase("vip", invoice=invoice)
    purchase.pay(3_000)
    recipient_id = purchase.transfer(ticket_number)
    charges = purchase.charges(recipient_id)
    purchase.expire(recipient_id)
    assert payable_minor(purchase.get(recipient_id)) == 4_000
    for amount_minor in parts:
        assert purchase.get(recipient_id).status is RegistrationStatus.EXPIRED
        purchase.pay(
            amount_minor, *((order_of(purchase.get(recipient_id)), recipient_id) if by_holder else ())
        )
    assert purchase.get(recipient_id).status is RegistrationStatus.CONFIRMED
    assert (purchase.statement(recipient_id).balance_minor, purchase.charges(recipient_id)) == (0, charges)


@pytest.mark.parametrize(("ticket_types", "ticket_number"), [(("std", "vip"), 2), (("vip", "std"), 1)])
def test_late_balance_payment_covers_both_the_kept_and_the_transferred_ticket(ticket_types, ticket_number):
    purchase = Purchase(*ticket_types)
    purchase.pay(5_000)
    both = purchase.transfer(ticket_number), purchase.id
    purchase.expire(*both)
    assert sum(payable_minor(purchase.get(registration)) for registration in both) == 6_000
    purchase.pay(6_000)
    for registration in both:
        assert purchase.get(registration).status is RegistrationStatus.CONFIRMED
        assert purchase.statement(registration).balance_minor == 0


def test_the_buyer_gets_a_new_invoice_for_a_reinstated_ticket():
    """A payment that names no payer is the buyer's, too."""
    purchase = Purchase("std", invoice=True)
    purchase.expire(purchase.transfer())
    assert open_invoice(purchase.get(), purchase.order) is None
    purchase.submit(commands.RecordPayment(purchase.id, "bo", amount_minor=4_000))
    assert open_invoice(purchase.get(), purchase.order).total_minor() == 4_000
    assert [line.payment.payer for line in purchase.statement().payments] == [purchase.order]


@pytest.mark.parametrize("paid_minor", [0, 3_000])
@pytest.mark.parametrize("refunds", [False, True])
def test_an_invoiced_ticket_stays_on_its_order_when_a_cancelled_occurrence_is_replaced(paid_minor, refunds):
    purchase = Purchase("vip", invoice=True)
    purchase.pay(paid_minor)
    purchase.transfer()
    purchase.cancel_event()
    if refunds:
        purchase.submit(commands.ReturnMoney(purchase.id))
    new = purchase.rebook()
    assert purchase.charges(new) == [(purchase.order, 7_000)]
    assert purchase.statement(new).due_minor == 7_000 - paid_minor


def test_a_requested_invoice_keeps_a_transferred_ticket_on_its_order():
    """The payment provider reports the payment only after the ticket transfer."""
    purchase = Purchase("std", "vip", invoice=True, method=PaymentMethod.ONLINE)
    purchase.submit(commands.OpenPayment(purchase.id, ONLINE_PAYMENT_ID))
    recipient_id = purchase.transfer(2)
    purchase.submit(
        commands.RecordPayment(
            purchase.id,
            "ada",
            amount_minor=11_000,
            reference=ONLINE_PAYMENT_ID,
            source=MoneySource.PROVIDER,
            question=ONLINE_PAYMENT_ID,
        )
    )
    assert purchase.charges(recipient_id) == [(purchase.order, 7_000)]
    assert purchase.statement(recipient_id).due_minor == 0


@pytest.mark.parametrize("paid_minor", [0, 3_000])
@pytest.mark.parametrize("has_expired", [False, True])
def test_payment_after_event_cancellation_is_owed_back(paid_minor, has_expired):
    """Earlier payments still await the organizer's decision."""
    purchase = Purchase("vip")
    purchase.pay(paid_minor)
    if has_expired:
        purchase.expire(purchase.id)
    purchase.cancel_event()
    purchase.pay(4_000)
    assert purchase.statement().owed_minor == 4_000


@pytest.mark.parametrize("paid_minor", [0, 3_000])
@pytest.mark.parametrize("is_transferred", [False, True])
def test_rebooking_carries_over_a_late_payment_and_leaves_the_excess_owed(paid_minor, is_transferred):
    purchase = Purchase("vip", invoice=True)
    purchase.pay(paid_minor)
    if is_transferred:
        purchase.transfer()
    purchase.cancel_event()
    purchase.pay(7_500 - paid_minor)
    new = purchase.rebook()
    assert (purchase.statement().owed_minor, purchase.statement(new).balance_minor) == (500, 0)
    assert purchase.charges(new) == [(purchase.order, 7_000)]
