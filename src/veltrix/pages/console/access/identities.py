"""Stores the links between team members and their accounts at an OpenID Connect provider.

Accounts are matched by issuer and subject, never by e-mail address: controlling an address at the provider
must not give access to a member's account. To link an account, the member must be signed in or have a sign-in
URL.
"""

from __future__ import annotations

import hashlib
from typing import Final

import msgspec

from veltrix.domain.credentials import Signer
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.pages.console.common.sessions import SignIns
from veltrix.ports.documents import Documents
from veltrix.ports.identity import Identity
from veltrix.ports.members import Member
from veltrix.ports.system import Clock, Entropy

_NO_ORGANIZER: Final = "-"  # no organizer has this name
_LINKED_MAX: Final = 50


class LinkedAccount(msgspec.Struct):
    """A provider account that is linked to a member."""

    issuer: str
    subject: str
    name: str
    sponsors: tuple[str, ...] = ()
    """The ids of the owners whose sign-in links led to the session that linked the account."""


class Identities:
    """Stores each link with its member, and keeps a reverse index from provider account to members."""

    def __init__(
        self, documents: Documents, clock: Clock, entropy: Entropy, signer: Signer, sign_ins: SignIns
    ) -> None:
        self._sign_ins = sign_ins
        self._clock = clock
        self._records = RecordStore(documents, signer, entropy, "identity", LinkedAccount)
        self._index = RecordStore(documents, signer, entropy, "identity-member", str)

    async def for_member(self, member: Member) -> list[Record[LinkedAccount]]:
        """The accounts that a member is linked with."""
        return await self._records.page(member.organizer, _LINKED_MAX, about=member.id)

    async def members(self, identity: Identity) -> list[tuple[Member, tuple[str, ...]]]:
        """Return the members of all organizers who are linked with a provider account.

        Each member comes with those of the link's `sponsors` who are still owners.
        """
        key = _account_key(identity)
        members = []
        for record in await self._index.page(_NO_ORGANIZER, _LINKED_MAX, about=key):
            member = await self._sign_ins.members.member(record.value)
            if member and (linked := await self._records.get(member.organizer, f"{key}.{member.id}")):
                members.append((member, await self._sign_ins.owners_among(linked.value.sponsors)))
        return members

    async def link(self, member: Member, identity: Identity, sponsors: tuple[str, ...]) -> None:
        """Link a member with an account. Doing so again changes nothing."""
        key = _account_key(identity)
        now_ms = self._clock.now_ms()
        value = LinkedAccount(identity.issuer, identity.subject, identity.name, sponsors)
        record_id = f"{key}.{member.id}"
        # `about` is the secondary key by which `RecordStore.page` finds a record.
        await self._index.add(self._index.new(_NO_ORGANIZER, record_id, member.id, now_ms, about=key))
        await self._records.add(
            self._records.new(member.organizer, record_id, value, now_ms, about=member.id)
        )

    async def unlink(self, member: Member, record_id: str) -> None:
        """Remove a link to a provider account, if the link belongs to this member."""
        if any(record.id == record_id for record in await self.for_member(member)):
            await self._records.remove(member.organizer, record_id)
            await self._index.remove(_NO_ORGANIZER, record_id)


def _account_key(identity: Identity) -> str:
    parts = (identity.issuer.rstrip("/"), identity.subject)
    return hashlib.sha256(msgspec.json.encode(parts)).hexdigest()
