"""API operations on the branding that all dates of a series share."""

from __future__ import annotations

from veltrix.features.organizers.branding import BrandingIn, BrandingOperations, BrandingOut
from veltrix.features.series.records import SeriesStore
from veltrix.foundation.web.operations import WEBSITE, Operation
from veltrix.foundation.web.requests import HttpRequest
from veltrix.ports.access import Scope


class SeriesBrandingOperations:
    def __init__(self, store: SeriesStore, brandings: BrandingOperations) -> None:
        self._store = store
        self._brandings = brandings

    @Operation(
        "GET",
        "/v1/series/{series}/branding",
        "getSeriesBranding",
        "Read a series' branding overrides",
        WEBSITE,
        scope=Scope.READ,
        filters_by_event=True,
        returns="The branding",
        problems=("unknown_series",),
    )
    async def read(self, request: HttpRequest, organizer: str, series_id: str) -> BrandingOut:
        series = await self._store.find(organizer, series_id)
        return await self._brandings.load(request, series.id)

    @Operation(
        "PUT",
        "/v1/series/{series}/branding",
        "saveSeriesBranding",
        "Save a series' branding overrides",
        WEBSITE,
        "All dates show them, except those with branding of their own.",
        scope=Scope.WRITE,
        filters_by_event=True,
        example={"colour": "#a3182a"},
        returns="The branding",
        problems=("unknown_series",),
    )
    async def save(
        self, request: HttpRequest, organizer: str, series_id: str, body: BrandingIn
    ) -> BrandingOut:
        series = await self._store.find(organizer, series_id)
        return await self._brandings.replace(request, series.id, body)
