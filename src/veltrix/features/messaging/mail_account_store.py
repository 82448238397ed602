"""Stores organizers' own mail accounts, encrypted."""

from __future__ import annotations

from typing import Final

from veltrix.domain.credentials import Signer
from veltrix.formats.encoding.encryption import DecryptionError
from veltrix.foundation.records.store import RecordStore
from veltrix.ports.documents import Documents
from veltrix.ports.notification.accounts import MailAccount
from veltrix.ports.system import Clock, Entropy

_KIND: Final = "mail_account"
_ID: Final = "account"


class MailAccountStore:
    """Implements the port `MailAccounts`, and saves changes."""

    def __init__(self, documents: Documents, signer: Signer, entropy: Entropy, clock: Clock) -> None:
        self._documents = documents
        self._clock = clock
        self._records = RecordStore(documents, signer, entropy, _KIND, MailAccount)

    async def find(self, organizer: str) -> MailAccount | None:
        """Return the organizer's account.

        One encrypted with a lost master key counts as missing, so it can be replaced.
        """
        try:
            record = await self._records.get(organizer, _ID)
        except DecryptionError:
            return None
        return None if record is None else record.value

    async def organizers(self, limit: int) -> list[str]:
        """Return the organizers who have an account.

        Only the query for due documents spans organizers, so `save` marks every account as due at time 1.
        """
        return [document.organizer for document in await self._documents.due(_KIND, 1, limit)]

    async def save(self, organizer: str, account: MailAccount) -> bool:
        """Store the account. Return False after a concurrent change."""
        stored = await self._documents.document(organizer, _KIND, _ID)
        version = 1 if stored is None else stored.version
        record = self._records.new(organizer, _ID, account, self._clock.now_ms(), due_ms=1, version=version)
        if stored is None:
            return all(await self._records.add(record))
        return await self._documents.change(record.document)

    async def remove(self, organizer: str) -> bool:
        return await self._records.remove(organizer, _ID)
