"""Tests of reconciliation with the payment provider after a restore or a refund in the provider's dashboard.

Missing payments and refunds are recorded ("taken over"), and the rest is reported as open items for the
organizer. A `RECORD_STORES` restore resets the payment records but keeps the command log.

`shop.double` is a fake Stripe or Mollie, a buyer's `page` is their checkout there, and `shop.settle()` lets
webhooks and background work finish. A ticket costs €25, of which a cancellation refunds €20. A booking covers
several dates of a series with one payment.
"""

from __future__ import annotations

import asyncio
import json

import pytest

from tests.payment_doubles import stripe
from tests.payment_doubles.double import Fault
from tests.support.invoices.bookings import invoices
from tests.support.invoices.business import COMPANY, SELLER, workbook_rows
from tests.support.outages import advance_hours, in_simulated_time
from tests.support.payments.refund_files import RefundFileClient
from tests.support.payments.refunds import cancel_as_attendee
from tests.support.payments.restores import (
    ALL_STORES,
    EVENT,
    RECORD_STORES,
    Buyer,
    recorded_shop,
    restorable_shop,
)
from tests.support.platform import EVENT as PLAIN_EVENT
from tests.support.platform import notices_of, order_body
from tests.support.series.bookings import book, booking_body, paid_dates
from tests.support.series.courses import create_course_series
from veltrix.domain.limits import INVOICE_DEBOUNCE_S
from veltrix.features.payments.online.purchases import Purchases
from veltrix.features.payments.online.refunds import OnlineRefundProcessor

pytestmark = pytest.mark.extended

PROVIDERS = pytest.mark.parametrize("provider", ["stripe", "mollie"])
RESTORE_SCOPES = pytest.mark.parametrize("parts", [ALL_STORES, RECORD_STORES], ids=["everything", "records"])


def open_payment_items(report):
    """Return the kind, e-mail address and amount of each open item about a payment."""
    details = [item.details for item in report.open_items if "payment" in item.details]
    return sorted((item["kind"], item["email"], item["amount_minor"]) for item in details)


@pytest.mark.parametrize(
    ("provider", "is_recorded"), [("stripe", False), ("mollie", False), ("stripe", True)]
)
@in_simulated_time
async def test_restore_records_provider_activity_since_the_backup(provider, is_recorded):
    """In the snapshot, the first four buyers have paid under rules 10."""
    async with recorded_shop("online/four-buyers") if is_recorded else restorable_shop(provider) as shop:
        shop.double.page_size = 2
        ada, bo, eve, fay = [
            shop.recorded_buyer(name) if is_recorded else await shop.buy(name)
            for name in ("Ada", "Bo", "Eve", "Fay")
        ]
        cleo = await shop.order("Cleo")
        dan = await shop.check_out(await shop.order("Dan"))
        backup = await shop.back_up()
        await shop.pay(dan)
        await shop.pay(await shop.check_out(cleo))
        gus = await shop.buy("Gus")
        await shop.refund(ada, 250)
        await shop.cancel(bo)
        await shop.cancel(eve)
        shop.double.dispute(fay.page)

        report = await shop.restore(backup)
        assert open_payment_items(report) == [
            ("refunded_ticket", "ada@example.org", 250),
            ("refunded_ticket", "bo@example.org", 2000),
            ("refunded_ticket", "eve@example.org", 2000),
            ("unknown_payment", "gus@example.org" if provider == "stripe" else None, 2500),
        ]
        (unknown,) = [item for item in report.open_items if item.kind == "unknown_payment"]
        assert all(text in unknown.said for text in ("Card Holder", "€25.00", gus.page))
        assert report.counts == {"payments": 7, "payments_taken_over": 2, "refunds_taken_over": 3}
        assert (report.to_json()["verdict"], report.can_start) == ("OPEN", True)
        assert not any("refund" in kind for kind in await notices_of(shop.platform))

        await shop.start()
        balances = [await shop.balance(buyer) for buyer in (ada, bo, cleo, dan)]
        assert balances == [("confirmed", minor) for minor in (2250, 500, 2500, 2500)]
        (problem,) = (await shop.get(f"/v1/events/{shop.event}/online-payment-problems"))["items"]
        assert (problem["id"], problem["disputed"]) == (fay.payment, True)
        await shop.cancel(ada)
        await shop.cancel(bo)
        await shop.refund(eve, 125)
        for buyer, refunds in ((ada, [250, 1750]), (bo, [2000]), (eve, [2000, 125])):
            assert shop.refunds(buyer) == await shop.reported_refunds(buyer) == refunds

        items = {item["kind"]: item for item in await shop.unaccounted()}
        assert items["refunded_ticket"]["registration"] == eve.id
        assert (await shop.settle_item(items["refunded_ticket"], "handled"))["state"] == "handled"
        for _ in range(2):
            assert (await shop.settle_item(items["unknown_payment"], "refund"))["state"] == "refunded"
        assert shop.refunds(gus) == [2500]
        assert await shop.unaccounted() == []
        assert await shop.differences() == []
        report = await shop.restore()
        assert (open_payment_items(report), report.counts["refunds_taken_over"]) == ([], 0)
        assert report.passed


