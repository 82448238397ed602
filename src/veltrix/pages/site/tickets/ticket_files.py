"""The downloads behind a registration's secret link: a PDF, a calendar file, and Apple and Google Wallet
passes.

Each handler first loads the valid tickets that the link gives access to.
"""

from __future__ import annotations

from typing import Any, Final

from veltrix.domain import limits
from veltrix.domain.slots.schedule import scheduled_for
from veltrix.features.events.calendar_sequence import entry_identity, latest_sequence
from veltrix.features.printing.typesetting import pdf_response, render_pdf
from veltrix.formats.formatting.formats import format_event_time
from veltrix.formats.formatting.ical import (
    build_calendar_entry,
    calendar_periods,
    new_calendar,
    postponement_label,
    utc_datetime,
)
from veltrix.formats.formatting.sanitizing import sanitize_multiline
from veltrix.formats.formatting.schedules import list_days
from veltrix.formats.formatting.venues import place_or_online
from veltrix.formats.wallets.pass_content import WalletPassContent
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.disconnects import cancel_on_disconnect
from veltrix.foundation.web.links import Links
from veltrix.foundation.web.operations import html_page
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import Headers, HttpRequest, HttpResponse, attachment
from veltrix.observability.logging import get_logger
from veltrix.pages.site.common.event_view import event_view
from veltrix.pages.site.common.pages import SECURITY_HEADERS, Pages
from veltrix.pages.site.tickets.apple_wallet_service import PKPASS
from veltrix.pages.site.tickets.valid_tickets import ValidTicketLoader, ValidTickets
from veltrix.pages.site.tickets.wallet_content import pass_content
from veltrix.pages.site.tickets.wallet_updates import WalletUpdates
from veltrix.ports.errors import PortError
from veltrix.ports.isolation import Isolation
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock

_log = get_logger("registration")
_CALENDAR: Final = b"text/calendar; charset=utf-8"
_NO_SNIFFING: Final = (b"x-content-type-options", b"nosniff")


