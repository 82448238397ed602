"""Builds decisions (the stored outcomes of commands) for ledger tests."""

from __future__ import annotations

from typing import Any

from tests.support.conformance.batches import PartitionOwner
from veltrix.domain.outcomes import Decision, Outcome


def decision(owner: PartitionOwner, ahead: int = 0, **fields: Any) -> Decision:
    """Return an accepted decision at the partition's next offset plus `ahead`."""
    offset = owner.state.next_offset + ahead
    return Decision(
        owner.partition,
        offset,
        Outcome.ACCEPTED,
        owner.state.log_time_ms,
        owner.state.rules_version,
        **fields,
    )
