"""Shared code of the SQL stores that are derived from facts: cursors, and inserts of many rows.

A partition's cursor identifies the last processed fact by its number `seq`, and by a `mark` that
distinguishes different facts with the same number.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from itertools import chain
from typing import Any, Final, TypeVar

from veltrix.adapters.sql.tables import Run, Tables, placeholders, row_placeholders
from veltrix.ports.journal import Cursor

T = TypeVar("T")

_ROWS_PER_STATEMENT: Final = 50
_INSERT_CURSOR: Final = """
INSERT INTO {} (partition, seq, mark) VALUES ($1, $2, $3) ON CONFLICT DO NOTHING RETURNING seq
"""
_MOVE_CURSOR: Final = """
UPDATE {} SET seq = $2, mark = $3 WHERE partition = $1 AND seq = $4 AND mark = $5 RETURNING seq
"""
_DELETE_CURSOR: Final = "DELETE FROM {} WHERE partition = $1 AND seq = $2 AND mark = $3 RETURNING seq"


class DerivedStore:
    """A store with a cursor for each partition. Changing a cursor locks out the partition's other writers."""

    _cursor_table: str
    _deletions: Sequence[str]
    """The statements that delete the data of partition $1."""

    def __init__(self, tables: Tables) -> None:
        self._tables = tables

    async def cursors(self) -> Mapping[int, Cursor]:
        rows = await self._tables.read(f"SELECT partition, seq, mark FROM {self._cursor_table}")
        return {partition: Cursor(seq, mark) for partition, seq, mark in rows}

    async def reset(self, partition: int, before: Cursor) -> bool:
        """Delete a partition's cursor and data. Return False if the stored cursor is not `before`."""

        async def delete(run: Run) -> bool:
            if not await run(_DELETE_CURSOR.format(self._cursor_table), partition, *before):
                return False
            for statement in self._deletions:
                await run(statement, partition)
            return True

        return await self._tables.transaction(delete)

    async def close(self) -> None:
        await self._tables.close()

    async def _of_events(self, query: str, events: Collection[str]) -> list[Any]:
        """Run a query with `IN {}` for these events, in chunks, and return all rows."""
        return [
            row
            for chunk in chunks(list(events))
            for row in await self._tables.read(query.format(placeholders(len(chunk))), *chunk)
        ]

    async def _move_cursor(self, run: Run, partition: int, before: Cursor, after: Cursor) -> bool:
        """Set a partition's cursor to `after`. Return False if the stored cursor is not `before`."""
        if before.seq:
            return bool(await run(_MOVE_CURSOR.format(self._cursor_table), partition, *after, *before))
        return bool(await run(_INSERT_CURSOR.format(self._cursor_table), partition, *after))


def chunks(items: Sequence[T]) -> Iterator[Sequence[T]]:
    """Split the items into pieces that are small enough for one statement."""
    return (items[start : start + _ROWS_PER_STATEMENT] for start in range(0, len(items), _ROWS_PER_STATEMENT))


async def insert_rows(run: Run, statement: str, rows: Sequence[tuple[Any, ...]]) -> None:
    """Run a statement with `VALUES {}` for all rows."""
    for chunk in chunks(rows):
        await run(statement.format(row_placeholders(len(chunk), len(chunk[0]))), *chain.from_iterable(chunk))
