"""The console tabs that list the occurrences, attendees and money of a series, such as a weekly class.

Each occurrence (in the API, a `date`) is an event with its own orders, so these tabs combine several events.
Multi-visit passes are sold through one more event, which is not an occurrence.
"""

from __future__ import annotations

from calendar import monthrange
from collections.abc import Iterator
from dataclasses import dataclass, field
from datetime import date, timedelta
from typing import Final, NamedTuple
from urllib.parse import urlencode

from veltrix.domain import limits
from veltrix.features.people.name_search import ticket_code_in
from veltrix.features.registrations.lists import RegistrationPage
from veltrix.features.registrations.summaries import EventSummary
from veltrix.features.series.passes.sales import PassSaleOut
from veltrix.features.series.revenue import SeriesSums
from veltrix.features.series.schemas import SeriesDateOut, SeriesDatePage
from veltrix.features.tasks.operations import SearchResult
from veltrix.formats.formatting.locales import format_month
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.schemas.recurrence import parse_day, shift_local_time
from veltrix.foundation.schemas.registration_responses import RegistrationOut
from veltrix.foundation.web.requests import HttpResponse, Sendable
from veltrix.pages.console.common.events import uses_test_payments
from veltrix.pages.console.common.pages import PageGroup, Visitor, console_page
from veltrix.pages.console.common.whole_series import WholeSeries
from veltrix.pages.console.people.selection import slot_options
from veltrix.pages.console.series.options import settings_of
from veltrix.pages.kit.parts import Badge, Link
from veltrix.ports.access import Scope

_FIRST_PAGE_ROWS: Final = 10
_ROWS: Final = 50
_SCANNED_DATES_MAX: Final = 1_000
"""The most occurrences that are examined for one page of attendees."""
_SUMMED_AT_ONCE_MAX: Final = 50
"""For a series with more occurrences than this, the money totals are computed only on request."""
_SERIES_PEOPLE_ROWS_MAX: Final = 2_000
"""The most registrations that are read for one page of attendees."""
_MONTH_YEARS_MAX: Final = 30
"""The most years whose months are linked."""
_ACTIVE_STATUSES: Final = "confirmed,held,waitlisted"


class Period(NamedTuple):
    """The occurrences that a tab lists: the upcoming ones, the past ones, or those of a month."""

    when: str
    """`upcoming`, `past`, or a month such as `2031-03`."""
    bounds: dict[str, object]
    """The query that selects them in the API."""


class DateRow(NamedTuple):
    """A row in the list of occurrences."""

    date: SeriesDateOut
    day: str
    time: str
    """The start time; empty if it is the series' usual time and the occurrence is not today."""
    href: str
    check_in: str
    """The URL of the check-in tab; set only on the day of the occurrence."""
    badges: list[Badge]
    menu: list[Link]


@dataclass(slots=True)
class PersonRow:
    """Somebody who ordered tickets, with a link to the order of each occurrence."""

    name: str
    email: str
    dates: list[Link] = field(default_factory=list)
    due_minor: int = 0
    currency: str = ""


