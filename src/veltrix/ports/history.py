"""The stored decisions and facts of each partition, and the seal on their oldest part.

This release cannot repeat a decision whose rules version is below `BASE_RULES`. Such decisions come first in
their partition, and are sealed: a hash protects them, where a replay protects the later ones.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from itertools import islice
from typing import NamedTuple, Protocol

from veltrix.domain.outcomes import Decision
from veltrix.ports.errors import Mismatch


@dataclass(frozen=True, slots=True)
class Seal:
    """The end and the hash of a partition's sealed history."""

    partition: int
    base_rules: int
    """The `BASE_RULES` of the release that made the seal. All sealed decisions have lower versions."""
    end_offset: int
    """The offset after the last sealed decision, or 0 if the partition has none."""
    sha256: str


class BrokenSeal(Mismatch):
    """Sealed history differs from its seal."""

    def __init__(self, partition: int) -> None:
        super().__init__(
            f"the sealed decisions and facts of partition {partition} differ from their seal; "
            "restore a backup that passes veltrix audit"
        )


class StoredDecision(NamedTuple):
    """A decision with its facts, in the bytes in which they were stored."""

    decision: Decision
    facts: list[bytes]


class History(Protocol):
    """Reads decisions, facts and seals."""

    async def decisions(self, partition: int, from_offset: int, limit: int) -> list[StoredDecision]:
        """Return up to `limit` decisions from an offset on, in order. Offsets jump where a log was lost."""
        ...

    async def seals(self) -> dict[int, Seal]:
        """Return the seal of each partition that has one."""
        ...


class SealableHistory(History, Protocol):
    """A history that stores its seals."""

    async def store_seal(self, seal: Seal) -> None:
        """Add or replace a partition's seal. This needs no term, because sealed history never changes."""
        ...


async def with_facts(
    decisions: Sequence[Decision], read_facts: Callable[[int, int], Awaitable[list[bytes]]]
) -> list[StoredDecision]:
    """Pair consecutive decisions with their facts, which `read_facts(after_seq, limit)` returns."""
    first_seq = next((decision.first_seq for decision in decisions if decision.facts), 1)
    facts = iter(await read_facts(first_seq - 1, sum(decision.facts for decision in decisions)))
    return [StoredDecision(decision, list(islice(facts, decision.facts))) for decision in decisions]
