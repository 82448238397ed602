"""The page to show at the entrance: only the tickets, large and bright. On the day of the event, a
registration's link redirects here. A service worker keeps the page available offline."""

from __future__ import annotations

from typing import Final

from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.events.times import UnknownTime, is_reached
from veltrix.domain.orders.registration import RegistrationStatus
from veltrix.domain.passes import pass_terms_of
from veltrix.domain.slots.schedule import as_scheduled
from veltrix.domain.slots.spanning import extended_to_last_slot
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.formats.formatting.formats import local_day
from veltrix.formats.formatting.venues import is_joined_by_link
from veltrix.formats.wallets.device_detection import wallets_for_device
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.operations import Operation, html_page
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, HttpResponse
from veltrix.pages.site.common.announcements import HolderAnnouncements
from veltrix.pages.site.common.event_view import event_view
from veltrix.pages.site.common.pages import Pages
from veltrix.pages.site.tickets.event_facts import event_facts
from veltrix.pages.site.tickets.ticket_validity import scheduled_validity
from veltrix.pages.site.tickets.valid_tickets import ValidTicketLoader, ValidTickets
from veltrix.ports.presentation import HolderDetails
from veltrix.ports.system import Clock

FULL_PAGE_QUERY: Final = "&all=1"
"""Added to the query of a registration's page, it prevents the redirect to the tickets on the day of the
event."""
_LEAD_TIME_MS: Final = 6 * 3_600_000
"""How long before the start the tickets are shown, for events that start soon after midnight."""


class TicketPage:
    def __init__(
        self,
        clock: Clock,
        settings: LiveSettings,
        pages: Pages,
        tickets: ValidTicketLoader,
        announcements: HolderAnnouncements,
    ) -> None:
        self._clock = clock
        self._settings = settings
        self._pages = pages
        self._tickets = tickets
        self._announcements = announcements

    @html_page("GET", "/r/{link}/tickets", "ticketPage", Audience.HOLDER)
    async def show(self, request: HttpRequest) -> HttpResponse:
        """Show the valid tickets behind the link, or redirect to the registration if there are none."""
        pages = self._pages
        tickets = await self._find_tickets(request)
        if tickets is None:
            return pages.redirect(request, f"/r/{request.params['link']}", FULL_PAGE_QUERY)
        spec = tickets.event.spec
        language = pages.language(request)
        holder = tickets.holder
        facts = event_facts(
            as_scheduled(holder.as_attended(spec), tickets.schedule), pages.formatter(request)
        )
        registration = tickets.access.registration
        validity_by_ticket = {
            ticket.number: scheduled_validity(spec, registration, ticket.number, pages.formatter(request))
            for ticket in tickets.ticket_views
        }
        distinct_validities = set(validity_by_ticket.values())
        common_validity = distinct_validities.pop() if len(distinct_validities) == 1 else None
        awaits_check_in = is_today(tickets.event, self._clock.now_ms()) and not all(
            ticket.checked_in for ticket in tickets.ticket_views
        )
        return pages.page(
            request,
            "tickets.html",
            it=tickets.view,
            tickets=tickets.ticket_views,
            event=event_view(tickets.event, language, self._clock.now_ms()),
            facts=facts,
            announcements=await self._announcements.load(
                tickets.access, tickets.view.name, holder.join_url, pages.formatter(request)
            ),
            holder=holder,
            days=validity_by_ticket,
            day=common_validity,
            link=tickets.access.link,
            single=tickets.access.ticket_number,
            zone=spec.time_zone,
            ends_ms=extended_to_last_slot(spec).effective_end_ms(),
            is_live=awaits_check_in or tickets.view.is_pending,
            version=registration.version,
            wallets=wallets_for_device(request.headers, self._settings.current.wallets),
        )

    @html_page("GET", "/r/{link}/wallet", "toWallet", Audience.HOLDER)
    async def wallet(self, request: HttpRequest) -> HttpResponse:
        """The wallet link in mails, which cannot know the phone's wallet. Redirects to the wallet pass if
        there is one ticket and one wallet, and otherwise to the ticket page."""
        tickets = await self._find_tickets(request)
        if tickets is None:
            return self._pages.redirect(request, f"/r/{request.params['link']}", FULL_PAGE_QUERY)
        wallets = wallets_for_device(request.headers, self._settings.current.wallets)
        path = f"/r/{tickets.access.link}"
        if len(tickets.ticket_views) == len(wallets) == 1:
            return self._pages.redirect(
                request, f"{path}/{wallets[0]}-wallet/{tickets.ticket_views[0].number}"
            )
        return self._pages.redirect(request, f"{path}/tickets")

    async def _find_tickets(self, request: HttpRequest) -> ValidTickets | None:
        try:
            return await self._tickets.load_valid_tickets(request)
        except Problem as problem:
            if problem.code != "not_found":
                raise
            return None

    @Operation(
        "GET", "/r/worker.js", "ticketWorker", "Keeps tickets", open_to=Audience.EVERYBODY, documented=False
    )
    async def worker(self, request: HttpRequest) -> HttpResponse:
        """The service worker that caches the page for offline use. Its path determines its scope."""
        response = self._pages.file("ticket_worker.js")
        response.headers.append((b"cache-control", b"public, max-age=60, immutable"))  # for a proxy
        return response


def should_show_tickets_first(access: RegistrationAccess, holder: HolderDetails, now_ms: int) -> bool:
    """Whether the link should open the tickets now, instead of the registration's page."""
    event = access.cached_event.event
    if access.registration.status is not RegistrationStatus.CONFIRMED:
        return False
    if pass_terms_of(event.spec, access.registration) or is_joined_by_link(holder.as_attended(event.spec)):
        return False  # nothing is scanned
    return event.status in (EventStatus.OPEN, EventStatus.CLOSED) and is_today(event, now_ms)


def is_today(event: Event, now_ms: int) -> bool:
    """Return whether the event is under way, starts today in its time zone, or starts within `_LEAD_TIME_MS`.

    For an event with `days`, the current or next day is checked.
    """
    spec = event.spec
    day = spec.current_day(now_ms)
    starts_ms = spec.starts_ms(day)
    if isinstance(starts_ms, UnknownTime) or is_reached(spec.ends_ms(day), now_ms):
        return False
    has_day_come = local_day(now_ms, spec.time_zone) >= local_day(starts_ms, spec.time_zone)
    return has_day_come or now_ms >= starts_ms - _LEAD_TIME_MS
