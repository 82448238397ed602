"""The SQL store of documents: encrypted, versioned records such as notes and jobs.

The column `about` holds the id of a document's subject: an event, registration, member or image. `due_ms` is
when a worker should process the document, and `expires_ms` when it is deleted; 0 means never.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import chain
from typing import Any, Final

from veltrix.adapters.sql.tables import Tables, placeholders, row_placeholders
from veltrix.ports.documents import Document, Selection

# The conditions `event <> ''` and `about <> ''` let a partial index be used.
_COLUMNS: Final = "organizer, kind, id, created_ms, event, about, due_ms, expires_ms, version, content"
_SELECT: Final = f"SELECT {_COLUMNS} FROM registration.documents"
_CHANGE: Final = """
UPDATE registration.documents SET content = $1, due_ms = $2, expires_ms = $3, version = version + 1
WHERE organizer = $4 AND kind = $5 AND id = $6 AND version = $7 RETURNING id
"""
_ARCHIVE: Final = """
UPDATE registration.documents SET archived_version = version
WHERE organizer = $1 AND kind = $2 AND version = $3 AND id IN {}
"""
_LATEST: Final = f"""
WITH wanted (thing) AS (VALUES {{wanted}})
SELECT {_COLUMNS} FROM wanted JOIN registration.documents ON organizer = $1 AND kind = $2 AND id = (
    SELECT newest.id FROM registration.documents AS newest
    WHERE newest.organizer = $1 AND newest.kind = $2 AND newest.about = thing AND newest.about <> ''
    ORDER BY newest.created_ms DESC, newest.id DESC LIMIT 1
)
"""
"""The query for the newest document of each subject. It skips older documents, which can be numerous."""
_NEXT_DUE: Final = """
WITH wanted (name) AS (VALUES {wanted})
SELECT name, (SELECT min(due_ms) FROM registration.documents WHERE kind = name AND due_ms > 0) FROM wanted
"""
_EXPIRED: Final = """
(organizer, kind, id) IN (
    SELECT organizer, kind, id FROM registration.documents WHERE expires_ms > 0 AND expires_ms <= $1 LIMIT $2
)
"""


class SqlDocuments:
    """Documents in a table."""

    def __init__(self, tables: Tables) -> None:
        self._tables = tables

    async def add(self, documents: Sequence[Document]) -> list[bool]:
        if not documents:
            return []
        rows = [_row(document) for document in documents]
        query = (
            f"INSERT INTO registration.documents ({_COLUMNS}) VALUES "
            f"{row_placeholders(len(rows), len(rows[0]))} "
            "ON CONFLICT DO NOTHING RETURNING organizer, kind, id"
        )
        added = {tuple(row) for row in await self._tables.write(query, *chain.from_iterable(rows))}
        return [(document.organizer, document.kind, document.id) in added for document in documents]

    async def change(self, document: Document) -> bool:
        changed = await self._tables.write(
            _CHANGE,
            *(document.content, document.due_ms, document.expires_ms),
            *(document.organizer, document.kind, document.id, document.version),
        )
        return bool(changed)

    async def archive(self, organizer: str, kind: str, versions: Mapping[str, int]) -> None:
        for version in set(versions.values()):
            ids = [document for document in versions if versions[document] == version]
            statement = _ARCHIVE.format(placeholders(len(ids), after=3))
            await self._tables.write(statement, organizer, kind, version, *ids)

    async def document(self, organizer: str, kind: str, document: str) -> Document | None:
        where = "organizer = $1 AND kind = $2 AND id = $3"
        matches = await self._read(f"{_SELECT} WHERE {where}", organizer, kind, document)
        return matches[0] if matches else None

    async def documents(self, selection: Selection, limit: int) -> list[Document]:
        values: list[Any] = [selection.organizer, selection.kind, limit]
        query = f"{_SELECT} WHERE organizer = $1 AND kind = $2"
        for column, value in (("event", selection.event), ("about", selection.about)):
            if value:
                values.append(value)
                query += f" AND {column} = ${len(values)} AND {column} <> ''"
        if not selection.with_archived:
            # Archiving marks one version, so a later change takes the document out of the archive.
            query += " AND archived_version <> version"
        if selection.before is not None:
            values += selection.before
            query += f" AND (created_ms, id) < (${len(values) - 1}, ${len(values)})"
        return await self._read(f"{query} ORDER BY created_ms DESC, id DESC LIMIT $3", *values)

    async def has_any(self, organizer: str) -> bool:
        query = "SELECT 1 FROM registration.documents WHERE organizer = $1 LIMIT 1"
        return bool(await self._tables.read(query, organizer))

    async def latest(self, organizer: str, kind: str, about: Sequence[str]) -> list[Document]:
        if not about:
            return []
        subjects = list(dict.fromkeys(about))
        query = _LATEST.format(
            wanted=", ".join(placeholders(1, after=2 + index) for index in range(len(subjects)))
        )
        return await self._read(query, organizer, kind, *subjects)

    async def due(self, kind: str, now_ms: int, limit: int, without: Sequence[str] = ()) -> list[Document]:
        query = f"{_SELECT} WHERE kind = $1 AND due_ms > 0 AND due_ms <= $2"
        if without:
            query += f" AND organizer NOT IN {placeholders(len(without), after=3)}"
        return await self._read(
            f"{query} ORDER BY due_ms, organizer, id LIMIT $3", kind, now_ms, limit, *without
        )

    async def next_due(self, kinds: Sequence[str]) -> dict[str, int]:
        if not kinds:
            return {}
        rows = await self._tables.read(_NEXT_DUE.format(wanted=row_placeholders(len(kinds), 1)), *kinds)
        return {kind: due_ms for kind, due_ms in rows if due_ms}

    async def remove(self, organizer: str, kind: str, document: str) -> bool:
        return await self._delete("organizer = $1 AND kind = $2 AND id = $3", organizer, kind, document) == 1

    async def forget(self, organizer: str, about: str) -> int:
        return await self._delete("organizer = $1 AND about = $2 AND about <> ''", organizer, about)

    async def expire(self, now_ms: int, limit: int) -> int:
        return await self._delete(_EXPIRED, now_ms, limit)

    async def scrub(self) -> None:
        """Do nothing: PostgreSQL's autovacuum clears old rows. `SqliteDocuments` overrides this."""

    async def close(self) -> None:
        await self._tables.close()

    async def _read(self, query: str, *values: Any) -> list[Document]:
        return [_document(row) for row in await self._tables.read(query, *values)]

    async def _delete(self, where: str, *values: Any) -> int:
        statement = f"DELETE FROM registration.documents WHERE {where} RETURNING id"
        return len(await self._tables.write(statement, *values))


def _row(document: Document) -> tuple[Any, ...]:
    return (
        *(document.organizer, document.kind, document.id, document.created_ms, document.event),
        *(document.about, document.due_ms, document.expires_ms, document.version, document.content),
    )


def _document(row: Any) -> Document:
    organizer, kind, document_id, created_ms, event, about, due_ms, expires_ms, version, content = row
    return Document(
        organizer, kind, document_id, content, created_ms, event, about, due_ms, expires_ms, version
    )
