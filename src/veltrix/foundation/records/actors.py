"""Resolves the ids of actors (API keys, console members and door devices) to display names.

The audit log and other histories show these names. The module also finds the permissions of a console
session.
"""

from __future__ import annotations

from typing import Protocol

from veltrix.domain.identifiers import KEY
from veltrix.ports.access import Access, ApiKey


class MemberDirectory(Protocol):
    """Implemented by `console.access.member_directory`."""

    async def member_name(self, member: str) -> str:
        """Return a member's name, or else their address; empty if the member was removed."""

    async def session_key(self, session: str) -> ApiKey | None:
        """Return the key with which a session's member uses the API; None after the session has ended."""


class DeviceDirectory(Protocol):
    """Implemented by `door.access.DoorDevices`."""

    async def device_name(self, organizer: str, actor: str) -> str:
        """Return the name of an organizer's device at the door; empty if `actor` is not one."""


class ActorDirectory:
    """Looks up actors. `members` is None if the service runs without the console."""

    def __init__(self, access: Access, members: MemberDirectory | None, devices: DeviceDirectory) -> None:
        self._access = access
        self._members = members
        self._devices = devices

    async def session_key(self, session: str) -> ApiKey | None:
        """Return the key with which a session's member uses the API; None after the session has ended."""
        return None if self._members is None else await self._members.session_key(session)

    async def name(self, actor: str, organizer: str = "") -> str:
        """Return the name of a key, member or device; its id if it has no name or was deleted. Devices are
        found only with their `organizer`."""
        if organizer and (name := await self._devices.device_name(organizer, actor)):
            return name
        if actor.startswith(KEY):
            key = await self._access.find(actor)
            return actor if key is None else key.label or actor
        if self._members is None:
            return actor
        return await self._members.member_name(actor) or actor
