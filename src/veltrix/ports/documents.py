"""The store of what the console keeps for organizers: drafts, jobs, messages, files, the audit log.

Content is encrypted before it comes here (`foundation/records/store.py`).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final, Protocol

FILE_PART: Final = "answer_file_part"
"""The kind of the parts of an uploaded file. The parts of one file are added together and never changed.
They are read and deleted only by `about`, so a store can keep their content elsewhere."""


@dataclass(frozen=True, slots=True)
class Document:
    """An encrypted record, identified by `organizer`, `kind` and `id`."""

    organizer: str
    kind: str
    id: str
    content: bytes
    created_ms: int
    event: str = ""
    about: str = ""
    """The id of the event, registration, member or image that the document belongs to."""
    due_ms: int = 0
    """When a background worker should process the document; 0 means never."""
    expires_ms: int = 0
    """When the document is deleted; 0 means never."""
    version: int = 1
    """A change counter for optimistic locking."""

    def __reduce__(self) -> tuple[type[Document], tuple[object, ...]]:
        """Pickle by field values: each write goes to another process, and the default for frozen
        dataclasses is slow.
        """
        return Document, tuple(getattr(self, name) for name in self.__match_args__)


@dataclass(frozen=True, slots=True)
class Selection:
    """A filter for an organizer's documents of one kind, optionally narrowed by `event` or `about`.

    `before` is the time and id of the last document of the previous page.
    """

    organizer: str
    kind: str
    event: str = ""
    about: str = ""
    before: tuple[int, str] | None = None
    with_archived: bool = True


class Documents(Protocol):
    """The store of documents. Every write is durable when it returns."""

    async def add(self, documents: Sequence[Document]) -> list[bool]:
        """Insert documents in one transaction, and return whether each was inserted.

        Existing ids are skipped.
        """
        ...

    async def change(self, document: Document) -> bool:
        """Replace a document that still has this version, and increment the version; else do nothing.

        Its creation time, event and `about` stay. Of several callers with the same version, one gets True.
        """
        ...

    async def archive(self, organizer: str, kind: str, versions: Mapping[str, int]) -> None:
        """Archive these versions of documents, by id. A document's next version is not archived."""
        ...

    async def document(self, organizer: str, kind: str, document: str) -> Document | None:
        """Return the document with this id."""
        ...

    async def documents(self, selection: Selection, limit: int) -> list[Document]:
        """Return matching documents, by descending creation time and then descending id."""
        ...

    async def has_any(self, organizer: str) -> bool:
        """Return whether the organizer has a document of any kind."""
        ...

    async def latest(self, organizer: str, kind: str, about: Sequence[str]) -> list[Document]:
        """Return the newest document for each `about` value that has one."""
        ...

    async def due(self, kind: str, now_ms: int, limit: int, without: Sequence[str] = ()) -> list[Document]:
        """Return the due documents of a kind, longest overdue first. `without` are organizers to omit."""
        ...

    async def next_due(self, kinds: Sequence[str]) -> dict[str, int]:
        """Return the earliest due time, past or future, of each of these kinds that has one."""
        ...

    async def remove(self, organizer: str, kind: str, document: str) -> bool:
        """Delete a document; False if there is none."""
        ...

    async def forget(self, organizer: str, about: str) -> int:
        """Delete the organizer's documents with this value of `about`, and return their number."""
        ...

    async def expire(self, now_ms: int, limit: int) -> int:
        """Delete expired documents, at most `limit` at once; returns how many there were."""
        ...

    async def scrub(self) -> None:
        """Remove the traces of deleted and replaced content from the files, as far as the database can."""
        ...

    async def close(self) -> None:
        """Close; safe to call twice."""
        ...
