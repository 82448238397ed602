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

    `owner` is the name of the owning process. `lost` is set when another process owns the resource, or to ask
    for an orderly handover, in which the owner finishes its current work and releases the grant.

    In a paused process, `lost` may be set late or never, so the ledger checks the term of each write. `lost`
    is not set while the coordinator is unreachable: the owner continues until the ledger rejects its term, or
    until it sees a successor.
    """

    resource: str
    term: Term
    owner: str
    lost: asyncio.Event = field(default_factory=asyncio.Event)


class Coordinator(Protocol):
    """Elects one owner for each resource, such as `partition/3`, among the processes that want it."""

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
        """Release the grant, so that the next owner need not wait for the lease to expire. Idempotent."""
        ...

    async def verify(self, term: Term) -> None:
        """Ensure that future grants get greater terms than `term`, because the ledger rejects lower ones.

        A coordinator that was restored from an older state skips ahead if it can, and otherwise raises
        `TermsBehind` with the remedy.
        """
        ...

    async def rules_known(self) -> int:
        """Return the newest rules version that every process of the deployment supports, as far as known
        here."""
        ...

    async def close(self) -> None:
        """Release all grants; safe to call twice."""
        ...
