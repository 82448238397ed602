"""Tests that the payment account check reports each misconfiguration without moving or booking real money.

`shop.double` is a fake Stripe or Mollie. A check's report includes the provider's responses, and `replay`
runs the check again from those responses alone.
"""

import asyncio
import json

import pytest

from tests.payment_doubles import mollie, stripe
from tests.support.console.browsing import signed_in
from tests.support.outages import in_simulated_time
from tests.support.payments.account_checks import replay
from tests.support.payments.restores import restorable_shop

pytestmark = pytest.mark.extended

CHECK_PATH = "/v1/payment-account/check"
MOLLIE_PERMISSIONS = mollie.MollieDouble.token_permissions
TEST_KEYS = {"stripe": "rk_test_1", "mollie": "test_1"}
FAULTS = [
    ("stripe", {"secret": "rk_live_rolled"}, "key", "Create a new one"),
    ("stripe", {"read_only_resources": ["refunds"]}, "refunds", "Refunds (Write)"),
    (
        "stripe",
        {"read_only_resources": ["checkout"]},
        "checkouts method/card method/paypal",
        "Sessions (Write)",
    ),
    ("stripe", {"unreadable_resources": ["charges"]}, "payments", "Charges (Read)"),
    ("stripe", {"unreadable_resources": ["disputes"]}, "disputes", "Disputes (Read)"),
    ("stripe", {"unreadable_resources": ["balance"]}, "balance", "Balance (Read)"),
    ("stripe", {"unreadable_resources": ["payouts"]}, "payouts", "Payouts (Read)"),
    ("stripe", {"activated": {"card": stripe.DECIMALS_BY_CURRENCY}}, "method/paypal", "Activate it"),
    ("stripe", {"endpoint": ""}, "webhook", "not set up"),
    ("stripe", {"endpoint_status": "disabled"}, "webhook", "Enable it"),
    ("stripe", {"endpoint_events": ["checkout.session.completed"]}, "webhook", "lacks the following events"),
    ("mollie", {"token_permissions": MOLLIE_PERMISSIONS - {"balances.read"}}, "balance", "balances.read"),
    ("mollie", {"token_permissions": MOLLIE_PERMISSIONS - {"refunds.read"}}, "payouts", "refunds.read"),
    ("mollie", {"activated": {"paypal": mollie.DECIMALS_BY_CURRENCY}}, "method/creditcard", "Activate it"),
]
"""Cases of (provider, attributes to set on the fake, steps that fail, text expected in the advice)."""


async def save_account_with_methods(shop):
    """Save the account without a webhook secret, so that Veltrix registers Stripe's webhook itself."""
    card_method = "card" if shop.provider == "stripe" else "creditcard"
    await shop.save_account(notice_secret="", methods=[card_method, "paypal"])


def states(report):
    return {step["name"]: step["state"] for step in report["steps"]}


def reasons_by_unpassed_step(report):
    return {step["name"]: step["reason"] for step in report["steps"] if step["state"] != "passed"}


async def follow_instructions(shop):
    """Run the check as an organizer would: pay or dispute when asked, then continue."""
    report = await shop.post(CHECK_PATH)
    for _ in range(8):  # a bound, in case the check never stops waiting
        for step in report["steps"]:
            page = step["url"].rpartition("/")[2]
            if step["reason"].startswith("pay"):
                shop.double.pay(page)
            if step["reason"] in ("pay_disputed", "charge_back"):
                shop.double.dispute(page)
        await shop.settle()
        report = await shop.post(f"{CHECK_PATH}/continue")
        if "waiting" not in states(report).values():
            break
    return report


@pytest.mark.parametrize(("provider", "fault", "failed", "fix"), FAULTS)
@in_simulated_time
async def test_a_planted_fault_is_named_with_its_fix(provider, fault, failed, fix):
    """No other step fails, and the report replays to the same result."""
    async with restorable_shop(provider) as shop:
        await save_account_with_methods(shop)
        vars(shop.double).update(fault)
        report = await follow_instructions(shop)
        assert (report["state"], list(reasons_by_unpassed_step(report))) == ("failed", failed.split())
        assert all(fix in step["advice"] for step in report["steps"] if step["reason"])
        assert await replay(report) == states(report)


@pytest.mark.parametrize("provider", TEST_KEYS)
@in_simulated_time
async def test_a_live_check_moves_nothing_and_reports_no_secret_or_person(provider):
    """The account has a buyer's payment and a payout, which the check reads."""
    async with restorable_shop(provider) as shop:
        await save_account_with_methods(shop)
        ada = await shop.buy("Ada")
        if provider == "mollie":
            shop.double.sell_in_other_shop({"id": "ada@example.org", "Ada": 1})
        shop.double.pay_out("EUR")
        before = (
            list(shop.double.balance_transactions),
            await shop.get("/v1/journal"),
            await shop.get("/v1/journal/provider"),
        )
        await shop.post(CHECK_PATH)
        await shop.deliver_webhooks()
        report = await shop.post(f"{CHECK_PATH}/continue")
        assert (report["state"], reasons_by_unpassed_step(report)) == ("passed", {})
        assert (
            shop.double.balance_transactions,
            await shop.get("/v1/journal"),
            await shop.get("/v1/journal/provider"),
        ) == before
        text = json.dumps(report)
        assert ada.page in text
        # "whsec" begins a webhook secret. "Card Holder" and the phone prefix "+31" come from the fakes.
        private = (shop.secret, mollie.ACCESS_TOKEN, "whsec", ada.link, "Ada", "@", "Card Holder", "+31")
        assert [value for value in private if value in text] == []
        assert await replay(report) == states(report)


