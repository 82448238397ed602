"""Browser test of buying a ticket at phone width. Payments use test mode, without real money."""

import pytest

from tests.support.browser import browser
from tests.support.e2e.running import ServerProcess
from veltrix.formats.formatting.formats import STANDARD_LANGUAGES
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.texts import texts

pytestmark = pytest.mark.quick

EVENT = {
    "slug": "evening",
    "title": "Evening",
    "time_zone": "Europe/Berlin",
    "starts_at": "2031-05-02T19:00",
    "ends_at": "2031-05-02T22:00",
    "pools": [{"key": "main", "capacity": 10}],
    "categories": [{"key": "seat", "title": "Seat", "price": {"amount_minor": 2500}}],
    "payment": {"online": {}, "at_door": True},
}
FILL_IN_CONTACT = """for (const [id, value] of [["name", "Ada Lovelace"], ["email", "ada@example.org"]])
  document.getElementById(id).value = value;"""


@pytest.mark.alike
@pytest.mark.parametrize("language", STANDARD_LANGUAGES)
async def test_buyer_gets_a_ticket_after_abandoning_payment_and_a_declined_card(
    shared_platform: ServerProcess, tmp_path, language
):
    labels = texts(language, "pages")
    price = Formatter(language, now_ms=0).money(2500, "EUR")
    async with shared_platform.organizer(await shared_platform.key()) as organizer:
        await organizer.put("/v1/payment-account", json={"provider": "practice"})
        event = (await organizer.post("/v1/events", json=EVENT)).json()["id"]
        await organizer.post(f"/v1/events/{event}/open")
        with browser(tmp_path) as tab:

            async def assert_shows(text):
                assert text in await tab.run("document.querySelector('main').innerText")
                assert await tab.violations() == []

            await tab.emulate(width=390, dark=False, language=language)
            await tab.open(f"{shared_platform.url}/e/{event}")
            await tab.follow(labels["continue"])
            await tab.run(FILL_IN_CONTACT)
            await tab.follow(labels["buy"])
            await wait_for_page(tab, "/practice-payments/")
            await assert_shows(labels["test_mode_note"])
            await tab.follow(labels["test_mode_back"])
            await assert_shows(labels["done_unpaid"])
            await tab.follow(labels["pay_now"].format(amount=price))
            await wait_for_page(tab, "/practice-payments/")
            await tab.follow(labels["test_mode_decline"])
            await assert_shows(labels["test_mode_declined"])
            await tab.follow(labels["test_mode_pay"])
            await assert_shows(labels["done_paid"])
            await assert_shows(labels["status_confirmed"])
        (payment,) = (await organizer.get(f"/v1/events/{event}/online-payments")).json()["items"]
        path = f"/v1/registrations/{payment['registration']}/refunds"
        refund = await organizer.post(path, json={"payment": payment["id"], "amount_minor": 500})
        assert refund.status_code == 200


async def wait_for_page(tab, path):
    """Wait until a page under `path` has loaded."""
    is_loaded = f"location.pathname.startsWith({path!r}) && document.readyState === 'complete'"
    while not await tab.run(is_loaded):
        pass
