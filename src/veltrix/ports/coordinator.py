"""The leader election interface, which assigns each log partition and background task to one process.

Each grant of ownership has a term, an increasing number that serves as a fencing token: the ledger (the main
database) rejects writes with an outdated term. Correctness depends on that check, never on the election.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Protocol

from veltrix.ports.ledger import Term


@dataclass(slots=True)
class Grant:
    """Sole ownership of a resource under a term, until `lost` is set.

    `owner` is the member's name. `lost` may be set late or never (in a paused process), so writes are fenced
    by the term. It is set when another member owns the resource, or to ask for an orderly hand-over: the
    owner then finishes its current work and releases the grant. It is not set when the coordinator is
    unreachable: an owner continues until it is fenced or sees a successor.
    """

    resource: str
    term: Term
    owner: str
    lost: asyncio.Event = field(default_factory=asyncio.Event)


class Coordinator(Protocol):
    """Elects one owner for each resource among the processes that want it. A resource is e.g.
    `partition/3`."""

    @property
    def member(self) -> str:
        """The name of this process, unique per process start."""
        ...

    async def acquire(self, resource: str) -> Grant:
        """Wait until this process owns the resource. Each grant's term is greater than all earlier ones, also
        across restarts."""
        ...

    async def acquire_any(self, resources: Sequence[str]) -> Grant:
        """Wait until this process owns one of the resources: the first that is free."""
        ...

    async def release(self, grant: Grant) -> None:
        """Release the grant, so that the next owner need not wait for the lease to expire; safe to call
        twice.
        """
        ...

    async def verify(self, term: Term) -> None:
        """Check that the next grants get greater terms than this one. A coordinator that was restored from an
        older state continues after the term if it can; else this raises `TermsBehind` with the remedy,
        because the ledger would fence its grants."""
        ...

    async def rules_known(self) -> int:
        """Return the newest rules version that every process of the deployment supports, as far as known
        here."""
        ...

    async def close(self) -> None:
        """Release all grants; safe to call twice."""
        ...
