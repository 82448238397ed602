"""Reading payouts, their transactions and payment lists from fake Stripe and Mollie servers."""

from __future__ import annotations

import re
from dataclasses import replace

import pytest

from tests.payment_doubles import mollie, stripe
from tests.support.conformance.at_providers import AtDouble
from tests.support.conformance.payment_examples import ORDER, paid
from veltrix.ports.errors import Rejected
from veltrix.ports.payment_books import PayoutState
from veltrix.ports.payment_provider import MovementKind, ProviderAccount
from veltrix.texts import CONSOLE_LANGUAGES, texts

FAR_MS = 4_000_000_000_000


@pytest.fixture(params=[AtDouble.stripe, AtDouble.mollie], ids=["stripe", "mollie"])
async def at(request, tmp_path):
    """The Stripe or Mollie adapter with its fake server, which returns two items per page."""
    provider = await request.param(tmp_path)
    provider.account = ProviderAccount(provider.account.secret, books_secret=mollie.BOOKS_KEY)
    provider.double.listed = 2
    yield provider
    await provider.close()


async def all_of(fetch_page, *args):
    """Return all items of a paginated list."""
    items, cursor = [], ""
    while True:
        page = await fetch_page(*args, cursor)
        assert len(page.items) <= 8, "a page is small, however long the list is"
        items += page.items
        if not page.after:
            return items
        cursor = page.after


@pytest.mark.parametrize(("currency", "amount_minor"), [("EUR", 30_000), ("JPY", 30_000), ("KWD", 30_000)])
async def test_payout_equals_its_movements_minus_fees(at, currency, amount_minor):
    """The currencies have two, zero and three decimals."""
    if currency not in (stripe if isinstance(at.double, stripe.StripeDouble) else mollie).DIGITS:
        pytest.skip(f"it does not take {currency}")
    payments = [
        await paid(at, id=f"pay_{number:032d}", currency=currency, amount_minor=amount_minor)
        for number in range(5)
    ]
    order = replace(ORDER, reference=payments[0].reference, currency=currency, payment=f"pay_{0:032d}")
    await at.it.refund(at.account, replace(order, amount_minor=1_000))
    at.double.dispute(payments[1].id)
    at.double.pay_out(currency)
    (payout,) = await all_of(at.it.payouts, at.account)
    assert (payout.state, payout.currency) == (PayoutState.DONE, currency)
    assert await at.it.payout(at.account, payout.id) == payout
    movements = await all_of(at.it.movements, at.account, payout.id)
    assert sum(item.amount_minor - item.fee_minor for item in movements) == payout.amount_minor
    by_kind = {kind: [item for item in movements if item.kind is kind] for kind in MovementKind}
    assert {item.payment for item in by_kind[MovementKind.PAYMENT]} == {f"pay_{n:032d}" for n in range(5)}
    assert {item.amount_minor for item in by_kind[MovementKind.PAYMENT]} == {amount_minor}
    for kind, amount, payment in ((MovementKind.REFUND, -1_000, 0), (MovementKind.DISPUTE, -amount_minor, 1)):
        assert [(item.amount_minor, item.payment) for item in by_kind[kind]] == [
            (amount, f"pay_{payment:032d}")
        ]
    assert sum(item.fee_minor for item in movements) > 0


async def test_payments_are_listed_with_refunded_amounts(at):
    payments = [await paid(at, id=f"pay_{number:032d}") for number in range(5)]
    order = replace(ORDER, reference=payments[0].reference, payment=f"pay_{0:032d}")
    await at.it.refund(at.account, replace(order, amount_minor=1_000))
    by_id = {item.payment: item for item in await all_of(at.it.payments, at.account, 0, FAR_MS)}
    assert sorted(by_id) == [f"pay_{number:032d}" for number in range(5)]
    assert [by_id[f"pay_{number:032d}"].refunded_minor for number in range(2)] == [1_000, 0]
    assert {item.paid_minor for item in by_id.values()} == {30_000}


async def test_payments_of_another_mollie_shop_are_listed_without_our_id(tmp_path):
    provider = await AtDouble.mollie(tmp_path)
    account = ProviderAccount(mollie.KEY, books_secret=mollie.BOOKS_KEY)
    provider.double.listed = 2
    foreign = ["order 12345", 12345, ["a"], None, {"payment": 7}]
    for metadata in foreign:
        provider.double.sell_in_other_shop(metadata)
    await paid(provider)
    movements = await all_of(provider.it.movements, account, provider.double.pay_out("EUR").id)
    expected = [""] * len(foreign) + [ORDER.payment]
    assert sorted(item.payment for item in movements if item.kind is MovementKind.PAYMENT) == expected
    assert sorted(item.payment for item in await all_of(provider.it.payments, account, 0, FAR_MS)) == expected
    await provider.close()


@pytest.mark.parametrize("language", CONSOLE_LANGUAGES)
async def test_permissions_named_in_console_suffice_to_read_payouts(tmp_path, language):
    provider = await AtDouble.mollie(tmp_path)
    hint = texts(language, "console")["payment_account"]["steps"]["payouts"][0]
    provider.double.token_permissions = set(re.findall(r"\w+\.read", hint))
    await paid(provider)
    account = ProviderAccount(mollie.KEY, books_secret=mollie.BOOKS_KEY)
    assert await all_of(provider.it.movements, account, provider.double.pay_out("EUR").id)
    await provider.close()


async def test_disputed_amount_is_reported_as_withdrawn(at):
    payment = await paid(at)
    at.double.dispute(payment.id)
    assert (await at.it.look(at.account, payment.id)).withdrawn_minor == 30_000


async def test_a_key_that_may_not_read_payouts_is_refused(at):
    secret = stripe.NARROW_KEY if isinstance(at.double, stripe.StripeDouble) else mollie.KEY
    with pytest.raises(Rejected):
        await at.it.payouts(ProviderAccount(secret))


@pytest.mark.parametrize("form", ["\x0e", "{id}?limit=1", "{id}#", "..", "ö"])
async def test_an_id_cannot_change_the_url(at, form):
    """An id that is no plain path segment is refused, whatever it identifies."""
    payment = await paid(at)
    at.double.pay_out("EUR")
    (payout,) = await all_of(at.it.payouts, at.account)
    for read, known_id in (at.it.payout, payout.id), (at.it.look, payment.id):
        with pytest.raises(Rejected, match="no ids of this form"):
            await read(at.account, form.format(id=known_id))
