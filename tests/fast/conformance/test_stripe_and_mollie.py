"""Stripe- and Mollie-specific behaviour: currency units, webhook signatures, API keys, methods and locales.

`harness.double` is the provider's fake server, which records its payment pages (`payments`) and outgoing
webhooks (`notices`). `checkout_request()` builds a payment request for 30,000 minor units, and
`REFUND_REQUEST` is a sample refund request.
"""

from unittest.mock import Mock
from urllib.parse import quote

import pytest

from tests.payment_doubles import mollie, stripe
from tests.payment_doubles.double import Fault, Refused
from tests.support.conformance.payment_examples import REFUND_REQUEST, checkout_request, open_and_pay
from tests.support.conformance.provider_harnesses import DoubleHarness
from veltrix.adapters.payment_providers.http import opening_key
from veltrix.domain.money.currencies import MINOR_DIGITS
from veltrix.domain.values import replace
from veltrix.ports.errors import OutcomeUnknown, Rejected, Unavailable
from veltrix.ports.payment_provider import ProviderAccount, ProviderPaymentState

pytestmark = pytest.mark.extended

CARD_METHOD_BY_PROVIDER = {"stripe": "card", "mollie": "creditcard"}
NON_ISO_UNIT_AMOUNTS = {"ISK": (500, 50_000), "MGA": (50_000, 500), "UGX": (500, 50_000)}
"""Currencies whose minor unit differs at Stripe, with the amount 500 in (ISO 4217, Stripe) minor units."""


@pytest.fixture(params=[DoubleHarness.stripe, DoubleHarness.mollie], ids=["stripe", "mollie"])
async def harness(request, tmp_path):
    """The Stripe or Mollie adapter with its fake server."""
    provider = await request.param(tmp_path)
    yield provider
    await provider.close()


@pytest.fixture
async def stripe_harness(tmp_path):
    """The Stripe adapter with its fake server and webhook signing secret."""
    provider = await DoubleHarness.stripe(tmp_path)
    provider.account = ProviderAccount(stripe.KEY, provider.double.signing_secret)
    yield provider
    await provider.close()


def test_all_currencies_with_non_iso_stripe_units_are_covered():
    assert {
        code for code, digits in stripe.DECIMALS_BY_CURRENCY.items() if MINOR_DIGITS[code] != digits
    } == set(NON_ISO_UNIT_AMOUNTS)


@pytest.mark.parametrize(
    ("currency", "iso_amount", "stripe_amount"),
    [(code, *both) for code, both in NON_ISO_UNIT_AMOUNTS.items()],
)
async def test_amounts_are_converted_to_and_from_stripe_units(
    stripe_harness, currency, iso_amount, stripe_amount
):
    payment = await open_and_pay(stripe_harness, currency=currency, amount_minor=iso_amount)
    page = stripe_harness.double.payments[payment.id]
    assert page.sent["line_items[0][price_data][unit_amount]"] == str(stripe_amount)
    assert payment.paid_minor == iso_amount
    order = replace(REFUND_REQUEST, reference=payment.reference, currency=currency, amount_minor=iso_amount)
    await stripe_harness.adapter.refund(stripe_harness.account, order)
    assert page.refunded == stripe_amount


@pytest.mark.parametrize(("currency", "amount_minor"), [("MGA", 50_001), ("KWD", 1_001)])
async def test_amount_too_precise_for_stripe_is_rejected_without_request(
    stripe_harness, currency, amount_minor
):
    with pytest.raises(Rejected, match=currency):
        await stripe_harness.adapter.open(
            stripe_harness.account, checkout_request(currency=currency, amount_minor=amount_minor)
        )
    assert stripe_harness.double.received_requests == []


async def test_paid_amount_matches_in_every_supported_currency(harness):
    known = (
        stripe.DECIMALS_BY_CURRENCY
        if isinstance(harness.double, stripe.StripeDouble)
        else mollie.DECIMALS_BY_CURRENCY
    )
    for number, currency in enumerate(known):
        payment = await open_and_pay(harness, id=f"pay_{number:032d}", currency=currency, amount_minor=1_200)
        assert (currency, payment.paid_minor) == (currency, 1_200)


async def test_a_refund_that_takes_long_happens_once(harness):
    order = replace(REFUND_REQUEST, reference=(await open_and_pay(harness)).reference)
    harness.inject_fault(Fault.SLOW)
    with pytest.raises(OutcomeUnknown):
        await harness.adapter.refund(harness.account, order)
    with pytest.raises(Unavailable):
        await harness.adapter.refund(harness.account, replace(order, attempt=2))
    harness.double.finish()
    await harness.adapter.refund(harness.account, replace(order, attempt=2))
    (page,) = harness.double.payments.values()
    assert len(page.refunds) == 1


async def test_refund_is_not_repeated_after_idempotency_key_expires(harness):
    order = replace(REFUND_REQUEST, reference=(await open_and_pay(harness)).reference)
    refund = await harness.adapter.refund(harness.account, order)
    harness.double.forget_keys()
    assert (await harness.adapter.refund(harness.account, order)).id == refund.id


