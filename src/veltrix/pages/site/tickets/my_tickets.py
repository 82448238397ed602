"""Mails a person the links to their registrations across all events, on a page and through the API. Each
organizer's registrations get a separate mail.

The response is always the same and is sent before the lookup, so it does not reveal whether an address is
registered.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

from veltrix.domain import limits
from veltrix.domain.events.event import Event
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.naming import ticket_title
from veltrix.domain.orders.registration import ACTIVE, Registration
from veltrix.domain.slots.timetable import find_slot
from veltrix.features.messaging.direct_mail_rendering import DirectMail
from veltrix.features.messaging.direct_mails import DirectMailer
from veltrix.features.messaging.mail_state import ANY_ORGANIZER
from veltrix.formats.formatting.formats import language_of, written_languages
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.locales import regional
from veltrix.formats.formatting.mail_cards import event_card
from veltrix.foundation.commands.mail_limit import Allowance, MailLimit
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.records.brandings import BrandingStore
from veltrix.foundation.schemas.personal_data import decrypt_payloads
from veltrix.foundation.schemas.registration_requests import email_spellings
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.links import Links
from veltrix.foundation.web.operations import PUBLIC, Operation, html_page
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.rate_limits import RateLimiter
from veltrix.foundation.web.requests import HttpRequest, HttpResponse
from veltrix.foundation.web.url_repair import lenient_query
from veltrix.observability.logging import get_logger
from veltrix.pages.site.common.pages import RERENDER_FIELD, Pages
from veltrix.pages.site.tickets.resend_tickets import TicketsBody
from veltrix.pages.site.tickets.ticket_finder import TicketFinder, TicketMatch
from veltrix.ports.errors import PortError
from veltrix.ports.system import Clock
from veltrix.ports.vault import Vault

_log = get_logger("registration")
_PENDING_LOOKUPS_MAX: Final = 100


class ListedRegistration(NamedTuple):
    """A registration as it is listed in the mail."""

    url: str
    title: str
    when: str
    refund_owed: bool
    one_of_several: bool
    """Whether the person has several registrations for the event.

    The mail then tells them apart by `tickets` and `registered_at`.
    """
    tickets: Sequence[tuple[int, str]]
    """The count and title of each ticket type."""
    registered_at: str
    transferred: bool = False
    """Whether the person has transferred the tickets, so that the link shows only the order."""


@dataclass(frozen=True)
class MyTicketsMail(DirectMail):
    """The links to a person's registrations with one organizer."""

    kind = NoticeKind.MY_TICKETS
    organizer: str
    registrations: Sequence[ListedRegistration]

    @property
    def url(self) -> str:
        """The URL of the mail's button; empty if the mail lists several registrations."""
        return self.registrations[0].url if len(self.registrations) == 1 else ""