class TicketDownloads:
    def __init__(
        self,
        queries: Queries,
        clock: Clock,
        settings: LiveSettings,
        links: Links,
        pages: Pages,
        tickets: ValidTicketLoader,
        isolation: Isolation,
        updates: WalletUpdates,
    ) -> None:
        self._queries = queries
        self._clock = clock
        self._settings = settings
        self._links = links
        self._pages = pages
        self._tickets = tickets
        self._updates = updates
        # Runs the PDF rendering in a separate process.
        self._isolation = isolation
        self._pdfs_in_progress = 0

    @html_page("GET", "/r/{link}/calendar.ics", "ticketCalendar", Audience.HOLDER)
    async def calendar(self, request: HttpRequest) -> HttpResponse:
        """Serve the event as an iCalendar file.

        The UID equals the UID sent in mails, and the SEQUENCE is at least as high, so calendars update their
        existing entry. The file has neither the order's link nor a ticket code, because calendars are often
        shared.
        """
        tickets = await self._tickets.load_valid_tickets(request)
        spec = tickets.holder.as_attended(tickets.event.spec)
        access = tickets.access
        language = self._pages.language(request)
        event_sequence = await latest_sequence(self._queries, access.cached_event)
        uid, sequence = entry_identity(
            access.registration.id, access.ticket_number, tickets.contact, event_sequence
        )
        calendar = new_calendar("PUBLISH")
        # An event with several days or time slots can have a calendar entry for each.
        for period_uid, period, cancelled in calendar_periods(spec, uid, tickets.schedule):
            entry = build_calendar_entry(
                sanitize_multiline(period.title.best(language)),
                sanitize_multiline(period.venue.best(language)) if period.venue else None,
                (period.planned_start_ms(), period.planned_end_ms()),
                self._links.event_page(tickets.event.id),
                cancelled=cancelled,
                postponed=postponement_label(period, language),
                join_url=tickets.holder.join_url,
            )
            entry.add("uid", period_uid)
            entry.add("sequence", sequence)
            entry.add("dtstamp", utc_datetime(self._clock.now_ms()))
            calendar.add_component(entry)
        return HttpResponse(200, calendar.to_ical(), _attachment_headers(f"{spec.slug}.ics"), _CALENDAR)

    @html_page("GET", "/r/{link}/tickets.pdf", "ticketFile", Audience.HOLDER)
    async def tickets_pdf(self, request: HttpRequest) -> HttpResponse:
        """The tickets as PDF. Concurrent rendering is limited, to leave capacity for registrations during a
        rush."""
        tickets = await self._tickets.load_valid_tickets(request)
        if self._pdfs_in_progress >= limits.TICKET_FILES_AT_ONCE:
            raise Problem("overloaded").retry_after(5)
        self._pdfs_in_progress += 1
        try:
            pdf = await cancel_on_disconnect(
                request, render_pdf(self._isolation, "tickets", self._pdf_data(request, tickets))
            )
        finally:
            self._pdfs_in_progress -= 1
        return pdf_response(pdf, f"{tickets.event.spec.slug}-tickets")

    @html_page("GET", "/r/{link}/apple-wallet/{seat}", "applePass", Audience.HOLDER)
    async def apple_wallet_pass(self, request: HttpRequest) -> HttpResponse:
        pass_writer = self._settings.current.apple_passes
        if pass_writer is None:
            raise Problem("not_found")
        content = await self._wallet_pass_content(request)
        pkpass = pass_writer.write(content, self._updates.update_service(content))
        return HttpResponse(200, pkpass, _attachment_headers(f"{content.ticket_number}.pkpass"), PKPASS)

    @html_page("GET", "/r/{link}/google-wallet/{seat}", "googlePass", Audience.HOLDER)
    async def google_wallet_pass(self, request: HttpRequest) -> HttpResponse:
        """Redirect to Google's page that adds the ticket to the wallet."""
        pass_links = self._settings.current.google_passes
        if pass_links is None:
            raise Problem("not_found")
        content = await self._wallet_pass_content(request)
        now_s = self._clock.now_ms() // 1000
        try:
            location = await self._updates.google_save_link(content, pass_links, now_s)
        except PortError as error:  # fall back to a self-contained link, which gets no updates
            _log.warning("wallet_not_reached", error=str(error))
            location = pass_links.link(content, now_s)
        return HttpResponse(
            303, b"", [(b"location", location.encode()), *SECURITY_HEADERS], b"text/html; charset=utf-8"
        )

    async def _wallet_pass_content(self, request: HttpRequest) -> WalletPassContent:
        """Return the pass content of the ticket in the path. Raises `Problem` if the ticket is not valid."""
        tickets = await self._tickets.load_valid_tickets(request)
        ticket_number = request.params["seat"]
        ticket = next(
            (candidate for candidate in tickets.ticket_views if str(candidate.number) == ticket_number), None
        )
        if ticket is None:
            raise Problem("not_found")
        registration = tickets.access.registration
        language = self._pages.text_language(request)
        return pass_content(
            self._links,
            registration,
            tickets.event,
            tickets.view,
            ticket,
            request.page.branding,
            language,
            self._clock.now_ms(),
        )

    def _pdf_data(self, request: HttpRequest, tickets: ValidTickets) -> dict[str, Any]:
        """Return the values for the PDF template, with one entry in "people" for each ticket."""
        language = self._pages.language(request)
        page_view = event_view(tickets.event, language, self._clock.now_ms())
        registration = tickets.access.registration
        fmt = self._pages.formatter(request)
        attended = tickets.holder.as_attended(tickets.event.spec)
        venue = page_view.venue if attended.venue else place_or_online("", attended, language)

        def ticket_times(number: int) -> str:
            spec = scheduled_for(registration, tickets.event.spec, [number])
            return list_days(spec, fmt) or format_event_time(spec, language)

        return {
            "title": sanitize_multiline(page_view.title),
            "language": language,
            "organizer": sanitize_multiline(request.page.branding.name),
            "venue": sanitize_multiline(venue or ""),
            "people": [
                {
                    "name": sanitize_multiline(ticket.attendee or tickets.view.name),
                    "when": ticket_times(ticket.number),
                    "ticket": sanitize_multiline(ticket.title),
                    "spot": sanitize_multiline(ticket.seat),
                    "more": fmt.comma.join(
                        sanitize_multiline(addon.title)
                        for addon in ticket.addons
                        if addon.active and not addon.waits
                    ),
                    # The QR code holds a URL that contains the ticket code.
                    "code": self._links.ticket_page(tickets.event.id, ticket.ticket_code),
                    "text": ticket.ticket_code,
                }
                for ticket in tickets.ticket_views
            ],
        }


def _attachment_headers(name: str) -> Headers:
    return [attachment(name), _NO_SNIFFING]
