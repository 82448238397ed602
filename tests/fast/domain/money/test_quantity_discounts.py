"""Tests of quantity discounts at purchase and after an order changes.

A discount applies from the `min_tickets`-th ticket on, or with `all_tickets` to the whole order. `Move`
changes a ticket's type. Amounts (`_minor`) are in cents.
"""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.support.domain.partition import Partition, dummy_payload, event_spec, make_ticket_type
from veltrix.domain.commands import Actor, AddTicket, Cancel, Move, RecordPayment, Transfer
from veltrix.domain.events.event import AccessCode, Discount, DiscountKind, PaymentTerms, RefundStep
from veltrix.domain.events.terms import QuantityDiscount
from veltrix.domain.money.pricing import TicketChoice, marginal_prices, quote
from veltrix.domain.statement import if_cancelled, statement_of

PRICES = {"kid": 10000, "teen": 15000, "adult": 3333, "baby": 0}
SIBLING_DISCOUNT = QuantityDiscount(min_tickets=2, percent=20, ticket_types=("kid", "teen"))
GROUP_DISCOUNT = QuantityDiscount(min_tickets=3, percent=10, all_tickets=True)
AS_BUYER = {"actor": Actor.REGISTRANT, "holder": 1}


class Order:
    """An order for a new event with the given discounts, decided by the rules in memory.

    `refund`, `paid` and `code` are percentages: the refund on cancellation, the share already paid, and the
    discount of an access code.
    """

    def __init__(self, tickets, *discounts, refund=100, paid=100, code=0):
        effect = Discount(DiscountKind.PERCENT, code * 100)
        self.spec = event_spec(
            ticket_types=tuple(make_ticket_type(key, price_minor=price) for key, price in PRICES.items()),
            payment=PaymentTerms(at_door=True),
            quantity_discounts=discounts,
            refund_steps=(RefundStep(hours=24, percent=refund),) if refund else (),
            access_codes=(AccessCode("code", discount=effect, locks=False),) if code else (),
            codes_by_ticket_type=True,
        )
        self.partition = Partition()
        self.event = self.partition.create(self.spec)
        self.id = self.partition.registered(self.event, *tickets, access_code="code" if code else None)
        if amount := sum(self.prices) * paid // 100:
            self.send(RecordPayment(self.id, self.registration.person, amount))

    def send(self, command, **sender):
        assert self.partition.submit(command, self.event, **sender).decision.refusal is None

    @property
    def registration(self):
        return self.partition.registration(self.id)

    @property
    def prices(self):
        return [ticket.price_minor for ticket in self.registration.tickets()]

    @property
    def statement(self):
        return statement_of(self.partition.event(self.event), self.registration)


@pytest.mark.parametrize(
    ("tickets", "discounts", "code", "prices"),
    [
        ("kid adult", [SIBLING_DISCOUNT], 0, [10000, 3333]),
        ("kid teen kid", [SIBLING_DISCOUNT], 0, [8000, 15000, 8000]),
        ("kid kid baby", [GROUP_DISCOUNT], 0, [10000, 10000, 0]),
        ("kid kid adult", [GROUP_DISCOUNT, SIBLING_DISCOUNT], 0, [9000, 8000, 2999]),
        ("kid kid", [SIBLING_DISCOUNT], 10, [9000, 8000]),
        ("kid kid", [SIBLING_DISCOUNT], 30, [7000, 7000]),
    ],
)
def test_each_ticket_gets_its_best_discount(tickets, discounts, code, prices):
    """The most expensive ticket counts first, and free ones not at all."""
    assert Order(tickets.split(), *discounts, code=code).prices == prices


@pytest.mark.parametrize("ticket_number", [1, 2])
@pytest.mark.parametrize("refund", [100, 50])
def test_refund_is_the_same_whichever_sibling_cancels(ticket_number, refund):
    """Two tickets cost 8,000 cents more than one, and the refund percentage applies to that difference."""
    order = Order(["kid", "kid"], SIBLING_DISCOUNT, refund=refund)
    order.send(Cancel(order.id, ticket_number), **AS_BUYER)
    assert (order.prices, order.statement.owed_minor) == ([10000], 80 * refund)


def test_transfers_and_organizer_cancellations_do_not_reprice_the_order():
    """Those tickets still count towards the discount when the buyer later cancels another."""
    order = Order(["kid"] * 4, GROUP_DISCOUNT)
    order.send(Cancel(order.id, ticket_number=1))
    order.send(
        Transfer(registration=order.id, person="bob", payload=dummy_payload("bob"), ticket_number=2),
        **AS_BUYER,
    )
    order.send(Cancel(order.id, ticket_number=3), **AS_BUYER)
    assert order.prices == [9000]


def test_added_ticket_earns_the_discount_and_a_downgrade_forfeits_it():
    order = Order(["kid"], SIBLING_DISCOUNT)
    order.send(AddTicket(order.id, "kid"))
    assert order.prices == [10000, 8000]
    order.send(Move(order.id, ticket_number=1, ticket_type="baby"), **AS_BUYER)
    assert order.prices == [0, 10000]


@given(
    st.lists(st.sampled_from(list(PRICES)), min_size=2, max_size=6),
    st.lists(st.builds(QuantityDiscount, st.integers(2, 5), st.integers(1, 100), st.booleans()), max_size=2),
    st.sampled_from([0, 1, 50, 100]),
    st.sampled_from([0, 30, 100]),
    st.randoms(),
)
def test_losing_a_discount_by_cancelling_never_raises_the_total(tickets, discounts, refund, paid, random):
    """The preview is exact, and after a full refund the total is at most the remaining tickets' quote."""
    order = Order(tickets, *discounts, refund=refund, paid=paid)
    now_ms = order.partition.now_ms
    assert order.statement.total_minor == sum(marginal_prices(order.spec, tickets, None, now_ms))
    for number in random.sample(range(1, len(tickets) + 1), len(tickets) - 1):
        before = order.statement
        preview = if_cancelled(
            order.partition.event(order.event),
            order.registration,
            order.registration.items[number - 1],
            now_ms,
        )
        order.send(Cancel(order.id, number), **AS_BUYER)
        after = order.statement
        assert after.total_minor <= before.total_minor and after.due_minor <= before.due_minor
        assert preview.account == order.registration.account
        if refund == 100:
            rest = [TicketChoice(ticket.ticket_type) for ticket in order.registration.tickets()]
            assert after.total_minor == min(
                before.total_minor, quote(order.spec, rest, now_ms, {}).total_minor
            )
