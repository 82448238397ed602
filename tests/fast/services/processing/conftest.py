"""Fixtures for the tests of processing."""

import pytest

from veltrix.domain import limits


@pytest.fixture(autouse=True)
def _short_reads(monkeypatch: pytest.MonkeyPatch) -> None:
    """Shorten log reads, because a processor checks for a stop request only between reads."""
    monkeypatch.setattr(limits, "READ_WAIT_S", 0.01)
