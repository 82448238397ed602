"""The start page, and an organizer's public events as a page and as an iCalendar feed.

A series, such as a weekly class, has one event for each occurrence. The page shows the series as one row
beside the standalone events, whereas the feed has every occurrence.

Drafts, unlisted events and events for invited people are left out. So are cancelled events, because they may
have been drafts until then; calendar apps remove what is no longer in the feed.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Sequence
from contextlib import suppress
from datetime import timedelta
from functools import partial
from typing import Final

import icalendar

from veltrix.domain import limits
from veltrix.domain.events.event import EventStatus, Text
from veltrix.domain.identifiers import EVENT, is_id
from veltrix.domain.values import replace
from veltrix.features.followers.settings import FollowSettingsStore
from veltrix.features.organizers.websites import WebsiteOperations
from veltrix.features.series.occurrence_generator import public_occurrences
from veltrix.features.series.records import template_title
from veltrix.features.series.slugs import series_path
from veltrix.formats.formatting.ical import (
    build_calendar_entry,
    calendar_days,
    new_calendar,
    postponement_label,
    utc_datetime,
)
from veltrix.formats.formatting.markdown import markdown_to_text
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.records.brandings import BrandingStore
from veltrix.foundation.records.cache import FallbackCache
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.links import Links
from veltrix.foundation.web.operations import html_page
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.referral_links import url_referral
from veltrix.foundation.web.requests import HttpRequest, HttpResponse
from veltrix.foundation.web.url_repair import lenient_query
from veltrix.pages.site.common.page_cache import RenderedPage
from veltrix.pages.site.common.pages import Pages, forces_light_theme
from veltrix.pages.site.event.list_entries import SeriesListRow, event_entry, series_entry
from veltrix.pages.site.event.series_page import SeriesOffer, SeriesPages
from veltrix.ports.errors import PortError
from veltrix.ports.event_query import EventQuery
from veltrix.ports.paging import find_events
from veltrix.ports.queries import EventView, Queries
from veltrix.ports.system import Clock

_LISTED_PICTURES_MAX: Final = 50
"""The most events in a list whose own picture is looked up. The others get the organizer's branding."""

_PUBLIC_STATUSES: Final = frozenset({EventStatus.OPEN, EventStatus.CLOSED, EventStatus.ENDED})
_REFRESH_INTERVAL: Final = timedelta(hours=1)


