"""Conformance tests for `Log`, the partitioned, append-only log of commands.

Offsets have no gaps, and records are durable before they are acknowledged or read. The `log` fixture provides
each implementation with two partitions. The first argument of its methods is the partition.
"""

from __future__ import annotations

import asyncio
import time

import pytest

from tests.support.conformance.adapters import AdapterUnderTest
from tests.support.conformance.log_examples import read_values, records
from tests.support.manual_clock import ManualClock
from veltrix.domain import limits
from veltrix.ports.errors import LogBehind, Mismatch, Rejected, Unavailable
from veltrix.ports.log import Log, Record


async def test_appended_records_are_read_back_unchanged(log: AdapterUnderTest[Log], clock: ManualClock):
    first = await log.adapter.append(0, Record(b"\x00one", "trace", "somebody"))
    clock.ms += 5
    second = await log.adapter.append(0, Record(b""))
    assert (first.partition, first.offset) == (0, 0)
    assert (second.partition, second.offset) == (0, 1)
    if log.entry.own_clock:
        assert abs(first.append_ms - time.time() * 1000) < 60_000
        assert first.append_ms <= second.append_ms
    else:
        assert (first.append_ms, second.append_ms) == (clock.ms - 5, clock.ms)
    first_read, second_read = await log.adapter.read(0, offset=0, max_records=10, wait_s=0)
    assert first_read.offset == 0
    assert first_read.value == b"\x00one"
    assert first_read.trace == "trace"
    assert first_read.reply_to == "somebody"
    assert (first_read.append_ms, second_read.append_ms) == (first.append_ms, second.append_ms)
    assert second_read.offset == 1
    assert second_read.value == b""
    assert second_read.trace == ""
    assert second_read.reply_to == ""


async def test_each_partition_has_its_own_offsets(log: AdapterUnderTest[Log]):
    for number in range(3):
        await log.adapter.append(number % 2, Record(b"%d" % number))
    assert await read_values(log.adapter, 0) == [b"0", b"2"]
    assert await read_values(log.adapter, 1) == [b"1"]
    assert [await log.adapter.bounds(partition) for partition in (0, 1)] == [(0, 2), (0, 1)]


async def test_concurrent_appends_get_gapless_offsets(log: AdapterUnderTest[Log]):
    sent = records(3 * limits.APPEND_BATCH_MAX)
    appended = await asyncio.gather(*(log.adapter.append(0, record) for record in sent))
    assert sorted(ack.offset for ack in appended) == list(range(len(sent)))
    by_offset: dict[int, bytes] = {}
    offset = 0
    while page := await log.adapter.read(0, offset, max_records=500, wait_s=0):
        by_offset |= {record.offset: record.value for record in page}
        offset = page[-1].offset + 1
    assert [by_offset[ack.offset] for ack in appended] == [record.value for record in sent]


async def test_sequential_appends_of_each_caller_get_increasing_offsets(log: AdapterUnderTest[Log]):

    async def caller(name: int) -> list[int]:
        return [(await log.adapter.append(0, Record(b"%d" % name))).offset for _ in range(20)]

    for offsets in await asyncio.gather(*map(caller, range(10))):
        assert offsets == sorted(offsets)


async def test_read_is_limited_by_count_and_bytes_but_returns_at_least_one_record(log: AdapterUnderTest[Log]):
    large = b"x" * limits.RECORD_MAX_BYTES
    count = limits.READ_BATCH_MAX_BYTES // len(large) + 2
    await asyncio.gather(*(log.adapter.append(0, Record(large)) for _ in range(count)))
    assert len(await log.adapter.read(0, offset=0, max_records=7, wait_s=0)) == 7
    page = await log.adapter.read(0, offset=0, max_records=10_000, wait_s=0)
    assert 1 <= len(page) < count
    assert sum(len(record.value) for record in page) <= limits.READ_BATCH_MAX_BYTES
    await log.adapter.append(1, Record(b"y" * limits.READ_BATCH_MAX_BYTES))
    assert len(await log.adapter.read(1, offset=0, max_records=10, wait_s=0)) == 1


async def test_read_at_the_end_waits_for_an_append_or_times_out(log: AdapterUnderTest[Log]):
    assert await log.adapter.read(0, offset=0, max_records=10, wait_s=0.01) == []
    reading = asyncio.create_task(log.adapter.read(0, offset=0, max_records=10, wait_s=60))
    other_partition = asyncio.create_task(log.adapter.read(1, offset=0, max_records=10, wait_s=60))
    await asyncio.sleep(0)
    await log.adapter.append(0, Record(b"now"))
    assert [record.value for record in await reading] == [b"now"]
    assert not other_partition.done()
    other_partition.cancel()


