"""Tests of the box office pages, where a cashier sells and refunds tickets on site, without JavaScript.

The form field "n.KEY" is the quantity of a ticket type; the default type "std" costs €25. The action
"at_door" sells for cash, and "terminal" by card. A series is a repeating event with several dates.
"""

import re

import pytest

from tests.support.clock import wall_clock
from tests.support.console.browsing import Browser, running_console
from tests.support.console.door import sign_in_phone
from tests.support.console.door_payments import TWENTY_SEATS, payment_of
from tests.support.console.forms import form_of
from tests.support.seats import THEATRE, party
from tests.support.series.series import create_weekly_series, fetch_dates, wait_for_series


async def open_box_office(platform, **settings):
    await platform.wait_for_rules_adoption()
    event = await platform.open_event(payment={"at_door": True}, **settings)
    cashier = Browser((await sign_in_phone(platform, None, event))[0])
    await cashier.open(f"/door/{event}/box-office")
    return event, cashier


async def test_a_form_that_is_sent_twice_sells_once_and_can_be_undone():
    async with running_console() as (platform, _, sign_in):
        event, cashier = await open_box_office(platform, **TWENTY_SEATS)
        form = cashier.hidden_fields() | {"n.std": "3", "action": "at_door", "check_in": "1"}
        for _ in range(2):
            page = await cashier.send(form, f"/door/{event}/box-office")
            assert "€75 in cash · Checked in" in page and "Change from €80" in page
        assert "€75 in cash" in await (await sign_in()).open(f"/console/events/{event}/door?show=takings")
        assert "The tickets are cancelled" in await cashier.send({"action": "undo"})
        assert await payment_of(platform, cashier.page.url.path.rpartition("/")[2]) == ("cancelled", 0, 0)


