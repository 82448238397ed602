"""Tests of payments at check-in: cash recorded on a helper's phone (also offline), and payment by QR code.

A phone uploads a cash payment as a scan, whose `scan_id` makes it idempotent. `payment_of` returns an order's
(status, cents paid, cents due); the default ticket costs €25. In box office forms, "n.KEY" is the quantity of
a ticket type. Price steps are ticket types that go on sale one `after` another.
"""

from __future__ import annotations

import re

import zxingcpp
from PIL import Image

from tests.support.console.browsing import Browser, running_console
from tests.support.console.door import sign_in_phone
from tests.support.console.door_payments import TWENTY_SEATS, payment_of
from tests.support.platform import new_idempotency_key, order_body
from tests.support.site.conference import ACCOUNT
from tests.support.site.order_page import amounts_by_kind
from veltrix.lab.simulator.payment_provider import SimulatedProvider

NOW = "2026-01-01T10:00:00Z"


async def test_cash_payment_is_idempotent_confirms_hold_and_can_be_undone():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(payment={"transfer": ACCOUNT}, **TWENTY_SEATS)
        order = (await platform.register(event)).json()["registration"]
        phone, _ = await sign_in_phone(platform, sign_in, event)

        async def record_cash(number, **overrides):
            cash = {
                "scan_id": str(number),
                "scanned_at": NOW,
                "registration": order["id"],
                "cash_minor": 2500,
            }
            response = await phone.post(f"/door/{event}/scans", json={"scans": [cash | overrides]})
            return response.json()["results"][0]["result"]

        assert await payment_of(platform, order["id"]) == ("held", 0, 2500)
        assert [await record_cash(1), await record_cash(1)] == ["paid", "paid"]
        assert await payment_of(platform, order["id"]) == ("confirmed", 2500, 0)
        assert await record_cash(2) == "no_payment", "nothing is owed"
        assert await record_cash(3, undo=True) == "unpaid"
        assert await payment_of(platform, order["id"]) == ("confirmed", 0, 2500)
        assert await record_cash(3, undo=True) == "unpaid", "a retry after a lost response"
        assert await record_cash(30, undo=True) == "no_cash", "the payment was already undone"
        # Cash taken offline is always recorded, even if nothing is due, because it is in the cash box.
        assert [await record_cash(4), await record_cash(4, offline=True)] == ["paid", "paid"], (
            "a retry after a lost response"
        )
        assert await payment_of(platform, order["id"]) == ("confirmed", 2500, 0)
        assert await record_cash(5, offline=True) == "paid"
        assert await payment_of(platform, order["id"]) == ("confirmed", 5000, -2500)


