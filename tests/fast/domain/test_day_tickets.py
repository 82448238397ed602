"""Tests tickets for single days of an event, and swaps of add-ons."""

from __future__ import annotations

from tests.support.domain.partition import (
    Partition,
    dummy_payload,
    event_spec,
    make_ticket_type,
    text,
    with_capacity,
)
from veltrix.domain.commands import CancelDay, ChangeEvent, CreateEvent, Move
from veltrix.domain.events.event import CheckInList, Day, PaymentTerms, PoolSpec
from veltrix.domain.orders.registration import InvoiceWish


def test_swapping_add_ons_of_equal_price_keeps_the_invoice():
    """`addon_to=()` makes a workshop an add-on to any ticket. It is ticket number 2 of the order."""
    partition = Partition()
    workshops = [
        make_ticket_type(key, price_minor=4000, addon_to=(), group="noon") for key in ("knots", "radar")
    ]
    event = partition.create(
        event_spec(ticket_types=(make_ticket_type("std"), *workshops), payment=PaymentTerms(at_door=True))
    )
    order = partition.registered(
        event, addons=((0, "knots"),), invoice=InvoiceWish("A-", "en", dummy_payload("cmd_1"))
    )
    assert len(partition.submit(Move(order, ticket_number=2, ticket_type="radar"), event).facts) == 1
    assert len(partition.registration(order).invoices) == 1


def test_a_ticket_for_only_a_cancelled_day_is_off_sale():
    """The first day's check-in list admits only "std", so "sun" is valid only on the cancelled second day."""
    partition = Partition()
    days = [Day(f"day-{day}", f"2027-05-0{day}T10:00", f"2027-05-0{day}T18:00") for day in (1, 2)]
    lists = (CheckInList("day-1", text("Saturday"), ("std",)),)
    event = partition.create(
        event_spec(
            ticket_types=(make_ticket_type("std"), make_ticket_type("sun")), check_in_lists=lists
        ).with_days(days)
    )
    partition.submit(CancelDay("day-2", refund=False), event)
    assert partition.register(event, "sun").decision.refusal == "category_not_on_sale"


def test_ticket_type_may_use_seven_pools():
    spec = event_spec(
        pools=tuple(PoolSpec(key, capacity=1) for key in "abcdefg"),
        ticket_types=(make_ticket_type("std", *"abcdefg"),),
    )
    assert Partition().submit(CreateEvent(spec, "key")).decision.refusal is None


def test_capacity_of_a_cancelled_day_does_not_limit_sales():
    partition = Partition()
    days = [Day(f"day-{day}", f"2027-05-0{day}T10:00", f"2027-05-0{day}T18:00") for day in (1, 2)]
    pools = PoolSpec("day-1", capacity=1), PoolSpec("day-2", capacity=2)
    spec = event_spec(pools=pools, ticket_types=(make_ticket_type("std", "day-1", "day-2"),), waitlist=None)
    event = partition.create(spec.with_days(days))
    partition.submit(CancelDay("day-1", refund=False), event)
    assert sum(not partition.register(event).decision.refusal for _ in range(4)) == 2
    current = partition.event(event)
    partition.submit(ChangeEvent(with_capacity(current.spec, **{"day-2": 3}), current.version), event)
    assert partition.register(event).decision.refusal is None
