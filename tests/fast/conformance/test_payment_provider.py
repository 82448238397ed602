"""Conformance tests for `PaymentProvider`: payments and refunds happen at most once, whatever fails.

An adapter can `open` a hosted payment page, `look` up its state, and `close` (cancel) it. The sample payment,
`checkout_request()`, is for 30,000 minor units, and the sample refund request, `REFUND_REQUEST`, for 10,000.
"""

from __future__ import annotations

import pytest

from tests.payment_doubles.double import Fault
from tests.support.conformance.adapters import AdapterUnderTest
from tests.support.conformance.payment_examples import (
    CHECKOUT_REQUEST,
    REFUND_REQUEST,
    checkout_request,
    open_and_pay,
)
from tests.support.conformance.provider_harnesses import ProviderHarness
from veltrix.domain.values import replace
from veltrix.ports.errors import OutcomeUnknown, Rejected, Unavailable
from veltrix.ports.payment_provider import (
    ProviderAccount,
    ProviderPaymentState,
    RefundOrder,
    RefundState,
)

ACCEPTED_REFUND_STATES = (RefundState.ON_ITS_WAY, RefundState.DONE)


@pytest.fixture
def harness(payment_provider: AdapterUnderTest[ProviderHarness]) -> ProviderHarness:
    """A provider adapter with controls that simulate the payer."""
    return payment_provider.adapter


@pytest.fixture
def fallible_harness(harness: ProviderHarness) -> ProviderHarness:
    """The harness of a provider that supports fault injection."""
    if not harness.supports_faults:
        pytest.skip("this provider does not support fault injection")
    return harness


async def test_open_payment_has_url_and_paid_one_has_amount_and_reference(harness: ProviderHarness):
    opened = await harness.adapter.open(harness.account, checkout_request())
    assert (opened.state, opened.paid_minor) == (ProviderPaymentState.OPEN, 0)
    assert opened.url.startswith("http")
    assert await harness.adapter.look(harness.account, opened.id) == opened
    await harness.pay(opened.id)
    payment = await harness.adapter.look(harness.account, opened.id)
    assert (payment.state, payment.paid_minor, payment.url) == (ProviderPaymentState.PAID, 30_000, "")
    assert payment.reference
    assert payment.fee_minor is None or 0 <= payment.fee_minor < 30_000


async def test_opening_a_payment_is_idempotent(harness: ProviderHarness):
    request = checkout_request()
    assert (await harness.adapter.open(harness.account, request)).id == (
        await harness.adapter.open(harness.account, request)
    ).id


async def test_closed_payment_cannot_be_paid_and_paid_one_cannot_be_closed(harness: ProviderHarness):
    harness.account = replace(harness.account, methods=harness.closable_methods)
    opened = await harness.adapter.open(harness.account, checkout_request())
    for _ in range(2):
        assert (await harness.adapter.close(harness.account, opened.id)).state is ProviderPaymentState.CLOSED
    await harness.pay(opened.id)
    assert (await harness.adapter.look(harness.account, opened.id)).state is ProviderPaymentState.CLOSED
    other = await open_and_pay(harness, id="pay_" + "2" * 32)
    payment = await harness.adapter.close(harness.account, other.id)
    assert (payment.state, payment.paid_minor) == (ProviderPaymentState.PAID, 30_000)


async def test_partial_refunds_are_idempotent_and_limited_to_amount_paid(harness: ProviderHarness):
    payment = await open_and_pay(harness)
    refund_request = replace(REFUND_REQUEST, reference=payment.reference)
    first = await harness.adapter.refund(harness.account, refund_request)
    assert first.state in ACCEPTED_REFUND_STATES
    assert (await harness.adapter.refund(harness.account, refund_request)).id == first.id
    rest = replace(refund_request, id=CHECKOUT_REQUEST.id + "-2", amount_minor=20_000)
    assert (await harness.adapter.refund(harness.account, rest)).state in ACCEPTED_REFUND_STATES
    with pytest.raises(Rejected):
        await harness.adapter.refund(
            harness.account, replace(refund_request, id=CHECKOUT_REQUEST.id + "-3", amount_minor=1)
        )
    listed = await harness.adapter.refunds(harness.account, refund_request.reference, refund_request.currency)
    assert {(refund.order, refund.amount_minor) for refund in listed} == {
        (refund_request.id, refund_request.amount_minor),
        (rest.id, 20_000),
    }
    assert all(refund.state in ACCEPTED_REFUND_STATES for refund in listed)
    assert (await harness.adapter.look(harness.account, payment.id)).refunded_minor == 30_000