async def test_invalid_form_or_wrong_csrf_token_sells_nothing():
    async with running_console() as (platform, _, _):
        event, cashier = await open_box_office(platform, **TWENTY_SEATS)
        assert "at least one ticket" in await cashier.send({"n.std": "x", "action": "at_door"})
        assert "Enter the name" in await cashier.send({"n.std": "1", "action": "reserve"})
        for fields in {"n.std": "9999"}, {"n.std": "1", "csrf": "other"}:
            await cashier.send(fields | {"action": "at_door"})
            assert cashier.page.is_client_error
        assert (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"] == []


async def test_add_ons_are_distributed_over_tickets_and_charged():
    """An empty `addon_to` makes the meal an add-on to any ticket."""
    ticket = {"key": "std", "pools": ["main"], "price": {"amount_minor": 2000}}
    meal = {"key": "meal", "pools": ["meals"], "price": {"amount_minor": 500}, "addon_to": []}
    pools = [{"key": key, "capacity": 9} for key in ("main", "meals")]
    async with running_console() as (platform, _, _):
        _, cashier = await open_box_office(platform, pools=pools, categories=[ticket, meal])
        assert "€70 by card" in await cashier.send({"n.std": "3", "n.meal": "2", "action": "terminal"})


async def test_the_cashier_is_told_if_the_shown_seats_were_taken():
    """The sale still succeeds, with other seats."""
    async with running_console() as (platform, _, _):
        event, cashier = await open_box_office(platform, **THEATRE)
        basket = {"n.std": "2", "map": "1", "wish.0": "Stalls/C/1", "wish.1": "Stalls/C/2"}
        assert "Row C, seats 1" in await cashier.send(basket | {"action": "preview"})
        await cashier.send(basket | {"action": "back"})
        assert "Row C, seats 1" in await cashier.send({"n.std": "2", "action": "preview"})
        await platform.register(event, party("Ada", "C/1"))
        assert "were just taken" in await cashier.send(basket | {"action": "at_door"})


async def open_box_office_for_series(platform):
    times = {"starts_at": "2031-03-18T19:00", "ends_at": "2031-03-18T21:00"}
    first = await platform.open_event(payment={"at_door": True}, **times, **THEATRE)
    series = await create_weekly_series(platform, event=first)
    link = (await platform.organizer.post(f"/v1/events/{first}/doors", json={"all_dates": True})).json()[
        "url"
    ]
    cashier = Browser(platform.client())
    await cashier.open(link[link.index("/door/") :])
    await cashier.send({"name": "Tom"})
    await cashier.open(f"/door/{first}/box-office")
    return series, [date["event"] for date in await fetch_dates(platform, series)], cashier


@pytest.mark.usefixtures("nothing_is_cached")
async def test_one_cashier_sells_and_refunds_several_dates_of_a_series():
    """The cash summary includes a cancelled date. Events outside the series cannot be selected."""
    async with running_console() as (platform, _, _):
        await platform.wait_for_rules_adoption()
        series, events, cashier = await open_box_office_for_series(platform)
        path = f"/door/{events[0]}/box-office"
        for event in events[1], events[0], events[1]:
            await cashier.open(path)
            await cashier.send({"date": event}, f"{path}/date")
            sold = await cashier.send({"n.std": "1", "action": "at_door"})
        assert "€75 in cash" in await cashier.open(f"{path}/summary")
        (await platform.organizer.post(f"/v1/events/{events[1]}/cancel", json={})).raise_for_status()
        await wait_for_series(platform, series)
        await cashier.send({"date": events[1]}, f"{path}/date")
        await cashier.send({"ticket": re.findall("<code>(.+)</code>", sold)[0], "action": "refund"})
        assert "€50 in cash" in await cashier.open(f"{path}/summary")
        await cashier.send({"date": await platform.open_event(slug="other")}, f"{path}/date")
        assert cashier.page.status_code == 404


@pytest.mark.usefixtures("nothing_is_cached")
async def test_a_cash_buyer_without_contact_is_moved_to_another_date():
    """The payment moves with the order, and the cash summary counts it only once."""
    async with running_console() as (platform, _, sign_in):
        staff, (_, events, cashier) = await sign_in(), await open_box_office_for_series(platform)
        await cashier.send({"n.std": "2", "action": "at_door"})
        path = f"/console/events/{events[0]}/people/{cashier.page.url.path.rpartition('/')[2]}"
        assert events[2] in await staff.open(f"{path}?open=date")
        await staff.send({"action": "date", "date": events[2]}, path)
        (moved,) = (await platform.organizer.get(f"/v1/events/{events[2]}/registrations")).json()["items"]
        assert (moved["status"], moved["payment"]["due_minor"]) == ("confirmed", 0)
        await cashier.send({"action": "undo"})
        assert cashier.page.is_client_error, "the page from before the move must not hand the money back"
        await cashier.send({"date": events[2]}, f"/door/{events[0]}/box-office/date")
        assert "€50 in cash" in await cashier.open(f"/door/{events[2]}/box-office/summary")


async def test_anonymous_sales_are_not_flagged_as_duplicate_orders():
    async with running_console() as (platform, _, sign_in):
        event, cashier = await open_box_office(platform, **TWENTY_SEATS)
        for _ in range(2):
            await cashier.open(f"/door/{event}/box-office")
            await cashier.send({"n.std": "1", "action": "at_door"})
        path = f"/console/events/{event}/people/{cashier.page.url.path.rpartition('/')[2]}"
        assert "more than one order" not in await (await sign_in()).open(path)


async def test_looking_up_a_refund_is_not_logged_as_a_refund():
    """The order's history must not say that a cashier has handed out money."""
    async with running_console() as (platform, _, _):
        event, cashier = await open_box_office(platform, **TWENTY_SEATS)
        (code,) = re.findall("<code>(.+)</code>", await cashier.send({"n.std": "1", "action": "at_door"}))
        await cashier.open(f"/door/{event}/box-office/refund")
        for action, refunds in ("", 0), ("refund", 1):
            assert "€25" in await cashier.send({"ticket": code, "action": action})
            log = (await platform.organizer.get("/v1/audit-log")).json()["items"]
            assert [entry["operation"] for entry in log].count("refundAtDoor") == refunds


@pytest.mark.parametrize("method", ["GET", "POST"])
async def test_a_volunteer_without_the_link_is_told_to_ask_for_it(method):
    async with running_console() as (platform, _, _):
        page = await platform.public.request(method, f"/door/{await platform.open_event()}/box-office")
        assert page.status_code == 403
        assert "ask the organizer" in page.text


async def test_types_with_the_same_slots_share_a_time_and_get_the_next_one_after_it():
    types = [{"key": key, "price": {"amount_minor": 500}} for key in ("adult", "child")]
    slots = {"key": "entry", "minutes": 30, "count": 8, "capacity": 30, "categories": ["adult", "child"]}
    async with running_console() as (platform, _, _):
        wall_clock.move_to("2031-05-01T13:00", "UTC")
        event, cashier = await open_box_office(
            platform,
            starts_at="2031-05-01T14:00",
            ends_at="2031-05-01T18:00",
            time_zone="UTC",
            categories=types,
            seats_per_registration=10,
            programme=[{"time": "14:00", "title": "Entry", "slots": slots}],
        )
        assert re.findall(r'name="(slot[^"]*)"', cashier.page.text) == ["slot.adult"]
        wall_clock.move_to("2031-05-01T14:45", "UTC")
        page = await cashier.send(
            {"n.adult": "2", "n.child": "1", "slot.adult": "entry/1", "action": "at_door"}
        )
        assert "14:30 is selected instead" in page
        assert "€15 in cash" in await cashier.send(form_of(page) | {"action": "at_door"})
        (order,) = (
            await platform.organizer.get(f"/v1/events/{event}/registrations?status=confirmed")
        ).json()["items"]
        assert [ticket["slot"] for ticket in order["seats"]] == ["entry/2"] * 3
