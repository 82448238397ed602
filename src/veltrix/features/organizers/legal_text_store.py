"""Stores the imprint, privacy policy and terms that organizers typed in. Their branding links to the pages
that show them, so footers and mails treat them like any other link."""

from __future__ import annotations

from typing import Final

from veltrix.domain.credentials import Signer
from veltrix.foundation.records.store import RecordStore
from veltrix.ports.documents import Documents
from veltrix.ports.system import Clock, Entropy

LEGAL_TEXTS: Final = ("imprint", "privacy", "terms")
"""The names of the texts, which match the link fields of the branding."""


def legal_path(organizer: str, name: str) -> str:
    return f"/legal/{organizer}/{name}"


class LegalTextStore:
    def __init__(self, documents: Documents, signer: Signer, entropy: Entropy, clock: Clock) -> None:
        self._clock = clock
        self._records = RecordStore(documents, signer, entropy, "legal_text", str)

    async def find(self, organizer: str, name: str) -> str:
        record = await self._records.get(organizer, name)
        return "" if record is None else record.value

    async def save(self, organizer: str, name: str, text: str) -> bool:
        """Store a text. Return False after a concurrent change."""
        existing = await self._records.get(organizer, name)
        return await self._records.put(organizer, name, existing, text, self._clock.now_ms())

    async def remove(self, organizer: str, name: str) -> None:
        await self._records.remove(organizer, name)
