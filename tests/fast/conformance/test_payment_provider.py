"""The port `PaymentProvider`: whatever fails, a payment is made once, and money goes back once."""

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
    """A provider with the people who pay there."""
    return payment_provider.it


@pytest.fixture
def failing(at: AtProvider) -> AtProvider:
    """A provider that can fail."""
    if not at.fails:
        pytest.skip("it has no faults")
    return at


async def test_whoever_pays_has_paid_it_all(at: AtProvider):
    """An open payment has a page, one that was made has the money and what refunds name."""
    made = await at.it.open(at.account, opening())
    assert (made.state, made.paid_minor) == (ProviderPaymentState.OPEN, 0)
    assert made.url.startswith("http")
    assert await at.it.look(at.account, made.id) == replace(made, reference=made.reference)
    await at.pay(made.id)
    found = await at.it.look(at.account, made.id)
    assert (found.state, found.paid_minor, found.url) == (ProviderPaymentState.PAID, 30_000, "")
    assert found.reference
    assert found.fee_minor is None or 0 <= found.fee_minor < 30_000


async def test_opening_twice_is_opening_once(at: AtProvider):
    """A process may have died before it heard of the first time."""
    same = opening()
    assert (await at.it.open(at.account, same)).id == (await at.it.open(at.account, same)).id


async def test_a_closed_payment_cannot_be_made(at: AtProvider):
    """And one that was made cannot be closed: it counts."""
    at.account = replace(at.account, methods=at.closable_methods)
    made = await at.it.open(at.account, opening())
    for _ in range(2):
        assert (await at.it.close(at.account, made.id)).state is ProviderPaymentState.CLOSED
    await at.pay(made.id)
    assert (await at.it.look(at.account, made.id)).state is ProviderPaymentState.CLOSED
    other = await paid(at, id="pay_" + "2" * 32)
    found = await at.it.close(at.account, other.id)
    assert (found.state, found.paid_minor) == (ProviderPaymentState.PAID, 30_000)


async def test_money_goes_back_in_parts(at: AtProvider):
    """Each order once, and never more than was paid."""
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


async def test_a_busy_provider_has_done_nothing(failing: AtProvider):
    """It is asked again later, in the same words."""
    at = failing
    at.disturb(Fault.BUSY)
    with pytest.raises(Unavailable):
        await at.it.open(at.account, opening())
    order = replace(ORDER, reference=(await paid(at)).reference)
    at.disturb(Fault.BUSY)
    with pytest.raises(Unavailable):
        await at.it.refund(at.account, order)
    assert (await at.it.refund(at.account, order)).state in GOES_BACK


@pytest.mark.parametrize("fault", [Fault.FAILED, Fault.LOST])
async def test_after_an_unknown_outcome_things_happen_once(failing: AtProvider, fault: Fault):
    """The next attempt opens a page that can be paid, and finds the refund that was made."""
    at = failing
    at.disturb(fault)
    with pytest.raises(OutcomeUnknown):
        await at.it.open(at.account, opening())
    found = await paid(at, attempt=2)
    assert found.state is ProviderPaymentState.PAID
    order = replace(ORDER, reference=found.reference, amount_minor=14_000)
    at.disturb(fault)
    with pytest.raises(OutcomeUnknown):
        await at.it.refund(at.account, order)
    await _until_known(at, order)
    rest = replace(order, id=OPENING.id + "-2", amount_minor=16_000)
    assert (
        await at.it.refund(at.account, rest)
    ).state in GOES_BACK  # there was one refund, or this were too much


async def _until_known(at: AtProvider, order: RefundOrder) -> None:
    """Repeat an order, with another attempt after each unknown outcome."""
    for attempt in range(2, 5):
        try:
            assert (await at.it.refund(at.account, replace(order, attempt=attempt))).state in GOES_BACK
        except OutcomeUnknown:
            continue
        return
    pytest.fail("the refund is never known")


async def test_a_refund_that_fails_later_is_seen(failing: AtProvider):
    """A card may be closed."""
    at = failing
    order = replace(ORDER, reference=(await paid(at)).reference)
    made = await at.it.refund(at.account, order)
    at.fail_refund(made.id)
    (listed,) = await at.it.refunds(at.account, order.reference, order.currency)
    assert listed.state is RefundState.FAILED


async def test_only_a_good_key_is_taken(failing: AtProvider):
    """It says whether anybody pays real money."""
    at = failing
    assert (await at.it.check(at.account)).test is False
    with pytest.raises(Rejected):
        await at.it.check(ProviderAccount("wrong"))


async def test_what_is_unknown_is_rejected(at: AtProvider):
    """No payment of somebody else's is found by chance."""
    with pytest.raises(Rejected):
        await at.it.look(at.account, "unknown")


async def test_closing_connections_twice_is_harmless(at: AtProvider):
    """Used or not."""
    await at.it.open(at.account, opening())
    await at.it.close_connections()
    await at.it.close_connections()
