"""What is special about Stripe and Mollie: their units, signatures, keys and languages."""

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
    """One of the two, with its double."""
    made = await request.param(tmp_path)
    yield made
    await made.close()


@pytest.fixture
async def at_stripe(tmp_path):
    """Stripe, with its double."""
    made = await AtDouble.stripe(tmp_path)
    made.account = ProviderAccount(stripe.KEY, made.double.signing_secret)
    yield made
    await made.close()


def test_which_currencies_stripe_counts_differently():
    """The next test has them all."""
    assert {code for code, digits in stripe.DIGITS.items() if MINOR_DIGITS[code] != digits} == set(
        OTHER_UNITS
    )


@pytest.mark.parametrize(
    ("currency", "ours", "theirs"), [(code, *both) for code, both in OTHER_UNITS.items()]
)
async def test_an_amount_is_the_same_at_stripe(at_stripe, currency, ours, theirs):
    """500 krónur are 500 krónur, for the payment and its refund."""
    found = await paid(at_stripe, currency=currency, amount_minor=ours)
    page = at_stripe.double.payments[found.id]
    assert page.sent["line_items[0][price_data][unit_amount]"] == str(theirs)
    assert found.paid_minor == ours
    order = replace(ORDER, reference=found.reference, currency=currency, amount_minor=ours)
    await at_stripe.it.refund(at_stripe.account, order)
    assert page.refunded == theirs


@pytest.mark.parametrize(("currency", "amount_minor"), [("MGA", 50_001), ("KWD", 1_001)])
async def test_what_stripe_cannot_take_is_refused_before_it_is_asked(at_stripe, currency, amount_minor):
    """A fifth of an ariary, and a single fils."""
    with pytest.raises(Rejected, match=currency):
        await at_stripe.it.open(at_stripe.account, opening(currency=currency, amount_minor=amount_minor))
    assert at_stripe.double.asked == []


async def test_every_currency(at):
    """What is paid is what was asked for."""
    known = stripe.DIGITS if isinstance(at.double, stripe.StripeDouble) else mollie.DIGITS
    for number, currency in enumerate(known):
        found = await paid(at, id=f"pay_{number:032d}", currency=currency, amount_minor=1_200)
        assert (currency, found.paid_minor) == (currency, 1_200)


async def test_a_refund_that_takes_long_happens_once(at):
    """While the provider still works on it, nobody orders another."""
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


async def test_a_refund_is_found_after_the_provider_forgot_its_key(at):
    """The platform was off for days, between the refund and the note about it."""
    order = replace(ORDER, reference=(await paid(at)).reference)
    made = await at.it.refund(at.account, order)
    at.double.forget_keys()
    assert (await at.it.refund(at.account, order)).id == made.id


async def test_a_dispute_is_seen(at):
    """Somebody wants the money back from their bank."""
    found = await paid(at)
    at.double.dispute(found.id)
    assert (await at.it.look(at.account, found.id)).disputed is True


@pytest.mark.parametrize("change", [{"language": "eo"}, {"email": "ada@münchen.example"}, {"email": ""}])
async def test_what_the_provider_does_not_know_stops_nobody(at, change):
    """A language that its page lacks, or an address that it takes for wrong."""
    assert (await paid(at, **change)).state is ProviderPaymentState.PAID


async def test_a_key_that_may_not_read_fees_is_enough(at_stripe):
    """The money counts, without the fee."""
    account = ProviderAccount(stripe.NARROW_KEY)
    made = await at_stripe.it.open(account, opening())
    await at_stripe.pay(made.id)
    found = await at_stripe.it.look(account, made.id)
    assert (found.paid_minor, found.fee_minor) == (30_000, None)


