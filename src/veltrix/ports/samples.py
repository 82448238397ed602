"""Bounded snapshot reads with which the invariant checker samples the ledger (the main database).

The samples show whether a pool (a capacity shared by ticket types) matches its tickets, and whether decisions
(command outcomes) and facts are numbered without gaps.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple, Protocol


class PoolNumbers(NamedTuple):
    """The numbers in a pool's row, in seats."""

    capacity: int
    taken: int
    ceiling: int
    """The most seats that may be taken: the capacity, or what was taken before it was lowered."""


@dataclass(frozen=True, slots=True)
class Balance:
    """An event's pools, and the number of active held or confirmed tickets per ticket type.

    `pools_by_ticket_type` lists the pools from which each ticket type takes seats.
    """

    event: str
    pools: Mapping[str, PoolNumbers]
    tickets: Mapping[str, int]
    pools_by_ticket_type: Mapping[str, Sequence[str]]


@dataclass(frozen=True, slots=True)
class Run:
    """A summary of a partition's latest rows in one table: `count` rows, numbered from `first` to `last`.

    `next_number` is the next number according to the partition's own row.
    """

    count: int
    first: int
    last: int
    next_number: int

    @property
    def whole(self) -> bool:
        """Whether the numbers have no gaps and end just before `next_number`."""
        return self.count == 0 or (
            self.last == self.next_number - 1 and self.count == self.last - self.first + 1
        )


class Samples(Protocol):
    """Reads for the checker. Every method raises `Unavailable` if the ledger cannot be read now."""

    async def events(self, after: str, limit: int) -> list[str]:
        """Return ids of events greater than `after` ("" from the start), in order."""
        ...

    async def balance(self, event: str) -> Balance | None:
        """Return an event's numbers; None if there is no such event."""
        ...

    async def decisions(self, partition: int, most: int) -> Run | None:
        """Return the last `most` decisions by offset; None if the partition never had an owner."""
        ...

    async def facts(self, partition: int, most: int) -> Run | None:
        """Return the last `most` facts by sequence number; None if the partition never had an owner."""
        ...
