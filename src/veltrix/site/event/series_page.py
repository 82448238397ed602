"""The public page of a series: its next free dates, a month as a calendar, and the dates of its feed."""

from __future__ import annotations

import re
from calendar import monthrange
from collections import OrderedDict
from collections.abc import Sequence
from datetime import UTC, date, datetime, timedelta
from typing import Final, NamedTuple

from markupsafe import Markup

from veltrix.commands.settings import LiveSettings
from veltrix.domain import limits
from veltrix.domain.codes import locked_categories
from veltrix.domain.event import Event, EventSpec, EventStatus
from veltrix.formatting.formats import amount, day_and_time, local_day, month_name
from veltrix.ports.queries import EventView, Queries
from veltrix.ports.system import Clock
from veltrix.series.occupancy import places_of
from veltrix.series.occurrence_generator import coming, going_on, public_dates
from veltrix.series.records import Series, SeriesDate, SeriesStore
from veltrix.series.recurrence import ends
from veltrix.series.recurrence_text import as_moved, calendar_text
from veltrix.site.common.cover_images import cover
from veltrix.site.common.event_view import EventPageView, event_view
from veltrix.site.common.pages import Pages
from veltrix.site.common.ticket_types import CategoryView
from veltrix.texts import texts
from veltrix.web.problems import Problem
from veltrix.web.requests import Answer, Call
from veltrix.web.url_repair import parameters

_PUBLIC: Final = frozenset({EventStatus.OPEN, EventStatus.CLOSED})
_TAKE_PLACE: Final = _PUBLIC | {EventStatus.ENDED}
_MONTH: Final = re.compile(r"[12]\d{3}-(?:0[1-9]|1[0-2])", re.ASCII)
_SHOWN: Final = 5
_LOOKED_AT: Final = 40
"""Dates among which the next free ones are searched."""
_FRESH_S: Final = 1.0
_KEPT: Final = 200


class DateView(NamedTuple):
    """A date in the reader's language. `note` says what is left, and `free` whether people can book it.
    `venue` may be empty."""

    event: str
    day: int
    time: str
    when: str
    note: str
    free: bool
    venue: str


class CourseView(NamedTuple):
    """How many dates a course has, and the name of each ticket with its price for all of them."""

    dates: int
    prices: list[tuple[str, str]]


