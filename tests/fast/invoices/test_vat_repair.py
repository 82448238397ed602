"""Tests the repair of the VAT that release 1.1.0 lost at each restart."""

import asyncio
from random import Random

import pytest

from tests.support.console.browsing import running_console
from tests.support.invoices.business import (
    ADDRESS,
    SELLER,
    TAXED_EVENT,
    invoicing_platform,
    post_payment,
    register_buyer,
    request_invoice,
)
from tests.support.invoices.lost_vat import (
    LOSING_RULES,
    SETTLED_S,
    change_vat,
    damaged_event,
    restart,
    update,
)
from tests.support.outages import in_simulated_time
from tests.support.payments.restores import restorable_shop
from tests.support.platform import new_idempotency_key, notices_of, running_platform
from veltrix.ops.audit import audit
from veltrix.ports.errors import Unavailable
from veltrix.ports.queries import Filter


async def orders(platform, event):
    return await platform.ledger.registrations(Filter(event), -1, 100)


async def charged_rates(platform, event):
    return [[charge.rates for charge in order.account.charges] for order in await orders(platform, event)]


async def invoiced_rates(platform, event):
    """Return the rates of each order's invoices and credit notes."""
    return [
        [each.lines[0].tax_bp for each in order.invoices or ()] for order in await orders(platform, event)
    ]


async def reported_tax(platform, event):
    report = await platform.organizer.get(f"/v1/events/{event}/report?consistency=strong")
    return [line["tax_minor"] for line in report.json()["tickets"]]


async def vat_tasks(platform):
    tasks = (await platform.organizer.get("/v1/tasks")).json()["tasks"]
    return {task["kind"]: task["text"] for task in tasks if "VAT" in task["text"]}


async def assert_audit_passes(platform):
    report = await audit(platform.log, platform.ledger, lambda *_: None)
    assert report.passed, report.difference


async def test_the_repair_names_its_amounts_and_leaves_the_invoices_to_the_organizer():
    async with running_console(rules_version=LOSING_RULES) as (platform, _, sign_in):
        event, ada, _ = await damaged_event(platform)
        await asyncio.sleep(60)
        assert await vat_tasks(platform) == {}
        notices = await notices_of(platform)

        await update(platform)
        assert await notices_of(platform) == notices
        assert await reported_tax(platform, event) == [3800]
        tasks = await vat_tasks(platform)
        assert tasks["repaired_vat"].endswith("€22.43 more in the report")
        assert "€11.21 more" in tasks["wrong_invoices"]
        await post_payment(platform, ada, 100)
        assert await invoiced_rates(platform, event) == [[1900], [700]]

        owner = await sign_in()
        assert "1 invoice" in await owner.open(f"/console/events/{event}/reissue-invoices")
        await owner.send({})
        await asyncio.sleep(SETTLED_S)
        assert await invoiced_rates(platform, event) == [[1900], [700, 700, 1900]]
        assert list(await vat_tasks(platform)) == ["repaired_vat"]


async def test_an_event_that_lost_nothing_gets_no_task():
    async with invoicing_platform(rules_version=LOSING_RULES) as (platform, event):
        await request_invoice(platform, (await register_buyer(platform, event))[0])
        await change_vat(platform, event, 7, keep_sold_vat=True)
        await update(platform)
        assert (await vat_tasks(platform), await reported_tax(platform, event)) == ({}, [1900])


async def test_an_invoice_that_is_issued_again_on_its_own_leaves_the_task():
    async with running_platform(rules_version=LOSING_RULES) as platform:
        _, _, bo = await damaged_event(platform)
        await update(platform)
        assert "wrong_invoices" in await vat_tasks(platform)
        await request_invoice(platform, bo)
        assert "wrong_invoices" not in await vat_tasks(platform)


async def test_the_invoices_of_a_correction_that_a_crash_has_lost_wait_for_the_organizer():
    async with invoicing_platform(rules_version=LOSING_RULES) as (platform, event):
        await restart(platform)
        await request_invoice(platform, (await register_buyer(platform, event))[0])
        await change_vat(platform, event, 7)
        await restart(platform)
        await platform.service.stop()
        await platform.start_registration()
        await asyncio.sleep(60)
        await update(platform)
        assert await invoiced_rates(platform, event) == [[1900]]
        assert "€11.21 less" in (await vat_tasks(platform))["wrong_invoices"]
        (await platform.organizer.post(f"/v1/events/{event}/reissue-invoices")).raise_for_status()
        await asyncio.sleep(SETTLED_S)
        assert await invoiced_rates(platform, event) == [[1900, 1900, 700]]


