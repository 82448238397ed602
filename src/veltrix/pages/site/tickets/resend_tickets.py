"""Resends a person's tickets for one event by mail, on a page and through the API.

Somebody who has lost their tickets enters their e-mail address. This module only queues a request (an
`AdminAction`), and the notification service finds the tickets and sends the mail. The request names the
address by its keyed hash, `person`.

The response is always the same, so it does not reveal whether an address is registered.
"""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from veltrix.domain import limits
from veltrix.domain.events.event import EventStatus
from veltrix.domain.orders.registration import ACTIVE
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.features.registrations.actions import RegistrationOperations
from veltrix.foundation.commands.event_cache import CachedEvent, EventCache
from veltrix.foundation.commands.mail_limit import Allowance, MailLimit
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.schemas.registration_requests import Email, email_spellings
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.operations import (
    ORGANIZER,
    PUBLIC,
    REGISTRATION_READ_ERRORS,
    Operation,
    html_page,
)
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.rate_limits import RateLimiter
from veltrix.foundation.web.requests import HttpRequest, HttpResponse
from veltrix.foundation.web.signatures import NoBody
from veltrix.foundation.web.url_repair import lenient_query
from veltrix.pages.site.common.event_view import event_view
from veltrix.pages.site.common.pages import RERENDER_FIELD, Pages
from veltrix.ports.access import Scope
from veltrix.ports.notification.admin_actions import AdminAction, AdminActionKind, AdminActions
from veltrix.ports.notification.notices import NoticeFilter
from veltrix.ports.queries import Filter, Queries
from veltrix.ports.registration import NotificationPorts
from veltrix.ports.system import Clock


class TicketsBody(msgspec.Struct, forbid_unknown_fields=True):
    """The recipient of the tickets."""

    email: Email


async def queue_ticket_resend(
    clock: Clock, store: AdminActions, cached_event: CachedEvent, keys_by_person: Mapping[str, str]
) -> None:
    """Queue admin actions that resend tickets.

    `keys_by_person` maps each address hash to an idempotency key; repeating a key does nothing.
    """
    event = cached_event.event
    now_ms = clock.now_ms()
    notice_filter = NoticeFilter(event=event.id)
    await store.add_actions(
        [
            AdminAction(
                AdminActionKind.TICKETS, event.organizer, now_ms,
                wanted=notice_filter, addresses=(person,), request=key,
            )
            for person, key in keys_by_person.items()
        ]
    )  # fmt: skip


