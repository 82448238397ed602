"""Tests the console's checklist for opening a sale, and previews of a draft event.

`PAID` is an event with a €50 ticket and a free one, and `SELLER` holds the legal details required to sell.
The payment provider `practice` is test mode.
`sign_in()` returns a team member's simulated browser, and `platform.organizer` is an API client.
"""

import re
from dataclasses import replace
from unittest.mock import AsyncMock, patch

import pytest

from tests.support.console.browsing import running_console
from tests.support.console.opening import PAID, SELLER
from tests.support.platform import EVENT
from veltrix.features.messaging.mail_state import MailStates
from veltrix.lab.simulator.payment_provider import SimulatedProvider
from veltrix.ports.notification.accounts import MailState

pytestmark = pytest.mark.extended


async def test_paid_event_needs_seller_details_once_before_opening():
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        event = (await platform.organizer.post("/v1/events", json=PAID)).json()["id"]
        text = await ada.open(f"/console/events/{event}")
        assert "1 step until you can sell" in text and "At the door" in text
        await ada.send({"action": "open"})
        path = f"/console/events/{event}/opening"
        assert ada.page.url.path == path
        assert "Missing: name, address, imprint, privacy policy, terms" in await ada.send({})
        assert ada.page.status_code == 422
        await platform.organizer.put("/v1/branding", json=SELLER | {"terms": ""})
        assert "Missing: terms" in await ada.send({})
        await platform.organizer.patch("/v1/legal-texts", json={"terms": {"text": "Be kind."}})
        assert "Ready to open" in await ada.open(f"/console/events/{event}")
        assert "On sale" in await ada.send({}, path)
        other = (await platform.organizer.post("/v1/events", json=PAID | {"slug": "next"})).json()["id"]
        assert "Who sells" not in await ada.open(f"/console/events/{other}/opening")


async def test_preview_uses_event_branding_and_is_private_to_its_organizer():
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        event = (await platform.organizer.post("/v1/events", json=PAID)).json()["id"]
        await platform.organizer.put(f"/v1/events/{event}/branding", json={"name": "Sea Club"})
        page = await ada.open(f"/console/events/{event}/preview")
        assert "Sea Club" in page and "/console/" not in page
        stranger = await sign_in(organizer="beta")
        assert (await stranger.client.get(f"/console/events/{event}/preview")).status_code == 404
        for other in ("nothing", "evt_" + "0" * 32):
            assert (await platform.organizer.post(f"/v1/preview?event={other}", json=PAID)).status_code == 404


async def test_the_sellers_address_comes_from_the_invoice_details():
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        await platform.wait_for_rules_adoption()
        details = {"name": "Acme e.V.", "street": "Quay Street 12", "postal_code": "20457", "city": "Hamburg"}
        saved = await platform.organizer.put(
            "/v1/invoice-details", json=details | {"country": "DE", "vat_id": "DE123456788"}
        )
        assert saved.status_code == 200, saved.text
        event = (await platform.organizer.post("/v1/events", json=PAID)).json()["id"]
        text = await ada.open(f"/console/events/{event}/opening")
        assert "Missing: " in text and "address" not in text.partition("Missing: ")[2].partition("<")[0]


async def test_checklist_warns_of_missing_provider_and_of_test_mode():
    async with running_console() as (platform, sign_ins, sign_in):
        ada = await sign_in()
        event = (await platform.organizer.post("/v1/events", json=PAID | {"payment": {"online": {}}})).json()[
            "id"
        ]
        path = f"/console/events/{event}/opening"
        assert "No payment provider is connected" in await ada.open(path)
        await platform.organizer.put("/v1/payment-account", json={"provider": "practice"})
        text = await ada.open(path)
        assert "No payment provider is connected" not in text
        assert "no real money moves, and tickets aren’t valid" in text and "Go live" in text
        (member,) = await sign_ins.members.members("acme")
        # A member who is restricted to one event does not see the test mode warning.
        await sign_ins.members.save(replace(member, events=(event,)))
        assert "no real money moves, and tickets aren’t valid" not in await ada.open(path)
        assert ada.page.status_code == 200


