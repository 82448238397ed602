"""Tests the fixes that version 12 of the decision rules made to multi-day events and add-on swaps.

Version 11 must keep its behaviour so that old logs replay unchanged; `{11: …, 12: …}[version]` gives each
version's expected result. `partition` decides commands directly, in memory. A category is a ticket type, and
a pool is a capacity that ticket types share.
"""

from __future__ import annotations

import pytest

from tests.support.domain.partition import (
    dummy_payload,
    event_spec,
    make_ticket_type,
    partition_with_rules,
    text,
    with_capacity,
)
from veltrix.domain.commands import CancelDay, ChangeEvent, CreateEvent, Move
from veltrix.domain.events.event import CheckInList, Day, PaymentTerms, PoolSpec
from veltrix.domain.orders.registration import InvoiceWish

both_versions = pytest.mark.parametrize("version", [11, 12])


@both_versions
def test_swapping_add_ons_of_equal_price_keeps_the_invoice(version):
    """Version 11 also issued a credit note and a new invoice, which makes three documents.

    `addon_to=()` makes a workshop an add-on to any ticket. It is ticket number 2 of the order.
    """
    partition = partition_with_rules(version)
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
    assert len(partition.registration(order).invoices) == {11: 3, 12: 1}[version]


@both_versions
def test_a_ticket_for_only_a_cancelled_day_is_off_sale(version):
    """The first day's check-in list admits only "std", so "sun" is valid only on the cancelled second day."""
    partition = partition_with_rules(version)
    days = [Day(f"day-{day}", f"2027-05-0{day}T10:00", f"2027-05-0{day}T18:00") for day in (1, 2)]
    lists = (CheckInList("day-1", text("Saturday"), ("std",)),)
    event = partition.create(
        event_spec(
            ticket_types=(make_ticket_type("std"), make_ticket_type("sun")), check_in_lists=lists
        ).with_days(days)
    )
    partition.submit(CancelDay("day-2", refund=False), event)
    assert (
        partition.register(event, "sun").decision.refusal == {11: None, 12: "category_not_on_sale"}[version]
    )


@both_versions
def test_ticket_type_may_use_seven_pools(version):
    """Rules version 11 allowed at most five pools per ticket type."""
    spec = event_spec(
        pools=tuple(PoolSpec(key, capacity=1) for key in "abcdefg"),
        ticket_types=(make_ticket_type("std", *"abcdefg"),),
    )
    assert (
        partition_with_rules(version).submit(CreateEvent(spec, "key")).decision.refusal
        == {11: "invalid_change", 12: None}[version]
    )


@both_versions
def test_capacity_of_a_cancelled_day_does_not_limit_sales(version):
    partition = partition_with_rules(version)
    days = [Day(f"day-{day}", f"2027-05-0{day}T10:00", f"2027-05-0{day}T18:00") for day in (1, 2)]
    pools = PoolSpec("day-1", capacity=1), PoolSpec("day-2", capacity=2)
    spec = event_spec(pools=pools, ticket_types=(make_ticket_type("std", "day-1", "day-2"),), waitlist=None)
    event = partition.create(spec.with_days(days))
    partition.submit(CancelDay("day-1", refund=False), event)
    assert sum(not partition.register(event).decision.refusal for _ in range(4)) == {11: 1, 12: 2}[version]
    current = partition.event(event)
    partition.submit(ChangeEvent(with_capacity(current.spec, **{"day-2": 3}), current.version), event)
    assert partition.register(event).decision.refusal == {11: "full", 12: None}[version]
