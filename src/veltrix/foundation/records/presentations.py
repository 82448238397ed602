"""Stores the presentations of events and series: what their pages show, but no business rule reads.

An occurrence of a series shows the series' presentation, except for the fields and sections that were
changed for that occurrence. A new occurrence therefore needs no record.
"""

from __future__ import annotations

from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.identifiers import SERIES
from veltrix.domain.values import fields_of, replace
from veltrix.foundation.records.cache import FallbackCache
from veltrix.foundation.records.section_inheritance import SectionEdits
from veltrix.foundation.records.store import RecordStore
from veltrix.observability.logging import get_logger
from veltrix.ports.documents import Documents
from veltrix.ports.errors import PortError
from veltrix.ports.presentation import NO_PRESENTATION, Presentation, Section
from veltrix.ports.system import Clock, Entropy

_log = get_logger("registration")
_UNREADABLE: Final = Presentation(join_ticket_types=())
"""The presentation of a page while the store fails. It shows nobody a hybrid event's link to join."""


class StoredPresentation(msgspec.Struct, frozen=True, omit_defaults=True):
    """The presentation as it was saved. That of an occurrence includes what it inherited at that time."""

    presentation: Presentation = NO_PRESENTATION
    overrides: tuple[str, ...] = ()
    """The fields in which an occurrence differs from its series."""
    section_edits: SectionEdits | None = None
    """None in stored records in which one changed card overrides all sections."""
    first_sections: tuple[Section, ...] | None = None
    """A series' sections before the first change that this field records; None until then.

    An occurrence without `section_edits` has edited the sections in which it differs from these.
    """

    @property
    def baseline(self) -> tuple[Section, ...]:
        return self.presentation.sections if self.first_sections is None else self.first_sections

    def within(self, series: StoredPresentation) -> Presentation:
        """Return the series' presentation with this occurrence's overrides applied."""
        names = (field.name for field in fields_of(Presentation) if field.stored_name in self.overrides)
        values = {name: getattr(self.presentation, name) for name in names}
        if "sections" in values:
            own = self.presentation.sections
            edits = self.section_edits or SectionEdits.between(series.baseline, own)
            values["sections"] = edits.applied(series.presentation.sections, own)
        return replace(series.presentation, **values)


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
        series = await self._cache.get((event.organizer, event.spec.series.id))
        if event.status is EventStatus.ENDED or event.spec.has_ended(self._clock.now_ms()):
            # Former attendees must not learn what the series tells later ones, such as a new door code.
            public = replace(series.presentation, instructions=None, ticket_type_instructions={})
            series = replace(series, presentation=public)
        return own.within(series)

    async def find_for_page(self, event: Event, series: str = "") -> Presentation:
        """Like `find`, but return `_UNREADABLE` if the store fails, because pages must still open.

        With the id of the event's `series`, return the series' own presentation.
        """
        try:
            if series:
                return (await self._cache.get((event.organizer, series))).presentation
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
        edits = SectionEdits.between(inherited.sections, presentation.sections) if series else None

        def change(stored: StoredPresentation | None) -> StoredPresentation:
            first_sections = (stored or StoredPresentation()).baseline if owner.startswith(SERIES) else None
            return StoredPresentation(presentation, overrides, edits, first_sections)

        await self._records.update(organizer, owner, change, self._clock.now_ms(), event=owner)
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
