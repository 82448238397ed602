"""Every kind of record returns every field. New kinds and fields join by themselves."""

from tests.support.conformance.filler import Filler
from tests.support.console.browsing import running_console
from veltrix.foundation.records.store import RecordStore


async def test_records_keep_every_field(monkeypatch):
    stores, initialize = [], RecordStore.__init__

    def collect(store, *arguments, **options):
        initialize(store, *arguments, **options)
        stores.append(store)

    monkeypatch.setattr(RecordStore, "__init__", collect)
    async with running_console():
        assert len(stores) > 100
    for number, store in enumerate(stores):
        record = store.new("acme", str(number), Filler()(store._type), created_ms=1)
        assert await store.add(record) == [True]
        assert (await store.get("acme", record.id)).value == record.value, store.kind
