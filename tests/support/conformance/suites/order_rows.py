"""Conformance tests for `OrderRowStore`."""

import asyncio
from collections import Counter

import pytest

from veltrix.domain.accounts.journal import EntryKind
from veltrix.domain.events.text import Text
from veltrix.domain.figures import Figures
from veltrix.domain.values import replace
from veltrix.ports.errors import Unavailable
from veltrix.ports.journal import Cursor
from veltrix.ports.order_rows import (
    EventChanges,
    EventTerms,
    Label,
    Movement,
    OrderRow,
    SearchText,
    StoredText,
    TextRow,
)
from veltrix.ports.sales import PASSES, POSTPONED, EventOutline, Sale, SaleFigures

GALA, TALK, FAIR = (f"evt_{number:012x}{partition:04x}{0:016x}" for number, partition in enumerate((0, 0, 1)))
TERMS = EventTerms("EUR", "DE89370400440532013000", "Europe/Berlin", takes_payments=True, is_current=True)
OUTLINE = EventOutline(Text("en", {"en": "Gala"}), "2031-05-01", "ser_1", {"std": Text("de", {"de": "Voll"})})
SOLD = SaleFigures("EUR", {"std": Figures(tickets=2, sales_minor=2**40), "": Figures(to_refund_minor=1)})
FIRST, SECOND = Cursor(9, "first"), Cursor(19, "second")


def payment(registration, payment_id, amount_minor, at_ms):
    return Movement(registration, "transfer", amount_minor, at_ms, "reference", payment_id, "", ("ord_1",))


ADA = OrderRow("reg_c", 3, 2**50, Label.PAID, "ada", {"paid": 2**40}, [payment("reg_c", "pay_1", 2**40, 5)])
BO = OrderRow("reg_a", 4, 2**50 + 1, Label.DUE | Label.HELD, "bo", {"due": 7})
ADA_AGAIN = OrderRow("reg_b", 5, 2**50 + 2, Label.DUE, "ada", {"due": 1})


def gala(*rows, outdated=None, outline=OUTLINE):
    return [EventChanges(GALA, "acme", 1, TERMS, outdated, list(rows), outline=outline)]


def sold(row, day, referral=""):
    return row._replace(sale=Sale(day, referral, SOLD))


def orders_by_referral(found):
    assert all((sales.event, sales.figures) == (GALA, SOLD) for sales in found)
    return Counter(sales.referral for sales in found for _ in range(sales.orders))


@pytest.fixture
async def rows(order_row_store):
    store = order_row_store.adapter
    fair = EventChanges(FAIR, "other", 7, TERMS, rows=[BO._replace(registration="reg_x")], outline=OUTLINE)
    assert await store.write(
        0, Cursor(), FIRST, [EventChanges(TALK, "acme", 2, TERMS, outline=OUTLINE), *gala(BO, ADA, ADA_AGAIN)]
    )
    assert await store.write(1, Cursor(), FIRST, [fair])
    return store


async def test_rows_are_selected_by_any_label_and_the_latest_arrival_is_first(rows):
    assert list(await rows.select(GALA, Label.DUE | Label.PAID, 0, 2**63 - 1)) == ["reg_b", "reg_a", "reg_c"]
    assert await rows.select(GALA, Label.DUE | Label.PAID, 1, 1) == {"reg_a": 4}
    assert await rows.select(GALA, Label.PAID, 0, 9) == {"reg_c": 3}
    assert await rows.select(TALK, Label.DUE, 0, 9) == {}


async def test_a_replaced_row_leaves_totals_duplicates_and_movements(rows):
    assert (await rows.totals(GALA), await rows.duplicates(GALA)) == ({"paid": 2**40, "due": 8}, 2)
    assert await rows.events_with("acme", ["paid", "due"]) == [GALA]
    deleted = OrderRow(ADA.registration, 10, ADA.arrival, Label(0), "", {})
    assert await rows.write(0, FIRST, SECOND, gala(deleted, BO._replace(person="", figures={"due": 2})))
    assert (await rows.totals(GALA), await rows.duplicates(GALA)) == ({"due": 3}, 0)
    assert await rows.movements(GALA, 9) == ([], 0)
    assert await rows.events_with("acme", ["paid"]) == []


