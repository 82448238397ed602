"""Organizers' notes and tags about registrations. Attendees never see them.

Every change is a record of its own: so the history has all of them, and the search reads only what is new.
The content is encrypted with the key of the registration's personal data, so erasing the person erases it.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterable, Sequence
from dataclasses import dataclass
from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.registration import Registration
from veltrix.encoding.encryption import NONCE_BYTES, open_secret, seal_secret
from veltrix.formatting.name_matching import folded
from veltrix.ports.documents import Documents
from veltrix.ports.system import Entropy
from veltrix.ports.vault import Vault
from veltrix.records.store import Record, Records

KIND: Final = "note"
_FIRST_PAGE: Final = 10
_LATE_MS: Final = 5_000
"""How much later than its time a change may be stored."""


class Note(msgspec.Struct, omit_defaults=True):
    """What organizers wrote about a registration. `by` is who changed it."""

    text: str = ""
    tags: list[str] = []
    by: str = ""


class _Sealed(msgspec.Struct):
    """An encrypted note, and the id of its key."""

    key: str
    note: bytes


@dataclass(frozen=True, slots=True)
class NoteChange:
    """A note after its change `number`, counted from 1. Without changes, the number is 0.

    `key_id`: the key that it is encrypted with. `erased`: that key was destroyed, and the note with it.
    """

    registration: str
    note: Note
    number: int = 0
    at_ms: int = 0
    key_id: str = ""
    erased: bool = False


class Notes:
    """The notes of all registrations."""

    def __init__(self, documents: Documents, vault: Vault, signer: Signer, entropy: Entropy) -> None:
        self._records = Records(documents, signer, entropy, KIND, _Sealed)
        self._vault = vault
        self._entropy = entropy

    async def of(self, organizer: str, registrations: Sequence[str]) -> dict[str, NoteChange]:
        """The last change of each of these notes, as far as there are any."""
        found = await self._opened(await self._records.latest(organizer, registrations))
        return {each.registration: each for each in found}

    async def changes(self, organizer: str, registration: str) -> list[NoteChange]:
        """All changes of a note, the newest first."""
        kept = limits.NOTE_CHANGES_KEPT
        return await self._opened(await self._records.page(organizer, kept, about=registration))

    async def since(self, organizer: str, event: str, at_ms: int) -> AsyncIterator[list[NoteChange]]:
        """The changes in an event from this time on, in pages, the newest first. Those of a moment before may
        come again."""
        size, before = _FIRST_PAGE, None
        while page := await self._records.page(organizer, size, event=event, before=before):
            new = [each for each in page if each.document.created_ms >= at_ms - _LATE_MS]
            yield await self._opened(new)
            if len(new) < size:
                return
            size, before = limits.PAGE_MAX_ROWS, (page[-1].document.created_ms, page[-1].id)

    async def write(
        self, organizer: str, changes: Sequence[tuple[Registration, NoteChange, Note]], now_ms: int
    ) -> list[NoteChange | None]:
        """Store notes together, each after the last change of its registration.

        The result is None where somebody else was faster, and `erased` where the person was.
        """
        keys = await self._vault.keys(list({each.box.key_id for each, _, _ in changes}))
        made: list[NoteChange | None] = []
        records = []
        for registration, before, note in changes:
            number, at_ms = before.number + 1, max(now_ms, before.at_ms + 1)
            key_id, key = registration.box.key_id, keys.get(registration.box.key_id)
            made.append(NoteChange(registration.id, note, number, at_ms, key_id, key is None))
            if key is not None:
                nonce, content = self._entropy.token(NONCE_BYTES), msgspec.json.encode(note)
                sealed = seal_secret(content, key, nonce, registration.event, registration.id)
                records.append(self._records.new(
                    organizer, _id(registration.id, number), _Sealed(key_id, sealed), at_ms,
                    event=registration.event, about=registration.id,
                ))  # fmt: skip
        added = iter(await self._records.add(*records))
        for index, each in enumerate(made):
            if each is None or each.erased:
                continue
            if not next(added):
                made[index] = None
            elif each.number > limits.NOTE_CHANGES_KEPT:
                oldest = each.number - limits.NOTE_CHANGES_KEPT
                await self._records.remove(organizer, _id(each.registration, oldest))
        return made

    async def _opened(self, records: Iterable[Record[_Sealed]]) -> list[NoteChange]:
        """The changes in these records."""
        records = list(records)
        keys = await self._vault.keys(list({each.value.key for each in records})) if records else {}
        found = []
        for record in records:
            key, document, note = keys.get(record.value.key), record.document, Note()
            if key is not None:
                plain = open_secret(record.value.note, key, document.event, document.about)
                note = msgspec.json.decode(plain, type=Note)
            number = int(record.id.rpartition(".")[2])
            at_ms, key_id = document.created_ms, record.value.key
            found.append(NoteChange(document.about, note, number, at_ms, key_id, key is None))
        return found


def with_tags(tags: Iterable[str], *, added: Iterable[str], removed: Iterable[str]) -> list[str]:
    """Tags after a change, in the order in which they were added."""
    gone = set(map(folded, removed))
    by_text: dict[str, str] = {}
    for tag in (*tags, *added):
        by_text.setdefault(folded(tag), tag)
    return [tag for text, tag in by_text.items() if text not in gone]


def _id(registration: str, number: int) -> str:
    return f"{registration}.{number:09}"
