"""An organizer's public events: a page, and a feed that calendar programs subscribe to.

Public are the events that are open, closed or over, unless the organizer keeps one out of the list. Drafts
never are. Cancelled events are left out too, because they may have been drafts until then; calendars remove
what is no longer in the feed.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Sequence
from datetime import timedelta
from typing import Final, NamedTuple

import icalendar

from veltrix.commands.settings import LiveSettings
from veltrix.domain import limits
from veltrix.domain.event import EventStatus, Text
from veltrix.domain.identifiers import EVENT, is_id
from veltrix.formatting.formats import day_and_time
from veltrix.formatting.ical import calendar_of, entry_of, utc
from veltrix.formatting.markdown import as_plain
from veltrix.organizers.websites import Websites
from veltrix.ports.queries import EventView
from veltrix.ports.registration import Ports
from veltrix.records.brandings import BrandingStore
from veltrix.series.occurrence_generator import public_dates, title_of
from veltrix.site.common.event_view import EventPageView, event_view
from veltrix.site.common.pages import Pages
from veltrix.site.event.series_page import SeriesPages
from veltrix.web.authorization import Who
from veltrix.web.links import Links
from veltrix.web.operations import html_page
from veltrix.web.problems import Problem
from veltrix.web.requests import Answer, Call

_PUBLIC: Final = frozenset({EventStatus.OPEN, EventStatus.CLOSED, EventStatus.ENDED})
_REFRESH: Final = timedelta(hours=1)


class _Read(NamedTuple):
    events: Sequence[EventView]
    until_s: float


class SeriesLine(NamedTuple):
    """A series in the list, with its next date."""

    url: str
    title: str
    when: str
    dates: int
    starts: str


class EventLists:
    """Handlers of the list and the feed."""

    def __init__(
        self,
        ports: Ports,
        settings: LiveSettings,
        links: Links,
        brandings: BrandingStore,
        pages: Pages,
        websites: Websites,
        series: SeriesPages,
    ) -> None:
        self._ports = ports
        self._settings = settings
        self._links = links
        self._brandings = brandings
        self.series = series
        self._pages = pages
        self._websites = websites
        self._read: OrderedDict[tuple[str, bool], _Read] = OrderedDict()

    async def sites(self, organizer: str) -> Sequence[str]:
        """The websites that may show the organizer's forms."""
        return (await self._websites.find(organizer)).sites

    async def page(self, call: Call, organizer: str) -> Answer:
        """The organizer's events that are not over, the next one first."""
        views = await self._events(organizer, single=True)
        series = await self._series(call, organizer)
        if not views and not series:
            await self._events(organizer)  # there may be nothing at all
        await self._pages.brand(call, organizer)
        now_ms, language = self._ports.clock.now_ms(), self._pages.language(call)
        coming = [each for each in views if each.event.spec.ends_ms() > now_ms]
        lines: list[tuple[str, SeriesLine | None, EventPageView | None]]
        lines = [(each.starts, each, None) for each in series]
        for each in coming:
            event = self._pages.translated(call, each.event)
            shown = event_view(event, language, now_ms, each.pools, each.waiting)
            lines.append((event.spec.starts_local, None, shown))
        feed = f"{self._settings.current.base_url}/e/{organizer}/calendar.ics"
        answer = self._pages.page(
            call,
            "event_list.html",
            organizer=organizer,
            lines=sorted(lines, key=lambda line: line[0]),
            feed=feed,
            subscribe=f"webcal://{feed.partition('://')[2]}",
        )
        answer.private = False
        answer.headers.append((b"cache-control", b"no-cache"))
        return answer

    @html_page("GET", "/", "startPage", Who.EVERYBODY)
    async def start(self, call: Call) -> Answer:
        """The way to the organizers' events and to the console, or where the operator's setting leads."""
        settings, now_ms = self._settings.current, self._ports.clock.now_ms()
        if settings.start_page:
            return Answer(302, headers=[(b"location", settings.start_page.encode())], private=False)
        organizers = []
        for organizer in await self._ports.queries.organizers(limits.ORGANIZERS_ON_START_PAGE):
            try:
                coming = bool(await self._series(call, organizer)) or any(
                    each.event.spec.ends_ms() > now_ms for each in await self._events(organizer, single=True)
                )
            except Problem:  # only drafts, and events that were cancelled
                continue
            if coming:
                name = (await self._brandings.find(organizer, "")).name
                organizers.append((organizer, name or organizer))
        return self._pages.page(call, "start.html", version=settings.version, organizers=organizers)

    @html_page("GET", "/e/{organizer}/calendar.ics", "eventCalendar", Who.EVERYBODY)
    async def calendar(self, call: Call) -> Answer:
        """The same as a calendar, with the events of the last months; or a single event by its id."""
        organizer = call.params["organizer"]
        if organizer.startswith(EVENT):
            return await self._single(call, organizer)
        views = [*await self._events(organizer, single=True)]
        unlisted = (await self._websites.find(organizer)).unlisted
        for record in await self.series.store.all(organizer):
            if record.id not in unlisted:
                views += await self.series.events(organizer, record.id)
        if not views:
            await self._events(organizer)  # which says so if there is nothing at all
        return await self._feed(call, organizer, sorted(views, key=lambda each: each.event.spec.starts_ms()))

    @html_page("GET", "/e/{organizer}/{slug}/calendar.ics", "seriesFeed", Who.EVERYBODY)
    async def series_calendar(self, call: Call) -> Answer:
        """The dates of a series as a calendar."""
        organizer, series = call.params["organizer"], call.params["slug"]
        views = await self.series.events(organizer, series)
        title = views[0].event.spec.title.best(self._pages.language(call)) if views else organizer
        return await self._feed(call, organizer, views, title)

    async def _feed(self, call: Call, organizer: str, views: Sequence[EventView], title: str = "") -> Answer:
        await self._pages.brand(call, organizer)
        oldest_ms = self._ports.clock.now_ms() - limits.LISTED_PAST_DAYS * limits.DAY_MS
        calendar = calendar_of("PUBLISH")
        name = title or call.branding.name or organizer
        calendar.add("name", name)
        calendar.add("x-wr-calname", name)
        calendar.add("refresh-interval", _REFRESH, {"VALUE": "DURATION"})
        calendar.add("x-published-ttl", "PT1H")
        for each in views:
            if each.event.spec.ends_ms() > oldest_ms:
                calendar.add_component(self._entry(call, each))
        return _file(calendar)

    async def _single(self, call: Call, event: str) -> Answer:
        """One event, for visitors who add it to their calendar. Raises `Problem` unknown_event."""
        view = await self._ports.queries.event(event) if is_id(EVENT, event) else None
        if view is None or view.event.status not in _PUBLIC:
            raise Problem("unknown_event")
        calendar = calendar_of("PUBLISH")
        calendar.add_component(self._entry(call, view))
        return _file(calendar)

    def _entry(self, call: Call, view: EventView) -> icalendar.Event:
        event = self._pages.translated(call, view.event)
        spec, language = event.spec, self._pages.language(call)
        venue = spec.venue.best(language) if spec.venue else None
        url = self._links.event_page(event.id)
        times = spec.starts_ms(), spec.ends_ms()
        entry = entry_of(spec.title.best(language), venue, times, url, cancelled=False)
        if spec.description:
            entry.add("description", as_plain(spec.description.best(language)))
        entry.add("uid", event.id)
        entry.add("sequence", event.version)
        entry.add("dtstamp", utc(event.changed_ms))
        entry.add("last-modified", utc(event.changed_ms))
        return entry

    async def _series(self, call: Call, organizer: str) -> list[SeriesLine]:
        """The series that have dates to come, each as one line."""
        unlisted, language = (await self._websites.find(organizer)).unlisted, self._pages.language(call)
        now_ms, found = self._ports.clock.now_ms(), []
        for record in await self.series.store.all(organizer):
            left = [each for each in public_dates(record.value, now_ms) if not each.cancelled]
            if left and record.value.open and record.id not in unlisted:
                title = Text(**title_of(record.value.template)).best(language)
                starts = min(each.starts for each in left)
                when = day_and_time(starts, language)
                found.append(SeriesLine(f"/e/{organizer}/{record.id}", title, when, len(left), starts))
        return found

    async def _events(self, organizer: str, *, single: bool = False) -> Sequence[EventView]:
        """The public events, the earliest first. Raises `Problem` unknown_event if there is none. `single`:
        only those that belong to no series, which may be none."""
        now_s, key = self._ports.clock.monotonic_s(), (organizer, single)
        known = self._read.get(key)
        if known is None or known.until_s <= now_s:
            found = await (self._single_ones(organizer) if single else self._all(organizer))
            known = _Read(found, now_s + limits.EVENT_LIST_FRESH_S)
            self._read[key] = known
            self._read.move_to_end(key)
            if len(self._read) > limits.PAGES_CACHED:
                self._read.popitem(last=False)
        unlisted = set((await self._websites.find(organizer)).unlisted)
        listed = [each for each in known.events if each.event.id not in unlisted]
        if not known.events and not single:
            raise Problem("unknown_event")
        return listed

    async def _single_ones(self, organizer: str) -> Sequence[EventView]:
        queries, dates = self._ports.queries, await self.series.store.dates(organizer)
        ids = [each for each in await queries.event_ids(organizer) if each not in dates]
        found = [await queries.event(each) for each in ids[-limits.LISTED_SCANNED_MAX :]]
        public = [each for each in found if each is not None and each.event.status in _PUBLIC]
        return sorted(public, key=lambda each: (each.event.spec.starts_ms(), each.event.id))

    async def _all(self, organizer: str) -> Sequence[EventView]:
        found: list[EventView] = []
        after, scanned = "", 0
        while scanned < limits.LISTED_SCANNED_MAX:
            page = await self._ports.queries.events(organizer, after, limits.PAGE_MAX_ROWS)
            found += [each for each in page if each.event.status in _PUBLIC]
            scanned += len(page)
            if len(page) < limits.PAGE_MAX_ROWS:
                break
            after = page[-1].event.id
        return sorted(found, key=lambda each: (each.event.spec.starts_ms(), each.event.id))


def _file(calendar: icalendar.Calendar) -> Answer:
    headers = [
        (b"cache-control", b"public, max-age=300"),
        (b"x-content-type-options", b"nosniff"),
        (b"vary", b"Accept-Language"),
    ]
    return Answer(200, calendar.to_ical(), headers, b"text/calendar; charset=utf-8", private=False)
