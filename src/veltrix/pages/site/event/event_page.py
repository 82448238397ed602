"""The checkout: an event's public page with the ticket selection, then the buyer's details, then the order.

Both steps use the event's URL; the second adds `?step=details`. They work without JavaScript: whenever more
input is needed, a step is rendered again with the submitted form `values`, in which `s0.category` is the
first ticket's type. A hidden idempotency key makes resubmitting safe.

A complete form becomes a command (`Envelope`), whose id derives from that key. The command is queued, and
then accepted or refused in a stored decision. If the buyer came back from the payment page, the new order
replaces their unpaid one, the reservation (`request.last_order`).

Pages without personal data are cached and contain no key, so their script generates one. The details step is
therefore cached only if the script requests it with `js=1`.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Sequence
from functools import partial
from typing import Any, Final

import msgspec
from markupsafe import Markup

from veltrix.domain import limits
from veltrix.domain.commands import Actor, Envelope, Register
from veltrix.domain.events.event import Event, EventSpec, EventStatus, QuestionScope
from veltrix.domain.identifiers import EVENT, SERIES
from veltrix.domain.money.pricing import (
    AppliedCode,
    Quote,
)
from veltrix.domain.orders.registration import Registration, Source
from veltrix.domain.outcomes import Outcome, Refusal
from veltrix.domain.passes import NO_DATES_LEFT
from veltrix.features.events.seat_availability import SeatAvailability
from veltrix.features.registrations.register import RegisterHandler
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.number_parsing import whole_number
from veltrix.formats.formatting.schedules import describe_event_days
from veltrix.foundation.commands.event_cache import PUBLIC_CREDENTIAL, REGISTER_ROUTE, CachedEvent, EventCache
from veltrix.foundation.commands.gateway import CommandGateway, DecidedCommand, QueuedCommand
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.commands.submitter import RequestIdentity
from veltrix.foundation.schemas.events import seats_out
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.headers import is_strong_key
from veltrix.foundation.web.links import Links
from veltrix.foundation.web.multipart import is_multipart
from veltrix.foundation.web.operations import Operation, html_page
from veltrix.foundation.web.problem_codes import STATUS
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, HttpResponse, Invitee, json_response
from veltrix.foundation.web.url_repair import lenient_query
from veltrix.pages.kit.seat_maps import SeatMap
from veltrix.pages.site.common.cover_images import event_cover
from veltrix.pages.site.common.draw_view import awaits_draw
from veltrix.pages.site.common.event_summary import event_venue, programme, remote_times
from veltrix.pages.site.common.event_view import (
    EventPageView,
    describe_changes,
    event_view,
    terms_fingerprint,
)
from veltrix.pages.site.common.forms import (
    QUANTITY_PREFIX,
    apply_quantities,
    copy_first_ticket,
    is_decided,
    lacks_fields,
    register_body_from_form,
    requested_ticket_count,
    ticket_questions,
)
from veltrix.pages.site.common.page_cache import RenderedPage
from veltrix.pages.site.common.pages import (
    EMBED_PATH_PREFIX,
    RERENDER_FIELD,
    Pages,
    forces_light_theme,
    is_framed,
)
from veltrix.pages.site.common.slot_fields import SLOT_FIELD
from veltrix.pages.site.common.ticket_types import (
    ON_SALE,
    TicketTypeAvailability,
    would_be_waitlisted,
)
from veltrix.pages.site.event.checkout_rendering import SLOTS_NOTICE, Feedback, offered_page, render_checkout
from veltrix.pages.site.event.checkout_view import Checkout, has_too_low_price, quote_form
from veltrix.pages.site.event.code_checks import CODE_MAX_CHARS, NO_CODE, AccessCodeCheck, CodeChecks
from veltrix.pages.site.event.countdown import countdown_of
from veltrix.pages.site.event.event_list import PublicEventListPages
from veltrix.pages.site.event.event_views import EventViews
from veltrix.pages.site.event.page_metadata import event_head
from veltrix.pages.site.event.recent_registrations import RecentRegistrationCookie
from veltrix.pages.site.event.reservations import (
    KEY_ATTEMPTS_MAX,
    Reservations,
    has_code,
    has_ended_unpaid,
    is_reservation,
    next_idempotency_key,
    without_reservation,
)
from veltrix.pages.site.event.seat_selection import checkout_map, keep_reserved_seats
from veltrix.pages.site.event.shown_state import edition, free_seats_display_cap, shown_state
from veltrix.pages.site.event.slot_selection import SlotSelection
from veltrix.ports.queries import EventView
from veltrix.ports.registration import Ports

_DETAILS: Final = "details"
_TICKETS: Final = "tickets"
_SELECTION_FIELDS: Final = ("step", "seats", "s0.category", "code", "new_code", "payment", "replaces")
"""The form fields that a URL may preset, besides the quantities."""
_PERSONAL_FIELDS: Final = frozenset({"code", "new_code", "replaces"})
"""A page whose URL has one of these is never cached."""
_PREVIEW_NOTICE: Final = "preview"
"""The `notice` of a page that previews a draft."""
_PRICE_NOTICE: Final = "price_now"
"""The `notice` that asks the buyer to confirm a changed price."""


class EventPages:
    def __init__(  # noqa: PLR0913, PLR0917 - it connects all parts of the checkout
        self,
        ports: Ports,
        settings: LiveSettings,
        links: Links,
        event_cache: EventCache,
        gateway: CommandGateway,
        codes: CodeChecks,
        register_handler: RegisterHandler,
        pages: Pages,
        lists: PublicEventListPages,
        views: EventViews,
        reservations: Reservations,
        availability: SeatAvailability,
    ) -> None:
        self._ports = ports
        self._settings = settings
        self._links = links
        self._event_cache = event_cache
        self._gateway = gateway
        self._codes = codes
        self._lists = lists
        self._register_handler = register_handler
        self._pages = pages
        self._views = views
        self._availability = availability
        self._reservations = reservations
        self._recent_cookie = RecentRegistrationCookie(links.signer)

    @html_page("GET", "/e/{event}", "eventPage", Audience.EVERYBODY)
    @html_page("GET", "/e/{organizer}/{slug}", "eventPageBySlug", Audience.EVERYBODY)
    async def show(self, request: HttpRequest) -> HttpResponse:
        """Show an event, a series or an organizer's event list, depending on the path."""
        event_or_organizer = request.params.get("event", "")
        if "slug" not in request.params and not event_or_organizer.startswith(EVENT):
            return await self._lists.page(request, event_or_organizer)
        if request.params.get("slug", "").startswith(SERIES):
            return await self._lists.series.page(request, request.params["organizer"], request.params["slug"])
        response = await self.event(request)
        if "slug" in request.params and request.series_path:
            event = (await self._view(request, {}, recent=True)).event
            has_choices = bool(_selection_from_query(lenient_query(request.scope)))
            if await self._lists.series.replaces_event_page(event, has_choices=has_choices):
                return self._pages.redirect(request, request.series_path)
        return response

    async def event(self, request: HttpRequest) -> HttpResponse:
        query = lenient_query(request.scope)
        values = _selection_from_query(query)
        step = _DETAILS if values.get("step") == _DETAILS else _TICKETS
        is_public = request.invitee is None and _PERSONAL_FIELDS.isdisjoint(values)
        if is_public and (step == _TICKETS or query.get("js") == "1"):
            return await self._public_page(request, values, step)
        view = await (
            self._view(request, values, recent=True) if "step" in values else self._views.view(request)
        )
        values.pop("replaces", None)
        apply_quantities(values, view.event.spec)
        keep_reserved_seats(values, view.event.spec, request.last_order)
        code = await self._codes.check(request, view, values)
        return self._render(request, view, values, code=code, step=step)

    async def _view(self, request: HttpRequest, values: dict[str, str], *, recent: bool = False) -> EventView:
        """Load the event, counting the visitor's own reserved seats as free.

        `recent` allows a cached view.
        """
        view = await (self._views.recent(request) if recent else self._views.view(request))
        request.last_order = await self._reservations.own_order(request, view.event.id, values)
        if recent and request.last_order is not None:
            view = await self._views.view(request)
        return without_reservation(view, request.last_order)

    @html_page("GET", "/reserved/{event}", "reservationNotice", Audience.EVERYBODY)
    async def reservation_notice(self, request: HttpRequest) -> HttpResponse:
        """Serve the notice about the visitor's unpaid order, which a script inserts into cached pages."""
        key = request.headers.get(b"idempotency-key", b"").decode("latin-1")
        query = lenient_query(request.scope)
        proof = {"key": key, "replaces": query.get("replaces", "")}
        event = (await self._view(request, proof, recent=True)).event
        notice = self._reservations.notice(request.last_order, event, query.get("code", "")[:CODE_MAX_CHARS])
        if notice is None:
            return HttpResponse(204, b"")
        path = f"/e/{request.branding.alias or event.organizer}/{event.spec.slug}"
        return self._pages.page(request, "reservation.html", reservation=notice, path=path)

    @Operation(
        "GET", "/seats/{event}", "freeSeats", "The free seats, for open pages", documented=False,
        open_to=Audience.EVERYBODY,
    )  # fmt: skip
    async def free_seats(self, request: HttpRequest) -> HttpResponse:
        """Serve the free seats. They may be some seconds old, so that a proxy can answer all open tabs."""

        async def render() -> RenderedPage:
            seats = msgspec.to_builtins(seats_out(view))
            # Open pages compare this value with their own to notice that they are outdated.
            seats["edition"] = edition(view.event, self._ports.clock.now_ms())
            return RenderedPage(json_response(seats), [view.event.spec])

        view = await self._views.recent_event(request)
        return await self._pages.cache.respond(
            request, render, fresh_s=limits.EVENT_PAGE_FRESH_S, sources=view.next_offset
        )

    @Operation(
        "GET", "/time", "serverTime", "The time, for countdowns", documented=False,
        open_to=Audience.EVERYBODY, always_served=True,
    )  # fmt: skip
    async def time(self, request: HttpRequest) -> HttpResponse:
        """Serve the server's time, uncached. Rate limiting would cost as much as responding."""
        return json_response({"now_ms": self._ports.clock.now_ms()})

    def preview(self, request: HttpRequest, view: EventView) -> HttpResponse:
        """Render the page of an event that is not public, with registration disabled."""
        return self._render(request, view, {}, notice=_PREVIEW_NOTICE, step=_TICKETS)

    @html_page("POST", "/e/{event}", "eventForm", Audience.EVERYBODY)
    @html_page("POST", "/e/{organizer}/{slug}", "eventFormBySlug", Audience.EVERYBODY)
    async def register(self, request: HttpRequest) -> HttpResponse:
        """Register from the submitted form. Submitting the same form again does not register twice."""
        if is_multipart(request):
            values = await self._pages.fields_with_files(request, (await self._views.view(request)).event)
        else:
            values = await self._pages.fields(request)
        view = await self._view(request, values, recent=RERENDER_FIELD in values)
        if request.date_shortage == NO_DATES_LEFT:
            return self._render(request, view, values, status=409)
        added_indexes = apply_quantities(values, view.event.spec)
        code = await self._codes.check(request, view, values)
        # The visitor only asked for an updated form, for example to go back or to apply an access code.
        if RERENDER_FIELD in values or code.is_new:
            redraw = values.get(RERENDER_FIELD, "")
            copy_first_ticket(values, redraw, view.event.spec.categories)
            step = _TICKETS if redraw == _TICKETS and values.get("step") != _DETAILS else _DETAILS
            seat_map = None
            spec = view.event.spec
            keep_reserved_seats(values, spec, request.last_order)
            if redraw == "spots" and spec.choose_spots:
                occupancy = await self._availability.occupancy(view.event)
                seat_map = checkout_map(
                    spec, occupancy, values, self._pages.language(request), request.last_order
                )
            return self._render(request, view, values, code=code, step=step, seat_map=seat_map)
        if code.blocks_form:
            return self._render(request, view, values, status=STATUS[code.fault], code=code)
        # The visitor set all quantities to zero.
        if values.get("s0.category") == "" and any(name.startswith(QUANTITY_PREFIX) for name in values):
            return self._render(request, view, values, code=code)
        if _lacks_tickets(values, view.event.spec) or _new_tickets_need_input(
            values, added_indexes, view.event.spec
        ):
            return self._render(request, view, values, notice="seats_added", code=code)
        indexes = range(requested_ticket_count(values, limits.SEATS_PER_REGISTRATION_MAX))
        if any(lacks_fields(values, index, view.event.spec) for index in indexes):
            return self._render(request, view, values, notice="fields_added", code=code)
        tickets = [values.get(f"s{index}.category", "") for index in indexes]
        if has_too_low_price(values, tickets, view.event.spec, self._pages.language(request)):
            return self._render(request, view, values, status=422, code=code)
        if not values.get("key"):  # a cached form, without its script
            return self._render(request, view, values, notice="check_order", code=code)
        return await self._place_order(request, view, values, code, tickets)

    async def _place_order(
        self, request: HttpRequest, view: EventView, values: dict[str, str], code: AccessCodeCheck,
        tickets: list[str],
    ) -> HttpResponse:  # fmt: skip
        """Submit a complete form, or show it again if price or availability differ from what the buyer
        saw.
        """
        reservation = _own_reservation(request)
        if reservation is not None and has_code(reservation) and not values.get("code"):
            return self._render(request, view, values, status=409, notice="reserved_code", step=_TICKETS)
        fmt, notice = self._pages.formatter(request), ""
        shown_minor = _shown_total_minor(view, values, tickets, code.applied, fmt)
        current_quote = quote_form(view, values, tickets, code.applied, fmt)
        slots = SlotSelection(view, values, tickets, fmt)
        if slots.entry_fault or slots.faults:
            notice = SLOTS_NOTICE
        elif _has_changed_price_step(current_quote, tickets) or (
            current_quote.total_minor > shown_minor and not code.fault
        ):
            notice = _PRICE_NOTICE
        # `gets=seat` means that the form promised a seat.
        elif values.get(f"gets.{values.get('s0.category')}", values.get("gets")) == "seat" and (
            slots.waits or self._would_be_waitlisted(request, view, code, tickets)
        ):
            notice = "waits_now"
        if notice != _PRICE_NOTICE and self._would_lose_reservation(request, view, code, tickets):
            notice = "reserved_stays"
        try:
            redirect = await self._submit_registration(
                request, values, view, shown_minor, has_notice=bool(notice)
            )
        except Problem as problem:
            if is_decided(problem):  # a recorded refusal uses up the idempotency key
                values["key"] = next_idempotency_key(values["key"])
                view = await self._view(request, values)  # free seats may have changed
                code = await self._codes.check(request, view, values)
                latest = quote_form(view, values, tickets, code.applied, self._pages.formatter(request))
                costs_more = problem.code == Refusal.PRICE_REFUSED and latest.total_minor > shown_minor
                if problem.code != "key_reused" and (costs_more or _has_changed_price_step(latest, tickets)):
                    return self._render(request, view, values, status=409, notice=_PRICE_NOTICE, code=code)
            if problem.code == Refusal.ACCESS_CODE_USED_UP and code.applied is not None:
                return self._render(
                    request,
                    view,
                    values,
                    status=problem.status,
                    notice="code_too_few",
                    code=code,
                    step=_TICKETS,
                )
            if problem.code == "key_reused":
                values["again"] = "yes"  # this notice already asks for confirmation
                return self._render(request, view, values, status=409, notice="sent_before", code=code)
            return self._render(request, view, values, problem, code=code)
        if redirect is None:
            notice = "" if values.get("registered") and notice != _PRICE_NOTICE else notice
            return self._render(
                request, await self._view(request, values), values, status=409, notice=notice, code=code
            )
        return redirect

    async def _public_page(self, request: HttpRequest, selection: dict[str, str], step: str) -> HttpResponse:
        """Serve a checkout step without personal data from the page cache."""
        view = await (self._views.recent(request) if "step" in selection else self._views.view(request))

        async def render() -> RenderedPage:
            apply_quantities(selection, view.event.spec)
            response = self._render(request, view, selection, step=step, is_shared=True)
            return RenderedPage(response, [view.event.spec])

        waitlist = view.event.spec.waitlist
        # Counts may change with every order.
        shows_counts = view.waiting or view.event.spec.slot_rows or _shows_seats_only(request)
        # The cached page is rendered again when any of these values changes.
        sources = (
            view.event.id,
            view.event.version,
            view.event.draw,
            [min(pool.free, free_seats_display_cap(view.event.spec)) for pool in view.pools],
            view.waiting > 0,
            waitlist is not None and view.waiting >= waitlist.size,
            request.branding,
            request.mail_state,
            request.presentation,
            request.embedding_sites,
            request.test_mode_notice,
            request.course,
            request.date_shortage,
            request.series_path,
            request.invoice_form_settings,
        )
        return await self._pages.cache.respond(
            request,
            render,
            fresh_s=limits.CHECKOUT_VIEW_FRESH_S if shows_counts else limits.EVENT_PAGE_FRESH_S,
            sources=sources,
            query=repr((sorted(selection.items()), forces_light_theme(request))),
        )

    def _would_be_waitlisted(
        self, request: HttpRequest, view: EventView, code: AccessCodeCheck, tickets: Sequence[str]
    ) -> bool:
        """Whether a registration for these ticket types would be waitlisted now."""
        language = self._pages.language(request)
        now_ms = self._ports.clock.now_ms()
        page_view = event_view(view.event, language, now_ms, view.pools, view.waiting, code.applied)
        offered = {
            ticket_type.key
            for ticket_type in page_view.orderable
            if ticket_type.offer is not TicketTypeAvailability.FULL
        }
        return page_view.waits or (offered.issuperset(tickets) and would_be_waitlisted(view, tickets))

    def _would_lose_reservation(
        self, request: HttpRequest, view: EventView, code: AccessCodeCheck, tickets: Sequence[str]
    ) -> bool:
        """Return whether the buyer would give up an existing reservation without getting the new tickets."""
        if request.last_order is None or not is_reservation(request.last_order):
            return False
        language = self._pages.language(request)
        now_ms = self._ports.clock.now_ms()
        page_view = event_view(view.event, language, now_ms, view.pools, view.waiting, code.applied)
        if page_view.closed or page_view.opens or page_view.waits or code.fault:
            return True
        offered = {ticket.key: ticket for ticket in page_view.orderable if ticket.offer in ON_SALE}
        if not offered.keys() >= set(tickets) or (page_view.needs_code and code.applied is None):
            return True
        needed = Counter(pool for key in tickets for pool in offered[key].pools)
        return any(pool.free < needed[pool.key] for pool in view.pools)

    async def _submit_registration(
        self,
        request: HttpRequest,
        values: dict[str, str],
        view: EventView,
        shown_minor: int,
        *,
        has_notice: bool,
    ) -> HttpResponse | None:
        """Submit the registration, and redirect to what follows.

        Returns None if the visitor must confirm first: the event's terms have changed, there is a notice
        about a price or the waitlist, or this browser recently registered the same address (then
        `values["registered"]` is set to the time). The buyer's reservation is replaced; one that was paid
        meanwhile is shown instead.

        Raises `Problem`: key_reused if the form's key was used for another accepted request. If that request
        was refused, the visitor has corrected the form, and it is submitted with the next key.
        """
        cached_event = await self._event_cache.find(view.event.id)
        event = max(view.event, cached_event.event, key=lambda candidate: candidate.version)
        has_ordered = await self._reservations.browser_order(request, event.id) is not None
        wait_s = self._settings.current.queue_shown_after_s
        for _ in range(KEY_ATTEMPTS_MAX):
            envelope = await self._build_envelope(request, values, event, cached_event)
            await self._register_handler.limit_total(cached_event, envelope, shown_minor)
            changed = has_notice or bool(self._changed_terms(request, values, event))
            if has_ordered and await self._reservations.is_key_spent(cached_event, values):
                values["key"] = next_idempotency_key(values["key"])
                continue
            if (reservation := _own_reservation(request)) and not await self._is_repeated(envelope):
                if changed:
                    return None
                if not await self._reservations.release(request, reservation, cached_event):
                    link = self._links.signer.link(reservation.id, reservation.holder)
                    return self._pages.redirect(request, f"/r/{link}/paid")
                request.last_order, values["again"] = None, "yes"
                if await self._ports.queries.decision(envelope.id) is not None:
                    values["key"] = next_idempotency_key(values["key"])
                continue
            if await self._must_confirm(request, values, event, envelope, changed=changed):
                return None
            try:
                outcome = await request.retry_policy.retry(
                    partial(
                        self._gateway.append_and_wait, envelope, cached_event.partition, wait_s, request.trace
                    )
                )
            except Problem as problem:
                if problem.code != "key_reused":
                    raise
                prior_decision = await self._ports.queries.decision(envelope.id)
                if prior_decision is None or prior_decision[0].outcome is Outcome.ACCEPTED:
                    raise
                values["key"] = next_idempotency_key(values["key"])
                continue
            if isinstance(outcome, DecidedCommand):
                return self._pages.redirect_to_order(request, outcome)
            return self._redirect_to_queue(request, envelope, outcome, cached_event.event)
        raise Problem("key_reused")

    def _redirect_to_queue(
        self, request: HttpRequest, envelope: Envelope, queued: QueuedCommand, event: Event
    ) -> HttpResponse:
        """Redirect to the queue page, and record the order in a cookie in case the buyer leaves and starts
        again.
        """
        receipt = self._links.receipt(envelope.id, queued.partition, queued.offset, envelope.fingerprint)
        donates = isinstance(envelope.body, Register) and event.spec.are_donations(envelope.body.categories)
        query = "&entry=1" if awaits_draw(event) and not donates else ""
        response = self._pages.redirect(request, f"/d/{receipt}", query)
        if isinstance(envelope.body, Register) and not donates:
            now_ms = self._ports.clock.now_ms()
            secure = self._settings.current.base_url.startswith("https:")
            cookie = self._recent_cookie.set_cookie_header(
                request.headers, event.id, envelope.body.person, now_ms, secure=secure, command=envelope.id
            )
            response.headers.append(cookie)
        return response

    async def _must_confirm(
        self, request: HttpRequest, values: dict[str, str], event: Event, envelope: Envelope, *, changed: bool
    ) -> bool:
        """Return whether the buyer must confirm a duplicate order or changed terms.

        A retry needs no confirmation.
        """
        earlier_ms = await self._registered_before(request, values, event, envelope)
        if earlier_ms is not None and await self._ports.queries.decision(envelope.id) is None:
            values["registered"] = str(earlier_ms)
            return True
        return changed and not await self._is_repeated(envelope)

    async def _is_repeated(self, envelope: Envelope) -> bool:
        """Return whether a command with the same idempotency key and content has already been decided."""
        prior = await self._ports.queries.decision(envelope.id)
        return prior is not None and prior[0].fingerprint == envelope.fingerprint

    async def _registered_before(
        self, request: HttpRequest, values: dict[str, str], event: Event, envelope: Envelope
    ) -> int | None:
        """When this browser recently registered the same address; None if it did not, or if the visitor
        confirmed the repetition or only donates."""
        if (
            values.get("again")
            or has_ended_unpaid(await self._reservations.browser_order(request, envelope.event))
            or not isinstance(envelope.body, Register)
            or event.spec.are_donations(envelope.body.categories)
        ):
            return None
        now_ms = self._ports.clock.now_ms()
        orders = self._recent_cookie.find_all(request.headers, envelope.event, envelope.body.person, now_ms)
        for at_ms, command_id in orders:
            if command_id == envelope.id:  # a second click
                return None
            if not (command_id and await self._has_failed(command_id)):
                return at_ms
        return None

    async def _has_failed(self, command_id: str) -> bool:
        """Whether a queued order was refused, or has ended unpaid."""
        prior = await self._ports.queries.decision(command_id)
        # `prior[0]` is the decision, and its subject is the registration's id.
        return prior is not None and (
            prior[0].outcome is not Outcome.ACCEPTED
            or has_ended_unpaid(await self._ports.queries.registration(prior[0].subject))
        )

    async def _build_envelope(
        self, request: HttpRequest, values: dict[str, str], event: Event, cached_event: CachedEvent
    ) -> Envelope:
        """Build the registration command from the form. Raises `Problem`."""
        key = values.get("key", "")
        form = event.spec.form
        if not is_strong_key(key):
            raise Problem("weak_key")
        if values.get("form_version", "") not in ("", str(form.version)):
            raise Problem("form_version_outdated")  # a checkbox that was not shown would count as no
        locale = self._pages.mail_locale(request, event)
        body = register_body_from_form(values, event.spec, self._pages.language(request), locale)
        request_identity = RequestIdentity(
            REGISTER_ROUTE, PUBLIC_CREDENTIAL, key[:256], False, Actor.REGISTRANT
        )
        envelope = await self._register_handler.build_envelope(
            request_identity, cached_event, body, Source.PUBLIC, locale
        )
        await self._register_handler.limit_unpaid(request, cached_event, envelope, body.contact.email)
        return envelope

    def _render(
        self, request: HttpRequest, view: EventView, values: dict[str, str], problem: Problem | None = None,
        status: int = 200, notice: str = "", code: AccessCodeCheck = NO_CODE, *, step: str = _DETAILS,
        is_shared: bool = False, seat_map: SeatMap | None = None,
    ) -> HttpResponse:  # fmt: skip
        """Render a checkout step, falling back to the ticket step if the selection cannot be ordered.

        With `is_shared`, the page is rendered for the shared cache and has no idempotency key.
        """
        event = self._pages.translated(request, view.event)
        fmt = self._pages.formatter(request)
        values = _with_invitee(values, request.invitee)
        page_view = offered_page(request, event, view, values, code.applied, fmt)
        online_types = request.presentation.online_types(event.spec)
        checkout = Checkout(
            view, page_view, values, code.applied, fmt, is_new_code=code.is_new, online_types=online_types
        )
        obstacle = checkout.obstacle if step == _DETAILS and not (page_view.closed or code.is_new) else ""
        has_form = checkout.is_one_step and not _shows_seats_only(request)
        is_details = step == _DETAILS and not (page_view.closed or obstacle or code.fault or code.is_new)
        if has_form and not any(form.asks for form in checkout.seats[1:]):
            is_details = False
        free_seats_cap = None if _shows_seats_only(request) else free_seats_display_cap(view.event.spec)
        countdown = None
        if not (notice == _PREVIEW_NOTICE or request.course or event.spec.invited_only):
            countdown = countdown_of(page_view, event.spec, fmt, has_form=has_form or is_details)
        may_refresh = request.method != "POST" and not code.fault  # asking again must not repeat an attempt
        return render_checkout(
            self._pages,
            request,
            "details.html" if is_details else "event.html",
            checkout,
            Feedback(status, notice, obstacle, problem, code.fault),
            is_shared=is_shared,
            seat_map=seat_map,
            has_form=has_form or is_details,
            **self._event_context(request, event, page_view, is_preview=notice == _PREVIEW_NOTICE),
            terms=terms_fingerprint(view.event.spec),
            locale=self._pages.mail_locale(request, view.event),
            countdown=countdown,
            reservation=self._reservations.notice(request.last_order, event, values.get("code", "")),
            shows=shown_state(view, fmt.now_ms, free_seats_cap, with_seats=not is_details)
            if may_refresh
            else None,
            counted=free_seats_cap,
            offers_change=is_details,
            waiting=0 if page_view.enters else view.waiting,
            changes=self._changed_terms(request, values, view.event),
        )

    def _event_context(
        self, request: HttpRequest, event: Event, page_view: EventPageView, *, is_preview: bool
    ) -> dict[str, Any]:
        """Template variables that do not depend on the selection."""
        public_path = (
            f"/e/{request.branding.alias or event.organizer}/{event.spec.slug}"
            if "slug" in request.params
            else f"/e/{event.id}"
        )
        if is_framed(request):
            public_path = EMBED_PATH_PREFIX + event.id
        elif request.invitee is not None:
            public_path = f"/i/{request.invitee.link}/order"
        language = self._pages.language(request)
        branding = request.branding
        return {
            **self._pages.presentation_values(request, event),
            "spec": event.spec,
            "path": request.scope["path"] if is_preview else public_path,
            "is_preview": is_preview,
            "seats_only": _shows_seats_only(request),
            "reserves": event.spec.payment is not None and event.spec.payment.online is not None,
            "shortage": request.date_shortage,
            "of_course": request.course is not None,
            "others": request.series_path,
            "schedule": describe_event_days(
                event.spec,
                self._pages.formatter(request),
                is_cancelled=event.status is EventStatus.CANCELLED,
            ),
            "venue": event_venue(event.spec, language),
            "remote": remote_times(event.spec, self._pages.formatter(request)),
            "programme": programme(event.spec, self._pages.formatter(request)),
            "head": event_head(event, page_view, language, branding, self._links),
            "cover": Markup(event_cover(event, branding.colour)),  # noqa: S704 - contains no user input
        }

    def _changed_terms(self, request: HttpRequest, values: dict[str, str], event: Event) -> list[str]:
        """One sentence for each change of the event since the form was shown."""
        shown_fingerprint = values.get("terms", "")
        current_fingerprint = terms_fingerprint(event.spec)
        if shown_fingerprint in ("", current_fingerprint):
            return []
        chosen = {value for name, value in values.items() if re.fullmatch(r"s[0-9]+\.category", name)}
        translated_spec = self._pages.translated(request, event).spec
        return describe_changes(
            shown_fingerprint, current_fingerprint, translated_spec, chosen, self._pages.formatter(request)
        )


