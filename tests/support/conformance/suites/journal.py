"""Conformance tests for `JournalStore`, which holds accounting rows derived from facts.

A row is a `Charge` (an amount owed) or an `Entry` (money that moves between "pots", here from outside to a
ticket's price). A cursor per log partition marks the last processed fact, and `append` advances it by
compare-and-swap. "States" are opaque bytes that are saved with the rows, by event or registration id.
"""

import asyncio

import pytest
from msgspec import structs

from veltrix.domain.accounts.account import MoneySource, Pot
from veltrix.domain.accounts.journal import Charge, Entry, EntryKind, Totals
from veltrix.domain.values import replace
from veltrix.ports.errors import Unavailable
from veltrix.ports.journal import Cursor, JournalBatch, JournalRow, MonthFilter, RowFilter

ACME = RowFilter("acme")


def charge(order, day):
    return Charge(
        order, ticket_number=1, ticket_type="std", pot=Pot.PRICE, tax_bp=1900, amount_minor=2**40, day=day
    )


def entry(order, payer, day):
    return Entry(
        order,
        EntryKind.PAYMENT,
        "pay_1",
        payer,
        MoneySource.TRANSFER,
        amount_minor=5,
        from_pot=Pot.OUTSIDE,
        from_ticket=0,
        to_pot=Pot.PRICE,
        to_ticket=1,
        day=day,
    )


CHARGED = JournalRow(
    "acme", "evt_1", "reg_9", "EUR", partition=0, seq=1, index=0, at_ms=100, row=charge("ord_a", "2031-01-31")
)
PAID = JournalRow(
    "acme",
    "evt_1",
    "reg_9",
    "EUR",
    partition=0,
    seq=1,
    index=1,
    at_ms=100,
    row=entry("ord_a", "ord_a", "2031-01-02"),
    device="dev_1",
)
OTHER_ORGANIZERS_CHARGE = JournalRow(
    "other",
    "evt_3",
    "reg_3",
    "CHF",
    partition=0,
    seq=2,
    index=0,
    at_ms=150,
    row=charge("ord_a", "2031-02-01"),
)
PAID_FOR_OTHER_ORDER = JournalRow(
    "acme",
    "evt_1",
    "reg_1",
    "EUR",
    partition=0,
    seq=3,
    index=0,
    at_ms=300,
    row=entry("ord_b", "ord_a", "2031-02-03"),
)
OTHER_PARTITIONS_CHARGE = JournalRow(
    "acme", "evt_2", "reg_5", "EUR", partition=1, seq=7, index=0, at_ms=200, row=charge("ord_a", "2031-02-01")
)
CURSORS = {0: Cursor(seq=3, mark="c"), 1: Cursor(seq=7, mark="g")}


@pytest.fixture
async def filled_store(journal_store):
    """Return a store that contains the five sample rows, in two partitions."""
    store = journal_store.adapter
    first = JournalBatch(
        [CHARGED, PAID, OTHER_ORGANIZERS_CHARGE, PAID_FOR_OTHER_ORDER],
        {"evt_1": b"\x00terms", "reg_9": b"account"},
    )
    assert await store.append(0, Cursor(), CURSORS[0], first)
    assert await store.append(
        1, Cursor(), CURSORS[1], JournalBatch([OTHER_PARTITIONS_CHARGE], {"evt_2": b"other"})
    )
    return store


async def test_rows_are_listed_by_time_across_partitions(filled_store):
    assert await filled_store.rows(ACME, after=None, limit=10) == [
        CHARGED,
        PAID,
        OTHER_PARTITIONS_CHARGE,
        PAID_FOR_OTHER_ORDER,
    ]
    assert await filled_store.rows(ACME, CHARGED.position, limit=2) == [PAID, OTHER_PARTITIONS_CHARGE]
    assert await filled_store.rows(ACME, PAID_FOR_OTHER_ORDER.position, limit=2) == []
    assert await filled_store.rows(RowFilter("other"), after=None, limit=10) == [OTHER_ORGANIZERS_CHARGE]