async def test_invoices_are_found_by_day_and_order_until_their_row_is_replaced_or_reset(rows):
    invoiced = ADA._replace(invoices={("ord_1", "2031-02-28"), ("ord_2", "2031-03-01")})
    assert await rows.write(0, FIRST, SECOND, gala(invoiced))
    for day, events in (("2031-03", {GALA}), ("2031-03-01", {GALA}), ("2031-03-02", set())):
        assert await rows.events_invoiced_since("acme", day) == events
    assert await rows.events_invoicing("acme", ["ord_0", "ord_2"]) == {GALA}
    assert await rows.events_invoicing("other", ["ord_2"]) == set()
    assert await rows.write(0, SECOND, SECOND, gala(ADA._replace(invoices={("ord_1", "2031-02-28")})))
    assert await rows.events_invoicing("acme", ["ord_2"]) == set()
    assert await rows.reset(0, SECOND)
    assert await rows.events_invoiced_since("acme", "2031-01") == set()


async def test_writing_many_rows_again_does_not_count_them_twice(rows):
    many = [OrderRow(f"reg_{number}", 10, number, Label.HELD, "", {"held": 1}) for number in range(120)]
    for _ in range(2):
        assert await rows.write(0, FIRST, FIRST, gala(*many))
    assert (await rows.totals(GALA))["held"] == 120


async def test_the_parts_of_a_payment_are_listed_once_under_the_first_arrival(rows):
    refund = replace(payment("reg_a", "pay_1", -2, 6), kind=EntryKind.REFUND)
    own = payment("reg_a", "pay_2", 4, 6)
    await rows.write(
        0, FIRST, SECOND, gala(BO._replace(movements=[payment("reg_a", "pay_1", 3, 5), own, refund]))
    )
    assert await rows.movements(GALA, 9) == ([own, refund, payment("reg_c", "pay_1", 2**40 + 3, 5)], 3)
    assert await rows.movements(GALA, 1) == ([own], 3)


async def test_rows_are_outdated_until_they_are_replaced(rows):
    await rows.write(0, FIRST, SECOND, gala(BO, outdated=Label.DUE))
    assert await rows.outdated_events() == {GALA: "acme"}
    assert await rows.select(GALA, Label.OUTDATED, 0, 9) == {"reg_b": 5}
    await rows.write(0, SECOND, SECOND, gala(ADA_AGAIN))
    assert await rows.outdated_events() == {}


async def test_rows_of_an_older_format_are_found_until_they_are_replaced(rows):
    assert await rows.events_to_refill(None, 9) == []
    await rows.write(0, FIRST, SECOND, gala(BO._replace(format=1), ADA._replace(format=1)))
    assert await rows.events_to_refill(None, 9) == await rows.events_to_refill("acme", 9) == [GALA]
    assert await rows.events_to_refill("other", 9) == await rows.rows_to_refill(TALK, 9) == []
    assert (sorted(await rows.rows_to_refill(GALA, 9)), len(await rows.rows_to_refill(GALA, 1))) == (
        [3, 4],
        1,
    )
    await rows.write(0, SECOND, SECOND, gala(BO, ADA))
    assert await rows.events_to_refill(None, 9) == []


async def test_an_event_without_an_outline_is_to_be_refilled(rows):
    await rows.write(0, FIRST, SECOND, gala(outline=None))
    assert await rows.events_to_refill(None, 9) == await rows.events_to_refill("acme", 9) == [GALA]
    assert await rows.events_to_refill("other", 9) == []
    assert await rows.outlines([GALA, TALK, "evt_unknown"]) == {TALK: OUTLINE}


async def test_sales_are_found_by_their_day_until_their_row_is_replaced_or_reset(rows):
    sales = sold(ADA, "2031-03-01"), sold(ADA_AGAIN, "2031-03-31"), sold(BO, "2031-03-31", "poster")
    await rows.write(0, FIRST, SECOND, gala(*sales))
    for first, last, expected in (
        ("2031-03-01", "2031-03-31", {"": 2, "poster": 1}),
        ("2031-03-02", "2031-03-31", {"": 1, "poster": 1}),
        ("2031-03-01", "2031-03-30", {"": 1}),
    ):
        assert orders_by_referral(await rows.sales_by_sale_date("acme", first, last)) == expected
    assert await rows.sales_by_sale_date("other", "2031-03-01", "2031-03-31") == []
    await rows.write(0, SECOND, SECOND, gala(BO, ADA_AGAIN))
    assert orders_by_referral(await rows.sales_by_sale_date("acme", "2031-03-01", "2031-03-31")) == {"": 1}
    await rows.reset(0, SECOND)
    assert await rows.sales_by_sale_date("acme", "2031-03-01", "2031-03-31") == []


