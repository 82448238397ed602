"""The law of the limit on unpaid tickets, over random commands."""

from __future__ import annotations

import random
from collections import Counter
from dataclasses import replace

import pytest
from msgspec import UNSET

from tests.support.domain.partition import category, event_spec, sealed, under_rules
from veltrix.domain import commands as ask
from veltrix.domain.event import BankTransfer, OnlinePayment, PaymentTerms, PoolSpec, UnpaidLimit, Waitlist
from veltrix.domain.money.unpaid import paid_capacity
from veltrix.domain.outcomes import UNPAID_REFUSALS
from veltrix.domain.registration import ACTIVE, Origin, PaymentMethod

PRICE = 1_000
SPEC = event_spec(
    40,
    categories=(category("std", price_minor=PRICE), category("free")),
    seats_per_registration=4,
    waitlist=Waitlist(20),
    payment=PaymentTerms(True, BankTransfer("Club", "DE89370400440532013000", 14), OnlinePayment()),
    unpaid_limit=UnpaidLimit(30, 6),
)
MAILBOX, NETWORK, NETWORK_ONLINE = 6, 12, 16


def recounted(partition, event) -> Counter[str]:
    """The unpaid tickets of each origin, by plain arithmetic."""
    counts = Counter[str]()
    for order in partition.of(event).registrations.values():
        if order.origin is not UNSET and order.status in ACTIVE:
            priced = sum(seat.price_minor > 0 for seat in order.tickets())
            unpaid = max(0, priced - order.spendable_minor() // PRICE)
            counts.update({order.origin.network: unpaid, order.origin.mailbox: unpaid})
    return +counts


def change(chance, partition, event, origin):
    """Pay, cancel, move, transfer or expire something."""
    orders = [order for order in partition.of(event).registrations.values() if order.status in ACTIVE]
    if not orders:
        return
    order = chance.choice(orders)
    seat = chance.choice(order.tickets()).number
    registrant = {"actor": ask.Actor.REGISTRANT, "holder": order.holder}
    partition.later(600)
    command, sender = chance.choice(
        [
            (ask.RecordPayment(order.id, order.person, chance.randint(1, 2) * PRICE), {}),
            (ask.Cancel(order.id, chance.choice([None, seat])), {}),
            (ask.Move(order.id, seat, "std", origin), registrant),
            (ask.Transfer(order.id, f"friend-{partition.asked}", sealed(f"cmd_{partition.asked}"), seat), {}),
            (ask.ExpireHold(order.id, order.hold_number), {"actor": ask.Actor.SYSTEM}),
        ]
    )
    partition.ask(command, event, **sender)


@pytest.mark.parametrize("seed", range(20))
def test_no_origin_exceeds_its_allowance_and_nobody_below_it_is_refused(seed):
    """Whatever is ordered, paid, moved, transferred, promoted or ended."""
    chance, partition, refusals = random.Random(seed), under_rules(), 0
    event = partition.create(SPEC)
    for _ in range(200):
        origin = Origin(f"network {chance.randrange(3)}", f"mailbox {chance.randrange(8)}")
        if chance.random() < 0.5:
            change(chance, partition, event, origin)
        else:
            tickets = chance.choices(["std", "free"], [4, 1], k=chance.randint(1, 4))
            method, before = chance.choice(list(PaymentMethod)), recounted(partition, event)
            more, most = tickets.count("std"), NETWORK_ONLINE if method is PaymentMethod.ONLINE else NETWORK
            fits = not more or (
                before[origin.mailbox] + more <= MAILBOX and before[origin.network] + more <= most
            )
            decision = partition.register(
                event, *tickets, payment=method, origin=origin if more else UNSET
            ).decision
            assert decision.refusal not in (UNPAID_REFUSALS if fits else (None,))
            refusals += decision.refusal in UNPAID_REFUSALS
        counts, state = recounted(partition, event), partition.of(event)
        assert dict(state.unpaid) == counts
        assert state.unpaid_total * 2 == counts.total()
        assert all(
            count <= (MAILBOX if "mailbox" in key else NETWORK_ONLINE) for key, count in counts.items()
        )
    assert refusals


@pytest.mark.parametrize(
    ("needs", "capacity"),
    [
        ([("hall", "early"), ("hall",)], 200),
        ([("hall",), ("early",)], 250),
        ([("hall", "early"), ("hall", "side")], 80),
    ],
)
def test_the_capacity_counts_shared_pools_once_and_free_tickets_never(needs, capacity):
    """An early price is part of the hall, and a free stream adds nothing."""
    sizes = {"hall": 200, "early": 50, "side": 30, "stream": 9_000}
    priced = [category(f"c{index}", *pools, price_minor=PRICE) for index, pools in enumerate(needs)]
    pools = tuple(PoolSpec(*size) for size in sizes.items())
    assert (
        paid_capacity(replace(SPEC, pools=pools, categories=(*priced, category("free", "stream"))))
        == capacity
    )
