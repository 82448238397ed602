"""Stores an organization's membership lists, and answers who is a member.

A list's memberships are an address book. An address can have several of them, as in a family.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Collection, Iterable
from datetime import date
from typing import Final, NamedTuple

import msgspec

from veltrix.domain.credentials import Signer
from veltrix.formats.formatting.email_addresses import canonical_email, mailbox_of
from veltrix.foundation.records.address_book import AddressBooks
from veltrix.foundation.records.store import RecordStore
from veltrix.ports.documents import Documents
from veltrix.ports.system import Clock, Entropy

LIST_PREFIX: Final = "mls_"
MEMBERSHIP_PREFIX: Final = "msp_"


class MembershipList(msgspec.Struct, frozen=True):
    id: str
    name: str
    domains: tuple[str, ...] = ()
    """Every address at one of these domains is a member. They are in lower case and in ASCII."""


class Membership(msgspec.Struct, frozen=True, omit_defaults=True, gc=False):
    """One person's entry in a list."""

    id: str
    name: str = ""
    last_day: date | None = None
    ended_ms: int = 0
    """When the organizer ended the membership, whatever its last day; 0 if that has not happened."""
    created_ms: int = 0

    def covers(self, day: date) -> bool:
        return not self.ended_ms and (self.last_day is None or day <= self.last_day)


Household = tuple[Membership, ...]
"""The memberships that share an address."""


class Match(NamedTuple):
    """What a list says about an address."""

    memberships: int
    """How many people with this address are members; 0 if the list does not admit the address."""
    mailbox: str
    """The address against which tickets are counted. The `+` variants at a list's domain share one."""


class MembershipStore:
    def __init__(self, documents: Documents, signer: Signer, entropy: Entropy, clock: Clock) -> None:
        self.records = RecordStore(documents, signer, entropy, "membership-list", MembershipList)
        blocks = RecordStore(documents, signer, entropy, "memberships", dict[str, Household])
        self.households = AddressBooks(blocks, signer, clock)
        self._clock = clock

    async def lists(self, organizer: str) -> list[MembershipList]:
        """Return the organization's lists, the oldest first."""
        return [record.value for record in reversed(await self.records.load_all(organizer))]

    async def get(self, organizer: str, list_id: str) -> MembershipList | None:
        record = await self.records.get(organizer, list_id)
        return None if record is None else record.value

    async def save(self, organizer: str, membership_list: MembershipList) -> None:
        await self.records.update(
            organizer, membership_list.id, lambda _: membership_list, self._clock.now_ms()
        )

    async def delete(self, organizer: str, list_id: str) -> None:
        """Delete a list. Its memberships go first, because an erasure finds them only through the list."""
        await self.households.delete(organizer, list_id)
        await self.records.remove(organizer, list_id)

    async def add(
        self, organizer: str, list_id: str, address: str, memberships: Iterable[Membership]
    ) -> None:
        """Add memberships to a canonical address. Those whose ids exist are left as they are."""
        added = tuple(memberships)

        def extended(_address: str, stored: Household | None) -> Household:
            household = stored or ()
            known_ids = {membership.id for membership in household}
            return (*household, *(membership for membership in added if membership.id not in known_ids))

        await self.households.update(organizer, list_id, [address], extended)

    async def people(self, organizer: str) -> AsyncIterator[list[tuple[str, str]]]:
        """Yield the name and address of every membership in all lists, in parts."""
        for membership_list in await self.lists(organizer):
            async for block in self.households.blocks(organizer, membership_list.id):
                yield [(each.name, address) for address, household in block.items() for each in household]

    async def match(self, organizer: str, list_id: str, email: str, days: Collection[date]) -> Match:
        """Count the memberships of an address that cover all of `days`.

        An admitted domain counts as one membership. An unknown list or an invalid address matches nothing.
        """
        address = canonical_email(email)
        membership_list = await self.get(organizer, list_id)
        if address is None or membership_list is None:
            return Match(0, address or email)
        household = await self.households.get(organizer, list_id, address) or ()
        current = sum(all(membership.covers(day) for day in days) for membership in household)
        if address.rpartition("@")[2] in membership_list.domains:
            return Match(max(current, 1), mailbox_of(address))
        return Match(current, address)
