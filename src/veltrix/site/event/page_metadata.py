"""What search engines and messengers read of an event's page: Open Graph, and schema.org's Event."""

from __future__ import annotations

from decimal import Decimal
from typing import Any, Final, NamedTuple

import msgspec
from markupsafe import Markup

from veltrix.domain.currencies import MINOR_DIGITS
from veltrix.domain.event import Event, EventStatus
from veltrix.formatting.formats import local_time
from veltrix.formatting.markdown import as_plain
from veltrix.ports.branding import Branding
from veltrix.site.common.event_summary import event_facts, is_online
from veltrix.site.common.event_view import EventPageView
from veltrix.site.common.ticket_types import CategoryView, Offer
from veltrix.web.links import Links

PICTURE_SIZE: Final = (1200, 630)
"""Of the picture in messengers, in the proportions that Open Graph's readers show."""
_EXCERPT_CHARS: Final = 200
_SCHEMA: Final = "https://schema.org"
_AVAILABLE: Final = {
    Offer.FREE: "InStock",
    Offer.WAITLIST: "SoldOut",
    Offer.LATER: "PreOrder",
    Offer.NEXT: "PreOrder",
    Offer.FULL: "SoldOut",
}
"""Other tickets are not offered to everybody."""


class EventHead(NamedTuple):
    """The page's address, a picture with its size, a short text, and the event as JSON-LD."""

    url: str
    image: str
    width: int
    height: int
    text: str
    data: Markup


def event_head(event: Event, shown: EventPageView, language: str, look: Branding, links: Links) -> EventHead:
    """The head of an event's page in one language."""
    description = event.spec.description
    text = " ".join(as_plain(description.best(language)).split()) if description else ""
    if len(text) > _EXCERPT_CHARS:
        text = text[:_EXCERPT_CHARS].rpartition(" ")[0] + " …"
    image, size = links.file(look.picture), (look.picture_width, look.picture_height)
    if not look.picture:
        image = f"{links.event_page(event.id)}/preview.png?lang={language}&v={event.version}"
        size = PICTURE_SIZE
    url = links.named_page(event)
    data = _data(event, shown, language, url) | {"image": image}
    data["organizer"] = {
        "@type": "Organization",
        "name": look.name or event.organizer,
        "url": url.rpartition("/")[0],
    }
    if text:
        data["description"] = text
    written = msgspec.json.encode(data).decode().replace("<", "\\u003c")  # a text must not end the script
    return EventHead(url, image, *size, text, Markup(written))  # noqa: S704 - see above


def _data(event: Event, shown: EventPageView, language: str, url: str) -> dict[str, Any]:
    """When and where the event is, and what its tickets cost."""
    spec, facts, online = event.spec, event_facts(event.spec, language), is_online(shown.venue)
    status = "Cancelled" if event.status is EventStatus.CANCELLED else "Scheduled"
    data: dict[str, Any] = {
        "@context": _SCHEMA,
        "@type": "Event",
        "name": shown.title,
        "startDate": local_time(spec.starts_ms(), spec.time_zone),
        "endDate": local_time(spec.ends_ms(), spec.time_zone),
        "eventStatus": f"{_SCHEMA}/Event{status}",
        "eventAttendanceMode": f"{_SCHEMA}/{'Online' if online else 'Offline'}EventAttendanceMode",
        "url": url,
    }
    if online:
        data["location"] = {"@type": "VirtualLocation", "url": url}
    elif shown.venue:
        data["location"] = {"@type": "Place", "name": facts.place, "address": facts.address or facts.place}
    early = bool(shown.opens)
    if early or shown.full or not shown.closed:
        data["offers"] = [
            _offer(each, url, early=early) for each in shown.tickets if each.offer in _AVAILABLE
        ]
    return data


def _offer(ticket: CategoryView, url: str, *, early: bool) -> dict[str, Any]:
    digits = MINOR_DIGITS.get(ticket.currency, 2)
    return {
        "@type": "Offer",
        "name": ticket.title,
        "price": str(Decimal(ticket.full_minor).scaleb(-digits)),
        "priceCurrency": ticket.currency,
        "availability": f"{_SCHEMA}/{'PreOrder' if early else _AVAILABLE[ticket.offer]}",
        "url": url,
    }
