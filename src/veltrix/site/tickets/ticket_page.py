"""The page for the entrance: only tickets, large and bright. On the day of the event it comes first."""

from __future__ import annotations

from typing import Final

from veltrix.commands.settings import LiveSettings
from veltrix.domain.event import Event, EventStatus
from veltrix.domain.passes import cards_of
from veltrix.domain.registration import RegistrationStatus
from veltrix.formatting.formats import local_time
from veltrix.ports.system import Clock
from veltrix.registrations.actions import Subject
from veltrix.site.common.event_summary import event_facts, ticket_day
from veltrix.site.common.event_view import event_view
from veltrix.site.common.pages import Pages
from veltrix.site.tickets.valid_tickets import Held, HeldTickets
from veltrix.wallets.device_detection import wallets_of
from veltrix.web.authorization import Who
from veltrix.web.operations import Operation, html_page
from veltrix.web.problems import Problem
from veltrix.web.requests import Answer, Call

ALL: Final = "&all=1"
"""In the address of a registration's page: show it also on the day of the event."""
_BEFORE_MS: Final = 6 * 3_600_000
"""Who comes soon after midnight leaves home on the day before."""


class TicketPage:
    """Handlers of the page and of the script that keeps it on the phone."""

    def __init__(self, clock: Clock, settings: LiveSettings, pages: Pages, tickets: HeldTickets) -> None:
        self._clock = clock
        self._settings = settings
        self._pages = pages
        self._tickets = tickets

    @html_page("GET", "/r/{link}/tickets", "ticketPage", Who.HOLDER)
    async def show(self, call: Call) -> Answer:
        """The tickets of a registration, or a single one. Without any, lead to the registration."""
        pages = self._pages
        held = await self._found(call)
        if held is None:
            return pages.redirect(call, f"/r/{call.params['link']}", ALL)
        spec, language = held.event.spec, pages.language(call)
        facts, registration = event_facts(spec, language), held.subject.registration
        days = {
            seat.number: ticket_day(spec, registration.categories_of(seat.number), language)
            for seat in held.seats
        }
        answer = pages.page(
            call,
            "tickets.html",
            it=held.view,
            seats=held.seats,
            event=event_view(held.event, language, self._clock.now_ms()),
            facts=facts,
            days=days,
            day=next(iter(days.values())) if len({*days.values()}) == 1 else None,
            link=held.subject.link,
            single=held.subject.seat,
            version=registration.version,
            wallets=wallets_of(call.headers, self._settings.current.wallets),
        )
        # The phone forgets it then. It has names on it.
        answer.headers.append((b"x-keep-until", str(spec.ends_ms()).encode()))
        return answer

    @html_page("GET", "/r/{link}/wallet", "toWallet", Who.HOLDER)
    async def wallet(self, call: Call) -> Answer:
        """Mails lead here, because they do not know which wallet the phone has. A single ticket is added at
        once; of several, people choose on the page."""
        held = await self._found(call)
        if held is None:
            return self._pages.redirect(call, f"/r/{call.params['link']}", ALL)
        wallets = wallets_of(call.headers, self._settings.current.wallets)
        path = f"/r/{held.subject.link}"
        if len(held.seats) == len(wallets) == 1:
            return self._pages.redirect(call, f"{path}/{wallets[0]}-wallet/{held.seats[0].number}")
        return self._pages.redirect(call, f"{path}/tickets")

    async def _found(self, call: Call) -> Held | None:
        """The tickets, if there are any."""
        try:
            return await self._tickets.held(call)
        except Problem as problem:
            if problem.code != "not_found":
                raise
            return None

    @Operation(
        "GET", "/r/worker.js", "ticketWorker", "Keeps tickets", open_to=Who.EVERYBODY, documented=False
    )
    async def worker(self, call: Call) -> Answer:
        """The script that keeps the page for times without a network. Its path decides what it may keep."""
        return self._pages.file("ticket_worker.js")


def comes_first(subject: Subject, now_ms: int) -> bool:
    """Whether people who open the link now want to show their ticket."""
    event = subject.entry.event
    if subject.registration.status is not RegistrationStatus.CONFIRMED:
        return False
    if cards_of(event.spec, subject.registration):  # it opens no door
        return False
    return event.status in (EventStatus.OPEN, EventStatus.CLOSED) and is_today(event, now_ms)


def is_today(event: Event, now_ms: int) -> bool:
    """Whether the event takes place today, where it is; also while it lasts, and soon before it."""
    spec = event.spec
    today = local_time(now_ms, spec.time_zone)[:10]
    begun = today >= spec.starts_local[:10] or now_ms >= spec.starts_ms() - _BEFORE_MS
    return begun and now_ms < spec.ends_ms()
