"""What the pass of a ticket shows."""

from __future__ import annotations

from veltrix.domain.event import Event
from veltrix.domain.registration import Registration
from veltrix.formatting.formats import local_time
from veltrix.formatting.sanitizing import prose
from veltrix.ports.branding import Branding
from veltrix.site.common.registration_view import RegistrationPageView, SeatView
from veltrix.wallets.pass_content import PassContent
from veltrix.web.links import Links


def pass_content(
    links: Links,
    registration: Registration,
    event: Event,
    view: RegistrationPageView,
    seat: SeatView,
    branding: Branding,
    language: str,
) -> PassContent:
    """The content for one ticket. `event` has its texts in the reader's language."""
    spec = event.spec
    return PassContent(
        registration=registration.id,
        seat=seat.number,
        holder=next(each.holder for each in registration.seats if each.number == seat.number),
        event=event.id,
        title=prose(spec.title.best(language)),
        organizer=prose(branding.name) or event.organizer,
        venue=prose(spec.venue.best(language)) if spec.venue else "",
        starts_at=local_time(spec.starts_ms(), spec.time_zone),
        ends_at=local_time(spec.ends_ms(), spec.time_zone),
        name=prose(seat.attendee or view.name),
        category=prose(seat.title),
        code=links.ticket_page(event.id, seat.ticket) if seat.ticket else "",
        ticket=seat.ticket,
        colour=branding.colour,
        language=language,
    )
