"""Tests the limit on unpaid tickets per origin (the buyer's mailbox and IP network).

The limit stops one person from blocking an event with unpaid orders. An order beyond its network's allowance
may still get a short, provisional reservation if it is paid online or is `verifiable` by e-mail. The rules
run in an in-memory `Partition`.
"""

from __future__ import annotations

import random
from collections import Counter

import pytest
from msgspec import UNSET

from tests.support.domain.partition import Partition, dummy_payload, event_spec, make_ticket_type
from veltrix.domain import commands, limits
from veltrix.domain.events.event import (
    BankTransfer,
    OnlinePayment,
    PaymentTerms,
    PoolSpec,
    UnpaidLimit,
    Waitlist,
)
from veltrix.domain.money.unpaid import paid_capacity
from veltrix.domain.orders.registration import ACTIVE, Origin, PaymentMethod, RegistrationStatus
from veltrix.domain.outcomes import UNPAID_REFUSALS
from veltrix.domain.values import replace

PRICE = 1_000
SPEC = event_spec(
    40,
    ticket_types=(make_ticket_type("std", price_minor=PRICE), make_ticket_type("free")),
    tickets_per_registration=4,
    waitlist=Waitlist(20),
    payment=PaymentTerms(
        at_door=True, transfer=BankTransfer("Club", "DE89370400440532013000", days=14), online=OnlinePayment()
    ),
    unpaid_limit=UnpaidLimit(network_percent=30, mailbox_tickets=6),
)
# A network may reserve 30% of the 40 seats, or half of them including provisional orders.
MAILBOX_LIMIT, NETWORK_LIMIT, NETWORK_PROVISIONAL_LIMIT = 6, 12, 20


