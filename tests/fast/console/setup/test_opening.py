"""What is asked before registration opens, and the link to a draft."""

import re
from dataclasses import replace
from unittest.mock import AsyncMock, patch

import pytest

from tests.support.console.browsing import a_console
from tests.support.console.opening import PAID, SELLER
from tests.support.house import EVENT
from veltrix.lab.simulator.payment_provider import SimulatedProvider
from veltrix.messaging.mail_state import MailStates
from veltrix.ports.notification.accounts import MailState


async def test_a_paid_event_asks_what_buyers_must_know_before_it_opens():
    """Who sells is asked once for all events. The API opens an event without questions."""
    async with a_console() as (house, _, browser):
        ada = await browser()
        event = (await house.organizer.post("/v1/events", json=PAID)).json()["id"]
        text = await ada.open(f"/console/events/{event}")
        assert "1 step until you can sell" in text and "At the door" in text
        await ada.send({"action": "open"})
        path = f"/console/events/{event}/opening"
        assert ada.page.url.path == path
        assert "Missing: name, address, imprint, privacy policy, terms" in await ada.send({})
        assert ada.page.status_code == 422
        await house.organizer.put("/v1/branding", json=SELLER | {"terms": ""})
        assert "Missing: terms" in await ada.send({})
        await house.organizer.patch("/v1/legal-texts", json={"terms": {"text": "Be kind."}})
        assert "Ready to open" in await ada.open(f"/console/events/{event}")
        assert "On sale" in await ada.send({}, path)
        other = (await house.organizer.post("/v1/events", json=PAID | {"slug": "next"})).json()["id"]
        assert "Who sells" not in await ada.open(f"/console/events/{other}/opening")


async def test_the_form_of_the_last_release_still_opens_an_event():
    """It sends the seller, the VAT and the refunds at once."""
    async with a_console() as (house, _, browser):
        ada = await browser()
        event = (await house.organizer.post("/v1/events", json=PAID)).json()["id"]
        await ada.open(f"/console/events/{event}/opening")
        await ada.send(SELLER | {"tax": "included"})
        assert ada.page.status_code == 422
        await ada.send(
            SELLER | {"tax": "included", "percent": "7.5", "returning": "no", "returning_until": "24"}
        )
        assert ada.page.url.query == b"done=event_open", ada.page.text
        made = (await house.organizer.get(f"/v1/events/{event}")).json()
        assert (made["status"], made["returning"], made["returning_until"]) == ("open", False, None)
        assert [each["tax_percent"] for each in made["categories"]] == [7.5, 0]
        assert SELLER.items() <= (await house.organizer.get("/v1/branding")).json().items()


async def test_a_preview_is_the_real_page():
    """With the event's own branding, which nobody else can borrow."""
    async with a_console() as (house, _, browser):
        ada = await browser()
        event = (await house.organizer.post("/v1/events", json=PAID)).json()["id"]
        await house.organizer.put(f"/v1/events/{event}/branding", json={"name": "Sea Club"})
        page = await ada.open(f"/console/events/{event}/preview")
        assert "Sea Club" in page and "/console/" not in page
        stranger = await browser(organizer="beta")
        assert (await stranger.client.get(f"/console/events/{event}/preview")).status_code == 404
        for other in ("nothing", "evt_" + "0" * 32):
            assert (await house.organizer.post(f"/v1/preview?event={other}", json=PAID)).status_code == 404


async def test_opening_keeps_the_tax_of_each_ticket():
    """The rate that is asked for is the highest. Tickets with another one or without keep that.
    Who writes the invoices is not asked again."""
    async with a_console() as (house, _, browser):
        ada = await browser()
        await house.adopted()
        details = {"name": "Acme e.V.", "street": "Quay Street 12", "postal_code": "20457", "city": "Hamburg"}
        saved = await house.organizer.put(
            "/v1/invoice-details", json=details | {"country": "DE", "vat_id": "DE123456788"}
        )
        assert saved.status_code == 200, saved.text
        tickets = [
            {"key": title.lower(), "title": title, "price": {"amount_minor": price}, "tax_percent": tax}
            for title, price, tax in (("Ball", 50, 19), ("Dinner", 50, 7), ("Course", 50, 0), ("Free", 0, 0))
        ]
        event = (await house.organizer.post("/v1/events", json=PAID | {"categories": tickets})).json()["id"]
        path = f"/console/events/{event}/opening"
        text = await ada.open(path)
        assert "Missing: " in text and "address" not in text.partition("Missing: ")[2].partition("<")[0]
        await ada.send(SELLER | {"tax": "included", "percent": "20", "returning": "no"}, path)
        made = (await house.organizer.get(f"/v1/events/{event}")).json()
        assert [each["tax_percent"] for each in made["categories"]] == [20, 7, 0, 0]


