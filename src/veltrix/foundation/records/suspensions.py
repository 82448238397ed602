"""Stores which members, API keys, helpers' links and webhook endpoints a restore has suspended.

Each stays unusable until an owner confirms it. The documents hold only ids, and are not encrypted.
"""

from __future__ import annotations

from typing import Final

from veltrix.foundation.web.problems import Problem
from veltrix.ports.documents import Document, Documents
from veltrix.ports.paging import all_documents

_KIND: Final = "suspension"


class Suspensions:
    def __init__(self, documents: Documents) -> None:
        self._documents = documents
        self._has_any: bool | None = None
        """Whether any suspension exists. It is read once, because restores run while no service does."""

    async def add(self, organizer: str, access_id: str, now_ms: int) -> None:
        # `due_ms=1` lets `organizers` and `_is_in_use` find the document, because only the queries for due
        # documents span all organizers.
        await self._documents.add([Document(organizer, _KIND, access_id, b"", now_ms, due_ms=1)])
        self._has_any = True

    async def _is_in_use(self) -> bool:
        if self._has_any is None:
            self._has_any = bool(await self._documents.next_due([_KIND]))
        return self._has_any

    async def has(self, organizer: str, access_id: str) -> bool:
        return (
            await self._is_in_use()
            and await self._documents.document(organizer, _KIND, access_id) is not None
        )

    async def refuse(self, organizer: str, access_id: str) -> None:
        """Raise `Problem` access_suspended if this access is suspended."""
        if await self.has(organizer, access_id):
            raise Problem("access_suspended")

    async def ids(self, organizer: str) -> list[str]:
        if not await self._is_in_use():
            return []
        return [document.id async for document in all_documents(self._documents, organizer, _KIND)]

    async def organizers(self) -> list[str]:
        """Return the organizers that have a suspension."""
        organizers: list[str] = []
        while documents := await self._documents.due(_KIND, now_ms=1, limit=1, without=organizers):
            organizers.append(documents[0].organizer)
        return organizers

    async def lift(self, organizer: str, access_id: str) -> None:
        await self._documents.remove(organizer, _KIND, access_id)
