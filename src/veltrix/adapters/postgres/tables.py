"""The PostgreSQL implementation of `Tables`, on which the stores in `adapters/sql` run their statements."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Any, TypeVar

from veltrix.adapters.postgres.connections import Connection
from veltrix.adapters.postgres.server import Postgres
from veltrix.ports.errors import Unavailable

T = TypeVar("T")
Run = Callable[..., Awaitable[list[Any]]]


class PostgresTables:
    """The tables that a service's role may use. `migrate` creates them."""

    def __init__(self, postgres: Postgres) -> None:
        self._postgres = postgres
        self._closed = False

    async def read(self, query: str, *values: Any) -> list[Any]:
        """Run a query and return its rows."""
        self._check_open()
        return await self._postgres.read(lambda connection: connection.fetch(query, *values))

    async def write(self, statement: str, *values: Any) -> list[Any]:
        """Run one statement, and return the rows of its RETURNING clause."""
        self._check_open()
        return await self._postgres.write(lambda connection: connection.fetch(statement, *values))

    async def transaction(self, work: Callable[[Run], Awaitable[T]]) -> T:
        """Run `work` in one transaction."""

        async def run_all(connection: Connection) -> T:
            async with connection.transaction():
                return await work(connection.fetch)

        self._check_open()
        return await self._postgres.write(run_all)

    async def close(self) -> None:
        """Accept no more calls. The connections belong to `Postgres`."""
        self._closed = True

    def _check_open(self) -> None:
        if self._closed:
            raise Unavailable("the store is closed")