@pytest.mark.parametrize(
    ("conditions", "expected"),
    [
        ({"order": "ord_a"}, [CHARGED, PAID, OTHER_PARTITIONS_CHARGE]),
        ({"events": frozenset({"evt_2", "evt_3"})}, [OTHER_PARTITIONS_CHARGE]),
        ({"first_day": "2031-01-31", "last_day": "2031-02-01"}, [CHARGED, OTHER_PARTITIONS_CHARGE]),
        ({"order": "ord_a", "events": frozenset({"evt_1"}), "last_day": "2031-01-30"}, [PAID]),
    ],
)
async def test_row_filters_combine_and_day_ranges_are_inclusive(filled_store, conditions, expected):
    assert await filled_store.rows(replace(ACME, **conditions), after=None, limit=10) == expected


async def test_cash_rows_are_listed_newest_day_first_without_charges_or_allocations(filled_store):
    late = replace(PAID, seq=4, at_ms=400, row=entry("ord_a", "ord_a", "2031-01-31"))
    allocated = replace(late, index=2, row=structs.replace(late.row, kind=EntryKind.ALLOCATION))
    assert await filled_store.append(0, CURSORS[0], Cursor(seq=4, mark="d"), JournalBatch([late, allocated]))
    assert await filled_store.cash_rows(MonthFilter("acme"), before=None, limit=10) == [
        PAID_FOR_OTHER_ORDER,
        late,
        PAID,
    ]
    assert await filled_store.cash_rows(MonthFilter("acme"), PAID_FOR_OTHER_ORDER.cash_position, limit=1) == [
        late
    ]
    assert await filled_store.cash_rows(MonthFilter("acme", month="2031-01"), before=None, limit=10) == [
        late,
        PAID,
    ]
    assert (
        await filled_store.cash_rows(MonthFilter("acme", frozenset({"evt_2"})), before=None, limit=10) == []
    )


async def test_totals_reflect_appended_rows_and_resets(filled_store):
    """There are three payments of 5, two of them in January, against a charge of 2**40.

    The month filter applies only to money received and returned, not to the amount due.
    """
    assert await filled_store.append(
        0, CURSORS[0], Cursor(seq=4, mark="d"), JournalBatch([replace(PAID, seq=4)])
    )
    second_event_totals = {("evt_2", "EUR"): Totals(due_minor=2**40), ("", "EUR"): Totals()}
    for month, received_minor in (("", 15), ("2031-01", 10), ("2031-03", 0)):
        expected = second_event_totals | {
            ("evt_1", "EUR"): Totals(due_minor=2**40 - 15),
            ("", "EUR"): Totals(received_minor),
        }
        assert await filled_store.totals(MonthFilter("acme", month=month)) == expected
    assert (
        await filled_store.totals(MonthFilter("acme", frozenset({"evt_2", "evt_3"}))) == second_event_totals
    )
    assert await filled_store.reset(0, Cursor(seq=4, mark="d"))
    assert await filled_store.totals(MonthFilter("acme")) == second_event_totals


async def test_totals_omit_a_settled_event_and_begin_anew_after_a_reset(filled_store):
    assert await filled_store.reset(0, CURSORS[0])
    assert await filled_store.append(0, Cursor(), Cursor(1, "a"), JournalBatch([CHARGED]))
    paid = replace(PAID, seq=2, row=structs.replace(PAID.row, amount_minor=2**40))
    assert await filled_store.append(0, Cursor(1, "a"), Cursor(2, "b"), JournalBatch([paid]))
    received = {("", "EUR"): Totals(received_minor=2**40)}
    assert await filled_store.totals(MonthFilter("acme")) == received | {
        ("evt_2", "EUR"): Totals(due_minor=2**40)
    }
    for month in ("", "2031-01"):
        assert await filled_store.totals(MonthFilter("acme", frozenset({"evt_1"}), month)) == received
    assert await filled_store.totals(MonthFilter("other")) == {}


