"""Lists the blocks of the ledger's table `decisions`, which has one row for each command in the log.

A decision's id combines its log partition and offset. A block is a run of ids that are equal when shifted
right by `BLOCK_SHIFT`. The indexes in `decision_index` are sorted by block first, so a lookup needs the list
of blocks. Block numbers are not consecutive, because offsets jump where a log was replaced.
"""

from __future__ import annotations

import sqlite3
from typing import Final

from veltrix.adapters.sqlite.schema import BLOCK_SHIFT, row_id_of

_PARTITIONS: Final = "SELECT partition, next_offset FROM partitions ORDER BY partition"
_LAST_BLOCK_IN_RANGE: Final = f"SELECT max(id) >> {BLOCK_SHIFT} FROM decisions WHERE id >= ? AND id < ?"


class Blocks:
    """A cache of block numbers, newest first in each partition, which reads only newly added blocks."""

    def __init__(self) -> None:
        self._newest: dict[int, int] = {}
        self._blocks: dict[int, list[int]] = {}
        self._json = "[]"

    def as_json(self, connection: sqlite3.Connection) -> str:
        """Return all block numbers as a JSON array, for use in queries."""
        changed = False
        for partition, next_offset in connection.execute(_PARTITIONS).fetchall():
            newest = (next_offset - 1) >> BLOCK_SHIFT
            if next_offset and self._newest.get(partition) != newest:
                self._newest[partition] = newest
                self._extend(connection, partition, row_id_of(partition, next_offset))
                changed = True
        if changed:
            self._json = str([block for blocks in self._blocks.values() for block in blocks])
        return self._json

    def _extend(self, connection: sqlite3.Connection, partition: int, end: int) -> None:
        """Add the partition's blocks between the newest cached block and the decision id `end`
        (exclusive).
        """
        cached_blocks = self._blocks.setdefault(partition, [])
        first_id = (cached_blocks[0] + 1) << BLOCK_SHIFT if cached_blocks else row_id_of(partition, 0)
        new_blocks: list[int] = []
        while True:  # walk backwards, with one query for each block
            (block,) = connection.execute(_LAST_BLOCK_IN_RANGE, (first_id, end)).fetchone()
            if block is None:
                break
            new_blocks.append(block)
            end = block << BLOCK_SHIFT
        cached_blocks[:0] = new_blocks
