"""The report across events. Tests begin on 13 January 2027, and a standard ticket costs €25."""

import asyncio
import io

import pytest
from python_calamine import CalamineWorkbook

from tests.support.clock import wall_clock
from tests.support.order_rows import rows_of_an_earlier_release
from tests.support.payments.shop import start_online_payment
from tests.support.platform import running_platform
from tests.support.registrations.sales import SHOP, sell, two_years_of_sales
from tests.support.rescheduling import EventClient, settle
from tests.support.series.date_changes import submit_date_change
from tests.support.series.passes import book, buy_pass, create_pass_sale
from tests.support.series.priced_series import accepted, paid_order, priced_series
from tests.support.series.series import fetch_dates
from veltrix.domain import limits
from veltrix.foundation.web.authentication import new_api_key
from veltrix.ports.access import Scope

BY_EVENT_IN_2031 = {"date": "event", "from": "2031-01-01"}


async def report(client, **query):
    return accepted(await client.get("/v1/sales-report", params=query))


async def only_currency(client, **query):
    (sales,) = (await report(client, **query))["currencies"]
    return sales


def column(rows, name="sales_minor", of="figures", by="key"):
    """Return a figure by row, without the rows in which it is zero."""
    return {row[by]: row[of][name] for row in rows if row[of][name]}


async def test_a_year_is_added_up_in_four_ways_beside_the_year_before():
    async with running_platform() as platform:
        party, gala = await two_years_of_sales(platform)
        body = await report(platform.organizer)
        assert (body["from"], body["to"], body["complete"]) == ("2028-01-01", "2028-12-31", True)
        (sales,) = body["currencies"]
        expected = {"tickets": 4, "people": 4, "checked_in": 1, "sales_minor": 17400}
        expected |= {"due_minor": 9900, "to_refund_minor": 2500, "received_minor": 10000}
        assert {name: sales["total"][name] for name in expected} == expected
        assert (sales["year_earlier"]["tickets"], sales["year_earlier"]["sales_minor"]) == (1, 2500)
        assert len(sales["months"]) == 12
        assert column(sales["months"]) == {"2028-01": 5000, "2028-03": 12400}
        assert column(sales["months"], of="year_earlier") == {"2028-01": 2500}
        assert list(column(sales["events"]).items()) == [(gala, 12400), (party, 5000)]
        assert column(sales["categories"]) == {"VIP": 9900, "Standard": 7500}
        assert column(sales["referrals"], by="label") == {"No source": 9900, "newsletter": 7500}
        assert column(sales["referrals"], of="year_earlier") == {"poster": 2500}
        for table in ("months", "events", "categories", "referrals"):
            assert sum(column(sales[table], "received_minor").values()) == 10000


async def test_a_period_has_the_local_days_of_the_sale_or_of_the_event():
    async with running_platform() as platform:
        event = await platform.open_event(**SHOP)
        wall_clock.move_to("2027-02-01T00:30", "Europe/Berlin")
        await sell(platform, event, "Ada")

        async def tickets(first, last, **query):
            sales = await only_currency(platform.organizer, **{"from": first, "to": last}, **query)
            return sales["total"]["tickets"]

        assert (await tickets("2027-01-01", "2027-01-31"), await tickets("2027-02-01", "2027-02-01")) == (
            0,
            1,
        )
        assert await tickets("2027-02-01", "2031-04-30", date="event") == 0
        assert await tickets("2031-05-01", "2031-05-01", date="event") == 1
        await EventClient(platform, event).call("PATCH", time_zone="America/New_York")
        assert await tickets("2027-01-31", "2027-01-31") == 1


async def test_currencies_are_kept_apart_and_free_events_join_the_first():
    async with running_platform() as platform:
        francs = [{"key": "std", "price": {"amount_minor": 4000, "currency": "CHF"}}]
        swiss = await platform.open_event(**SHOP, categories=francs)
        free = await platform.open_event(categories=[{"key": "std"}])
        await sell(platform, swiss, "Ada", 2)
        await sell(platform, free, "Bo")
        assert (await only_currency(platform.organizer))["currency"] == "CHF"
        await sell(platform, await platform.open_event(**SHOP), "Cy")
        assert [
            (sales["currency"], sales["total"]["tickets"], sales["total"]["sales_minor"])
            for sales in (await report(platform.organizer))["currencies"]
        ] == [("CHF", 3, 8000), ("EUR", 1, 2500)]


