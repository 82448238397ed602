"""Looks up team members for code that does not import the console: the audit log, notes and check-in
devices.
"""

from __future__ import annotations

from veltrix.pages.console.common.api import key_of
from veltrix.pages.console.common.sessions import SignIns
from veltrix.ports.access import ApiKey


class ConsoleMembers:
    """Implements `records.actors.MemberDirectory`."""

    def __init__(self, sign_ins: SignIns) -> None:
        self._sign_ins = sign_ins

    async def member_name(self, member: str) -> str:
        """Return the member's name, or else their e-mail address. Return "" if the member was removed."""
        stored = await self._sign_ins.members.member(member)
        if stored is None:
            return ""
        profile = self._sign_ins.profile(stored)
        return profile.name or profile.email

    async def session_key(self, session: str) -> ApiKey | None:
        """The key with which a session's member uses the API; None after the session has ended."""
        member = await self._sign_ins.session_member(session)
        return None if member is None else key_of(member)
