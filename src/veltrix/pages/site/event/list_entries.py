"""The entries of an organizer's public list: when each event or series is, its price, and what is left."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from markupsafe import Markup

from veltrix.domain import limits
from veltrix.domain.events.event import EventSpec
from veltrix.features.series.records import Series
from veltrix.formats.formatting.formats import postponed_text
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.name_matching import fold_name
from veltrix.formats.formatting.schedules import describe_event_days
from veltrix.formats.texts import texts
from veltrix.pages.site.common.cover_images import cover_svg, event_cover
from veltrix.pages.site.common.event_summary import event_venue, with_zone
from veltrix.pages.site.common.event_view import EventPageView, event_view
from veltrix.pages.site.common.ticket_types import TicketTypeAvailability, TicketTypeView
from veltrix.pages.site.event.series_page import SeriesOffer, course_price
from veltrix.ports.branding import Branding
from veltrix.ports.queries import EventView


class SeriesListRow(NamedTuple):
    """A series as one row of the list."""

    id: str
    url: str
    title: str
    dates: int
    """The number of upcoming occurrences."""
    starts: str
    """The local start time of the next occurrence; empty if all are postponed."""
    series: Series


class ListEntry(NamedTuple):
    """An event or series in the public list."""

    id: str
    starts: str
    """The local start time, by which the list is sorted."""
    url: str
    title: str
    when: str
    picture: str
    """The URL of an uploaded picture. If it is empty, the generated SVG in `cover` is shown."""
    cover: Markup
    place: str = ""
    price: str = ""
    remark: str = ""
    """The number of a series' dates, or an event's price for members."""
    note: str = ""
    """Why the sale is closed, when it opens, or when its draw closes."""
    few_left: str = ""

    def matches(self, search: str) -> bool:
        text = fold_name(f"{self.title} {self.place} {self.when}")
        return all(word in text for word in fold_name(search).split())


def event_entry(fmt: Formatter, view: EventView, branding: Branding) -> ListEntry:
    event = view.event
    page_view = _page_view(fmt, view)
    member_price = _lowest_price(fmt, _priced_tickets(page_view, for_members=True))
    return ListEntry(
        event.id,
        event.spec.planned_start,
        f"/e/{branding.alias or event.organizer}/{event.spec.slug}",
        page_view.title,
        _when(fmt, event.spec),
        branding.picture,
        Markup(event_cover(event, branding.colour)),  # noqa: S704 - contains no user input
        place=event_venue(event.spec, fmt.language).title,
        price=_lowest_price(fmt, _priced_tickets(page_view)),
        remark=member_price and texts(fmt.language, "pages")["list"]["members"].format(price=member_price),
        note=_note(fmt, page_view),
        few_left=_few_left(fmt, page_view, [view]),
    )


def series_entry(fmt: Formatter, row: SeriesListRow, offer: SeriesOffer, branding: Branding) -> ListEntry:
    words = texts(fmt.language, "pages")
    entry = ListEntry(
        row.id,
        row.starts,
        row.url,
        row.title,
        fmt.when(row.starts, "UTC", short=True) if row.starts else postponed_text(fmt.language),
        branding.picture,
        Markup(cover_svg(row.id, branding.colour)),  # noqa: S704 - contains no user input
        remark=words["series_dates"].format(count=row.dates),
    )
    if offer.next_date is None:
        return entry
    spec, page_view = offer.next_date.event.spec, _page_view(fmt, offer.next_date)
    entry = entry._replace(when=_when(fmt, spec), place=event_venue(spec, fmt.language).title)
    if offer.course_state == "full":
        return entry._replace(note=words["offer_full"])
    if offer.course_state in ("begun", "gone"):
        return entry._replace(note=words["not_open_closed"].removesuffix("."))
    if offer.course_state == "soon":
        return entry
    # Only a course has one number of places: where dates are booked one by one, each has its own.
    return entry._replace(
        price=_lowest_price(fmt, _priced_tickets(page_view), offer.course),
        note=page_view.opens.removesuffix("."),
        few_left=_few_left(fmt, page_view, offer.course) if offer.course else "",
    )


def _page_view(fmt: Formatter, view: EventView) -> EventPageView:
    return event_view(view.event, fmt.language, fmt.now_ms, view.pools, view.waiting)


def _when(fmt: Formatter, spec: EventSpec) -> str:
    if spec.postponed_ms:
        return postponed_text(fmt.language)
    if schedule := describe_event_days(spec, fmt):
        return with_zone(schedule.summary, spec, fmt)
    return with_zone(fmt.when(spec.starts_ms(), spec.time_zone, spec.ends_ms(), short=True), spec, fmt)


def _note(fmt: Formatter, page_view: EventPageView) -> str:
    words = texts(fmt.language, "pages")
    note: str = words["offer_waitlist"] if page_view.waits else ""
    if (draw := page_view.draw) is not None and page_view.enters:
        note = (
            words["entry"]["listed"].format(time=draw.closes) if draw.is_open else words["entry"]["running"]
        )
    return (page_view.closed or page_view.opens or note).removesuffix(".")


def _few_left(fmt: Formatter, page_view: EventPageView, views: Sequence[EventView]) -> str:
    places = min(view.places.bookable for view in views)
    if _note(fmt, page_view) or not 0 < places <= limits.FEW_TICKETS_LEFT:
        return ""
    return str(texts(fmt.language, "pages")["offer_free"].format(free=fmt.count(places)))


def _priced_tickets(page_view: EventPageView, *, for_members: bool = False) -> list[TicketTypeView]:
    """Return the tickets that are on sale or else will be, without donations."""
    later = [ticket for ticket in page_view.tickets if ticket.offer is TicketTypeAvailability.LATER]
    return [
        ticket
        for ticket in page_view.on_sale or later
        if ticket.admits and ticket.is_for_members == for_members
    ]


def _lowest_price(fmt: Formatter, tickets: Sequence[TicketTypeView], course: Sequence[EventView] = ()) -> str:
    """Return the lowest price, with "from" if there are higher ones. A `course` costs all its dates."""
    if not tickets:
        return ""
    cheapest = min(tickets, key=lambda ticket: ticket.price_minor)
    price = course_price(cheapest, [(date, None) for date in course], fmt) if course else cheapest.price
    if cheapest.choice or all(ticket.price_minor == cheapest.price_minor for ticket in tickets):
        return price
    least = price if cheapest.price_minor else fmt.money(0, tickets[-1].currency or cheapest.currency)
    return str(texts(fmt.language, "pages")["price_from"].format(least=least))
