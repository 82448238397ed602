"""Tests the repair of the VAT that release 1.1.0 lost at each restart."""

import asyncio
from itertools import pairwise
from random import Random
from unittest.mock import AsyncMock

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
from tests.support.platform import new_idempotency_key, notices_of, order_body, running_platform
from tests.support.series.priced_dates import TIMES
from tests.support.series.series import create_weekly_series, fetch_dates
from veltrix.domain.rules_versions import Since
from veltrix.features.invoices.vat_repair import VatRepair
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


@pytest.mark.parametrize(("rules", "scans"), [(LOSING_RULES, 1), (Since.STORED_VAT, 0)])
async def test_only_an_update_from_the_losing_rules_scans_the_facts(monkeypatch, rules, scans):
    repair = AsyncMock()
    monkeypatch.setattr(VatRepair, "_repair", repair)
    async with invoicing_platform(rules_version=rules) as (platform, _):
        await update(platform)
        assert repair.await_count == scans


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


async def weekly_dates(platform):
    """Return the path of a new series with tickets at 19%, and its dates."""
    await asyncio.sleep(SETTLED_S)
    await restart(platform)
    series = await create_weekly_series(platform, event=await platform.open_event(**TIMES, **TAXED_EVENT))
    return f"/v1/series/{series}", [date["event"] for date in await fetch_dates(platform, series)]


async def change_series(platform, path, event, percent=None, **options):
    """Change the rate from a date on. Without a `percent`, apply that date's edits to the later ones."""
    patch = {"categories": [TAXED_EVENT["categories"][0] | {"tax_percent": percent}]} | options
    body = {"event": event} | ({"patch": patch} if percent else {})
    (await platform.organizer.post(f"{path}/changes", json=body)).raise_for_status()
    await asyncio.sleep(30)


@pytest.mark.parametrize(("corrections", "tax_minor"), [((), 1900), ((10, 7), 779)])
async def test_later_dates_and_passes_get_the_choice_that_their_series_has_lost(corrections, tax_minor):
    async with running_platform(rules_version=LOSING_RULES, partitions=3) as platform:
        path, dates = await weekly_dates(platform)
        offer = {"visits": 2, "months": 12, "price": {"amount_minor": 11900}}
        sale = (await platform.organizer.post(f"{path}/cards", json=offer)).json()
        await platform.register(sale["event"], order_body("Bo", 1, sale["offers"][0]["category"]))
        await register_buyer(platform, dates[-1])
        await change_vat(platform, dates[0], 7, keep_sold_vat=True)
        await platform.service.stop()
        await platform.start_registration()
        await change_series(platform, path, dates[0])
        for percent in corrections:
            await change_series(platform, path, dates[0], percent)
        for event in (dates[-1], sale["event"]):
            assert await charged_rates(platform, event) == [[((700, 1),)]]

        await update(platform)
        for event in (dates[-1], sale["event"]):
            assert await reported_tax(platform, event) == [tax_minor]


async def test_a_ticket_gets_its_rate_back_after_several_changes_of_date():
    async with running_platform(rules_version=LOSING_RULES, partitions=3) as platform:
        path, dates = await weekly_dates(platform)
        await platform.organizer.put("/v1/invoice-details", json=SELLER)
        await request_invoice(platform, (await register_buyer(platform, dates[0]))[0])
        await change_series(platform, path, dates[1], 7, keep_sold_vat=True)
        await restart(platform)
        for source, target in pairwise(dates):
            (order,) = await orders(platform, source)
            response = await platform.organizer.post(
                f"/v1/registrations/{order.id}/other-dates",
                json={"event": target},
                headers={"idempotency-key": new_idempotency_key()},
            )
            assert response.is_success, response.text
            await asyncio.sleep(SETTLED_S)
        assert await charged_rates(platform, dates[-1]) == [[((700, 1),)]]

        await update(platform)
        assert await charged_rates(platform, dates[-1]) == [[((1900, 1),)]]
        assert "1 invoice should be €11.21 more" in (await vat_tasks(platform))["wrong_invoices"]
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
    await register_buyer(platform, event, tickets=3)
    for step in range(30):
        order = random.choice([each for each in await orders(platform, event) if each.active_tickets()])
        action = random.choice(["buy", "pay", "invoice", "transfer", "vat", "vat", "edit", "restart"])
        if action == "buy":
            await register_buyer(platform, event, f"Buyer{step}", tickets=3)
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


@pytest.mark.extended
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