@in_simulated_time
async def test_a_closed_month_stays_and_the_open_month_gets_the_correction_of_a_past_event():
    async def books(month):
        rates = (await shop.books(month)).job["taxes_together"]
        return {rate["tax_percent"]: rate["total_minor"] for rate in rates if rate["total_minor"]}

    times = {"starts_at": "2031-03-20T18:00", "ends_at": "2031-03-20T20:00"}
    async with restorable_shop(rules_version=LOSING_RULES, **TAXED_EVENT, **times) as shop:
        platform = shop.platform
        await restart(platform)
        ada, _ = await register_buyer(platform, shop.event)
        await change_vat(platform, shop.event, 7, keep_sold_vat=True)
        await restart(platform)
        await post_payment(platform, ada, 11900)
        await shop.skip_days(45)
        assert await books("2031-03") == {7: 11900}
        rows = (await shop.get("/v1/journal"))["items"]

        await update(platform)
        assert (await shop.get(f"/v1/events/{shop.event}"))["status"] == "ended"
        assert (await books("2031-03"), await books("2031-04")) == ({7: 11900}, {7: -11900, 19: 11900})
        assert (await shop.get("/v1/journal"))["items"][: len(rows)] == rows
        assert "€11.21 more in the books" in (await vat_tasks(platform))["repaired_vat"]


@pytest.mark.parametrize("command", [b"restore_vat", b"settle_account"])
@pytest.mark.parametrize("disturbance", ["outage", "change"])
async def test_a_disturbed_repair_finishes_with_the_same_amounts(command, disturbance):
    async with running_platform(rules_version=LOSING_RULES) as platform:
        event, _, bo = await damaged_event(platform)
        append = platform.log.append

        async def disturbed_append(partition, record):
            if command in record.value:
                platform.log.append = append
                if disturbance == "outage":
                    raise Unavailable("the log is down")
                await platform.organizer.patch(f"/v1/events/{event}", json={"title": "Renamed"})
                await post_payment(platform, bo, 100)
            return await append(partition, record)

        platform.log.append = disturbed_append
        await update(platform)
        await asyncio.sleep(60)
        assert platform.log.append == append
        assert await charged_rates(platform, event) == [[((1900, 1),)]] * 2
        assert "€22.43 more" in (await vat_tasks(platform))["repaired_vat"]
        await assert_audit_passes(platform)


def random_patch(random):
    food = {"title": "Food", "amount_minor": random.choice([2000, 3000]), "tax_percent": 7}
    ticket_type = {
        "key": "std",
        "price": {"amount_minor": random.choice([10000, 12000])},
        "tax_percent": random.choice([7, 16, 19]),
        "tax_parts": random.choice([[], [food], [food]]),
    }
    return {"categories": [ticket_type], "keep_sold_vat": random.random() < 0.8}


async def play_sale(platform, event, random, *, loses_vat):
    """Sell, change orders and edit the event, while processes of both releases take turns."""
    await register_buyer(platform, event, seats=3)
    for step in range(30):
        order = random.choice([each for each in await orders(platform, event) if each.active_tickets()])
        action = random.choice(["buy", "pay", "invoice", "transfer", "vat", "vat", "edit", "restart"])
        if action == "buy":
            await register_buyer(platform, event, f"Buyer{step}", seats=3)
        elif action == "pay":
            await post_payment(platform, order.id, 100)
        elif action == "invoice" and not order.account.buyers:
            await request_invoice(platform, order.id, ADDRESS)
        elif action == "transfer" and len(order.active_tickets()) > 1:
            recipient = {"name": "Friend", "email": f"friend{step}@example.org"}
            response = await platform.organizer.post(
                f"/v1/registrations/{order.id}/transfer",
                json={"contact": recipient, "seat": order.active_tickets()[-1].number},
                headers={"idempotency-key": new_idempotency_key()},
            )
            assert response.is_success, response.text
        elif action in ("vat", "edit"):
            patch = random_patch(random) if action == "vat" else {"title": f"Title {step}"}
            (await platform.organizer.patch(f"/v1/events/{event}", json=patch)).raise_for_status()
            await asyncio.sleep(SETTLED_S)
        elif action == "restart":
            await restart(platform, stores_vat=random.random() < 0.4 or not loses_vat)
    await asyncio.sleep(SETTLED_S)


@pytest.mark.parametrize("seed", range(12))
async def test_a_repaired_sale_has_the_vat_of_the_same_sale_under_the_newest_rules(seed):
    options = {"pools": [{"key": "main", "capacity": 100}]}
    async with invoicing_platform(SELLER, **options) as (platform, event):
        await play_sale(platform, event, Random(seed), loses_vat=False)
        expected = await charged_rates(platform, event), await reported_tax(platform, event)
    async with invoicing_platform(SELLER, LOSING_RULES, **options) as (platform, event):
        await play_sale(platform, event, Random(seed), loses_vat=True)
        await assert_audit_passes(platform)
        invoices = await invoiced_rates(platform, event)
        await update(platform)
        assert (await charged_rates(platform, event), await reported_tax(platform, event)) == expected
        assert await invoiced_rates(platform, event) == invoices
        await assert_audit_passes(platform)