@pytest.mark.parametrize(
    ("event_day", "expected"), [("2031-05-01", [0, 1, 0]), (PASSES, [1, 0, 0]), (POSTPONED, [0, 0, 1])]
)
async def test_by_event_date_a_sale_is_found_on_its_events_day_or_as_a_pass_or_as_postponed(
    rows, event_day, expected
):
    await rows.write(0, FIRST, FIRST, gala(sold(ADA, "2031-03-01")))
    await rows.write(0, FIRST, SECOND, gala(outline=OUTLINE._replace(day=event_day)))
    for organizer, counts in (("acme", expected), ("other", [0, 0, 0])):
        found = [await rows.sales_by_event_date(organizer, day, day) for day in ("2031-03-01", "2031-05-01")]
        found.append(await rows.postponed_sales(organizer))
        assert [orders_by_referral(sales).total() for sales in found] == counts


async def test_an_event_has_its_latest_terms_until_it_is_deleted(rows):
    assert list((await rows.event_terms("acme")).items()) == [(GALA, TERMS), (TALK, TERMS)]
    ended = TERMS._replace(is_current=False)
    await rows.write(
        0, FIRST, SECOND, [EventChanges(GALA, "acme", 11, ended), EventChanges(TALK, "acme", 12, None)]
    )
    assert await rows.event_terms("acme") == {GALA: ended}
    assert sorted(await rows.event_seqs([GALA, TALK, "evt_unknown"])) == [11, 12]


async def test_only_one_of_several_writers_at_a_cursor_stores_its_rows(rows):
    writes = (rows.write(0, FIRST, SECOND, gala(BO._replace(registration=f"reg_{n}"))) for n in range(3))
    assert sorted(await asyncio.gather(*writes)) == [False, False, True]
    assert not await rows.write(0, Cursor(), FIRST, gala())
    assert ((await rows.totals(GALA))["due"], await rows.cursors()) == (15, {0: SECOND, 1: FIRST})


async def test_a_reset_empties_only_its_partition(rows):
    assert not await rows.reset(0, SECOND)
    assert await rows.reset(0, FIRST)
    assert (
        await rows.totals(GALA)
        == await rows.select(GALA, Label.DUE, 0, 9)
        == await rows.event_terms("acme")
        == {}
    )
    assert await rows.movements(GALA, 9) == ([], 0)
    assert (await rows.cursors(), await rows.totals(FAIR)) == ({1: FIRST}, {"due": 7})


async def test_a_row_has_a_text_from_its_addition_until_the_row_is_replaced(rows):
    text = StoredText(SearchText("reg_a", BO.arrival, "#1#", "\nreg_a", "/ä/9\n"), [("key_1", b"\0\xff")])
    assert not await rows.add_texts(0, SECOND, [text])
    assert sorted(await rows.without_text(0, 9)) == [3, 4, 5]
    assert await rows.add_texts(0, FIRST, [text])
    assert (sorted(await rows.without_text(0, 9)), len(await rows.without_text(0, 1))) == ([3, 5], 1)
    assert await rows.texts([GALA], 3, 1) == [TextRow(GALA, "reg_a", 4, BO.labels, text)]
    await rows.write(0, FIRST, SECOND, gala(BO._replace(seq=10, labels=Label(0))))
    assert await rows.texts([GALA], 5, 9) == [TextRow(GALA, "reg_a", 10, 0, None)]
    await rows.reset(0, SECOND)
    assert (await rows.without_text(0, 9), await rows.without_text(1, 9)) == ([], [4])


async def test_a_row_can_be_written_with_its_text(rows):
    text = StoredText(SearchText("reg_a", BO.arrival, "#1#", "\nreg_a", ""), [("key_1", b"\0\xff")])
    (change,) = gala(BO._replace(seq=10), ADA._replace(seq=11))
    change.texts = {"reg_a": text}
    assert await rows.write(0, FIRST, SECOND, [change])
    assert [row.text for row in await rows.texts([GALA], 9, 9)] == [text, None]
    assert sorted(await rows.without_text(0, 9)) == [5, 11]


async def test_texts_are_ordered_by_event_and_fact(rows):
    texts = await rows.texts([FAIR, TALK, GALA], 3, 9)
    assert [row.registration for row in texts] == ["reg_a", "reg_b", "reg_x"]


async def test_an_events_version_has_its_last_row_and_its_last_erasure(rows):
    assert await rows.versions([GALA, TALK, "evt_unknown"]) == {GALA: (5, 0), TALK: (0, 0)}
    await rows.write(0, FIRST, SECOND, [EventChanges(GALA, "acme", 1, TERMS, erasure_seq=10)])
    await rows.write(0, SECOND, SECOND, gala(BO._replace(seq=11)))
    assert await rows.versions([GALA]) == {GALA: (11, 10)}


async def test_closed_order_rows_raise_unavailable(rows):
    await rows.close()
    await rows.close()
    with pytest.raises(Unavailable):
        await rows.cursors()
