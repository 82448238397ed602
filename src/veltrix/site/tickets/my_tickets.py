"""Mails people the links to all their registrations, whatever the event, on a page and through the API.

The answer is always the same and comes before anything is looked up, so nobody learns whether an address is
registered. Each organizer's registrations have a mail of their own.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

from veltrix.commands.settings import LiveSettings
from veltrix.domain import limits
from veltrix.domain.event import Event, EventStatus
from veltrix.domain.registration import ACTIVE, PaymentState, Registration, RegistrationStatus
from veltrix.encoding.encryption import KeyedHashes
from veltrix.formatting.formats import language_of, minute, span
from veltrix.messaging.direct_mail_rendering import DirectMail
from veltrix.messaging.direct_mails import Letters
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import PortError
from veltrix.ports.queries import Filter
from veltrix.ports.registration import Ports
from veltrix.records.brandings import BrandingStore
from veltrix.schemas.personal_data import decrypt_registrations
from veltrix.schemas.registration_requests import email_spellings
from veltrix.site.common.forms import read_form
from veltrix.site.common.pages import FORM, REDRAW, Pages
from veltrix.site.tickets.resend_tickets import TICKETS_DECODER, TicketsBody
from veltrix.web.authorization import Who
from veltrix.web.links import Links
from veltrix.web.operations import PUBLIC, Operation, Shape, html_page
from veltrix.web.problems import Problem
from veltrix.web.rate_limits import RateLimits
from veltrix.web.requests import Answer, Call, require_type
from veltrix.web.url_repair import parameters

_log = get_logger("registration")
_PAGE: Final = 50
_WAITING_MAX: Final = 100
_ASKED_AT_ONCE: Final = 10
_ENDED: Final = frozenset(RegistrationStatus) - ACTIVE - {RegistrationStatus.REFUSED}
_OWED: Final = frozenset({PaymentState.REFUND_OWED})


class _Coming(NamedTuple):
    """An event for which people may need their tickets, and how addresses are hashed there."""

    event: str
    hashes: KeyedHashes


class ListedRegistration(NamedTuple):
    """A registration in the mail. If it is `one_of_several` for its event, `tickets` (counts and names of
    ticket types) and `registered_at` tell it from the others."""

    url: str
    title: str
    when: str
    refund_owed: bool
    one_of_several: bool
    tickets: Sequence[tuple[int, str]]
    registered_at: str


@dataclass(frozen=True)
class MyTicketsMail(DirectMail):
    """The links to a person's registrations with one organizer."""

    template = "my_tickets"
    organizer: str
    registrations: Sequence[ListedRegistration]