async def test_opening_with_provider_test_key_needs_confirmation():
    """With a test key, tickets are valid although nobody pays."""
    async with running_console(payment_providers={"stripe": SimulatedProvider()}) as (platform, _, sign_in):
        ada = await sign_in()
        await platform.organizer.put(
            "/v1/payment-account", json={"provider": "stripe", "secret": "rk_test_1"}
        )
        response = await platform.organizer.post("/v1/events", json=PAID | {"payment": {"online": {}}})
        event = response.json()["id"]
        path = f"/console/events/{event}/opening"
        await platform.organizer.put("/v1/branding", json=SELLER)
        await ada.open(path)
        confirmation = await ada.client.post(path, data=ada.hidden_fields())
        assert "Open the sale with a test key?" in confirmation.text
        assert (await platform.organizer.get(f"/v1/events/{event}")).json()["status"] == "draft"
        await ada.send({}, path)
        assert ada.confirmation.startswith("Open the sale with a test key?")
        assert (await platform.organizer.get(f"/v1/events/{event}")).json()["status"] == "open"
        assert "Test mode: no real money moves." in (await platform.public.get(f"/e/{event}")).text


async def test_price_below_provider_minimum_is_flagged_on_related_pages():
    async with running_console(payment_providers={"stripe": SimulatedProvider()}) as (platform, _, sign_in):
        ada = await sign_in()
        await platform.organizer.put(
            "/v1/payment-account", json={"provider": "stripe", "secret": "rk_test_1"}
        )
        cheap = {"categories": [{"key": "std", "price": {"amount_minor": 30}}], "payment": {"online": {}}}
        event = (await platform.organizer.post("/v1/events", json=PAID | cheap)).json()["id"]
        pages = [f"/console/events/{event}{page}" for page in ("", "/opening", "/tickets")]
        for path in *pages, "/console/payment-account":
            assert "takes no payments below €0.50, so nobody can pay €0.30 online" in await ada.open(path)


async def test_urls_are_accepted_without_a_scheme():
    """People type www.example.org, which browsers would reject in an input of type `url`."""
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        assert 'type="url"' not in await ada.open("/console/legal")
        await ada.send(SELLER | {"imprint": "www.example.org/imprint"})
        assert (await platform.organizer.get("/v1/branding")).json()["imprint"] == SELLER["imprint"]
        assert 'type="url"' not in await ada.open("/console/legal/imprint")


async def test_a_planned_sale_is_not_called_open():
    """The page says when people can register, before and after the organizer opens the event."""
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        planned = EVENT | {
            "categories": [{"key": "std"}],
            "windows": [{"opens_at": "2031-04-01T10:00:00Z", "closes_at": "2031-04-30T10:00:00Z"}],
        }
        event = (await platform.organizer.post("/v1/events", json=planned)).json()["id"]
        path = f"/console/events/{event}/opening"
        text = await ada.open(path)
        assert "The sale starts on Tuesday 1" in text
        assert "right away" not in text
        assert "The sale is open." not in await ada.send({}, path)
        assert ada.page.url.query == b"done=event_planned", ada.page.text


async def test_draft_preview_link_works_without_account_until_revoked():
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        event = (await platform.organizer.post("/v1/events", json=EVENT)).json()["id"]
        await ada.open(f"/console/events/{event}/share")
        page = await ada.send({"link": "make"})
        url = re.search(r'value="(http://\S+/preview/p1\w+)"', page)[1]
        assert (await platform.public.get(url)).status_code == 200
        assert url not in await ada.send({"link": "end"}, f"/console/events/{event}/opening")
        assert (await platform.public.get(url)).status_code == 404


async def test_draft_with_code_batches_can_be_previewed_and_copied():
    """Read-only fields of a batch, such as its usage count, must not be sent for the new event."""
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        codes = [{"key": "press", "count": 3, "discount": {"percent": 20}}]
        event = (await platform.organizer.post("/v1/events", json=EVENT | {"code_batches": codes})).json()[
            "id"
        ]
        await ada.open(f"/console/events/{event}/preview")
        assert ada.page.status_code == 200
        path = f"/console/events/{event}/copy"
        await ada.open(path)
        times = {"begins": "2031-04-10T20:00", "ends": "2031-04-11T01:00"}
        await ada.send({"title": "Again"} | times, path)
        await ada.confirm_translations()
        assert ada.page.url.query == b"done=copied", ada.page.text
        stored = (await platform.organizer.get(f"/v1/events/{ada.page.url.path.split('/')[3]}")).json()
        assert [(batch["key"], batch["count"]) for batch in stored["code_batches"]] == [("press", 3)]


async def test_free_event_opens_despite_mail_warning():
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        event = (
            await platform.organizer.post("/v1/events", json=EVENT | {"categories": [{"key": "std"}]})
        ).json()["id"]
        with patch.object(MailStates, "of", AsyncMock(return_value=MailState.NOT_SET_UP)):
            page = await ada.open(f"/console/events/{event}")
            assert page.count("Nobody gets tickets") == 1
            assert "Ready to open" in page
            await ada.send({}, f"/console/events/{event}/opening")
        assert ada.page.url.query == b"done=event_open"