async def test_an_order_in_test_mode_never_counts():
    async with running_platform() as platform:
        accepted(await platform.organizer.put("/v1/payment-account", json={"provider": "practice"}))
        event = await platform.open_event(payment={"online": {}})
        link = accepted(await platform.register(event))["link"]
        path = f"/practice-payments/{(await start_online_payment(platform, link))['id']}"
        await platform.public.post(path, data={"do": "pay"})
        assert "You’re going" in (await platform.public.get(f"/r/{link}/paid", follow_redirects=True)).text
        assert not any((await only_currency(platform.organizer))["total"].values())


async def test_a_pass_counts_once_on_its_date_of_sale_and_its_visits_are_people():
    async with running_platform() as platform:
        series, sale = await create_pass_sale(platform)
        link = await buy_pass(platform, sale)
        for date in (await fetch_dates(platform, series))[:2]:
            accepted(await book(platform, link, date["event"]))

        async def totals(**query):
            total = (await only_currency(platform.organizer, **query))["total"]
            return total["tickets"], total["people"], total["sales_minor"]

        assert await totals() == await totals(series=series) == (1, 2, 3000)
        assert (await totals(date="event"), await totals(**BY_EVENT_IN_2031)) == ((1, 0, 3000), (0, 2, 0))


async def test_a_series_has_its_own_title_even_if_it_sold_only_passes():
    async with running_platform() as platform:
        series, sale = await create_pass_sale(platform, title="Pottery")
        await buy_pass(platform, sale)
        (row,) = (await only_currency(platform.organizer))["events"]
        assert (row["key"], row["label"]) == (series, "Pottery")


async def test_a_postponed_event_has_its_own_row_until_it_gets_a_date():
    async with running_platform() as platform:
        event = EventClient(platform, await platform.open_event(**SHOP))
        await sell(platform, event.id, "Ada")
        await event.call("POST", "/postpone", notify=False)
        sales = await only_currency(platform.organizer, **BY_EVENT_IN_2031)
        assert (sales["total"]["sales_minor"], sales["postponed"]["sales_minor"]) == (0, 2500)
        by_sale = await only_currency(platform.organizer)
        assert (by_sale["total"]["sales_minor"], by_sale["postponed"]) == (2500, None)
        await event.call("PATCH", starts_at="2031-09-01T10:00", ends_at="2031-09-01T18:00")
        sales = await only_currency(platform.organizer, **BY_EVENT_IN_2031)
        assert (column(sales["months"]), sales["postponed"]) == ({"2031-09": 2500}, None)


async def test_a_cancelled_event_leaves_the_sales_and_is_to_refund():
    async with running_platform() as platform:
        event = await platform.open_event(**SHOP)
        await sell(platform, event, "Ada")
        await report(platform.organizer)
        await EventClient(platform, event).call("POST", "/cancel")
        total = (await only_currency(platform.organizer))["total"]
        assert (total["tickets"], total["sales_minor"], total["to_refund_minor"]) == (0, 0, 2500)


async def test_a_series_is_one_row_whose_dates_have_rows_once_it_is_chosen_or_dissolved():
    async with running_platform() as platform:
        series, dates = await priced_series(platform)
        link = await paid_order(platform, dates[0], "Ada", referral="poster")
        await paid_order(platform, dates[1], "Bo", 2)
        await sell(platform, await platform.open_event(**SHOP), "Cy")
        wall_clock.move_to("2027-02-10T12:00", "UTC")
        await submit_date_change(platform, link, dates[2])
        await settle()
        assert column((await only_currency(platform.organizer))["events"])[series] == 12000
        sales = await only_currency(platform.organizer, series=series)
        assert column(sales["events"], by="day") == {"2031-03-25": 8000, "2031-04-01": 4000}
        assert (column(sales["months"]), column(sales["referrals"])["poster"]) == ({"2027-01": 12000}, 4000)
        assert column((await only_currency(platform.organizer, event=dates[1]))["events"]) == {dates[1]: 8000}
        (await platform.organizer.delete(f"/v1/series/{series}")).raise_for_status()
        assert column((await only_currency(platform.organizer))["events"])[dates[1]] == 8000


