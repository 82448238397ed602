"""After a transfer, the ticket is its holder's, and money stays with the payer.

Ada buys, and passes tickets on to Bob. A ticket costs €40, a table for three €90, and a donation €25.
"""

from __future__ import annotations

import pytest

from tests.support.domain.partition import Partition, dummy_payload, event_spec, make_ticket_type
from veltrix.domain.accounts.account import MoneySource
from veltrix.domain.commands import (
    Actor,
    Cancel,
    RecordDispute,
    RecordPayment,
    Register,
    ReversePayment,
    Transfer,
)
from veltrix.domain.events.event import PaymentTerms, Waitlist
from veltrix.domain.events.programme import ProgrammeItem, SlotRow
from veltrix.domain.orders.registration import PaymentMethod
from veltrix.domain.outcomes import Refusal
from veltrix.domain.statement import holder_statement, order_statement
from veltrix.domain.values import replace

TICKET_TYPES = (
    make_ticket_type("std", price_minor=4_000),
    make_ticket_type("table", price_minor=9_000, admits=3),
    make_ticket_type("meal", "meals", price_minor=1_500, addon_to=()),
    replace(make_ticket_type("gift", price_minor=2_500, admits=0), pools=()),
)


class Order:
    """Ada's order. If the event `is_full`, the order is waitlisted."""

    def __init__(self, *type_keys, is_full=False, is_private=False, **options):
        self.partition = Partition()
        room = SlotRow("room", 30, 1, 6, ("std", "table"), exclusive=True, min_people=2)
        spec = event_spec(
            6,
            ticket_types=TICKET_TYPES,
            payment=PaymentTerms(at_door=True),
            waitlist=Waitlist(5),
            passing_on=True,
            returning=True,
            programme=(ProgrammeItem("19:00", event_spec().title, slots=room),) * is_private,
        )
        self.event = self.partition.create(
            replace(spec, pools=(*spec.pools, replace(spec.pools[0], key="meals")))
        )
        if is_full:
            self.partition.registered(self.event, *["std"] * 6, payment=PaymentMethod.AT_DOOR)
        if is_private:
            request = Register("ada", dummy_payload("ada"), type_keys, 1, slots=("room/1",) * len(type_keys))
            self.id = self.partition.submit(request, self.event, actor=Actor.REGISTRANT).decision.subject
        else:
            options |= {"person": "ada", "payment": PaymentMethod.AT_DOOR}
            self.id = self.partition.registered(self.event, *type_keys, **options)

    @property
    def stored(self):
        return self.partition.registration(self.id)

    def as_buyer(self, command, *arguments):
        return self.partition.submit(
            command(self.id, *arguments), self.event, actor=Actor.REGISTRANT, holder=1
        ).decision

    def pass_on(self, place=None, to="bob"):
        number = place and self.stored.items[place - 1].number
        return self.as_buyer(Transfer, to, dummy_payload(f"cmd_{to}"), number)

    def pay(self, amount_minor, **options):
        command = RecordPayment(self.id, "ada", amount_minor, **options)
        assert self.partition.submit(command, self.event).decision.refusal is None

    def active_types(self, registration=None):
        return [item.ticket_type for item in (registration or self.stored).active_tickets()]


@pytest.mark.parametrize(
    "order",
    [
        lambda: Order("table", "table", "table"),
        lambda: Order("std", "std", "std", is_private=True),
        lambda: Order("std", "std", is_full=True),
    ],
    ids=["group", "private slot", "waitlist"],
)
def test_the_giver_cannot_pass_a_ticket_on_again(order):
    order = order()
    assert order.pass_on(2).refusal is None
    order.pass_on(2, to="cy")
    assert order.stored.items[1].person == "bob"


def test_the_buyer_returns_a_table_with_its_transferred_seats_but_not_their_addons_alone():
    order = Order("table", "table", "table", "std", addons=((1, "meal"),))
    order.pass_on(2)
    assert order.as_buyer(Cancel, order.stored.addons()[0].number).refusal is Refusal.UNKNOWN_TICKET
    assert order.as_buyer(Cancel, 1).refusal is None
    assert order.active_types() == ["std"]


@pytest.mark.parametrize("type_key", ["std", "table"])
def test_the_buyer_cannot_return_a_transferred_ticket_of_a_private_slot(type_key):
    order = Order(*[type_key] * 3, is_private=True)
    order.pass_on(2)
    assert order.as_buyer(Cancel, 2).refusal is not None
    assert order.as_buyer(Cancel).refusal is Refusal.ORGANIZER_MUST_CHANGE
    assert len(order.stored.tickets()) == 3


def test_a_cancellation_that_ends_no_ticket_is_refused():
    order = Order("std", is_full=True)
    order.pass_on(1)
    assert (order.as_buyer(Cancel).refusal, order.stored.status) == (
        Refusal.ORGANIZER_MUST_CHANGE,
        "waitlisted",
    )


