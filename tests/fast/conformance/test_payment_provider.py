"""Conformance tests for `PaymentProvider`: payments and refunds happen at most once, whatever fails."""

from __future__ import annotations

from dataclasses import replace

import pytest

from tests.payment_doubles.double import Fault
from tests.support.conformance.adapters import Subject
from tests.support.conformance.at_providers import AtProvider
from tests.support.conformance.payment_examples import OPENING, ORDER, opening, paid
from veltrix.ports.errors import OutcomeUnknown, Rejected, Unavailable
from veltrix.ports.payment_provider import (
    ProviderAccount,
    ProviderPaymentState,
    RefundOrder,
    RefundState,
)

GOES_BACK = (RefundState.ON_ITS_WAY, RefundState.DONE)


@pytest.fixture
def at(payment_provider: Subject[AtProvider]) -> AtProvider:
    """A provider adapter with controls that simulate the payer."""
    return payment_provider.it


@pytest.fixture
def failing(at: AtProvider) -> AtProvider:
    """The harness of a provider that supports fault injection."""
    if not at.fails:
        pytest.skip("it has no faults")
    return at


async def test_open_payment_has_url_and_paid_one_has_amount_and_reference(at: AtProvider):
    opened = await at.it.open(at.account, opening())
    assert (opened.state, opened.paid_minor) == (ProviderPaymentState.OPEN, 0)
    assert opened.url.startswith("http")
    assert await at.it.look(at.account, opened.id) == replace(opened, reference=opened.reference)
    await at.pay(opened.id)
    payment = await at.it.look(at.account, opened.id)
    assert (payment.state, payment.paid_minor, payment.url) == (ProviderPaymentState.PAID, 30_000, "")
    assert payment.reference
    assert payment.fee_minor is None or 0 <= payment.fee_minor < 30_000


async def test_opening_a_payment_is_idempotent(at: AtProvider):
    request = opening()
    assert (await at.it.open(at.account, request)).id == (await at.it.open(at.account, request)).id


async def test_closed_payment_cannot_be_paid_and_paid_one_cannot_be_closed(at: AtProvider):
    at.account = replace(at.account, methods=at.closable_methods)
    opened = await at.it.open(at.account, opening())
    for _ in range(2):
        assert (await at.it.close(at.account, opened.id)).state is ProviderPaymentState.CLOSED
    await at.pay(opened.id)
    assert (await at.it.look(at.account, opened.id)).state is ProviderPaymentState.CLOSED
    other = await paid(at, id="pay_" + "2" * 32)
    payment = await at.it.close(at.account, other.id)
    assert (payment.state, payment.paid_minor) == (ProviderPaymentState.PAID, 30_000)


async def test_partial_refunds_are_idempotent_and_limited_to_amount_paid(at: AtProvider):
    payment = await paid(at)
    order = replace(ORDER, reference=payment.reference)
    first = await at.it.refund(at.account, order)
    assert first.state in GOES_BACK
    assert (await at.it.refund(at.account, order)).id == first.id
    rest = replace(order, id=OPENING.id + "-2", amount_minor=20_000)
    assert (await at.it.refund(at.account, rest)).state in GOES_BACK
    with pytest.raises(Rejected):
        await at.it.refund(at.account, replace(order, id=OPENING.id + "-3", amount_minor=1))
    listed = await at.it.refunds(at.account, order.reference, order.currency)
    assert {(refund.order, refund.amount_minor) for refund in listed} == {
        (order.id, order.amount_minor),
        (rest.id, 20_000),
    }
    assert all(refund.state in GOES_BACK for refund in listed)
    assert (await at.it.look(at.account, payment.id)).refunded_minor == 30_000


async def test_busy_provider_raises_unavailable_and_retry_succeeds(failing: AtProvider):
    provider = failing
    provider.disturb(Fault.BUSY)
    with pytest.raises(Unavailable):
        await provider.it.open(provider.account, opening())
    order = replace(ORDER, reference=(await paid(provider)).reference)
    provider.disturb(Fault.BUSY)
    with pytest.raises(Unavailable):
        await provider.it.refund(provider.account, order)
    assert (await provider.it.refund(provider.account, order)).state in GOES_BACK


@pytest.mark.parametrize("fault", [Fault.FAILED, Fault.LOST])
async def test_retry_after_unknown_outcome_pays_and_refunds_once(failing: AtProvider, fault: Fault):
    provider = failing
    provider.disturb(fault)
    with pytest.raises(OutcomeUnknown):
        await provider.it.open(provider.account, opening())
    payment = await paid(provider, attempt=2)
    assert payment.state is ProviderPaymentState.PAID
    order = replace(ORDER, reference=payment.reference, amount_minor=14_000)
    provider.disturb(fault)
    with pytest.raises(OutcomeUnknown):
        await provider.it.refund(provider.account, order)
    await _until_known(provider, order)
    rest = replace(order, id=OPENING.id + "-2", amount_minor=16_000)
    assert (
        await provider.it.refund(provider.account, rest)
    ).state in GOES_BACK  # would exceed the payment after a duplicate refund


async def _until_known(provider: AtProvider, order: RefundOrder) -> None:
    """Retry a refund until its outcome is known."""
    for attempt in range(2, 5):
        try:
            assert (
                await provider.it.refund(provider.account, replace(order, attempt=attempt))
            ).state in GOES_BACK
        except OutcomeUnknown:
            continue
        return
    pytest.fail("the refund is never known")


async def test_a_refund_that_fails_later_is_seen(failing: AtProvider):
    provider = failing
    order = replace(ORDER, reference=(await paid(provider)).reference)
    refund = await provider.it.refund(provider.account, order)
    provider.fail_refund(refund.id)
    (listed,) = await provider.it.refunds(provider.account, order.reference, order.currency)
    assert listed.state is RefundState.FAILED


async def test_account_check_reports_live_mode_and_rejects_wrong_key(failing: AtProvider):
    provider = failing
    assert (await provider.it.check(provider.account)).test is False
    with pytest.raises(Rejected):
        await provider.it.check(ProviderAccount("wrong"))


async def test_unknown_payment_id_is_rejected(at: AtProvider):
    with pytest.raises(Rejected):
        await at.it.look(at.account, "unknown")


async def test_closing_connections_twice_is_harmless(at: AtProvider):
    await at.it.open(at.account, opening())
    await at.it.close_connections()
    await at.it.close_connections()