async def test_events_are_found_by_month_order_and_payer(filled_store):
    march = replace(PAID, event="evt_4", seq=4, row=entry("ord_c", "ord_d", "2031-03-01"))
    assert await filled_store.append(0, CURSORS[0], Cursor(seq=4, mark="d"), JournalBatch([march]))
    assert await filled_store.events_since("acme", "2031-02") == {"evt_1", "evt_2", "evt_4"}
    assert await filled_store.events_since("acme", "2031-03") == {"evt_4"}
    assert await filled_store.events_of("acme", ["ord_a"]) == {"evt_1", "evt_2"}
    assert await filled_store.events_of("acme", ["ord_b", "ord_d"]) == {"evt_1", "evt_4"}


async def test_registrations_of_an_order_include_those_it_paid_for(filled_store):
    assert await filled_store.registrations_of("acme", "ord_a", limit=10) == ["reg_9", "reg_5", "reg_1"]
    assert await filled_store.registrations_of("acme", "ord_a", limit=1) == ["reg_9"]
    assert await filled_store.registrations_of("acme", "ord_b", limit=10) == ["reg_1"]
    assert await filled_store.registrations_of("acme", "ord_c", limit=10) == []


@pytest.mark.parametrize("stale", [Cursor(), Cursor(seq=2, mark="c"), Cursor(seq=3, mark="another fact")])
async def test_append_and_reset_with_a_stale_cursor_change_nothing(filled_store, stale):
    batch = JournalBatch([replace(CHARGED, seq=4)], {"reg_9": None})
    assert not await filled_store.append(0, stale, Cursor(seq=4, mark="d"), batch)
    assert not await filled_store.reset(0, stale)
    assert await filled_store.cursors() == CURSORS
    assert len(await filled_store.rows(ACME, after=None, limit=10)) == 4
    assert await filled_store.states(0, ["reg_9"]) == {"reg_9": b"account"}


async def test_only_one_concurrent_journal_append_succeeds(journal_store):
    store = journal_store.adapter
    for before, after in (
        (Cursor(), Cursor(seq=1, mark="a")),
        (Cursor(seq=1, mark="a"), Cursor(seq=2, mark="b")),
    ):
        batch = JournalBatch([replace(CHARGED, seq=after.seq)])
        results = await asyncio.gather(*(store.append(0, before, after, batch) for _ in range(3)))
        assert sorted(results) == [False, False, True]
    assert [row.seq for row in await store.rows(ACME, after=None, limit=10)] == [1, 2]


async def test_large_batch_replaces_and_deletes_states(filled_store):
    """A state of None is deleted. The organizer has four rows before the 120 new ones."""
    new_states = {f"reg_{number}0": b"new" for number in range(120)}
    rows = [replace(CHARGED, seq=4, index=index) for index in range(120)]
    batch = JournalBatch(rows, new_states | {"evt_1": b"changed", "reg_9": None, "reg_8": None})
    assert await filled_store.append(0, CURSORS[0], Cursor(seq=4, mark="d"), batch)
    assert await filled_store.states(0, [*new_states, "evt_1", "evt_2", "reg_9"]) == new_states | {
        "evt_1": b"changed"
    }
    assert await filled_store.states(0, []) == {}
    assert len(await filled_store.rows(ACME, after=None, limit=500)) == 124


async def test_a_reset_empties_one_partition(filled_store):
    assert await filled_store.reset(0, CURSORS[0])
    assert await filled_store.cursors() == {1: CURSORS[1]}
    assert await filled_store.rows(ACME, after=None, limit=10) == [OTHER_PARTITIONS_CHARGE]
    assert await filled_store.states(0, ["evt_1"]) == {}
    assert await filled_store.states(1, ["evt_2"]) == {"evt_2": b"other"}
    assert await filled_store.append(0, Cursor(), Cursor(seq=1, mark="a"), JournalBatch([CHARGED]))


async def test_closed_journal_store_raises_unavailable(journal_store):
    await journal_store.adapter.close()
    await journal_store.adapter.close()
    with pytest.raises(Unavailable):
        await journal_store.adapter.cursors()
