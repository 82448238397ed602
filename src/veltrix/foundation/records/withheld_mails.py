"""Records the mails withheld by the per-recipient limit, and the mailboxes for which it was lifted.

Anybody can order with a stranger's address, so a mailbox gets only a limited number of mails a day
(`foundation/commands/mail_limit.py`). Further mails are replaced by one daily "combined" mail with a link to
all tickets, through which the recipient can lift the limit.

The registration service writes these records before it submits the command that would cause a mail. Addresses
are stored only as keyed hashes.
"""

from __future__ import annotations

import hashlib
from collections.abc import Sequence

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.formats.formatting.email_addresses import mailbox_of
from veltrix.foundation.records.store import RecordStore
from veltrix.ports.documents import Documents
from veltrix.ports.system import Entropy


class WithheldMailStore:
    """Implements the port `WithheldMails`."""

    def __init__(self, documents: Documents, signer: Signer, entropy: Entropy) -> None:
        self._records = RecordStore(documents, signer, entropy, "withheld-receipt", list[str])
        self._combined = RecordStore(documents, signer, entropy, "combined-mail", tuple[str, str])
        self._lifted_until = RecordStore(documents, signer, entropy, "lifted-mail-limit", int)
        # Derive the key from the deployment's secret. `person` is BLAKE2's domain separator.
        self._key = hashlib.blake2b(signer.secret, digest_size=32, person=b"veltrix-mailbox").digest()

    def mailbox(self, email: str) -> str:
        """Return the keyed hash of the address's mailbox."""
        return hashlib.blake2b(mailbox_of(email).encode(), key=self._key, digest_size=16).hexdigest()

    async def add(self, organizer: str, command: str, recipients: list[str], now_ms: int) -> None:
        """Record the recipients whose mails about this command are withheld."""
        expires_ms = now_ms + limits.MAIL_LIMIT_WINDOW_MS
        await self._records.add(
            self._records.new(organizer, command, recipients, now_ms, about=command, expires_ms=expires_ms)
        )

    async def recipients(self, organizer: str, commands: Sequence[str]) -> dict[str, list[str]]:
        return {record.id: record.value for record in await self._records.latest(organizer, commands)}

    async def add_combined(self, organizer: str, mailbox: str, event: str, person: str, now_ms: int) -> None:
        """Record that a mailbox has tickets for an event, under the address with the hash `person`.

        A mailbox covers all `+tag` variants of an address, whose hashes could not be found otherwise.
        """
        await self._combined.update(
            organizer,
            f"{event} {person}",
            lambda _: (event, person),
            now_ms,
            about=mailbox,
            expires_ms=now_ms + limits.COMBINED_MAIL_DAYS * limits.DAY_MS,
        )

    async def combined(self, organizer: str, email: str) -> list[tuple[str, str]]:
        """Return the latest (event id, address hash) pairs that the mailbox's combined mail covers."""
        records = await self._combined.page(organizer, limits.PAGE_MAX_ROWS, about=self.mailbox(email))
        return [record.value for record in records]

    async def lift(self, organizer: str, email: str, now_ms: int) -> None:
        """Exempt the address's mailbox from the limit for `limits.COMBINED_MAIL_DAYS`."""
        until_ms = now_ms + limits.COMBINED_MAIL_DAYS * limits.DAY_MS
        await self._lifted_until.update(
            organizer, self.mailbox(email), lambda _: until_ms, now_ms, expires_ms=until_ms
        )

    async def is_lifted(self, organizer: str, email: str, now_ms: int) -> bool:
        record = await self._lifted_until.get(organizer, self.mailbox(email))
        return record is not None and now_ms < record.value

    async def is_combined(self, organizer: str, email: str, mailbox: str, now_ms: int) -> bool:
        """Return whether the address belongs to the hashed `mailbox` and is still subject to the limit."""
        return mailbox == self.mailbox(email) and not await self.is_lifted(organizer, email, now_ms)
