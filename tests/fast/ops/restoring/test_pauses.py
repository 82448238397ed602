"""Tests that after a restore from backup, sales and draws (ticket lotteries) that may have lost data are
paused until the organizer resumes them.

An order placed after the backup is lost, so its seat could be sold twice. The restore detects such orders by
their payments at the (fake) provider, which become "unaccounted" items. The shop runs in simulated time, and
`settle()` lets its background work finish.
"""

import asyncio

import pytest

from tests.support.console.browsing import signed_in
from tests.support.draws import open_draw
from tests.support.outages import in_simulated_time
from tests.support.payments.restores import Buyer, restorable_shop

pytestmark = pytest.mark.extended


async def event_status(shop, event):
    return (await shop.get(f"/v1/events/{event}"))["status"]


@pytest.mark.parametrize("provider", ["stripe", "mollie"])
@in_simulated_time
async def test_only_the_event_with_a_lost_payment_is_paused(provider):
    async with restorable_shop(provider) as shop:
        other = await shop.platform.open_event(slug="other", title="Other", payment={"online": {}})
        backup = await shop.back_up()
        await shop.buy("Ada")
        report = await shop.restore(backup, pauses=True)
        assert {item.kind for item in report.open_items} == {"unknown_payment", "paused_sales"}
        await shop.start()
        assert await event_status(shop, shop.event) == "closed"
        assert await event_status(shop, other) == "open"
        browser = await signed_in(shop.platform, shop._members)
        assert "Paused sales" in await browser.open("/console/restore")
        form = {"csrf": browser.hidden_fields()["csrf"], "resume_sales": shop.event}
        await browser.client.post("/console/restore", data=form)
        assert "Mark as done" in await browser.open("/console/restore")
        assert await event_status(shop, shop.event) == "open"


@pytest.mark.parametrize("provider", ["stripe", "mollie"])
@in_simulated_time
async def test_a_lost_checkout_that_is_paid_later_pauses_its_event(provider):
    """Each payment pauses sales only once, however often it is reconciled."""
    async with restorable_shop(provider) as shop:
        other = await shop.platform.open_event(slug="other", title="Other", payment={"online": {}})
        backup = await shop.back_up()
        buyers = [await shop.check_out(await shop.order(name)) for name in ("Ada", "Ben")]
        assert not (await shop.restore(backup, pauses=True)).open_items
        await shop.start()
        for buyer in buyers:
            await shop.pay(buyer)
            assert await event_status(shop, shop.event) == "closed"
            assert await event_status(shop, other) == "open"
            assert "paused_sales" in await shop.tasks()
            await shop.post("/v1/restore/resolve", resume_sales=[shop.event])
            await shop.platform.service.foundation.stores.unaccounted.compare_again(
                "acme", shop.clock.now_ms()
            )
            await shop.settle()
            assert await event_status(shop, shop.event) == "open"


@in_simulated_time
async def test_organizer_can_add_a_lost_buyer_while_public_sales_are_paused():
    async with restorable_shop() as shop:
        backup = await shop.back_up()
        lost = await shop.buy("Ada")
        await shop.restore(backup, pauses=True)
        await shop.start()
        assert (await shop.platform.register(shop.event)).status_code == 409
        browser = await signed_in(shop.platform, shop._members)
        await browser.open(f"/console/events/{shop.event}/add")
        await browser.send({"name": "Ada", "email": "ada@example.org", "category": "std"})
        added, (item,) = Buyer(browser.page.url.path.rpartition("/")[2], ""), await shop.unaccounted()
        await shop.settle_item(item, "assign", registration=added.id)
        await shop.settle()
        assert await shop.balance(added) == ("confirmed", 2500)
        assert shop.refunds(lost) == []
        assert await event_status(shop, shop.event) == "closed"


@in_simulated_time
async def test_sales_are_paused_if_the_provider_is_unreachable():
    async with restorable_shop() as shop:
        backup, shop.reachable = await shop.back_up(), False
        await shop.restore(backup, pauses=True)
        await shop.start()
        assert (await shop.get("/v1/restore"))["paused_sales"] == [shop.event]
        await shop.post("/v1/restore/resolve", keep_closed=[shop.event])
        assert (await shop.get("/v1/restore"))["paused_sales"] == []
        assert await event_status(shop, shop.event) == "closed"


@in_simulated_time
async def test_draw_that_closed_since_the_backup_waits_for_the_organizer():
    """The entry period ends during the 660 s after the backup, so entries or a result may have been lost.

    `beacon=False` runs the draw without an external source of randomness. `event.draw` is None until the draw
    starts.
    """
    async with restorable_shop() as shop:
        draw = await open_draw(shop.platform, beacon=False, slug="draw")
        await draw.enter("Ada")
        backup = await shop.back_up()
        await asyncio.sleep(660)
        assert [item.kind for item in (await shop.restore(backup, pauses=True)).open_items] == ["paused_draw"]
        await shop.start()
        await asyncio.sleep(120)
        assert (await shop.platform.ledger.event(draw.event)).event.draw is None
        browser = await signed_in(shop.platform, shop._members)
        assert "1 entrant gets the result" in await browser.open("/console/restore")
        await browser.send({})
        await asyncio.sleep(120)
        assert (await shop.platform.ledger.event(draw.event)).event.draw.finished_ms
