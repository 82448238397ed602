"""The store of organizers' members, their sign-in links and their sessions in the console.

Secrets are stored as hashes, and names and addresses encrypted.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum
from typing import Protocol


class Role(StrEnum):
    """A member's role. Each role includes the permissions of those after it, except that door staff can only
    check people in."""

    OWNER = "owner"
    MANAGER = "manager"
    VIEWER = "viewer"
    DOOR = "door"


@dataclass(frozen=True, slots=True)
class Member:
    """A member of an organizer's team."""

    id: str
    organizer: str
    role: Role
    created_ms: int
    address: str = ""
    """The keyed hash of the e-mail address, or empty if the member has no address."""
    sealed: bytes = b""
    """The encrypted name and e-mail address."""
    events: tuple[str, ...] = ()
    """The ids of the events that the member may access. Empty means all events."""


@dataclass(frozen=True, slots=True)
class SignIn:
    """A single-use sign-in link. `token` is a hash. With an empty `member`, it creates the first owner."""

    token: str
    member: str
    expires_ms: int


@dataclass(frozen=True, slots=True)
class Session:
    """A signed-in browser. `token` is a hash, `agent` describes the browser."""

    token: str
    member: str
    created_ms: int
    seen_ms: int
    agent: str = ""
    sponsors: tuple[str, ...] | None = ()
    """The ids of the owners whose sign-in links led to this session. None if they were not stored."""


class Members(Protocol):
    """The store of members. Every write is durable when it returns."""

    async def save(self, member: Member) -> None:
        """Store a member, replacing the one with the same id."""
        ...

    async def member(self, member: str) -> Member | None:
        """Return the member with this id."""
        ...

    async def members(self, organizer: str) -> list[Member]:
        """Return an organizer's members, oldest first."""
        ...

    async def by_address(self, address: str) -> list[Member]:
        """Return the members with this address, in all organizers."""
        ...

    async def has_any(self) -> bool:
        """Return whether there is any member."""
        ...

    async def organizers(self) -> set[str]:
        """Return the organizers that have a member."""
        ...

    async def tokens(self) -> set[str]:
        """Return the tokens of all sessions and sign-in links."""
        ...

    async def remove(self, member: str) -> bool:
        """Remove a member with all links and sessions; False if there is none."""
        ...

    async def add_sign_in(self, link: SignIn) -> None:
        """Store a sign-in link, and delete the links that expire `limits.SIGN_INS_KEPT_S` earlier."""
        ...

    async def sign_in(self, token: str) -> SignIn | None:
        """Return the link with this token, which may have expired."""
        ...

    async def use_sign_in(self, token: str) -> bool:
        """Delete a link. Of several callers, only one gets True."""
        ...

    async def add_session(self, session: Session) -> None:
        """Store a session."""
        ...

    async def session(self, token: str) -> Session | None:
        """Return the session with this token, unless it was ended."""
        ...

    async def sessions(self, member: str) -> list[Session]:
        """Return a member's sessions, the last used first."""
        ...

    async def seen(self, token: str, seen_ms: int) -> None:
        """Record that a session was used."""
        ...

    async def end_session(self, token: str) -> bool:
        """End a session; False if there is none."""
        ...

    async def close(self) -> None:
        """Close; safe to call twice."""
        ...