def _own_reservation(request: HttpRequest) -> Registration | None:
    """Return this browser's last order if it is a reservation."""
    order = request.last_order
    return order if order is not None and is_reservation(order) else None


def _has_changed_price_step(current: Quote, tickets: Sequence[str]) -> bool:
    """Return whether any ticket has moved to another price step, such as from early bird to regular."""
    return any(
        line.category.addon_to is None and line.category.key != tickets[line.ticket] for line in current.lines
    )


def _shown_total_minor(
    view: EventView,
    values: dict[str, str],
    tickets: Sequence[str],
    applied: AppliedCode | None,
    fmt: Formatter,
) -> int:
    """Return the total that the buyer saw.

    Forms from earlier releases have no `total` field. Their total is recomputed, using the number of
    remaining access code uses that the form recorded.
    """
    if (total_minor := whole_number(values.get("total", ""))) is not None:
        return total_minor
    if applied is not None and applied.left is not None:
        applied = applied._replace(left=max(applied.left, whole_number(values.get("code_left", "")) or 0))
    return quote_form(view, values, tickets, applied, fmt).total_minor


def _with_invitee(values: dict[str, str], invitee: Invitee | None) -> dict[str, str]:
    """Add the invitee's fields. `again` skips the duplicate warning: an invitation is accepted only once."""
    if invitee is None:
        return values
    return {
        "name": invitee.name,
        **values,
        "email": invitee.email,
        "invitation": invitee.link,
        "again": "yes",
    }


