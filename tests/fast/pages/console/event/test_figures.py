"""Tests that pages, books and the API show each figure by its one definition."""

import asyncio
import html
import io
import re

from python_calamine import CalamineWorkbook

from tests.support.clock import wall_clock
from tests.support.console.browsing import running_console
from tests.support.console.money import figures
from tests.support.invoices.business import export_accounting, post_payment
from tests.support.money_stories.snapshot import Books
from tests.support.platform import order_body
from tests.support.site.order_page import main_text
from veltrix.domain import limits

STANDARD = {"key": "std", "title": "Standard", "price": {"amount_minor": 4000}, "pools": ["room"]}
TABLE = {"key": "table", "title": "Table", "price": {"amount_minor": 10_000}, "admits": 4, "pools": ["room"]}
GIFT = {"key": "gift", "title": "Gift", "price": {"amount_minor": 2500}, "admits": 0, "pools": []}
GALA = {
    "pools": [{"key": "room", "capacity": 40}],
    "categories": [STANDARD, TABLE, GIFT],
    "payment": {"at_door": True, "transfer": {"account_holder": "Acme", "iban": "DE02120300000000202051"}},
}


async def order(platform, event, name, *ticket_types, method="transfer", paid_minor=0):
    body = order_body(name) | {"seats": [{"category": key} for key in ticket_types], "payment": method}
    response = await platform.register(event, body)
    assert response.is_success, response.text
    registration = response.json()["registration"]["id"]
    if paid_minor:
        await post_payment(platform, registration, paid_minor)
    return registration


async def read(platform, path):
    return (await platform.organizer.get(path)).json()


async def owed_in_books(platform, month):
    books = Books({}, await export_accounting(platform, month, files=False))
    return sum(row[-1] for row in books.sheet("Owed at month end"))


async def test_sales_leave_out_reservations_and_money_to_refund():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**GALA)
        await order(platform, event, "Ada", "std", paid_minor=4000)
        returned = await order(platform, event, "Bob", "std", paid_minor=4000)
        await platform.organizer.post(f"/v1/registrations/{returned}/cancel")
        await order(platform, event, "Cleo", "std", method="at_door")
        await order(platform, event, "Dan", "std", paid_minor=1000)
        owner = await sign_in()
        overview = await owner.open(f"/console/events/{event}")
        assert (
            figures(overview).items()
            >= {"Tickets": "2", "Sales": "€80", "Due": "€40", "Reserved": "€40"}.items()
        )
        assert "3 of 40 places taken" in main_text(overview)
        equation = "Sales €80 − Due €40 + To refund €40 + Paid for reservations €10 = Received €90"
        for tab in ("reports", "payments"):
            assert equation in main_text(await owner.open(f"/console/events/{event}/{tab}"))
        assert "3 of 40 €80" in main_text(await owner.open("/console"))
        assert "sold · 1 reserved" in main_text(await owner.open(f"/console/events/{event}/tickets"))


async def test_a_table_is_one_ticket_and_four_people():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**GALA)
        for name in ("Ada", "Bob", "Cleo", "Dan"):
            last = await order(platform, event, name, "table", method="at_door")
        await platform.organizer.post(f"/v1/registrations/{last}/cancel")
        owner, path = await sign_in(), f"/console/events/{event}"
        assert "Table €100 3 " in main_text(await owner.open(path))
        assert "Table 3 " in main_text(await owner.open(f"{path}/people"))
        report = main_text(await owner.open(f"{path}/reports"))
        assert "Sold People Cancelled Sales" in report and "Table 3 12 1 €300.00" in report
        _, table, _ = (await read(platform, f"/v1/events/{event}/report"))["tickets"]
        assert (table["places"], table["returned"]) == (12, 4), "the older fields count people"


async def test_due_and_reserved_each_link_to_their_own_orders():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**GALA)
        for name, method in (("Ada", "at_door"), ("Bob", "at_door"), ("Cleo", "transfer")):
            await order(platform, event, name, "std", method=method)
        owner = await sign_in()
        page = await owner.open(f"/console/events/{event}/payments")
        assert "Due €80 2 orders Reserved €40 1 order" in main_text(page)
        links = re.findall(r'href="([^"]*payment=due[^"]*)"', page)
        lists = [await owner.open(html.unescape(link)) for link in links]
        assert [("Bob" in listed, "Cleo" in listed) for listed in lists] == [(True, False), (False, True)]


async def test_an_events_spreadsheet_has_the_figures_of_its_page():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**GALA | {"categories": [TABLE | {"tax_percent": 25}]})
        await order(platform, event, "Ada", "table", method="at_door")
        await order(platform, event, "Bob", "table")
        download = await (await sign_in()).client.get(f"/console/events/{event}/reports/workbook")
        book = CalamineWorkbook.from_filelike(io.BytesIO(download.content))
        assert book.get_sheet_by_name("Tickets").to_python() == [
            ["Ticket", "Sold", "People", "Reserved", "Waitlist", "Cancelled", "Sales", "Included VAT", "Due"],
            ["Table", 1, 4, 1, 0, 0, 100, 20, 100],
        ]
        assert book.get_sheet_by_name("Days").to_python()[1][1:] == [1, 4, 1, 0, 0, 100, 100]
        refused = await platform.organizer.get(f"/v1/events/{event}/report-workbook?columns=all")
        assert refused.json()["errors"][0]["field"] == "query:columns"


