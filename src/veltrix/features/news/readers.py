"""Looks up the recipients of news in their sources. `ports/notification/news.py` explains why."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace
from datetime import date
from typing import Final

from veltrix.domain.credentials import Signer
from veltrix.features.followers.store import FollowerStore
from veltrix.features.memberships.days import ListDays
from veltrix.features.memberships.store import LIST_PREFIX, Household, MembershipStore
from veltrix.features.messaging.past_attendees import NEWS_QUESTION
from veltrix.features.news.presentation import present
from veltrix.features.privacy.person_records import address_hash
from veltrix.foundation.schemas.personal_data import decrypt_payloads
from veltrix.ports.documents import Documents
from veltrix.ports.notification.admin_actions import MessageText
from veltrix.ports.notification.news import NewsReader
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock, Entropy
from veltrix.ports.vault import Vault

FOLLOWERS: Final = "followers"
"""The source of followers. Any other source is the id of a membership list or of a registration."""


class StoredReaders:
    """The implementation of `NewsReaders`."""

    def __init__(
        self,
        documents: Documents,
        queries: Queries,
        vault: Vault,
        signer: Signer,
        entropy: Entropy,
        clock: Clock,
    ) -> None:
        self._queries = queries
        self._vault = vault
        self._clock = clock
        self._signer = signer
        self._followers = FollowerStore(documents, signer, entropy, clock)
        self._memberships = MembershipStore(documents, signer, entropy, clock)
        self._days = ListDays(queries, clock)

    async def find(self, organizer: str, source: str, addresses: Collection[str]) -> dict[str, NewsReader]:
        if source.startswith(LIST_PREFIX):
            return await self._members(organizer, source, addresses)
        if source != FOLLOWERS:
            return await self._attendee(organizer, source)
        followers = await self._followers.find_by_hashes(organizer, addresses)
        return {
            address: NewsReader(email, "", consent.language, "follower")
            for address, (email, consent) in followers.items()
        }

    async def with_current_events(self, text: MessageText) -> MessageText:
        events = [
            present(view.event, shown.url, text.locale, self._clock.now_ms())
            for shown in text.events
            if (view := await self._queries.event(shown.event))
        ]
        return replace(text, events=tuple(events))

    async def follows(self, organizer: str, address: str) -> bool:
        return await self._followers.get_by_hash(organizer, address) is not None

    async def _members(
        self, organizer: str, list_id: str, addresses: Collection[str]
    ) -> dict[str, NewsReader]:
        membership_list = await self._memberships.get(organizer, list_id)
        if membership_list is None:
            return {}
        today, readers = await self._days.today(organizer), {}
        households = await self._memberships.households.find_by_hashes(organizer, list_id, addresses)
        for address, (email, household) in households.items():
            if names := current_names(household, today):
                name = names[0] if len(names) == 1 else ""  # a family shares the mail
                readers[address] = NewsReader(email, name, "", "member", membership_list.name)
        return readers

    async def _attendee(self, organizer: str, registration_id: str) -> dict[str, NewsReader]:
        order = await self._queries.registration(registration_id)
        view = None if order is None else await self._queries.event(order.event)
        if order is None or view is None:
            return {}
        (contact,) = await decrypt_payloads(self._vault, order.event, [order.payload])
        if contact is None or not contact.email or contact.answers.get(NEWS_QUESTION) is not True:
            return {}
        title = view.event.spec.title.best(contact.locale)
        reader = NewsReader(contact.email, contact.name, contact.locale, "attendee", title)
        return {address_hash(self._signer, organizer, contact.email): reader}


def current_names(household: Household, today: date) -> list[str]:
    """Return the name of each current membership, which may be empty."""
    return [membership.name for membership in household if membership.covers(today)]
