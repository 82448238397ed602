"""Tickets to keep: as PDF, in the calendar, and in the wallets of phones."""

from __future__ import annotations

from typing import Any, Final

from veltrix.commands.settings import LiveSettings
from veltrix.domain import limits
from veltrix.formatting.ical import calendar_of, entry_of, utc
from veltrix.formatting.sanitizing import prose
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import PortError
from veltrix.ports.isolation import Isolation
from veltrix.ports.registration import Ports
from veltrix.printing.typesetting import pdf_answer, typeset
from veltrix.site.common.event_view import event_view
from veltrix.site.common.pages import SECURITY, Pages
from veltrix.site.tickets.apple_wallet_service import PKPASS
from veltrix.site.tickets.valid_tickets import Held, HeldTickets
from veltrix.site.tickets.wallet_content import pass_content
from veltrix.site.tickets.wallet_updates import WalletUpdates
from veltrix.wallets.pass_content import PassContent
from veltrix.web.authorization import Who
from veltrix.web.disconnects import unless_gone
from veltrix.web.links import Links
from veltrix.web.operations import html_page
from veltrix.web.problems import Problem
from veltrix.web.requests import Answer, Call, Headers

_log = get_logger("registration")
_CALENDAR: Final = b"text/calendar; charset=utf-8"
_NO_SNIFFING: Final = (b"x-content-type-options", b"nosniff")


class TicketFiles:
    """Handlers of the files that a registration's page offers."""

    def __init__(
        self,
        ports: Ports,
        settings: LiveSettings,
        links: Links,
        pages: Pages,
        tickets: HeldTickets,
        isolation: Isolation,
        updates: WalletUpdates,
    ) -> None:
        self._ports = ports
        self._settings = settings
        self._links = links
        self._pages = pages
        self._tickets = tickets
        self._updates = updates
        self._isolation = isolation
        self._printing = 0

    @html_page("GET", "/r/{link}/calendar.ics", "ticketCalendar", Who.HOLDER)
    async def calendar(self, call: Call) -> Answer:
        """The event for the calendar. It is the same entry as in the mails, and as new as the newest of them:
        their SEQUENCE is the number of a fact. It has no link or ticket code, because people share calendars.
        """
        held = await self._tickets.held(call)
        head = await self._ports.queries.head(held.subject.entry.partition)
        spec, subject, language = held.event.spec, held.subject, self._pages.language(call)
        entry = entry_of(
            prose(spec.title.best(language)),
            prose(spec.venue.best(language)) if spec.venue else None,
            (spec.starts_ms(), spec.ends_ms()),
            self._links.event_page(held.event.id),
            cancelled=False,
        )
        uid, sequence = subject.registration.id, 0 if head is None else head.next_seq - 1
        if subject.seat is not None:
            uid = f"{uid}-{subject.seat}"
        elif held.person is not None:
            uid, sequence = held.person.entry_of(uid, sequence)
        entry.add("uid", uid)
        entry.add("sequence", sequence)
        entry.add("dtstamp", utc(self._ports.clock.now_ms()))
        calendar = calendar_of("PUBLISH")
        calendar.add_component(entry)
        return Answer(200, calendar.to_ical(), _named(f"{spec.slug}.ics"), _CALENDAR)

    @html_page("GET", "/r/{link}/tickets.pdf", "ticketFile", Who.HOLDER)
    async def printed(self, call: Call) -> Answer:
        """The tickets to print. Only some are made at once, so that a rush leaves room for registrations."""
        held = await self._tickets.held(call)
        if self._printing >= limits.TICKET_FILES_AT_ONCE:
            raise Problem("overloaded").retry_after(5)
        self._printing += 1
        try:
            written = await unless_gone(call, typeset(self._isolation, "tickets", self._content(call, held)))
        finally:
            self._printing -= 1
        return pdf_answer(written, f"{held.event.spec.slug}-tickets")

    @html_page("GET", "/r/{link}/apple-wallet/{seat}", "applePass", Who.HOLDER)
    async def apple(self, call: Call) -> Answer:
        """A ticket for Apple Wallet."""
        passes = self._settings.current.apple_passes
        if passes is None:
            raise Problem("not_found")
        content = await self._pass(call)
        written = passes.write(content, self._updates.service(content))
        return Answer(200, written, _named(f"{content.seat}.pkpass"), PKPASS)

    @html_page("GET", "/r/{link}/google-wallet/{seat}", "googlePass", Who.HOLDER)
    async def google(self, call: Call) -> Answer:
        """Lead to the page of Google that adds a ticket to the wallet."""
        passes = self._settings.current.google_passes
        if passes is None:
            raise Problem("not_found")
        content, now_s = await self._pass(call), self._ports.clock.now_ms() // 1000
        try:
            location = await self._updates.short_link(content, passes, now_s)
        except PortError as error:  # then the link has all of the ticket, and that does not change
            _log.warning("wallet_not_reached", error=str(error))
            location = passes.link(content, now_s)
        return Answer(303, b"", [(b"location", location.encode()), *SECURITY], b"text/html; charset=utf-8")

    async def _pass(self, call: Call) -> PassContent:
        """What a pass shows of the ticket in the URL. Raises `Problem` not_found if it is not valid."""
        held = await self._tickets.held(call)
        wanted = call.params["seat"]
        seat = next((each for each in held.seats if str(each.number) == wanted), None)
        if seat is None:
            raise Problem("not_found")
        registration, language = held.subject.registration, self._pages.language(call)
        return pass_content(self._links, registration, held.event, held.view, seat, call.branding, language)

    def _content(self, call: Call, held: Held) -> dict[str, Any]:
        language = self._pages.language(call)
        shown = event_view(held.event, language, self._ports.clock.now_ms())
        return {
            "title": prose(shown.title),
            "language": language,
            "organizer": prose(call.branding.name),
            "when": shown.when,
            "venue": prose(shown.venue or ""),
            "people": [
                {
                    "name": prose(each.attendee or held.view.name),
                    "ticket": prose(each.title),
                    "more": ", ".join(
                        prose(one.title) for one in each.addons if one.active and not one.waits
                    ),
                    "code": self._links.ticket_page(held.event.id, each.ticket),
                    "text": each.ticket,
                }
                for each in held.seats
            ],
        }


def _named(name: str) -> Headers:
    return [(b"content-disposition", f'attachment; filename="{name}"'.encode()), _NO_SNIFFING]
