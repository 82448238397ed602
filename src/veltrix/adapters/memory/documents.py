"""The in-memory store of documents: versioned, opaque values such as encrypted notes and jobs.

A document is identified by (organizer, kind, id). Its `about` field names whom or what it concerns, so that
all documents on that subject can be found or erased. A `due_ms` or `expires_ms` of 0 means never.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

from veltrix.ports.documents import Document, Selection
from veltrix.ports.errors import Unavailable


class MemoryDocuments:
    """A dictionary of documents."""

    def __init__(self) -> None:
        self._documents: dict[tuple[str, str, str], Document] = {}
        self._archived = set[Document]()
        self._closed = False

    async def add(self, documents: Sequence[Document]) -> list[bool]:
        self._check_open()
        added = []
        for document in documents:
            key = (document.organizer, document.kind, document.id)
            added.append(key not in self._documents)
            self._documents.setdefault(key, document)
        return added

    async def change(self, document: Document) -> bool:
        self._check_open()
        key = (document.organizer, document.kind, document.id)
        stored = self._documents.get(key)
        if stored is None or stored.version != document.version:
            return False
        self._documents[key] = replace(
            stored,
            content=document.content,
            due_ms=document.due_ms,
            expires_ms=document.expires_ms,
            version=stored.version + 1,
        )
        return True

    async def archive(self, organizer: str, kind: str, versions: Mapping[str, int]) -> None:
        for document, version in versions.items():
            if (stored := await self.document(organizer, kind, document)) and stored.version == version:
                self._archived.add(stored)

    async def document(self, organizer: str, kind: str, document: str) -> Document | None:
        self._check_open()
        return self._documents.get((organizer, kind, document))

    async def documents(self, selection: Selection, limit: int) -> list[Document]:
        self._check_open()
        matches = [
            document
            for document in self._documents.values()
            if (document.organizer, document.kind) == (selection.organizer, selection.kind)
            and selection.event in ("", document.event)
            and selection.about in ("", document.about)
            and (selection.with_archived or document not in self._archived)
            and (selection.before is None or (document.created_ms, document.id) < selection.before)
        ]
        return sorted(matches, key=lambda document: (document.created_ms, document.id), reverse=True)[:limit]

    async def has_any(self, organizer: str) -> bool:
        self._check_open()
        return any(document.organizer == organizer for document in self._documents.values())

    async def latest(self, organizer: str, kind: str, about: Sequence[str]) -> list[Document]:
        pages = [
            await self.documents(Selection(organizer, kind, about=subject), limit=1)
            for subject in set(about) - {""}
        ]
        return [page[0] for page in pages if page]

    async def due(self, kind: str, now_ms: int, limit: int, without: Sequence[str] = ()) -> list[Document]:
        self._check_open()
        matches = [
            document
            for document in self._documents.values()
            if document.kind == kind and 0 < document.due_ms <= now_ms and document.organizer not in without
        ]
        matches.sort(key=lambda document: (document.due_ms, document.organizer, document.id))
        return matches[:limit]

    async def next_due(self, kinds: Sequence[str]) -> dict[str, int]:
        self._check_open()
        wanted = set(kinds)
        earliest_ms: dict[str, int] = {}
        for document in self._documents.values():
            if document.due_ms and document.kind in wanted:
                earliest_ms[document.kind] = min(
                    document.due_ms, earliest_ms.get(document.kind, document.due_ms)
                )
        return earliest_ms

    async def remove(self, organizer: str, kind: str, document: str) -> bool:
        self._check_open()
        return self._documents.pop((organizer, kind, document), None) is not None

    async def forget(self, organizer: str, about: str) -> int:
        self._check_open()
        return self._delete(
            [
                key
                for key, document in self._documents.items()
                if (document.organizer, document.about) == (organizer, about)
            ]
        )

    async def expire(self, now_ms: int, limit: int) -> int:
        self._check_open()
        expired = [key for key, document in self._documents.items() if 0 < document.expires_ms <= now_ms]
        return self._delete(expired[:limit])

    async def scrub(self) -> None:
        self._check_open()

    async def close(self) -> None:
        """Accept no more calls."""
        self._closed = True

    def _delete(self, keys: list[tuple[str, str, str]]) -> int:
        for key in keys:
            self._archived.discard(self._documents.pop(key))
        return len(keys)

    def _check_open(self) -> None:
        if self._closed:
            raise Unavailable("the store of documents is closed")
