"""Tests the repair of the VAT that release 1.1.0 lost at each restart."""

import asyncio
import json
from contextlib import asynccontextmanager

import pytest

from tests.support.console.browsing import running_console
from tests.support.invoices.business import (
    post_payment,
    request_invoice,
)
from tests.support.outages import in_simulated_time
from tests.support.payments.restores import recorded_shop
from tests.support.platform import notices_of, running_platform
from veltrix.ops.audit import audit
from veltrix.ports.errors import Unavailable
from veltrix.ports.queries import Filter

LOST_VAT = "vat/lost"
"""Ada and Bo ordered for €119 at 19%, and Ada was invoiced. The rate then became 7% for new sales only. After
a restart, Bo was invoiced at 7%."""
SETTLED_S = 5


async def repair(platform):
    """Start deciding, and wait for the repair that follows the adoption of the rules."""
    await platform.start_processing()
    await platform.wait_for_rules_adoption()
    await asyncio.sleep(SETTLED_S)


@asynccontextmanager
async def repaired_platform(snapshot, **changes):
    async with running_platform(snapshot=snapshot, deciding=False, **changes) as platform:
        await repair(platform)
        yield platform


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
    async with running_console(snapshot=LOST_VAT, deciding=False) as (platform, _, sign_in):
        event, ada = platform.recorded["event"], platform.recorded["ada"]
        notices = await notices_of(platform)

        await repair(platform)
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
    """An order was invoiced at 19%, and the rate became 7% for new sales. No restart followed."""
    async with repaired_platform("vat/intact-14") as platform:
        event = platform.recorded["event"]
        assert (await vat_tasks(platform), await reported_tax(platform, event)) == ({}, [1900])


async def test_an_invoice_that_is_issued_again_on_its_own_leaves_the_task():
    async with repaired_platform(LOST_VAT) as platform:
        assert "wrong_invoices" in await vat_tasks(platform)
        await request_invoice(platform, platform.recorded["bo"])
        assert "wrong_invoices" not in await vat_tasks(platform)


async def test_the_invoices_of_a_correction_that_a_crash_has_lost_wait_for_the_organizer():
    """An order was invoiced at 19%. The rate of all sales became 7%, and the processes restarted at once."""
    async with repaired_platform("vat/lost-correction") as platform:
        event = platform.recorded["event"]
        assert await invoiced_rates(platform, event) == [[1900]]
        assert "€11.21 less" in (await vat_tasks(platform))["wrong_invoices"]
        (await platform.organizer.post(f"/v1/events/{event}/reissue-invoices")).raise_for_status()
        await asyncio.sleep(SETTLED_S)
        assert await invoiced_rates(platform, event) == [[1900, 1900, 700]]


@in_simulated_time
async def test_a_closed_month_stays_and_the_open_month_gets_the_correction_of_a_past_event():
    """An order at 19% for 20 March 2031 was paid after the loss, and booked at 7%. It is now April."""

    async def books(month):
        rates = (await shop.books(month)).job["taxes_together"]
        return {rate["tax_percent"]: rate["total_minor"] for rate in rates if rate["total_minor"]}

    async with recorded_shop("vat/closed-month") as shop:
        rows = shop.recorded["journal"]
        assert (await shop.get(f"/v1/events/{shop.event}"))["status"] == "ended"
        assert (await books("2031-03"), await books("2031-04")) == ({7: 11900}, {7: -11900, 19: 11900})
        assert (await shop.get("/v1/journal"))["items"][: len(rows)] == rows
        assert "€11.21 more in the books" in (await vat_tasks(shop.platform))["repaired_vat"]


@pytest.mark.parametrize("command", [b"restore_vat", b"settle_account"])
@pytest.mark.parametrize("disturbance", ["outage", "change"])
async def test_a_disturbed_repair_finishes_with_the_same_amounts(command, disturbance):
    async with running_platform(snapshot=LOST_VAT, deciding=False) as platform:
        event, bo = platform.recorded["event"], platform.recorded["bo"]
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
        await repair(platform)
        await asyncio.sleep(60)
        assert platform.log.append == append
        assert await charged_rates(platform, event) == [[((1900, 1),)]] * 2
        assert "€22.43 more" in (await vat_tasks(platform))["repaired_vat"]
        await assert_audit_passes(platform)


@pytest.mark.parametrize(("snapshot", "tax_minor"), [("vat/series", 1900), ("vat/corrected-series", 779)])
async def test_later_dates_and_passes_get_the_choice_that_their_series_has_lost(snapshot, tax_minor):
    """A pass and a ticket for the last date were sold at 19%. The first date's rate became 7% for new sales.

    After a restart, that edit was applied to the later dates, and both sales were charged at 7%. In the
    second snapshot, the organizer then set the rate of all sales to 10%, and to 7%.
    """
    async with repaired_platform(snapshot, partitions=3) as platform:
        for event in (platform.recorded["last_date"], platform.recorded["pass_sale"]):
            assert await reported_tax(platform, event) == [tax_minor]


async def test_a_ticket_gets_its_rate_back_after_several_changes_of_date():
    """A ticket for a series' first date was invoiced at 19%, and the later dates got 7% for new sales.

    After a restart, the ticket moved from each date to the next, and was charged at 7%.
    """
    async with repaired_platform("vat/changes-of-date", partitions=3) as platform:
        assert await charged_rates(platform, platform.recorded["last_date"]) == [[((1900, 1),)]]
        assert "1 invoice should be €11.21 more" in (await vat_tasks(platform))["wrong_invoices"]
        await assert_audit_passes(platform)


@pytest.mark.extended
@pytest.mark.parametrize("number", range(12))
async def test_a_repaired_sale_has_the_vat_of_the_same_sale_without_losses(number):
    """Each snapshot has 30 random sales, payments, invoices, transfers, edits and restarts.

    Half of the snapshots have lost VAT. The right values come from the same steps under rules 16.
    """
    async with repaired_platform(f"vat/random-sale-{number:02}") as platform:
        recorded, event = platform.recorded, platform.recorded["event"]
        rates = json.loads(json.dumps(await charged_rates(platform, event)))  # lists instead of tuples
        assert rates == recorded["right_rates"]
        assert await reported_tax(platform, event) == recorded["right_tax"]
        assert await invoiced_rates(platform, event) == recorded["invoiced_rates"]
        await assert_audit_passes(platform)
