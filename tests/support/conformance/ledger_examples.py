"""Decisions, for tests of ledgers."""

from __future__ import annotations

from typing import Any

from tests.support.conformance.batches import CommandGateway
from veltrix.domain.outcomes import Decision, Outcome


def decision(at: CommandGateway, ahead: int = 0, **fields: Any) -> Decision:
    """A decision at the next offset, or one ahead of it."""
    offset = at.state.next_offset + ahead
    return Decision(at.partition, offset, Outcome.ACCEPTED, at.state.log_time_ms, 1, **fields)