async def test_organizer_undoes_cash_recorded_for_wrong_person():
    """The buyer then owes the money again. A helper cannot undo cash after a later bank transfer."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(payment={"transfer": ACCOUNT}, **TWENTY_SEATS)
        order = (await platform.register(event, order_body("Mia"))).json()
        registration = order["registration"]["id"]
        phone, _ = await sign_in_phone(platform, sign_in, event)

        async def record_cash(number, **overrides):
            cash = {
                "scan_id": str(number),
                "scanned_at": NOW,
                "registration": registration,
                "cash_minor": 2500,
            }
            response = await phone.post(f"/door/{event}/scans", json={"scans": [cash | overrides]})
            return response.json()["results"][0]["result"]

        assert await record_cash(1) == "paid"
        owner = await sign_in()
        page = f"/console/events/{event}/people/{registration}"
        assert "Undo payment of €25" in await owner.open(page)
        text = await owner.send({"action": "take_back", "amount": "25.00"}, page)
        assert owner.confirmation.startswith("Undo the payment of €25 by Mia? 1 person gets an e-mail.")
        assert "Undo payment" not in text
        assert await payment_of(platform, registration) == ("confirmed", 0, 2500)
        page = (await platform.public.get(f"/r/{order['link']}?lang=en")).text
        assert amounts_by_kind(page) == {"To pay": "€25.00"}
        assert await record_cash(2) == "paid"
        transfer = {"amount_minor": 2500, "source": "transfer"}
        await platform.organizer.post(f"/v1/registrations/{registration}/payments", json=transfer)
        assert await record_cash(3, undo=True) == "no_cash"


async def test_disabling_cash_blocks_cash_payments_and_sales():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(payment={"at_door": True}, **TWENTY_SEATS)
        order = (await platform.register(event)).json()["registration"]
        owner = await sign_in()
        await owner.open(f"/console/events/{event}/settings/cash")
        assert re.search(r'name="cash_at_door"[^>]*checked', owner.page.text)
        assert "No cash at the door" in await owner.send({})
        phone, _ = await sign_in_phone(platform, sign_in, event)
        assert (await phone.get(f"/door/{event}/settings")).json()["cash"] is False
        cash = {"scan_id": "1", "scanned_at": NOW, "registration": order["id"], "cash_minor": 2500}
        response = await phone.post(f"/door/{event}/scans", json={"scans": [cash]})
        assert response.json()["results"][0]["result"] == "no_payment"
        cashier = Browser(phone)
        assert 'value="at_door"' not in await cashier.open(f"/door/{event}/box-office")
        await cashier.send({"n.std": "1", "action": "at_door"})
        assert cashier.page.is_client_error


async def test_a_guest_pays_by_phone_at_the_door():
    """The QR code leads to a page that shows the amount due, but no name or order link."""
    provider = SimulatedProvider()
    async with running_console(payment_providers={"stripe": provider}) as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        await platform.organizer.put(
            "/v1/payment-account", json={"provider": "stripe", "secret": "rk_live_1"}
        )
        event = await platform.open_event(payment={"online": {}, "at_door": True}, **TWENTY_SEATS)
        order = (await platform.register(event, order_body("Adalind", payment="at_door"))).json()
        registration = order["registration"]["id"]
        phone, _ = await sign_in_phone(platform, sign_in, event)
        picture = await phone.get(f"/door/{event}/payers/{registration}")
        assert picture.headers["content-type"] == "image/svg+xml"
        path = _decode_qr_svg(picture.text).removeprefix("http://house")
        guest = platform.client()
        page = (await guest.get(path)).text
        assert "Pay €25 now" in page
        sent = await guest.post(path, data={"key": new_idempotency_key()})
        assert "https://" in sent.text, sent.text
        (opened,) = provider.pages.values()
        assert opened.opening.email == ""
        return_path = opened.opening.success_url.removeprefix("http://house")
        assert return_path == f"{path}/paid?lang=en"
        provider.pay(opened.opening.id)
        response = await guest.get(return_path, follow_redirects=True)
        assert "Show this at the door" in response.text
        assert await payment_of(platform, registration) == ("confirmed", 2500, 0)
        for text in (page, sent.text, response.text):
            assert "adalind" not in text.lower()
            assert order["link"] not in text
        assert (await guest.get(path[:-1] + ("a" if path[-1] != "a" else "b"))).status_code == 404


async def test_online_payment_is_not_offered_for_real_ticket_in_test_mode():
    async with running_console() as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        await platform.organizer.put("/v1/payment-account", json={"provider": "practice"})
        event = await platform.open_event(payment={"online": {}, "at_door": True}, **TWENTY_SEATS)
        link = (await platform.register(event, order_body(payment="at_door"))).json()["link"]
        phone, _ = await sign_in_phone(platform, sign_in, event)
        settings = (await phone.get(f"/door/{event}/settings")).json()
        assert (settings["cash"], settings["online"]) == (True, False)
        for path in (f"/r/{link}", f"/r/{link}/tickets"):
            page = (await platform.public.get(path)).text
            assert "€25 to pay" in page
            assert "Pay now" not in page
            assert f"/r/{link}/pay" not in page


def _decode_qr_svg(svg):
    side = int(re.search(r'viewBox="0 0 (\d+)', svg)[1])
    picture = Image.new("L", (side, side), 255)
    x = y = 0.0
    for command, first, second in re.findall(r"([Mmh])(-?[\d.]+)(?:[ ,]?(-?[\d.]+))?", svg.split(' d="')[-1]):
        if command == "h":
            for offset in range(int(first)):
                picture.putpixel((int(x) + offset, int(y)), 0)
            x += float(first)
        else:
            x, y = (x, y) if command == "m" else (0.0, 0.0)
            x = x + float(first)
            y = y + float(second)
    return zxingcpp.read_barcodes(picture.resize((side * 8, side * 8), Image.Resampling.NEAREST))[0].text


async def test_the_door_does_not_offer_an_early_price_that_is_over():
    """The last price stays, although its public sale has ended too."""
    steps = [
        {"key": "early", "price": {"amount_minor": 1500}, "closes_at": "2020-01-01T00:00:00Z"},
        {
            "key": "std",
            "price": {"amount_minor": 2000},
            "closes_at": "2020-02-01T00:00:00Z",
            "after": "early",
        },
    ]
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(categories=steps, payment={"at_door": True})
        phone, _ = await sign_in_phone(platform, sign_in, event)
        page = await phone.get(f"/door/{event}/box-office")
        assert re.findall(r'name="n\.(\w+)"', page.text) == ["std"]


async def test_door_sale_to_a_group_spans_price_steps_up_to_capacity():
    pools = [{"key": "room", "capacity": 3}, {"key": "early", "capacity": 1}]
    steps = [
        {"key": "early", "pools": ["room", "early"], "price": {"amount_minor": 1500}},
        {"key": "std", "pools": ["room"], "price": {"amount_minor": 2000}, "after": "early"},
    ]
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(pools=pools, categories=steps, payment={"at_door": True})
        phone, _ = await sign_in_phone(platform, sign_in, event)
        cashier = Browser(phone)
        assert "3 left" in await cashier.open(f"/door/{event}/box-office")
        assert "€55" in await cashier.send({"n.early": "3", "action": "preview"})
        assert "€55 in cash" in await cashier.send({"n.early": "3", "action": "at_door"})