class PublicEventListPages:
    def __init__(
        self,
        queries: Queries,
        clock: Clock,
        settings: LiveSettings,
        links: Links,
        brandings: BrandingStore,
        pages: Pages,
        websites: WebsiteOperations,
        series: SeriesPages,
        follow_settings: FollowSettingsStore,
    ) -> None:
        self._queries = queries
        self._clock = clock
        self._settings = settings
        self._links = links
        self._brandings = brandings
        self.series = series
        self._pages = pages
        self._follow_settings = follow_settings
        self._websites = websites
        # During a database outage, these caches serve the last values that they loaded.
        fresh_s, size = limits.EVENT_LIST_FRESH_S, limits.EVENTS_PRELOADED_MAX
        self._standalone_events = FallbackCache(self._load_standalone_events, clock, fresh_s, size)
        self._has_public_events = FallbackCache(
            self._load_has_public_events, clock, fresh_s, limits.PAGES_CACHED
        )
        load_for_feed = partial(self._load_standalone_events, past_days=limits.LISTED_PAST_DAYS)
        self._feed_events = FallbackCache(load_for_feed, clock, fresh_s, size)
        self._recent_series = FallbackCache(series.store.list_recent, clock, fresh_s, size)
        self._organizers = FallbackCache(queries.organizers, clock, fresh_s, max_entries=1)

    async def preload(self, organizer: str, open_events: Sequence[EventView]) -> None:
        """Fill the caches, so that the lists can show these events during a database outage."""
        standalone = [view for view in open_events if view.event.spec.series is None]
        self._standalone_events.set_fallback(organizer, standalone)
        for record in await self._recent_series.latest(organizer):
            if record.value.open and record.value.slug:
                await self.series.store.slugs.find(organizer, record.value.slug)
        await self._websites.find(organizer)
        await self._follow_settings.cached(organizer)
        await self._brandings.aliases()
        await self._organizers.latest(limits.ORGANIZERS_SCANNED_MAX)

    async def allow_embedding(self, request: HttpRequest, organizer: str) -> None:
        """Let the organizer's websites show this request's page in a frame."""
        sites = (await self._websites.find(organizer)).sites
        request.page = request.page._replace(embedding_sites=tuple(sites))

    async def page(self, request: HttpRequest, organizer: str) -> HttpResponse:
        """List the organizer's series and the events that have not ended, the earliest first."""
        await self._pages.load_branding(request, organizer)
        search = lenient_query(request.scope).get("q", "").strip()[: limits.SEARCH_TEXT_MAX_CHARS]
        render = partial(self._render_list, request, organizer, search)
        if search:  # searches would displace the pages that many visitors share
            return (await render()).response
        return await self._pages.cache.respond(
            request,
            render,
            fresh_s=limits.EVENT_LIST_FRESH_S,
            sources=(
                await self._standalone_events.get(organizer),
                await self._websites.find(organizer),
                await self._follow_settings.cached(organizer),
                request.page.branding,
            ),
            query=f"{forces_light_theme(request)} {url_referral(request.scope)}",
        )

    async def _render_list(self, request: HttpRequest, organizer: str, search: str) -> RenderedPage:
        views = await self._listed_events(organizer)
        series_rows = await self._series_rows(request, organizer)
        offers_following = (await self._follow_settings.cached(organizer)).follow
        if not (views or series_rows or offers_following):
            await self._require_public_event(organizer)
        upcoming = [view for view in views if not view.event.spec.has_ended(self._clock.now_ms())]
        rows = []
        for series_row in series_rows:
            offer = SeriesOffer()
            with suppress(PortError):  # during an outage, the row only lacks its price
                offer = await self.series.next_offer(organizer, series_row.id, series_row.series)
            rows.append(
                series_entry(self._pages.formatter(request), series_row, offer, request.page.branding)
            )
        for index, view in enumerate(upcoming):
            branding = request.page.branding
            if index < _LISTED_PICTURES_MAX:
                branding = await self._brandings.find(organizer, view.event.id)
            translated = replace(view, event=self._pages.translated(request, view.event))
            rows.append(event_entry(self._pages.formatter(request), translated, branding))
        feed_url = (
            f"{self._settings.current.base_url}/e/{request.page.branding.alias or organizer}/calendar.ics"
        )
        response = self._pages.page(
            request,
            "event_list.html",
            organizer=organizer,
            referral=url_referral(request.scope),
            rows=sorted((row for row in rows if row.matches(search)), key=lambda row: row.starts),
            search=search,
            has_search=search or len(rows) > limits.EVENT_LIST_WITHOUT_SEARCH_MAX,
            offers_following=offers_following,
            feed=feed_url,
            subscribe=f"webcal://{feed_url.partition('://')[2]}",
        )
        return RenderedPage(response, [view.event.spec for view in upcoming])

    @html_page("GET", "/", "startPage", Audience.EVERYBODY)
    async def start(self, request: HttpRequest) -> HttpResponse:
        """List the organizers with upcoming events, or redirect to the configured `start_page`."""
        settings = self._settings.current
        if settings.start_page:
            return HttpResponse(302, headers=[(b"location", settings.start_page.encode())], private=False)
        candidates = await self._organizers.latest(limits.ORGANIZERS_SCANNED_MAX)
        render = partial(self._render_start, request, candidates)
        return await self._pages.cache.respond(
            request, render, fresh_s=limits.EVENT_LIST_FRESH_S, sources=candidates
        )

    async def _render_start(self, request: HttpRequest, candidates: Sequence[str]) -> RenderedPage:
        version = self._settings.current.version
        now_ms = self._clock.now_ms()
        organizers = []
        for organizer in candidates:
            if await self._series_rows(request, organizer) or any(
                not view.event.spec.has_ended(now_ms) for view in await self._listed_events(organizer)
            ):
                branding = await self._brandings.find(organizer)
                organizers.append((branding.alias or organizer, branding.name or organizer))
            await asyncio.sleep(0)  # let other tasks run, in case none of the reads above had to wait
        return RenderedPage(self._pages.page(request, "start.html", version=version, organizers=organizers))

    @html_page("GET", "/e/{organizer}/calendar.ics", "eventCalendar", Audience.EVERYBODY)
    async def calendar(self, request: HttpRequest) -> HttpResponse:
        """The organizer's feed, including the events of recent months; or a single event, if the path has an
        event id."""
        organizer = request.params["organizer"]
        if organizer.startswith(EVENT):
            return await self._single_event_calendar(request, organizer)
        views = await self._without_unlisted(organizer, await self._feed_events.get(organizer))
        unlisted = (await self._websites.find(organizer)).unlisted
        for record in await self.series.store.list_recent(organizer):
            if record.id not in unlisted:
                views += await self.series.feed_occurrences(organizer, record.id)
        if not views:
            await self._require_public_event(organizer)
        return await self._feed(
            request, organizer, sorted(views, key=lambda view: view.event.spec.planned_start_ms())
        )

    @html_page("GET", "/e/{organizer}/{slug}/calendar.ics", "seriesFeed", Audience.EVERYBODY)
    async def series_calendar(self, request: HttpRequest) -> HttpResponse:
        """The feed of a series' occurrences."""
        organizer, series_id = request.params["organizer"], request.params["slug"]
        views = await self.series.feed_occurrences(organizer, series_id)
        title = views[0].event.spec.title.best(self._pages.language(request)) if views else organizer
        return await self._feed(request, organizer, views, title)

    async def _feed(
        self, request: HttpRequest, organizer: str, views: Sequence[EventView], title: str = ""
    ) -> HttpResponse:
        await self._pages.load_branding(request, organizer)
        oldest_ms = self._clock.now_ms() - limits.LISTED_PAST_DAYS * limits.DAY_MS
        calendar = new_calendar("PUBLISH")
        name = title or request.page.branding.name or organizer
        calendar.add("name", name)
        calendar.add("x-wr-calname", name)
        calendar.add("refresh-interval", _REFRESH_INTERVAL, {"VALUE": "DURATION"})
        calendar.add("x-published-ttl", "PT1H")
        for view in views:
            if view.event.spec.effective_end_ms() > oldest_ms:
                calendar.subcomponents += self._calendar_entries(request, view)
        return _calendar_response(calendar)

    async def _single_event_calendar(self, request: HttpRequest, event: str) -> HttpResponse:
        """One event, for visitors who add it to their calendar. Raises `Problem` unknown_event."""
        view = await self._queries.event(event) if is_id(EVENT, event) else None
        if view is None or view.event.status not in _PUBLIC_STATUSES:
            raise Problem("unknown_event")
        calendar = new_calendar("PUBLISH")
        calendar.subcomponents += self._calendar_entries(request, view)
        return _calendar_response(calendar)

    def _calendar_entries(self, request: HttpRequest, view: EventView) -> Iterator[icalendar.Event]:
        event = self._pages.translated(request, view.event.public_view())
        spec = event.spec
        language = self._pages.language(request)
        title = spec.title.best(language)
        venue = spec.venue.best(language) if spec.venue else None
        url = self._links.event_page(event.id)
        description = markdown_to_text(spec.description.best(language)) if spec.description else None
        for uid, day, cancelled in calendar_days(spec, event.id):
            entry = build_calendar_entry(
                title,
                venue,
                (day.planned_start_ms(), day.planned_end_ms()),
                url,
                cancelled=cancelled,
                postponed=postponement_label(day, language),
            )
            if description is not None:
                entry.add("description", description)
            entry.add("uid", uid)
            entry.add("sequence", event.version)
            entry.add("dtstamp", utc_datetime(event.changed_ms))
            entry.add("last-modified", utc_datetime(event.changed_ms))
            yield entry

    async def _series_rows(self, request: HttpRequest, organizer: str) -> list[SeriesListRow]:
        """One row for each listed, open series with upcoming occurrences."""
        unlisted = (await self._websites.find(organizer)).unlisted
        language = self._pages.language(request)
        now_ms = self._clock.now_ms()
        rows = []
        for record in await self._recent_series.latest(organizer):
            upcoming = [
                occurrence
                for occurrence in public_occurrences(record.value, now_ms)
                if not occurrence.cancelled
            ]
            if upcoming and record.value.open and record.id not in unlisted:
                title = Text(**template_title(record.value.template)).best(language)
                starts = min(
                    (occurrence.starts for occurrence in upcoming if not occurrence.undated), default=""
                )
                path = series_path(request.page.branding.alias or organizer, record.id, record.value.slug)
                rows.append(SeriesListRow(record.id, path, title, len(upcoming), starts, record.value))
        return rows

    async def _listed_events(self, organizer: str) -> list[EventView]:
        """Return the listed upcoming events outside series, the earliest first, from a short-lived cache."""
        return await self._without_unlisted(organizer, await self._standalone_events.get(organizer))

    async def _without_unlisted(self, organizer: str, views: Sequence[EventView]) -> list[EventView]:
        unlisted = set((await self._websites.find(organizer)).unlisted)
        return [view for view in views if not (view.event.id in unlisted or view.event.spec.invited_only)]

    async def _require_public_event(self, organizer: str) -> None:
        if not await self._has_public_events.get(organizer):
            raise Problem("unknown_event")

    async def _load_standalone_events(self, organizer: str, past_days: int = 0) -> Sequence[EventView]:
        store = self.series.store
        query = EventQuery(
            organizer,
            _PUBLIC_STATUSES,
            ends_after_ms=self._clock.now_ms() - past_days * limits.DAY_MS,
            excluded_ids={
                event for record in await store.list_recent(organizer) for event in record.value.events
            },
        )
        # Leave out the occurrences of older series too. An event that its series no longer lists, such as a
        # sale of passes that has outlasted the series, counts as standalone.
        return [
            view
            async for view in find_events(self._queries, query)
            if not (series := view.event.spec.series)
            or view.event.id not in await store.events_of(organizer, series.id)
        ]

    async def _load_has_public_events(self, organizer: str) -> bool:
        return bool(await self._queries.events(EventQuery(organizer, _PUBLIC_STATUSES), "", 1))


def _calendar_response(calendar: icalendar.Calendar) -> HttpResponse:
    headers = [
        (b"cache-control", b"public, max-age=300"),
        (b"x-content-type-options", b"nosniff"),
        (b"vary", b"Accept-Language"),
    ]
    return HttpResponse(200, calendar.to_ical(), headers, b"text/calendar; charset=utf-8", private=False)
