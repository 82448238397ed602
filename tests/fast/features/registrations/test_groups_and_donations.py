"""Tests of ticket types that admit several people (group tickets, such as a table) or nobody (donations).

A group ticket becomes one entry in `seats` per person, and one of them carries the price. In the order form,
`n.<key>` is the quantity of a ticket type.
"""

from __future__ import annotations

import re

import pytest

from tests.support.console.browsing import running_console
from tests.support.console.door import sign_in_phone
from tests.support.console.forms import form_of
from tests.support.matrix.shop import Client
from tests.support.money_stories.in_process import run_in_process
from tests.support.platform import EVENT, order_body, running_platform
from tests.support.series.priced_dates import TIMES
from tests.support.series.series import create_weekly_series, fetch_dates
from tests.support.site.order_page import main_text
from tests.support.site.ticket_form import (
    displayed_total,
    fetch_details_step,
    fetch_html,
    registrations,
    words,
)
from tests.support.slots import EVENING, programme_item
from veltrix.domain.rules.billing import charged_to
from veltrix.pages.console.tickets.form_fields import FIXED_PRICE, FREE, PERCENT

pytestmark = pytest.mark.usefixtures("nothing_is_cached")


def ticket_type(key, euros, **overrides):
    price = {"amount_minor": euros * 100, "currency": "EUR"}
    return {"key": key, "title": key.title(), "price": price} | overrides


SINGLE, TABLE, GIFT = (
    ticket_type("std", 30),
    ticket_type("table", 100, admits=4),
    ticket_type("gift", 10, admits=0),
)
GALA = {
    "pools": [{"key": "main", "capacity": 8}],
    "categories": [SINGLE, TABLE, GIFT],
    "waitlist": None,
    "payment": {"at_door": True},
}


async def order(platform, event, *ticket_types, name="Ada"):
    """Order one of each given ticket type. Return the registration's API path and its tickets."""
    response = await platform.register(
        event, order_body(name) | {"seats": [{"category": key} for key in ticket_types]}
    )
    assert response.is_success, response.text
    return f"/v1/registrations/{response.json()['link']}", response.json()["registration"]["seats"]


async def save_dialog(member, event, page, fields):
    path = f"/console/events/{event}/{page}"
    await member.send(form_of(await member.open(path)) | fields, path.partition("?")[0])


async def test_groups_fill_the_room_and_donations_do_not():
    """Two tables sell out eight places, and people can still donate."""
    async with running_platform() as platform:
        event = await platform.open_event(**GALA)
        _, tickets = await order(platform, event, "table", "gift", "table")
        assert sum(ticket["price"]["amount_minor"] for ticket in tickets) == 21_000
        assert len({ticket["ticket"] for ticket in tickets if ticket.get("ticket")}) == 8
        assert (await platform.register(event, order_body("Bob"))).json()["type"].endswith(":full")
        assert 'name="n.gift"' in await fetch_html(platform, f"/e/{event}")
        await order(platform, event, "gift", name="Bob")


@pytest.mark.parametrize("index", [0, 3])
async def test_a_group_ticket_is_cancelled_as_a_whole(index):
    """Otherwise a buyer could have the priced seat refunded and keep the group's other seats."""
    async with running_platform() as platform:
        path, tickets = await order(platform, await platform.open_event(**GALA), "table", "std")
        response = await platform.public.post(f"{path}/cancel", json={"seat": tickets[index]["number"]})
        assert [ticket["status"] == "active" for ticket in response.json()["registration"]["seats"]] == [
            False
        ] * 4 + [True]


@pytest.mark.parametrize(
    ("old", "new"), [("table", "std"), ("std", "table"), ("gift", "std"), ("std", "gift")]
)
async def test_change_to_a_ticket_type_of_another_size_is_refused(old, new):
    async with running_platform() as platform:
        path, tickets = await order(platform, await platform.open_event(**GALA), old)
        response = await platform.public.post(
            f"{path}/move", json={"seat": tickets[0]["number"], "category": new}
        )
        assert response.status_code == 422


