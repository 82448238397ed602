"""Tests that a sale has the same VAT in the report, the journal, its invoice and the books."""

import asyncio
from collections import Counter

import pytest

from tests.support.console.browsing import form_of, running_console
from tests.support.invoices.bookings import invoices
from tests.support.invoices.business import SELLER, TAXED_EVENT, register_buyer, request_invoice
from tests.support.outages import in_simulated_time
from tests.support.payments.restores import recorded_shop, restorable_shop
from tests.support.platform import order_body
from tests.support.rescheduling import move_clock_to_utc
from tests.support.series.priced_dates import TIMES
from tests.support.series.series import create_weekly_series, fetch_dates

MARCH, APRIL = "2031-03", "2031-04"


def ticket_types(percent, price_minor=11900, **fields):
    return [{"key": "std", "price": {"amount_minor": price_minor}, "tax_percent": percent} | fields]


async def change(shop, types, **options):
    response = await shop.platform.organizer.patch(
        f"/v1/events/{shop.event}", json={"categories": types} | options
    )
    assert response.status_code == 200, response.text
    await shop.settle()


async def reported_tax(platform, event):
    report = await platform.organizer.get(f"/v1/events/{event}/report?consistency=strong")
    return report.json()["tickets"][0]["tax_minor"]


async def journal(shop):
    """Return the charged amounts by percentage."""
    amounts = Counter()
    for row in (await shop.get("/v1/journal"))["items"]:
        if row["charge"]:
            amounts[row["charge"]["tax_bp"] / 100] += row["amount_minor"]
    return {percent: minor for percent, minor in amounts.items() if minor}


async def books(shop, month):
    rates = (await shop.books(month)).job["taxes_together"]
    return {rate["tax_percent"]: rate["total_minor"] for rate in rates if rate["total_minor"]}


async def invoice(shop, buyer):
    await shop.platform.organizer.put("/v1/invoice-details", json=SELLER)
    await request_invoice(shop.platform, buyer.id)


@in_simulated_time
async def test_a_correction_is_booked_in_the_open_month_with_new_documents():
    async with restorable_shop(categories=ticket_types(7)) as shop:
        ada, _ = await shop.buy("Ada"), await shop.buy("Bo")
        await invoice(shop, ada)
        await shop.skip_days(30)
        assert await books(shop, MARCH) == {7: 23800}
        await change(shop, ticket_types(19))
        assert await reported_tax(shop.platform, shop.event) == 3800
        assert await journal(shop) == {19: 23800}
        assert await invoices(shop.platform, ada.id) == [(False, 11900), (True, 11900), (False, 11900)]
        assert await books(shop, MARCH) == {7: 23800}
        assert await books(shop, APRIL) == {7: -23800, 19: 23800}


@in_simulated_time
async def test_sold_tickets_keep_their_rate_until_a_correction():
    async with restorable_shop(categories=ticket_types(0)) as shop:
        ada = await shop.buy("Ada")
        await change(shop, ticket_types(19), keep_sold_vat=True)
        await shop.buy("Bo")
        await invoice(shop, ada)
        assert await reported_tax(shop.platform, shop.event) == 1900
        assert await journal(shop) == await books(shop, MARCH) == {0: 11900, 19: 11900}
        await change(shop, ticket_types(7))
        assert await journal(shop) == await books(shop, MARCH) == {7: 23800}


@in_simulated_time
async def test_a_rate_that_was_corrected_under_earlier_rules_stays_corrected():
    """Under rules 13, Ada's ticket was invoiced at 0%. The correction to 19% did not reach the journal."""
    async with recorded_shop("vat/corrected-rate") as shop:
        ada = shop.recorded_buyer("Ada")
        await shop.skip_days(1)
        assert (await reported_tax(shop.platform, shop.event), await journal(shop)) == (1900, {19: 11900})
        assert len(await invoices(shop.platform, ada.id)) == 1


@in_simulated_time
async def test_a_new_price_keeps_the_parts_of_a_sale_and_a_correction_reaches_its_fee():
    food = [{"title": "Food", "amount_minor": 3000, "tax_percent": 7}]
    async with restorable_shop(categories=ticket_types(19, 10000, tax_parts=food)) as shop:
        ada, bo = await shop.buy("Ada"), await shop.buy("Bo")
        await shop.cancel(bo)
        await change(shop, ticket_types(19, 15000, tax_parts=food))
        await invoice(shop, ada)
        assert await journal(shop) == await books(shop, MARCH) == {19: 8400, 7: 3600}
        await change(shop, ticket_types(19, 15000))
        assert await journal(shop) == await books(shop, MARCH) == {19: 12000}


