"""Places the order of a complete checkout form that was submitted as a page, without the script's help.

The order takes the same path as those of the script and the API (`RegisterHandler`). This module adds what
only a browser's form needs: it asks before the same address is registered twice, replaces the buyer's unpaid
order, and moves on to the next idempotency key if the form's key is used up.
"""

from __future__ import annotations

from dataclasses import dataclass
from functools import partial

from veltrix.domain.commands import Actor, Envelope, Register
from veltrix.domain.events.event import Event
from veltrix.domain.orders.registration import Registration
from veltrix.domain.outcomes import Outcome
from veltrix.features.registrations.register import RegisterHandler
from veltrix.foundation.commands.event_cache import PUBLIC_CREDENTIAL, REGISTER_ROUTE, CachedEvent, EventCache
from veltrix.foundation.commands.gateway import CommandGateway, DecidedCommand, QueuedCommand
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.commands.submitter import RequestIdentity
from veltrix.foundation.web.headers import is_strong_key
from veltrix.foundation.web.links import Links
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, HttpResponse
from veltrix.pages.site.common.draw_view import awaits_draw
from veltrix.pages.site.common.forms import register_body_from_form
from veltrix.pages.site.common.pages import Pages
from veltrix.pages.site.event.checkout_rendering import changed_terms
from veltrix.pages.site.event.recent_registrations import RecentRegistrationCookie
from veltrix.pages.site.event.reservations import (
    KEY_ATTEMPTS_MAX,
    Reservations,
    has_ended_unpaid,
    next_idempotency_key,
)
from veltrix.ports.registration import Ports


@dataclass(slots=True)
class FormOrder:
    """An order that is being placed. If it fails, the form is shown again in the state recorded here."""

    values: dict[str, str]
    """The submitted fields, which placing the order does not change."""
    shown_total_minor: int
    has_notice: bool
    """Whether the buyer must first confirm a notice, such as one about the price or the waitlist."""
    key: str
    """The idempotency key of the current attempt."""
    reservation: Registration | None
    """The buyer's unpaid order, until it has been released."""
    allows_duplicate: bool
    """Whether to register an address that this browser has recently registered."""
    earlier_order_ms: int | None = None
    """The time of that registration, if the buyer must confirm the duplicate."""

    def use_next_key(self) -> None:
        self.key = next_idempotency_key(self.key)


