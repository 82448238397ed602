"""The checkout: an event's public page with the ticket selection, then the buyer's details, then the order.

Both steps use the event's URL; the second adds `?step=details`. They work without JavaScript: whenever more
input is needed, a step is rendered again with the submitted form `values`, in which `s0.category` is the
first ticket's type. A hidden idempotency key makes resubmitting safe.

`form_orders.py` places the order of a complete form. If the buyer came back from the payment page, the new
order replaces their unpaid one, the reservation.

Pages without personal data are cached and contain no key, so their script generates one. The details step is
therefore cached only if the script requests it with `js=1`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Any, Final

import msgspec
from markupsafe import Markup

from veltrix.domain import limits
from veltrix.domain.events.event import Event, EventSpec, EventStatus, QuestionScope
from veltrix.domain.identifiers import EVENT, SERIES
from veltrix.domain.money.pricing import (
    AppliedCode,
    Quote,
)
from veltrix.domain.outcomes import Refusal
from veltrix.domain.passes import NO_DATES_LEFT
from veltrix.features.events.seat_availability import SeatAvailability
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.number_parsing import whole_number
from veltrix.formats.formatting.schedules import describe_event_days
from veltrix.foundation.schemas.seat_counts import seats_out
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.links import Links
from veltrix.foundation.web.multipart import is_multipart
from veltrix.foundation.web.operations import Operation, html_page
from veltrix.foundation.web.problem_codes import STATUS
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.referral_links import (
    REFERRAL_FIELD,
    redirected_referral,
    referral_query,
    url_referral,
)
from veltrix.foundation.web.requests import HttpRequest, HttpResponse, json_response
from veltrix.foundation.web.url_repair import lenient_query
from veltrix.pages.kit.seat_maps import SeatMap
from veltrix.pages.site.common.cover_images import event_cover
from veltrix.pages.site.common.event_summary import event_venue, programme, remote_times
from veltrix.pages.site.common.event_view import (
    EventPageView,
    event_view,
    terms_fingerprint,
)
from veltrix.pages.site.common.forms import (
    QUANTITY_PREFIX,
    apply_quantities,
    copy_first_ticket,
    is_decided,
    lacks_fields,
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
from veltrix.pages.site.event.checkout_rendering import (
    SLOTS_NOTICE,
    Feedback,
    changed_terms,
    offered_page,
    render_checkout,
)
from veltrix.pages.site.event.checkout_view import Checkout, has_too_low_price, quote_form
from veltrix.pages.site.event.code_checks import CODE_MAX_CHARS, NO_CODE, AccessCodeCheck, CodeChecks
from veltrix.pages.site.event.countdown import countdown_of
from veltrix.pages.site.event.event_list import PublicEventListPages
from veltrix.pages.site.event.event_views import EventContext, EventViews, Invitee
from veltrix.pages.site.event.form_orders import FormOrder, FormOrders
from veltrix.pages.site.event.member_checks import MemberChecks
from veltrix.pages.site.event.page_metadata import event_head
from veltrix.pages.site.event.reservations import (
    Reservations,
    has_code,
    without_reservation,
)
from veltrix.pages.site.event.seat_selection import checkout_map, keep_reserved_seats
from veltrix.pages.site.event.shown_state import edition, free_seats_display_cap, shown_state
from veltrix.pages.site.event.slot_selection import SlotSelection
from veltrix.ports.queries import EventView
from veltrix.ports.system import Clock

_DETAILS: Final = "details"
_TICKETS: Final = "tickets"
_MEMBER_FIELDS: Final = ("member", "member_type")
_SELECTION_FIELDS: Final = (
    "step",
    "seats",
    "s0.category",
    "code",
    "new_code",
    "payment",
    "replaces",
    *_MEMBER_FIELDS,
)
"""The form fields that a URL may preset, besides the quantities."""
_PERSONAL_FIELDS: Final = frozenset({"code", "new_code", "replaces", *_MEMBER_FIELDS})
"""A page whose URL has one of these is never cached."""
_PREVIEW_NOTICE: Final = "preview"
"""The `notice` of a page that previews a draft."""
_PRICE_NOTICE: Final = "price_now"
"""The `notice` that asks the buyer to confirm a changed price."""
_NO_FEEDBACK: Final = Feedback()


class EventPages:
    def __init__(
        self,
        clock: Clock,
        links: Links,
        codes: CodeChecks,
        orders: FormOrders,
        pages: Pages,
        lists: PublicEventListPages,
        views: EventViews,
        reservations: Reservations,
        availability: SeatAvailability,
        members: MemberChecks,
    ) -> None:
        self._members = members
        self._clock = clock
        self._links = links
        self._codes = codes
        self._orders = orders
        self._pages = pages
        self._lists = lists
        self._views = views
        self._reservations = reservations
        self._availability = availability

    @html_page("GET", "/e/{event}", "eventPage", Audience.EVERYBODY)
    @html_page("GET", "/e/{organizer}/{slug}", "eventPageBySlug", Audience.EVERYBODY)
    async def show(self, request: HttpRequest) -> HttpResponse:
        """Show an event, a series or an organizer's event list, depending on the path."""
        event_or_organizer = request.params.get("event", "")
        if "slug" not in request.params and not event_or_organizer.startswith(EVENT):
            return await self._lists.page(request, event_or_organizer)
        if request.params.get("slug", "").startswith(SERIES):
            return await self._lists.series.page(request, request.params["organizer"], request.params["slug"])
        return await self.event(request)

    async def event(self, request: HttpRequest, invitee: Invitee | None = None) -> HttpResponse:
        """Show the step that the URL names."""
        query = lenient_query(request.scope)
        values = _selection_from_query(query)
        step = _DETAILS if values.get("step") == _DETAILS else _TICKETS
        # A shared page comes from the page cache, and is the same for all visitors.
        is_public = invitee is None and _PERSONAL_FIELDS.isdisjoint(values)
        is_shared = is_public and (step == _TICKETS or query.get("js") == "1")
        if "step" in values and not is_shared:
            context = await self._load(request, values, invitee, recent=True)
        else:
            recent = is_shared and ("step" in values or self._views.is_in_rush())
            context = await self._views.load(request, invitee, recent=recent)
        event = context.view.event
        if (
            context.series_path
            and "slug" in request.params
            and await self._lists.series.replaces_event_page(event, has_choices=bool(values))
        ):
            referral = redirected_referral(request.scope)
            return self._pages.redirect(request, context.series_path, referral_query(referral))
        if is_shared and not self._members.is_remembered(request, event):
            return await self._shared_page(request, context, values, step)
        context = await self._less_ordered(await self._with_member(request, context, values))
        apply_quantities(values, event.spec)
        keep_reserved_seats(values, event.spec, context.reservation)
        code = await self._codes.check(request, context.view, values, context.reservation)
        return self._render(request, context, values, code, step=step)

    async def _load(
        self, request: HttpRequest, values: dict[str, str], invitee: Invitee | None, *, recent: bool = False
    ) -> EventContext:
        """Load the event with the visitor's reservation, whose seats count as free.

        `recent` allows a cached event for a visitor without a reservation.
        """
        context = await self._views.load(request, invitee, recent=recent)
        reservation = await self._reservations.own_reservation(request, context.view.event.id, values)
        if reservation is None:
            return context
        if recent:
            context = await self._views.load(request, invitee)
        return context._replace(view=without_reservation(context.view, reservation), reservation=reservation)

    async def _with_member(
        self, request: HttpRequest, context: EventContext, values: dict[str, str]
    ) -> EventContext:
        if not context.view.event.spec.membership_lists:
            return context
        email = await self._reservations.member_address(context.reservation)
        return context._replace(
            member=await self._members.check(request, [context.view.event], values, email)
        )

    async def _less_ordered(self, context: EventContext) -> EventContext:
        """Offer a member only the remaining tickets. An order skips this, because it may be sent twice."""
        member = await self._members.less_ordered(context.member, context.view.event, context.reservation)
        return context._replace(member=member)

    async def _reload(
        self, request: HttpRequest, context: EventContext, values: dict[str, str]
    ) -> EventContext:
        return (await self._load(request, values, context.invitee))._replace(member=context.member)

    @html_page("GET", "/reserved/{event}", "reservationNotice", Audience.EVERYBODY)
    async def reservation_notice(self, request: HttpRequest) -> HttpResponse:
        """Serve the notice about the visitor's unpaid order, which a script inserts into cached pages."""
        key = request.headers.get(b"idempotency-key", b"").decode("latin-1")
        query = lenient_query(request.scope)
        proof = {"key": key, "replaces": query.get("replaces", "")}
        context = await self._load(request, proof, None, recent=True)
        event = context.view.event
        notice = self._reservations.notice(context.reservation, event, query.get("code", "")[:CODE_MAX_CHARS])
        if notice is None:
            return HttpResponse(204, b"")
        path = f"/e/{request.page.branding.alias or event.organizer}/{event.spec.slug}"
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
            seats["edition"] = edition(view.event, self._clock.now_ms())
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
        return json_response({"now_ms": self._clock.now_ms()})

    def preview(self, request: HttpRequest, context: EventContext) -> HttpResponse:
        """Render the page of an event that is not public, with registration disabled."""
        return self._render(request, context, {}, NO_CODE, Feedback(notice=_PREVIEW_NOTICE), step=_TICKETS)

    @html_page("POST", "/e/{event}", "eventForm", Audience.EVERYBODY)
    @html_page("POST", "/e/{organizer}/{slug}", "eventFormBySlug", Audience.EVERYBODY)
    async def register(self, request: HttpRequest) -> HttpResponse:
        return await self.submit(request)

    async def submit(self, request: HttpRequest, invitee: Invitee | None = None) -> HttpResponse:
        """Register from the submitted form. Submitting the same form again does not register twice."""
        if is_multipart(request):
            event = (await self._views.load(request, invitee)).view.event
            values = await self._pages.fields_with_files(request, event)
        else:
            values = await self._pages.fields(request)
        context = await self._load(request, values, invitee, recent=RERENDER_FIELD in values)
        spec = context.view.event.spec
        if context.date_shortage == NO_DATES_LEFT:
            return self._render(request, context, values, NO_CODE, Feedback(409))
        context = await self._with_member(request, context, values)
        added_indexes = apply_quantities(values, spec)
        code = await self._codes.check(request, context.view, values, context.reservation)
        if RERENDER_FIELD in values or code.is_new or context.member.stays_on_tickets:
            return await self._show_again(request, await self._less_ordered(context), values, code)
        if code.blocks_form:
            return self._render(request, context, values, code, Feedback(STATUS[code.fault]))
        if feedback := _missing_input(values, added_indexes, spec, self._pages.language(request)):
            return self._render(request, context, values, code, feedback)
        await self._orders.wait_for_turn(context.view.event.id)
        # Reload, so that the buyer does not give up a reservation for seats that were sold during the wait.
        if context.reservation is not None:
            context = await self._reload(request, context, values)
        return await self._place_order(request, context, values, code)

    async def _show_again(
        self, request: HttpRequest, context: EventContext, values: dict[str, str], code: AccessCodeCheck
    ) -> HttpResponse:
        """Update the form without ordering, for example to go back or to apply an access code."""
        event = context.view.event
        redraw = values.get(RERENDER_FIELD, "")
        copy_first_ticket(values, redraw, event.spec.ticket_types)
        keep_reserved_seats(values, event.spec, context.reservation)
        seat_map = None
        if redraw == "spots" and event.spec.choose_seats:
            occupancy = await self._availability.occupancy(event)
            language = self._pages.language(request)
            seat_map = checkout_map(event.spec, occupancy, values, language, context.reservation)
        step = _TICKETS if redraw == _TICKETS and values.get("step") != _DETAILS else _DETAILS
        return self._render(request, context, values, code, step=step, seat_map=seat_map)

    async def _place_order(
        self, request: HttpRequest, context: EventContext, values: dict[str, str], code: AccessCodeCheck
    ) -> HttpResponse:
        """Submit a complete form, or show it again if the order would differ from what the buyer saw."""
        if context.reservation is not None and has_code(context.reservation) and not values.get("code"):
            feedback = Feedback(409, "reserved_code")
            return self._render(request, context, values, NO_CODE, feedback, step=_TICKETS)
        if context.reservation is not None and context.reservation.referral:  # it is the same purchase
            values.setdefault(REFERRAL_FIELD, context.reservation.referral)
        fmt = self._pages.formatter(request)
        shown_minor = _shown_total_minor(context.view, values, code.applied, fmt)
        notice = _notice_to_confirm(context, values, code, shown_minor, fmt)
        order = FormOrder(
            values,
            shown_minor,
            has_notice=bool(notice),
            key=values["key"],
            reservation=context.reservation,
            allows_duplicate=bool(values.get("again")),
        )
        try:
            redirect = await self._orders.place(request, context.view.event, order)
        except Problem as problem:
            return await self._explain_failure(request, context, order, code, problem)
        if redirect is not None:
            return redirect
        # The warning about a duplicate replaces every notice except that of a changed price.
        if order.earlier_order_ms is not None and notice != _PRICE_NOTICE:
            notice = ""
        context = await self._reload(request, context, values)
        return self._render(request, context, values, code, _with_state_of(order, Feedback(409, notice)))

    async def _explain_failure(
        self,
        request: HttpRequest,
        context: EventContext,
        order: FormOrder,
        code: AccessCodeCheck,
        problem: Problem,
    ) -> HttpResponse:
        """Show the form again, with the reason why its order was not placed."""
        values = order.values
        context = context._replace(reservation=order.reservation)
        has_new_price = False
        if is_decided(problem):
            order.use_next_key()  # a recorded refusal uses up the idempotency key
            context = await self._reload(request, context, values)  # free seats may have changed
            code = await self._codes.check(request, context.view, values, context.reservation)
            tickets = _ticket_types(values)
            latest = quote_form(context.view, values, tickets, code.applied, self._pages.formatter(request))
            has_new_price = _has_changed_price_step(latest, tickets) or (
                problem.code == Refusal.PRICE_REFUSED and latest.total_minor > order.shown_total_minor
            )
        step = _DETAILS
        if problem.code == "key_reused":
            order.allows_duplicate = True  # this notice already asks for confirmation
            feedback = Feedback(409, "sent_before")
        elif has_new_price:
            feedback = Feedback(409, _PRICE_NOTICE)
        elif problem.code == Refusal.ACCESS_CODE_USED_UP and code.applied is not None:
            feedback, step = Feedback(problem.status, "code_too_few"), _TICKETS
        else:
            feedback = Feedback(problem=problem)
        return self._render(request, context, values, code, _with_state_of(order, feedback), step=step)

    async def _shared_page(
        self, request: HttpRequest, context: EventContext, selection: dict[str, str], step: str
    ) -> HttpResponse:
        """Serve a checkout step without personal data from the page cache."""
        view = context.view

        async def render() -> RenderedPage:
            apply_quantities(selection, view.event.spec)
            response = self._render(request, context, selection, NO_CODE, step=step, is_shared=True)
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
            request.page,
            context.presentation,
            context.payment_warning,
            context.course,
            context.date_shortage,
            context.series_path,
            context.invoice_form,
            context.offers_sale_alert,
        )
        return await self._pages.cache.respond(
            request,
            render,
            fresh_s=limits.CHECKOUT_VIEW_FRESH_S if shows_counts else limits.EVENT_PAGE_FRESH_S,
            sources=sources,
            query=repr((sorted(selection.items()), forces_light_theme(request), url_referral(request.scope))),
        )

    def _render(
        self, request: HttpRequest, context: EventContext, values: dict[str, str], code: AccessCodeCheck,
        feedback: Feedback = _NO_FEEDBACK, *, step: str = _DETAILS, is_shared: bool = False,
        seat_map: SeatMap | None = None,
    ) -> HttpResponse:  # fmt: skip
        """Render a checkout step, falling back to the ticket step if the selection cannot be ordered.

        With `is_shared`, the page is rendered for the shared cache and has no idempotency key.
        """
        view = context.view
        event = self._pages.translated(request, view.event)
        fmt = self._pages.formatter(request)
        is_preview = feedback.notice == _PREVIEW_NOTICE
        if context.member.stays_on_tickets:
            step = _TICKETS
        if (invitee := context.invitee) is not None:
            values = {"name": invitee.name, **values, "email": invitee.email, "invitation": invitee.link}
            feedback = feedback._replace(allows_duplicate=True)  # an invitation is accepted only once
        page_view = offered_page(context, event, view, values, code.applied, fmt)
        online_types = context.presentation.online_types(event.spec)
        checkout = Checkout(
            view, page_view, values, code.applied, fmt, is_new_code=code.is_new, online_types=online_types
        )
        obstacle = checkout.obstacle if step == _DETAILS and not (page_view.closed or code.is_new) else ""
        has_form = checkout.is_one_step and not _shows_seats_only(request)
        is_details = step == _DETAILS and not (page_view.closed or obstacle or code.fault or code.is_new)
        # The event page's own form is enough, unless a further ticket needs input.
        if has_form and not any(form.asks for form in checkout.tickets[1:]):
            is_details = False
        free_seats_cap = None if _shows_seats_only(request) else free_seats_display_cap(view.event.spec)
        countdown = None
        if not (is_preview or context.course or event.spec.invited_only):
            countdown = countdown_of(page_view, event.spec, fmt, has_form=has_form or is_details)
        may_refresh = request.method != "POST" and not code.fault  # a reload must not repeat a form or a code
        return render_checkout(
            self._pages,
            request,
            context,
            "details.html" if is_details else "event.html",
            checkout,
            feedback._replace(obstacle=obstacle, code_fault=code.fault),
            is_shared=is_shared,
            seat_map=seat_map,
            has_form=has_form or is_details,
            **self._event_variables(request, context, event, page_view, is_preview=is_preview),
            terms=terms_fingerprint(view.event.spec),
            locale=self._pages.mail_locale(request, view.event),
            countdown=countdown,
            reservation=self._reservations.notice(context.reservation, event, values.get("code", "")),
            shows=shown_state(view, fmt.now_ms, free_seats_cap, with_seats=not is_details)
            if may_refresh
            else None,
            counted=free_seats_cap,
            offers_change=is_details,
            waiting=0 if page_view.enters else view.waiting,
            changes=changed_terms(self._pages, request, values, view.event),
        )

    def _event_variables(
        self,
        request: HttpRequest,
        context: EventContext,
        event: Event,
        page_view: EventPageView,
        *,
        is_preview: bool,
    ) -> dict[str, Any]:
        """Template variables that do not depend on the selection."""
        public_path = (
            f"/e/{request.page.branding.alias or event.organizer}/{event.spec.slug}"
            if "slug" in request.params
            else f"/e/{event.id}"
        )
        if is_framed(request):
            public_path = EMBED_PATH_PREFIX + event.id
        elif context.invitee is not None:
            public_path = f"/i/{context.invitee.link}/order"
        language = self._pages.language(request)
        branding = request.page.branding
        return {
            **self._pages.presentation_values(request, event, context.presentation),
            "spec": event.spec,
            "path": request.scope["path"] if is_preview else public_path,
            "is_preview": is_preview,
            "seats_only": _shows_seats_only(request),
            "reserves": event.spec.payment is not None and event.spec.payment.online is not None,
            "shortage": context.date_shortage,
            "of_course": context.course is not None,
            "others": context.series_path,
            "offers_sale_alert": context.offers_sale_alert,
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


def _with_state_of(order: FormOrder, feedback: Feedback) -> Feedback:
    return feedback._replace(
        key=order.key, earlier_order_ms=order.earlier_order_ms, allows_duplicate=order.allows_duplicate
    )


def _ticket_types(values: dict[str, str]) -> list[str]:
    """Return the key of each requested ticket's type."""
    count = requested_ticket_count(values, limits.TICKETS_PER_REGISTRATION_MAX)
    return [values.get(f"s{index}.category", "") for index in range(count)]


def _missing_input(
    values: dict[str, str], added_indexes: Sequence[int], spec: EventSpec, language: str
) -> Feedback | None:
    """Return the feedback for a form that cannot be ordered yet, or None if it is complete."""
    # The visitor set all quantities to zero.
    if values.get("s0.category") == "" and any(name.startswith(QUANTITY_PREFIX) for name in values):
        return Feedback()
    has_all_tickets = _add_missing_tickets(values, spec)
    if not has_all_tickets or _new_tickets_need_input(values, added_indexes, spec):
        return Feedback(notice="seats_added")
    tickets = _ticket_types(values)
    if any(lacks_fields(values, index, spec) for index in range(len(tickets))):
        return Feedback(notice="fields_added")
    if has_too_low_price(values, tickets, spec, language):
        return Feedback(422)
    if not values.get("key"):  # the form came from the cache, and no script has added a key
        return Feedback(notice="check_order")
    return None


def _notice_to_confirm(
    context: EventContext, values: dict[str, str], code: AccessCodeCheck, shown_minor: int, fmt: Formatter
) -> str:
    """Return the key of the notice on how the order would differ from what the buyer saw, if it would."""
    view, tickets = context.view, _ticket_types(values)
    quote = quote_form(view, values, tickets, code.applied, fmt)
    slots = SlotSelection(view, values, tickets, fmt)
    has_slot_faults = bool(slots.entry_fault or slots.faults)
    costs_more = quote.total_minor > shown_minor and not code.fault
    if not has_slot_faults and (costs_more or _has_changed_price_step(quote, tickets)):
        return _PRICE_NOTICE
    if context.reservation is not None and _would_lose_reservation(view, code, tickets, fmt):
        return "reserved_stays"
    if has_slot_faults:
        return SLOTS_NOTICE
    # The form records whether it promised a "seat" or the "waitlist": by ticket type, and for the order.
    first_type_key = values.get("s0.category")
    promised_seat = values.get(f"gets.{first_type_key}", values.get("gets")) == "seat"
    if promised_seat and (slots.waits or _joins_waitlist(view, code, tickets, fmt)):
        return "waits_now"
    return ""


def _joins_waitlist(view: EventView, code: AccessCodeCheck, tickets: Sequence[str], fmt: Formatter) -> bool:
    """Whether a registration for these ticket types would be waitlisted now."""
    page_view = event_view(view.event, fmt.language, fmt.now_ms, view.pools, view.waiting, code.applied)
    offered = {
        ticket_type.key
        for ticket_type in page_view.orderable
        if ticket_type.offer is not TicketTypeAvailability.FULL
    }
    return page_view.waits or (offered.issuperset(tickets) and would_be_waitlisted(view, tickets))


def _would_lose_reservation(
    view: EventView, code: AccessCodeCheck, tickets: Sequence[str], fmt: Formatter
) -> bool:
    """Whether the buyer would give up their reservation without getting the new tickets."""
    page_view = event_view(view.event, fmt.language, fmt.now_ms, view.pools, view.waiting, code.applied)
    if page_view.closed or page_view.opens or page_view.waits or code.fault:
        return True
    offered = {ticket.key: ticket for ticket in page_view.orderable if ticket.offer in ON_SALE}
    if not offered.keys() >= set(tickets) or (page_view.needs_code and code.applied is None):
        return True
    needed = Counter(pool for key in tickets for pool in offered[key].pools)
    return any(pool.free < needed[pool.key] for pool in view.pools)


def _has_changed_price_step(current: Quote, tickets: Sequence[str]) -> bool:
    """Return whether any ticket has moved to another price step, such as from early bird to regular."""
    return any(
        line.ticket_type.addon_to is None and line.ticket_type.key != tickets[line.ticket]
        for line in current.lines
    )


def _shown_total_minor(
    view: EventView, values: dict[str, str], applied: AppliedCode | None, fmt: Formatter
) -> int:
    """Return the total that the buyer saw or, if the form names none, the current total."""
    if (total_minor := whole_number(values.get("total", ""))) is not None:
        return total_minor
    return quote_form(view, values, _ticket_types(values), applied, fmt).total_minor


def _shows_seats_only(request: HttpRequest) -> bool:
    """Whether the request is for the embedded list of free seats, which has no form."""
    return is_framed(request) and request.scope["path"].endswith("/seats")


def _add_missing_tickets(values: dict[str, str], spec: EventSpec) -> bool:
    """Add the requested tickets that the form had no fields for, and return whether it now has them all.

    Without JavaScript, visitors can change the number and submit at once. If the new tickets need input,
    none are added, and the form must be shown again.
    """
    count = requested_ticket_count(values, spec.tickets_per_registration)
    missing = [f"s{index}.category" for index in range(1, count) if f"s{index}.category" not in values]
    first_type = values.get("s0.category")
    if not missing or first_type is None:
        return True
    has_required_questions = any(
        question.required and question.scope is QuestionScope.TICKET for question in spec.form.questions
    )
    if has_required_questions or len(spec.ticket_types) > 1:
        return False
    values.update(dict.fromkeys(missing, first_type))
    return True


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
