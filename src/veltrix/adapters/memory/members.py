"""The in-memory store of organizers' team members, their sign-in links and their sessions."""

from __future__ import annotations

from dataclasses import replace

from veltrix.domain import limits
from veltrix.ports.errors import Unavailable
from veltrix.ports.members import Member, Session, SignIn


class MemoryMembers:
    """Dictionaries of members, links and sessions."""

    def __init__(self) -> None:
        self._members: dict[str, Member] = {}
        self._links: dict[str, SignIn] = {}
        self._sessions: dict[str, Session] = {}
        self._closed = False

    async def save(self, member: Member) -> None:
        self._check_open()
        self._members[member.id] = member

    async def member(self, member: str) -> Member | None:
        self._check_open()
        return self._members.get(member)

    async def members(self, organizer: str) -> list[Member]:
        self._check_open()
        members = [member for member in self._members.values() if member.organizer == organizer]
        return sorted(members, key=lambda member: (member.created_ms, member.id))

    async def by_address(self, address: str) -> list[Member]:
        self._check_open()
        members = [member for member in self._members.values() if address and member.address == address]
        return sorted(members, key=lambda member: (member.organizer, member.id))

    async def has_any(self) -> bool:
        self._check_open()
        return bool(self._members)

    async def organizers(self) -> set[str]:
        self._check_open()
        return {member.organizer for member in self._members.values()}

    async def tokens(self) -> set[str]:
        self._check_open()
        return {*self._sessions, *self._links}

    async def remove(self, member: str) -> bool:
        self._check_open()
        self._links = {token: link for token, link in self._links.items() if link.member != member}
        self._sessions = {
            token: session for token, session in self._sessions.items() if session.member != member
        }
        return self._members.pop(member, None) is not None

    async def add_sign_in(self, link: SignIn) -> None:
        self._check_open()
        cutoff_ms = link.expires_ms - limits.SIGN_INS_KEPT_S * 1000
        kept = {token: stored for token, stored in self._links.items() if stored.expires_ms >= cutoff_ms}
        self._links = kept | {link.token: link}

    async def sign_in(self, token: str) -> SignIn | None:
        self._check_open()
        return self._links.get(token)

    async def use_sign_in(self, token: str) -> bool:
        self._check_open()
        return self._links.pop(token, None) is not None

    async def add_session(self, session: Session) -> None:
        self._check_open()
        self._sessions[session.token] = session

    async def session(self, token: str) -> Session | None:
        self._check_open()
        return self._sessions.get(token)

    async def sessions(self, member: str) -> list[Session]:
        self._check_open()
        sessions = [session for session in self._sessions.values() if session.member == member]
        return sorted(sessions, key=lambda session: (-session.seen_ms, session.token))

    async def seen(self, token: str, seen_ms: int) -> None:
        self._check_open()
        if token in self._sessions:
            self._sessions[token] = replace(self._sessions[token], seen_ms=seen_ms)

    async def end_session(self, token: str) -> bool:
        self._check_open()
        return self._sessions.pop(token, None) is not None

    async def close(self) -> None:
        self._closed = True

    def _check_open(self) -> None:
        if self._closed:
            raise Unavailable("the store of members is closed")