class MyTicketsOperations:
    def __init__(
        self,
        vault: Vault,
        clock: Clock,
        settings: LiveSettings,
        link_builder: Links,
        brandings: BrandingStore,
        pages: Pages,
        mailer: DirectMailer,
        mail_limit: MailLimit,
        finder: TicketFinder,
    ) -> None:
        self._vault = vault
        self._clock = clock
        self._link_builder = link_builder
        self._brandings = brandings
        self._pages = pages
        self._mailer = mailer
        self._mail_limit = mail_limit
        self._finder = finder
        self._tasks: set[asyncio.Task[None]] = set()
        self._rate_limits = RateLimiter(
            clock,
            rate_per_s=1 / limits.MY_TICKETS_INTERVAL_S,
            burst=limits.MY_TICKETS_BURST,
            trusted_proxies=settings.current.trusted_proxies,
            buckets=settings.current.rate_buckets,
            name="my tickets ",
        )

    @html_page("GET", "/tickets", "myTicketsPage", Audience.EVERYBODY)
    async def page(self, request: HttpRequest) -> HttpResponse:
        """Show the form for the address, or the confirmation after it was submitted."""
        return await self._render(request, {}, sent=lenient_query(request.scope).get("done") == "sent")

    @html_page("POST", "/tickets", "myTicketsForm", Audience.EVERYBODY)
    async def send_from_page(self, request: HttpRequest) -> HttpResponse:
        values = await self._pages.fields(request)
        if RERENDER_FIELD in values:
            return await self._render(request, values)
        try:
            # Keep one character too many, so that an overlong address is refused and not cut off.
            email = values.get("email", "")[: limits.EMAIL_MAX_CHARS + 1]
            self._start_lookup(request, email, self._pages.language(request))
        except Problem as problem:
            return await self._render(request, values, problem)
        return self._pages.redirect(request, "/tickets", "&done=sent")

    @Operation(
        "POST",
        "/v1/tickets",
        "sendMyTickets",
        "Send people the links to all their registrations",
        PUBLIC,
        "Sends a mail with the links of this address, if it has any. The response does not reveal whether "
        "it has. An address gets them at most once in ten minutes, and a few times a day.",
        open_to=Audience.EVERYBODY,
        example={"email": "ada@example.org"},
        problems=("too_many_requests",),
    )
    async def send(self, request: HttpRequest, body: TicketsBody) -> None:
        self._start_lookup(request, body.email)

    def _start_lookup(self, request: HttpRequest, email: str, language: str | None = None) -> None:
        """Start the lookup in a background task. Without `language`, the mail uses the contact's locale.
        Raises `Problem` for an invalid address or too many requests."""
        canonical = email_spellings("/email", email)[0]
        wait_s = self._rate_limits.take(self._rate_limits.address(request.scope, request.headers))
        if wait_s or len(self._tasks) >= _PENDING_LOOKUPS_MAX:
            raise Problem("too_many_requests").retry_after(wait_s or limits.MY_TICKETS_INTERVAL_S)
        task = asyncio.create_task(
            self._look_up_and_send(canonical, language), name="registration/my tickets"
        )
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _look_up_and_send(self, email: str, language: str | None) -> None:
        try:
            for organizer in await self._finder.organizers():
                candidates = await self._finder.find(organizer, [email])
                if matches := [match for match in candidates if match.is_verified]:
                    await self._send_mail(organizer, email, matches, language)
        except PortError as error:
            _log.warning("tickets_not_mailed", error=str(error))

    async def _send_mail(
        self,
        organizer: str,
        email: str,
        matches: Sequence[TicketMatch],
        language: str | None,
    ) -> None:
        """Mail the links for one organizer.

        A match has a `buyer` if the person has transferred the tickets. Their encrypted data is then stored
        there, because the registration may have a new contact.
        """
        first = matches[0]
        encrypted_contact = first.registration.payload if first.buyer is None else first.buyer.payload
        (person,) = await decrypt_payloads(self._vault, first.registration.event, [encrypted_contact])
        default_locale = first.event.spec.title.default if person is None else person.locale
        locale = language or default_locale
        branding = await self._brandings.find(organizer)
        offered_languages = written_languages(branding.languages, first.event.spec.languages)
        language = regional(language_of(locale, among=offered_languages), branding.region)
        per_event = Counter(match.event.id for match in matches if match.buyer is None)
        earliest_first = sorted(matches, key=lambda match: match.event.spec.planned_start_ms())
        fmt = Formatter(language, self._clock.now_ms(), read_later=True)
        registrations = [
            ListedRegistration(
                url=self._link_builder.page(link),
                title=event.spec.title.best(locale),
                when=event_card(event.spec, locale, fmt).when,
                # The finder returns an ended registration only if it is owed a refund.
                refund_owed=former_buyer is None and registration.status not in ACTIVE,
                one_of_several=former_buyer is None and per_event[event.id] > 1,
                tickets=_ticket_counts(event, registration, language),
                registered_at=fmt.ago(registration.decided_ms, event.spec.time_zone, with_time=True),
                transferred=former_buyer is not None,
            )
            for event, registration, link, former_buyer in earliest_first[: limits.MY_TICKETS_LINKS_MAX]
        ]
        mail = MyTicketsMail(language, branding.name or organizer, registrations)
        # The period number is the deduplication key, so at most one mail is sent per period.
        period = self._clock.now_ms() // 1000 // limits.TICKET_RESEND_INTERVAL_S
        if await self._mail_limit.admit(Allowance.LINKS, email, f"{organizer} {period}"):
            await self._mailer.send(organizer, email, "", mail, dedup_key=f"my tickets {period}")

    async def _render(
        self,
        request: HttpRequest,
        values: dict[str, str],
        problem: Problem | None = None,
        *,
        sent: bool = False,
    ) -> HttpResponse:
        request.page = request.page._replace(mail_state=await self._pages.mail_states.of(ANY_ORGANIZER))
        return self._pages.render_form(
            request, "my_tickets.html", values, problem, redraws="/tickets", sent=sent
        )


def _ticket_counts(event: Event, registration: Registration, language: str) -> list[tuple[int, str]]:
    """Return the count and title of each ticket type. A group ticket counts once, without its members."""
    spec = event.spec
    titles = (
        ticket_title(spec, ticket_type, find_slot(spec, ticket.slot), language)
        for ticket in registration.priced_units()
        if not ticket.addon and (ticket_type := spec.ticket_type(ticket.ticket_type))
    )
    return [(count, title) for title, count in Counter(titles).items()]
