"""The coordinator of a single process, which grants it ownership of every resource.

Each grant has a term (a fencing token) that grows across restarts. The lock on the data directory ensures
that there is only one process.
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from veltrix.adapters.sqlite.database import Database, DatabaseKind, Synchronous
from veltrix.adapters.sqlite.writer import Writer
from veltrix.domain.limits import NEWEST_RULES
from veltrix.ports.coordinator import Grant
from veltrix.ports.errors import Unavailable
from veltrix.ports.ledger import Term

KIND: Final = DatabaseKind(
    "coordinator's store", application_id=0x56_4C_54_06, version=1, schema="coordinator"
)
"""The SQLite file that stores the last term. Its application id is "VLT" in ASCII, followed by a number."""


class SqliteCoordinator:
    """Grants a resource as soon as it is free in this process. Use `open` to create one."""

    def __init__(self, database: Database) -> None:
        self._writer = Writer(database)
        self._member = f"embedded-{os.getpid()}-{os.urandom(4).hex()}"
        self._taken: set[str] = set()
        self._waiters: list[tuple[Sequence[str], asyncio.Future[str]]] = []
        self._grants: dict[Term, Grant] = {}
        self._closed = False

    @classmethod
    async def open(
        cls, path: str | os.PathLike[str], *, synchronous: Synchronous = "FULL"
    ) -> SqliteCoordinator:
        """Open the store, creating it when it is missing; raises `Mismatch` or `Unavailable`."""
        return cls(Database(Path(path), KIND, synchronous=synchronous))

    @property
    def member(self) -> str:
        return self._member

    async def acquire(self, resource: str) -> Grant:
        """Wait for ownership of the resource. The grant's term is on disk before this returns."""
        return await self.acquire_any([resource])

    async def acquire_any(self, resources: Sequence[str]) -> Grant:
        resource = next((name for name in resources if name not in self._taken), None)
        if resource is None:
            resource = await self._wait(resources)
        self._taken.add(resource)
        try:
            term = await self._next_term()
        except BaseException:
            self._free(resource)
            raise
        grant = Grant(resource, term, self._member)
        self._grants[term] = grant
        return grant

    async def _wait(self, resources: Sequence[str]) -> str:
        """Wait in line until one of the resources belongs to this caller."""
        future: asyncio.Future[str] = asyncio.get_running_loop().create_future()
        waiter = (resources, future)
        self._waiters.append(waiter)
        try:
            return await future
        except asyncio.CancelledError:
            if future.done() and not future.cancelled():
                self._free(future.result())
            raise
        finally:
            self._waiters.remove(waiter)

    def _free(self, resource: str) -> None:
        """Pass the resource to the first waiting caller."""
        self._taken.discard(resource)
        for resources, future in self._waiters:
            if resource in resources and not future.done():
                self._taken.add(resource)
                future.set_result(resource)
                return

    async def release(self, grant: Grant) -> None:
        grant.lost.set()
        if self._grants.pop(grant.term, None) is not None:
            self._free(grant.resource)

    async def verify(self, term: Term) -> None:
        """Make the next terms greater than this one.

        A term that this store did not grant means that the store is new or older than the ledger. Skipping
        ahead is safe, because there is no other process.
        """
        async with self._writer.transaction() as connection:
            newest = Term(*connection.execute("SELECT epoch, revision FROM terms").fetchone())
            if term > newest:
                connection.execute("UPDATE terms SET epoch = ?, revision = ?", term)
            else:
                self._writer.rollback()

    async def rules_known(self) -> int:
        """Return this release's newest rules version, since there are no other processes."""
        return NEWEST_RULES

    async def close(self) -> None:
        """Release everything; callers that still wait get an error."""
        self._closed = True
        for grant in list(self._grants.values()):
            await self.release(grant)
        if not self._writer.closed:
            async with self._writer.lock:
                self._writer.close()

    async def _next_term(self) -> Term:
        if self._closed:
            raise Unavailable("the coordinator is closed")
        async with self._writer.transaction() as connection:
            row = connection.execute(
                "UPDATE terms SET revision = revision + 1 RETURNING epoch, revision"
            ).fetchone()
        return Term(*row)
