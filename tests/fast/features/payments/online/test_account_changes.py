"""Tests that each payment stays with its provider account when the organizer changes the account or key.

`shop.double` is the fake Stripe or Mollie account in use. `shop.connect` switches to a new one and returns
the previous one. A ticket costs €25, of which a cancellation refunds €20, and Stripe's fee is 2%.
"""

import pytest

from tests.support.invoices.business import BANK
from tests.support.outages import in_simulated_time
from tests.support.payments.restores import Buyer, balance, restorable_shop
from tests.support.platform import order_body

pytestmark = pytest.mark.extended

ALL_METHODS = {"online": {}, "transfer": BANK, "at_door": True}
MARCH, APRIL = "2031-03", "2031-04"
# `balance` returns the euro amounts on the monthly export's "Provider balance" sheet, keyed by the first word
# of their label.
BALANCE_BEFORE_CONNECTING = "Earlier"  # "Earlier balance of a newly connected account"
LAST_ACCOUNT_SHARE = "Of"  # "Of the closing balance, at …"
AT_UNREAD_ACCOUNTS = "At"  # "At accounts without a statement"


@pytest.mark.parametrize("unreadable", [(), ("account",)])
@in_simulated_time
async def test_a_second_account_has_its_own_balance_and_refunds(unreadable):
    """If the key may not read the account's id, the earlier payments tell the accounts apart."""
    async with restorable_shop() as shop:
        ada = await shop.buy("Ada")
        await shop.skip_days(30)
        await shop.books(MARCH)
        first_provider = await shop.connect("rk_live_2", unreadable_resources=unreadable)
        # The second account received €100 long before it was connected.
        shop.double.record_transaction("charge", 10_000)
        shop.double.balance_transactions[0].at_s = 1
        await shop.buy("Bo", tickets=2)
        await shop.cancel(ada)
        first_provider.refund_in_dashboard(session=ada.page, amount=100)  # €1 more for Ada
        # Deliver the webhooks of both accounts, and let background work finish.
        shop.double.notices += first_provider.notices
        await shop.settle()
        books = await shop.books(APRIL)
        assert balance(books) == {
            "Opening": 24.5,
            "Payments": 50,
            "Refunds": -21,
            "Fees": -1,
            BALANCE_BEFORE_CONNECTING: 100,
            "Closing": 152.5,
            LAST_ACCOUNT_SHARE: 149,
        }
        account_rows = books.sheet("Provider balance")[-2:]
        assert [euros * 100 for _label, _currency, euros in account_rows] == [
            first_provider.balance,
            shop.double.balance,
        ]
        assert await shop.differences() == []


@pytest.mark.parametrize("unreadable", [(), ("account",)])
@in_simulated_time
async def test_a_new_key_of_the_same_account_continues_its_books(unreadable):
    """The old key is revoked, and the account was removed in between."""
    async with restorable_shop() as shop:
        ada = await shop.buy("Ada")
        await shop.books(MARCH)
        await shop.platform.organizer.delete("/v1/payment-account")
        shop.double.secret, shop.double.unreadable_resources = "rk_live_2", unreadable
        await shop.save_account()
        await shop.cancel(ada)
        assert balance(await shop.books(MARCH)) == {
            "Payments": 25,
            "Refunds": -20,
            "Fees": -0.5,
            "Closing": 4.5,
        }


@in_simulated_time
async def test_money_at_a_removed_account_is_not_reported_as_a_difference():
    """Ada's €25, less the fee, remain at the removed account."""
    async with restorable_shop() as shop:
        await shop.buy("Ada")
        await shop.platform.organizer.delete("/v1/payment-account")
        await shop.connect("rk_live_2")
        await shop.buy("Bo")
        assert balance(await shop.books(MARCH)) == {
            "Payments": 50,
            "Fees": -1,
            AT_UNREAD_ACCOUNTS: -24.5,
            "Closing": 24.5,
        }


@pytest.mark.parametrize("may_register", [True, False])
@in_simulated_time
async def test_saving_a_stripe_key_registers_the_webhook_once(may_register):
    """The key is saved even if it lacks permission to register webhooks."""
    async with restorable_shop() as shop:
        await shop.platform.organizer.delete("/v1/payment-account")
        shop.double.read_only_resources = () if may_register else ("webhook_endpoints",)
        for _ in range(2):
            account = await shop.save_account(notice_secret="")  # no webhook secret is entered
        assert account["notice_secret_set"] == (shop.double.endpoint == account["notice_url"]) == may_register
        if may_register:
            assert sum("url" in request.sent for request in shop.double.received_requests) == 1
            await shop.buy("Ada")
            assert (await shop.get("/v1/payment-account"))["notice_secret_check"] == "accepted"


@in_simulated_time
async def test_two_profiles_of_a_mollie_organization_have_one_balance():
    """The new key cannot read the earlier payments."""
    async with restorable_shop("mollie") as shop:
        await shop.buy("Ada")
        before = balance(await shop.books(MARCH))
        shop.double.secret, shop.double.payments = "live_2", {}
        await shop.save_account(books_secret="")
        assert balance(await shop.books(MARCH)) == before


