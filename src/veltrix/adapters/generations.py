"""Shifts the offsets of a replacement command log, so that they follow the offsets of the lost log.

A log's generation counts how often the log was replaced. Every new log starts at offset 0, but the ledger
(the database of decisions) already refers to the old log's offsets. So the offsets of a replacement start at
`first_offset(generation)`. Offsets thus always rise, and a stored offset is never ambiguous.
"""

from __future__ import annotations

from dataclasses import dataclass

from veltrix.domain.identifiers import first_offset
from veltrix.ports.errors import Mismatch
from veltrix.ports.log import Appended, Log, LogIdentity, LogRecord, Record


def with_generation_offsets(log: Log) -> Log:
    """Wrap the log so that it uses the offsets of its generation. The first generation needs no wrapper."""
    return OffsetLog(log, first_offset(log.identity.generation)) if log.identity.generation else log


@dataclass(frozen=True, slots=True)
class OffsetLog:
    """A log whose offsets begin at `base`."""

    log: Log
    base: int

    @property
    def identity(self) -> LogIdentity:
        return self.log.identity

    async def append(self, partition: int, record: Record) -> Appended:
        appended = await self.log.append(partition, record)
        return Appended(appended.partition, appended.offset + self.base, appended.append_ms)

    async def read(self, partition: int, offset: int, max_records: int, wait_s: float) -> list[LogRecord]:
        if offset < self.base:
            raise Mismatch(
                f"the log begins at offset {self.base}; {offset} was in an earlier log, which is gone"
            )
        records = await self.log.read(partition, offset - self.base, max_records, wait_s)
        return [
            LogRecord(
                record.offset + self.base, record.append_ms, record.value, record.trace, record.reply_to
            )
            for record in records
        ]

    async def bounds(self, partition: int) -> tuple[int, int]:
        first, end = await self.log.bounds(partition)
        return first + self.base, end + self.base

    async def close(self) -> None:
        await self.log.close()