class SeriesPages:
    """Makes the page, and finds the events of the feed."""

    def __init__(
        self, queries: Queries, clock: Clock, settings: LiveSettings, pages: Pages, store: SeriesStore
    ) -> None:
        self._queries = queries
        self._clock = clock
        self._settings = settings
        self._pages = pages
        self.store = store
        self._views: OrderedDict[str, tuple[float, EventView | None]] = OrderedDict()

    async def page(self, call: Call, organizer: str, series_id: str) -> Answer:
        """The page. Raises `Problem` unknown_event."""
        series = await self.find(organizer, series_id)
        now_ms = self._clock.now_ms()
        left = public_dates(series, now_ms)
        next_free = await self._next(left, only_free=not series.only_together)
        known = next_free or [
            view
            for each in series.dates[-1:]
            if (view := await self._view(each)) and view.event.status is not EventStatus.DRAFT
        ]
        if not known:
            raise Problem("unknown_event")
        await self._pages.brand(call, organizer, known[0].event.id)
        event, language = self._pages.translated(call, known[0].event), self._pages.language(call)
        months = [each.starts[:7] for each in left]
        usual = min(months, default=f"{local_day(now_ms, series.zone):%Y-%m}")
        usual = next_free[0].event.spec.starts_local[:7] if next_free else usual
        month = month_of(parameters(call.scope).get("month", ""), usual)
        first = datetime.strptime(month, "%Y-%m").replace(tzinfo=UTC).date()
        sale = await self._sale(series)
        few = None if sale is None else _few(sale.event.spec, series, now_ms)
        course = await self.whole(await self.free(organizer, series_id)) if series.only_together else None
        address = f"{self._settings.current.base_url}/e/{organizer}/{series_id}/calendar.ics"
        whole = await self._whole_state(series, course)
        following = [self._shown(call, each, whole) for each in known[:_SHOWN]]
        answer = self._pages.page(
            call,
            "series.html",
            event=event_view(event, language, now_ms),
            rule=calendar_text(
                as_moved(series.calendar, ((each.at, each.starts) for each in left)), language
            ),
            time=shared([each.time for each in following]),
            venue=shared([each.venue for each in following]),
            next=following if next_free else [],
            several=len(next_free) > 1 and takes_several(known[0].event.spec, now_ms, whole=False),
            whole=whole,
            over=not next_free and await self._is_over(series),
            course=self._course(call, course) if course else None,
            sale="" if sale is None else sale.event.id,
            cards=[]
            if sale is None or few == 0
            else event_view(self._pages.translated(call, sale.event), language, now_ms, sale.pools).on_sale,
            few=few,
            month=month_name(first, language),
            weeks=weeks_of(first),
            by_day=await self._by_day(call, [each for each in left if each.starts.startswith(month)], whole),
            weekdays=texts(language, "formats")["weekdays"],
            before=f"{first - timedelta(days=1):%Y-%m}" if min(months, default=month) < month else "",
            after=f"{first + timedelta(days=31):%Y-%m}" if max(months, default=month) > month else "",
            here=f"/e/{organizer}/{series_id}",
            cover=Markup(cover(series_id, call.branding.colour)),  # noqa: S704 - it has no text of people
            feed=address,
            subscribe=f"webcal://{address.partition('://')[2]}",
        )
        answer.private = False
        answer.headers.append((b"cache-control", b"no-cache"))
        return answer

    async def few_dates(self, sale: Event) -> int | None:
        """How many dates are left, if this event sells cards with more visits than that."""
        spec = sale.spec
        if spec.series is None or not spec.sells_cards:
            return None
        series = await self.store.recent(sale.organizer, spec.series.id)
        return None if series is None else _few(spec, series, self._clock.now_ms())

    async def find(self, organizer: str, series: str) -> Series:
        """A series. Raises `Problem` unknown_event."""
        found = await self.store.recent(organizer, series)
        if found is None:
            raise Problem("unknown_event")
        return found

    async def events(self, organizer: str, series_id: str) -> Sequence[EventView]:
        """The public events of a series for calendars: the next ones, and those of the last months."""
        series = await self.find(organizer, series_id)
        oldest_ms = self._clock.now_ms() - limits.LISTED_PAST_DAYS * limits.DAY_MS
        oldest = f"{datetime.fromtimestamp(oldest_ms / 1000, UTC):%Y-%m-%d}"
        now_ms = self._clock.now_ms()
        left = [each for each in series.dates if each.event and not each.left_out and each.starts >= oldest]
        over = len(left) - len(public_dates(series, now_ms))
        first = max(0, over - limits.SERIES_IN_FEED_MAX)
        found = [await self._view(each) for each in left[first : max(0, over) + limits.SERIES_IN_FEED_MAX]]
        return [each for each in found if each is not None and each.event.status in _TAKE_PLACE]

    async def free(self, organizer: str, series_id: str) -> list[EventView]:
        """The dates that can be booked now. Raises `Problem` unknown_event."""
        series, now_ms = await self.find(organizer, series_id), self._clock.now_ms()
        left = public_dates(series, now_ms)[: limits.BOOKED_DATES_MAX]
        found = [await self._view(each) for each in left]
        return [
            each
            for each in found
            if each is not None and each.event.status is EventStatus.OPEN and places_of(each).free
        ]

    async def whole(self, free: Sequence[EventView]) -> list[EventView] | None:
        """The dates that are sold only together; none if one of them cannot be booked any more. None if each
        is sold alone."""
        wanted = set(await self.store.sold_together(free[0].event)) if free else set()
        if not wanted:
            return None
        found = [each for each in free if each.event.id in wanted]
        return found if len(found) == len(wanted) else []

    async def _whole_state(self, series: Series, course: Sequence[EventView] | None) -> str:
        """Whether a course that is sold only as a whole is `free`, or can be booked `soon`, once all dates to
        come are open, or if people `ask` the organizer; or else has `begun`, is `full`, or is `gone` for
        another reason. Empty if each date is sold alone."""
        if not series.only_together:
            return ""
        now_ms = self._clock.now_ms()
        if course:
            return "free" if takes_several(course[0].event.spec, now_ms, whole=True) else "ask"
        to_come = coming(series, now_ms)
        numbers = {each.number for each in to_come}
        for each in series.dates:
            view = None if each.left_out or each.number in numbers else await self._view(each)
            if view is not None and view.event.status in _TAKE_PLACE:
                return "begun"
        state = "gone"
        for each in to_come:
            view = await self._view(each)
            if not each.event or (view is not None and view.event.status is EventStatus.DRAFT):
                return "soon"
            if view and view.event.status in _PUBLIC and not each.left_out and not places_of(view).free:
                state = "full"
        return state

    async def _is_over(self, series: Series) -> bool:
        """Whether the last date that was not cancelled has ended, and the series gets no more."""
        dates = [each for each in series.dates if not each.cancelled and not each.left_out]
        if not dates or not ends(series.calendar, series.zone):
            return False
        last = await self._view(max(dates, key=lambda each: each.starts))
        return last is not None and last.event.spec.ends_ms() <= self._clock.now_ms()

    async def _by_day(self, call: Call, dates: Sequence[SeriesDate], whole: str) -> dict[int, list[DateView]]:
        """The dates of a month that are no drafts, by their days."""
        by_day: dict[int, list[DateView]] = {}
        for each in dates:
            view = await self._view(each)
            if view is not None and view.event.status is not EventStatus.DRAFT:
                shown = self._shown(call, view, whole)
                by_day.setdefault(shown.day, []).append(shown)
        return by_day

    def _course(self, call: Call, dates: Sequence[EventView]) -> CourseView:
        """What a course with these dates costs."""
        language, now_ms = self._pages.language(call), self._clock.now_ms()
        event = event_view(self._pages.translated(call, dates[0].event), language, now_ms, dates[0].pools)
        prices = prices_together(event, dates, language)
        return CourseView(len(dates), [(each.title, prices[each.key]) for each in event.on_sale])

    async def _next(self, dates: Sequence[SeriesDate], *, only_free: bool) -> list[EventView]:
        """The next dates. With `only_free`, those that are full only if there are no others."""
        found = list[EventView]()
        others = list[EventView]()
        for each in dates[:_LOOKED_AT]:
            view = await self._view(each)
            if view is not None and view.event.status in _PUBLIC:
                (found if places_of(view).free or not only_free else others).append(view)
            if len(found) == _SHOWN:
                break
        return found or others

    async def _sale(self, series: Series) -> EventView | None:
        """The event that sells cards now."""
        view = await self._view(SeriesDate(0, "", series.card)) if series.card else None
        return view if view is not None and view.event.status is EventStatus.OPEN else None

    async def _view(self, date: SeriesDate) -> EventView | None:
        """The event of a date, a second old at most: many people open the page at the same time."""
        now_s = self._clock.monotonic_s()
        known = self._views.get(date.event)
        if known is None or known[0] <= now_s:
            view = await self._queries.event(date.event) if date.event else None
            known = now_s + _FRESH_S, view
            self._views[date.event] = known
            self._views.move_to_end(date.event)
            if len(self._views) > _KEPT:
                self._views.popitem(last=False)
        return known[1]

    def _shown(self, call: Call, view: EventView, whole: str) -> DateView:
        """A date. `whole` is the state of its course, which has no waitlist, and all places or none."""
        language, now_ms = self._pages.language(call), self._clock.now_ms()
        words, spec = texts(language, "pages"), view.event.spec
        it = event_view(view.event, language, now_ms, view.pools, view.waiting)
        free = not it.closed and not it.waits
        note = it.closed or it.opens or words["offer_waitlist"]
        if free and not it.opens:
            note = words["offer_free"].format(free=places_of(view).free)
        if whole not in ("", "free", "ask") and not it.opens:
            note, free = "", False
        if it.full or (whole and it.waits):
            note = words["offer_full"]
        if view.event.status is EventStatus.CANCELLED:
            note = words["several_called_off"]
        starts = datetime.fromisoformat(spec.starts_local)
        when = day_and_time(spec.starts_local, language)
        venue = spec.read_by(self._pages.preferred_languages(call)).venue
        place = "" if venue is None else venue.best(language)
        return DateView(view.event.id, starts.day, f"{starts:%H:%M}", when, note, free, place)


