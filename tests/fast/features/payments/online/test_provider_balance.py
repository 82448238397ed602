"""Tests of refunds that wait for funds at the provider, dashboard refunds, conversion, payouts and read
quotas.

`shop.double` is a fake Stripe or Mollie, a buyer's `page` is their checkout there, and `shop.settle()` lets
webhooks and background work finish. A ticket costs €25, of which a cancellation refunds €20. A dashboard
refund is one that the organizer makes on the provider's website, bypassing Veltrix.
"""

from __future__ import annotations

import asyncio
import csv
import io
import re
from decimal import Decimal

import pytest

from tests.payment_doubles import mollie
from tests.support.outages import advance_hours, in_simulated_time, stalled_kinds
from tests.support.payments.refunds import BO
from tests.support.payments.restores import EVENT, RECORD_STORES, recorded_shop, restorable_shop
from tests.support.platform import new_idempotency_key, notices_of
from veltrix.adapters.payment_providers.mollie import Mollie
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.features.payments.online.unresolved_refunds import unresolved_refunds
from veltrix.ops.findings import State
from veltrix.ops.open_work import examine_documents
from veltrix.pages.console.money.unaccounted_payments import UNACCOUNTED_PAGE

pytestmark = pytest.mark.extended

PROVIDERS = pytest.mark.parametrize("provider", ["stripe", "mollie"])
FULL_REFUND = {"refund_steps": [{"hours": 24, "percent": 100}]}


async def skip_days(days):
    asyncio.get_running_loop().now_s += days * 86_400
    await asyncio.sleep(3)


async def waiting_amounts(shop):
    return [total["amount_minor"] for total in (await shop.get("/v1/waiting-refunds"))["sums"]]


async def payment_totals(shop):
    (sums,) = (await shop.get(f"/v1/events/{shop.event}/payment-books"))["items"]
    return sums


async def sending_and_sent(shop, buyer):
    registration = (await shop.get(f"/v1/registrations/{buyer.id}"))["registration"]
    order = await shop.get(f"/v1/orders/{registration['order']}")
    return order["sending_minor"], order["refunded_minor"]


async def refund_mails(shop):
    return (await notices_of(shop.platform))[NoticeKind.REFUNDED]


async def order_page_text(shop, buyer):
    return (await shop.platform.public.get(f"/r/{buyer.link}")).text


async def payout_parts(shop):
    """Return the event's amounts in the only payout by kind, and the payout's unexplained remainder."""
    (payout,) = (await shop.get("/v1/payouts"))["items"]
    details = await shop.get(f"/v1/payouts/{payout['id']}")
    parts = {part["kind"]: part["amount_minor"] for part in details["parts"] if part["event"] == shop.event}
    return parts, details["rest_minor"]


async def settle_in_euros(shop, currency, price_minor, rate):
    """Sell in another currency than the account's, with a key that reads payouts."""
    shop.double.account_currency, shop.double.exchange_rate = "EUR", Decimal(rate)
    price = {"amount_minor": price_minor, "currency": currency}
    terms = EVENT | {"slug": "abroad", "categories": [{"key": "std", "price": price}]}
    shop.event = await shop.platform.open_event(**terms)
    if shop.provider == "mollie":
        account = {"provider": "mollie", "secret": shop.secret, "books_secret": mollie.ACCESS_TOKEN}
        assert (await shop.platform.organizer.put("/v1/payment-account", json=account)).is_success


