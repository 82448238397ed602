"""Tests the console's pages for the people of a whole organization."""

import asyncio
import re
from html import unescape

from tests.support.console.browsing import running_console, submit_without_confirming
from tests.support.invoices.business import ADDRESS, SELLER, TAXED_EVENT, request_invoice
from tests.support.people import PAID, found_names, place_order, ticket_for
from tests.support.person_records import Lockers, install_lockers
from tests.support.series.series import create_weekly_series, fetch_dates
from veltrix.pages.console.series import tabs
from veltrix.ports.members import Role

ADA = "email=ada%40example.org"


def link_of(page, label):
    links = re.findall(r'<a [^>]*href="([^"]+)"[^>]*>(.*?)</a>', page, re.DOTALL)
    return unescape(next(href for href, content in links if label in content))


async def test_a_person_is_found_and_erased_after_the_dialog_has_said_what_is_open(monkeypatch):
    install_lockers(monkeypatch)
    async with running_console() as (platform, _, sign_in):
        await Lockers(platform.service.foundation).rent("Ada")
        await place_order(platform, await platform.open_event(title="Tides"))
        refunded = await place_order(platform, await platform.open_event(title="Tempest", **PAID))
        path = f"/v1/registrations/{refunded['id']}"
        assert (await platform.organizer.post(f"{path}/payments", json={"amount_minor": 1800})).is_success
        assert (await platform.organizer.post(f"{path}/cancel")).is_success
        owner = await sign_in()

        profile = await owner.open(link_of(await owner.open("/console/people?q=ad"), "Ada"))
        copy = await owner.open(link_of(profile, "Show personal data"))
        for text in ("Tides", "Tempest", "Locker 7"):
            assert text in profile and text in copy
        await owner.open(f"/console/people/person/data{link_of(copy, 'Download as JSON')}")
        assert len(owner.page.json()["events"]) == 2
        dialog = await owner.open(link_of(profile, "Erase personal data"))
        for text in (
            "2 orders",
            "Locker 7",
            "1 order with upcoming tickets",
            "1 refund still to send",
            "€18",
        ):
            assert text in dialog

        assert "data-refresh" in await owner.send({}, f"/console/people/person/erase?{ADA}")
        await asyncio.sleep(3)
        assert "erased from the whole organization" in await owner.open(owner.page.url.path)
        assert "No orders under this address" in await owner.open(f"/console/people/person?{ADA}")


async def test_a_name_without_an_address_leads_to_its_order():
    async with running_console() as (platform, _, sign_in):
        order = await place_order(platform, await platform.open_event(), seats=[ticket_for("<Kid>")])
        page = await (await sign_in(Role.VIEWER)).open("/console/people?q=<kid")
        assert link_of(page, "&lt;Kid&gt;") == f"/console/events/{order['event']}/people/{order['id']}"


async def test_the_erasure_of_an_order_says_that_other_orders_remain():
    async with running_console() as (platform, _, sign_in):
        owner, order = await sign_in(), await place_order(platform, await platform.open_event())
        path = f"/console/events/{order['event']}/people/{order['id']}"
        assert "other order" not in await submit_without_confirming(owner, path, action="erase")
        await place_order(platform, await platform.open_event())
        assert "stays in one other order" in await submit_without_confirming(owner, path, action="erase")


async def test_a_limited_member_learns_nothing_about_other_events(monkeypatch):
    install_lockers(monkeypatch)
    async with running_console() as (platform, _, sign_in):
        own, hidden = await platform.open_event(), await platform.open_event(title="Hidden")
        order = await place_order(platform, own)
        await sign_in()
        member = await sign_in(Role.MANAGER, events=(own,))
        order_path = f"/console/events/{own}/people/{order['id']}"

        async def visible_texts():
            paths = ["/console/people", "/console/people?q=bo@example.org", f"/console/people/person?{ADA}"]
            pages = [await member.open(path) for path in paths]
            pages.append(await submit_without_confirming(member, order_path, action="erase"))
            return [re.sub(r"<textarea.*?</textarea>|<[^>]*>", "", page, flags=re.DOTALL) for page in pages]

        before = await visible_texts()
        assert all("only your events" in text and "ask The owner" in text for text in before)
        for name in ("Ada", "Bo"):
            await place_order(platform, hidden, name)
            await Lockers(platform.service.foundation).rent(name)
        assert await visible_texts() == before
        assert "only your events" in await member.open(f"{order_path}/data")

        await member.open(order_path)
        await member.send({}, f"/console/people/person/erase?{ADA}")
        assert member.page.status_code == 403
        for page in ("erase", "data"):
            await member.open(f"/console/people/person/{page}?{ADA}")
            assert member.page.status_code == 403
        assert await found_names(platform) == ["Ada", "Bo"]


