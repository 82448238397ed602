"""Seals the decisions of rules that this release no longer has, and verifies seals (`ports/history.py`).

A seal is a SHA-256 hash. For each decision, it covers one line with a JSON array of `SEALED_FIELDS`, and one
line for each fact as it was stored. These bytes are the same in every ledger and in every later release.
"""

from __future__ import annotations

import asyncio
import hashlib
from collections.abc import AsyncIterator, Callable
from itertools import takewhile
from operator import attrgetter
from typing import Final, Protocol

import msgspec

from veltrix.domain import limits
from veltrix.ports.history import BrokenSeal, History, Seal, SealableHistory, StoredDecision
from veltrix.ports.ledger import PartitionHead

SEALED_FIELDS: Final = (
    *("partition", "offset", "outcome", "log_time_ms", "rules_version", "command", "kind", "refusal"),
    *("detail", "organizer", "event", "subject", "person", "key_id", "fingerprint", "first_seq", "facts"),
    *("own_seq", "original"),
)
"""The hashed fields of `Decision`. Stored seals depend on this list, so it never changes."""

_sealed_fields_of: Final = attrgetter(*SEALED_FIELDS)
_encode: Final = msgspec.json.Encoder().encode

Progress = Callable[[str, int, int], None]
"""Is called with the name of the current phase, the amount done and the total."""


class SealableLedger(SealableHistory, Protocol):
    """The part of a ledger that sealing needs."""

    async def heads(self) -> list[PartitionHead]: ...


async def seal_ledger(ledger: SealableLedger, progress: Progress) -> list[Seal]:
    """Create or extend each partition's seal, and return the seals that changed.

    Services may run meanwhile. An interrupted call loses only the work on its current partition. Raises
    `BrokenSeal` instead of extending a seal that no longer matches.
    """
    heads, seals = await ledger.heads(), await ledger.seals()
    open_heads = [head for head in heads if not await is_complete(ledger, seals.get(head.partition))]
    total_facts, done_facts = sum(head.next_seq - 1 for head in open_heads), 0

    def advance(page: list[StoredDecision]) -> None:
        nonlocal done_facts
        done_facts += sum(len(stored.facts) for stored in page)
        progress("Sealing history", min(done_facts, total_facts), total_facts)

    changed = []
    for head in open_heads:
        if previous := seals.get(head.partition):
            await verify_seal(ledger, previous)
        seal = await compute_seal(ledger, head.partition, needs_seal, advance)
        await ledger.store_seal(seal)
        changed.append(seal)
    return changed


async def is_complete(history: History, seal: Seal | None) -> bool:
    """Return whether the seal covers all decisions below `BASE_RULES`. Reads one decision."""
    if seal is None or seal.base_rules < limits.BASE_RULES:
        return False
    following = await history.decisions(seal.partition, seal.end_offset, 1)
    return not any(map(needs_seal, following))


def needs_seal(stored: StoredDecision) -> bool:
    return stored.decision.rules_version < limits.BASE_RULES


def covers(seal: Seal) -> Callable[[StoredDecision], bool]:
    return lambda stored: stored.decision.offset < seal.end_offset


async def compute_seal(
    history: History,
    partition: int,
    is_sealed: Callable[[StoredDecision], bool],
    on_page: Callable[[list[StoredDecision]], None] = lambda _: None,
) -> Seal:
    """Hash the partition's first decisions, as long as `is_sealed` holds."""
    digest, end_offset = hashlib.sha256(), 0
    async for page in pages_while(history, partition, 0, is_sealed):
        lines = [line for decision, facts in page for line in (_encode(_sealed_fields_of(decision)), *facts)]
        digest.update(b"\n".join(lines) + b"\n")
        end_offset = page[-1].decision.offset + 1
        on_page(page)
    return Seal(partition, limits.BASE_RULES, end_offset, digest.hexdigest())


async def verify_seal(history: History, seal: Seal) -> None:
    """Raise `BrokenSeal` unless the history has exactly the decisions and facts that were sealed."""
    actual = await compute_seal(history, seal.partition, covers(seal))
    if (actual.end_offset, actual.sha256) != (seal.end_offset, seal.sha256):
        raise BrokenSeal(seal.partition)


async def pages_while(
    history: History, partition: int, from_offset: int, is_wanted: Callable[[StoredDecision], bool]
) -> AsyncIterator[list[StoredDecision]]:
    """Yield pages of decisions from an offset on, up to the first decision that is not wanted."""
    while page := list(
        takewhile(is_wanted, await history.decisions(partition, from_offset, limits.READ_BATCH_MAX))
    ):
        yield page
        from_offset = page[-1].decision.offset + 1
        await asyncio.sleep(0)  # lets a signal cancel the caller, even if reading never suspends
