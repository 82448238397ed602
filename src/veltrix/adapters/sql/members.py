"""The SQL store of organizers' team members, their one-time sign-in links and their sessions.

`address` is the hash of a member's e-mail address, and `sealed` holds the member's encrypted personal data.
CLI commands may write to these tables while the server is running.
"""

from __future__ import annotations

from typing import Any, Final

from veltrix.adapters.sql.tables import Run, Tables
from veltrix.domain import limits
from veltrix.ports.members import Member, Role, Session, SignIn

_MEMBER: Final = "SELECT id, organizer, role, created_ms, address, sealed, events FROM registration.members"
_SAVE: Final = """
INSERT INTO registration.members (id, organizer, role, created_ms, address, sealed, events)
VALUES ($1, $2, $3, $4, $5, $6, $7) ON CONFLICT (id) DO UPDATE SET
    organizer = excluded.organizer, role = excluded.role, address = excluded.address,
    sealed = excluded.sealed, events = excluded.events, created_ms = excluded.created_ms
"""
_SIGN_IN: Final = "SELECT token, member, expires_ms FROM registration.sign_ins"
_ADD_SIGN_IN: Final = "INSERT INTO registration.sign_ins (token, member, expires_ms) VALUES ($1, $2, $3)"
_NO_SPONSORS: Final = "-"
"""Stores an empty list of sponsors. "" means unknown, as in the sessions of earlier releases."""
_SESSION: Final = "SELECT token, member, created_ms, seen_ms, agent, sponsors FROM registration.sessions"
_ADD_SESSION: Final = """
INSERT INTO registration.sessions (token, member, created_ms, seen_ms, agent, sponsors)
VALUES ($1, $2, $3, $4, $5, $6)
"""


class SqlMembers:
    """Members, their sign-in links and sessions in tables."""

    def __init__(self, tables: Tables) -> None:
        self._tables = tables

    async def save(self, member: Member) -> None:
        await self._tables.write(
            _SAVE,
            member.id,
            member.organizer,
            member.role.value,
            member.created_ms,
            member.address,
            member.sealed,
            " ".join(member.events),
        )

    async def member(self, member: str) -> Member | None:
        rows = await self._tables.read(f"{_MEMBER} WHERE id = $1", member)
        return _member(rows[0]) if rows else None

    async def members(self, organizer: str) -> list[Member]:
        query = f"{_MEMBER} WHERE organizer = $1 ORDER BY created_ms, id"
        return [_member(row) for row in await self._tables.read(query, organizer)]

    async def by_address(self, address: str) -> list[Member]:
        query = f"{_MEMBER} WHERE address = $1 AND address <> '' ORDER BY organizer, id"
        return [_member(row) for row in await self._tables.read(query, address)]

    async def has_any(self) -> bool:
        return bool(await self._tables.read("SELECT 1 FROM registration.members LIMIT 1"))

    async def organizers(self) -> set[str]:
        return {row[0] for row in await self._tables.read("SELECT organizer FROM registration.members")}

    async def tokens(self) -> set[str]:
        query = "SELECT token FROM registration.sessions UNION SELECT token FROM registration.sign_ins"
        return {row[0] for row in await self._tables.read(query)}

    async def remove(self, member: str) -> bool:
        async def remove(run: Run) -> bool:
            await run("DELETE FROM registration.sign_ins WHERE member = $1", member)
            await run("DELETE FROM registration.sessions WHERE member = $1", member)
            return bool(await run("DELETE FROM registration.members WHERE id = $1 RETURNING id", member))

        return await self._tables.transaction(remove)

    async def add_sign_in(self, link: SignIn) -> None:
        cutoff_ms = link.expires_ms - limits.SIGN_INS_KEPT_S * 1000
        await self._tables.write("DELETE FROM registration.sign_ins WHERE expires_ms < $1", cutoff_ms)
        await self._tables.write(_ADD_SIGN_IN, link.token, link.member, link.expires_ms)

    async def sign_in(self, token: str) -> SignIn | None:
        rows = await self._tables.read(f"{_SIGN_IN} WHERE token = $1", token)
        return SignIn(*rows[0]) if rows else None

    async def use_sign_in(self, token: str) -> bool:
        query = "DELETE FROM registration.sign_ins WHERE token = $1 RETURNING token"
        return bool(await self._tables.write(query, token))

    async def add_session(self, session: Session) -> None:
        row = (session.token, session.member, session.created_ms, session.seen_ms, session.agent)
        sponsors = "" if session.sponsors is None else (" ".join(session.sponsors) or _NO_SPONSORS)
        await self._tables.write(_ADD_SESSION, *row, sponsors)

    async def session(self, token: str) -> Session | None:
        rows = await self._tables.read(f"{_SESSION} WHERE token = $1", token)
        return _session(rows[0]) if rows else None

    async def sessions(self, member: str) -> list[Session]:
        query = f"{_SESSION} WHERE member = $1 ORDER BY seen_ms DESC, token"
        return [_session(row) for row in await self._tables.read(query, member)]

    async def seen(self, token: str, seen_ms: int) -> None:
        query = "UPDATE registration.sessions SET seen_ms = $1 WHERE token = $2"
        await self._tables.write(query, seen_ms, token)

    async def end_session(self, token: str) -> bool:
        query = "DELETE FROM registration.sessions WHERE token = $1 RETURNING token"
        return bool(await self._tables.write(query, token))

    async def close(self) -> None:
        await self._tables.close()


def _member(row: Any) -> Member:
    member, organizer, role, created_ms, address, sealed, events = row
    return Member(member, organizer, Role(role), created_ms, address, sealed, tuple(events.split()))


def _session(row: Any) -> Session:
    token, member, created_ms, seen_ms, agent, sponsors = row
    sponsor_ids = tuple(sponsors.removeprefix(_NO_SPONSORS).split()) if sponsors else None
    return Session(token, member, created_ms, seen_ms, agent, sponsor_ids)