def test_a_donor_keeps_the_order_and_all_tickets_move_together():
    order = Order("gift", "table", "table", "table", "std", addons=((4, "meal"),))
    order.pay(17_000)
    received = order.partition.registration(order.pass_on().subject)
    assert (order.stored.person, order.stored.status, order.active_types()) == ("ada", "confirmed", ["gift"])
    assert (received.person, order.active_types(received)) == ("bob", ["table"] * 3 + ["std", "meal"])
    *table, single = received.tickets()
    assert received.group_of(table[2]) == table and received.addons()[0].addon.ticket == single.number
    assert (order.stored.account.total_minor(), received.account.total_minor()) == (2_500, 14_500)
    assert received.account.due_minor() == 0


@pytest.mark.parametrize(
    ("options", "paid_minor", "donated_minor"),
    [({"guests": (None, "di")}, 10_500, 2_500), ({"guests": (None, "di")}, 0, 0), ({"is_full": True}, 0, 0)],
)
def test_an_order_with_guests_or_a_waitlist_position_moves_without_its_donation(
    options, paid_minor, donated_minor
):
    order = Order("std", "std", "gift", **options)
    adas_order = order.stored.account.order
    if paid_minor:
        order.pay(paid_minor)
    assert order.pass_on().refusal is None
    assert (order.stored.person, order.active_types()) == ("bob", ["std", "std"])
    registrations = [(order.partition.event(order.event), order.stored)]
    assert order_statement(adas_order, registrations).kept_donation_minor == donated_minor
    assert holder_statement(registrations).due_minor <= 8_000


@pytest.mark.parametrize(("type_keys", "number"), [(("std", "gift"), 2), (("gift",), None)])
def test_a_donation_cannot_be_passed_on(type_keys, number):
    assert Order(*type_keys).pass_on(number).refusal is Refusal.UNKNOWN_TICKET


@pytest.mark.parametrize(
    ("type_keys", "paid_minor", "prices"),
    [
        (("std", "gift"), 5_500, {"std": 4_000, "meal": 1_500, "gift": 0}),
        (("gift", "std"), 6_000, {"std": 4_000, "meal": 1_500, "gift": 500}),
        (("gift", "std"), 5_000, {"std": 4_000, "meal": 1_000, "gift": 0}),
    ],
)
def test_waiving_the_rest_lowers_donations_first(type_keys, paid_minor, prices):
    order = Order(*type_keys, addons=((type_keys.index("std"), "meal"),))
    order.pay(paid_minor)
    order.pay(0, accept_less=True)
    assert {item.ticket_type: item.price_minor for item in order.stored.items} == prices
    assert order.stored.account.due_minor() == 0


@pytest.mark.parametrize(
    ("type_keys", "paid_minor", "active_types"),
    [
        (("std", "gift"), 4_000, ["std"]),
        (("std", "gift"), 4_001, ["std", "gift"]),
        (("gift",), 0, ["gift"]),
    ],
)
def test_a_waiver_leaves_no_empty_donation_beside_a_ticket(type_keys, paid_minor, active_types):
    order = Order(*type_keys)
    order.pay(paid_minor, accept_less=True)
    assert (order.active_types(), order.stored.account.due_minor()) == (active_types, 0)


def test_undoing_a_payment_keeps_a_previous_holders_disputed_payment():
    order = Order("std", "std")
    order.pay(8_000, reference="card")
    bobs = order.partition.registration(order.pass_on(2).subject)
    for command in (
        RecordDispute(bobs.id, bobs.account.payments[0].id, 8_000, 4_000, is_lost=True),
        RecordPayment(bobs.id, "bob", 1_000),
        ReversePayment(bobs.id, "bob", 1_000, MoneySource.AT_DOOR),
    ):
        assert order.partition.submit(command, order.event).decision.refusal is None
    payments = order.partition.registration(bobs.id).account.payments
    assert [payment.reference for payment in payments] == ["card"]


def test_an_undone_payment_stays_with_the_payer_when_a_ticket_is_passed_on_again():
    order = Order("std", "std")
    order.pay(8_000)
    order.pass_on()
    submit, event = order.partition.submit, order.partition.event(order.event)
    assert (
        submit(ReversePayment(order.id, "bob", 8_000, MoneySource.AT_DOOR), order.event).decision.refusal
        is None
    )
    to_cy = submit(Transfer(order.id, "cy", dummy_payload("cmd_cy"), 2), order.event).decision
    for registration in order.stored, order.partition.registration(to_cy.subject):
        assert registration.account.due_minor() == 4_000
        assert holder_statement([(event, registration)]).due_minor == 0
