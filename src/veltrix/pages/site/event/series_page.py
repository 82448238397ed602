"""The public page of a series, such as a weekly yoga class: its next occurrences, a calendar, and passes.

`series.dates` lists the occurrences. Each `Occurrence` points to an event of its own, which is loaded as an
`EventView` with its free seats, and formatted as an `OccurrenceView`. Passes for several visits are sold
through one more event. A series that is sold only as a whole (`only_together`) is called a course.

The event list, the calendar feeds and the booking page also look up occurrences here.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime
from functools import partial
from typing import Any, Final, NamedTuple

from markupsafe import Markup

from veltrix.domain import limits
from veltrix.domain.events.event import Event, EventSpec, EventStatus, Text
from veltrix.domain.identifiers import SERIES
from veltrix.domain.money.pricing import AppliedCode, TicketChoice, first_step, quote
from veltrix.domain.money.transfer_calendar import offers_transfer
from veltrix.domain.passes import NO_DATES_LEFT, DateShortage, last_valid_day
from veltrix.domain.values import replace
from veltrix.features.followers.settings import FollowSettingsStore
from veltrix.features.series.occurrence_generator import (
    active_occurrences,
    public_occurrences,
    upcoming_occurrences,
)
from veltrix.features.series.records import Occurrence, Series, SeriesStore, template_title
from veltrix.features.series.recurrence_text import describe_recurrence, shift_recurrence
from veltrix.features.series.slugs import series_path
from veltrix.formats.formatting.formats import local_day, postponed_text
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.venues import place_or_online
from veltrix.formats.texts import texts
from veltrix.foundation.records.cache import FallbackCache
from veltrix.foundation.schemas.recurrence import is_finite
from veltrix.foundation.web.links import Links
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.referral_links import url_referral
from veltrix.foundation.web.requests import HttpRequest, HttpResponse
from veltrix.foundation.web.url_repair import lenient_query
from veltrix.pages.site.common.cover_images import cover_svg
from veltrix.pages.site.common.event_summary import RemoteTimes, remote_times
from veltrix.pages.site.common.event_view import event_view
from veltrix.pages.site.common.month_calendar import month_calendar, requested_month
from veltrix.pages.site.common.page_cache import RenderedPage
from veltrix.pages.site.common.pages import Pages, forces_light_theme
from veltrix.pages.site.common.ticket_types import TicketTypeView, free_by_pool
from veltrix.pages.site.event.code_checks import CODE_MAX_CHARS
from veltrix.pages.site.event.page_metadata import EventHead, series_head
from veltrix.ports.event_query import PUBLISHED, EventOrder, EventQuery
from veltrix.ports.queries import EventView, Queries
from veltrix.ports.system import Clock

_SERIES_IN_FEED_MAX: Final = 100
"""The most upcoming occurrences in a calendar feed, and also the most past ones."""

_PUBLIC_STATUSES: Final = frozenset({EventStatus.OPEN, EventStatus.CLOSED})
_PUBLIC_OR_ENDED: Final = _PUBLIC_STATUSES | {EventStatus.ENDED}
_NEXT_SHOWN_MAX: Final = 5
"""How many of the next occurrences determine the page's metadata and its common time and venue."""
_NEXT_LISTED_MAX: Final = 3
"""How many of the next occurrences are listed in addition to the calendar."""
_SEARCHED_MAX: Final = 40
"""How many upcoming occurrences are searched for available ones."""


class OccurrenceView(NamedTuple):
    """An occurrence of a series, formatted in the reader's language."""

    event: str
    """The id of the occurrence's event."""
    month: str
    day: int
    short: str
    """The abbreviated date, with the weekday."""
    time: str
    when: str
    """The date and time together."""
    note: str
    """A text about availability, such as the number of free seats."""
    free: bool
    """Whether the occurrence can be booked."""
    title: str
    venue: str
    remote: RemoteTimes | None
    """The times of an online event, for display in the visitor's time zone."""
    picture: str = ""