async def test_stripes_events_lead_to_our_payment(at_stripe):
    """That of a payment, of its refund, and of a dispute."""
    found = await paid(at_stripe)
    made = await at_stripe.it.refund(at_stripe.account, replace(ORDER, reference=found.reference))
    at_stripe.double.settle_refund(made.id, "failed")
    at_stripe.double.dispute(found.id)
    assert len(at_stripe.double.notices) == 3
    for _, headers, body in at_stripe.double.notices:
        assert await noticed(at_stripe, headers["stripe-signature"], body) == ORDER.payment


async def noticed(at_stripe, signature, body, now_s=None):
    """What our side makes of an event."""
    headers = {b"stripe-signature": signature.encode()}
    now_ms = stripe.now_ms() if now_s is None else now_s * 1000
    return await at_stripe.it.noticed(at_stripe.account, headers, body, now_ms)


async def test_an_event_that_stripe_did_not_sign_is_refused(at_stripe):
    """Also an old one that is sent again, and one for an account without a signing secret."""
    await paid(at_stripe)
    ((_, headers, body),) = at_stripe.double.notices
    good = headers["stripe-signature"]
    late_s = stripe.now_ms() // 1000 + 302
    for signature, said, now_s in (
        (good, body + b" ", None),
        (good[:-1] + ("0" if good[-1] != "0" else "1"), body, None),
        (good, body, late_s),
        ("", body, None),
        ("t=1,t=2,v1=", body, None),
        (at_stripe.double.signature(b"{}"), b"{}", None),
    ):
        with pytest.raises(Rejected):
            await noticed(at_stripe, signature, said, now_s)
    at_stripe.account = ProviderAccount(stripe.KEY)
    with pytest.raises(Rejected):
        await noticed(at_stripe, good, body)


async def test_mollies_notice_leads_to_our_payment(tmp_path):
    """It has only Mollie's id, and whoever makes one up learns nothing."""
    at_mollie = await AtDouble.mollie(tmp_path)
    await paid(at_mollie)
    ((_, _, body),) = at_mollie.double.notices
    assert await at_mollie.it.noticed(at_mollie.account, {}, body, 0) == ORDER.payment
    for made_up in (b"", b"id=tr_99999999", b"id=../profiles/me", b"\xff"):
        with pytest.raises(Rejected):
            await at_mollie.it.noticed(at_mollie.account, {}, made_up, 0)
    await at_mollie.close()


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
async def test_a_method_that_does_not_fit_stops_no_sale(at, methods, currency, offered):
    """It is left out. Cards remain if nothing else does, or if the account has not activated a method."""
    account, order = replace(at.account, methods=methods), opening(currency=currency)
    (page_id,) = {(await at.it.open(account, order)).id for _ in range(2)}
    assert at.double.methods(at.double.payments[page_id]) == (offered or [CARDS[at.double.name]])


async def test_mollie_chooses_the_methods_of_an_account_without_cards(tmp_path):
    """Otherwise it could sell nothing."""
    at_mollie = await AtDouble.mollie(tmp_path)
    at_mollie.double.activated = {"ideal": ("EUR",)}
    order = opening()
    (page_id,) = {(await at_mollie.it.open(at_mollie.account, order)).id for _ in range(2)}
    assert at_mollie.double.methods(at_mollie.double.payments[page_id]) == ["ideal"]
    await at_mollie.close()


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
    at_mollie = await AtDouble.mollie(tmp_path)
    with pytest.raises(Rejected):
        await at_mollie.it.check(ProviderAccount(mollie.BOOKS_KEY))
    await at_mollie.close()


@pytest.mark.parametrize(
    ("host", "webhooks"),
    [("localhost:8080", 0), ("127.0.0.1:8080", 0), ("[::1]", 0), ("laptop.local", 0), ("example.org", 1)],
)
async def test_mollie_gets_only_a_webhook_that_it_can_reach(tmp_path, host, webhooks):
    """Payments also work on one's own computer."""
    at_mollie = await AtDouble.mollie(tmp_path)
    assert (await paid(at_mollie, notice_url=f"http://{host}/hook")).state is ProviderPaymentState.PAID
    assert len(at_mollie.double.notices) == webhooks
    await at_mollie.close()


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