@PROVIDERS
@in_simulated_time
async def test_refund_that_waits_for_balance_counts_as_sent_only_after_a_top_up(provider):
    """Meanwhile the console shows how much to top up, and the operator gets no alert."""
    async with restorable_shop(provider) as shop:
        ada = await shop.buy("Ada")
        bo = await shop.buy("Bo")
        platform = shop.platform
        shop.double.has_balance = False
        await shop.post(f"/v1/events/{shop.event}/cancel")
        for buyer in (ada, bo):
            await shop.post(f"/v1/registrations/{buyer.id}/money-returns")
        await advance_hours(hours=20 * 24)
        assert await sending_and_sent(shop, ada) == (2500, 0)
        assert await refund_mails(shop) == 0
        page = await order_page_text(shop, ada)
        assert "was refunded" not in page and "10 days" not in page
        (refund,) = (await shop.get(f"/v1/events/{shop.event}/online-payments"))["items"][0]["refunds"]
        assert (refund["state"], refund["awaits_balance"]) == ("requested", True)
        sums = await payment_totals(shop)
        assert (sums["refunded_minor"], sums["waiting_minor"]) == (0, 5000)
        file = await platform.organizer.get(f"/v1/events/{shop.event}/payment-books/file?format=csv")
        assert sum(int(row["amount_minor"]) for row in csv.DictReader(io.StringIO(file.text))) == 5000
        assert "top up your balance at the payment provider by €50 (" in await shop.console()
        assert "€25 waits until you top up" in await shop.console("/payments/online")
        person = await shop.console(f"/people/{ada.id}")
        assert "€25 waits until you top up" in person and "Refund online payment" not in person
        (check,) = await examine_documents(platform.documents, platform.signer, platform.clock)
        assert check.state == State.OK
        assert await stalled_kinds(platform) == set()
        assert await shop.differences() == []

        shop.double.top_up()
        await shop.settle()
        assert await sending_and_sent(shop, ada) == (0, 2500)
        assert await refund_mails(shop) == 2
        assert "€25 was refunded" in await order_page_text(shop, ada)
        assert shop.refunds(ada) == [2500]
        assert (await payment_totals(shop))["refunded_minor"] == 5000
        assert "top up" not in await shop.console()


@PROVIDERS
@in_simulated_time
async def test_a_waiting_refund_that_fails_is_owed_again(provider):
    """Polling detects the failure within days, even after weeks of waiting."""
    async with restorable_shop(provider) as shop:
        ada = await shop.buy("Ada")
        shop.double.has_balance = False
        await shop.cancel(ada)
        await advance_hours(hours=45 * 24)
        shop.double.fail_queued_refunds()
        await skip_days(4)
        (problem,) = (await shop.get(f"/v1/events/{shop.event}/online-payment-problems"))["items"]
        assert [(refund["owed"], refund["amount_minor"]) for refund in problem["refunds"]] == [(True, 2000)]
        assert await sending_and_sent(shop, ada) == (0, 0)
        assert await waiting_amounts(shop) == []
        assert len(await unresolved_refunds(shop.platform.documents, shop.clock.now_ms())) == 1


@in_simulated_time
async def test_a_dispute_cancels_the_refund_that_waits_at_mollie():
    """The payer must not get the money twice. Other refunds are still sent."""
    async with restorable_shop("mollie") as shop:
        ada, bo = await shop.buy("Ada"), await shop.buy("Bo")
        shop.double.has_balance = False
        for buyer in (ada, bo):
            await shop.cancel(buyer)
        shop.double.dispute(ada.page)
        await shop.settle()
        assert await waiting_amounts(shop) == [2000]
        shop.double.top_up()
        await shop.settle()
        assert [shop.double.payments[buyer.page].refunded for buyer in (ada, bo)] == [0, 20]
        assert await shop.balance(ada) == ("cancelled", 0)


@in_simulated_time
async def test_the_organizer_is_warned_of_a_disputed_refund_that_waits_at_stripe():
    """If the refund fails, the payer is not promised the money in another way."""
    async with restorable_shop() as shop:
        ada = await shop.buy("Ada")
        shop.double.has_balance = False
        await shop.cancel(ada)
        shop.double.dispute(ada.page)
        await shop.settle()
        overview = await shop.console()
        assert "Refunds of €20 (Stripe) are waiting, but banks" in overview
        assert "top up your balance" not in overview
        shop.double.fail_queued_refunds()
        await shop.settle()
        assert await waiting_amounts(shop) == []
        assert (await notices_of(shop.platform))[NoticeKind.REFUND_FAILED] == 0


@PROVIDERS
@in_simulated_time
async def test_refunds_that_failed_for_lack_of_balance_are_sent_again_together(provider):
    """Each refund is resent only once, and the disputed payment is skipped."""
    async with restorable_shop(provider) as shop:
        buyers = [await shop.buy(name) for name in ("Ada", "Bo", "Cleo")]
        shop.double.has_balance = False
        for buyer in buyers:
            await shop.cancel(buyer)
        await advance_hours(hours=2)
        shop.double.fail_queued_refunds()
        shop.double.dispute(buyers[2].page)
        shop.double.top_up()
        await shop.settle()
        for total in (2, 0):
            path = f"/v1/events/{shop.event}/actions"
            order = {"action": "return_money"}
            people = {"people": {"payment": "refund_owed"}}
            headers = {"idempotency-key": new_idempotency_key()}
            job = (await shop.platform.organizer.post(path, json=order | people, headers=headers)).json()
            await shop.settle()
            assert (await shop.get(f"/v1/jobs/{job['id']}"))["total"] == total
            await shop.platform.organizer.post(f"/v1/jobs/{job['id']}/begin", json={})
            await shop.settle()
            assert [await shop.reported_refunds(buyer) for buyer in buyers] == [[2000], [2000], []]


