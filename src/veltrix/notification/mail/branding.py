"""Caches organizers' branding (name, logo, colour and links) for mail rendering."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field

from veltrix.domain import limits
from veltrix.ports.branding import NO_BRANDING, Branding, Brandings
from veltrix.ports.notification.notices import Notice


@dataclass(slots=True)
class MailBrandings:
    """The brandings of the mails that are being written."""

    source: Brandings | None = None
    _known: dict[tuple[str, str], Branding] = field(default_factory=dict)

    @classmethod
    def of(cls, organizer: str, event: str, branding: Branding) -> MailBrandings:
        """Return a cache that holds the branding of one event."""
        brandings = cls()
        brandings._known[organizer, event] = branding
        return brandings

    async def prepare(self, notices: Iterable[Notice]) -> None:
        """Read the brandings for these notices."""
        if self.source is None:
            return
        for pair in {(notice.organizer, notice.event) for notice in notices}:
            branding = await self.source.find(*pair)
            self._known.pop(pair, None)
            self._known[pair] = branding
            if len(self._known) > limits.BRANDINGS_CACHED:
                del self._known[next(iter(self._known))]

    def find(self, organizer: str, event: str) -> Branding:
        """Return the event's cached branding, or `NO_BRANDING`."""
        return self._known.get((organizer, event), NO_BRANDING)