class MyTickets:
    """Handlers for the page and the API."""

    def __init__(
        self,
        ports: Ports,
        settings: LiveSettings,
        link_builder: Links,
        brandings: BrandingStore,
        pages: Pages,
        letters: Letters,
    ) -> None:
        self._ports = ports
        self._settings = settings
        self._link_builder = link_builder
        self._brandings = brandings
        self._pages = pages
        self._letters = letters
        self._tasks: set[asyncio.Task[None]] = set()
        self._one_at_a_time = asyncio.Lock()
        self._coming: dict[str, list[_Coming]] = {}
        self._fresh_until_s = float("-inf")
        self._asked = RateLimits(
            ports.clock,
            1 / limits.MY_TICKETS_ASKED_S,
            limits.MY_TICKETS_ASKED_MAX,
            settings.current.trusted_proxies,
            settings.current.rate_times,
            "my tickets ",
        )

    @html_page("GET", "/tickets", "myTicketsPage", Who.EVERYBODY)
    async def page(self, call: Call) -> Answer:
        """A form for the address, or the answer after it was sent."""
        return self._page(call, {}, sent=parameters(call.scope).get("done") == "sent")

    @html_page("POST", "/tickets", "myTicketsForm", Who.EVERYBODY)
    async def send_from_page(self, call: Call) -> Answer:
        """Mail the links of the address in the form."""
        require_type(call.headers.get(b"content-type"), FORM)
        values = read_form(await call.body(self._settings.current.body_max_bytes))
        if REDRAW in values:
            return self._page(call, values)
        try:
            email = values.get("email", "")[: limits.EMAIL_MAX_CHARS + 1]
            self._ask(call, email, self._pages.language(call))
        except Problem as problem:
            return self._page(call, values, problem)
        return self._pages.redirect(call, "/tickets", "&done=sent")

    @Operation(
        "POST",
        "/v1/tickets",
        "sendMyTickets",
        "Send people the links to all their registrations",
        PUBLIC,
        "Sends a mail with the links of this address, if it has any. The answer does not say so. An address"
        " gets them at most once in ten minutes.",
        open_to=Who.EVERYBODY,
        body=(Shape(TicketsBody, example={"email": "ada@example.org"}),),
        answers={204: None},
        problems=("too_many_requests",),
    )
    async def send(self, call: Call) -> Answer:
        """Mail the links of an address."""
        body = await call.json(TICKETS_DECODER, self._settings.current.body_max_bytes)
        self._ask(call, body.email)
        return Answer(204)

    def _ask(self, call: Call, email: str, language: str | None = None) -> None:
        """Look for registrations after the answer. Without `language`, the mail has that of the person.
        Raises `Problem`: invalid address, too many requests."""
        canonical = email_spellings("/email", email)[0]
        wait_s = self._asked.take(self._asked.address(call.scope, call.headers))
        if wait_s or len(self._tasks) >= _WAITING_MAX:
            raise Problem("too_many_requests").retry_after(wait_s or limits.MY_TICKETS_ASKED_S)
        task = asyncio.create_task(self._send(canonical, language), name="registration/my tickets")
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _send(self, email: str, language: str | None) -> None:
        """Mail the links, one person after the other: people who register come first."""
        async with self._one_at_a_time:
            try:
                await self._look()
                for organizer in self._coming:
                    if found := await self._found(organizer, email):
                        await self._write(organizer, email, found, language)
            except PortError as error:
                _log.warning("tickets_not_mailed", error=str(error))

    async def _found(self, organizer: str, email: str) -> list[tuple[Event, Registration, str]]:
        """This person's registrations for events that are not over, each with their link."""
        coming, found = self._coming[organizer], list[tuple[Event, Registration, str]]()
        for at in range(0, len(coming), _ASKED_AT_ONCE):
            asked = [self._of_event(each, email) for each in coming[at : at + _ASKED_AT_ONCE]]
            for of_event in await asyncio.gather(*asked):
                found += of_event
            await asyncio.sleep(0)  # a ledger in a file answers at once, and others want to register
        return found

    async def _of_event(self, coming: _Coming, email: str) -> list[tuple[Event, Registration, str]]:
        """This person's registrations for one event."""
        queries, person = self._ports.queries, coming.hashes.person(email)
        links: list[tuple[Registration, str]] = []
        for wanted in (
            Filter(coming.event, ACTIVE, person=person),
            Filter(coming.event, ACTIVE, guest=person),
            Filter(coming.event, _ENDED, person=person, payments=_OWED),  # their page says how it comes back
        ):
            for each in await queries.registrations(wanted, -1, limits.TICKETS_AGAIN_MAX):
                links += [(each, link) for link in self._links(each, person, guest=wanted.guest is not None)]
        view = await queries.event(coming.event) if links else None
        return [] if view is None else [(view.event, registration, link) for registration, link in links]

    async def _look(self) -> None:
        """Read which events are coming, unless that was done a moment ago."""
        ports, now_s = self._ports, self._ports.clock.monotonic_s()
        if now_s < self._fresh_until_s:
            return
        found: dict[str, list[_Coming]] = {}
        for organizer in await ports.queries.organizers(limits.PAGE_MAX_ROWS):
            found[organizer], after = [], ""
            while page := await ports.queries.events(organizer, after, _PAGE):
                after, now_ms = page[-1].event.id, ports.clock.now_ms()
                coming = [each.event for each in page if _is_coming(each.event, now_ms)]
                keys = await ports.vault.keys([each.hash_key for each in coming]) if coming else {}
                found[organizer] += [
                    _Coming(each.id, KeyedHashes(keys[each.hash_key]))
                    for each in coming
                    if each.hash_key in keys
                ]
                await asyncio.sleep(0)
                if len(page) < _PAGE:
                    break
        self._coming, self._fresh_until_s = found, now_s + limits.MY_TICKETS_FRESH_S

    def _links(self, registration: Registration, person: str, *, guest: bool) -> list[str]:
        """The links that this person has to a registration: as its contact, or to their own tickets."""
        signer = self._link_builder.signer
        if not guest:
            return [signer.link(registration.id, registration.holder)]
        return [
            signer.seat_link(registration.id, seat.number, seat.holder)
            for seat in registration.tickets()
            if seat.person == person and registration.person != person
        ]

    async def _write(
        self,
        organizer: str,
        email: str,
        found: Sequence[tuple[Event, Registration, str]],
        language: str | None,
    ) -> None:
        (opened,) = await decrypt_registrations(self._ports.vault, [found[0][1]])
        known = found[0][0].spec.title.default if opened.person is None else opened.person.locale
        locale = language or known
        language = language_of(locale)
        branding = await self._brandings.find(organizer)
        per_event = Counter(event.id for event, _, _ in found)
        earliest_first = sorted(found, key=lambda entry: entry[0].spec.starts_ms())
        registrations = [
            ListedRegistration(
                url=self._link_builder.page(link),
                title=event.spec.title.best(locale),
                when=span(event.spec.starts_ms(), event.spec.ends_ms(), event.spec.time_zone, language),
                refund_owed=registration.status not in ACTIVE,
                one_of_several=per_event[event.id] > 1,
                tickets=_ticket_counts(event, registration, language),
                registered_at=minute(registration.decided_ms, event.spec.time_zone, language),
            )
            for event, registration, link in earliest_first[: limits.MY_TICKETS_LINKS_MAX]
        ]
        mail = MyTicketsMail(language, branding.name or organizer, registrations)
        lately = self._ports.clock.now_ms() // 1000 // limits.TICKETS_AGAIN_S
        await self._letters.send(organizer, email, "", mail, once=f"my tickets {lately}")

    def _page(
        self, call: Call, values: dict[str, str], problem: Problem | None = None, *, sent: bool = False
    ) -> Answer:
        return self._pages.refilled(call, "my_tickets.html", values, problem, redraws="/tickets", sent=sent)


def _ticket_counts(event: Event, registration: Registration, language: str) -> list[tuple[int, str]]:
    counts = []
    for key, count in Counter(ticket.category for ticket in registration.tickets()).items():
        category = event.spec.category(key)
        counts.append((count, key if category is None else category.title.best(language)))
    return counts


def _is_coming(event: Event, now_ms: int) -> bool:
    """Whether people may still need their tickets, or what they paid."""
    return event.status is not EventStatus.DRAFT and event.spec.ends_ms() + limits.MY_TICKETS_KEPT_MS > now_ms