@in_simulated_time
async def test_a_refund_that_mollie_postpones_is_not_counted_and_ends_with_a_dispute():
    """Mollie accepts a second refund of the same amount only after an hour."""
    async with restorable_shop("mollie") as shop:
        ada = await shop.buy("Ada", 2)
        await shop.cancel(ada, last_ticket=True)
        await shop.cancel(ada)
        sums = await payment_totals(shop)
        assert (sums["refunded_minor"], sums["waiting_minor"]) == (2000, 2000)
        shop.double.dispute(ada.page)
        await shop.settle()
        await advance_hours(hours=2)
        assert shop.refunds(ada) == [2000]


@in_simulated_time
async def test_former_provider_keeps_its_own_waiting_total_and_is_reconciled():
    async with restorable_shop() as shop:
        ada = await shop.buy("Ada")
        shop.double.has_balance = False
        await shop.cancel(ada)
        former = shop.double
        double = mollie.MollieDouble(listening=False, now_s=shop.clock.now_s)
        adapter = Mollie(double.url)
        adapter._http._transport.send = double.send
        shop.platform.service.features.online_payments.accounts.providers["mollie"] = adapter
        assert (await shop.platform.organizer.put("/v1/payment-account", json=double.account)).is_success
        bo = await shop.check_out(await shop.order("Bo"))
        double.has_balance = not double.pay(bo.page)
        await advance_hours(hours=1)
        await shop.cancel(bo)
        overview = await shop.console()
        assert "by €20 (Stripe)" in overview and "by €20 (Mollie)" in overview
        former.refund_in_dashboard(ada.page, 100)
        assert await shop.differences() == ["refund_missing_here"]


@in_simulated_time
async def test_goodwill_refund_in_the_dashboard_can_leave_the_ticket_valid():
    async with restorable_shop() as shop:
        ada = await shop.buy("Ada")
        shop.double.refund_in_dashboard(ada.page, 1000)
        await shop.settle()
        assert "unless it should stay valid" in await shop.console(
            UNACCOUNTED_PAGE.replace("/console", "/../..")
        )
        await shop.settle_item((await shop.unaccounted())[0], "handled")
        assert await shop.balance(ada) == ("confirmed", 1500) and not await shop.unaccounted()


@in_simulated_time
async def test_a_refund_that_waited_under_rules_10_is_sent_once():
    """Ada cancelled while the account had no balance. Rules 10 deducted a refund when it began."""
    async with recorded_shop("online/refund-without-balance") as shop:
        ada = shop.recorded_buyer("Ada")
        assert await waiting_amounts(shop) == [2000]
        shop.double.top_up()
        await shop.settle()
        assert await waiting_amounts(shop) == []
        assert shop.refunds(ada) == [2000]
        assert await refund_mails(shop) == 1


@pytest.mark.parametrize("loses_records", [False, True])
@in_simulated_time
async def test_a_dashboard_refund_may_wait_for_balance_too(loses_records):
    """Stripe's webhooks for a dashboard refund do not carry a Veltrix id."""
    async with restorable_shop() as shop:
        ada = await shop.buy("Ada")
        backup = await shop.back_up()
        shop.double.has_balance = False
        shop.double.refund_in_dashboard(ada.page, 1000)
        await shop.settle()
        if loses_records:
            await shop.restore(backup, RECORD_STORES)
            await shop.start()
        assert await sending_and_sent(shop, ada) == (1000, 0)
        assert await waiting_amounts(shop) == [1000]
        shop.double.top_up()
        await shop.settle()
        assert await sending_and_sent(shop, ada) == (0, 1000)
        assert await waiting_amounts(shop) == []


@in_simulated_time
async def test_the_refund_of_an_unknown_payment_may_wait_for_balance():
    """The refund is not booked until the provider sends it."""
    async with restorable_shop() as shop:
        backup = await shop.back_up()
        gus = await shop.buy("Gus")
        await shop.restore(backup)
        await shop.start()
        shop.double.has_balance = False
        item = await shop.settle_item((await shop.unaccounted())[0], "refund")
        await advance_hours(hours=25)
        assert item["state"] == "refunding"
        assert item["amount_minor"] == 2500
        assert await waiting_amounts(shop) == [2500]
        shop.double.top_up()
        await advance_hours(hours=25)
        assert shop.refunds(gus) == [2500]
        assert await shop.unaccounted() == []
        assert await waiting_amounts(shop) == []