async def test_the_people_tab_of_a_series_searches_all_its_dates(monkeypatch):
    monkeypatch.setattr(tabs, "_ROWS", 2)
    async with running_console() as (platform, _, sign_in):
        series = await create_weekly_series(platform)
        dates = await fetch_dates(platform, series)
        for date in dates[:2]:  # these fill the first page
            await place_order(platform, date["event"], "Bo")
        order = await place_order(platform, dates[3]["event"])
        await place_order(platform, await platform.open_event(), "Adam")
        owner, path = await sign_in(), f"/console/series/{series}/attendees"
        assert "ada@example.org" not in await owner.open(path)
        for text in ("ada", order["seats"][0]["ticket"]):
            page = await owner.open(f"{path}?q={text}")
            assert "ada@example.org" in page and "adam@" not in page
        assert "No one found" in await owner.open(f"{path}?q=zoe")


async def cancelled_paid_order(platform):
    order = await place_order(platform, await platform.open_event(title="Tempest", **PAID))
    path = f"/v1/registrations/{order['id']}"
    assert (await platform.organizer.post(f"{path}/payments", json={"amount_minor": 1800})).is_success
    assert (await platform.organizer.post(f"{path}/cancel")).is_success
    return order


async def test_the_erasure_leads_to_an_owed_refund_which_can_also_be_recorded_afterwards():
    async with running_console() as (platform, _, sign_in):
        order, owner = await cancelled_paid_order(platform), await sign_in()
        dialog = await owner.open(f"/console/people/person/erase?{ADA}")
        assert "Send refunds first" in dialog
        order_page = link_of(dialog, "Go to the refund")
        assert order_page == f"/console/events/{order['event']}/people/{order['id']}"
        await owner.send({}, f"/console/people/person/erase?{ADA}")
        await asyncio.sleep(3)
        assert "refund to send" in await owner.open("/console")
        assert "refund=" in await owner.open(order_page)
        refund = {"amount_minor": -1800}
        assert (
            await platform.organizer.post(f"/v1/registrations/{order['id']}/payments", json=refund)
        ).is_success
        await asyncio.sleep(60)
        assert "refund to send" not in await owner.open("/console")


async def test_the_copy_names_the_event_and_the_direction_of_each_payment():
    async with running_console() as (platform, _, sign_in):
        path = f"/v1/registrations/{(await cancelled_paid_order(platform))['id']}/payments"
        assert (await platform.organizer.post(path, json={"amount_minor": -1800})).is_success
        copy = await (await sign_in()).open(f"/console/people/person/data?{ADA}")
        assert re.findall(r">(\w+) · Tempest", copy.partition("Payments and refunds")[2]) == [
            "Payment",
            "Refund",
        ]


async def test_the_copy_has_the_address_of_an_invoice():
    async with running_console() as (platform, _, sign_in):
        assert (await platform.organizer.put("/v1/invoice-details", json=SELLER)).is_success
        order = await place_order(platform, await platform.open_event(**TAXED_EVENT))
        await request_invoice(platform, order["id"], ADDRESS)
        copy = await (await sign_in()).open(f"/console/people/person/data?{ADA}")
        assert [value for value in ADDRESS.values() if value not in unescape(copy)] == []


async def test_the_copy_of_a_buyer_and_of_a_guest_has_their_own_answers_and_every_check_in():
    async with running_console() as (platform, _, sign_in):
        question = {"key": "diet", "label": "Diet", "kind": "text", "scope": "seat"}
        rooms = [{"key": key, "title": key} for key in ("hall", "lab")]
        event = await platform.open_event(form={"version": 1, "questions": [question]}, check_in_lists=rooms)
        tickets = [
            {"category": "std", "answers": {"diet": "No nuts"}},
            ticket_for("Bo", "bo@example.org") | {"answers": {"diet": "No milk"}},
        ]
        order = await place_order(platform, event, seats=tickets)
        for room in rooms:
            for ticket in (await platform.ledger.registration(order["id"])).tickets():
                code = platform.signer.ticket_code(event, ticket.number, ticket.holder)
                scan = {"ticket": code, "scan_id": f"{room['key']}-{code}", "list": room["key"]}
                assert (await platform.organizer.post(f"/v1/events/{event}/check-ins", json=scan)).is_success
            await asyncio.sleep(120)
        owner = await sign_in()
        guest = await owner.open("/console/people/person/data?email=bo%40example.org")
        assert (guest.count("checked in"), "Diet: No milk" in guest, "No nuts" in guest) == (2, True, False)
        buyer = await owner.open(f"/console/people/person/data?{ADA}")
        assert (buyer.count("checked in"), "Diet: No nuts" in buyer) == (4, True)
