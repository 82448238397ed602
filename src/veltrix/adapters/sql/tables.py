"""The database interface that the SQL stores use, and helpers that build placeholders."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from functools import lru_cache
from typing import Any, Protocol, TypeVar

T = TypeVar("T")
Run = Callable[..., Awaitable[list[Any]]]
"""A function that runs a statement with its values and returns the resulting rows."""


class Tables(Protocol):
    """Runs statements in PostgreSQL's syntax: `$1` placeholders and schema-qualified table names.

    Raises `Rejected` for a constraint violation, `Unavailable`, or `OutcomeUnknown`.
    """

    async def read(self, query: str, *values: Any) -> list[Any]:
        """Run a query and return its rows."""
        ...

    async def write(self, statement: str, *values: Any) -> list[Any]:
        """Commit one statement durably, and return the rows of its RETURNING clause."""
        ...

    async def transaction(self, work: Callable[[Run], Awaitable[T]]) -> T:
        """Run `work` in a transaction, and return its result after a durable commit.

        Roll back if it raises.

        `work` must await nothing but its statements, because it blocks other writers.
        """
        ...

    async def close(self) -> None:
        """Accept no more calls; safe to call twice."""
        ...


def placeholders(count: int, *, after: int = 0) -> str:
    """Return `count` placeholders, such as `($1, $2)`, numbered from `after + 1`."""
    return f"({', '.join(f'${after + number}' for number in range(1, count + 1))})"


@lru_cache(maxsize=256)
def row_placeholders(rows: int, width: int) -> str:
    """Return the placeholders of several rows, such as `($1, $2), ($3, $4)`."""
    return ", ".join(placeholders(width, after=row * width) for row in range(rows))