@in_simulated_time
async def test_payouts_of_an_earlier_account_stay_readable():
    """The last payout arrives after the switch. A revoked key hides only its own payouts."""
    async with restorable_shop() as shop:
        await shop.buy("Ada")
        first_provider = await shop.connect("rk_live_2")
        first_provider.page_size = 2
        payouts = [
            double.pay_out("eur").id
            for double in (first_provider, first_provider, first_provider, shop.double)
        ]
        for limit in (1, 10):
            listed = []
            cursor = ""
            while cursor is not None:
                page = await shop.get(f"/v1/payouts?limit={limit}&cursor={cursor}")
                listed += [payout["id"] for payout in page["items"]]
                cursor = page["next_cursor"]
            assert listed == payouts[::-1]
        (part,) = (await shop.get(f"/v1/payouts/{payouts[0]}"))["parts"]
        assert (part["event"], part["amount_minor"]) == (shop.event, 2500)
        assert (
            ",2500," in (await shop.platform.organizer.get(f"/v1/payouts/{payouts[0]}/file?format=csv")).text
        )
        first_provider.secret = "rk_live_rolled"
        assert [payout["id"] for payout in (await shop.get("/v1/payouts"))["items"]] == payouts[-1:]


@in_simulated_time
async def test_nobody_is_sent_to_a_test_page_after_the_live_key_is_saved():
    """A test checkout would issue a valid ticket without real money."""
    async with restorable_shop() as shop:
        live_provider = await shop.connect("rk_test_1")
        ada = await shop.buy("Ada")
        await shop.refund(ada, 1000)
        path = f"/v1/registrations/{ada.id}/online-payments"
        assert (await shop.platform.organizer.post(path, json={})).json()["mode"] == "test"
        test_provider, shop.double = shop.double, live_provider
        await shop.save_account()
        assert (await shop.platform.organizer.post(path, json={})).json()["mode"] == "live"
        assert "open" not in {page.state for page in test_provider.payments.values()}


@pytest.mark.parametrize(("provider", "key"), [("stripe", "rk_test_1"), ("mollie", "test_1")])
@in_simulated_time
async def test_a_test_page_that_is_paid_after_the_live_key_is_saved_pays_for_nothing(provider, key):
    """The buyer still has the page open, and Mollie cannot close it."""
    async with restorable_shop(provider) as shop:
        live_provider = await shop.connect(key)
        ada = await shop.buy("Ada")
        await shop.refund(ada, 1000)
        path = f"/v1/registrations/{ada.id}"
        await shop.platform.organizer.post(f"{path}/online-payments", json={})
        test_provider, shop.double = shop.double, live_provider
        await shop.save_account()
        test_provider.pay(list(test_provider.payments)[-1])
        await shop.skip_days(1)
        assert (await shop.get(path))["registration"]["payment"]["due_minor"] == 1000
        assert (await shop.platform.organizer.post(f"{path}/online-payments", json={})).json()[
            "mode"
        ] == "live"


@in_simulated_time
async def test_change_feed_distinguishes_test_money_from_revenue():
    async with restorable_shop() as shop:
        live_provider = await shop.connect("rk_test_1")
        ada = await shop.buy("Ada")
        await shop.refund(ada, 1000)
        shop.double = live_provider
        await shop.save_account()
        bo = await shop.buy("Bo")
        changes = (await shop.platform.organizer.get("/v1/changes?expand=registrations")).json()
        assert {
            order["id"]: (order["payment"]["paid_minor"], order["payment"].get("test_minor"))
            for order in changes["registrations"]
        } == {ada.id: (1500, 1500), bo.id: (2500, None)}
        assert (await shop.get(f"/v1/events/{shop.event}/summary"))["payments"]["paid_minor"] == 2500


@in_simulated_time
async def test_a_comparison_names_a_former_account_whose_key_is_revoked_and_continues():
    async with restorable_shop() as shop:
        await shop.buy("Ada")
        first_provider = await shop.connect("rk_live_2")
        await shop.buy("Bo")
        await shop.connect("rk_live_3")
        first_provider.secret = "rk_live_rolled"
        assert await shop.differences() == ["account_unreadable"]
        response = await shop.platform.organizer.get("/v1/payment-comparison")
        assert '"compared":1,"complete":true' in response.text


@pytest.mark.parametrize("method", ["transfer", "at_door"])
@in_simulated_time
async def test_no_test_card_pays_for_a_real_order(method):
    async with restorable_shop(payment=ALL_METHODS) as shop:
        link = (await shop.platform.register(shop.event, order_body("Ada", payment=method))).json()["link"]
        public = shop.platform.public
        assert f"/r/{link}/pay" in (await public.get(f"/r/{link}")).text
        await shop.connect("rk_test_1")
        assert f"/r/{link}/pay" not in (await public.get(f"/r/{link}")).text
        refusal = await public.post(f"/v1/registrations/{link}/online-payments", json={})
        assert refusal.json()["type"].endswith("payment_refused")
        assert not shop.double.payments


@in_simulated_time
async def test_real_money_is_refunded_as_real_money():
    async with restorable_shop(payment=ALL_METHODS) as shop:
        await shop.connect("rk_test_1")
        order = (await shop.platform.register(shop.event, order_body("Ada", payment="online"))).json()
        ada = await shop.pay(await shop.check_out(Buyer(order["registration"]["id"], order["link"])))
        await shop.post(f"/v1/registrations/{ada.id}/seats", category="std")
        await shop.post(f"/v1/registrations/{ada.id}/payments", amount_minor=2500, source="transfer")
        await shop.cancel(ada, last_ticket=True)
        owed = (await shop.get(f"/v1/events/{shop.event}/transfer-refunds"))["items"]
        assert (shop.refunds(ada), [refund["amount_minor"] for refund in owed]) == ([], [2000])