@pytest.mark.parametrize("provider", TEST_KEYS)
@in_simulated_time
async def test_a_test_key_goes_through_payment_refund_dispute_and_balance(provider):
    """The check's payments appear neither in the books nor in the reconciliation."""
    async with restorable_shop(provider) as shop:
        await shop.connect(TEST_KEYS[provider], page_size=2)
        await save_account_with_methods(shop)
        report = await follow_instructions(shop)
        assert (reasons_by_unpassed_step(report), report["steps"][-1]["name"]) == ({}, "test_balance")
        assert [transaction.kind for transaction in shop.double.balance_transactions] == [
            "charge",
            "refund",
            "charge",
            "dispute",
        ]
        assert (
            (await shop.get("/v1/journal"))["items"]
            == (await shop.get("/v1/journal/provider"))["items"]
            == []
        )
        assert await shop.differences() == []
        assert await replay(report) == states(report)


@in_simulated_time
async def test_test_payments_reveal_a_wrong_signing_secret_and_an_unlisted_fee(monkeypatch):
    async with restorable_shop() as shop:
        await shop.connect("rk_test_1")
        await save_account_with_methods(shop)
        shop.double.signing_secret = "whsec_rolled"
        original_transaction = shop.double._expanded_transaction
        monkeypatch.setattr(
            shop.double,
            "_expanded_transaction",
            lambda *arguments: original_transaction(*arguments) | {"fee": 0},
        )
        assert reasons_by_unpassed_step(await follow_instructions(shop)) == {
            "test_webhook": "no_delivery",
            "test_balance": "unbalanced",
        }


@in_simulated_time
async def test_the_console_shows_the_check_until_the_account_changes():
    """An outage is not blamed on the key."""
    async with restorable_shop() as shop:
        await save_account_with_methods(shop)
        owner = await signed_in(shop.platform, shop._members)
        page = "/console/payment-account"
        assert "Check this account" in await owner.open(page)
        shop.reachable = False
        assert "cannot be reached" in await owner.send({}, f"{page}/check")
        shop.reachable = True
        assert "not finished" in await owner.send({}, f"{page}/check")
        await shop.deliver_webhooks()
        assert "found no problem" in await owner.send({"action": "continue"}, f"{page}/check")
        assert (await owner.client.get(f"{page}/check/file")).json() == await shop.get(CHECK_PATH)
        assert "found no problem" in await owner.open(page)
        await shop.settle()
        await save_account_with_methods(shop)
        assert "found no problem" not in await owner.open(page)


@pytest.mark.parametrize(("has_worked", "meanwhile"), [(False, "waiting"), (True, "untested")])
@in_simulated_time
async def test_a_live_check_never_passes_a_wrong_signing_secret(has_worked, meanwhile):
    async with restorable_shop() as shop:
        await save_account_with_methods(shop)
        if has_worked:
            await shop.buy("Ada")
        shop.double.signing_secret = "whsec_rolled"
        assert states(await shop.post(CHECK_PATH))["test_webhook"] == meanwhile
        await shop.deliver_webhooks()
        await asyncio.sleep(61)
        report = await shop.post(f"{CHECK_PATH}/continue")
        assert (report["state"], reasons_by_unpassed_step(report)) == (
            "failed",
            {"test_webhook": "no_delivery"},
        )


@pytest.mark.parametrize("made_by_hand", [False, True])
@in_simulated_time
async def test_a_reconnected_account_renews_only_the_webhook_that_veltrix_made(made_by_hand):
    """Stripe shows a secret only once. A test key was tried meanwhile, whose secret is of no use."""
    async with restorable_shop() as shop:
        await save_account_with_methods(shop)
        if made_by_hand:
            shop.double.endpoint_description = None
        await shop.platform.organizer.delete("/v1/payment-account")
        shop.double = await shop.connect("rk_test_1")
        assert (await shop.save_account(notice_secret=""))["notice_secret_set"] != made_by_hand
        expected = {"webhook": "signing_secret"} if made_by_hand else {}
        assert reasons_by_unpassed_step(await follow_instructions(shop)) == expected


@in_simulated_time
async def test_a_test_account_does_not_inherit_the_secret_of_another():
    async with restorable_shop() as shop:
        await shop.connect("rk_test_1", read_only_resources=["webhook_endpoints"])
        assert (await shop.save_account(notice_secret=""))["notice_secret_set"]
        shop.double = await shop.connect("rk_test_2")
        assert not (await shop.save_account(notice_secret=""))["notice_secret_set"]


@in_simulated_time
async def test_saving_the_key_again_replaces_a_secret_that_was_inherited():
    async with restorable_shop() as shop:
        await save_account_with_methods(shop)
        shop.double = await shop.connect("rk_test_1")
        await shop.save_account(notice_secret="whsec_rk_test_1")
        await save_account_with_methods(shop)
        assert reasons_by_unpassed_step(await follow_instructions(shop)) == {}
