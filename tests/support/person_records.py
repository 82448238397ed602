"""A minimal feature with records about people, to test what every such feature gets from its interface."""

from veltrix.features.privacy.export_schemas import PersonRecord
from veltrix.features.privacy.person_records import address_hash
from veltrix.foundation.records.store import RecordStore
from veltrix.services.registration.wiring import personal_data


class Lockers:
    """The lockers that people rent."""

    kinds = ("locker",)

    def __init__(self, base):
        self._signer = base.signer
        self._records = RecordStore(base.ports.documents, base.signer, base.ports.entropy, *self.kinds, str)

    async def rent(self, name):
        address = address_hash(self._signer, "acme", f"{name.lower()}@example.org")
        await self._records.add(self._records.new("acme", address, name, created_ms=1))

    async def of_person(self, organizer, address):
        record = await self._records.get(organizer, address)
        if record is None:
            return []
        return [PersonRecord("locker", "7", "Locker 7", record.value, "2026-03-03T10:00:00Z", "2031-12-31")]

    async def erase(self, organizer, address):
        await self._records.remove(organizer, address)


def install_lockers(monkeypatch):
    """Add the feature to the platforms that start from now on."""
    monkeypatch.setattr(personal_data, "person_record_stores", lambda base, _features: [Lockers(base)])
