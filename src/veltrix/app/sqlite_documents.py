"""Joins `documents.db` and the uploaded files beside it into one document store.

An upload consists of documents of the kind `FILE_PART`, whose field `about` identifies the upload. Their
content is kept in a file on disk, and all other documents are stored entirely in the database.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Self

from veltrix.adapters.sql.documents import SqlDocuments
from veltrix.adapters.sqlite.tables import DocumentsFile
from veltrix.adapters.sqlite.uploaded_files import delete_parts, read_parts, write_parts
from veltrix.ports.documents import FILE_PART, Document, Selection


class SqliteDocuments(SqlDocuments):
    """The documents of a data directory. Use `open` to create the store."""

    def __init__(self, file: DocumentsFile, directory: Path) -> None:
        super().__init__(file)
        self._file = file
        self._directory = directory
        self._writing = asyncio.Lock()

    @classmethod
    async def open(cls, directory: Path) -> Self:
        return cls(await DocumentsFile.open(directory / "documents.db"), directory)

    async def add(self, documents: Sequence[Document]) -> list[bool]:
        if documents and documents[0].kind == FILE_PART:
            first = documents[0]
            parts = {part.id: part.content for part in documents}
            async with self._writing:
                await asyncio.to_thread(write_parts, self._directory, first.organizer, first.about, parts)
            documents = [replace(part, content=b"") for part in documents]
        return await super().add(documents)

    async def documents(self, selection: Selection, limit: int) -> list[Document]:
        """Return documents, reading file parts from disk. Parts of a missing file have empty content."""
        documents = await super().documents(selection, limit)
        if selection.kind != FILE_PART:
            return documents
        parts = await asyncio.to_thread(read_parts, self._directory, selection.organizer, selection.about)
        return [replace(part, content=parts.get(part.id, part.content)) for part in documents]

    async def forget(self, organizer: str, about: str) -> int:
        """Delete the documents with this `about` value and their file, and return the number of documents."""
        count = await super().forget(organizer, about)
        delete_parts(self._directory, organizer, about)
        return count

    async def scrub(self) -> None:
        await self._file.scrub()
