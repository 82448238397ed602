"""Builds the metadata of the page of an event or a series, for search engines and link previews: Open Graph,
and schema.org as JSON-LD."""

from __future__ import annotations

from collections.abc import Sequence
from decimal import Decimal
from typing import Any, Final, NamedTuple

import msgspec
from markupsafe import Markup

from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.money.currencies import MINOR_DIGITS
from veltrix.formats.formatting.formats import format_iso_local
from veltrix.formats.formatting.markdown import markdown_to_text
from veltrix.formats.formatting.venues import Attendance, attendance_of
from veltrix.foundation.web.links import Links
from veltrix.pages.site.common.event_summary import event_venue
from veltrix.pages.site.common.event_view import EventPageView
from veltrix.pages.site.common.ticket_types import TicketTypeAvailability, TicketTypeView
from veltrix.ports.branding import Branding

PREVIEW_IMAGE_SIZE: Final = (1200, 630)
"""The size of the link preview image, in the aspect ratio that Open Graph consumers show."""
_EXCERPT_CHARS: Final = 200
_SCHEMA: Final = "https://schema.org"
_SCHEMA_AVAILABILITY: Final = {
    TicketTypeAvailability.FREE: "InStock",
    TicketTypeAvailability.WAITLIST: "SoldOut",
    TicketTypeAvailability.LATER: "PreOrder",
    TicketTypeAvailability.NEXT: "PreOrder",
    TicketTypeAvailability.FULL: "SoldOut",
}
"""The schema.org availability. Tickets in other states are left out, because the public cannot buy them."""


class EventHead(NamedTuple):
    """The page's URL, an image with its size, an excerpt of the description, and the event as JSON-LD."""

    url: str
    image: str
    width: int
    height: int
    text: str
    data: Markup


def event_head(
    event: Event, page_view: EventPageView, language: str, branding: Branding, links: Links
) -> EventHead:
    data = _json_ld(event, page_view, language, links.named_page(event, branding.alias))
    return _head(event, data, language, branding, links)


def series_head(
    url: str,
    featured: Event,
    occurrences: Sequence[tuple[Event, EventPageView]],
    language: str,
    branding: Branding,
    links: Links,
) -> EventHead:
    """Return the metadata of a series page. `featured` is an occurrence with the series' texts."""
    events = [
        _json_ld(event, view, language, links.named_page(event, branding.alias))
        for event, view in occurrences
    ]
    data = {
        "@type": "EventSeries",
        "name": featured.spec.title.best(language),
        "url": url,
        "subEvent": events,
    }
    data |= {name: events[0][name] for name in ("startDate", "location") if name in events[0]}
    return _head(featured, data, language, branding, links)


def _head(event: Event, data: dict[str, Any], language: str, branding: Branding, links: Links) -> EventHead:
    description = event.spec.description
    text = " ".join(markdown_to_text(description.best(language)).split()) if description else ""
    if len(text) > _EXCERPT_CHARS:
        text = text[:_EXCERPT_CHARS].rpartition(" ")[0] + " …"
    image = links.file(branding.picture)
    size = (branding.picture_width, branding.picture_height)
    if not branding.picture:
        image = f"{links.event_page(event.id)}/preview.png?lang={language}&v={event.version}"
        size = PREVIEW_IMAGE_SIZE
    url = data["url"]
    data = {"@context": _SCHEMA, **data, "image": image}
    data["organizer"] = {
        "@type": "Organization",
        "name": branding.name or event.organizer,
        "url": url.rpartition("/")[0],
    }
    if text:
        data["description"] = text
    # Escape "<", so that no text can close the surrounding `<script>` element.
    json_ld = msgspec.json.encode(data).decode().replace("<", "\\u003c")
    return EventHead(url, image, *size, text, Markup(json_ld))  # noqa: S704 - see above


def _json_ld(event: Event, page_view: EventPageView, language: str, url: str) -> dict[str, Any]:
    """Return the schema.org Event, with time, location and ticket offers."""
    spec = event.spec
    venue = event_venue(event.spec, language)
    attendance = attendance_of(spec)
    if event.status is EventStatus.CANCELLED:
        status = "Cancelled"
    elif spec.postponed_ms:
        status = "Postponed"
    else:
        status = "Scheduled"
    data: dict[str, Any] = {
        "@type": "Event",
        "name": page_view.title,
        "startDate": format_iso_local(spec.planned_start_ms(), spec.time_zone),
        "endDate": format_iso_local(spec.planned_end_ms(), spec.time_zone),
        "eventStatus": f"{_SCHEMA}/Event{status}",
        "eventAttendanceMode": f"{_SCHEMA}/{attendance}EventAttendanceMode",
        "url": url,
    }
    online = {"@type": "VirtualLocation", "url": url}
    place = {"@type": "Place", "name": venue.place, "address": venue.address or venue.place}
    if page_view.venue or venue.is_remote:
        locations = {
            Attendance.IN_PERSON: place,
            Attendance.ONLINE: online,
            Attendance.HYBRID: [place, online],
        }
        data["location"] = locations[attendance]
    opens_later = bool(page_view.opens)
    if opens_later or page_view.full or not page_view.closed:
        data["offers"] = [
            _schema_offer(ticket_type, url, early=opens_later)
            for ticket_type in page_view.tickets
            if ticket_type.offer in _SCHEMA_AVAILABILITY
        ]
    return data


def _schema_offer(ticket_type: TicketTypeView, url: str, *, early: bool) -> dict[str, Any]:
    """Return the schema.org Offer of a ticket type. `early` means that sales have not opened yet."""
    digits = MINOR_DIGITS.get(ticket_type.currency, 2)
    return {
        "@type": "Offer",
        "name": ticket_type.title,
        "price": str(Decimal(ticket_type.full_minor).scaleb(-digits)),
        "priceCurrency": ticket_type.currency,
        "availability": f"{_SCHEMA}/{'PreOrder' if early else _SCHEMA_AVAILABILITY[ticket_type.offer]}",
        "url": url,
    }
