"""Organizers' notes and tags about registrations. Attendees never see them.

Every change is a record of its own, so that there is a history and a search reads only new ones. The
content is encrypted with the key of the registration's personal data, so erasing the person erases it.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterable, Sequence
from dataclasses import dataclass
from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.orders.registration import Registration
from veltrix.formats.encoding.encryption import NONCE_BYTES, decrypt_secret, encrypt_secret
from veltrix.formats.formatting.name_matching import fold_name
from veltrix.foundation.records.personal import Ciphertext, PersonalRecords, Transform
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.foundation.schemas.registration_responses import RegistrationOut
from veltrix.ports.documents import Documents
from veltrix.ports.system import Entropy
from veltrix.ports.vault import Vault

KIND: Final = "note"
_FIRST_PAGE_SIZE: Final = 10
_WRITE_DELAY_MAX_MS: Final = 5_000
"""How long after its timestamp a change may reach the store."""


class Note(msgspec.Struct, omit_defaults=True):
    """What organizers wrote about a registration. `by` is who changed it."""

    text: str = ""
    tags: list[str] = []
    by: str = ""


class _EncryptedNote(msgspec.Struct):
    """An encrypted note, and the id of its key."""

    key: str
    note: bytes


@dataclass(frozen=True, slots=True)
class NoteChange:
    """One version of a registration's note."""

    registration: str
    note: Note
    number: int = 0
    """The version, counted from 1. It is 0 if no note was ever written."""
    at_ms: int = 0
    key_id: str = ""
    erased: bool = False
    """Whether the encryption key `key_id` was destroyed, which makes the note unreadable."""
    event: str = ""


class NoteStore:
    def __init__(self, documents: Documents, vault: Vault, signer: Signer, entropy: Entropy) -> None:
        self._records = RecordStore(documents, signer, entropy, KIND, _EncryptedNote)
        self._vault = vault
        self._entropy = entropy
        # Lets the notes be re-encrypted when a person's key is replaced.
        self.personal = PersonalRecords(self._records, _map_note)

    async def add_to(self, organizer: str, registrations: Sequence[RegistrationOut]) -> None:
        """Set `note` and `tags` in these response bodies."""
        changes = await self.latest(organizer, [registration.id for registration in registrations])
        for registration in registrations:
            note = changes[registration.id].note if registration.id in changes else Note()
            registration.note, registration.tags = note.text, note.tags

    async def latest(self, organizer: str, registrations: Sequence[str]) -> dict[str, NoteChange]:
        """Return the latest version of each registration's note, by registration id, where there is one."""
        changes = await self._decrypt(await self._records.latest(organizer, registrations))
        return {change.registration: change for change in changes}

    async def changes(self, organizer: str, registration: str) -> list[NoteChange]:
        """Return all changes of a note, the newest first."""
        limit = limits.NOTE_CHANGES_KEPT
        return await self._decrypt(await self._records.page(organizer, limit, about=registration))

    async def changes_since(self, organizer: str, event: str, at_ms: int) -> AsyncIterator[list[NoteChange]]:
        """Yield the changes in an event from this time on, in pages, the newest first. Slightly older ones
        may be included. An empty `event` selects all events."""
        # Usually little has changed, so start with a small page.
        size = _FIRST_PAGE_SIZE
        cursor = None
        while page := await self._records.page(organizer, size, event=event, before=cursor):
            recent = [record for record in page if record.document.created_ms >= at_ms - _WRITE_DELAY_MAX_MS]
            yield await self._decrypt(recent)
            if len(recent) < size:
                return
            size = limits.PAGE_MAX_ROWS
            cursor = page[-1].position

    async def write(
        self, organizer: str, changes: Sequence[tuple[Registration, NoteChange, Note]], now_ms: int
    ) -> list[NoteChange | None]:
        """Store notes in one batch. Each item is a registration, its latest change as read, and the new note.

        A result is None after a concurrent change, and has `erased` set if the person was erased.
        """
        keys = await self._vault.keys(list({registration.payload.key_id for registration, _, _ in changes}))
        results: list[NoteChange | None] = []
        records = []
        for registration, previous, note in changes:
            # The number is part of the record's id, so of two concurrent writers only one can add it.
            # Records are sorted by time, which must therefore rise even if clocks differ.
            number = previous.number + 1
            at_ms = max(now_ms, previous.at_ms + 1)
            key_id = registration.payload.key_id
            key = keys.get(key_id)
            results.append(
                NoteChange(
                    registration.id, note, number, at_ms, key_id, erased=key is None, event=registration.event
                )
            )
            if key is not None:
                nonce = self._entropy.token(NONCE_BYTES)
                content = msgspec.json.encode(note)
                ciphertext = encrypt_secret(content, key, nonce, registration.event, registration.id)
                records.append(self._records.new(
                    organizer, _record_id(registration.id, number), _EncryptedNote(key_id, ciphertext), at_ms,
                    event=registration.event, about=registration.id,
                ))  # fmt: skip
        # One success flag for each record, and so for each result that is not erased.
        was_added = iter(await self._records.add(*records))
        for index, change in enumerate(results):
            if change is None or change.erased:
                continue
            if not next(was_added):
                results[index] = None
            elif change.number > limits.NOTE_CHANGES_KEPT:
                oldest = change.number - limits.NOTE_CHANGES_KEPT
                await self._records.remove(organizer, _record_id(change.registration, oldest))
        return results

    async def move_to_key(self, organizer: str, registration: str, key_id: str) -> None:
        """Re-encrypt all changes of a note with a key that is about to be destroyed, to erase them too."""
        async for record in self._records.scan(organizer, about=registration):
            await self.personal.replace_keys(record, {record.value.key: key_id}, self._vault, self._entropy)

    async def _decrypt(self, records: Iterable[Record[_EncryptedNote]]) -> list[NoteChange]:
        records = list(records)
        keys = await self._vault.keys(list({record.value.key for record in records})) if records else {}
        changes = []
        for record in records:
            key = keys.get(record.value.key)
            document = record.document
            note = Note()
            if key is not None:
                plaintext = decrypt_secret(record.value.note, key, document.event, document.about)
                note = msgspec.json.decode(plaintext, type=Note)
            number = int(record.id.rpartition(".")[2])
            at_ms = document.created_ms
            key_id = record.value.key
            changes.append(
                NoteChange(
                    document.about, note, number, at_ms, key_id, erased=key is None, event=document.event
                )
            )
        return changes


def with_tags(tags: Iterable[str], *, added: Iterable[str], removed: Iterable[str]) -> list[str]:
    """Return the tags after adding and removing some, in order of addition. Case and accents are ignored."""
    removed_texts = set(map(fold_name, removed))
    by_text: dict[str, str] = {}
    for tag in (*tags, *added):
        by_text.setdefault(fold_name(tag), tag)
    return [tag for text, tag in by_text.items() if text not in removed_texts]


def _record_id(registration: str, number: int) -> str:
    return f"{registration}.{number:09}"


def _map_note(record: Record[_EncryptedNote], transform: Transform) -> _EncryptedNote:
    """Return the note with `transform`, such as a re-encryption, applied to its ciphertext."""
    value, document = record.value, record.document
    new = transform(Ciphertext([value.key], value.note, document.event, document.about))
    return _EncryptedNote(new.key_ids[0], new.content)