async def test_reading_outside_the_log_raises_mismatch(log: AdapterUnderTest[Log]):
    await log.adapter.append(0, Record(b"only"))
    assert await log.adapter.read(0, offset=1, max_records=10, wait_s=0) == []
    for offset in (-1, 2, 100):
        with pytest.raises(Mismatch, match="restore") as raised:
            await log.adapter.read(0, offset, max_records=10, wait_s=0)
        assert isinstance(raised.value, LogBehind) is (offset > 0), "a short log may only be lagging"


async def test_invalid_record_or_partition_is_rejected(log: AdapterUnderTest[Log]):
    with pytest.raises(Rejected, match="too large"):
        await log.adapter.append(0, Record(b"x" * (limits.READ_BATCH_MAX_BYTES + 1)))
    with pytest.raises(Rejected, match="not valid text"):
        await log.adapter.append(0, Record(b"value", "\ud800"))
    for partition in (-1, 2):
        with pytest.raises(Rejected, match="no partition"):
            await log.adapter.append(partition, Record(b"nowhere"))
    assert [await log.adapter.bounds(partition) for partition in (0, 1)] == [(0, 0), (0, 0)]


async def test_cancelled_append_does_not_affect_other_appends(log: AdapterUnderTest[Log]):
    appends = [asyncio.create_task(log.adapter.append(0, record)) for record in records(50)]
    await asyncio.sleep(0)
    for append in appends[::3]:
        append.cancel()
    results = await asyncio.gather(*appends, return_exceptions=True)
    last = await log.adapter.append(0, Record(b"last"))
    stored = await log.adapter.read(0, offset=0, max_records=1_000, wait_s=0)
    assert [record.offset for record in stored] == list(range(len(stored)))
    assert stored[-1].offset == last.offset
    for number, result in enumerate(results):
        if not isinstance(result, BaseException):
            assert stored[result.offset].value == b"record %d" % number


async def test_cancelled_read_does_not_affect_other_readers(log: AdapterUnderTest[Log]):
    reads = [asyncio.create_task(log.adapter.read(0, offset=0, max_records=10, wait_s=60)) for _ in range(2)]
    await asyncio.sleep(0)
    reads[0].cancel()
    await log.adapter.append(0, Record(b"now"))
    assert len(await reads[1]) == 1


async def test_closing_completes_pending_appends(persistent_log: AdapterUnderTest[Log]):
    appends = [asyncio.create_task(persistent_log.adapter.append(0, record)) for record in records(20)]
    await asyncio.sleep(0)
    await persistent_log.adapter.close()
    assert len(await asyncio.gather(*appends)) == 20
    with pytest.raises(Unavailable):
        await persistent_log.adapter.append(0, Record(b"late"))
    assert await read_values(await persistent_log.reopen()) == [record.value for record in records(20)]


async def test_closed_log_raises_unavailable(log: AdapterUnderTest[Log]):
    waiting = asyncio.create_task(log.adapter.read(0, offset=0, max_records=10, wait_s=60))
    await asyncio.sleep(0)
    await log.adapter.close()
    await log.adapter.close()
    with pytest.raises(Unavailable):
        await waiting
    with pytest.raises(Unavailable):
        await log.adapter.append(0, Record(b"late"))
    with pytest.raises(Unavailable):
        await log.adapter.read(0, offset=0, max_records=10, wait_s=0)


async def test_acknowledged_records_survive_a_reopening(persistent_log: AdapterUnderTest[Log]):
    identity = persistent_log.adapter.identity
    for record in records(5):
        await persistent_log.adapter.append(1, record)
    log = await persistent_log.reopen()
    assert log.identity == identity
    assert await log.bounds(1) == (0, 5)
    assert await read_values(log, 1, 2) == [record.value for record in records(3, 2)]
    assert (await log.append(1, Record(b"next"))).offset == 5


async def test_partitions_can_be_added_but_not_removed(persistent_log: AdapterUnderTest[Log]):
    await persistent_log.adapter.append(1, Record(b"old"))
    log = await persistent_log.reopen(partitions=3)
    assert log.identity.partitions == 3
    assert (await log.append(2, Record(b"new"))).offset == 0
    assert await read_values(log, 1) == [b"old"]
    with pytest.raises(Mismatch, match="set at least 3"):
        await persistent_log.open_second_instance()