@pytest.mark.parametrize(
    "ticket_type",
    [TABLE | {"admits": 11}, TABLE | {"addon_to": []}, TABLE | {"after": "std"}, GIFT | {"pools": ["main"]}],
)
async def test_impossible_sizes_are_refused(ticket_type):
    async with running_platform() as platform:
        response = await platform.organizer.post(
            "/v1/events", json=EVENT | {"categories": [SINGLE, ticket_type]}
        )
        assert response.status_code == 422
        assert "admits" in response.text


async def test_a_published_ticket_type_keeps_its_size():
    async with running_platform() as platform:
        event = await platform.open_event(**GALA)
        body = {"categories": [SINGLE, TABLE | {"admits": 2}, GIFT]}
        assert (
            "admits"
            in (await platform.organizer.patch(f"/v1/events/{event}", json=body)).json()["errors"][0]["field"]
        )


async def test_tables_and_donations_created_in_the_console_can_be_bought():
    """The quantity counts tables, and a group gets a table of its own."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**GALA | {"categories": [SINGLE]})
        member = await sign_in()
        for page, fields in (
            ("seating/rows", {"rows": "1-3", "seats": "4", "tables": "1"}),
            ("tickets?add=t", {"t1.title": "Table", "t1.price": "100", "t1.admits": "4", "t1.seats": "1"}),
            ("tickets?add=t", {"t2.title": "Gift", "t2.price": "10", "t2.admits": "0"}),
        ):
            await save_dialog(member, event, page, fields)
        await order(platform, event, "std", name="Bob")
        page = await fetch_details_step(platform, event, "n.table=1&n.gift=1")
        assert displayed_total(page) == "€110.00"
        response = await platform.public.post(
            f"/e/{event}", data=form_of(page) | order_body()["contact"], follow_redirects=True
        )
        assert "Table 2, seats 1–4" in words(response.text)
        codes = await platform.public.get(f"{response.url.path}/tickets")
        assert all(f"Table 2, seat {number}" in words(codes.text) for number in range(1, 5))
        assert sorted(len(row["seats"]) for row in await registrations(platform, event)) == [1, 5]
        assert (await platform.register(event, order_body("Cy", 1, "table"))).json()["type"].endswith(":full")


def test_a_donor_is_thanked_and_not_invited():
    """The mail has neither a QR code nor a calendar file."""

    async def play(transport):
        client = Client(transport)
        path = "/v1/events/" + (await client.request("POST", "/v1/events", EVENT | GALA)).json["id"]
        await client.request("POST", f"{path}/open")
        await client.request("POST", f"{path}/registrations", order_body("Ada", 1, "gift"), public=True)
        return await client.mails_to("ada@example.org")

    (mail,) = run_in_process(0, play)
    assert "Thank you" in mail.text
    assert b"text/calendar" not in mail.content
    assert b"image/png" not in mail.content


@pytest.mark.parametrize("euros", [0, 9])
async def test_buyers_read_that_a_sale_is_final(euros):
    """A free event needs no terms."""
    async with running_platform() as platform:
        event = await platform.open_event(returning=False, categories=[ticket_type("std", euros)])
        assert (
            "Orders cannot be cancelled." in await fetch_details_step(platform, event, "n.std=1")
        ) == bool(euros)


async def test_an_invoice_lists_a_group_ticket_once():
    """The group's other seats must not appear as additional free tables."""
    async with running_platform() as platform:
        event = await platform.open_event(**GALA)
        response = await platform.register(event, order_body("Ada", 2, "table"))
        registration = await platform.ledger.registration(response.json()["registration"]["id"])
        view = await platform.ledger.event(event)
        lines = charged_to(registration.account.order, view.event, registration, "en").lines
        assert [(len(line.ticket_numbers), line.price_minor) for line in lines] == [(2, 10_000)]


async def test_check_in_opens_while_donations_are_on_sale():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**GALA)
        phone, _ = await sign_in_phone(platform, sign_in, event)
        assert (await phone.get(f"/door/{event}")).status_code == 200
        assert (await phone.get(f"/door/{event}/settings")).status_code == 200