@in_simulated_time
async def test_records_that_are_older_than_the_log_are_completed():
    """A cluster's log still has every command, so nothing is booked twice or reported as open."""
    async with restorable_shop() as shop:
        ada, bo = await shop.buy("Ada"), await shop.buy("Bo")
        backup = await shop.back_up()
        cleo = await shop.buy("Cleo", 2)
        dan = await shop.check_out(await shop.order("Dan"))
        eve = await shop.check_out(await shop.order("Eve"))
        await shop.cancel(ada)
        await shop.cancel(cleo, last_ticket=True)
        shop.reachable = False
        await shop.cancel(bo)
        shop.reachable = True
        assert shop.double.pay(dan.page)

        assert open_payment_items(await shop.restore(backup, RECORD_STORES)) == []
        await shop.start()
        await shop.pay(await shop.check_out(eve))
        assert [(await shop.balance(buyer))[1] for buyer in (ada, bo, cleo, dan, eve)] == [
            500,
            500,
            3000,
            2500,
            2500,
        ]
        await shop.cancel(cleo)
        for buyer, refunds in ((ada, [2000]), (bo, [2000]), (cleo, [2000, 2000])):
            assert shop.refunds(buyer) == await shop.reported_refunds(buyer) == refunds
        assert await shop.differences() == []


@PROVIDERS
@in_simulated_time
async def test_a_refund_that_only_the_log_knows_is_sent(provider):
    """The refund's money was reserved, but the provider had not yet accepted the request."""
    async with restorable_shop(provider) as shop:
        ada = await shop.buy("Ada")
        backup = await shop.back_up()
        shop.double.faults.extend([Fault.BUSY] * 100)
        await shop.cancel(ada)
        await shop.restore(backup, RECORD_STORES)
        shop.double.faults.clear()
        await shop.start()
        assert shop.refunds(ada) == [2000]
        assert await shop.balance(ada) == ("cancelled", 500)


@in_simulated_time
async def test_reconciliation_waits_for_an_unreachable_provider_without_double_refunds():
    """If the organizer unknowingly repeats a lost refund, it is not sent and is reported as a problem."""
    async with restorable_shop() as shop:
        ada = await shop.buy("Ada")
        bo = await shop.buy("Bo")
        cleo = await shop.order("Cleo")
        backup = await shop.back_up()
        await shop.cancel(ada)
        await shop.refund(bo, 1000)
        await shop.pay(await shop.check_out(cleo))
        await shop.buy("Gus")
        shop.reachable = False
        report = await shop.restore(backup)
        (item,) = [item for item in report.open_items if item.kind == "not_compared"]
        assert "Stripe cannot be reached" in item.said
        assert report.passed is False
        assert report.can_start is True

        await shop.start()
        await shop.cancel(ada)
        await shop.refund(bo, 1000)
        await advance_hours(hours=3)
        shop.reachable = True
        await shop.settle()
        assert (shop.refunds(ada), shop.refunds(bo)) == ([2000], [1000])
        balances = [await shop.balance(buyer) for buyer in (ada, bo, cleo)]
        assert balances == [("cancelled", 500), ("confirmed", 1500), ("confirmed", 2500)]
        (problem,) = (await shop.get(f"/v1/events/{shop.event}/online-payment-problems"))["items"]
        assert "already made another refund" in problem["refunds"][0]["detail"]
        assert sorted(item["email"] for item in await shop.unaccounted()) == [
            "bo@example.org",
            "gus@example.org",
        ]


