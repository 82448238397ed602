"""The rules by example: tickets of a conference at the doors of two days and a workshop."""

from __future__ import annotations

from dataclasses import replace

import pytest
from msgspec import UNSET

from tests.support.domain.partition import NOW_MS, Partition, category, event_spec, kinds, text, under_rules
from veltrix.domain import commands as ask
from veltrix.domain.event import CheckInList, PoolSpec, Window
from veltrix.domain.facts import FactKind
from veltrix.domain.outcomes import Refusal
from veltrix.domain.registration import Visits

LISTS = (
    CheckInList("day-1", text("Day 1")),
    CheckInList("day-2", text("Day 2"), window=Window(NOW_MS + 3_600_000)),
    CheckInList("rust", text("Workshop"), ("rust",)),
    CheckInList("bar", text("Bar"), times=2),
)


@pytest.fixture
def partition() -> Partition:
    """An empty partition under the current rules."""
    return under_rules()


def conference(partition: Partition) -> str:
    """An open conference with a workshop for one, and four check-in lists."""
    spec = event_spec(
        pools=(PoolSpec("main", 10), PoolSpec("rust", 1)),
        categories=(category("std"), category("rust", "rust", addon_to=())),
        check_in_lists=LISTS,
    )
    return partition.create(spec)


def test_each_list_admits_a_ticket_on_its_own(partition: Partition):
    """A workshop does not open the main door, and the second day is not "already checked in"."""
    event = conference(partition)
    with_workshop = partition.registration(partition.registered(event, "std", addons=((0, "rust"),)))
    without = partition.registration(partition.registered(event, "std"))
    scans = 0

    def scanned(found, key, **rest):
        nonlocal scans
        scans += 1
        scan = ask.CheckIn(found.seats[0].number, 1, f"scan-{scans}", list_key=key, **rest)
        return partition.ask(scan, event).decision

    assert scanned(with_workshop, "rust").refusal is None
    assert scanned(with_workshop, "day-1").refusal is None
    assert scanned(with_workshop, "day-1").refusal is Refusal.ALREADY_CHECKED_IN
    assert scanned(without, "rust").refusal is Refusal.NOT_ON_LIST
    assert scanned(without, "day-3").refusal is Refusal.NOT_ON_LIST
    assert scanned(with_workshop, "day-2").refusal is Refusal.LIST_NOT_OPEN
    partition.later(3_600)
    assert scanned(with_workshop, "day-2", device="dev_1").refusal is None
    again = scanned(with_workshop, "day-2")
    assert again.detail == f"checked in by dev_1 at {partition.now_ms}"
    early = scanned(without, "day-2", scanned_at_ms=NOW_MS)
    assert early.refusal is Refusal.LIST_NOT_OPEN, "the time of the scan counts, not that of its arrival"


def test_a_list_admits_as_often_as_it_says(partition: Partition):
    """Two drinks; taking one back makes room for another. The first check-in of all stays the ticket's."""
    event = conference(partition)
    found = partition.registered(event)
    number = partition.registration(found).seats[0].number

    def scanned(scan, *, undo=False):
        return partition.ask(ask.CheckIn(number, 1, scan, None, undo, "bar"), event)

    assert kinds(scanned("a")) == [FactKind.SEAT_CHECKED_IN]
    partition.later(60)
    scanned("b")
    assert scanned("c").decision.refusal is Refusal.ALREADY_CHECKED_IN
    assert kinds(scanned("d", undo=True)) == [FactKind.SEAT_CHECK_IN_UNDONE]
    seat = partition.registration(found).seats[0]
    assert (seat.checked_in_ms, seat.visits) == (NOW_MS, (Visits("bar", 1, NOW_MS + 60_000),))
    scanned("e", undo=True)
    seat = partition.registration(found).seats[0]
    assert (seat.checked_in_ms, seat.visits) == (None, UNSET)
    assert scanned("f", undo=True).decision.refusal is Refusal.NOT_CHECKED_IN


def test_a_scan_for_no_list_is_for_the_whole_event(partition: Partition):
    """As scanners of earlier releases send it: once, and its undo takes back every check-in."""
    event = conference(partition)
    found = partition.registered(event)
    scan = ask.CheckIn(partition.registration(found).seats[0].number, 1, "a", list_key="day-1")
    partition.ask(scan, event)
    plain = replace(scan, list_key=UNSET)
    assert partition.ask(plain, event).decision.refusal is Refusal.ALREADY_CHECKED_IN
    assert partition.ask(replace(plain, undo=True), event).decision.refusal is None
    assert partition.ask(scan, event).decision.refusal is None
