"""Caches organizers' branding (name, logo, colour and links) for mail rendering."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field

from cachetools import LRUCache

from veltrix.domain import limits
from veltrix.ports.branding import NO_BRANDING, Branding, Brandings
from veltrix.ports.notification.notices import Notice


@dataclass(slots=True)
class MailBrandings:
    """A cache of brandings by organizer and event id. `prepare` fills it, so that `find` needs no I/O."""

    source: Brandings | None = None
    _cache: LRUCache[tuple[str, str], Branding] = field(
        default_factory=lambda: LRUCache(limits.BRANDINGS_CACHED)
    )

    @classmethod
    def of(cls, organizer: str, event: str, branding: Branding) -> MailBrandings:
        """Return a cache that holds the branding of one event."""
        brandings = cls()
        brandings._cache[organizer, event] = branding
        return brandings

    async def prepare(self, notices: Iterable[Notice]) -> None:
        """Load the brandings that a batch of queued mails needs."""
        if self.source is None:
            return
        for cache_key in {(notice.organizer, notice.event) for notice in notices}:
            self._cache[cache_key] = await self.source.find(*cache_key)

    def find(self, organizer: str, event: str) -> Branding:
        """Return the event's cached branding, or `NO_BRANDING`."""
        return self._cache.get((organizer, event), NO_BRANDING)