async def test_busy_provider_raises_unavailable_and_retry_succeeds(fallible_harness: ProviderHarness):
    provider = fallible_harness
    provider.inject_fault(Fault.BUSY)
    with pytest.raises(Unavailable):
        await provider.adapter.open(provider.account, checkout_request())
    refund_request = replace(REFUND_REQUEST, reference=(await open_and_pay(provider)).reference)
    provider.inject_fault(Fault.BUSY)
    with pytest.raises(Unavailable):
        await provider.adapter.refund(provider.account, refund_request)
    assert (await provider.adapter.refund(provider.account, refund_request)).state in ACCEPTED_REFUND_STATES


@pytest.mark.parametrize("fault", [Fault.FAILED, Fault.LOST])
async def test_retry_after_unknown_outcome_pays_and_refunds_once(
    fallible_harness: ProviderHarness, fault: Fault
):
    provider = fallible_harness
    provider.inject_fault(fault)
    with pytest.raises(OutcomeUnknown):
        await provider.adapter.open(provider.account, checkout_request())
    payment = await open_and_pay(provider, attempt=2)
    assert payment.state is ProviderPaymentState.PAID
    refund_request = replace(REFUND_REQUEST, reference=payment.reference, amount_minor=14_000)
    provider.inject_fault(fault)
    with pytest.raises(OutcomeUnknown):
        await provider.adapter.refund(provider.account, refund_request)
    await _retry_refund(provider, refund_request)
    rest = replace(refund_request, id=CHECKOUT_REQUEST.id + "-2", amount_minor=16_000)
    assert (
        await provider.adapter.refund(provider.account, rest)
    ).state in ACCEPTED_REFUND_STATES  # would exceed the payment after a duplicate refund


async def _retry_refund(provider: ProviderHarness, refund_request: RefundOrder) -> None:
    """Retry a refund until its outcome is known."""
    for attempt in range(2, 5):
        try:
            assert (
                await provider.adapter.refund(provider.account, replace(refund_request, attempt=attempt))
            ).state in ACCEPTED_REFUND_STATES
        except OutcomeUnknown:
            continue
        return
    pytest.fail("the refund's outcome is still unknown")


async def test_refund_that_fails_after_acceptance_is_listed_as_failed(fallible_harness: ProviderHarness):
    provider = fallible_harness
    refund_request = replace(REFUND_REQUEST, reference=(await open_and_pay(provider)).reference)
    refund = await provider.adapter.refund(provider.account, refund_request)
    provider.fail_refund(refund.id)
    (listed,) = await provider.adapter.refunds(
        provider.account, refund_request.reference, refund_request.currency
    )
    assert listed.state is RefundState.FAILED


async def test_account_check_reports_live_mode_and_rejects_wrong_key(fallible_harness: ProviderHarness):
    provider = fallible_harness
    assert (await provider.adapter.check(provider.account)).test is False
    with pytest.raises(Rejected):
        await provider.adapter.check(ProviderAccount("wrong"))


async def test_unknown_payment_id_is_rejected(harness: ProviderHarness):
    with pytest.raises(Rejected):
        await harness.adapter.look(harness.account, "unknown")


async def test_closing_connections_twice_is_harmless(harness: ProviderHarness):
    await harness.adapter.open(harness.account, checkout_request())
    await harness.adapter.close_connections()
    await harness.adapter.close_connections()
