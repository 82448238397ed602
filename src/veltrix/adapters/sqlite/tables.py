"""SQLite backends for the stores in `adapters/sql`. The CLI may write to them while the server runs."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Awaitable, Callable
from functools import lru_cache
from typing import Any, Final, TypeVar

from veltrix.adapters.sqlite.database import Database, DatabaseKind
from veltrix.adapters.sqlite.store import FileStore
from veltrix.adapters.sqlite.writer import Statement, uninterrupted
from veltrix.ports.errors import Rejected

GROUP_COMMIT_MAX: Final = 200  # statements in one transaction of SQLite, which run on the event loop

T = TypeVar("T")
Run = Callable[..., Awaitable[list[Any]]]
"""Runs a statement with its values inside a transaction, and returns its rows."""


class TablesFile(FileStore):
    """A SQLite file that accepts statements written for PostgreSQL."""

    def __init__(self, database: Database) -> None:
        super().__init__(database)
        self._group: list[Statement] = []
        self._commit: asyncio.Task[list[list[Any]]] | None = None
        """The task that commits `_group`; None once the group takes no more statements."""

    async def read(self, query: str, *values: Any) -> list[Any]:
        return self._snapshots.rows(_to_sqlite(query), values)

    async def write(self, statement: str, *values: Any) -> list[Any]:
        """Run one statement, and return its rows once it is durable.

        Statements that arrive during a commit share the next transaction, and so one fsync.
        """
        if self._commit is None or self._commit.done() or len(self._group) >= GROUP_COMMIT_MAX:
            self._group = []
            self._commit = asyncio.create_task(self._commit_group(self._group))
        position = len(self._group)
        self._group.append((_to_sqlite(statement), values))
        try:
            return (await uninterrupted(self._commit))[position]
        except Rejected:  # nothing was written, perhaps because of another statement
            return await self.transaction(lambda run: run(statement, *values))

    async def _commit_group(self, group: list[Statement]) -> list[list[Any]]:
        async with self._writer.transaction() as connection:
            if group is self._group:
                self._commit = None  # the transaction has begun, so later statements start a new group
            return [connection.execute(*statement).fetchall() for statement in group]

    async def transaction(self, work: Callable[[Run], Awaitable[T]]) -> T:
        """Run all statements of `work`, or none."""
        async with self._writer.transaction() as connection:

            async def run(statement: str, *values: Any) -> list[Any]:
                return connection.execute(_to_sqlite(statement), values).fetchall()

            return await work(run)


# Each kind of file has its own SQLite `application_id`: "VLT" in ASCII, followed by a number.
class AccessFile(TablesFile):
    """The file of API keys."""

    kind = DatabaseKind("store of API keys", application_id=0x56_4C_54_05, version=1, schema="access")


class MembersFile(TablesFile):
    """The file of team members' accounts and sessions."""

    kind = DatabaseKind(
        "store of members", application_id=0x56_4C_54_08, version=1, schema="members", secure_delete=True
    )


class DocumentsFile(TablesFile):
    """The file of encrypted documents that features keep outside the ledger, such as notes and jobs."""

    kind = DatabaseKind(
        "store of documents", application_id=0x56_4C_54_09, version=1, schema="documents", secure_delete=True
    )


class JournalFile(TablesFile):
    """The file of the journal, which records movements of money, and of the order rows."""

    kind = DatabaseKind("journal", application_id=0x56_4C_54_0A, version=1, schema="journal")


class OutreachFile(TablesFile):
    """The file of notification settings and admin actions."""

    kind = DatabaseKind(
        "store of what organizers chose",
        application_id=0x56_4C_54_07,
        version=1,
        schema="outreach",
        secure_delete=True,
    )


@lru_cache(maxsize=256)
def _to_sqlite(statement: str) -> str:
    """Translate a PostgreSQL statement: `$1` becomes `?1`, and schema prefixes are removed."""
    statement = statement.replace("string_agg(", "group_concat(")  # SQLite before 3.44 lacks the first
    return re.sub(r"\b(registration|outreach)\.", "", statement).replace("$", "?")