def _shows_seats_only(request: HttpRequest) -> bool:
    """Whether the request is for the embedded list of free seats, which has no form."""
    return is_framed(request) and request.scope["path"].endswith("/seats")


def _lacks_tickets(values: dict[str, str], spec: EventSpec) -> bool:
    """Return whether the form must be shown again, because it requests more tickets than it had fields for.

    Without JavaScript, visitors can change the number and submit at once. New tickets that need no input are
    added here.
    """
    count = requested_ticket_count(values, spec.seats_per_registration)
    missing = [f"s{index}.category" for index in range(1, count) if f"s{index}.category" not in values]
    first_type = values.get("s0.category")
    if not missing or first_type is None:
        return False
    has_required_questions = any(
        question.required and question.scope is QuestionScope.SEAT for question in spec.form.questions
    )
    if has_required_questions or len(spec.categories) > 1:
        return True
    values.update(dict.fromkeys(missing, first_type))
    return False


def _new_tickets_need_input(values: dict[str, str], added: Sequence[int], spec: EventSpec) -> bool:
    """Whether newly added tickets need a name or a required answer. Without JavaScript, their fields must be
    shown before registering."""
    if not added:
        return False
    type_keys = [values[f"s{index}.category"] for index in added]
    asks_names = spec.attendee_names or "invitation" in values
    return asks_names or any(
        question.required for key in type_keys for question in ticket_questions(spec.form, (key,))
    )


def _selection_from_query(query: dict[str, str]) -> dict[str, str]:
    return {
        name: value
        for name, value in query.items()
        if value
        and (name in _SELECTION_FIELDS or name.startswith(QUANTITY_PREFIX) or SLOT_FIELD.fullmatch(name))
    }
