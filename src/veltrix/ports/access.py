"""The store of organizers' API keys. It holds only hashes, and only the registration service uses it."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum
from typing import Final, Protocol

MEMBER_PREFIX: Final = "mem_"


class Scope(StrEnum):
    """A permission of an API key. `write` includes `read`. `check-in` takes ticket codes; `door` includes
    `check-in`, the attendee list, and sales at the door. `admin` manages the team and the API keys."""

    READ = "read"
    WRITE = "write"
    CHECK_IN = "check-in"
    DOOR = "door"
    ADMIN = "admin"


@dataclass(frozen=True, slots=True)
class ApiKey:
    """A stored API key. `secret_hash` is the hex SHA-256 of a 256-bit random secret.

    Console members get a key that is not stored. Only those keys can be limited to `events`; empty means all
    events.
    """

    id: str
    organizer: str
    scopes: frozenset[Scope]
    secret_hash: str
    created_ms: int
    label: str = ""
    events: frozenset[str] = frozenset()
    sponsors: tuple[str, ...] = ()
    """For a member's key, the ids of the owners whose sign-in links led to the member's session."""

    @property
    def is_member(self) -> bool:
        """Whether a member acts through the console."""
        return self.id.startswith(MEMBER_PREFIX)

    def can_access_event(self, event: str) -> bool:
        """Return whether this key may access the given event of its organizer."""
        return not self.events or event in self.events


class Access(Protocol):
    """The store of API keys."""

    async def add(self, key: ApiKey) -> None:
        """Store a key; durable when it returns. Raises `Rejected` if its id exists."""
        ...

    async def find(self, key_id: str) -> ApiKey | None:
        """Return the key of that id, unless it was revoked."""
        ...

    async def keys(self) -> list[ApiKey]:
        """Return all keys, by organizer and time."""
        ...

    async def revoke(self, key_id: str) -> bool:
        """Remove a key; False when there is none."""
        ...

    async def close(self) -> None:
        """Close; safe to call twice."""
        ...
