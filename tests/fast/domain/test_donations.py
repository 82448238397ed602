"""The law that adding a donation changes no decision about tickets.

Each story is played twice at an event with random restrictions: once with tickets alone, and once with
donations inside and between the orders.
"""

from __future__ import annotations

from random import Random

import pytest
from msgspec import UNSET

from tests.support.domain.partition import (
    NOW_MS,
    Partition,
    dummy_payload,
    event_spec,
    make_ticket_type,
)
from veltrix.domain.commands import (
    Actor,
    AddTicket,
    Allowance,
    Approve,
    Cancel,
    Invited,
    Transfer,
    VerifyEntry,
)
from veltrix.domain.events.event import (
    AccessCode,
    Discount,
    DiscountKind,
    Draw,
    PaymentTerms,
    UnpaidLimit,
    Waitlist,
)
from veltrix.domain.events.terms import QuantityDiscount
from veltrix.domain.orders.registration import ACTIVE, SEATED, Origin
from veltrix.domain.values import replace

TICKET_TYPES = (
    make_ticket_type("std", price_minor=4_000),
    make_ticket_type("pair", price_minor=7_000, admits=2),
    replace(make_ticket_type("gift", price_minor=2_500, admits=0), pools=()),
)
RESTRICTIONS = {
    "one order": {"one_per_email": True},
    "order limit": {"tickets_per_registration": 2},
    "personal limit": {"tickets_per_person": 3},
    "unpaid limit": {"unpaid_limit": UnpaidLimit(mailbox_tickets=4), "tickets_per_registration": 4},
    "access code": {"access_codes": (AccessCode("code", uses=5),), "codes_by_ticket_type": True},
    "event code": {"access_codes": (AccessCode("code", uses=3),), "codes_by_ticket_type": False},
    "discount code": {
        "access_codes": (
            AccessCode("code", uses=2, discount=Discount(DiscountKind.PRICE, 500), locks=False),
        ),
        "codes_by_ticket_type": True,
    },
}
SELECTIONS = {
    "invitation": {"invited_only": True},
    "approval": {"needs_approval": True, "one_application": True},
    "draw": {"draw": Draw(NOW_MS + 3_600_000, beacon=False)},
}
PEOPLE = ("ada", "bob", "cy", "di")
PARTIES = (["std"], ["std", "std"], ["pair", "pair"], ["pair", "pair", "std"])


class Sale:
    def __init__(self, settings):
        self.partition = Partition()
        self.spec = event_spec(
            6,
            ticket_types=TICKET_TYPES,
            payment=PaymentTerms(at_door=True),
            waitlist=Waitlist(2),
            quantity_discounts=(QuantityDiscount(min_tickets=2, percent=10),),
            **settings,
        )
        self.event = self.partition.create(self.spec)

    def order(self, person, type_keys):
        return self.partition.register(
            self.event,
            *type_keys,
            person=person,
            access_code="code" if self.spec.access_codes else None,
            invitation=Invited(PEOPLE.index(person), companions=1) if self.spec.invited_only else UNSET,
            origin=Origin(f"network of {person}", person),
        ).decision

    def change(self, random, order_id, recipient):
        order = self.partition.registration(order_id)
        changes = (
            (Approve(order_id), Actor.ORGANIZER),
            (VerifyEntry(order_id, order.person, order.person), Actor.REGISTRANT),
            (Transfer(order_id, recipient, dummy_payload("cmd_new")), Actor.REGISTRANT),
            (Cancel(order_id), Actor.ORGANIZER),
        )
        command, actor = random.choice(changes)
        return self.partition.submit(command, self.event, actor=actor, holder=order.holder).decision

    def tickets(self, order_ids):
        return [
            (order.person, order.status, ticket.ticket_type, ticket.price_minor, ticket.code)
            for order in map(self.partition.registration, order_ids)
            if order.status in ACTIVE
            for ticket in order.tickets()
        ]


def play(seed, settings, *, donates):
    """Return each step's refusal and resulting tickets, and whether all lone donations were payable."""
    random, sale = Random(seed), Sale(settings)
    order_ids, steps, are_payable = [], [], True
    for _ in range(16):
        person, party, position = random.choice(PEOPLE), random.choice(PARTIES), random.randrange(4)
        if random.random() < 0.4 and donates:
            gift = sale.order(person, ["gift"])
            are_payable &= not gift.refusal and sale.partition.registration(gift.subject).status in SEATED
        if order_ids and random.random() < 0.5:
            index = random.randrange(len(order_ids))
            decision = sale.change(random, order_ids[index], person)
            order_ids[index] = decision.subject  # a donor's tickets are transferred to a new registration
        else:
            decision = sale.order(person, party[:position] + ["gift"] * donates + party[position:])
            order_ids += [] if decision.refusal else [decision.subject]
        steps.append((decision.refusal, sale.tickets(order_ids)))
    return steps, are_payable


@pytest.mark.parametrize("selection", ["open sale", *SELECTIONS])
def test_adding_a_donation_changes_no_decision_about_tickets(selection):
    for seed in range(40):
        first, second = Random(seed).choices([*RESTRICTIONS.values()], k=2)
        settings = first | second | SELECTIONS.get(selection, {})
        expected = play(seed, settings, donates=False)
        assert play(seed, settings, donates=True) == expected, (seed, settings)


def test_only_one_of_an_invitees_donations_can_accept_the_invitation():
    sale = Sale(SELECTIONS["invitation"])
    refusals = [
        sale.partition.submit(
            AddTicket(sale.order("bob", ["gift"]).subject, "std", allowance=Allowance("bob", 1)),
            sale.event,
            actor=Actor.REGISTRANT,
            holder=1,
        ).decision.refusal
        for _ in range(2)
    ]
    assert refusals == [None, "party_too_large"]
    assert sale.order("bob", ["std"]).refusal == "invitation_used"


@pytest.mark.parametrize(("selection", "status"), [("approval", "cancelled"), ("invitation", "confirmed")])
def test_a_donation_outlasts_the_last_ticket_only_in_an_order_with_seats(selection, status):
    """Otherwise the donation alone would wait for an approval, a draw or a seat."""
    sale = Sale(SELECTIONS[selection])
    order = sale.partition.registration(sale.order("bob", ["std", "gift"]).subject)
    sale.partition.submit(Cancel(order.id, order.items[0].number), sale.event)
    assert sale.partition.registration(order.id).status == status