async def test_disputed_payment_is_flagged(harness):
    payment = await open_and_pay(harness)
    harness.double.dispute(payment.id)
    assert (await harness.adapter.look(harness.account, payment.id)).disputed is True


@pytest.mark.parametrize("change", [{"language": "eo"}, {"email": "ada@münchen.example"}, {"email": ""}])
async def test_unsupported_language_or_email_does_not_block_payment(harness, change):
    assert (await open_and_pay(harness, **change)).state is ProviderPaymentState.PAID


async def test_key_without_fee_permission_reports_payment_without_fee(stripe_harness):
    account = ProviderAccount(stripe.NARROW_KEY)
    opened = await stripe_harness.adapter.open(account, checkout_request())
    await stripe_harness.pay(opened.id)
    payment = await stripe_harness.adapter.look(account, opened.id)
    assert (payment.paid_minor, payment.fee_minor) == (30_000, None)


async def test_stripe_payment_refund_and_dispute_webhooks_identify_our_payment(stripe_harness):
    payment = await open_and_pay(stripe_harness)
    refund = await stripe_harness.adapter.refund(
        stripe_harness.account, replace(REFUND_REQUEST, reference=payment.reference)
    )
    stripe_harness.double.settle_refund(refund.id, "failed")
    stripe_harness.double.dispute(payment.id)
    assert len(stripe_harness.double.notices) == 3
    for _, headers, body in stripe_harness.double.notices:
        assert (
            await receive_webhook(stripe_harness, headers["stripe-signature"], body) == REFUND_REQUEST.payment
        )


async def receive_webhook(provider, signature, body, now_s=None):
    """Pass a Stripe webhook to the adapter, and return the id of our payment."""
    headers = {b"stripe-signature": signature.encode()}
    now_ms = stripe.now_ms() if now_s is None else now_s * 1000
    return await provider.adapter.noticed(provider.account, headers, body, now_ms)


async def test_forged_expired_or_unverifiable_stripe_webhook_is_rejected(stripe_harness):
    await open_and_pay(stripe_harness)
    ((_, headers, body),) = stripe_harness.double.notices
    good = headers["stripe-signature"]
    late_s = stripe.now_ms() // 1000 + 302  # just beyond the five-minute tolerance
    for signature, payload, now_s in (
        (good, body + b" ", None),
        (good[:-1] + ("0" if good[-1] != "0" else "1"), body, None),
        (good, body, late_s),
        ("", body, None),
        ("t=1,t=2,v1=", body, None),
        (f"t={'1' * 5000},v1=", body, None),
        (stripe_harness.double.signature(b"{}"), b"{}", None),
    ):
        with pytest.raises(Rejected):
            await receive_webhook(stripe_harness, signature, payload, now_s)
    stripe_harness.account = ProviderAccount(stripe.KEY)
    with pytest.raises(Rejected):
        await receive_webhook(stripe_harness, good, body)


async def test_mollie_webhook_identifies_our_payment_and_forged_id_is_rejected(tmp_path):
    provider = await DoubleHarness.mollie(tmp_path)
    await open_and_pay(provider)
    ((_, _, body),) = provider.double.notices
    assert await provider.adapter.noticed(provider.account, {}, body, 0) == REFUND_REQUEST.payment
    for forged in (b"", b"id=tr_99999999", b"id=../profiles/me", b"\xff"):
        with pytest.raises(Rejected):
            await provider.adapter.noticed(provider.account, {}, forged, 0)
    await provider.close()


async def test_without_methods_only_cards_are_offered(harness):
    """By default, Mollie would offer every method of the account, including bank transfers."""
    page = harness.double.payments[(await harness.adapter.open(harness.account, checkout_request())).id]
    assert harness.double.methods(page) == [CARD_METHOD_BY_PROVIDER[harness.double.name]]


@pytest.mark.parametrize(
    ("methods", "currency", "offered"),
    [
        (("paypal", "ideal", "twint"), "EUR", ["paypal", "ideal"]),
        (("paypal", "ideal", "twint"), "CHF", ["paypal", "twint"]),
        (("ideal",), "CHF", None),
        (("paypal", "klarna"), "EUR", None),
    ],
)
async def test_unsuitable_payment_methods_are_dropped_with_cards_as_fallback(
    harness, methods, currency, offered
):
    account = replace(harness.account, methods=methods)
    order = checkout_request(currency=currency)
    (page_id,) = {(await harness.adapter.open(account, order)).id for _ in range(2)}
    assert harness.double.methods(harness.double.payments[page_id]) == (
        offered or [CARD_METHOD_BY_PROVIDER[harness.double.name]]
    )


