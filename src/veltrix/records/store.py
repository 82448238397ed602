"""Stores typed records of organizers, encrypted, in the port `Documents`.

Each kind of record has its own `Records`. Whoever changes a record gives back what was read: if somebody else
was faster, nothing is written.
"""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Generic, TypeVar

import msgspec

from veltrix.domain.credentials import Signer
from veltrix.encoding.encryption import NONCE_BYTES, open_secret, seal_secret
from veltrix.ports.documents import Document, Documents, Selection
from veltrix.ports.system import Entropy

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class Record(Generic[T]):
    """A record, and the document that it is stored as. The document's content is always encrypted."""

    value: T
    document: Document

    @property
    def id(self) -> str:
        """The record's id."""
        return self.document.id


class Records(Generic[T]):
    """An organizer's records of one kind. `type_` is a msgspec type, or bytes."""

    def __init__(
        self, documents: Documents, signer: Signer, entropy: Entropy, kind: str, type_: type[T]
    ) -> None:
        self._documents = documents
        self._entropy = entropy
        self._kind = kind
        self._type = type_
        self._key = hashlib.blake2b(signer.secret, digest_size=32, person=b"veltrix-records").digest()

    def new(self, organizer: str, record: str, value: T, created_ms: int, **fields: str | int) -> Record[T]:
        """A record that is not stored yet. `fields` are further fields of its `Document`."""
        empty = Document(organizer, self._kind, record, b"", created_ms)
        return self._sealed(Record(value, replace(empty, **fields)))  # type: ignore[arg-type] # by name

    async def add(self, *records: Record[T]) -> list[bool]:
        """Store new records together; False for each whose id exists."""
        return await self._documents.add([record.document for record in records])

    async def change(self, record: Record[T], value: T, **fields: int) -> Record[T] | None:
        """Store a new value for what was read; None, and nothing is written, if it changed since.

        `fields` may set `due_ms` and `expires_ms`.
        """
        changed = self._sealed(Record(value, replace(record.document, **fields)))  # type: ignore[arg-type] # by name
        if not await self._documents.change(changed.document):
            return None
        return Record(value, replace(changed.document, version=record.document.version + 1))

    async def put(
        self,
        organizer: str,
        record: str,
        known: Record[T] | None,
        value: T,
        now_ms: int,
        *,
        event: str = "",
        **fields: int,
    ) -> bool:
        """Store a value where `known` was read, or nothing. False if somebody else was faster.

        `event` is that of a new record, and `fields` are those of `change`.
        """
        if known is not None:
            return await self.change(known, value, **fields) is not None
        (added,) = await self.add(self.new(organizer, record, value, now_ms, event=event, **fields))
        return added

    async def get(self, organizer: str, record: str) -> Record[T] | None:
        """The record with this id."""
        found = await self._documents.document(organizer, self._kind, record)
        return None if found is None else self._opened(found)

    async def page(
        self,
        organizer: str,
        limit: int,
        *,
        event: str = "",
        about: str = "",
        before: tuple[int, str] | None = None,
    ) -> list[Record[T]]:
        """The newest records, the newest first."""
        selection = Selection(organizer, self._kind, event, about, before)
        return [self._opened(each) for each in await self._documents.documents(selection, limit)]

    async def latest(self, organizer: str, about: Sequence[str]) -> list[Record[T]]:
        """The newest record about each of these things, of those that have one."""
        found = await self._documents.latest(organizer, self._kind, about) if about else []
        return [self._opened(each) for each in found]

    async def due(self, now_ms: int, limit: int) -> Sequence[Record[T]]:
        """All organizers' records that are due, the longest first."""
        return [self._opened(each) for each in await self._documents.due(self._kind, now_ms, limit)]

    async def remove(self, organizer: str, record: str) -> bool:
        """Delete a record; False if there is none."""
        return await self._documents.remove(organizer, self._kind, record)

    def _sealed(self, record: Record[T]) -> Record[T]:
        plain = record.value if isinstance(record.value, bytes) else msgspec.json.encode(record.value)
        nonce, document = self._entropy.token(NONCE_BYTES), record.document
        content = seal_secret(plain, self._key, nonce, document.organizer, f"{self._kind}\0{document.id}")
        return Record(record.value, replace(document, content=content))

    def _opened(self, document: Document) -> Record[T]:
        plain = open_secret(document.content, self._key, document.organizer, f"{self._kind}\0{document.id}")
        value = plain if self._type is bytes else msgspec.json.decode(plain, type=self._type)
        return Record(value, document)  # type: ignore[arg-type] # bytes are of the type that was asked for
