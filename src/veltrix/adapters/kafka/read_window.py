"""A buffer of fetched records of a partition. Sequential readers are served from it."""

from __future__ import annotations

import asyncio
import time
from itertools import islice
from typing import Final

from veltrix.domain import limits
from veltrix.ports.errors import PortError
from veltrix.ports.log import LogRecord

AHEAD_MAX_RECORDS: Final = 20_000
AHEAD_MAX_BYTES: Final = 16 * 1024 * 1024
_BEHIND_MAX_RECORDS: Final = 2_000
_BEHIND_MAX_BYTES: Final = 8 * 1024 * 1024


class Window:
    """A buffer of consecutive records of one partition, from offset `start` up to `next_offset`.

    Records "ahead" are fetched but unread. Some records "behind" the reader are kept for repeated reads.
    `gap_count` counts consecutive fetches with missing records.
    """

    def __init__(self, partition: int, offset: int, known_end: int, oldest_offset: int) -> None:
        self.partition = partition
        self.oldest_offset = oldest_offset  # the oldest offset that the broker has
        self.start = offset
        self.next_offset = offset
        self.known_end = known_end  # the broker is known to have all offsets before this one
        self.paused = False
        self.dropped = False
        self.error: PortError | None = None
        self.gap_count = 0
        self.last_probed_offset = -1  # the last offset that was looked up because its message did not arrive
        self.last_read_s = 0.0  # event loop time of the last read
        self._read_offset = offset
        self._records: list[LogRecord] = []
        self._unread_bytes = 0
        self._read_bytes = 0
        self._waiters: set[asyncio.Future[None]] = set()

    def holds(self, offset: int) -> bool:
        """Whether this window can serve a read at `offset`."""
        return not self.dropped and self.start <= offset <= self.next_offset

    def add(self, records: list[LogRecord]) -> bool:
        """Add fetched records, skipping duplicates. Return False if there is a gap."""
        if records[0].offset != self.next_offset:
            records = [record for record in records if record.offset >= self.next_offset]
        if not records:
            return True
        if records[0].offset != self.next_offset:
            return False
        is_contiguous = records[-1].offset - records[0].offset + 1 == len(records)
        if not is_contiguous:
            records = [
                record
                for position, record in enumerate(records)
                if record.offset == self.next_offset + position
            ]
        self._records += records
        self._unread_bytes += sum(len(record.value) for record in records)
        self.next_offset += len(records)
        self.gap_count = 0
        self.wake()
        return is_contiguous

    def fill(self, offset: int) -> None:
        """Add an empty record for each missing offset before `offset`, because these have no message."""
        now_ms = time.time_ns() // 1_000_000
        missing = range(self.next_offset, offset)
        self._records += [LogRecord(missing_offset, now_ms, b"") for missing_offset in missing]
        self.next_offset += len(missing)
        self.wake()

    def page(self, offset: int, max_records: int) -> tuple[list[LogRecord], bool]:
        """Return records from `offset` on, and whether the count or size limit ended the page."""
        index = offset - self.start
        records = self._records[index : index + max_records]
        size = 0
        for position, record in enumerate(records):
            size += len(record.value)
            if size > limits.READ_BATCH_MAX_BYTES and position > 0:  # the first record is always returned
                return records[:position], True
        return records, len(records) == max_records

    def mark_read(self, offset: int) -> None:
        """Record that everything before `offset` was read, and evict old records."""
        if offset > self._read_offset:
            newly_read = islice(self._records, self._read_offset - self.start, offset - self.start)
            size = sum(len(record.value) for record in newly_read)
            self._unread_bytes -= size
            self._read_bytes += size
            self._read_offset = offset
        behind = self._read_offset - self.start
        if behind > 2 * _BEHIND_MAX_RECORDS or self._read_bytes > _BEHIND_MAX_BYTES:
            evict_count = (behind + 1) // 2  # half of them, so that the rest is rarely moved
            self._read_bytes -= sum(len(record.value) for record in islice(self._records, evict_count))
            del self._records[:evict_count]
            self.start += evict_count

    @property
    def full(self) -> bool:
        """Whether enough was fetched ahead of the reader to pause fetching."""
        ahead = self.next_offset - self._read_offset
        return ahead > AHEAD_MAX_RECORDS or self._unread_bytes > AHEAD_MAX_BYTES

    @property
    def can_resume(self) -> bool:
        """Whether fetching may resume after a pause."""
        ahead = self.next_offset - self._read_offset
        return ahead < AHEAD_MAX_RECORDS // 2 and self._unread_bytes < AHEAD_MAX_BYTES // 2

    async def wait(self, wait_s: float) -> None:
        """Return when records arrive or something changes, or when the time is over."""
        waiter: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._waiters.add(waiter)
        try:
            async with asyncio.timeout(wait_s):
                await waiter
        except TimeoutError:
            pass
        finally:
            self._waiters.discard(waiter)

    def drop(self, error: PortError | None = None) -> None:
        """Close the window: waiting readers check again, or get the error."""
        self.dropped = True
        self.error = error
        self.wake()

    def wake(self) -> None:
        """Let waiting readers check again."""
        for waiter in self._waiters:
            if not waiter.done():
                waiter.set_result(None)
