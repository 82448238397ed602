"""Stripe- and Mollie-specific behaviour, tested against fake servers: currency units, webhook signatures,
API keys, payment methods and locales.
"""

from dataclasses import replace

import pytest

from tests.payment_doubles import mollie, stripe
from tests.payment_doubles.double import Fault
from tests.support.conformance.at_providers import AtDouble
from tests.support.conformance.payment_examples import ORDER, opening, paid
from veltrix.domain.money.currencies import MINOR_DIGITS
from veltrix.ports.errors import OutcomeUnknown, Rejected, Unavailable
from veltrix.ports.payment_provider import ProviderAccount, ProviderPaymentState

CARDS = {"stripe": "card", "mollie": "creditcard"}
OTHER_UNITS = {"ISK": (500, 50_000), "MGA": (50_000, 500), "UGX": (500, 50_000)}
"""Currencies that Stripe counts in other units than ISO 4217: 500 of each, in our units and in theirs."""


@pytest.fixture(params=[AtDouble.stripe, AtDouble.mollie], ids=["stripe", "mollie"])
async def at(request, tmp_path):
    """The Stripe or Mollie adapter with its fake server."""
    provider = await request.param(tmp_path)
    yield provider
    await provider.close()


@pytest.fixture
async def at_stripe(tmp_path):
    """The Stripe adapter with its fake server and webhook signing secret."""
    provider = await AtDouble.stripe(tmp_path)
    provider.account = ProviderAccount(stripe.KEY, provider.double.signing_secret)
    yield provider
    await provider.close()


def test_all_currencies_with_non_iso_stripe_units_are_covered():
    assert {code for code, digits in stripe.DIGITS.items() if MINOR_DIGITS[code] != digits} == set(
        OTHER_UNITS
    )


@pytest.mark.parametrize(
    ("currency", "iso_amount", "stripe_amount"), [(code, *both) for code, both in OTHER_UNITS.items()]
)
async def test_amounts_are_converted_to_and_from_stripe_units(at_stripe, currency, iso_amount, stripe_amount):
    payment = await paid(at_stripe, currency=currency, amount_minor=iso_amount)
    page = at_stripe.double.payments[payment.id]
    assert page.sent["line_items[0][price_data][unit_amount]"] == str(stripe_amount)
    assert payment.paid_minor == iso_amount
    order = replace(ORDER, reference=payment.reference, currency=currency, amount_minor=iso_amount)
    await at_stripe.it.refund(at_stripe.account, order)
    assert page.refunded == stripe_amount


@pytest.mark.parametrize(("currency", "amount_minor"), [("MGA", 50_001), ("KWD", 1_001)])
async def test_amount_too_precise_for_stripe_is_rejected_without_request(at_stripe, currency, amount_minor):
    with pytest.raises(Rejected, match=currency):
        await at_stripe.it.open(at_stripe.account, opening(currency=currency, amount_minor=amount_minor))
    assert at_stripe.double.asked == []


async def test_paid_amount_matches_in_every_supported_currency(at):
    known = stripe.DIGITS if isinstance(at.double, stripe.StripeDouble) else mollie.DIGITS
    for number, currency in enumerate(known):
        payment = await paid(at, id=f"pay_{number:032d}", currency=currency, amount_minor=1_200)
        assert (currency, payment.paid_minor) == (currency, 1_200)


async def test_a_refund_that_takes_long_happens_once(at):
    order = replace(ORDER, reference=(await paid(at)).reference)
    at.disturb(Fault.SLOW)
    with pytest.raises(OutcomeUnknown):
        await at.it.refund(at.account, order)
    with pytest.raises(Unavailable):
        await at.it.refund(at.account, replace(order, attempt=2))
    at.double.finish()
    await at.it.refund(at.account, replace(order, attempt=2))
    (page,) = at.double.payments.values()
    assert len(page.refunds) == 1


async def test_refund_is_not_repeated_after_idempotency_key_expires(at):
    order = replace(ORDER, reference=(await paid(at)).reference)
    refund = await at.it.refund(at.account, order)
    at.double.forget_keys()
    assert (await at.it.refund(at.account, order)).id == refund.id


async def test_disputed_payment_is_flagged(at):
    payment = await paid(at)
    at.double.dispute(payment.id)
    assert (await at.it.look(at.account, payment.id)).disputed is True


@pytest.mark.parametrize("change", [{"language": "eo"}, {"email": "ada@münchen.example"}, {"email": ""}])
async def test_unsupported_language_or_email_does_not_block_payment(at, change):
    assert (await paid(at, **change)).state is ProviderPaymentState.PAID


async def test_key_without_fee_permission_reports_payment_without_fee(at_stripe):
    account = ProviderAccount(stripe.NARROW_KEY)
    opened = await at_stripe.it.open(account, opening())
    await at_stripe.pay(opened.id)
    payment = await at_stripe.it.look(account, opened.id)
    assert (payment.paid_minor, payment.fee_minor) == (30_000, None)


async def test_stripe_payment_refund_and_dispute_webhooks_identify_our_payment(at_stripe):
    payment = await paid(at_stripe)
    refund = await at_stripe.it.refund(at_stripe.account, replace(ORDER, reference=payment.reference))
    at_stripe.double.settle_refund(refund.id, "failed")
    at_stripe.double.dispute(payment.id)
    assert len(at_stripe.double.notices) == 3
    for _, headers, body in at_stripe.double.notices:
        assert await noticed(at_stripe, headers["stripe-signature"], body) == ORDER.payment


