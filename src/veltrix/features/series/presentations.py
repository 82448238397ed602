"""API operations on the presentation that all dates of a series share."""

from __future__ import annotations

from veltrix.domain import limits
from veltrix.features.organizers.presentations import (
    PRESENTATION_EXAMPLE,
    PresentationIn,
    PresentationOperations,
    PresentationOut,
)
from veltrix.features.series.records import SeriesStore
from veltrix.features.series.running_updates import running_updates
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.jobs.runner import JobRunner
from veltrix.foundation.web.operations import WEBSITE, Operation
from veltrix.ports.access import Scope


class SeriesPresentationOperations:
    def __init__(
        self,
        store: SeriesStore,
        presentations: PresentationOperations,
        jobs: JobRunner,
        event_cache: EventCache,
    ) -> None:
        self._store = store
        self._presentations = presentations
        self._jobs = jobs
        self._event_cache = event_cache

    @Operation(
        "GET",
        "/v1/series/{series}/presentation",
        "getSeriesPresentation",
        "Read the cards and instructions of a series",
        WEBSITE,
        scope=Scope.READ,
        filters_by_event=True,
        returns="The presentation",
        problems=("unknown_series",),
    )
    async def read(self, organizer: str, series_id: str) -> PresentationOut:
        series = await self._store.find(organizer, series_id)
        return await self._presentations.load(organizer, series.id)

    @Operation(
        "PUT",
        "/v1/series/{series}/presentation",
        "saveSeriesPresentation",
        "Save the cards and instructions of a series",
        WEBSITE,
        "All dates show them, except for the fields and sections that were changed for one date. An ended "
        "date shows its holders only its own instructions. Nobody is notified.",
        scope=Scope.WRITE,
        filters_by_event=True,
        upload_max_bytes=limits.PRESENTATION_MAX_BYTES,
        example=PRESENTATION_EXAMPLE,
        returns="The presentation",
        problems=("unknown_series",),
    )
    async def save(self, organizer: str, series_id: str, body: PresentationIn) -> PresentationOut:
        # A ticket type that was just added is only in the source of the update, until that job has run.
        updates = await running_updates(self._jobs, organizer, series_id)
        series = await self._store.find(organizer, series_id)
        ticket_types = [ticket_type["key"] for ticket_type in series.value.template["categories"]]
        if updates and (source := updates[0].event):
            spec = (await self._event_cache.latest(source)).event.spec
            ticket_types += [ticket_type.key for ticket_type in spec.ticket_types]
        return await self._presentations.replace(organizer, series.id, body, ticket_types)