@PROVIDERS
@in_simulated_time
async def test_a_forgotten_checkout_may_be_paid_after_the_restore(provider):
    """If a new checkout with the same id is paid too, the duplicate payment is refunded."""
    async with restorable_shop(provider) as shop:
        ada, bo = await shop.order("Ada"), await shop.order("Bo")
        backup = await shop.back_up()
        await shop.check_out(ada)
        await shop.check_out(bo)
        assert (await shop.restore(backup)).passed
        await shop.start()
        await shop.pay(ada)
        assert await shop.balance(ada) == ("confirmed", 2500)

        again = await shop.pay(await shop.check_out(Buyer(bo.id, bo.link)))
        assert again.payment == bo.payment
        assert again.page != bo.page
        await shop.pay(bo)
        await advance_hours(hours=1)
        assert sorted([shop.refunds(bo), shop.refunds(again)]) == [[], [2500]]
        assert await shop.balance(bo) == ("confirmed", 2500)
        assert await shop.differences() == []


@in_simulated_time
async def test_a_hold_ends_although_only_the_log_knows_its_checkout():
    """Money that arrives after the expiry is treated as a late payment."""
    async with restorable_shop() as shop:
        ada = await shop.order("Ada")
        response = await book(shop.platform, booking_body(await paid_dates(shop.platform, [5, 5])))
        links = [date["link"] for date in response.json()["dates"]]
        dates = [Buyer(shop.platform.signer.read_link(link).registration, link) for link in links]
        backup = await shop.back_up()
        await shop.check_out(ada)
        await shop.check_out(dates[0])
        await shop.restore(backup, RECORD_STORES)
        await shop.start()
        await asyncio.sleep(35 * 60)
        assert [await shop.balance(buyer) for buyer in (ada, *dates)] == [("expired", 0)] * 3
        await shop.pay(ada)
        assert await shop.balance(ada) == ("confirmed", 2500)
        assert await shop.differences() == []


@pytest.mark.parametrize("outage_s", [0, 600])
@in_simulated_time
async def test_a_hold_with_a_forgotten_checkout_waits_for_the_provider(outage_s):
    """The buyer pays at the last moment, and no webhook arrives."""
    async with restorable_shop() as shop:
        ada = await shop.order("Ada")
        ends_s = shop.clock.now_s() + 30 * 60
        backup = await shop.back_up()
        await shop.check_out(ada)
        await shop.restore(backup, RECORD_STORES)
        await shop.start()
        await asyncio.sleep(ends_s - 5 - shop.clock.now_s())
        assert shop.double.pay(ada.page)
        shop.reachable = False
        await asyncio.sleep(outage_s)
        assert await shop.balance(ada) == ("held", 0)
        shop.reachable = True
        await asyncio.sleep(300)
        assert await shop.balance(ada) == ("confirmed", 2500)


@RESTORE_SCOPES
@PROVIDERS
@in_simulated_time
async def test_a_payment_for_several_dates_is_divided_again(provider, parts):
    async with restorable_shop(provider) as shop:
        response = await book(shop.platform, booking_body(await paid_dates(shop.platform, [5, 5])))
        links = [date["link"] for date in response.json()["dates"]]
        dates = [Buyer(shop.platform.signer.read_link(link).registration, link) for link in links]
        backup = await shop.back_up()
        await shop.pay(await shop.check_out(dates[0]))
        assert (await shop.restore(backup, parts)).passed
        await shop.start()
        assert [await shop.balance(date) for date in dates] == [("confirmed", 2500)] * 2


