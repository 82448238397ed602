"""Interfaces to the services that update a ticket in a phone's wallet app.

Here, a pass is a wallet's copy of a ticket.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Protocol


class PassPushes(Protocol):
    """Tells phones to fetch a changed pass from us."""

    async def push(self, phone: str) -> bool:
        """Send a push to the device with this token.

        Return False if the token is no longer valid and should be deleted.

        Raises `Unavailable` for a temporary failure, and `Rejected` if pushes cannot be sent at all.
        """
        ...

    async def close(self) -> None:
        """Close the connections; safe to call twice."""
        ...


class PassObjects(Protocol):
    """A wallet service that stores passes itself and syncs them to phones."""

    async def put(self, kind: str, content: Mapping[str, Any]) -> None:
        """Create or replace the object of this kind whose id is `content["id"]`.

        Raises `Unavailable` if it may be repeated later, and `Rejected` if it is refused.
        """
        ...

    async def close(self) -> None:
        """Close the connections; safe to call twice."""
        ...