@pytest.mark.parametrize(("tax", "rates"), [("none", (0, 0)), ("included", (20, 7))])
async def test_a_part_of_a_price_keeps_its_rate_only_if_tax_is_due(tax, rates):
    """Otherwise invoices would show VAT for the food, which the organizer does not charge."""
    async with a_console() as (house, _, browser):
        ada = await browser()
        food = {"title": "Food", "amount_minor": 3000, "tax_percent": 7}
        dinner = {"key": "dinner", "price": {"amount_minor": 5000}, "tax_percent": 19, "tax_parts": [food]}
        event = (await house.organizer.post("/v1/events", json=PAID | {"categories": [dinner]})).json()["id"]
        path = f"/console/events/{event}/opening"
        await ada.open(path)
        await ada.send(SELLER | {"tax": tax, "percent": "20", "returning": "no"}, path)
        [ticket] = (await house.organizer.get(f"/v1/events/{event}")).json()["categories"]
        [part] = ticket["tax_parts"]
        assert (ticket["tax_percent"], part["tax_percent"]) == rates


async def test_what_is_missing_to_be_paid_online_is_said_before_anything_is_typed():
    """First the account, then that people would pay with practice money."""
    async with a_console() as (house, sign_ins, browser):
        ada = await browser()
        event = (await house.organizer.post("/v1/events", json=PAID | {"payment": {"online": {}}})).json()[
            "id"
        ]
        path = f"/console/events/{event}/opening"
        assert "No payment provider is connected" in await ada.open(path)
        await house.organizer.put("/v1/payment-account", json={"provider": "practice"})
        text = await ada.open(path)
        assert "No payment provider is connected" not in text
        assert "no real money moves, and tickets aren’t valid" in text and "Go live" in text
        (member,) = await sign_ins.members.members("acme")
        await sign_ins.members.save(replace(member, events=(event,)))
        assert "no real money moves, and tickets aren’t valid" not in await ada.open(path)
        assert ada.page.status_code == 200


async def test_tickets_are_not_given_away_by_mistake():
    """With an account for tests, nobody pays, and the tickets are valid. So the organizer is asked, and the
    event's page says it."""
    async with a_console(payment_providers={"stripe": SimulatedProvider()}) as (house, _, browser):
        ada = await browser()
        await house.organizer.put("/v1/payment-account", json={"provider": "stripe", "secret": "rk_test_1"})
        made = await house.organizer.post("/v1/events", json=PAID | {"payment": {"online": {}}})
        event = made.json()["id"]
        path = f"/console/events/{event}/opening"
        await ada.open(path)
        answers = SELLER | {"tax": "none", "returning": "no"}
        asks = await ada.client.post(path, data=ada.hidden() | answers)
        assert "Open the sale with a test key?" in asks.text
        assert (await house.organizer.get(f"/v1/events/{event}")).json()["status"] == "draft"
        await ada.send(answers, path)
        assert ada.asked.startswith("Open the sale with a test key?")
        assert (await house.organizer.get(f"/v1/events/{event}")).json()["status"] == "open"
        assert "Test mode: no real money moves." in (await house.public.get(f"/e/{event}")).text


