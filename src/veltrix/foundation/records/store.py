"""A typed, encrypted store for an organizer's data beside registrations, such as notes and jobs.

Each kind of record has its own `RecordStore`, which encrypts a value into a `Document`, a database row. The
document's other fields stay readable for queries. A note, for example, is found by its `event`, or by
`about`, the id of its registration. `due_ms` schedules background work on a record, and `expires_ms` its
deletion.

Updates use optimistic locking: the caller passes the record as it was read, and nothing is written if it has
changed since.
"""

from __future__ import annotations

import hashlib
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Generic, TypeVar

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.values import replace
from veltrix.formats.encoding.encryption import NONCE_BYTES, decrypt_secret, encrypt_secret
from veltrix.ports.documents import Document, Documents, Selection
from veltrix.ports.errors import PortError
from veltrix.ports.paging import read_pages, rows_of
from veltrix.ports.system import Entropy

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class Record(Generic[T]):
    """A record, and the document that it is stored as. The document's content is always encrypted."""

    value: T
    document: Document

    @property
    def id(self) -> str:
        return self.document.id

    @property
    def position(self) -> tuple[int, str]:
        """The cursor of the page that follows this record."""
        return self.document.created_ms, self.id


class RecordStore(Generic[T]):
    """The records of one kind. `type_` is a msgspec type, or bytes."""

    def __init__(
        self, documents: Documents, signer: Signer, entropy: Entropy, kind: str, type_: type[T]
    ) -> None:
        self._documents = documents
        self._entropy = entropy
        self.kind = kind
        self._type = type_
        # Derive the key from the deployment's secret. `person` is BLAKE2's domain separator.
        self._key = hashlib.blake2b(signer.secret, digest_size=32, person=b"veltrix-records").digest()

    def new(
        self, organizer: str, record_id: str, value: T, created_ms: int, **fields: str | int
    ) -> Record[T]:
        """Return a record that is not stored yet. `fields` are further fields of its `Document`."""
        document = Document(organizer, self.kind, record_id, content=b"", created_ms=created_ms)
        return self._encrypt(Record(value, replace(document, **fields)))  # type: ignore[arg-type] # by name

    async def add(self, *records: Record[T]) -> list[bool]:
        """Store new records together; False for each whose id exists."""
        return await self._documents.add([record.document for record in records])

    async def change(self, record: Record[T], value: T, **fields: int) -> Record[T] | None:
        """Update a record as it was read. Returns None and writes nothing if it has changed since.

        `fields` may set `due_ms` and `expires_ms`.
        """
        changed = self._encrypt(Record(value, replace(record.document, **fields)))  # type: ignore[arg-type] # by name
        if not await self._documents.change(changed.document):
            return None
        return Record(value, replace(changed.document, version=record.document.version + 1))

    async def put(
        self,
        organizer: str,
        record_id: str,
        existing: Record[T] | None,
        value: T,
        now_ms: int,
        *,
        event: str = "",
        about: str = "",
        **fields: int,
    ) -> bool:
        """Update `existing`, or create the record if that is None. False after a concurrent change.

        `event` and `about` apply to a new record, and `fields` are those of `change`.
        """
        if existing is not None:
            return await self.change(existing, value, **fields) is not None
        (added,) = await self.add(
            self.new(organizer, record_id, value, now_ms, event=event, about=about, **fields)
        )
        return added

    async def update(
        self,
        organizer: str,
        record_id: str,
        change: Callable[[T | None], T | None],
        now_ms: int,
        *,
        event: str = "",
        about: str = "",
        **fields: int,
    ) -> T | None:
        """Store `change(value)` and return the previous value. The other arguments are those of `put`.

        `change` gets None for a missing record, and returns None to write nothing. After a concurrent write,
        it is called again with the new value, so it must have no side effects.
        """
        while True:  # each conflict means that another writer has finished
            record = await self.get(organizer, record_id)
            previous = None if record is None else record.value
            value = change(previous)
            if value is None or await self.put(
                organizer, record_id, record, value, now_ms, event=event, about=about, **fields
            ):
                return previous

    async def make_due(
        self, record: Record[T] | None, due_ms: int, change: Callable[[Record[T]], T | None] | None = None
    ) -> None:
        """Make a record due at `due_ms` or earlier, whatever others write meanwhile. None is ignored.

        The version always changes, so a step that is running on the record cannot save over the request.
        `change` returns the value to store, or None if the record needs no work. After a concurrent write, it
        is called again with the new record.
        """
        while record is not None:
            value = record.value if change is None else change(record)
            earliest_ms = min(record.document.due_ms or due_ms, due_ms)
            if value is None or await self.change(record, value, due_ms=earliest_ms):
                return
            record = await self.get(record.document.organizer, record.id)

    async def get(self, organizer: str, record_id: str) -> Record[T] | None:
        document = await self._documents.document(organizer, self.kind, record_id)
        return None if document is None else self._decrypt(document)

    async def reload(self, record: Record[T]) -> Record[T]:
        """Return the stored version of a record, or the given version if the record was removed."""
        return await self.get(record.document.organizer, record.id) or record

    async def page(
        self,
        organizer: str,
        limit: int,
        *,
        event: str = "",
        about: str = "",
        before: tuple[int, str] | None = None,
    ) -> list[Record[T]]:
        """Return up to `limit` records, the newest first. An empty `event` or `about` matches all.

        `before` is the `position` of the previous page's last record.
        """
        selection = Selection(organizer, self.kind, event, about, before)
        return [self._decrypt(document) for document in await self._documents.documents(selection, limit)]

    def pages(
        self, organizer: str, *, event: str = "", about: str = "", size: int | None = None
    ) -> AsyncIterator[list[Record[T]]]:
        """Return all selected records in pages, the newest first."""

        async def read(before: tuple[int, str] | None, limit: int) -> list[Record[T]]:
            return await self.page(organizer, limit, event=event, about=about, before=before)

        return read_pages(read, None, lambda record: record.position, size)

    def scan(self, organizer: str, *, event: str = "", about: str = "") -> AsyncIterator[Record[T]]:
        """Return all selected records, the newest first, with only one page in memory."""
        return rows_of(self.pages(organizer, event=event, about=about))

    async def load_all(self, organizer: str, *, event: str = "", about: str = "") -> list[Record[T]]:
        return [record async for record in self.scan(organizer, event=event, about=about)]

    async def load_current(
        self, organizer: str, is_current: Callable[[Record[T]], bool], *, event: str = ""
    ) -> list[Record[T]]:
        """Return the current records, the newest first, and archive the others so that later calls skip them.

        All callers for a kind must agree on `is_current`, and only a change may make a record current again.
        """

        async def read(before: tuple[int, str] | None, limit: int) -> list[Record[T]]:
            selection = Selection(organizer, self.kind, event, before=before, with_archived=False)
            return [self._decrypt(document) for document in await self._documents.documents(selection, limit)]

        current = []
        async for page in read_pages(read, None, lambda record: record.position):
            past = {record.id: record.document.version for record in page if not is_current(record)}
            current += [record for record in page if record.id not in past]
            if past:
                with suppress(PortError):  # the records are also read while the disk is full
                    await self._documents.archive(organizer, self.kind, past)
        return current

    async def latest(self, organizer: str, about: Sequence[str]) -> list[Record[T]]:
        """Return the newest record for each of these `about` values that has one."""
        records: list[Record[T]] = []
        for start in range(0, len(about), limits.PAGE_MAX_ROWS):
            page = about[start : start + limits.PAGE_MAX_ROWS]
            records += map(self._decrypt, await self._documents.latest(organizer, self.kind, page))
        return records

    async def due(self, now_ms: int, limit: int, without: Sequence[str] = ()) -> Sequence[Record[T]]:
        """Return the due records of all organizers but those in `without`, the longest overdue first."""
        documents = await self._documents.due(self.kind, now_ms, limit, without)
        return [self._decrypt(document) for document in documents]

    async def remove(self, organizer: str, record_id: str) -> bool:
        """Delete a record; False if there is none."""
        return await self._documents.remove(organizer, self.kind, record_id)

    def _encrypt(self, record: Record[T]) -> Record[T]:
        plaintext = record.value if isinstance(record.value, bytes) else msgspec.json.encode(record.value)
        nonce = self._entropy.token(NONCE_BYTES)
        document = record.document
        # Organizer, kind and id are authenticated too, so content copied to another row cannot be decrypted.
        content = encrypt_secret(
            plaintext, self._key, nonce, document.organizer, f"{self.kind}\0{document.id}"
        )
        return Record(record.value, replace(document, content=content))

    def _decrypt(self, document: Document) -> Record[T]:
        plaintext = decrypt_secret(
            document.content, self._key, document.organizer, f"{self.kind}\0{document.id}"
        )
        value = plaintext if self._type is bytes else msgspec.json.decode(plaintext, type=self._type)
        return Record(value, document)  # type: ignore[arg-type] # bytes are of the type that was asked for