class CourseView(NamedTuple):
    """The occurrences and prices of a course, formatted for the series page."""

    dates: list[OccurrenceView]
    irregular: bool
    """Whether the occurrences differ in time, venue or title."""
    prices: list[tuple[str, str]]
    """The title of each ticket type, with its price for the whole course."""


class SeriesOffer(NamedTuple):
    """What a series sells next."""

    next_date: EventView | None = None
    course: Sequence[EventView] = ()
    """The occurrences of a course that can be booked."""
    course_state: str = ""
    """See `SeriesPages._course_state`."""


class SeriesPages:
    """Renders the series page, and looks up the occurrences of a series for other pages."""

    def __init__(
        self,
        queries: Queries,
        clock: Clock,
        links: Links,
        pages: Pages,
        store: SeriesStore,
        follow_settings: FollowSettingsStore,
    ) -> None:
        self._queries = queries
        self._clock = clock
        self._links = links
        self._pages = pages
        self._follow_settings = follow_settings
        self.store = store
        self._event_cache = FallbackCache(
            queries.event, clock, limits.SERIES_PAGE_FRESH_S, limits.EVENTS_CACHED
        )

    async def page(self, request: HttpRequest, organizer: str, series_id: str) -> HttpResponse:
        """Serve the series page from the page cache. Raises `Problem` unknown_event."""
        series = await self.find(organizer, series_id)
        await self._pages.load_branding(request, organizer)
        code = lenient_query(request.scope).get("code", "")[:CODE_MAX_CHARS]
        render = partial(self._render, request, organizer, series_id, series, code)
        if code:  # the page's links contain the code, which must not be cached
            return (await render()).response
        return await self._pages.cache.respond(
            request,
            render,
            fresh_s=limits.SERIES_PAGE_FRESH_S,
            sources=(series, request.page.branding, request.page.embedding_sites),
            query=f"{requested_month(request)} {forces_light_theme(request)} {url_referral(request.scope)}",
        )

    async def _render(
        self, request: HttpRequest, organizer: str, series_id: str, series: Series, code: str
    ) -> RenderedPage:
        now_ms = self._clock.now_ms()
        upcoming = [occurrence for occurrence in public_occurrences(series, now_ms) if not occurrence.undated]
        next_events = await self._next_occurrences(upcoming, only_free=not series.only_together)
        # The first of these occurrences supplies the tickets of the page.
        featured = next_events or [await self._last_occurrence(organizer, series)]
        await self._pages.load_branding(request, organizer, series_id)
        presentation = await self._pages.presentation(featured[0].event, series_id)
        event = self._pages.translated(request, with_series_texts(featured[0].event, series))
        language = self._pages.language(request)
        page_view = event_view(event, language, now_ms, featured[0].pools, featured[0].waiting)
        course = (
            await self.course_occurrences(await self.bookable_occurrences(organizer, series_id))
            if series.only_together
            else None
        )
        page_path = series_path(request.page.branding.alias or organizer, series_id, series.slug)
        feed_url = self._links.file(f"/e/{request.page.branding.alias or organizer}/{series_id}/calendar.ics")
        course_state = await self._course_state(series, course)
        shown = featured[:_NEXT_SHOWN_MAX]
        next_rows = [await self._listed_view(request, view, course_state) for view in shown]
        # A series with only a few upcoming occurrences lists them all instead of showing a calendar.
        short_list = await self._short_list(request, upcoming, course_state) if next_events else []
        response = self._pages.page(
            request,
            "series.html",
            referral=url_referral(request.scope),
            event=page_view,
            tickets=page_view.on_sale or [ticket for ticket in page_view.tickets if not ticket.locked][:1],
            head=self._head(request, self._links.file(page_path), event, shown),
            rule=_describe(series, upcoming, language),
            time=common_value([row.time for row in next_rows]),
            venue=common_value([row.venue for row in next_rows]),
            next=short_list or (next_rows[:_NEXT_LISTED_MAX] if next_events else []),
            postponed=await self._postponed(request, series, course_state),
            is_list=bool(short_list),
            first=next((row for row in next_rows if row.free), None),
            several=len(next_events) > 1,
            whole=course_state,  # the availability of a course, such as "free" or "full"; otherwise empty
            over=not next_events and await self._is_over(series),
            course=self._course_view(request, course) if course else None,
            **await self._pass_context(request, series, now_ms),
            **await self._calendar_context(request, series, upcoming, next_events, course_state, now_ms),
            here=page_path,
            organizer=organizer,
            offers_following=(await self._follow_settings.cached(organizer)).follow,
            frame_path=request.scope["path"],
            code=code,
            **self._pages.presentation_values(request, event, presentation),
            cover=Markup(cover_svg(series_id, request.page.branding.colour)),  # noqa: S704 - contains no user input
            feed=feed_url,
            subscribe=f"webcal://{feed_url.partition('://')[2]}",
        )
        pass_sale = await self._pass_sale_event(series)
        return RenderedPage(
            response, [view.event.spec for view in (*featured, pass_sale) if view is not None]
        )

    async def _short_list(
        self, request: HttpRequest, upcoming: Sequence[Occurrence], course_state: str
    ) -> list[OccurrenceView]:
        """Return all upcoming occurrences if they are too few for a calendar, otherwise an empty list."""
        if len(upcoming) > limits.SERIES_LISTED_DATES_MAX:
            return []
        views = [await self.published(occurrence) for occurrence in upcoming]
        return [await self._listed_view(request, view, course_state) for view in views if view]

    async def _listed_view(self, request: HttpRequest, view: EventView, course_state: str) -> OccurrenceView:
        """Like `_occurrence_view`, with the occurrence's picture."""
        row = self._occurrence_view(request, view, course_state)
        return row._replace(picture=await self._pages.picture(view.event))

    async def _postponed(
        self, request: HttpRequest, series: Series, course_state: str
    ) -> list[OccurrenceView]:
        """Return the postponed occurrences, which the calendar cannot show because they have no date."""
        undated = [date for date in active_occurrences(series, self._clock.now_ms()) if date.undated]
        return await self._short_list(request, undated[: limits.SERIES_LISTED_DATES_MAX], course_state)

    async def _pass_context(self, request: HttpRequest, series: Series, now_ms: int) -> dict[str, Any]:
        """Template variables for the passes on sale."""
        pass_sale = await self._pass_sale_event(series)
        shortage = None if pass_sale is None else _date_shortage(pass_sale.event.spec, series, now_ms)
        if pass_sale is None or shortage == NO_DATES_LEFT:
            return {"passes": []}
        event = self._pages.translated(request, pass_sale.event)
        language = self._pages.language(request)
        return {
            "passes": event_view(event, language, now_ms, pass_sale.pools).on_sale,
            "sale": event.id,
            "shortage": shortage,
        }

    def _head(self, request: HttpRequest, url: str, featured: Event, views: Sequence[EventView]) -> EventHead:
        language = self._pages.language(request)
        now_ms = self._clock.now_ms()
        occurrences = []
        for view in views:
            event = self._pages.translated(request, view.event)
            occurrences.append((event, event_view(event, language, now_ms, view.pools, view.waiting)))
        return series_head(url, featured, occurrences, language, request.page.branding, self._links)

    async def _calendar_context(
        self,
        request: HttpRequest,
        series: Series,
        upcoming: Sequence[Occurrence],
        next_events: Sequence[EventView],
        course_state: str,
        now_ms: int,
    ) -> dict[str, Any]:
        """Template variables for the calendar of the requested month, by default that of the next free
        occurrence."""
        months = [occurrence.starts[:7] for occurrence in upcoming]
        if next_events:
            default_month = next_events[0].event.spec.planned_start[:7]  # YYYY-MM
        else:
            default_month = min(months, default=f"{local_day(now_ms, series.zone):%Y-%m}")
        month = requested_month(request) or default_month
        in_month = [occurrence for occurrence in upcoming if occurrence.starts.startswith(month)]
        return {
            "calendar": month_calendar(month, months, self._pages.formatter(request)),
            "by_day": await self._by_day(request, in_month, course_state),
        }

    async def _last_occurrence(self, organizer: str, series: Series) -> EventView:
        """Load the last occurrence that exists and is no draft. Raises `Problem` unknown_event."""
        if view := await self.first_published(organizer, series.dates[::-1], EventOrder.LATEST_START):
            return view
        raise Problem("unknown_event")

    async def first_published(
        self, organizer: str, occurrences: Sequence[Occurrence], order: EventOrder
    ) -> EventView | None:
        """Load the first of these occurrences that is no draft. The list is sorted by `order`."""
        ids = [occurrence.event for occurrence in occurrences if occurrence.event]
        if not ids:
            return None
        view = await self._event_cache.get(ids[0])
        if view and view.event.status is not EventStatus.DRAFT:
            return view
        views = await self._queries.events(EventQuery(organizer, PUBLISHED, order, ids=ids), "", 1)
        return views[0] if views else None

    async def path_of(self, event: Event, alias: str) -> str:
        """The public page of the event's series; empty if it has none."""
        if event.spec.series is None:
            return ""
        series = await self.store.get_cached(event.organizer, event.spec.series.id)
        return (
            "" if series is None else series_path(alias or event.organizer, event.spec.series.id, series.slug)
        )

    async def replaces_event_page(self, event: Event, *, has_choices: bool) -> bool:
        """Return whether the event's slug URL should redirect to the series page.

        It should if the event has the same slug as the series, or is over.

        `has_choices` means that the URL carries a code or tickets, which only the event's own page can use.
        """
        now_ms = self._clock.now_ms()
        if event.spec.series is None or event.spec.sells_passes:
            return False
        series = await self.store.get_cached(event.organizer, event.spec.series.id)
        if series is None:
            return False
        # `series.template` holds the event settings from which the occurrences are created.
        url_means_series = event.spec.slug == series.template["slug"] and not has_choices
        if not (url_means_series or event.spec.has_ended(now_ms)) or not active_occurrences(series, now_ms):
            return False
        last = await self._load_event(series.dates[-1])
        return last is not None and last.event.status is not EventStatus.DRAFT

    async def date_shortage(self, sale: Event) -> DateShortage | None:
        """Return the shortage if the event `sale` sells a pass with more visits than usable dates."""
        spec = sale.spec
        if spec.series is None or not spec.sells_passes:
            return None
        series = await self.store.get_cached(sale.organizer, spec.series.id)
        return None if series is None else _date_shortage(spec, series, self._clock.now_ms())

    async def id_in_path(self, request: HttpRequest) -> str:
        """The id of the series that a path names by its id or slug. Raises `Problem` unknown_event."""
        organizer = request.params["organizer"]
        params = request.params
        series_id = (
            await self.store.slugs.find(organizer, params["name"]) if "name" in params else params["slug"]
        )
        if not series_id.startswith(SERIES):
            raise Problem("unknown_event")
        return series_id

    async def find(self, organizer: str, series_id: str) -> Series:
        """Return the cached series. Raises `Problem` unknown_event."""
        stored_series = await self.store.get_cached(organizer, series_id)
        if stored_series is None:
            raise Problem("unknown_event")
        return stored_series

    async def feed_occurrences(self, organizer: str, series_id: str) -> Sequence[EventView]:
        """The public occurrences for calendar feeds: upcoming ones, and those of recent months."""
        series = await self.find(organizer, series_id)
        oldest_ms = self._clock.now_ms() - limits.LISTED_PAST_DAYS * limits.DAY_MS
        oldest_day = f"{datetime.fromtimestamp(oldest_ms / 1000, UTC):%Y-%m-%d}"
        now_ms = self._clock.now_ms()
        occurrences = [
            occurrence
            for occurrence in series.dates
            if occurrence.event and not occurrence.left_out and occurrence.is_upcoming_at(oldest_day)
        ]
        past_count = len(occurrences) - len(public_occurrences(series, now_ms))
        # Take up to `_SERIES_IN_FEED_MAX` past occurrences, and as many upcoming ones.
        first_index = max(0, past_count - _SERIES_IN_FEED_MAX)
        views = [
            await self._load_event(occurrence)
            for occurrence in occurrences[first_index : max(0, past_count) + _SERIES_IN_FEED_MAX]
        ]
        return [view for view in views if view is not None and view.event.status in _PUBLIC_OR_ENDED]

    async def bookable_occurrences(self, organizer: str, series_id: str) -> list[EventView]:
        """The occurrences that can be booked now. Raises `Problem` unknown_event."""
        series = await self.find(organizer, series_id)
        now_ms = self._clock.now_ms()
        upcoming = public_occurrences(series, now_ms)[: limits.BOOKED_DATES_MAX]
        views = [await self._load_event(occurrence) for occurrence in upcoming]
        return [
            view
            for view in views
            if view is not None and view.event.status is EventStatus.OPEN and view.places.left
        ]

    async def course_occurrences(self, bookable: Sequence[EventView]) -> list[EventView] | None:
        """The occurrences of a course; an empty list if one of them can no longer be booked. None if
        occurrences are sold individually."""
        course_ids = set(await self.store.course_events(bookable[0].event)) if bookable else set()
        if not course_ids:
            return None
        course = [view for view in bookable if view.event.id in course_ids]
        return course if len(course) == len(course_ids) else []

    async def next_offer(self, organizer: str, series_id: str, series: Series) -> SeriesOffer:
        """Return what the organizer's list says about a series."""
        upcoming = [date for date in public_occurrences(series, self._clock.now_ms()) if not date.cancelled]
        first = min(upcoming, key=lambda date: (date.undated, date.starts), default=None)
        next_date = None if first is None else await self.published(first)
        if not series.only_together:
            return SeriesOffer(next_date)
        course = await self.course_occurrences(await self.bookable_occurrences(organizer, series_id))
        return SeriesOffer(next_date, course or (), await self._course_state(series, course))

    async def _course_state(self, series: Series, course: Sequence[EventView] | None) -> str:
        """The state of a course: `free` (bookable), `ask` (only through the organizer), `soon` (not all
        occurrences are open yet), `begun`, `full`, or `gone` (unavailable for another reason). Empty if
        occurrences are sold individually."""
        if not series.only_together:
            return ""
        now_ms = self._clock.now_ms()
        if course:
            return "free" if allows_booking(course[0].event.spec, now_ms) else "ask"
        upcoming = upcoming_occurrences(series, now_ms)
        upcoming_numbers = {occurrence.number for occurrence in upcoming}
        for occurrence in series.dates:
            if occurrence.left_out or occurrence.number in upcoming_numbers:
                continue
            view = await self._load_event(occurrence)
            if view is not None and view.event.status in _PUBLIC_OR_ENDED:
                return "begun"
        state = "gone"
        for occurrence in upcoming:
            view = await self._load_event(occurrence)
            if not occurrence.event or (view is not None and view.event.status is EventStatus.DRAFT):
                return "soon"
            if (
                view
                and view.event.status in _PUBLIC_STATUSES
                and not occurrence.left_out
                and not view.places.left
            ):
                state = "full"
        return state

    async def _is_over(self, series: Series) -> bool:
        """Whether the recurrence is finite and its last occurrence that was not cancelled has ended."""
        occurrences = [
            occurrence for occurrence in series.dates if not occurrence.cancelled and not occurrence.left_out
        ]
        if not occurrences or not is_finite(series.calendar, series.zone):
            return False
        last = await self._load_event(max(occurrences, key=lambda date: (date.undated, date.starts)))
        return last is not None and last.event.spec.has_ended(self._clock.now_ms())

    async def _by_day(
        self, request: HttpRequest, occurrences: Sequence[Occurrence], course_state: str
    ) -> dict[int, list[OccurrenceView]]:
        """Group a month's occurrences by day of the month, leaving out drafts."""
        by_day: dict[int, list[OccurrenceView]] = {}
        for occurrence in occurrences:
            if view := await self.published(occurrence):
                row = self._occurrence_view(request, view, course_state)
                by_day.setdefault(row.day, []).append(row)
        return by_day

    def _course_view(self, request: HttpRequest, occurrences: Sequence[EventView]) -> CourseView:
        language = self._pages.language(request)
        now_ms = self._clock.now_ms()
        page_view = event_view(
            self._pages.translated(request, occurrences[0].event), language, now_ms, occurrences[0].pools
        )
        without_code = [(view, None) for view in occurrences]
        fmt = self._pages.formatter(request)
        rows = [self._occurrence_view(request, occurrence, "free") for occurrence in occurrences]
        return CourseView(
            rows,
            len({(row.time, row.venue, row.title) for row in rows}) > 1,
            [(ticket.title, course_price(ticket, without_code, fmt)) for ticket in page_view.on_sale],
        )

    async def _next_occurrences(
        self, occurrences: Sequence[Occurrence], *, only_free: bool
    ) -> list[EventView]:
        """The next public occurrences. With `only_free`, unavailable ones are returned only if all are."""
        available = list[EventView]()
        unavailable = list[EventView]()
        now_ms = self._clock.now_ms()
        for occurrence in occurrences[:_SEARCHED_MAX]:
            view = await self._load_event(occurrence)
            if view is not None and view.event.status in _PUBLIC_STATUSES:
                is_free = view.places.left and not _is_too_late_to_pay(view.event.spec, now_ms)
                if is_free or not only_free:
                    available.append(view)
                else:
                    unavailable.append(view)
            if len(available) == _NEXT_SHOWN_MAX:
                break
        return available or unavailable

    async def _pass_sale_event(self, series: Series) -> EventView | None:
        """Return the event that sells the series' passes, if it is open."""
        view = await self._event_cache.get(series.pass_event) if series.pass_event else None
        return view if view is not None and view.event.status is EventStatus.OPEN else None

    async def published(self, occurrence: Occurrence) -> EventView | None:
        """Return the event of an occurrence, or None if it is a draft or was excluded from the series."""
        view = None if occurrence.left_out else await self._load_event(occurrence)
        return view if view is not None and view.event.status is not EventStatus.DRAFT else None

    def forget(self, events: Sequence[str]) -> None:
        """Drop cached events that have proved to be outdated."""
        for event in events:
            self._event_cache.invalidate(event)

    async def _load_event(self, occurrence: Occurrence) -> EventView | None:
        """The event of an occurrence, cached for a second because many visitors open the page
        concurrently."""
        return await self._event_cache.get(occurrence.event) if occurrence.event else None

    def preload(self, view: EventView) -> None:
        """Cache an occurrence's event as the fallback for a database outage."""
        self._event_cache.set_fallback(view.event.id, view)

    def _occurrence_view(self, request: HttpRequest, view: EventView, course_state: str) -> OccurrenceView:
        """Build the view of an occurrence. A course (see `course_state`) has no waitlist, and is available
        entirely or not at all."""
        language = self._pages.language(request)
        now_ms = self._clock.now_ms()
        words = texts(language, "pages")
        spec = view.event.spec
        page_view = event_view(view.event, language, now_ms, view.pools, view.waiting)
        bookable = not page_view.closed and not page_view.waits
        note = page_view.closed or page_view.opens or words["series_waitlist"]
        if bookable and not page_view.opens:
            note = words["series_left"].format(count=view.places.bookable)
        if bookable and not course_state and _is_too_late_to_pay(spec, now_ms):
            note = words["transfers_ended"]
            bookable = False
        is_course_unavailable = course_state not in ("", "free", "ask")  # see `_course_state`
        if is_course_unavailable and not page_view.opens:
            note = ""
            bookable = False
        if page_view.full or (course_state and page_view.waits):
            note = words["series_full"]
        if view.event.status is EventStatus.CANCELLED:
            note = words["several_called_off"]
        elif spec.postponed_ms:
            note = postponed_text(language)
        fmt = self._pages.formatter(request)
        zone = spec.time_zone
        venue = spec.localized(self._pages.preferred_languages(request)).venue
        venue_name = place_or_online("" if venue is None else venue.best(language), spec, language)
        # With entry slots, show the end too, because the start alone would hide the later entry times.
        has_entry_slots = not all(map(spec.is_addon_row, spec.slot_rows))
        ends = spec.planned_end if has_entry_slots else None
        return OccurrenceView(
            view.event.id,
            *fmt.tile(spec.planned_start, zone),
            fmt.day(spec.planned_start, zone, weekday=True, short=True),
            fmt.hours(spec.planned_start, ends, zone) if ends else fmt.time(spec.planned_start, zone),
            fmt.when(spec.starts_ms(), zone, ends, short=True),
            note,
            bookable,
            spec.title.best(*self._pages.preferred_languages(request)),
            venue_name,
            remote_times(spec, fmt),
        )