async def paid_booking(shop, **overrides):
    """Return three dates paid with one payment, each refundable by 2000 minor units."""
    events = await paid_dates(shop.platform, [5] * 3, refund_steps=EVENT["refund_steps"])
    links = [
        date["link"]
        for date in (await book(shop.platform, booking_body(events, **overrides))).json()["dates"]
    ]
    dates = [Buyer(shop.platform.signer.read_link(link).registration, link) for link in links]
    await shop.pay(await shop.check_out(dates[0]))
    return dates


async def cancel_together(shop, dates):
    for date in dates:
        assert (await cancel_as_attendee(shop.platform, date.link)).status_code == 200
    await shop.settle()


@pytest.mark.parametrize("recorded", [0, 1, 3])
@in_simulated_time
async def test_lost_record_of_a_combined_refund_is_rebuilt_from_the_ledger(recorded, monkeypatch):
    """`recorded` is how many of the refund's three parts were recorded as sent before the restore."""
    async with restorable_shop() as shop:
        dates = await paid_booking(shop)
        backup = await shop.back_up()
        record_result = OnlineRefundProcessor._record_result

        async def record_some(self, draft, refund, *rest):
            is_recorded = draft.value.refunds.index(refund) < recorded
            return is_recorded and await record_result(self, draft, refund, *rest)

        with monkeypatch.context() as patch:
            patch.setattr(OnlineRefundProcessor, "_record_result", record_some)
            await cancel_together(shop, dates)
            assert open_payment_items(await shop.restore(backup, RECORD_STORES)) == []
        await shop.start()
        assert shop.refunds(dates[0]) == [6000]
        assert [await shop.balance(date) for date in dates] == [("cancelled", 500)] * 3
        assert await shop.unaccounted() == await shop.differences() == []
        shop.double.settle_refund(shop.double.payments[dates[0].page].refunds[0].id, "failed")
        await shop.settle()
        assert [await shop.balance(date) for date in dates] == [("cancelled", 2500)] * 3


@in_simulated_time
async def test_a_refund_of_several_dates_is_not_repeated_after_a_restore():
    async with restorable_shop() as shop:
        dates = await paid_booking(shop)
        backup = await shop.back_up()
        await cancel_together(shop, dates)
        await shop.restore(backup)
        await shop.start()
        await cancel_together(shop, dates)
        assert shop.refunds(dates[0]) == [6000]


@in_simulated_time
async def test_a_refund_of_several_dates_leaves_out_what_the_dashboard_has_refunded():
    async with restorable_shop() as shop:
        dates = await paid_booking(shop)
        shop.double.refund_in_dashboard(dates[0].page, 1000)
        await shop.settle()
        await cancel_together(shop, dates)
        assert shop.refunds(dates[0]) == [1000, 5000]


@in_simulated_time
async def test_a_refund_in_the_dashboard_corrects_the_invoice_of_a_booking():
    """Without the correction, the invoice would demand the refunded amount again.

    Invoices are listed as (is credit note, cents).
    """
    async with restorable_shop() as shop:
        await shop.platform.organizer.put("/v1/invoice-details", json=SELLER)
        dates = await paid_booking(shop, invoice=COMPANY)
        await advance_hours(INVOICE_DEBOUNCE_S + 10)
        assert await invoices(shop.platform, dates[0].id) == [(False, 7500)]
        shop.double.refund_in_dashboard(dates[0].page, 3000)
        await shop.settle()
        await advance_hours(INVOICE_DEBOUNCE_S + 10)
        assert sum([(await shop.balance(date))[1] for date in dates]) == 4500
        assert await invoices(shop.platform, dates[0].id) == [(False, 7500), (True, 7500), (False, 4500)]


