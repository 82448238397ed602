"""The copy of the sealed decisions and facts in `log.db`, from which a lost ledger is rebuilt.

The copy shares the log's file, so that every backup and replica has it. Like the ledger, it has personal data
only in encrypted form, so an erasure need not change it.
"""

from __future__ import annotations

from collections.abc import AsyncIterable
from dataclasses import astuple
from typing import Final

import msgspec
import zstandard

from veltrix.adapters.sqlite import log
from veltrix.adapters.sqlite.schema import NUMBER_MASK, SELECT_SEALS, STORE_SEAL, row_id_of
from veltrix.adapters.sqlite.store import FileStore
from veltrix.ports.history import BrokenSeal, Seal, StoredDecision

_BATCHES_PER_CHECKPOINT: Final = 100  # keeps the write-ahead log at about 10 MB
_FIRST_BATCH: Final = "SELECT data FROM sealed_batches WHERE id BETWEEN ? AND ? ORDER BY id LIMIT 1"
_DELETE_BATCHES: Final = "DELETE FROM sealed_batches WHERE id BETWEEN ? AND ?"
_INSERT_BATCH: Final = "INSERT INTO sealed_batches VALUES (?, ?)"

_decode: Final = msgspec.msgpack.Decoder(list[StoredDecision]).decode


class SealedCopy(FileStore):
    """Implements `SealableHistory`. No other connection may write to the file meanwhile."""

    kind = log.KIND

    async def decisions(self, partition: int, from_offset: int, limit: int) -> list[StoredDecision]:
        """Return decisions of a single batch. Raises `BrokenSeal` if the batch cannot be decoded."""
        rows = self._snapshots.rows(_FIRST_BATCH, _ids_from(partition, from_offset))
        try:
            batch = _decode(zstandard.decompress(rows[0][0])) if rows else []
        except (zstandard.ZstdError, msgspec.DecodeError):
            raise BrokenSeal(partition) from None
        return [stored for stored in batch if stored.decision.offset >= from_offset][:limit]

    async def seals(self) -> dict[int, Seal]:
        return {row[0]: Seal(*row) for row in self._snapshots.rows(SELECT_SEALS, ())}

    async def store_seal(self, seal: Seal) -> None:
        async with self._writer.transaction() as connection:
            connection.execute(STORE_SEAL, astuple(seal))

    async def remove_seal(self, partition: int) -> None:
        """Mark a partition's copy as incomplete."""
        async with self._writer.transaction() as connection:
            connection.execute("DELETE FROM seals WHERE partition = ?", (partition,))

    async def replace_from(
        self, partition: int, offset: int, batches: AsyncIterable[list[StoredDecision]]
    ) -> None:
        """Replace the decisions from an offset on, which must be 0 or the end of the partition's seal."""
        async with self._writer.transaction() as connection:
            connection.execute(_DELETE_BATCHES, _ids_from(partition, offset))
        compress, count = zstandard.ZstdCompressor().compress, 0
        async for batch in batches:
            row = row_id_of(partition, batch[-1].decision.offset), compress(msgspec.msgpack.encode(batch))
            async with self._writer.transaction() as connection:
                connection.execute(_INSERT_BATCH, row)
            count += 1
            if count % _BATCHES_PER_CHECKPOINT == 0:
                await self._truncate()


def _ids_from(partition: int, offset: int) -> tuple[int, int]:
    return row_id_of(partition, offset), row_id_of(partition, NUMBER_MASK)
