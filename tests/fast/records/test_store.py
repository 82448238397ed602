"""Tests of paged reads and concurrent updates in `RecordStore`, the store for typed, encrypted documents.

`records.new` takes the organizer ("acme"), an id, the value and the creation time in milliseconds.
"""

import asyncio

import pytest

from tests.support.platform import running_platform
from veltrix.domain import limits
from veltrix.records.store import RecordStore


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