async def test_a_reader_sees_only_the_events_that_it_may_open():
    async with running_platform() as platform:
        series, dates = await priced_series(platform)
        for event in dates[:2]:
            await paid_order(platform, event, referral=f"from-{dates.index(event)}")
        key, secret = new_api_key("acme", [Scope.READ], platform.entropy, platform.clock)
        platform.add_member_key(key, dates[:1])
        limited = platform.client(secret)
        stranger = platform.client(await platform.new_key("read", organizer="other"))
        sales = await only_currency(limited)
        assert (column(sales["events"]), column(sales["referrals"])) == ({dates[0]: 4000}, {"from-0": 4000})
        assert not any((await only_currency(stranger))["total"].values())
        for client in (limited, stranger):
            for query in ({"event": dates[1]}, {"series": series}):
                assert (await client.get("/v1/sales-report", params=query)).status_code == 404


async def test_the_smallest_sources_share_one_row(monkeypatch):
    monkeypatch.setattr(limits, "REPORT_REFERRALS_MAX", 2)
    async with running_platform() as platform:
        event = await platform.open_event(**SHOP)
        for referral, tickets in (("a", 1), ("b", 4), ("c", 2), ("d", 3)):
            await sell(platform, event, referral, tickets, referral=referral)
        rows = (await only_currency(platform.organizer))["referrals"]
        assert list(column(rows, "tickets").items()) == [("b", 4), ("d", 3), ("*", 3)]


async def test_sales_of_an_earlier_release_appear_by_themselves_and_are_missed_openly_until_then():
    async with running_platform() as platform:
        with rows_of_an_earlier_release():
            await sell(platform, await platform.open_event(**SHOP), "Ada")
            assert not (await report(platform.organizer))["complete"]
            sheets = await workbook(platform)
            assert sheets["Month"][1][0].startswith("This report is incomplete")
        await asyncio.sleep(60)
        body = await report(platform.organizer)
        assert (body["complete"], body["currencies"][0]["total"]["sales_minor"]) == (True, 2500)


async def workbook(platform, **query):
    response = (await platform.organizer.get("/v1/sales-report-workbook", params=query)).raise_for_status()
    book = CalamineWorkbook.from_filelike(io.BytesIO(response.content))
    return {name: book.get_sheet_by_name(name).to_python() for name in book.sheet_names}


async def test_the_workbook_has_a_sheet_for_each_table():
    async with running_platform() as platform:
        await two_years_of_sales(platform)
        sheets = await workbook(platform)
        assert list(sheets) == ["Month", "Event", "Ticket type", "Source", "Month and ticket type"]
        january = dict(zip(*sheets["Month"][:2], strict=True))
        expected = {"Month": "January 2028", "Currency": "EUR", "Sales": 50, "Sales a year earlier": 25}
        assert {name: january[name] for name in expected} == expected
        assert sheets["Ticket type"][1][:7] == ["VIP", "EUR", 1, 1, 0, 99, 99]
        for headings, *_, last_row in sheets.values():
            assert (last_row[headings.index("Currency") - 1] or last_row[0]) == "Total"
            assert last_row[headings.index("Sales")] == 174


async def test_each_month_is_split_by_ticket_type():
    async with running_platform() as platform:
        await two_years_of_sales(platform)
        headings, *rows, _ = (await workbook(platform))["Month and ticket type"]
        names = ("Month", "Ticket type", "Sales", "Sales a year earlier")
        assert [tuple(row[headings.index(name)] for name in names) for row in rows] == [
            ("January 2028", "Standard", 50, 25),
            ("March 2028", "VIP", 99, 0),
            ("March 2028", "Standard", 25, 0),
            ("March 2028", "No ticket type", 0, 0),  # money to refund
        ]
        march = (await only_currency(platform.organizer))["months"][2]
        assert column(march["categories"]) == {"VIP": 9900, "Standard": 2500}


@pytest.mark.parametrize(
    ("query", "field"),
    [
        ({"from": "soon"}, "from"),
        ({"from": "0001-01-01"}, "from"),
        ({"from": "2027-02-01", "to": "2027-01-31"}, "to"),
        ({"from": "1990-01-01", "to": "2027-01-01"}, "to"),
        ({"date": "payment"}, "date"),
    ],
)
async def test_a_wrong_parameter_is_named(query, field):
    async with running_platform() as platform:
        response = await platform.organizer.get("/v1/sales-report", params=query)
        assert (response.status_code, response.json()["errors"][0]["field"]) == (400, f"query:{field}")