async def test_a_cancelled_slot_has_no_places():
    row = {"key": "tour", "minutes": 10, "count": 8, "capacity": 1, "categories": ["std"]}
    settings = {
        "starts_at": "2031-06-08T14:00",
        "ends_at": "2031-06-08T18:00",
        "pools": [{"key": "room", "capacity": 8}],
        "categories": [{"key": "std", "pools": ["room"]}],
        "programme": [{"time": "14:00", "title": "Tour", "slots": row}],
    }
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**settings)
        await platform.register(event, order_body("Ada") | {"seats": [{"category": "std", "slot": "tour/1"}]})
        slots = {"slots": ["tour/2", "tour/3", "tour/4"]}
        assert (await platform.organizer.post(f"/v1/events/{event}/slots/cancel", json=slots)).is_success
        places = (await read(platform, f"/v1/events/{event}/seats"))["places"]
        assert places == {"capacity": 5, "taken": 1, "left": 4, "private_slots": None}
        owner = await sign_in()
        assert "Tickets 1 of 5" in main_text(await owner.open(f"/console/events/{event}"))
        assert "1 of 5" in main_text(await owner.open("/console"))


async def test_a_cancelled_event_owes_its_prices_until_they_are_kept():
    """A donation stays a sale. Neither the month before the cancellation nor a closed month changes."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**GALA)
        registration = await order(platform, event, "Ada", "std", "std", "gift", paid_minor=10_500)
        assert (await read(platform, f"/v1/events/{event}/report"))["days"][0]["figures"]["tickets"] == 2
        wall_clock.advance(31 * limits.DAY_MS)
        await platform.organizer.post(f"/v1/events/{event}/cancel")
        wall_clock.advance(31 * limits.DAY_MS)
        assert [await owed_in_books(platform, month) for month in ("2027-01", "2027-02")] == [0, 80]
        owner = await sign_in()
        assert figures(await owner.open(f"/console/events/{event}"))["Sales"] == "€25"
        assert figures(await owner.open("/console/finances"))["To refund"] == "€80"
        sold = (await read(platform, f"/v1/events/{event}/report"))["days"][0]["figures"]
        assert (sold["tickets"], sold["sales_minor"]) == (0, 2500)
        assert "money_kept" in [task["kind"] for task in (await read(platform, "/v1/tasks"))["tasks"]]

        await platform.organizer.post(f"/v1/registrations/{registration}/money-returns", json={"keep": True})
        assert figures(await owner.open(f"/console/events/{event}"))["Sales"] == "€105"
        assert figures(await owner.open("/console/finances"))["To refund"] == "€0"
        assert "money_kept" not in [task["kind"] for task in (await read(platform, "/v1/tasks"))["tasks"]]
        assert [await owed_in_books(platform, month) for month in ("2027-02", "2027-03")] == [80, 0]


async def test_one_action_keeps_a_cancelled_events_prices_and_undecided_money():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**GALA)
        registration = await order(platform, event, "Ada", "std", "std", paid_minor=8000)
        await order(platform, event, "Bob", "std", "gift", paid_minor=6500)
        await order(platform, event, "Cleo", "std", method="at_door")
        cancel_ticket = f"/v1/registrations/{registration}/cancel"
        assert (await platform.organizer.post(cancel_ticket, json={"seat": 1})).is_success
        owner, actions = await sign_in(), f"/console/events/{event}/actions"
        assert "Keep the money" not in await owner.open(actions)
        await platform.organizer.post(f"/v1/events/{event}/cancel")
        assert "Keep the money" in await owner.open(actions)
        preview = main_text(await owner.send({"action": "keep_money"}))
        assert "In total, you keep €120." in preview and "Cleo" not in preview
        await owner.send({"action": "begin"})
        await asyncio.sleep(60)
        shown = (await read(platform, f"/v1/events/{event}/summary"))["figures"]
        assert (shown["sales_minor"], shown["to_refund_minor"]) == (14_500, 0)
        kinds = {task["kind"] for task in (await read(platform, "/v1/tasks"))["tasks"]}
        assert kinds.isdisjoint({"money_kept", "refunds"})


async def test_keeping_says_what_the_refund_terms_promise():
    async with running_console() as (platform, _, _):
        event = await platform.open_event(**GALA, returning=True, refund_steps=[{"hours": 1, "percent": 75}])
        await order(platform, event, "Ada", "std", paid_minor=4000)
        await platform.organizer.post(f"/v1/events/{event}/cancel")
        response = await platform.organizer.post(f"/v1/events/{event}/actions", json={"action": "keep_money"})
        assert (response.json()["kept_minor"], response.json()["give_back_minor"]) == (1000, 3000)