class FormOrders:
    def __init__(
        self,
        ports: Ports,
        settings: LiveSettings,
        links: Links,
        event_cache: EventCache,
        gateway: CommandGateway,
        register_handler: RegisterHandler,
        pages: Pages,
        reservations: Reservations,
    ) -> None:
        self._queries = ports.queries
        self._clock = ports.clock
        self._settings = settings
        self._links = links
        self._event_cache = event_cache
        self._gateway = gateway
        self._register_handler = register_handler
        self._pages = pages
        self._reservations = reservations
        self._recent_cookie = RecentRegistrationCookie(links.signer)

    async def wait_for_turn(self, event_id: str) -> None:
        """Wait behind the orders that have arrived before. Call this before `place`."""
        await self._register_handler.queue_page_request(event_id)

    async def place(self, request: HttpRequest, shown_event: Event, order: FormOrder) -> HttpResponse | None:
        """Submit the order, and redirect to what follows.

        Returns None if the buyer must first confirm a notice, changed terms or a duplicate. The buyer's
        reservation is replaced; one that was paid meanwhile is shown instead.

        Raises `Problem`: key_reused if the form's key was used for another accepted request. If that request
        was refused, the buyer has corrected the form, and it is submitted with the next key.
        """
        cached_event = await self._event_cache.find(shown_event.id)
        event = max(shown_event, cached_event.event, key=lambda candidate: candidate.version)
        if not is_strong_key(order.key):
            raise Problem("weak_key")
        if order.values.get("form_version", "") not in ("", str(event.spec.form.version)):
            raise Problem("form_version_outdated")  # a checkbox that was not shown would count as no
        went_to_payment = await self._reservations.browser_order(request, event.id) is not None
        must_confirm = order.has_notice or bool(changed_terms(self._pages, request, order.values, event))
        for _ in range(KEY_ATTEMPTS_MAX):
            if went_to_payment and await self._reservations.is_key_spent(
                cached_event, order.key, order.values
            ):
                order.use_next_key()
                continue
            prepare = partial(self._prepare, request, event, cached_event, order)
            envelope = await request.retry_policy.retry(prepare)
            if isinstance(envelope, DecidedCommand):
                return self._pages.redirect_to_order(request, envelope)
            reservation = order.reservation
            # Release the buyer's unpaid order first, and then prepare the new order again.
            if reservation and not await self._is_repeated(envelope):
                if must_confirm:
                    return None
                if not await self._reservations.release(request, reservation, cached_event):
                    link = self._links.signer.link(reservation.id, reservation.holder)
                    return self._pages.redirect(request, f"/r/{link}/paid")
                order.reservation, order.allows_duplicate = None, True
                # An earlier command, such as the released order, has used up this key.
                if await self._queries.decision(envelope.id) is not None:
                    order.use_next_key()
                continue
            if not order.allows_duplicate:
                order.earlier_order_ms = await self._earlier_order_ms(request, event, envelope)
            if order.earlier_order_ms is not None or (must_confirm and not await self._is_repeated(envelope)):
                return None
            outcome = await self._append(request, envelope, cached_event.partition)
            if isinstance(outcome, DecidedCommand):
                return self._pages.redirect_to_order(request, outcome)
            if outcome is not None:
                return self._redirect_to_queue(request, envelope, outcome, cached_event.event)
            order.use_next_key()
        raise Problem("key_reused")

    async def _prepare(
        self, request: HttpRequest, event: Event, cached_event: CachedEvent, order: FormOrder
    ) -> Envelope | DecidedCommand:
        locale = self._pages.mail_locale(request, event)
        body = register_body_from_form(order.values, event.spec, self._pages.language(request), locale)
        identity = RequestIdentity(
            REGISTER_ROUTE, PUBLIC_CREDENTIAL, order.key[:256], is_key_generated=False, actor=Actor.REGISTRANT
        )
        return await self._register_handler.prepare_order(
            request, identity, cached_event, body, order.shown_total_minor
        )

    async def _append(
        self, request: HttpRequest, envelope: Envelope, partition: int
    ) -> DecidedCommand | QueuedCommand | None:
        """Append the command, and wait briefly. Return None if its key belongs to a refused request."""
        wait_s = self._settings.current.queue_shown_after_s
        try:
            return await request.retry_policy.retry(
                partial(self._gateway.append_and_wait, envelope, partition, wait_s, request.trace)
            )
        except Problem as problem:
            if problem.code != "key_reused":
                raise
            prior = await self._queries.decision(envelope.id)
            if prior is None:
                raise
            decision, _ = prior
            if decision.outcome is Outcome.ACCEPTED:
                raise
            return None

    def _redirect_to_queue(
        self, request: HttpRequest, envelope: Envelope, queued: QueuedCommand, event: Event
    ) -> HttpResponse:
        """Redirect to the queue page, and record the order in a cookie in case the buyer leaves and starts
        again.
        """
        receipt = self._links.receipt(envelope.id, queued.partition, queued.offset, envelope.fingerprint)
        donates = isinstance(envelope.body, Register) and event.spec.are_donations(envelope.body.ticket_types)
        query = "&entry=1" if awaits_draw(event) and not donates else ""
        response = self._pages.redirect(request, f"/d/{receipt}", query)
        if isinstance(envelope.body, Register) and not donates:
            now_ms = self._clock.now_ms()
            secure = self._settings.current.base_url.startswith("https:")
            cookie = self._recent_cookie.set_cookie_header(
                request.headers, event.id, envelope.body.person, now_ms, secure=secure, command=envelope.id
            )
            response.headers.append(cookie)
        return response

    async def _is_repeated(self, envelope: Envelope) -> bool:
        """Return whether a command with the same idempotency key and content has already been decided."""
        prior = await self._queries.decision(envelope.id)
        if prior is None:
            return False
        decision, _ = prior
        return decision.fingerprint == envelope.fingerprint

    async def _earlier_order_ms(self, request: HttpRequest, event: Event, envelope: Envelope) -> int | None:
        """Return when this browser recently registered the same address. A donation or a retry is no
        duplicate.
        """
        assert isinstance(envelope.body, Register)
        if event.spec.are_donations(envelope.body.ticket_types):
            return None
        if has_ended_unpaid(await self._reservations.browser_order(request, event.id)):
            return None
        now_ms = self._clock.now_ms()
        orders = self._recent_cookie.find_all(request.headers, event.id, envelope.body.person, now_ms)
        for at_ms, command_id in orders:
            if command_id == envelope.id:  # a second click
                return None
            # Only a queued order has a command id, and may have failed since the cookie was set.
            if not (command_id and await self._has_failed(command_id)):
                return at_ms if await self._queries.decision(envelope.id) is None else None
        return None

    async def _has_failed(self, command_id: str) -> bool:
        """Whether a queued order was refused, or has ended unpaid."""
        prior = await self._queries.decision(command_id)
        if prior is None:
            return False
        decision, _ = prior
        if decision.outcome is not Outcome.ACCEPTED:
            return True
        return has_ended_unpaid(await self._queries.registration(decision.subject))
