"""Tests of paged reads and concurrent updates in `RecordStore`, the store for typed, encrypted documents.

`records.new` takes the organizer ("acme"), an id, the value and the creation time in milliseconds.
"""

import asyncio

import pytest

from tests.support.platform import running_platform
from veltrix.adapters.memory import MemoryDocuments
from veltrix.adapters.system import SystemEntropy
from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.foundation.records.store import RecordStore


async def test_the_latest_records_are_read_in_bounded_pages(monkeypatch):
    subjects = [f"thing-{number}" for number in range(2 * limits.PAGE_MAX_ROWS + 1)]
    async with running_platform() as platform:
        records = RecordStore(platform.documents, platform.signer, platform.entropy, "test", str)
        for age, created_ms in (("old", 1), ("new", 2)):
            await records.add(
                *(
                    records.new("acme", f"{age}-{subject}", age, created_ms, about=subject)
                    for subject in subjects
                )
            )
        sizes = []
        read = platform.documents.latest

        def record_page_size(organizer, kind, page_subjects):
            sizes.append(len(page_subjects))
            return read(organizer, kind, page_subjects)

        monkeypatch.setattr(platform.documents, "latest", record_page_size)
        latest = await records.latest("acme", [*subjects, "unknown"])
    assert sorted((record.document.about, record.value) for record in latest) == [
        (subject, "new") for subject in sorted(subjects)
    ]
    assert sizes == [limits.PAGE_MAX_ROWS, limits.PAGE_MAX_ROWS, 2]


@pytest.mark.parametrize("count", [0, 2, 3, 7])
async def test_a_scan_yields_each_record_once(monkeypatch, count):
    """Records of the same age are neither lost nor repeated at the edge of a page."""
    monkeypatch.setattr(limits, "PAGE_MAX_ROWS", 3)
    async with running_platform() as platform:
        records = RecordStore(platform.documents, platform.signer, platform.entropy, "test", int)
        await records.add(records.new("acme", "other", value=-1, created_ms=1, event="another"))
        await records.add(
            *(records.new("acme", str(n), value=n, created_ms=n // 2, event="one") for n in range(count))
        )
        scanned = await records.load_all("acme", event="one")
    assert [record.value for record in scanned] == list(reversed(range(count)))


async def test_concurrent_updates_all_count(monkeypatch):
    """Each of ten writers sees a different previous value.

    An update function that returns `None` writes nothing.
    """
    async with running_platform() as platform:
        records = RecordStore(platform.documents, platform.signer, platform.entropy, "test", int)
        read = platform.documents.document

        async def read_slowly(*key):
            document = await read(*key)
            await asyncio.sleep(0)
            return document

        monkeypatch.setattr(platform.documents, "document", read_slowly)
        updates = [
            records.update("acme", "count", lambda value: (value or 0) + 1, now_ms=1) for _ in range(10)
        ]
        assert set(await asyncio.gather(*updates)) == {None, *range(1, 10)}
        assert await records.update("acme", "count", lambda value: None, now_ms=1) == 10
        assert (await records.get("acme", "count")).value == 10


async def stored_record(due_ms):
    """Return a store of numbers, and its only record."""
    records = RecordStore(MemoryDocuments(), Signer(b"s" * 32), SystemEntropy(), "test", int)
    record = records.new("acme", "one", 1, created_ms=1, due_ms=due_ms)
    await records.add(record)
    return records, record


@pytest.mark.parametrize(("before_ms", "after_ms"), [(0, 50), (20, 20), (50, 50), (80, 50)])
async def test_making_a_record_due_never_postpones_it_and_defeats_a_running_step(before_ms, after_ms):
    records, read_by_step = await stored_record(before_ms)
    await records.make_due(read_by_step, 50)
    assert await records.change(read_by_step, 2, due_ms=0) is None
    assert (await records.get("acme", "one")).document.due_ms == after_ms


async def test_record_that_changed_since_it_was_read_becomes_due_with_its_new_value():
    records, outdated = await stored_record(80)
    await records.change(outdated, 2, due_ms=0)
    await records.make_due(outdated, 50, lambda record: record.value * 10)
    latest = await records.get("acme", "one")
    assert (latest.value, latest.document.due_ms) == (20, 50)


async def test_record_that_is_deleted_or_needs_no_work_does_not_become_due():
    records, record = await stored_record(0)
    await records.make_due(record, 50, lambda _: None)
    assert await records.get("acme", "one") == record
    await records.remove("acme", "one")
    await records.make_due(record, 50)
    assert await records.get("acme", "one") is None
