"""Tests of reading payouts and payment lists from fake Stripe and Mollie servers (`harness.double`).

A payout is the provider's transfer to the organizer's bank, and its movements are the payments, refunds and
disputes that it settles. Mollie needs a separate token (`books_secret`) to read payouts. The default payment
is 30,000 minor units.
"""

from __future__ import annotations

import re

import pytest

from tests.payment_doubles import mollie, stripe
from tests.support.conformance.payment_examples import REFUND_REQUEST, open_and_pay
from tests.support.conformance.provider_harnesses import DoubleHarness
from veltrix.domain.values import replace
from veltrix.formats.texts import CONSOLE_LANGUAGES, texts
from veltrix.ports.errors import Rejected
from veltrix.ports.payment_books import PayoutState
from veltrix.ports.payment_provider import MovementKind, ProviderAccount

FAR_FUTURE_MS = 4_000_000_000_000


@pytest.fixture(params=[DoubleHarness.stripe, DoubleHarness.mollie], ids=["stripe", "mollie"])
async def harness(request, tmp_path):
    """The Stripe or Mollie adapter with its fake server, which returns two items per page."""
    provider = await request.param(tmp_path)
    provider.account = ProviderAccount(provider.account.secret, books_secret=mollie.ACCESS_TOKEN)
    provider.double.page_size = 2
    yield provider
    await provider.close()


async def fetch_all(fetch_page, *args):
    """Return all items of a paginated list."""
    items = []
    cursor = ""
    while True:
        page = await fetch_page(*args, cursor)
        assert len(page.items) <= 8, "a page is small, however long the list is"
        items += page.items
        if not page.after:
            return items
        cursor = page.after


@pytest.mark.parametrize(("currency", "amount_minor"), [("EUR", 30_000), ("JPY", 30_000), ("KWD", 30_000)])
async def test_payout_equals_its_movements_minus_fees(harness, currency, amount_minor):
    """The currencies have two, zero and three decimals."""
    if (
        currency
        not in (stripe if isinstance(harness.double, stripe.StripeDouble) else mollie).DECIMALS_BY_CURRENCY
    ):
        pytest.skip(f"it does not take {currency}")
    payments = [
        await open_and_pay(harness, id=f"pay_{number:032d}", currency=currency, amount_minor=amount_minor)
        for number in range(5)
    ]
    refund_request = replace(
        REFUND_REQUEST, reference=payments[0].reference, currency=currency, payment=f"pay_{0:032d}"
    )
    await harness.adapter.refund(harness.account, replace(refund_request, amount_minor=1_000))
    harness.double.dispute(payments[1].id)
    harness.double.pay_out(currency)
    (payout,) = await fetch_all(harness.adapter.payouts, harness.account)
    assert (payout.state, payout.currency) == (PayoutState.DONE, currency)
    assert await harness.adapter.payout(harness.account, payout.id) == payout
    movements = await fetch_all(harness.adapter.movements, harness.account, payout.id)
    assert sum(item.amount_minor - item.fee_minor for item in movements) == payout.amount_minor
    by_kind = {kind: [item for item in movements if item.kind is kind] for kind in MovementKind}
    assert {item.payment for item in by_kind[MovementKind.PAYMENT]} == {f"pay_{n:032d}" for n in range(5)}
    assert {item.amount_minor for item in by_kind[MovementKind.PAYMENT]} == {amount_minor}
    for kind, amount, payment in ((MovementKind.REFUND, -1_000, 0), (MovementKind.DISPUTE, -amount_minor, 1)):
        assert [(item.amount_minor, item.payment) for item in by_kind[kind]] == [
            (amount, f"pay_{payment:032d}")
        ]
    assert sum(item.fee_minor for item in movements) > 0


async def test_payments_are_listed_with_refunded_amounts(harness):
    payments = [await open_and_pay(harness, id=f"pay_{number:032d}") for number in range(5)]
    refund_request = replace(REFUND_REQUEST, reference=payments[0].reference, payment=f"pay_{0:032d}")
    await harness.adapter.refund(harness.account, replace(refund_request, amount_minor=1_000))
    by_id = {
        item.payment: item
        for item in await fetch_all(harness.adapter.payments, harness.account, 0, FAR_FUTURE_MS)
    }
    assert sorted(by_id) == [f"pay_{number:032d}" for number in range(5)]
    assert [by_id[f"pay_{number:032d}"].refunded_minor for number in range(2)] == [1_000, 0]
    assert {item.paid_minor for item in by_id.values()} == {30_000}


async def test_payments_of_another_mollie_shop_are_listed_without_our_id(tmp_path):
    provider = await DoubleHarness.mollie(tmp_path)
    account = ProviderAccount(mollie.KEY, books_secret=mollie.ACCESS_TOKEN)
    provider.double.page_size = 2
    foreign = ["order 12345", 12345, ["a"], None, {"payment": 7}]
    for metadata in foreign:
        provider.double.sell_in_other_shop(metadata)
    await open_and_pay(provider)
    movements = await fetch_all(provider.adapter.movements, account, provider.double.pay_out("EUR").id)
    expected = [""] * len(foreign) + [REFUND_REQUEST.payment]
    assert sorted(item.payment for item in movements if item.kind is MovementKind.PAYMENT) == expected
    assert (
        sorted(item.payment for item in await fetch_all(provider.adapter.payments, account, 0, FAR_FUTURE_MS))
        == expected
    )
    await provider.close()


@pytest.mark.parametrize("language", CONSOLE_LANGUAGES)
async def test_permissions_named_in_console_suffice_to_read_payouts(tmp_path, language):
    provider = await DoubleHarness.mollie(tmp_path)
    hint = texts(language, "console")["payment_account"]["steps"]["payouts"][0]
    provider.double.token_permissions = set(re.findall(r"\w+\.read", hint))
    await open_and_pay(provider)
    account = ProviderAccount(mollie.KEY, books_secret=mollie.ACCESS_TOKEN)
    assert await fetch_all(provider.adapter.movements, account, provider.double.pay_out("EUR").id)
    await provider.close()


async def test_disputed_amount_is_reported_as_withdrawn(harness):
    payment = await open_and_pay(harness)
    harness.double.dispute(payment.id)
    assert (await harness.adapter.look(harness.account, payment.id)).withdrawn_minor == 30_000


async def test_a_key_that_may_not_read_payouts_is_refused(harness):
    secret = stripe.NARROW_KEY if isinstance(harness.double, stripe.StripeDouble) else mollie.KEY
    with pytest.raises(Rejected):
        await harness.adapter.payouts(ProviderAccount(secret))


@pytest.mark.parametrize("form", ["\x0e", "{id}?limit=1", "{id}#", "..", "ö"])
async def test_id_that_is_not_a_plain_path_segment_is_rejected(harness, form):
    payment = await open_and_pay(harness)
    harness.double.pay_out("EUR")
    (payout,) = await fetch_all(harness.adapter.payouts, harness.account)
    for read, known_id in (harness.adapter.payout, payout.id), (harness.adapter.look, payment.id):
        with pytest.raises(Rejected, match="no ids of this form"):
            await read(harness.account, form.format(id=known_id))
