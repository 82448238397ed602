"""Helpers for testing the ticker, the service that appends commands when deadlines pass."""

from __future__ import annotations

from tests.support.processing.bench import ProcessingHarness
from veltrix.domain.orders.registration import RegistrationStatus


async def decide(bench: ProcessingHarness, upto: int) -> None:
    """Decide the log up to an offset."""
    processor = await bench.processor(f"partition/{upto}")
    await bench.run_until_decided(processor, upto)


async def status(bench: ProcessingHarness, registration: str) -> RegistrationStatus:
    stored = await bench.ledger.registration(registration)
    assert stored is not None
    return stored.status