async def noticed(at_stripe, signature, body, now_s=None):
    """Pass a Stripe webhook to the adapter, and return the id of our payment."""
    headers = {b"stripe-signature": signature.encode()}
    now_ms = stripe.now_ms() if now_s is None else now_s * 1000
    return await at_stripe.it.noticed(at_stripe.account, headers, body, now_ms)


async def test_forged_expired_or_unverifiable_stripe_webhook_is_rejected(at_stripe):
    await paid(at_stripe)
    ((_, headers, body),) = at_stripe.double.notices
    good = headers["stripe-signature"]
    late_s = stripe.now_ms() // 1000 + 302
    for signature, payload, now_s in (
        (good, body + b" ", None),
        (good[:-1] + ("0" if good[-1] != "0" else "1"), body, None),
        (good, body, late_s),
        ("", body, None),
        ("t=1,t=2,v1=", body, None),
        (at_stripe.double.signature(b"{}"), b"{}", None),
    ):
        with pytest.raises(Rejected):
            await noticed(at_stripe, signature, payload, now_s)
    at_stripe.account = ProviderAccount(stripe.KEY)
    with pytest.raises(Rejected):
        await noticed(at_stripe, good, body)


async def test_mollie_webhook_identifies_our_payment_and_forged_id_is_rejected(tmp_path):
    provider = await AtDouble.mollie(tmp_path)
    await paid(provider)
    ((_, _, body),) = provider.double.notices
    assert await provider.it.noticed(provider.account, {}, body, 0) == ORDER.payment
    for forged in (b"", b"id=tr_99999999", b"id=../profiles/me", b"\xff"):
        with pytest.raises(Rejected):
            await provider.it.noticed(provider.account, {}, forged, 0)
    await provider.close()


async def test_without_methods_only_cards_are_offered(at):
    """Mollie would offer all that the account has, also bank transfers."""
    page = at.double.payments[(await at.it.open(at.account, opening())).id]
    assert at.double.methods(page) == [CARDS[at.double.name]]


@pytest.mark.parametrize(
    ("methods", "currency", "offered"),
    [
        (("paypal", "ideal", "twint"), "EUR", ["paypal", "ideal"]),
        (("paypal", "ideal", "twint"), "CHF", ["paypal", "twint"]),
        (("ideal",), "CHF", None),
        (("paypal", "klarna"), "EUR", None),
    ],
)
async def test_unsuitable_payment_methods_are_dropped_with_cards_as_fallback(at, methods, currency, offered):
    account, order = replace(at.account, methods=methods), opening(currency=currency)
    (page_id,) = {(await at.it.open(account, order)).id for _ in range(2)}
    assert at.double.methods(at.double.payments[page_id]) == (offered or [CARDS[at.double.name]])


async def test_mollie_chooses_the_methods_of_an_account_without_cards(tmp_path):
    provider = await AtDouble.mollie(tmp_path)
    provider.double.activated = {"ideal": ("EUR",)}
    order = opening()
    (page_id,) = {(await provider.it.open(provider.account, order)).id for _ in range(2)}
    assert provider.double.methods(provider.double.payments[page_id]) == ["ideal"]
    await provider.close()


@pytest.mark.parametrize("resource", ["refunds", "checkout"])
async def test_a_key_that_may_not_write_is_refused_with_stripes_reason(at_stripe, resource):
    """The reason names the permission, but neither key nor account. The check refunds nothing."""
    page = at_stripe.double.payments[(await paid(at_stripe)).id]
    await at_stripe.it.check(at_stripe.account)
    at_stripe.double.read_only_resources = (resource,)
    with pytest.raises(Rejected, match=f"403.*rak_{resource}_write") as refusal:
        await at_stripe.it.check(at_stripe.account)
    assert not any(part in str(refusal.value) for part in ("rk_live", stripe.KEY[-4:], "acct_"))
    assert page.refunds == []


async def test_mollies_access_token_is_no_api_key(tmp_path):
    """Unlike an API key, it may lack the permission to refund."""
    provider = await AtDouble.mollie(tmp_path)
    with pytest.raises(Rejected):
        await provider.it.check(ProviderAccount(mollie.BOOKS_KEY))
    await provider.close()


@pytest.mark.parametrize(
    ("host", "webhooks"),
    [("localhost:8080", 0), ("127.0.0.1:8080", 0), ("[::1]", 0), ("laptop.local", 0), ("example.org", 1)],
)
async def test_mollie_gets_only_a_webhook_that_it_can_reach(tmp_path, host, webhooks):
    """Payments also work on one's own computer."""
    provider = await AtDouble.mollie(tmp_path)
    assert (await paid(provider, notice_url=f"http://{host}/hook")).state is ProviderPaymentState.PAID
    assert len(provider.double.notices) == webhooks
    await provider.close()


@pytest.mark.parametrize(
    ("language", "expected"),
    [
        ("en", {"stripe": "en", "mollie": "en_GB"}),
        ("en-US", {"stripe": "en", "mollie": "en_US"}),
        ("de-LI", {"stripe": "de", "mollie": "de_DE"}),
        ("pl", {"stripe": "pl", "mollie": "pl_PL"}),
        ("ar", {"stripe": "auto", "mollie": None}),
    ],
)
async def test_the_payment_page_has_the_closest_locale(at, language, expected):
    """Also for a language that Veltrix does not have yet."""
    payment = await paid(at, language=language)
    provider = "stripe" if isinstance(at.double, stripe.StripeDouble) else "mollie"
    assert at.double.payments[payment.id].sent.get("locale") == expected[provider]