@pytest.mark.parametrize("has_webhook", [True, False])
@PROVIDERS
@in_simulated_time
async def test_tickets_that_were_refunded_in_the_dashboard_are_not_refunded_again(provider, has_webhook):
    """Ada gets one of two tickets refunded in the dashboard, and Bo both.

    These tickets are then cancelled.
    """
    async with restorable_shop(provider) as shop:
        shop.event = await shop.platform.open_event(**EVENT | FULL_REFUND | {"slug": "promised"})
        ada, bo = await shop.buy("Ada", 2), await shop.buy("Bo", 2)
        shop.double.refund_in_dashboard(ada.page, 2500)
        shop.double.refund_in_dashboard(bo.page, 5000)
        if has_webhook:
            await shop.settle()
            assert (await payment_totals(shop))["refunded_minor"] == 7500
            assert "2 online payments or refunds are unaccounted for" in await shop.console()
        shop.double.notices.clear()
        await shop.cancel(ada, last_ticket=True)
        await shop.cancel(bo)
        assert (shop.refunds(ada), shop.refunds(bo)) == ([2500], [5000])
        assert [await shop.balance(buyer) for buyer in (ada, bo)] == [("confirmed", 2500), ("cancelled", 0)]
        assert (await payment_totals(shop))["refunded_minor"] == 7500
        assert await shop.unaccounted() == []
        page = await order_page_text(shop, bo)
        assert "€50 was refunded" in page and "another way" not in page
        assert "to refund" not in await shop.console(f"/people/{bo.id}")
        assert (await shop.get(f"/v1/events/{shop.event}/online-payment-problems"))["items"] == []


@PROVIDERS
@in_simulated_time
async def test_a_dashboard_refund_that_fails_is_noticed_by_its_webhook(provider):
    async with restorable_shop(provider) as shop:
        ada = await shop.buy("Ada")
        shop.double.refund_in_dashboard(ada.page, 1000)
        await shop.settle()
        shop.double.settle_refund(shop.double.payments[ada.page].refunds[0].id, "failed")
        await shop.settle()
        assert await shop.balance(ada) == ("confirmed", 2500)
        assert (await payment_totals(shop))["refunded_minor"] == 0


@PROVIDERS
@in_simulated_time
async def test_a_payout_is_in_its_own_currency_and_an_event_in_that_of_its_tickets(provider):
    """CZK 6,250 are €250. A refund in the dashboard belongs to its event too."""
    async with restorable_shop(provider) as shop:
        await settle_in_euros(shop, "CZK", 625_000, "0.04")
        ada, bo = await shop.buy("Ada"), await shop.buy("Bo")
        shop.double.refund_in_dashboard(ada.page, 125_000)
        shop.double.dispute(bo.page)
        await shop.settle()
        shop.double.pay_out("EUR")
        assert await payout_parts(shop) == ({"payment": 50_000, "refund": -5_000, "dispute": -25_000}, 0)
        assert await payment_totals(shop) == {
            "currency": "CZK", "payments": 2, "paid_minor": 1_250_000, "refunded_minor": 125_000,
            "withdrawn_minor": 625_000, "fee_minor": 0, "left_minor": 500_000, "fees_unknown": 2,
        }  # fmt: skip


@in_simulated_time
async def test_a_dispute_in_another_currency_blocks_refunds_until_it_is_won():
    """Fewer euros come back than were taken, because the rate has changed."""
    async with restorable_shop() as shop:
        await settle_in_euros(shop, "CHF", 2500, "1.08")
        ada = await shop.buy("Ada")
        shop.double.dispute(ada.page)
        await shop.settle()
        await shop.cancel(ada)
        assert shop.refunds(ada) == []
        assert await refund_mails(shop) == 0
        assert (await payment_totals(shop))["left_minor"] == 0
        assert "Respond at your payment provider" in await shop.console("/payments")
        shop.double.exchange_rate = Decimal("1.04")
        shop.double.win_dispute(ada.page)
        await shop.settle()
        assert "Respond at" not in await shop.console("/payments")
        assert "You have won the dispute" in await shop.console(f"/people/{ada.id}")
        assert "a second time" not in await order_page_text(shop, ada)
        assert shop.refunds(ada) == [2000]
        assert (await payment_totals(shop))["withdrawn_minor"] == 0