class ResendTicketsOperations:
    def __init__(
        self,
        queries: Queries,
        clock: Clock,
        settings: LiveSettings,
        event_cache: EventCache,
        notification_ports: NotificationPorts,
        pages: Pages,
        registrations: RegistrationOperations,
        mail_limit: MailLimit,
    ) -> None:
        self._queries = queries
        self._mail_limit = mail_limit
        self._clock = clock
        self._event_cache = event_cache
        self._registrations = registrations
        self._admin_actions = notification_ports.notification_settings
        self._pages = pages
        self._rate_limits = RateLimiter(
            clock,
            rate_per_s=1 / limits.TICKET_REQUEST_INTERVAL_S,
            burst=limits.TICKET_REQUEST_BURST,
            trusted_proxies=settings.current.trusted_proxies,
            buckets=settings.current.rate_buckets,
            name="tickets ",
        )

    @html_page("GET", "/tickets/{event}", "ticketsPage", Audience.EVERYBODY, "unknown_event")
    async def page(self, request: HttpRequest) -> HttpResponse:
        """Show the form for the address, or the confirmation after it was submitted."""
        return self._render(
            request,
            await self._load_event(request),
            {},
            sent=lenient_query(request.scope).get("done") == "sent",
        )

    @html_page("POST", "/tickets/{event}", "ticketsForm", Audience.EVERYBODY, "unknown_event")
    async def send_from_page(self, request: HttpRequest) -> HttpResponse:
        values = await self._pages.fields(request)
        cached_event = await self._load_event(request)
        if RERENDER_FIELD in values:
            return self._render(request, cached_event, values)
        try:
            await self._send(request, cached_event, values.get("email", "")[: limits.EMAIL_MAX_CHARS + 1])
        except Problem as problem:
            return self._render(request, cached_event, values, problem)
        return self._pages.redirect(request, f"/tickets/{cached_event.event.id}", "&done=sent")

    @Operation(
        "POST",
        "/v1/events/{event}/tickets",
        "sendTickets",
        "Resend a person's tickets",
        PUBLIC,
        "Sends a mail with the tickets of this address, if it has any. The response does not reveal whether"
        " it has. An address gets them at most once in ten minutes, and a few times a day.",
        open_to=Audience.EVERYBODY,
        example={"email": "ada@example.org"},
        problems=("unknown_event", "too_many_requests"),
    )
    async def send(self, request: HttpRequest, body: TicketsBody) -> None:
        await self._send(request, await self._load_event(request), body.email)

    @Operation(
        "POST",
        "/v1/registrations/{ref}/tickets",
        "sendTicketsAgain",
        "Resend the tickets of a registration",
        ORGANIZER,
        "The mail has all tickets of this person in the event.",
        scope=Scope.WRITE,
        problems=(*REGISTRATION_READ_ERRORS, "organizers_only"),
    )
    async def send_for_registration(
        self, request: HttpRequest, _body: NoBody, access: RegistrationAccess
    ) -> None:
        """Resend the tickets of a registration's contact, once for each Idempotency-Key."""
        request_identity = self._registrations.build_request(request, "POST", "tickets", access)
        idempotency_key = (
            f"tickets {access.registration.id} {request_identity.credential} {request_identity.key}"
        )
        person = access.registration.person
        await queue_ticket_resend(
            self._clock, self._admin_actions, access.cached_event, {person: idempotency_key}
        )

    async def _load_event(self, request: HttpRequest) -> CachedEvent:
        cached_event = await self._event_cache.find(request.params["event"])
        if cached_event.event.status is EventStatus.DRAFT:
            raise Problem("unknown_event")
        await self._pages.load_event_branding(request, cached_event.event)
        return cached_event

    async def _send(self, request: HttpRequest, cached_event: CachedEvent, email: str) -> None:
        """Resend the tickets of an address. Raises `Problem` for an invalid address or too many requests."""
        person = cached_event.hashes.person(email_spellings("/email", email)[0])
        client = self._rate_limits.address(request.scope, request.headers)
        wait_s = self._rate_limits.take(client, cached_event.event.id, dedup_key=person)
        if wait_s:
            raise Problem("too_many_requests").retry_after(wait_s)
        await self.send_to(cached_event, person, email)

    async def send_to(self, cached_event: CachedEvent, person: str, email: str) -> None:
        """Resend the tickets that a person has as a contact or as a guest.

        Requests in the same period of `TICKET_RESEND_INTERVAL_S` share an idempotency key, and so send only
        once.
        """
        event_id = cached_event.event.id
        period = self._clock.now_ms() // 1000 // limits.TICKET_RESEND_INTERVAL_S
        registration_ids = {
            registration.id
            for query in (Filter(event_id, ACTIVE, person=person), Filter(event_id, ACTIVE, guest=person))
            for registration in await self._queries.registrations(
                query, after=-1, limit=limits.TICKET_RESEND_ORDERS_MAX
            )
        }
        mail_count = len(registration_ids)
        request_id = f"{person} {period}"
        # Each registration counts towards the address's mail limit. A request that finds none is queued too,
        # without using up the limit.
        if not mail_count or await self._mail_limit.admit(Allowance.LINKS, email, request_id, mail_count):
            idempotency_key = f"tickets {event_id} {person} {period}"
            await queue_ticket_resend(
                self._clock, self._admin_actions, cached_event, {person: idempotency_key}
            )

    def _render(
        self,
        request: HttpRequest,
        cached_event: CachedEvent,
        values: dict[str, str],
        problem: Problem | None = None,
        *,
        sent: bool = False,
    ) -> HttpResponse:
        pages = self._pages
        event = self._pages.translated(request, cached_event.event)
        language = pages.language(request)
        return pages.render_form(
            request,
            "my_tickets.html",
            values,
            problem,
            event=event_view(event, language, self._clock.now_ms()),
            redraws=f"/tickets/{event.id}",
            sent=sent,
        )
