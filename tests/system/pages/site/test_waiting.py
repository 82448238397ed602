"""Pages in a browser continue automatically after a database outage or a lost payment webhook."""

from __future__ import annotations

from tests.support.browser import browser
from tests.support.failing_database import FailingDatabase
from tests.support.payments.shop import create_held_order, online_shop, start_online_payment
from tests.support.platform import fast_settings, running_platform, until
from tests.support.serving import served
from tests.support.site.ticket_form import registrations
from veltrix.domain import limits
from veltrix.foundation.web.meters import NoMeters

HEADING = "document.querySelector('h1')?.textContent"


async def test_an_order_a_dialog_and_a_form_continue_after_outages(tmp_path, monkeypatch):
    """Server-side waiting for forms is turned off, so the scripts must retry."""
    monkeypatch.setattr(limits, "FORM_HELD_MAX_S", 0)
    database = FailingDatabase(monkeypatch)
    outcomes = []
    meters = NoMeters()
    meters.page_sent = outcomes.append
    async with (
        running_platform(fast_settings(queue_shown_after_s=0.01), meters=meters) as platform,
        served(platform) as url,
    ):
        await platform.wait_for_rules_adoption()
        event = await platform.open_event()
        await platform.public.get(f"/e/{event}")
        with browser(tmp_path) as tab:
            await tab.emulate(width=320, dark=False, language="en")
            database.fault = "refuses"
            await tab.open(f"{url}/e/{event}?step=details")
            await tab.fill({"Name": "Ada", "E-mail": "ada@example.org"})
            await tab.click("Buy now")
            await tab.until("!document.getElementById('line').hidden")
            database.fault = ""
            await tab.until(f"{HEADING}?.includes('You’re going') && document.readyState === 'complete'")

            database.fault = "refuses"
            await tab.run("document.querySelector('a[data-dialog][href*=cancel]').click()")
            await until(lambda: "waiting" in outcomes)
            database.fault = ""
            await tab.until("Boolean(document.querySelector('dialog[open] form'))")

            database.fault = "refuses"
            await tab.leave("document.querySelector('dialog[open] form').submit()")
            await tab.until(f"{HEADING} === 'One moment, please'")
            database.fault = ""
            await tab.until("Boolean(document.querySelector('article[data-page]'))")
        assert [row["status"] for row in await registrations(platform, event)] == ["cancelled"]


async def test_a_payer_gets_the_ticket_although_the_webhook_was_lost(tmp_path):
    """The payment's next regular poll is a day away."""
    async with online_shop() as (platform, provider, event), served(platform) as url:
        _, link = await create_held_order(platform, event)
        payment = await start_online_payment(platform, link)
        records = platform.service.foundation.stores.payments
        with browser(tmp_path) as tab:
            await tab.emulate(width=320, dark=False, language="en")
            await tab.open(f"{url}/r/{link}?done=paying")
            record = await records.get("acme", payment["id"])
            await records.change(record, record.value, due_ms=platform.clock.now_ms() + limits.DAY_MS)
            provider.pay_at(payment["url"])
            await tab.until(f"{HEADING}?.includes('You’re going')")


async def test_a_long_outage_does_not_use_up_the_checks_of_a_payment(tmp_path):
    """The first hundred checks fail, and follow each other without a pause."""
    outage = """
        let failures = 100;
        const [realFetch, realTimeout] = [fetch, setTimeout];
        fetch = async (...values) => failures-- > 0 ? { status: 503 } : realFetch(...values);
        setTimeout = (action, ms) => realTimeout(action, failures > 0 ? 0 : ms);
    """
    async with online_shop() as (platform, _, event), served(platform) as url:
        _, link = await create_held_order(platform, event)
        await start_online_payment(platform, link)
        with browser(tmp_path) as tab:
            await tab.run_on_new_pages(outage)
            await tab.open(f"{url}/r/{link}?done=paying")
            await tab.until("failures < 0")
