"""Keeps the ids of facts and journal rows unique across restores.

These ids consist of a partition and a fact's number. A restore loses facts, whose numbers are then used
again. Each restore therefore begins a range, whose ids end with the restore's code: `0-41` was lost, and
`0-41-GJ4K7P` is new. Facts from before the restore keep their ids.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TypeAlias

import msgspec


class IdRange(msgspec.Struct, frozen=True):
    """The facts since a restore. `last_seqs` has the number of each partition's last restored fact."""

    code: str
    last_seqs: list[int]


IdRanges: TypeAlias = Sequence[IdRange]
"""The ranges of all restores, the oldest first."""


def id_suffix(ranges: IdRanges, partition: int, seq: int) -> str:
    """Return the suffix of the ids derived from the fact `seq`, or "" if the fact predates all restores."""
    return next(
        (f"-{id_range.code}" for id_range in reversed(ranges) if seq > id_range.last_seqs[partition]), ""
    )
