"""Determines who gets news: each address once, without those that are suppressed."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from itertools import islice
from typing import Final, NamedTuple

from cachetools import LRUCache

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.mail.spec import MESSAGES, NEWS
from veltrix.domain.orders.registration import ACTIVE
from veltrix.features.followers.store import FollowerStore
from veltrix.features.memberships.days import ListDays
from veltrix.features.memberships.store import LIST_PREFIX, MembershipStore
from veltrix.features.messaging.message_schemas import NewsAudience
from veltrix.features.messaging.past_attendees import NEWS_QUESTION, asks_for_news
from veltrix.features.messaging.suppressions import suppressed_categories
from veltrix.features.news.readers import FOLLOWERS, current_names
from veltrix.formats.encoding.encryption import AddressHashes
from veltrix.formats.formatting.email_addresses import canonical_email
from veltrix.foundation.schemas.personal_data import decrypt_payloads
from veltrix.ports.event_query import EventOrder, EventQuery, EventTrait
from veltrix.ports.paging import find_events
from veltrix.ports.queries import Filter
from veltrix.ports.registration import NotificationPorts, Ports

_CHUNK: Final = 500  # addresses between which other tasks can run
_CACHED_FROM: Final = 2_000  # a smaller audience is read anew each time
_CACHED_MS: Final = 300_000
_CACHE_SIZE: Final = 4


class Recipient(NamedTuple):
    position: str
    """The place in the order of sending. Members come last, because the daily limit may delay them."""
    address: str
    """The organizer's keyed hash of the address."""
    source: str

    @property
    def is_member(self) -> bool:
        return self.source.startswith(LIST_PREFIX)


class Audiences:
    def __init__(
        self,
        ports: Ports,
        signer: Signer,
        notification: NotificationPorts,
        followers: FollowerStore,
        memberships: MembershipStore,
    ) -> None:
        self._ports = ports
        self._hashes = AddressHashes.from_secret(signer.secret)
        self._notification = notification
        self._followers = followers
        self._memberships = memberships
        self._cache: LRUCache[tuple[str, NewsAudience], tuple[int, list[Recipient]]] = LRUCache(_CACHE_SIZE)

    async def recipients(self, organizer: str, audience: NewsAudience, since_ms: int = 0) -> list[Recipient]:
        """Return the recipients in the order of sending, as they were at `since_ms` or later.

        A large audience may be some minutes old. That harms nobody, as each mail is checked before it leaves.
        """
        now_ms = self._ports.clock.now_ms()
        read_ms, recipients = self._cache.get((organizer, audience), (0, []))
        if read_ms >= max(since_ms, now_ms - _CACHED_MS):
            return recipients
        sources, read_count = dict[str, str](), 0
        async for email, source in self._candidates(organizer, audience):
            if source:
                sources.setdefault(self._hashes.of(organizer, email), source)
            read_count += 1
            if read_count % _CHUNK == 0:
                await asyncio.sleep(0)
        recipients = sorted([recipient async for recipient in self._unsuppressed(organizer, sources)])
        if read_count >= _CACHED_FROM:
            self._cache[organizer, audience] = now_ms, recipients
        return recipients

    async def _candidates(self, organizer: str, audience: NewsAudience) -> AsyncIterator[tuple[str, str]]:
        """Yield each canonical address that is read, with its source, which is empty if it gets no news."""
        if audience.followers:
            for email in await self._followers.read(organizer):
                yield email, FOLLOWERS
        if audience.attendees:
            async for attendee in self._attendees(organizer):
                yield attendee
        for list_id in audience.membership_lists:
            today = await ListDays(self._ports.queries, self._ports.clock).today(organizer)
            async for block in self._memberships.households.blocks(organizer, list_id):
                for email, household in block.items():
                    yield email, list_id if current_names(household, today) else ""

    async def _attendees(self, organizer: str) -> AsyncIterator[tuple[str, str]]:
        """Of the events that ask for consent, only the latest one that a person has booked counts."""
        queries, answered_later = self._ports.queries, set[str]()
        query = EventQuery(organizer, order=EventOrder.LATEST_START, having=EventTrait.PERMISSION_QUESTION)
        async for view in find_events(queries, query):
            event, answered, after = view.event, set[str](), -1
            wanted = Filter(event.id, ACTIVE)
            while asks_for_news(event) and (
                page := await queries.registrations(wanted, after, limits.JOB_CHUNK)
            ):
                after = page[-1].arrival
                contacts = await decrypt_payloads(
                    self._ports.vault, event.id, [each.payload for each in page]
                )
                for order, contact in zip(page, contacts, strict=True):
                    if contact and (email := canonical_email(contact.email)):
                        answered.add(email)
                        agrees = contact.answers.get(NEWS_QUESTION) is True and email not in answered_later
                        yield email, order.id if agrees else ""
            answered_later |= answered

    async def _unsuppressed(self, organizer: str, sources: dict[str, str]) -> AsyncIterator[Recipient]:
        remaining = iter(sources)
        while addresses := list(islice(remaining, _CHUNK)):
            suppressed = await suppressed_categories(self._notification, organizer, addresses)
            for address, categories in zip(addresses, suppressed, strict=True):
                source = sources[address]
                if NEWS in categories:
                    continue
                if MESSAGES not in categories or await self._followers.get_by_hash(organizer, address):
                    yield Recipient(f"{source.startswith(LIST_PREFIX):d}{address}", address, source)
            await asyncio.sleep(0)
