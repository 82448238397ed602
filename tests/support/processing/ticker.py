"""Helpers for testing the ticker, the service that appends commands when deadlines pass."""

from __future__ import annotations

from tests.support.processing.harness import ProcessingHarness
from veltrix.domain.orders.registration import RegistrationStatus


async def decide(harness: ProcessingHarness, upto: int) -> None:
    """Decide the log up to an offset."""
    # Use a separate lock name for each offset, because earlier calls never release their locks.
    processor = await harness.processor(f"partition/{upto}")
    await harness.run_until_decided(processor, upto)


async def status(harness: ProcessingHarness, registration: str) -> RegistrationStatus:
    stored = await harness.ledger.registration(registration)
    assert stored is not None
    return stored.status
