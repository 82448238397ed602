"""Builds the content of a wallet pass (a ticket in Apple or Google Wallet) from a registration's view."""

from __future__ import annotations

from collections.abc import Sequence

from veltrix.domain.events.event import Event
from veltrix.domain.mail.announcements import changes_since, schedule_moves
from veltrix.domain.orders.registration import Registration
from veltrix.domain.slots.schedule import ScheduleEntry, as_scheduled, party_schedule
from veltrix.domain.slots.spanning import extended_to_last_slot
from veltrix.formats.formatting.event_changes import change_text
from veltrix.formats.formatting.formats import format_iso_local
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.sanitizing import sanitize_multiline
from veltrix.formats.wallets.pass_content import WalletPassContent
from veltrix.foundation.web.links import Links
from veltrix.pages.site.common.registration_view import RegistrationPageView
from veltrix.pages.site.common.ticket_view import TicketView
from veltrix.ports.branding import Branding


def pass_content(
    links: Links,
    registration: Registration,
    event: Event,
    view: RegistrationPageView,
    ticket: TicketView,
    branding: Branding,
    language: str,
    now_ms: int,
) -> WalletPassContent:
    """Build one ticket's wallet pass from the translated `event`.

    A multi-day pass starts on the current or next day.
    """
    schedule = party_schedule(event.spec, registration, [ticket.number])
    spec = as_scheduled(extended_to_last_slot(event.spec), schedule)
    day = spec.current_day(now_ms)
    if day is None:
        starts_ms, day_ends_at = spec.planned_start_ms(), ""
    else:
        starts_ms = day.planned_start_ms(spec.time_zone)
        day_ends_at = format_iso_local(day.planned_end_ms(spec.time_zone), spec.time_zone)
    content = WalletPassContent(
        registration=registration.id,
        ticket_number=ticket.number,
        holder=registration.item(ticket.number).holder,
        event=event.id,
        title=sanitize_multiline(spec.title.best(language)),
        organizer=sanitize_multiline(branding.name) or event.organizer,
        venue=sanitize_multiline(spec.venue.best(language)) if spec.venue else "",
        starts_at=format_iso_local(starts_ms, spec.time_zone),
        ends_at=format_iso_local(spec.planned_end_ms(), spec.time_zone),
        name=sanitize_multiline(ticket.attendee or view.name),
        ticket_type=sanitize_multiline(f"{ticket.seat} · {ticket.title}" if ticket.seat else ticket.title),
        qr_url=links.ticket_page(event.id, ticket.ticket_code) if ticket.ticket_code else "",
        ticket_code=ticket.ticket_code,
        colour=branding.colour,
        language=language,
        day_ends_at=day_ends_at,
        change=_last_change(event, schedule, language),
        schedule=" ".join(entry.period.key for entry in schedule) if event.spec.has_own_schedules else "",
    )
    return content._replace(starts_at="", ends_at="", day_ends_at="") if spec.postponed_ms else content


def _last_change(event: Event, schedule: Sequence[ScheduleEntry], language: str) -> str:
    """Describe the event's last change, with dates formatted relative to the time of the change.

    The text must not vary with the current time, because phones notify the user whenever it changes.
    """
    if not event.changes:
        return ""
    last = event.changes[-1]
    if not last.had_registrations:
        return ""
    fmt = Formatter(language, last.at_ms, read_later=True)
    text = change_text(
        changes_since(event, last.version),
        event.spec,
        language,
        fmt,
        schedule_moves(event, schedule, last.version),
    )
    return "\n".join(filter(None, (text.headline, text.instead, text.note)))
