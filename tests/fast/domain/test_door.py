"""Tests of the rules for check-in lists, which admit a ticket separately for each day, workshop or bar.

Commands go to an in-memory `Partition`, which returns a decision and its facts. A scan names a ticket's
number and its holder version, which is 1 until the ticket is transferred.
"""

from __future__ import annotations

import pytest
from msgspec import UNSET

from tests.support.domain.partition import (
    NOW_MS,
    Partition,
    event_spec,
    fact_kinds,
    make_ticket_type,
    text,
)
from veltrix.domain import commands
from veltrix.domain.events.event import CheckInList, PoolSpec, Window
from veltrix.domain.facts import FactKind
from veltrix.domain.orders.registration import Visits
from veltrix.domain.outcomes import Refusal
from veltrix.domain.values import replace

# `day-2` opens after an hour, `rust` requires the workshop add-on, and `bar` admits a ticket twice.
CHECK_IN_LISTS = (
    CheckInList("day-1", text("Day 1")),
    CheckInList("day-2", text("Day 2"), window=Window(NOW_MS + 3_600_000)),
    CheckInList("rust", text("Workshop"), ("rust",)),
    CheckInList("bar", text("Bar"), times=2),
)


@pytest.fixture
def partition() -> Partition:
    return Partition()


def create_conference(partition: Partition) -> str:
    """Create an open conference with a one-person workshop and four check-in lists."""
    spec = event_spec(
        pools=(PoolSpec("main", capacity=10), PoolSpec("rust", capacity=1)),
        ticket_types=(make_ticket_type("std"), make_ticket_type("rust", "rust", addon_to=())),
        check_in_lists=CHECK_IN_LISTS,
    )
    return partition.create(spec)


def test_check_in_lists_admit_a_ticket_independently(partition: Partition):
    event = create_conference(partition)
    with_workshop = partition.registration(partition.registered(event, "std", addons=((0, "rust"),)))
    without_workshop = partition.registration(partition.registered(event, "std"))
    scans = 0

    def check_in(registration, key, **fields):
        nonlocal scans
        scans += 1
        scan = commands.CheckIn(
            registration.items[0].number, holder=1, scan_id=f"scan-{scans}", list_key=key, **fields
        )
        return partition.submit(scan, event).decision

    assert check_in(with_workshop, "rust").refusal is None
    assert check_in(with_workshop, "day-1").refusal is None
    assert check_in(with_workshop, "day-1").refusal is Refusal.ALREADY_CHECKED_IN
    assert check_in(without_workshop, "rust").refusal is Refusal.NOT_ON_LIST
    assert check_in(without_workshop, "day-3").refusal is Refusal.NOT_ON_LIST
    assert check_in(with_workshop, "day-2").refusal is Refusal.LIST_NOT_OPEN
    partition.advance_time(3_600)
    assert check_in(with_workshop, "day-2", device="dev_1").refusal is None
    again = check_in(with_workshop, "day-2")
    assert again.detail == f"checked in by dev_1 at {partition.now_ms}"
    early = check_in(without_workshop, "day-2", scanned_at_ms=NOW_MS)
    assert early.refusal is Refusal.LIST_NOT_OPEN, "the time of the scan counts, not that of its arrival"


def test_list_limits_the_number_of_check_ins_and_undo_frees_one(partition: Partition):
    """The ticket keeps the time of its first check-in."""
    event = create_conference(partition)
    registration = partition.registered(event)
    number = partition.registration(registration).items[0].number

    def check_in(scan, *, undo=False):
        return partition.submit(
            commands.CheckIn(number, holder=1, scan_id=scan, scanned_at_ms=None, undo=undo, list_key="bar"),
            event,
        )

    assert fact_kinds(check_in("a")) == [FactKind.TICKET_CHECKED_IN]
    partition.advance_time(60)
    check_in("b")
    assert check_in("c").decision.refusal is Refusal.ALREADY_CHECKED_IN
    assert fact_kinds(check_in("d", undo=True)) == [FactKind.TICKET_CHECK_IN_UNDONE]
    ticket = partition.registration(registration).items[0]
    assert (ticket.checked_in_ms, ticket.visits) == (NOW_MS, (Visits("bar", times=1, at_ms=NOW_MS + 60_000),))
    check_in("e", undo=True)
    ticket = partition.registration(registration).items[0]
    assert (ticket.checked_in_ms, ticket.visits) == (None, UNSET)
    assert check_in("f", undo=True).decision.refusal is Refusal.NOT_CHECKED_IN


def test_scan_without_a_list_applies_to_the_whole_event(partition: Partition):
    """Scanners that predate check-in lists name no list. Their undo reverts every check-in."""
    event = create_conference(partition)
    registration = partition.registered(event)
    scan = commands.CheckIn(
        partition.registration(registration).items[0].number, holder=1, scan_id="a", list_key="day-1"
    )
    partition.submit(scan, event)
    scan_without_list = replace(scan, list_key=UNSET)
    assert partition.submit(scan_without_list, event).decision.refusal is Refusal.ALREADY_CHECKED_IN
    assert partition.submit(replace(scan_without_list, undo=True), event).decision.refusal is None
    assert partition.submit(scan, event).decision.refusal is None