@in_simulated_time
async def test_a_payment_is_divided_if_the_backup_has_the_checkout_of_only_one_date(monkeypatch):
    async with restorable_shop() as shop:
        response = await book(shop.platform, booking_body(await paid_dates(shop.platform, [5, 5])))
        links = [date["link"] for date in response.json()["dates"]]
        dates = [Buyer(shop.platform.signer.read_link(link).registration, link) for link in links]
        open_checkout = Purchases._open

        async def open_first(self, record, registration, name):
            if registration.id == dates[0].id:
                return await open_checkout(self, record, registration, name)
            return None

        with monkeypatch.context() as patch:
            patch.setattr(Purchases, "_open", open_first)
            await shop.post(f"/v1/registrations/{dates[0].id}/online-payments")
            backup = await shop.back_up()
        await shop.settle()
        await shop.pay(await shop.check_out(dates[0]))
        await shop.restore(backup)
        await shop.start()
        assert [await shop.balance(date) for date in dates] == [("confirmed", 2500)] * 2


@in_simulated_time
async def test_money_without_a_registration_is_in_the_books_until_it_is_assigned():
    """A fully refunded payment is no open item. Assigning a payment also assigns its refunds."""
    async with restorable_shop() as shop:
        backup = await shop.back_up()
        gus, hal = await shop.buy("Gus", 2), await shop.buy("Hal")
        await shop.refund(gus, 2500)
        await shop.refund(hal, 2500)
        assert open_payment_items(await shop.restore(backup)) == [
            ("unknown_payment", "gus@example.org", 2500)
        ]
        await shop.start()
        (item,), new_order = await shop.unaccounted(), await shop.order("Gus")
        path = f"/v1/unaccounted-payments/{item['id']}/settle"
        refused = await shop.platform.organizer.post(path, json={"action": "assign", "registration": "reg_0"})
        assert refused.status_code == 404
        assert (await shop.settle_item(item, "assign", registration=new_order.id))["state"] == "assigned"
        assert (await shop.platform.organizer.post(path, json={"action": "refund"})).is_client_error
        await shop.settle()
        assert await shop.balance(new_order) == ("confirmed", 2500)
        assert shop.refunds(gus) == [2500]
        _, money, *_, unaccounted = (await workbook_rows(shop.platform, "2031-03"))[:6]
        assert sorted(row[-1] for row in money) == [-25, 50]
        assert sorted(row[-1] for row in unaccounted) == [-25, -25, -25, 25, 50]
        assert {row[2][:3] for row in unaccounted} == {"pi_"}
        assert (await shop.restore()).passed


@PROVIDERS
@in_simulated_time
async def test_the_refund_of_an_unknown_payment_survives_faults(provider):
    """The refund is sent once despite a lost response. If it fails, the item is reopened."""
    async with restorable_shop(provider) as shop:
        backup = await shop.back_up()
        gus = await shop.buy("Gus")
        await shop.restore(backup)
        await shop.start()
        shop.double.faults.append(Fault.LOST)
        assert (await shop.settle_item((await shop.unaccounted())[0], "refund"))["state"] == "refunding"
        await shop.settle()
        assert shop.refunds(gus) == [2500]
        assert await shop.unaccounted() == []
        shop.double.settle_refund(shop.double.payments[gus.page].refunds[0].id, "failed")
        await advance_hours(hours=25)
        (item,) = await shop.unaccounted()
        assert item["state"] == "open"
        assert item["amount_minor"] == 2500
        assert item["detail"] == ("expired_or_canceled_card" if provider == "stripe" else "")


@in_simulated_time
async def test_restore_works_with_a_narrow_key_and_skips_other_installations():
    """Without permission to read charges, each payment is read separately.

    A return link that was not signed here marks another installation's payment.
    """
    async with restorable_shop() as shop:
        account = {"provider": "stripe", "secret": stripe.NARROW_KEY}
        assert (await shop.platform.organizer.put("/v1/payment-account", json=account)).status_code == 200
        ada = await shop.buy("Ada")
        backup = await shop.back_up()
        await shop.cancel(ada)
        foreign = shop.double.payments[(await shop.buy("Gus")).page]
        foreign.sent["success_url"] = f"https://other.example/r/r1{'a' * 42}/paid"
        report = await shop.restore(backup)
        assert open_payment_items(report) == [("refunded_ticket", "ada@example.org", 2000)]
        assert json.dumps(report.to_json())


