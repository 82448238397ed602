"""Knows who uses the API: API keys by their label, and members of the console by name, with their rights."""

from __future__ import annotations

from collections.abc import Awaitable, Callable

from veltrix.domain.identifiers import KEY
from veltrix.ports.access import Access, ApiKey


class Actors:
    """Names of keys and members, and rights of sessions. The console sets `member_name` and `session_key`,
    because it has the members."""

    def __init__(self, access: Access) -> None:
        self._access = access
        self.member_name: Callable[[str], Awaitable[str]] | None = None
        self.session_key: Callable[[str], Awaitable[ApiKey | None]] | None = None
        """The key with which the member of a session uses the API; None after the session has ended."""
        self.device_name: Callable[[str, str], Awaitable[str]] | None = None
        """The name of an organizer's device at the door; empty if it is none."""

    async def name(self, actor: str, organizer: str = "") -> str:
        """The name of a key, member or device; the id of one without a name, or who is gone. Only an
        organizer's own devices are known."""
        if organizer and self.device_name is not None and (name := await self.device_name(organizer, actor)):
            return name
        if actor.startswith(KEY):
            key = await self._access.find(actor)
            return actor if key is None else key.label or actor
        return (await self.member_name(actor) if self.member_name is not None else "") or actor