class SeriesTabs(PageGroup):
    @console_page("GET", "/series/{series}", "series", Scope.READ)
    async def dates(self, visitor: Visitor) -> HttpResponse:
        whole_series = await visitor.enter_series()
        query = visitor.query
        period = _period(whole_series, query)
        cursor = query.get("cursor", "")
        row_count = _ROWS if cursor or period.when != "upcoming" else _FIRST_PAGE_ROWS
        page = await _dates(visitor, whole_series, period, row_count, cursor)
        pass_sale = await visitor.api.read(PassSaleOut, f"{whole_series.api_path}/cards")
        # `model` is the occurrence whose settings represent the series.
        series, model = whole_series.series, whole_series.model
        # Passes and rebooking do not work with test payments, so the page warns if both are in use.
        # Rebooking requires a deadline, and occurrences that are sold separately.
        has_passes_or_rebooking = bool(pass_sale.event) or (
            series.changeable_until is not None and not series.only_together
        )
        return visitor.page(
            "series.html",
            series=series,
            here=whole_series.path,
            filters=_filters(visitor, whole_series, period),
            months=await _month_links(visitor, whole_series, period),
            is_past=period.when == "past",
            rows=[_date_row(visitor, whole_series, occurrence) for occurrence in page.items],
            more=_next_page_url(page.next_cursor, period),
            settings=await settings_of(visitor, whole_series, pass_sale),
            practising=has_passes_or_rebooking
            and model is not None
            and await uses_test_payments(visitor, model),
        )

    @console_page("GET", "/series/{series}/attendees", "seriesAttendees", Scope.READ)
    async def people(self, visitor: Visitor) -> HttpResponse:
        """List the attendees of one page of occurrences, with one row per person. A search covers all."""
        whole_series = await visitor.enter_series()
        query = visitor.query
        period = _period(whole_series, query)
        search = query.get("q", "").strip()[: limits.SEARCH_TEXT_MAX_CHARS]
        cursor = query.get("cursor", "")
        if ticket_code_in(search):
            return visitor.redirect(f"/console/people?{urlencode({'q': search})}")
        if search:
            days, next_cursor = await _dates_with_matches(visitor, whole_series, search, cursor)
        else:
            days, next_cursor = await _booked_dates(visitor, whole_series, period, cursor)
        people = dict[str, PersonRow]()
        is_complete = True
        slot = query.get("slot", "")
        for event_id, day in days.items():
            orders = await visitor.api.read(
                RegistrationPage,
                f"/v1/events/{event_id}/registrations",
                status=_ACTIVE_STATUSES,
                q=search,
                slot=slot,
                # The occurrences share one budget of orders, which bounds the size of the page.
                limit=min(limits.PAGE_MAX_ROWS, _SERIES_PEOPLE_ROWS_MAX // len(days)),
            )
            # The API may leave `complete` unset, so only False means that the search is partial.
            is_complete = is_complete and orders.next_cursor is None and orders.complete is not False
            for order in orders.items:
                _add_order(people, order, day)
        return visitor.page(
            "series_people.html",
            here=whole_series.path,
            filters=_filters(visitor, whole_series, period),
            when=period.when,
            search=search,
            slots=await slot_options(visitor, whole_series.model) if whole_series.model else {},
            people=sorted(people.values(), key=lambda person: person.name.casefold()),
            is_complete=is_complete,
            more=_next_page_url(next_cursor, period, q=search, slot=slot),
        )

    @console_page("GET", "/series/{series}/people", "seriesPeople", Scope.READ)
    async def export(self, visitor: Visitor) -> Sendable:
        """Everybody who has booked an occurrence, as a spreadsheet with a row for each order or ticket."""
        path = f"/v1/series/{visitor.request.params['series']}/export"
        return await visitor.api.send("GET", path, query={"by": visitor.query.get("by", "registration")})

    @console_page("GET", "/series/{series}/money", "seriesMoney", Scope.READ)
    async def money(self, visitor: Visitor) -> HttpResponse:
        """Show the totals of all occurrences and passes. For a long series, `?money` requests the totals."""
        whole_series = await visitor.enter_series()
        api = visitor.api
        first_page = await api.read(
            SeriesDatePage, f"{whole_series.api_path}/dates", limit=_SUMMED_AT_ONCE_MAX
        )
        computes_totals = first_page.next_cursor is None or "money" in visitor.query
        pass_sale = await api.read(PassSaleOut, f"{whole_series.api_path}/cards")
        pass_summary = None
        if pass_sale.event:
            pass_summary = await api.read(EventSummary, f"/v1/events/{pass_sale.event}/summary")
        sums = None
        if computes_totals:
            sums = (await api.read(SeriesSums, f"{whole_series.api_path}/money")).figures
        return visitor.page(
            "series_money.html",
            sums=sums,
            sale=pass_sale,
            pass_summary=pass_summary,
            rows=[
                _date_row(visitor, whole_series, occurrence)
                for occurrence in whole_series.upcoming
                if occurrence.taken
            ][:_ROWS],
        )


def _period(whole_series: WholeSeries, query: dict[str, str]) -> Period:
    when = query.get("when", "upcoming" if whole_series.upcoming else "past")
    today = date.fromisoformat(whole_series.now[:10])
    if when == "past":
        return Period(when, {"to": today - timedelta(days=1), "order": "latest"})
    if first := parse_day(f"{when}-01"):
        return Period(when, {"from": first, "to": first.replace(day=monthrange(first.year, first.month)[1])})
    return Period("upcoming", {"from": today})


async def _month_links(visitor: Visitor, whole_series: WholeSeries, period: Period) -> dict[int, list[Link]]:
    """Link the months from the first to the last occurrence, by year. A short series needs no links."""
    path = f"{whole_series.api_path}/dates"
    earliest = await visitor.api.read(SeriesDatePage, path, limit=_FIRST_PAGE_ROWS)
    if earliest.next_cursor is None:
        return {}
    latest = await visitor.api.read(SeriesDatePage, path, limit=1, order="latest")
    first, last = earliest.items[0].starts_at[:7], latest.items[0].starts_at[:7]
    return {
        year: [
            Link(format_month(number, visitor.fmt.language), f"?when={month}", current=month == period.when)
            for number in range(1, 13)
            if first <= (month := f"{year}-{number:02}") <= last
        ]
        for year in reversed(range(int(first[:4]), int(last[:4]) + 1)[:_MONTH_YEARS_MAX])
    }


async def _dates(
    visitor: Visitor, whole_series: WholeSeries, period: Period, limit: int, cursor: str
) -> SeriesDatePage:
    return await visitor.api.read(
        SeriesDatePage, f"{whole_series.api_path}/dates", limit=limit, cursor=cursor, **period.bounds
    )


async def _booked_dates(
    visitor: Visitor, whole_series: WholeSeries, period: Period, cursor: str
) -> tuple[dict[str, str], str | None]:
    """Return the day of the next occurrences that have orders, by event id, and the cursor for further ones.

    Occurrences without orders are skipped, so that no page is empty while others have people.
    """
    days = dict[str, str]()
    for _ in range(_SCANNED_DATES_MAX // _ROWS):
        page = await _dates(visitor, whole_series, period, _ROWS, cursor)
        booked = {
            date.event: visitor.fmt.day(date.start, "UTC", short=True)
            for date in page.items
            if date.event and date.status != "cancelled" and (date.taken or date.waiting)
        }
        if len(days) + len(booked) > _ROWS:
            break
        days |= booked
        if page.next_cursor is None:
            return days, None
        cursor = page.next_cursor
    return days, cursor


async def _dates_with_matches(
    visitor: Visitor, whole_series: WholeSeries, search: str, cursor: str
) -> tuple[dict[str, str], str | None]:
    """Like `_booked_dates`, for the occurrences in which a search finds orders, the latest first."""
    series_id = whole_series.series.id
    found = await visitor.api.read(SearchResult, "/v1/search", q=search, series=series_id, cursor=cursor)
    days = {}
    for matches in found.events:
        if matches.orders and not matches.cancelled:
            event = await visitor.api.read(EventOut, f"/v1/events/{matches.event}")
            days[event.id] = visitor.fmt.day(event.start, event.time_zone, short=True)
    return days, found.next_cursor


def _next_page_url(cursor: str | None, period: Period, **query: str) -> str:
    if not cursor:
        return ""
    return "?" + urlencode(query | {"when": period.when, "cursor": cursor})


def _filters(visitor: Visitor, whole_series: WholeSeries, period: Period) -> list[Link]:
    words = visitor.text["series"]
    is_past = period.when == "past"
    links = [
        Link(
            f"{words['upcoming']} {whole_series.series.coming}",
            "?when=upcoming",
            current=period.when == "upcoming",
        )
    ]
    if is_past or whole_series.series.starts_at < whole_series.now:
        links.append(Link(words["past"], "?when=past", current=is_past))
    if month := parse_day(f"{period.when}-01"):
        links.append(Link(visitor.fmt.month(month), f"?when={period.when}", current=True))
    return links


def _date_row(visitor: Visitor, whole_series: WholeSeries, occurrence: SeriesDateOut) -> DateRow:
    starts = occurrence.starts_at
    zone = whole_series.series.time_zone
    fmt = visitor.fmt
    href = f"/console/events/{occurrence.event}" if occurrence.event else ""
    # Times are ISO strings: [:10] is the date, and [11:16] the time of day.
    is_today = starts[:10] == whole_series.now[:10] and not occurrence.undated
    is_usual_time = whole_series.model is not None and starts[11:16] == whole_series.model.starts_at[11:16]
    offers_check_in = is_today and occurrence.status in ("open", "closed") and visitor.api.may(Scope.DOOR)
    return DateRow(
        date=occurrence,
        day=visitor.text["series"]["today"]
        if is_today
        else fmt.day(occurrence.start, "UTC", weekday=True, short=True),
        time="" if is_usual_time and not is_today else fmt.time(starts, zone),
        href=href,
        check_in=f"{href}/door" if offers_check_in else "",
        badges=list(_badges(visitor, whole_series, occurrence)),
        menu=list(_menu(visitor, whole_series, occurrence, href)) if href else [],
    )


def _badges(visitor: Visitor, whole_series: WholeSeries, occurrence: SeriesDateOut) -> Iterator[Badge]:
    words = visitor.text["series"]
    # The occurrence is scheduled, but its event has not been created yet, or creating it failed.
    if occurrence.event is None:
        yield (
            Badge(words["problem"], "bad") if occurrence.problem else Badge(words[occurrence.status], "plain")
        )
        return
    # An `extra` occurrence was removed from the schedule, but remains because it has registrations.
    if occurrence.status in ("draft", "closed", "cancelled") and not occurrence.extra:
        is_postponed = occurrence.undated and occurrence.status == "closed"
        yield Badge(visitor.text["status"]["postponed" if is_postponed else occurrence.status], "plain")
    if occurrence.status in ("cancelled", "ended"):
        return
    if occurrence.extra or occurrence.too_few:
        yield Badge(words["extra" if occurrence.extra else "too_few"], "bad")
    if occurrence.waiting:
        yield Badge(words["waiting"].format(count=occurrence.waiting))
    elif occurrence.taken and not occurrence.free:
        yield Badge(words["sold_out"], "good")
    if occurrence.event and occurrence.problem:
        yield Badge(words["update_refused"], "bad")
    # `by_hand` marks an occurrence that was edited individually.
    if occurrence.by_hand and not (whole_series.is_updating or occurrence.undated):
        series_shift = timedelta(minutes=whole_series.series.moved_minutes)
        regular_starts = occurrence.planned_at, shift_local_time(occurrence.planned_at, series_shift)
        yield Badge(words["by_hand" if occurrence.starts_at in regular_starts else "moved"], "plain")


def _menu(
    visitor: Visitor, whole_series: WholeSeries, occurrence: SeriesDateOut, href: str
) -> Iterator[Link]:
    words = visitor.text["series"]
    later_dates_url = f"{whole_series.path}/later?event={occurrence.event}"
    yield Link(words["see_people"], f"{href}/people", "people")
    if not visitor.api.may(Scope.WRITE) or occurrence.status in ("cancelled", "ended"):
        return
    yield Link(words["message"], f"{href}/messages/new", "mail")
    yield Link(words["move"], f"{href}/settings/time", "calendar", dialog=True)
    # Offer to copy this occurrence's individual edits to the later occurrences.
    if occurrence.by_hand:
        yield Link(visitor.text["later"]["change"], later_dates_url, "copy", dialog=True)
    if occurrence.status != "draft":
        yield Link(visitor.text["later"]["cancel"], f"{later_dates_url}&what=cancel", "close", dialog=True)
        yield Link(
            visitor.text["later"]["cancel_one"], href, "close", dialog=True, action="cancel", danger=True
        )


def _add_order(people: dict[str, PersonRow], order: RegistrationOut, day: str) -> None:
    """Add an order to its buyer's row. Orders share a row if they have the same e-mail address and name."""
    if not order.contact:  # erased
        return
    name, email = order.contact.name, order.contact.email
    person = people.setdefault(f"{email or order.id} {name}".casefold(), PersonRow(name, email))
    person.dates.append(Link(day, f"/console/events/{order.event}/people/{order.id}"))
    balance = order.payment if order.status != "waitlisted" else None
    # A row shows one sum, so amounts in a second currency are left out.
    if balance and balance.due_minor > 0 and person.currency in ("", balance.currency):
        person.due_minor, person.currency = person.due_minor + balance.due_minor, balance.currency