@PROVIDERS
@in_simulated_time
async def test_a_refund_in_the_dashboard_is_not_made_again(provider):
    """The dashboard refund is deducted from later refunds, whether or not its webhook has arrived."""
    async with restorable_shop(provider) as shop:
        ada, bo = await shop.buy("Ada", 2), await shop.buy("Bo", 2)
        shop.double.refund_in_dashboard(ada.page, 2000)
        await shop.settle()
        assert [item["registration"] for item in await shop.unaccounted()] == [ada.id]
        shop.double.refund_in_dashboard(bo.page, 1500)
        shop.double.notices.clear()
        await shop.cancel(ada, last_ticket=True)
        await shop.cancel(bo, last_ticket=True)
        assert (shop.refunds(ada), shop.refunds(bo)) == ([2000], [1500, 500])
        assert [await shop.balance(buyer) for buyer in (ada, bo)] == [("confirmed", 3000)] * 2
        assert await shop.unaccounted() == []
        assert await shop.differences() == []


@in_simulated_time
async def test_a_refund_that_the_organizer_has_recorded_is_not_booked_again():
    """Earlier releases asked organizers to record refunds from the dashboard by hand."""
    async with restorable_shop() as shop:
        ada = await shop.buy("Ada")
        await shop.post(f"/v1/registrations/{ada.id}/payments", amount_minor=-1000)
        shop.double.refund_in_dashboard(ada.page, 1000)
        await shop.settle()
        assert await shop.balance(ada) == ("confirmed", 1500)
        assert await shop.unaccounted() == []
        assert await shop.differences() == []


@in_simulated_time
async def test_dashboard_refund_after_a_bank_refund_is_reported_as_excess():
    async with restorable_shop() as shop:
        ada = await shop.buy("Ada")
        await shop.post(f"/v1/registrations/{ada.id}/payments", amount_minor=-2500, source="transfer")
        shop.double.refund_in_dashboard(ada.page, 2500)
        await shop.settle()
        assert [(item["kind"], item["amount_minor"]) for item in await shop.unaccounted()] == [
            ("excess_refund", 2500)
        ]


@in_simulated_time
async def test_an_unknown_payer_is_exported_and_erased():
    """After the erasure and another restore, the item stays open without personal data."""
    async with restorable_shop() as shop:
        backup = await shop.back_up()
        await shop.buy("Gus")
        await shop.restore(backup)
        await shop.start()
        (payment,) = (await shop.get("/v1/people/export?email=gus@example.org"))["unmatched_payments"]
        assert (payment["name"], payment["amount_minor"]) == ("Card Holder", 2500)
        await shop.post(f"/v1/events/{shop.event}/erasures", email="gus@example.org")
        assert open_payment_items(await shop.restore()) == [("unknown_payment", None, 2500)]


@pytest.mark.parametrize("is_recorded", [False, True])
@in_simulated_time
async def test_the_payer_is_named_for_a_refunded_ticket_that_was_transferred(is_recorded):
    """The snapshot has the same sale and transfer under rules 10, which did not record the payer."""
    async with recorded_shop("online/transferred-order") if is_recorded else restorable_shop() as shop:
        if is_recorded:
            cyd = shop.recorded_buyer("Cyd")
        else:
            cyd = await shop.buy("Cyd")
            await shop.post(f"/v1/registrations/{cyd.id}/transfer", contact=order_body("Gus")["contact"])
        backup = await shop.back_up()
        shop.double.refund_in_dashboard(cyd.page, 2500)
        assert open_payment_items(await shop.restore(backup)) == [
            ("refunded_ticket", "cyd@example.org", 2500)
        ]


