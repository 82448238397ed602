"""Looks up the bank accounts that an organizer uses for their events."""

from __future__ import annotations

from math import inf
from typing import Final

from cachetools import LRUCache

from veltrix.domain.events.event import Event
from veltrix.ports.event_query import EventQuery, EventTrait
from veltrix.ports.paging import find_events
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock

_OWN_ACCOUNTS_FRESH_S: Final = 30
"""How long a process caches the bank accounts of an organizer's events."""
_OWN_ACCOUNTS_CACHED_MAX: Final = 1_000
"""The number of organizers whose bank accounts are cached."""


def organizer_iban(event: Event) -> str:
    """The account that receives the event's bank transfers and pays its refunds; empty if there is none."""
    terms = event.spec.payment
    return "" if terms is None or terms.transfer is None else terms.transfer.iban


class OrganizerAccounts:
    """A cache of each organizer's IBANs, which attendees' pages need."""

    def __init__(self, queries: Queries, clock: Clock) -> None:
        self._queries = queries
        self._clock = clock
        self._cache: LRUCache[str, tuple[float, frozenset[str]]] = LRUCache(_OWN_ACCOUNTS_CACHED_MAX)

    async def ibans(self, event: Event) -> frozenset[str]:
        """Return the organizer's IBANs.

        The IBAN of `event` is always current. Those of other events are cached for `_OWN_ACCOUNTS_FRESH_S`.
        """
        until_s, ibans = self._cache.get(event.organizer, (-inf, frozenset[str]()))
        if until_s <= self._clock.monotonic_s():
            ibans = await self.refresh(event.organizer)
        return ibans | {organizer_iban(event)}

    async def refresh(self, organizer: str) -> frozenset[str]:
        # With `distinct`, the query finds only one event for each bank account.
        query = EventQuery(organizer, having=EventTrait.BANK_ACCOUNT, distinct=True)
        ibans = frozenset([organizer_iban(view.event) async for view in find_events(self._queries, query)])
        self._cache[organizer] = self._clock.monotonic_s() + _OWN_ACCOUNTS_FRESH_S, ibans
        return ibans