@PROVIDERS
@in_simulated_time
async def test_charged_back_amount_is_not_listed_as_a_refund_to_make(provider):
    """Bo's refund failed for another reason, and still counts."""
    async with restorable_shop(provider) as shop:
        ada, bo = await shop.buy("Ada"), await shop.buy("Bo")
        shop.double.dispute(ada.page)
        await shop.settle()
        await shop.cancel(ada)
        assert "to refund" not in await shop.console()
        money, person = await shop.console("/payments"), await shop.console(f"/people/{ada.id}")
        assert "Refunded another way" not in money and "payment=refund_owed" not in money
        assert "already been refunded" not in money
        assert "Charged back" in person and "Record refund" not in person

        await shop.cancel(bo)
        shop.double.settle_refund(shop.double.payments[bo.page].refunds[0].id, "failed")
        await shop.settle()
        assert "€20 to refund" in await shop.console()
        assert (await shop.console("/payments")).count("Refunded another way") == 1
        assert shop.refunds(ada) == [] and "charged back by the bank" in await order_page_text(shop, ada)


@pytest.mark.parametrize("outcome", ["open", "lost", "won"])
@in_simulated_time
async def test_payers_page_shows_the_chargeback_of_a_transferred_ticket(outcome):
    async with restorable_shop() as shop:
        ada = await shop.buy("Ada", tickets=3)
        path = f"/v1/registrations/{ada.id}"
        ticket = (await shop.get(path))["registration"]["seats"][0]["number"]
        assert (await shop.platform.organizer.post(f"{path}/transfer", json=BO | {"seat": ticket})).is_success
        shop.double.dispute(ada.page)
        await shop.settle()
        if outcome != "open":
            (shop.double.win_dispute if outcome == "won" else shop.double.lose_dispute)(ada.page)
            await shop.settle()
        amounts = re.findall(r"€(\d+) charged back by the bank", await order_page_text(shop, ada))
        assert amounts == ([] if outcome == "won" else ["50", "25"])


@in_simulated_time
async def test_dispute_mentions_a_waiting_refund_once_it_is_sent():
    """Stripe cannot stop a refund that waits for balance."""
    async with restorable_shop() as shop:
        ada = await shop.buy("Ada")
        shop.double.has_balance = False
        await shop.cancel(ada)
        shop.double.dispute(ada.page)
        await shop.settle()
        assert "already been refunded" not in await shop.console("/payments")
        shop.double.top_up()
        await shop.settle()
        for path in ("/payments", f"/people/{ada.id}"):
            assert "€20 has already been refunded" in await shop.console(path)


@in_simulated_time
async def test_manual_stripe_payout_is_shown_without_a_breakdown():
    """Stripe itemizes only automatic payouts, so the page must not blame the API key."""
    async with restorable_shop() as shop:
        await shop.buy("Ada")
        payout = shop.double.pay_out("EUR", automatic=False)
        assert await payout_parts(shop) == ({}, payout.amount)
        file = await shop.platform.organizer.get(f"/v1/payouts/{payout.id}/file?format=csv")
        assert len(file.text.splitlines()) == 1
        page = await shop.console(f"/../../payment-account/payouts/{payout.id}")
        assert "only for automatic payouts" in page and "API key" not in page


@PROVIDERS
@in_simulated_time
async def test_polling_of_old_payments_backs_off(provider):
    """Stripe allows 10,000 reads in a month without sales. The account's statement takes four a day."""
    async with restorable_shop(provider) as shop:
        buyers = [await shop.buy(name) for name in ("Ada", "Bo", "Cleo")]
        shop.double.received_requests.clear()
        reads_by_month = []
        for month in range(14):
            before = len(shop.double.received_requests)
            for _ in range(30 if month < 2 else 3):
                await skip_days(1 if month < 2 else 10)
            reads = shop.double.received_requests[before:]
            account_reads = sum(read.path_segments[0].startswith(("balance", "disputes")) for read in reads)
            assert account_reads <= 4 * 31
            reads_by_month.append(len(reads) - account_reads)
        assert 0 < reads_by_month[0] <= 5 * len(buyers)
        assert max(reads_by_month[1:]) <= len(buyers)
        assert sum(reads_by_month) <= 10 * len(buyers)


@PROVIDERS
@in_simulated_time
async def test_a_dispute_is_found_without_its_webhook(provider):
    """The next poll comes at the latest when the payment's age has tripled."""
    async with restorable_shop(provider) as shop:
        ada = await shop.buy("Ada")
        await skip_days(20)
        shop.double.dispute(ada.page)
        await skip_days(41)
        assert (await payment_totals(shop))["withdrawn_minor"] == 2500