async def test_a_price_that_the_provider_refuses_is_known_before_somebody_pays():
    """When the event is opened, when its prices are saved, and on the page of the account."""
    async with a_console(payment_providers={"stripe": SimulatedProvider()}) as (house, _, browser):
        ada = await browser()
        await house.organizer.put("/v1/payment-account", json={"provider": "stripe", "secret": "rk_test_1"})
        cheap = {"categories": [{"key": "std", "price": {"amount_minor": 30}}], "payment": {"online": {}}}
        event = (await house.organizer.post("/v1/events", json=PAID | cheap)).json()["id"]
        pages = [f"/console/events/{event}{page}" for page in ("", "/opening", "/tickets")]
        for path in *pages, "/console/payment-account":
            assert "takes no payments below €0.50, so nobody can pay €0.30 online" in await ada.open(path)


async def test_web_addresses_may_lack_their_scheme():
    """People type www.example.org, and the browser lets them."""
    async with a_console() as (house, _, browser):
        ada = await browser()
        event = (await house.organizer.post("/v1/events", json=PAID)).json()["id"]
        path = f"/console/events/{event}/opening"
        assert 'type="url"' not in await ada.open(path)
        typed = SELLER | {"imprint": "www.example.org/imprint"}
        await ada.send(typed | {"tax": "none", "returning": "no"}, path)
        assert (await house.organizer.get("/v1/branding")).json()["imprint"] == SELLER["imprint"]
        assert 'type="url"' not in await ada.open("/console/legal/imprint")


async def test_a_planned_sale_is_not_called_open():
    """The page says when people can register, before and after the organizer opens the event."""
    async with a_console() as (house, _, browser):
        ada = await browser()
        planned = EVENT | {
            "categories": [{"key": "std"}],
            "windows": [{"opens_at": "2031-04-01T10:00:00Z", "closes_at": "2031-04-30T10:00:00Z"}],
        }
        event = (await house.organizer.post("/v1/events", json=planned)).json()["id"]
        path = f"/console/events/{event}/opening"
        text = await ada.open(path)
        assert "The sale starts on Tuesday 1" in text
        assert "right away" not in text
        assert "The sale is open." not in await ada.send({}, path)
        assert ada.page.url.query == b"done=event_planned", ada.page.text


async def test_a_draft_is_shown_to_others_by_a_link():
    """It needs no account, and can be ended."""
    async with a_console() as (house, _, browser):
        ada = await browser()
        event = (await house.organizer.post("/v1/events", json=EVENT)).json()["id"]
        await ada.open(f"/console/events/{event}/share")
        page = await ada.send({"link": "make"})
        url = re.search(r'value="(http://\S+/preview/p1\w+)"', page)[1]
        assert (await house.public.get(url)).status_code == 200
        assert url not in await ada.send({"link": "end"}, f"/console/events/{event}/opening")
        assert (await house.public.get(url)).status_code == 404


async def test_a_draft_with_many_codes_can_be_looked_at_and_copied():
    """What is only known about the codes, such as how many were used, is no part of a new event."""
    async with a_console() as (house, _, browser):
        ada = await browser()
        codes = [{"key": "press", "count": 3, "discount": {"percent": 20}}]
        event = (await house.organizer.post("/v1/events", json=EVENT | {"code_batches": codes})).json()["id"]
        await ada.open(f"/console/events/{event}/preview")
        assert ada.page.status_code == 200
        path = f"/console/events/{event}/copy"
        await ada.open(path)
        times = {"begins": "2031-04-10T20:00", "ends": "2031-04-11T01:00"}
        await ada.send({"title": "Again"} | times, path)
        assert ada.page.url.query == b"done=copied", ada.page.text
        made = (await house.organizer.get(f"/v1/events/{ada.page.url.path.split('/')[3]}")).json()
        assert [(each["key"], each["count"]) for each in made["code_batches"]] == [("press", 3)]


async def test_mail_that_does_not_work_is_a_warning():
    """A free event can open all the same, and needs no seller."""
    async with a_console() as (house, _, browser):
        ada = await browser()
        event = (
            await house.organizer.post("/v1/events", json=EVENT | {"categories": [{"key": "std"}]})
        ).json()["id"]
        with patch.object(MailStates, "of", AsyncMock(return_value=MailState.NOT_SET_UP)):
            page = await ada.open(f"/console/events/{event}")
            assert (page.count("Nobody gets tickets"), "Ready to open" in page) == (1, True)
            await ada.send({}, f"/console/events/{event}/opening")
        assert ada.page.url.query == b"done=event_open"