def _describe(series: Series, upcoming: Sequence[Occurrence], language: str) -> str:
    """Describe the recurrence by the actual times, because occurrences may have moved."""
    moves = ((occurrence.at, occurrence.starts) for occurrence in upcoming)
    return describe_recurrence(shift_recurrence(series.calendar, moves), language)


def _date_shortage(sale: EventSpec, series: Series, now_ms: int) -> DateShortage | None:
    """The shortage, if a pass bought now expires or the series ends before all visits can be used."""
    dates = [occurrence for occurrence in active_occurrences(series, now_ms) if not occurrence.left_out]
    offers = [
        offer.pass_terms
        for offer in sale.ticket_types
        if offer.pass_terms is not None and not offer.withdrawn
    ]
    for terms in sorted(offers, key=lambda terms: terms.months):
        last_day = last_valid_day(now_ms, terms.months, series.zone)
        usable = sum(date.undated or date.starts[:10] <= last_day.isoformat() for date in dates)
        # Only a date after the expiry proves that an endless series will add no usable ones.
        if usable < min(terms.visits, len(dates)):
            return DateShortage(usable, last_day)
    is_too_few = len(dates) < max((terms.visits for terms in offers), default=1)
    return DateShortage(len(dates)) if is_too_few and is_finite(series.calendar, series.zone) else None