def count_unpaid(partition, event) -> Counter[str]:
    """Count the unpaid tickets of each origin independently of the rules' own counters."""
    counts = Counter[str]()
    for order in partition.state_of(event).registrations.values():
        if order.origin is not UNSET and order.status in ACTIVE:
            priced = sum(ticket.price_minor > 0 for ticket in order.tickets())
            unpaid = max(0, priced - order.spendable_minor() // PRICE)
            counts[order.origin.mailbox] += unpaid
            counts[order.origin.network] += 0 if order.origin.verified else unpaid
    return +counts


def apply_random_change(rng, partition, event, origin):
    """Pay, confirm by mail, cancel, move, transfer or expire a random order."""
    orders = [order for order in partition.state_of(event).registrations.values() if order.status in ACTIVE]
    if not orders:
        return
    order = rng.choice(orders)
    ticket_number = rng.choice(order.tickets()).number
    registrant = {"actor": commands.Actor.REGISTRANT, "holder": order.holder}
    partition.advance_time(600)
    command, sender = rng.choice(
        [
            (commands.RecordPayment(order.id, order.person, rng.randint(1, 2) * PRICE), {}),
            (commands.ConfirmHold(order.id, mailbox=origin.mailbox), registrant),
            (commands.Cancel(order.id, rng.choice([None, ticket_number])), {}),
            (commands.Move(order.id, ticket_number, "std", origin), registrant),
            (
                commands.Transfer(
                    order.id,
                    f"friend-{partition.envelope_count}",
                    dummy_payload(f"cmd_{partition.envelope_count}"),
                    ticket_number,
                ),
                {},
            ),
            (commands.ExpireHold(order.id, order.hold_number), {"actor": commands.Actor.SYSTEM}),
        ]
    )
    partition.submit(command, event, **sender)


@pytest.mark.parametrize("seed", range(20))
def test_no_origin_exceeds_its_allowance_and_nobody_below_it_is_refused(seed):
    rng = random.Random(seed)
    partition = Partition()
    refusals = 0
    event = partition.create(SPEC)
    for _ in range(200):
        origin = Origin(f"network {rng.randrange(3)}", f"mailbox {rng.randrange(8)}")
        if rng.random() < 0.5:
            apply_random_change(rng, partition, event, origin)
        else:
            tickets = rng.choices(["std", "free"], [4, 1], k=rng.randint(1, 4))
            method = rng.choice(list(PaymentMethod))
            before = count_unpaid(partition, event)
            has_mail = rng.random() < 0.8
            priced_count = tickets.count("std")
            network_limit = (
                NETWORK_PROVISIONAL_LIMIT if has_mail or method is PaymentMethod.ONLINE else NETWORK_LIMIT
            )
            fits = not priced_count or (
                before[origin.mailbox] + priced_count <= MAILBOX_LIMIT
                and before[origin.network] + priced_count <= network_limit
            )
            decision = partition.register(
                event,
                *tickets,
                payment=method,
                origin=origin if priced_count else UNSET,
                verifiable=has_mail or UNSET,
            ).decision
            assert decision.refusal not in (UNPAID_REFUSALS if fits else (None,))
            refusals += decision.refusal in UNPAID_REFUSALS
            if priced_count and decision.refusal is None:
                order = partition.registration(decision.subject)
                exceeds_network_limit = before[origin.network] + priced_count > NETWORK_LIMIT
                assert bool(order.origin.provisional) == exceeds_network_limit
                if exceeds_network_limit and order.status is not RegistrationStatus.WAITLISTED:
                    assert order.hold_deadline_ms <= partition.now_ms + limits.PROVISIONAL_HOLD_S * 1000
        counts = count_unpaid(partition, event)
        state = partition.state_of(event)
        assert dict(state.unpaid) == counts
        assert state.counters.unpaid_tickets == sum(
            count for key, count in counts.items() if "mailbox" in key
        )
        assert all(
            count <= (MAILBOX_LIMIT if "mailbox" in key else NETWORK_PROVISIONAL_LIMIT)
            for key, count in counts.items()
        )
    assert refusals


@pytest.mark.parametrize(
    ("capacity", "orders", "results"),
    [
        (20, (10, 10, 1), "normal refused refused"),
        (12, (10, 1), "normal refused"),
        (40, (10, 2, 9, 8), "normal normal refused provisional"),
        (20, (3, 3, 4, 1), "normal normal provisional refused"),
    ],
)
def test_a_network_gets_one_full_order_or_its_share_of_a_small_event(capacity, orders, results):
    """`orders` lists ticket counts from one network. An order may have up to ten tickets."""
    partition = Partition()
    actual = []
    event = partition.create(replace(SPEC, pools=(PoolSpec("main", capacity),), tickets_per_registration=10))
    for number, ticket_count in enumerate(orders):
        origin = Origin("network", f"mailbox {number}")
        decision = partition.register(
            event, *["std"] * ticket_count, payment=PaymentMethod.TRANSFER, origin=origin, verifiable=True
        ).decision
        if decision.refusal in UNPAID_REFUSALS:
            actual.append("refused")
        else:
            actual.append(
                "provisional" if partition.registration(decision.subject).origin.provisional else "normal"
            )
    assert actual == results.split()


def test_provisional_order_promoted_from_the_waitlist_is_held_for_a_day():
    """The buyer is no longer at the checkout. Choosing to pay at the door does not confirm the order."""
    partition = Partition()
    event = partition.create(replace(SPEC, pools=(PoolSpec("main", capacity=4),)))
    first, _, second = (
        partition.registered(
            event,
            *["std"] * ticket_count,
            payment=PaymentMethod.AT_DOOR,
            origin=Origin(network, name),
            verifiable=True,
        )
        for network, name, ticket_count in (("home", "ada", 4), ("school", "bo", 2), ("school", "cy", 2))
    )
    partition.submit(commands.Cancel(first), event)
    assert partition.registration(second).hold_deadline_ms == partition.now_ms + limits.DAY_MS


@pytest.mark.parametrize(
    ("pools_by_type", "capacity"),
    [
        ([("hall", "early"), ("hall",)], 200),
        ([("hall",), ("early",)], 250),
        ([("hall", "early"), ("hall", "side")], 80),
    ],
)
def test_the_capacity_counts_shared_pools_once_and_free_tickets_never(pools_by_type, capacity):
    sizes = {"hall": 200, "early": 50, "side": 30, "stream": 9_000}
    priced = [
        make_ticket_type(f"c{index}", *pools, price_minor=PRICE) for index, pools in enumerate(pools_by_type)
    ]
    pools = tuple(PoolSpec(*size) for size in sizes.items())
    assert (
        paid_capacity(replace(SPEC, pools=pools, ticket_types=(*priced, make_ticket_type("free", "stream"))))
        == capacity
    )
