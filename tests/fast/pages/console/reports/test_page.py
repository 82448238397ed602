"""The organization's Reports page, as a treasurer uses it."""

import html
import io
import re

from python_calamine import CalamineWorkbook

from tests.support.clock import wall_clock
from tests.support.console.browsing import running_console
from tests.support.invoices.business import post_payment
from tests.support.order_rows import rows_of_an_earlier_release
from tests.support.registrations.sales import SHOP, sell, two_years_of_sales
from tests.support.rescheduling import EventClient
from tests.support.series.priced_series import paid_order, priced_series
from tests.support.site.order_page import main_text
from veltrix.ports.members import Role


def href(page, label):
    found = re.search(rf'<a [^>]*href="([^"]*)"[^>]*>(?:(?!</a>).)*?{label}', page, re.DOTALL)
    return html.unescape(found[1])


def table(page):
    """Return the texts of the cells that are not empty, row by row."""
    rows = re.findall(r"<tr[^>]*>(.*?)</tr>", page.partition("<tbody>")[2], re.DOTALL)
    cells = [re.findall(r"<td[^>]*>(.*?)</td>", row, re.DOTALL) for row in rows]
    texts = [[re.sub(r"<[^>]*>", "", cell).strip() for cell in row] for row in cells]
    return [list(filter(None, row)) for row in texts]


async def test_last_years_takings_are_found_by_month_and_ticket_type_through_links():
    async with running_console() as (platform, _, sign_in):
        await two_years_of_sales(platform)
        wall_clock.move_to("2029-01-10T12:00", "UTC")
        treasurer = await sign_in(Role.VIEWER)
        page = await treasurer.open(href(await treasurer.open("/console"), "Reports"))
        page = await treasurer.open(href(page, "Last year"))
        assert table(page) == [
            ["January 2028", "2", "2", "1", "€50.00", "€25.00"],
            ["March 2028", "2", "2", "€25.00", "€124.00", "€0.00"],
            ["Total", "4", "4", "1", "€25.00", "€174.00", "€25.00"],
        ]
        assert "<title>January 2028: €50 · €25 in 2027</title>" in page
        assert (await treasurer.client.get(href(page, "Spreadsheet"))).content.startswith(b"PK")
        by_type = table(await treasurer.open(href(page, "Ticket type")))
        assert [(row[0], row[-2]) for row in by_type[:2]] == [("VIP", "€99.00"), ("Standard", "€75.00")]
        march = table(await treasurer.open(href(page, "March 2028")))
        assert [(row[0], row[-1]) for row in march[:2]] == [("VIP", "€99.00"), ("Standard", "€25.00")]


async def test_a_member_with_one_event_sees_nothing_of_the_others():
    async with running_console() as (platform, _, sign_in):
        party, gala = await two_years_of_sales(platform)
        member = await sign_in(Role.VIEWER, events=(party,))
        page = await member.open("/console/reports?by=events")
        assert (table(page)[-1][-1], "Gala" in page) == ("€50.00", False)
        assert (await member.client.get(f"/console/reports?scope={gala}")).status_code == 404


async def test_free_events_show_tickets_and_no_money():
    async with running_console() as (platform, _, sign_in):
        owner = await sign_in()
        assert "Nothing was sold in this period" in await owner.open("/console/reports")
        await sell(platform, await platform.open_event(categories=[{"key": "std"}]), "Ada", 2)
        page = await owner.open("/console/reports")
        assert (table(page)[0], "Tickets by month" in page, "€" in page) == (
            ["January 2027", "2", "2"],
            True,
            False,
        )


async def test_the_page_says_when_it_is_incomplete():
    async with running_console() as (platform, _, sign_in):
        owner = await sign_in()
        with rows_of_an_earlier_release():
            await sell(platform, await platform.open_event(**SHOP), "Ada")
            page = await owner.open("/console/reports")
        assert ("This report is incomplete" in page, "Nothing was sold" in page) == (True, False)


async def test_a_period_that_ends_before_it_begins_is_marked_and_kept():
    async with running_console() as (_, _, sign_in):
        response = await (await sign_in()).client.get("/console/reports?from=2027-03-01&to=2027-02-01")
        assert response.status_code == 400
        assert 'id="to-error"' in response.text
        assert 'value="2027-03-01"' in response.text


async def test_a_series_exports_a_row_for_each_ticket_or_each_order():
    async with running_console() as (platform, _, sign_in):
        series, dates = await priced_series(platform)
        await paid_order(platform, dates[0], "Ada", 3)
        owner = await sign_in()
        page = await owner.open(f"/console/series/{series}/attendees")
        for label, rows in (("Export tickets", 3), ("Export orders", 1)):
            content = (await owner.client.get(href(page, label))).content
            sheet = CalamineWorkbook.from_filelike(io.BytesIO(content)).get_sheet_by_index(0)
            assert len(sheet.to_python()) == 1 + rows


async def test_money_received_for_a_years_sales_is_told_from_money_received_in_that_year():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**SHOP)
        await sell(platform, event, "Ada")
        late = await sell(platform, event, "Bo", 2, paid=False)
        wall_clock.move_to("2028-02-10T12:00", "UTC")
        await post_payment(platform, late["id"], 5000)
        treasurer = await sign_in(Role.VIEWER)
        page = await treasurer.open("/console/reports?from=2027-01-01")
        assert "= Received so far €75" in main_text(page)
        year = await treasurer.open(href(page, "Received by date of payment"))
        assert table(year) == [["January 2027", "€25.00"], ["Total", "€25.00"]]
        month = await treasurer.open(href(year, "January 2027"))
        assert "Received in January 2027 €25.00" in main_text(month)


async def test_an_events_report_leads_to_its_sources_with_their_reservations():
    transfer = {"account_holder": "Acme", "iban": "DE02120300000000202051"}
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(payment={"transfer": transfer})
        await sell(platform, event, "Ada", paid=False, referral="poster")
        owner = await sign_in()
        report = await owner.open(f"/console/events/{event}/reports")
        page = await owner.open(href(report, "Sales by source"))
        assert "Reserved Sales" in main_text(page)
        assert table(page) == [["poster", "€25.00", "€0.00"], ["Total", "€25.00", "€0.00"]]


async def test_a_cancelled_event_is_listed_with_what_it_has_to_refund():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**SHOP, title="Gala")
        await sell(platform, event, "Ada")
        await EventClient(platform, event).call("POST", "/cancel")
        page = await (await sign_in()).open("/console/reports?by=events")
        (title, *amounts), _ = table(page)
        assert (title.startswith("Gala"), amounts) == (True, ["€25.00", "€0.00"])
        assert "To refund Sales" in main_text(page)