@in_simulated_time
async def test_corrections_keep_the_split_of_a_sale_at_an_earlier_price():
    def dinner(percent, price_minor, food_percent=7):
        food = {"title": "Food", "amount_minor": 3000, "tax_percent": food_percent}
        return ticket_types(percent, price_minor, tax_parts=[food])

    async with restorable_shop(categories=dinner(19, 10000)) as shop:
        await invoice(shop, await shop.buy("Ada"))
        await change(shop, dinner(19, 12000))
        await shop.buy("Bo")
        for percent, food_percent in ((16, 7), (16, 5), (19, 7)):
            await change(shop, dinner(percent, 12000, food_percent))
            expected = {percent: 16000, food_percent: 6000}
            assert await journal(shop) == await books(shop, MARCH) == expected


@pytest.mark.parametrize(("choice", "tax_minor"), [("", 779), ("1", 1900)])
@pytest.mark.parametrize("page", ["vat", "tickets"])
async def test_the_console_asks_whether_sold_tickets_change(page, choice, tax_minor):
    async with running_console() as (platform, _, sign_in):
        event, owner = await platform.open_event(**TAXED_EVENT), await sign_in()
        path = f"/console/events/{event}"
        assert "keep_sold_vat" not in await owner.open(f"{path}/vat")
        await register_buyer(platform, event)
        if page == "vat":
            assert "1 sold ticket" in await owner.open(f"{path}/vat")
            await owner.send({"percent": "7", "keep_sold_vat": choice})
        else:
            fields = form_of(await owner.open(f"{path}/tickets?edit=t-std"))
            await owner.send(fields | {"t0.tax": "7", "keep_sold_vat": choice})
            assert "sold tickets" in owner.confirmation
        assert (await platform.organizer.get(f"/v1/events/{event}")).json()["categories"][0][
            "tax_percent"
        ] == 7
        assert await reported_tax(platform, event) == tax_minor


@pytest.mark.parametrize(("keeps_sold", "tax_minor"), [(False, 779), (True, 1900)])
async def test_the_choice_reaches_later_dates_and_passes(keeps_sold, tax_minor):
    async with running_console() as (platform, _, _):
        first = await platform.open_event(**TIMES, **TAXED_EVENT)
        series = await create_weekly_series(platform, event=first)
        later = (await fetch_dates(platform, series))[-1]["event"]
        path = f"/v1/series/{series}"
        offer = {"visits": 2, "months": 12, "price": {"amount_minor": 11900}}
        sale = (await platform.organizer.post(f"{path}/cards", json=offer)).json()
        await register_buyer(platform, later)
        await platform.register(sale["event"], order_body("Bo", 1, sale["offers"][0]["category"]))
        patch = {"categories": ticket_types(7), "keep_sold_vat": keeps_sold}
        (
            await platform.organizer.post(f"{path}/changes", json={"event": first, "patch": patch})
        ).raise_for_status()
        await asyncio.sleep(30)
        for event in (later, sale["event"]):
            assert (await platform.ledger.event(event)).event.spec.ticket_types[0].tax_bp == 700
            assert await reported_tax(platform, event) == tax_minor


@pytest.mark.parametrize("is_series", [False, True])
async def test_a_correction_to_the_same_rate_names_the_steps_that_work(is_series):
    async with running_console() as (platform, _, sign_in):
        event = edited = await platform.open_event(**TIMES, **TAXED_EVENT)
        if is_series:
            edited = await create_weekly_series(platform, event=event)
            event = (await fetch_dates(platform, edited))[-1]["event"]
        await register_buyer(platform, event)
        owner = await sign_in()

        async def save(percent, *, keeps_sold):
            await owner.open(f"/console/events/{edited}/vat")
            page = await owner.send({"percent": percent, "keep_sold_vat": "1" if keeps_sold else ""})
            await asyncio.sleep(30)
            return "no ticket was corrected" in page, await reported_tax(platform, event)

        assert await save("7", keeps_sold=True) == (False, 1900)
        assert await save("7", keeps_sold=False) == (True, 1900)
        assert await save("19", keeps_sold=True) == (False, 1900)
        assert await save("7", keeps_sold=False) == (False, 779)


async def test_an_event_that_is_over_has_no_vat_form():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**TIMES, **TAXED_EVENT)
        await move_clock_to_utc("2031-03-22T10:00")
        owner = await sign_in()
        page = await owner.open(f"/console/events/{event}/vat")
        assert "keeps its VAT" in page and 'name="percent"' not in page
        refusal = await owner.send({"percent": "7", "key": "a-form-that-was-left-open"})
        assert (owner.page.status_code, refusal.count("The event is over.")) == (409, 1)
