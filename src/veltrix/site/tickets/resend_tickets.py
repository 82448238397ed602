"""Sends people their tickets of an event again, on a page and through the API.

The answer is always the same, so nobody learns whether an address is registered.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

import msgspec

from veltrix.commands.event_cache import CachedEvent, EventCache
from veltrix.commands.rules_versions import RulesInForce
from veltrix.commands.settings import LiveSettings
from veltrix.domain import limits
from veltrix.domain.event import EventStatus
from veltrix.ports.access import Scope
from veltrix.ports.notification.admin_actions import AdminAction, AdminActionKind, AdminActions
from veltrix.ports.notification.notices import Wanted
from veltrix.ports.registration import NotificationPorts
from veltrix.ports.system import Clock
from veltrix.registrations.actions import Registrations
from veltrix.schemas.registration_requests import Email, email_spellings
from veltrix.site.common.event_view import event_view
from veltrix.site.common.forms import read_form
from veltrix.site.common.pages import FORM, REDRAW, Pages
from veltrix.web.authorization import Who
from veltrix.web.operations import BY_REF, ORGANIZER, PUBLIC, Operation, Shape, html_page
from veltrix.web.problems import Problem
from veltrix.web.rate_limits import RateLimits
from veltrix.web.requests import Answer, Call, require_type
from veltrix.web.url_repair import parameters


class TicketsBody(msgspec.Struct, forbid_unknown_fields=True):
    """Whose tickets to send."""

    email: Email


TICKETS_DECODER: Final = msgspec.json.Decoder(TicketsBody)


async def ask_for_tickets(
    clock: Clock, rules: RulesInForce, store: AdminActions, entry: CachedEvent, requests: Mapping[str, str]
) -> None:
    """Ask notification to send people their tickets. `requests` has a name for each person's (a keyed hash);
    repeating the same one does nothing.

    Raises `Problem` upgrade_in_progress: processes of an earlier release cannot read this admin action.
    """
    await rules.require_ticketing(entry.partition)
    event, now_ms = entry.event, clock.now_ms()
    wanted = Wanted(event=event.id)
    await store.add_actions(
        [
            AdminAction(
                AdminActionKind.TICKETS, event.organizer, now_ms,
                wanted=wanted, addresses=(person,), request=request,
            )
            for person, request in requests.items()
        ]
    )  # fmt: skip


class TicketsAgain:
    """Handlers for the page and the API."""

    def __init__(
        self,
        clock: Clock,
        settings: LiveSettings,
        event_cache: EventCache,
        rules: RulesInForce,
        notification_ports: NotificationPorts,
        pages: Pages,
        registrations: Registrations,
    ) -> None:
        self._clock = clock
        self._settings = settings
        self._event_cache = event_cache
        self._rules = rules
        self._registrations = registrations
        self._settings_store = notification_ports.notification_settings
        self._pages = pages
        self._asked = RateLimits(
            clock,
            1 / limits.TICKETS_ASKED_S,
            limits.TICKETS_ASKED_MAX,
            settings.current.trusted_proxies,
            settings.current.rate_times,
            "tickets ",
        )

    @html_page("GET", "/tickets/{event}", "ticketsPage", Who.EVERYBODY, "unknown_event")
    async def page(self, call: Call) -> Answer:
        """A form for the address, or the answer after it was sent."""
        return self._page(
            call, await self._event(call), {}, sent=parameters(call.scope).get("done") == "sent"
        )

    @html_page(
        "POST", "/tickets/{event}", "ticketsForm", Who.EVERYBODY, "unknown_event", "upgrade_in_progress"
    )
    async def send_from_page(self, call: Call) -> Answer:
        """Send the tickets for the address in the form."""
        require_type(call.headers.get(b"content-type"), FORM)
        values = read_form(await call.body(self._settings.current.body_max_bytes))
        entry = await self._event(call)
        if REDRAW in values:
            return self._page(call, entry, values)
        try:
            await self._send(call, entry, values.get("email", "")[: limits.EMAIL_MAX_CHARS + 1])
        except Problem as problem:
            return self._page(call, entry, values, problem)
        return self._pages.redirect(call, f"/tickets/{entry.event.id}", "&done=sent")

    @Operation(
        "POST",
        "/v1/events/{event}/tickets",
        "sendTickets",
        "Send people their tickets again",
        PUBLIC,
        "Sends a mail with the tickets of this address, if it has any. The answer does not say so. An address"
        " gets them at most once in ten minutes.",
        open_to=Who.EVERYBODY,
        body=(Shape(TicketsBody, example={"email": "ada@example.org"}),),
        answers={204: None},
        problems=("unknown_event", "too_many_requests", "upgrade_in_progress"),
    )
    async def send(self, call: Call) -> Answer:
        """Send the tickets for an address."""
        body = await call.json(TICKETS_DECODER, self._settings.current.body_max_bytes)
        await self._send(call, await self._event(call), body.email)
        return Answer(204)

    @Operation(
        "POST",
        "/v1/registrations/{ref}/tickets",
        "sendTicketsAgain",
        "Send the contact of a registration their tickets again",
        ORGANIZER,
        "The mail has all tickets of this person in the event.",
        scope=Scope.WRITE,
        keyed=True,
        answers={204: None},
        problems=(*BY_REF, "organizers_only", "upgrade_in_progress"),
    )
    async def send_of(self, call: Call) -> Answer:
        """Send the tickets, once for each Idempotency-Key."""
        await call.no_body(self._settings.current.body_max_bytes)
        subject = await self._registrations.subject(call)
        request = self._registrations.request(call, "POST", "tickets", subject)
        name = f"tickets {subject.registration.id} {request.credential} {request.key}"
        person = subject.registration.person
        await ask_for_tickets(self._clock, self._rules, self._settings_store, subject.entry, {person: name})
        return Answer(204)

    async def _event(self, call: Call) -> CachedEvent:
        entry = await self._event_cache.find(call.params["event"])
        if entry.event.status is EventStatus.DRAFT:
            raise Problem("unknown_event")
        await self._pages.brand(call, entry.event.organizer, entry.event.id)
        return entry

    async def _send(self, call: Call, entry: CachedEvent, email: str) -> None:
        """Ask notification to send them. Raises `Problem` for an invalid address, and for too many."""
        person = entry.hashes.person(email_spellings("/email", email)[0])
        client = self._asked.address(call.scope, call.headers)
        wait_s = self._asked.take(client, entry.event.id, once=person)
        if wait_s:
            raise Problem("too_many_requests").retry_after(wait_s)
        await self.send_to(entry, person)

    async def send_to(self, entry: CachedEvent, person: str) -> None:
        """Send a person their tickets, once in a while. `person` is the keyed hash of the address."""
        lately = self._clock.now_ms() // 1000 // limits.TICKETS_AGAIN_S
        request = f"tickets {entry.event.id} {person} {lately}"
        await ask_for_tickets(self._clock, self._rules, self._settings_store, entry, {person: request})

    def _page(
        self,
        call: Call,
        entry: CachedEvent,
        values: dict[str, str],
        problem: Problem | None = None,
        *,
        sent: bool = False,
    ) -> Answer:
        pages, event = self._pages, self._pages.translated(call, entry.event)
        language = pages.language(call)
        return pages.refilled(
            call,
            "tickets_again.html",
            values,
            problem,
            event=event_view(event, language, self._clock.now_ms()),
            redraws=f"/tickets/{event.id}",
            sent=sent,
        )
