"""Helpers that build and read records, for tests of the command log."""

from __future__ import annotations

from veltrix.ports.log import Log, Record


def records(count: int, start: int = 0) -> list[Record]:
    """Return `count` distinct log records, numbered from `start`."""
    return [Record(b"record %d" % number, f"trace-{number}", "me") for number in range(start, start + count)]


async def read_values(log: Log, partition: int = 0, offset: int = 0) -> list[bytes]:
    """Return the payloads of a partition's records, starting at `offset`."""
    page = await log.read(partition, offset, max_records=10_000, wait_s=0)
    return [record.value for record in page]
