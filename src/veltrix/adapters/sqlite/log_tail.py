"""Caches the newest committed records of one partition of the SQLite command log.

Readers that keep up with the writer are served from memory, without SQL.
"""

from __future__ import annotations

import asyncio
from itertools import islice
from typing import Final

from veltrix.domain import limits
from veltrix.ports.errors import PortError
from veltrix.ports.log import LogRecord

TAIL_MAX_RECORDS: Final = 20_000
TAIL_MAX_BYTES: Final = 32 * 1024 * 1024


class Tail:
    """The end of a partition: its offsets, its newest records, and the readers that wait for more."""

    def __init__(self, first: int, next_offset: int) -> None:
        self.first_offset = first
        self.next_offset = next_offset
        self._first_cached_offset = next_offset
        self._records: list[LogRecord] = []
        self._bytes = 0
        self._waiting: set[asyncio.Future[None]] = set()

    def extend(self, records: list[LogRecord]) -> None:
        """Add newly committed records and wake waiting readers."""
        self._records += records
        self._bytes += sum(len(record.value) for record in records)
        self.next_offset += len(records)
        if len(self._records) > TAIL_MAX_RECORDS or self._bytes > TAIL_MAX_BYTES:
            self._trim()
        for waiter in self._waiting:
            if not waiter.done():
                waiter.set_result(None)

    def is_cached_from(self, offset: int) -> bool:
        """Return whether all records from `offset` on are cached."""
        return offset >= self._first_cached_offset

    def slice(self, offset: int, max_records: int) -> list[LogRecord]:
        """Return records from `offset` on, limited in number and bytes. The offset must be in the cache."""
        index = offset - self._first_cached_offset
        return limit_batch_bytes(self._records[index : index + max_records])

    async def wait(self, wait_s: float) -> None:
        """Wait until more records are committed, for at most `wait_s` seconds."""
        waiter = asyncio.get_running_loop().create_future()
        self._waiting.add(waiter)
        try:
            async with asyncio.timeout(wait_s):
                await waiter
        except TimeoutError:
            pass
        finally:
            self._waiting.discard(waiter)

    def fail(self, error: PortError) -> None:
        """Raise this error in all waiting readers."""
        for waiter in self._waiting:
            if not waiter.done():
                waiter.set_exception(error)

    def _trim(self) -> None:
        """Drop the older half at once, so that trimming is rare."""
        drop = max(0, len(self._records) - TAIL_MAX_RECORDS // 2)
        self._bytes -= sum(len(record.value) for record in islice(self._records, drop))
        while self._bytes > TAIL_MAX_BYTES // 2:
            self._bytes -= len(self._records[drop].value)
            drop += 1
        del self._records[:drop]
        self._first_cached_offset += drop


def limit_batch_bytes(records: list[LogRecord]) -> list[LogRecord]:
    """Return the leading records that fit into `limits.READ_BATCH_MAX_BYTES`, but at least one."""
    size = 0
    for index, record in enumerate(records):
        size += len(record.value)
        if size > limits.READ_BATCH_MAX_BYTES and index > 0:
            return records[:index]
    return records