def _few(sale: EventSpec, series: Series, now_ms: int) -> int | None:
    """How many dates there are until the series ends, if a card has more visits than that."""
    dates = sum(not each.left_out for each in going_on(series, now_ms))
    most = max((each.card.visits for each in sale.categories if each.card is not None), default=0)
    return dates if dates < most and ends(series.calendar, series.zone) else None


def shared(values: Sequence[str]) -> str:
    """What all dates have in common; empty if they differ."""
    return values[0] if len(set(values)) == 1 else ""


def month_of(wanted: str, usual: str) -> str:
    """The month that is asked for, or the usual one if calendars do not have it."""
    return wanted if _MONTH.fullmatch(wanted) else usual


def weeks_of(month: date) -> Sequence[Sequence[int]]:
    """The days of a month by weeks from Monday on; 0 is another month's."""
    first, days = monthrange(month.year, month.month)
    cells = [0] * first + list(range(1, days + 1))
    cells += [0] * (-len(cells) % 7)
    return [cells[at : at + 7] for at in range(0, len(cells), 7)]


def ticket_price_minor(date: EventView, ticket: CategoryView) -> int:
    """What a ticket costs on a date. Dates may differ."""
    found = date.event.spec.category(ticket.key)
    return ticket.price_minor if found is None else found.price_minor


def prices_together(event: EventPageView, dates: Sequence[EventView], language: str) -> dict[str, str]:
    """What each ticket costs for these dates together."""
    sums = {each.key: sum(ticket_price_minor(date, each) for date in dates) for each in event.on_sale}
    return {
        each.key: amount(sums[each.key], each.currency, language)
        if sums[each.key] and len(dates) > 1
        else each.price
        for each in event.on_sale
    }


def takes_several(spec: EventSpec, now_ms: int, *, whole: bool) -> bool:
    """Whether people can book several dates at once: they need no code, and what costs money can be paid
    online or at the door; a `whole` course also by transfer, while there is time for that."""
    terms, costs = spec.payment, any(each.price_minor for each in spec.categories)
    if "" in locked_categories(spec):
        return False
    if not costs or terms is None or terms.at_door or terms.online is not None:
        return True
    return whole and terms.transfer is not None and terms.transfer.offered(now_ms, spec.starts_ms())
