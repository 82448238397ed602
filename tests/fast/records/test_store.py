"""Records that are read many at a time."""

from tests.support.house import a_house
from veltrix.domain import limits
from veltrix.records.store import RecordStore


async def test_the_latest_records_are_read_in_bounded_pages(monkeypatch):
    """None is lost or repeated at the edge of a page."""
    things = [f"thing-{number}" for number in range(2 * limits.PAGE_MAX_ROWS + 1)]
    async with a_house() as house:
        records = RecordStore(house.documents, house.signer, house.entropy, "test", str)
        for age, created_ms in (("old", 1), ("new", 2)):
            await records.add(
                *(records.new("acme", f"{age}-{thing}", age, created_ms, about=thing) for thing in things)
            )
        sizes, read = [], house.documents.latest
        monkeypatch.setattr(
            house.documents, "latest", lambda *args: sizes.append(len(args[2])) or read(*args)
        )
        latest = await records.latest("acme", [*things, "unknown"])
    assert sorted((record.document.about, record.value) for record in latest) == [
        (thing, "new") for thing in sorted(things)
    ]
    assert sizes == [limits.PAGE_MAX_ROWS, limits.PAGE_MAX_ROWS, 2]
