"""Unauthenticated API operations that return the data of a series' public page.

A series is a recurring event; the API calls its occurrences "dates".
"""

from __future__ import annotations

from typing import Final, TypeVar

import msgspec

from veltrix.domain.events.event import EventStatus
from veltrix.domain.identifiers import SERIES, is_id
from veltrix.features.series.occurrence_generator import public_occurrences
from veltrix.features.series.records import Series
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.schemas.events import event_out
from veltrix.foundation.schemas.payment_methods import TextOut
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.cursors import encode_cursor, page_size, parse_cursor
from veltrix.foundation.web.operations import CURSOR, EVENTS, LIMIT, Operation
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, JsonResponse, json_response
from veltrix.foundation.web.signatures import Query
from veltrix.pages.site.event.series_page import SeriesPages
from veltrix.ports.event_query import EventOrder
from veltrix.ports.queries import EventView
from veltrix.ports.system import Clock

T = TypeVar("T")

_CURSOR_KIND: Final = "public-series-dates"


class PublicSeries(msgspec.Struct):
    """A series. `url` is its page, and `calendar_url` a feed for calendar programs. `only_together`: its
    dates are booked all or none."""

    id: str
    title: TextOut
    time_zone: str
    only_together: bool
    url: str
    calendar_url: str


class PublicSeriesDate(msgspec.Struct):
    """A date of a series. Read its `event` for tickets and questions. `url` is its page."""

    event: str
    title: TextOut
    status: EventStatus
    starts_at: str
    ends_at: str
    free: int
    url: str


class PublicSeriesDatePage(msgspec.Struct):
    """A page of dates, the earliest first."""

    items: list[PublicSeriesDate]
    next_cursor: str | None


class PublicSeriesOperations:
    def __init__(self, clock: Clock, settings: LiveSettings, series_pages: SeriesPages) -> None:
        self._clock = clock
        self._settings = settings
        self._series_pages = series_pages

    @Operation(
        "GET",
        "/v1/organizers/{organizer}/series/{series}",
        "getPublicSeries",
        "Read the public details of a series",
        EVENTS,
        "Returns 404 while all dates are drafts. The response may be a few seconds old.",
        open_to=Audience.EVERYBODY,
        returns="The series",
        problems=("unknown_series",),
    )
    async def read(self, request: HttpRequest, series_id: str) -> JsonResponse[PublicSeries]:
        series, view = await self._find(request)
        base_url = self._settings.current.base_url
        url = f"{base_url}/e/{view.event.organizer}/{series_id}"
        title = event_out(view.event, base_url, full=False).title
        return _public_response(
            PublicSeries(series_id, title, series.zone, series.only_together, url, f"{url}/calendar.ics")
        )

    @Operation(
        "GET",
        "/v1/organizers/{organizer}/series/{series}/dates",
        "listPublicSeriesDates",
        "List the public dates of a series",
        EVENTS,
        "Upcoming dates, without drafts and excluded dates. The response may be a few seconds old.",
        open_to=Audience.EVERYBODY,
        query=(CURSOR, LIMIT),
        returns="A page",
        problems=("unknown_series", "bad_cursor"),
    )
    async def list_occurrences(
        self, request: HttpRequest, series_id: str, query: Query
    ) -> JsonResponse[PublicSeriesDatePage]:
        limit = page_size(query)
        series, _ = await self._find(request)
        after = parse_cursor(query, _CURSOR_KIND, series_id, str) or ""
        # The keys are the cursor positions, which sort by start and then by the zero-padded number.
        upcoming = {
            f"{occurrence.starts} {occurrence.number:09}": occurrence
            for occurrence in public_occurrences(series, self._clock.now_ms())
        }
        page = PublicSeriesDatePage([], None)
        for position in sorted(position for position in upcoming if position > after):
            view = await self._series_pages.published(upcoming[position])
            if view is None:
                continue
            if len(page.items) == limit:
                page.next_cursor = encode_cursor(_CURSOR_KIND, series_id, after)
                break
            page.items.append(self._occurrence_out(view))
            after = position
        return _public_response(page)

    async def _find(self, request: HttpRequest) -> tuple[Series, EventView]:
        """Return the series and its next public occurrence, or its last occurrence if none is upcoming.

        Raises `Problem` unknown_series.
        """
        organizer, series_id = request.params["organizer"], request.params["series"]
        if not organizer.isprintable() or not is_id(SERIES, series_id):
            raise Problem("unknown_series")
        store = self._series_pages.store
        # With `consistency=strong`, reads bypass the cache.
        if request.needs_strong_read:
            series: Series | None = (await store.find(organizer, series_id)).value
        else:
            series = await store.get_cached(organizer, series_id)
        if series is not None:
            if request.needs_strong_read:
                self._series_pages.forget(series.events)
            for occurrences, order in (
                (public_occurrences(series, self._clock.now_ms()), EventOrder.EARLIEST_START),
                ([date for date in reversed(series.dates) if not date.left_out], EventOrder.LATEST_START),
            ):
                if view := await self._series_pages.first_published(organizer, occurrences, order):
                    return series, view
        raise Problem("unknown_series")

    def _occurrence_out(self, view: EventView) -> PublicSeriesDate:
        base_url = self._settings.current.base_url
        event = event_out(view.event, base_url, full=False)
        return PublicSeriesDate(
            event.id,
            event.title,
            view.event.status,
            event.planned_start,
            event.planned_end,
            view.places.left,
            f"{base_url}/e/{event.id}",
        )


def _public_response(body: T) -> JsonResponse[T]:
    response = json_response(body, headers=[(b"cache-control", b"no-cache")])
    response.private = False
    return response