async def test_a_donation_changes_neither_the_numbers_nor_the_count_of_tickets():
    async with running_platform() as platform:
        path, _ = await order(platform, await platform.open_event(**GALA), "gift", "std", "std")
        page = path.replace("/v1/registrations", "/r")
        for dialog in ("", "/change", "/offer"):
            text = words(await fetch_html(platform, page + dialog))
            assert set(re.findall(r"Ticket (\d)", text)) == {"1", "2"}
        choices = words(await fetch_html(platform, f"{page}/cancel"))
        assert "Gift · 2 × Std" in choices and "3 tickets" not in choices


async def test_a_buyer_of_several_tables_sees_which_table_is_given_back():
    """The seating plan (`hall`) has tables 1 and 2 with four seats each."""
    async with running_platform() as platform:
        event = await platform.open_event(**GALA | {"hall": "[main]\n#1-2: 1-4"})
        path, _ = await order(platform, event, "table", "table")
        text = words(await fetch_html(platform, path.replace("/v1/registrations", "/r") + "/cancel"))
        assert re.findall(r"Table · Table (\d), seats 1\N{EN DASH}4", text) == ["1", "2"]


@pytest.mark.parametrize(
    ("code", "prices"), [({"uses": 1}, [1000, 1500]), ({"categories": ["gift"]}, [500, 3000])]
)
async def test_a_discount_code_applies_to_a_donation_only_if_it_names_the_donation(code, prices):
    """A general code neither lowers the donation nor spends its last use on it."""
    codes = [{"code": "SPONSOR", "discount": {"percent": 50}} | code]
    async with running_platform() as platform:
        event = await platform.open_event(**GALA, access_codes=codes)
        body = {"seats": [{"category": "gift"}, {"category": "std"}], "access_code": "SPONSOR"}
        registration = (await platform.register(event, order_body() | body)).json()["registration"]
        assert [ticket["price"]["amount_minor"] for ticket in registration["seats"]] == prices


ONE_ENTRY_TIME = (
    EVENING | GALA | {"programme": [programme_item("entry", "19:00", "std", count=1, capacity=2)]}
)
"""The gala with a single timed-entry slot for two standard tickets."""


async def test_a_waiting_donation_is_cancelled_with_the_last_ticket_of_its_order():
    """People on the waitlist are told that they pay only if they get a ticket."""
    async with running_platform() as platform:
        event = await platform.open_event(**ONE_ENTRY_TIME | {"waitlist": {"size": 5}})
        await order(platform, event, "std")
        path, _ = await order(platform, event, "std", "std", "gift", name="Bob")
        await platform.organizer.post(f"/v1/events/{event}/slots/cancel", json={"slots": ["entry/1"]})
        assert (await platform.public.get(path)).json()["registration"]["status"] == "cancelled"


async def test_the_event_page_promises_no_more_tickets_than_the_entry_times_have():
    async with running_platform() as platform:
        event = await platform.open_event(**ONE_ENTRY_TIME | {"categories": [SINGLE, GIFT]})
        page = words(await fetch_html(platform, f"/e/{event}"))
        assert "2 left" in page
        assert "8 left" not in page


@pytest.mark.parametrize("limit", [1, 2])
async def test_the_checkout_takes_a_donation_beyond_the_order_limit(limit):
    async with running_platform() as platform:
        event = await platform.open_event(
            **GALA | {"categories": [GIFT, SINGLE]}, seats_per_registration=limit
        )
        assert 'name="n.gift"' in await fetch_html(platform, f"/e/{event}")
        page = await fetch_details_step(platform, event, f"n.std={limit}&n.gift=1")
        await platform.public.post(f"/e/{event}", data=form_of(page) | order_body()["contact"])
        (row,) = await registrations(platform, event)
        assert [ticket["category"] for ticket in row["seats"]] == ["std"] * limit + ["gift"]
        too_many = await platform.public.get(f"/e/{event}?step=details&n.std={limit + 1}&n.gift=1")
        assert f"at most {limit} ticket" in too_many.text