@in_simulated_time
async def test_the_refunded_dates_of_one_payment_are_one_item():
    async with restorable_shop() as shop:
        events = await paid_dates(shop.platform, [5] * 3)
        link = (await book(shop.platform, booking_body(events))).json()["dates"][0]["link"]
        ada = await shop.pay(
            await shop.check_out(Buyer(shop.platform.signer.read_link(link).registration, link))
        )
        backup = await shop.back_up()
        shop.double.refund_in_dashboard(ada.page, 7500)
        assert open_payment_items(await shop.restore(backup)) == [
            ("refunded_ticket", "ada@example.org", 7500)
        ]
        await shop.start()
        (item,) = await shop.unaccounted()
        assert item["title"] in (await shop.get(f"/v1/events/{item['event']}"))["title"]["values"].values()
        assert (await shop.settle_item(item, "handled"))["amount_minor"] == 7500
        assert await shop.unaccounted() == []


@in_simulated_time
async def test_a_lost_booking_is_paid_again_by_assignment():
    """The €75 payment is divided among the new dates.

    Assigning it to one €25 order is refused, because the request accepts an excess of only €49.99.
    """
    async with restorable_shop() as shop:
        events = await paid_dates(shop.platform, [5] * 3)

        async def book_dates():
            links = [
                date["link"] for date in (await book(shop.platform, booking_body(events))).json()["dates"]
            ]
            return [Buyer(shop.platform.signer.read_link(link).registration, link) for link in links]

        backup = await shop.back_up()
        lost = await shop.pay(await shop.check_out((await book_dates())[0]))
        await shop.restore(backup)
        await shop.start()
        (item,), single = await shop.unaccounted(), await shop.order("Ada")
        body = {"action": "assign", "registration": single.id, "excess_minor": 4999}
        refused = await shop.platform.organizer.post(
            f"/v1/unaccounted-payments/{item['id']}/settle", json=body
        )
        assert [error["field"] for error in refused.json()["errors"]] == ["/excess_minor"]
        dates = await book_dates()
        await shop.check_out(dates[0])
        await shop.settle_item(item, "assign", registration=dates[1].id)
        await shop.settle()
        assert [await shop.balance(date) for date in dates] == [("confirmed", 2500)] * 3
        assert shop.refunds(lost) == []


@in_simulated_time
async def test_the_link_of_a_lost_registration_leads_to_the_organizer():
    """An unknown link created after the restore gets 503, because its registration may still appear."""
    async with restorable_shop() as shop:
        backup = await shop.back_up()
        lost = await shop.buy("Gus")
        await shop.restore(backup)
        await shop.start()
        for path, advice in (("/r", "contact the organizer"), ("/v1/registrations", "ask the organizer")):
            response = await shop.platform.public.get(f"{path}/{lost.link}")
            assert response.status_code == 404 and advice in response.text
        undecided = shop.platform.signer.link((await shop.order("Hal")).id[:20] + "0" * 16, holder=1)
        assert (await shop.platform.public.get(f"/v1/registrations/{undecided}")).status_code == 503


@in_simulated_time
async def test_the_bank_refund_of_a_booking_is_one_open_item():
    async with restorable_shop() as shop:
        terms = {"transfer": {"account_holder": "Acme", "iban": "DE89370400440532013000", "days": 10}}
        _, events = await create_course_series(
            shop.platform, payment=terms, categories=PLAIN_EVENT["categories"]
        )
        response = await book(shop.platform, booking_body(events, payment="transfer"))
        links = [date["link"] for date in response.json()["dates"]]
        dates = [Buyer(shop.platform.signer.read_link(link).registration, link) for link in links]
        for date in dates:
            await shop.post(f"/v1/registrations/{date.id}/payments", amount_minor=2500)
        await RefundFileClient(shop.platform, events[0]).refund(*({"id": date.id} for date in dates))
        report = await shop.restore(await shop.back_up())
        assert [(item.kind, item.details["registrations"]) for item in report.open_items] == [
            ("bank_refunds", 1)
        ]