def with_series_texts(occurrence: Event, series: Series) -> Event:
    """Return an occurrence with the title and description of its series."""
    description = series.template.get("description")
    title = Text(**template_title(series.template))
    spec = replace(occurrence.spec, title=title, description=Text(**description) if description else None)
    return replace(occurrence, spec=spec)


def common_value(values: Sequence[str]) -> str:
    """The value if all are equal; otherwise empty."""
    return values[0] if len(set(values)) == 1 else ""


def course_price(
    ticket_type: TicketTypeView, occurrences: Sequence[tuple[EventView, AppliedCode | None]], fmt: Formatter
) -> str:
    """The price of one ticket or add-on for all these occurrences, each with its own price steps and code."""
    total_minor = 0
    for view, applied in occurrences:
        choice = TicketChoice(first_step(view.event.spec, ticket_type.key))
        total_minor += quote(view.event.spec, [choice], fmt.now_ms, free_by_pool(view), applied).total_minor
    return fmt.money(total_minor, ticket_type.currency) if total_minor else ticket_type.price


def _is_too_late_to_pay(spec: EventSpec, now_ms: int) -> bool:
    """Whether the time for the only payment method is over, and no public ticket can be free."""
    return not allows_booking(spec, now_ms) and all(
        ticket_type.price_minor and ticket_type.minimum_minor is None
        for ticket_type in spec.ticket_types
        if ticket_type.is_for_people and not ticket_type.needs_code
    )


def allows_booking(spec: EventSpec, now_ms: int) -> bool:
    """Whether the tickets are free, or can still be paid in some way."""
    terms = spec.payment
    has_price = any(ticket_type.price_minor for ticket_type in spec.ticket_types)
    return (
        not has_price
        or terms is None
        or terms.at_door
        or terms.online is not None
        or offers_transfer(spec, now_ms)
    )