@pytest.mark.parametrize("is_paid_at_door", [False, True])
@pytest.mark.parametrize("who_cancels", ["donor", "organizer"])
def test_a_donors_mails_and_pages_do_not_speak_of_tickets(is_paid_at_door, who_cancels):
    transfer = {"account_holder": "Gala", "iban": "DE89370400440532013000", "days": 7}
    payment = {"at_door": True} if is_paid_at_door else {"transfer": transfer}

    async def play(transport):
        client = Client(transport)
        event = EVENT | GALA | {"payment": payment, "needs_approval": True}
        path = "/v1/events/" + (await client.request("POST", "/v1/events", event)).json["id"]
        await client.request("POST", f"{path}/open")
        ordered = await client.request(
            "POST", f"{path}/registrations", order_body("Ada", 1, "gift"), public=True
        )
        link = ordered.json["link"]
        pages = [await client.request("GET", f"/r/{link}{dialog}", public=True) for dialog in ("", "/cancel")]
        await client.mails_to("ada@example.org")
        await client.request(
            "POST", f"/v1/registrations/{link}/cancel" if who_cancels == "donor" else f"{path}/cancel", {}
        )
        return [main_text(page.content.decode()) for page in pages], await client.mails_to("ada@example.org")

    pages, mails = run_in_process(0, play)
    assert len(mails) == 2
    for text in (*pages, *(mail.text for mail in mails)):
        assert not re.search("ticket|reserv|applied", text, re.IGNORECASE), text


async def test_the_vat_rate_of_the_event_leaves_donations_out():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**GALA)
        await save_dialog(await sign_in(), event, "vat", {"percent": "19"})
        ticket_types = (await platform.organizer.get(f"/v1/events/{event}")).json()["categories"]
        assert [ticket_type["tax_percent"] for ticket_type in ticket_types] == [19, 19, 0]


async def euros_with_code(platform, event):
    """Order a table and a single ticket with the code SPEAKER, and return their prices."""
    body = {"seats": [{"category": "table"}, {"category": "std"}], "access_code": "SPEAKER"}
    table, *_, single = (await platform.register(event, order_body() | body)).json()["registration"]["seats"]
    return [ticket["price"]["amount_minor"] // 100 for ticket in (table, single)]


@pytest.mark.parametrize(
    ("fields", "euros"),
    [
        ({"c0.kind": FREE}, [100, 0]),
        ({"c0.kind": FIXED_PRICE, "c0.value": "5"}, [100, 5]),
        ({"c0.kind": PERCENT, "c0.value": "100"}, [100, 0]),
        ({"c0.kind": PERCENT, "c0.value": "10"}, [90, 30]),
        ({"c0.kind": FREE, "c0.for.table": "1"}, [0, 30]),
    ],
)
async def test_the_price_of_a_new_console_code_reaches_only_a_group_that_it_names(fields, euros):
    """A table that the code skips does not take its only use either."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**GALA)
        await save_dialog(
            await sign_in(), event, "tickets?add=c", {"c0.code": "SPEAKER", "c0.uses": "1"} | fields
        )
        assert await euros_with_code(platform, event) == euros


@pytest.mark.parametrize(("option", "euros"), [({}, [7, 7]), ({"skips_groups": True}, [100, 7])])
async def test_a_code_keeps_its_reach_when_its_price_is_edited(option, euros):
    codes = [{"code": "SPEAKER", "discount": {"price_minor": 500} | option}]
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**GALA, access_codes=codes)
        (code,) = (await platform.organizer.get(f"/v1/events/{event}")).json()["access_codes"]
        await save_dialog(await sign_in(), event, f"tickets?edit=c-{code['id']}", {"c0.value": "7"})
        assert await euros_with_code(platform, event) == euros


async def test_a_donation_for_a_date_does_not_block_a_change_to_that_date():
    async with running_platform() as platform:
        event = await platform.open_event(**TIMES | GALA, one_per_email=True)
        series = await create_weekly_series(
            platform, event=event, rule="FREQ=WEEKLY;COUNT=2", changeable_until=2
        )
        first, second = (date["event"] for date in await fetch_dates(platform, series))
        await order(platform, second, "gift")
        path, _ = await order(platform, first, "std")
        response = await platform.public.post(f"{path}/other-dates", json={"event": second})
        assert response.is_success, response.text
