"""Files for the stores in `adapters/sql`. The command line writes them too while the platform runs."""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable
from functools import lru_cache
from typing import Any, TypeVar

from veltrix.adapters.sqlite.database import Kind
from veltrix.adapters.sqlite.store import FileStore

T = TypeVar("T")
Run = Callable[..., Awaitable[list[Any]]]


class TablesFile(FileStore):
    """Runs statements that are written for PostgreSQL."""

    async def read(self, query: str, *values: Any) -> list[Any]:
        """The rows that a query finds."""
        return self._snapshots.rows(_translated(query), values)

    async def write(self, statement: str, *values: Any) -> list[Any]:
        """Run one statement, and return what it returns."""
        return await self.transaction(lambda run: run(statement, *values))

    async def transaction(self, work: Callable[[Run], Awaitable[T]]) -> T:
        """Run all statements of `work`, or none."""
        async with self._writer.transaction() as connection:

            async def run(statement: str, *values: Any) -> list[Any]:
                return connection.execute(_translated(statement), values).fetchall()

            return await work(run)


class AccessFile(TablesFile):
    """The file of API keys."""

    kind = Kind("store of API keys", 0x56_4C_54_05, 1, "access")


class MembersFile(TablesFile):
    """The file of members and their sessions."""

    kind = Kind("store of members", 0x56_4C_54_08, 1, "members", secure_delete=True)


class DocumentsFile(TablesFile):
    """The file of documents."""

    kind = Kind("store of documents", 0x56_4C_54_09, 1, "documents", secure_delete=True)


class JournalFile(TablesFile):
    """The file of the stored journal."""

    kind = Kind("journal", 0x56_4C_54_0A, 1, "journal")


class OutreachFile(TablesFile):
    """The file of notification settings and admin actions."""

    kind = Kind("store of what organizers chose", 0x56_4C_54_07, 1, "outreach", secure_delete=True)


@lru_cache(maxsize=256)
def _translated(statement: str) -> str:
    """SQLite marks values by `?1`, and its files have no schemas."""
    return re.sub(r"\b(registration|outreach)\.", "", statement).replace("$", "?")
