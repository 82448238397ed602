"""Stores the presentations of events and series: what their pages show, but no business rule reads.

An occurrence of a series shows the series' presentation, except for the fields that were changed for that
occurrence. A new occurrence therefore needs no record.
"""

from __future__ import annotations

from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event
from veltrix.domain.values import fields_of
from veltrix.foundation.records.cache import FallbackCache
from veltrix.foundation.records.store import RecordStore
from veltrix.observability.logging import get_logger
from veltrix.ports.documents import Documents
from veltrix.ports.errors import PortError
from veltrix.ports.presentation import NO_PRESENTATION, Presentation
from veltrix.ports.system import Clock, Entropy

_log = get_logger("registration")
_UNREADABLE: Final = Presentation(join_ticket_types=())
"""The presentation of a page while the store fails. It shows nobody a hybrid event's link to join."""


class StoredPresentation(msgspec.Struct, frozen=True, omit_defaults=True):
    """`overrides` names the fields in which an occurrence differs from its series."""

    presentation: Presentation = NO_PRESENTATION
    overrides: tuple[str, ...] = ()

    def within(self, series: StoredPresentation) -> Presentation:
        """Return the series' presentation with this occurrence's overrides applied."""
        names = (field.name for field in fields_of(Presentation) if field.stored_name in self.overrides)
        return msgspec.structs.replace(
            series.presentation, **{name: getattr(self.presentation, name) for name in names}
        )


class PresentationStore:
    """Implements the port `Presentations`. An `owner` is the id of an event or of a series."""

    def __init__(self, documents: Documents, signer: Signer, entropy: Entropy, clock: Clock) -> None:
        self._clock = clock
        self._records = RecordStore(documents, signer, entropy, "presentation", StoredPresentation)
        self._cache = FallbackCache(self._read, clock, limits.BRANDING_FRESH_S, limits.BRANDINGS_CACHED)

    async def find(self, event: Event) -> Presentation:
        own = await self._cache.get((event.organizer, event.id))
        if event.spec.series is None:
            return own.presentation
        return own.within(await self._cache.get((event.organizer, event.spec.series.id)))

    async def find_for_page(self, event: Event) -> Presentation:
        """Like `find`, but return `_UNREADABLE` if the store fails, because pages must still open."""
        try:
            return await self.find(event)
        except PortError as error:
            _log.warning("branding_not_read", organizer=event.organizer, error=str(error))
            return _UNREADABLE

    async def load(self, organizer: str, owner: str, series: str = "") -> Presentation:
        """Read a presentation, bypassing the cache. For an occurrence, `series` is the id of its series."""
        own = await self._read((organizer, owner))
        return own.within(await self._read((organizer, series))) if series else own.presentation

    async def save(self, organizer: str, owner: str, presentation: Presentation, series: str = "") -> None:
        inherited = await self.load(organizer, series) if series else presentation
        overrides = tuple(
            field.stored_name
            for field in fields_of(Presentation)
            if getattr(presentation, field.name) != getattr(inherited, field.name)
        )
        stored = StoredPresentation(presentation, overrides)
        await self._records.update(organizer, owner, lambda _: stored, self._clock.now_ms(), event=owner)
        self._cache.invalidate((organizer, owner))

    async def copy(self, organizer: str, source: str, target: str, series: str = "") -> None:
        """Give a new event or series the presentation of `source`, which may belong to `series`."""
        presentation = await self.load(organizer, source, series)
        if presentation != NO_PRESENTATION:
            await self.save(organizer, target, presentation)

    async def images(self, organizer: str) -> set[str]:
        """Return the names of the images that are in use."""
        records = self._records.scan(organizer)
        return {name async for record in records for name in record.value.presentation.pictures()}

    async def _read(self, key: tuple[str, str]) -> StoredPresentation:
        record = await self._records.get(*key)
        return StoredPresentation() if record is None else record.value