async def test_mollie_chooses_the_methods_of_an_account_without_cards(tmp_path):
    provider = await DoubleHarness.mollie(tmp_path)
    provider.double.activated = {"ideal": ("EUR",)}
    order = checkout_request()
    (page_id,) = {(await provider.adapter.open(provider.account, order)).id for _ in range(2)}
    assert provider.double.methods(provider.double.payments[page_id]) == ["ideal"]
    await provider.close()


@pytest.mark.parametrize("resource", ["refunds", "checkout"])
async def test_a_key_that_may_not_write_is_refused_with_stripes_reason(stripe_harness, resource):
    """The reason names the permission, but neither key nor account. The check refunds nothing."""
    page = stripe_harness.double.payments[(await open_and_pay(stripe_harness)).id]
    await stripe_harness.adapter.check(stripe_harness.account)
    stripe_harness.double.read_only_resources = (resource,)
    with pytest.raises(Rejected, match=f"403.*rak_{resource}_write") as refusal:
        await stripe_harness.adapter.check(stripe_harness.account)
    assert not any(part in str(refusal.value) for part in ("rk_live", stripe.KEY[-4:], "acct_"))
    assert page.refunds == []


async def test_mollie_access_token_is_rejected_as_api_key(tmp_path):
    """An access token may lack the permission to refund."""
    provider = await DoubleHarness.mollie(tmp_path)
    with pytest.raises(Rejected):
        await provider.adapter.check(ProviderAccount(mollie.ACCESS_TOKEN))
    await provider.close()


@pytest.mark.parametrize(
    ("host", "webhooks"),
    [("localhost:8080", 0), ("127.0.0.1:8080", 0), ("[::1]", 0), ("laptop.local", 0), ("example.org", 1)],
)
async def test_local_webhook_url_is_not_sent_to_mollie(tmp_path, host, webhooks):
    """Payments must also work on a development machine that Mollie cannot reach."""
    provider = await DoubleHarness.mollie(tmp_path)
    assert (await open_and_pay(provider, notice_url=f"http://{host}/hook")).state is ProviderPaymentState.PAID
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
async def test_the_payment_page_has_the_closest_locale(harness, language, expected):
    """The cases include languages into which Veltrix itself is not translated."""
    payment = await open_and_pay(harness, language=language)
    provider = "stripe" if isinstance(harness.double, stripe.StripeDouble) else "mollie"
    assert harness.double.payments[payment.id].sent.get("locale") == expected[provider]


@pytest.mark.parametrize(("managed_payments", "requests"), [("off", 1), ("on", 1), ("unknown", 2)])
async def test_a_checkout_opens_once_whatever_the_account_knows_of_managed_payments(
    stripe_harness, managed_payments, requests
):
    double, order = stripe_harness.double, checkout_request(currency="EUR")
    double.managed_payments = managed_payments
    account = replace(stripe_harness.account, methods=("card", "ideal"))
    opened = await stripe_harness.adapter.open(account, order)
    assert len(double.received_requests) == requests
    assert double.methods(double.payments[opened.id]) == ["card", "ideal"]
    assert (await stripe_harness.adapter.open(account, order)).id == opened.id


async def test_a_checkout_opens_after_an_earlier_release_has_used_its_key(stripe_harness):
    """Release 1.1.0 sent the plain idempotency key without the parameter of Managed Payments."""
    double, order = stripe_harness.double, checkout_request()
    await stripe_harness.adapter.open(stripe_harness.account, order)
    (request,) = double.received_requests
    double.forget_keys()
    sent = {name: value for name, value in request.sent.items() if "managed_payments" not in name}
    assert double.answer(replace(request, idempotency_key=opening_key(order), sent=sent))[0] == 200
    assert (await stripe_harness.adapter.open(stripe_harness.account, order)).url


async def reason_shown(harness, message):
    """Return the error of a checkout that the provider refuses with this message."""
    body = {
        "stripe": {"error": {"message": message, "code": None, "param": None}},
        "mollie": {"detail": message},
    }
    harness.double.do = Mock(side_effect=Refused(400, body[harness.double.name]))
    with pytest.raises(Rejected) as refusal:
        await harness.adapter.open(harness.account, checkout_request())
    return str(refusal.value).partition("refused (400): ")[2]


async def test_a_refusal_has_the_providers_reason(harness):
    message = "The minimum is €0.50. Name your business at https://dashboard.example.org/account."
    assert await reason_shown(harness, message) == message


async def test_a_reason_has_no_secrets_and_no_buyers_data(harness):
    link = "https://tickets.example.org/r/r1abcdef/paid"
    for private in (
        harness.account.secret,
        "rk_live_****abcd",
        "acct_1Acme",
        "o'neil+tickets@example.org",
        f"{'a' * 5_000}@example.org",
        quote("buyer@example.org"),
        link,
        quote(link, safe=""),
        "NL91ABNA0417164300",
    ):
        assert await reason_shown(harness, f"Invalid: {private}\nTry again.") == "Invalid: … Try again."
    assert len(await reason_shown(harness, "wordy " * 5_000)) <= 300
