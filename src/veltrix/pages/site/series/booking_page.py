"""The checkout pages for a booking: orders for several dates of a series, placed and paid together.

Both steps have the same URL. The visitor first selects dates and tickets (`dates.html`), and then enters
their details (`details.html`). Each request rebuilds a `Basket`, the priced selection, from the form's
`values`. If something is wrong, such as a date that has sold out, a step is shown again with `Feedback`: an
HTTP status and a message. Otherwise the dates are booked, and the visitor goes on to the payment or the
order.

A course is a series that is sold only as a whole, so all its dates are always selected.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from functools import partial
from typing import Final
from urllib.parse import quote

from veltrix.domain import limits
from veltrix.domain.commands import Actor
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import EventSpec
from veltrix.domain.events.times import known_or
from veltrix.domain.money.refunds import Course
from veltrix.domain.orders.registration import PaymentMethod
from veltrix.domain.outcomes import UNPAID_REFUSALS
from veltrix.domain.slots.schedule import addons_without_slot
from veltrix.features.events.seat_availability import SeatAvailability
from veltrix.features.series.bookings.booking_actions import BookingActions
from veltrix.features.series.bookings.operations import ROUTE, BookingOperations
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.texts import texts
from veltrix.foundation.commands.event_cache import PUBLIC_CREDENTIAL, EventCache
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.commands.submitter import RequestIdentity
from veltrix.foundation.records.bookings import Booking, BookingStage
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.form_errors import form_error
from veltrix.foundation.web.headers import is_strong_key
from veltrix.foundation.web.multipart import is_multipart
from veltrix.foundation.web.operations import html_page
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.referral_links import redirected_referral, referral_query
from veltrix.foundation.web.requests import HttpRequest, HttpResponse
from veltrix.foundation.web.url_repair import lenient_query
from veltrix.pages.site.common.event_view import EventPageView, cancellation_policy_text
from veltrix.pages.site.common.forms import (
    QUANTITY_PREFIX,
    apply_quantities,
    copy_first_ticket,
    lacks_fields,
    requested_ticket_count,
)
from veltrix.pages.site.common.pages import RERENDER_FIELD, Pages, awaits_online_payment
from veltrix.pages.site.event.checkout_rendering import SLOTS_NOTICE, Feedback, offered_page, render_checkout
from veltrix.pages.site.event.code_checks import AccessCodeCheck, CodeChecks
from veltrix.pages.site.event.event_views import EventContext, EventViews
from veltrix.pages.site.event.member_checks import MemberChecks
from veltrix.pages.site.event.recent_registrations import RecentRegistrationCookie
from veltrix.pages.site.event.reservations import next_idempotency_key
from veltrix.pages.site.event.seat_selection import checkout_map
from veltrix.pages.site.event.series_page import (
    SeriesPages,
    with_series_texts,
)
from veltrix.pages.site.registration.registration_page import RegistrationRenderer
from veltrix.pages.site.series.basket import (
    DATE_PREFIX,
    Basket,
    DateOffer,
    booking_body,
    chosen_events,
    combined_view,
)
from veltrix.ports.queries import EventView
from veltrix.ports.registration import Ports

_CHANGE_FIELD: Final = "change"
"""The field that marks the selection form, which is shown again unless its `step` button was pressed."""
_POLL_INTERVAL_S: Final = 1.0


class BookingPages:
    def __init__(  # noqa: PLR0913, PLR0917 - it connects all parts of the checkout
        self,
        ports: Ports,
        settings: LiveSettings,
        signer: Signer,
        event_cache: EventCache,
        pages: Pages,
        registration_pages: RegistrationRenderer,
        series: SeriesPages,
        operations: BookingOperations,
        views: EventViews,
        booking_actions: BookingActions,
        codes: CodeChecks,
        availability: SeatAvailability,
        members: MemberChecks,
    ) -> None:
        self._members = members
        self._codes = codes
        self._availability = availability
        self._ports = ports
        self._settings = settings
        self._signer = signer
        self._recent_cookie = RecentRegistrationCookie(signer, "/")  # a series has two URLs
        self._event_cache = event_cache
        self._pages = pages
        self._series_pages = series
        self._operations = operations
        self._views = views
        self._registration_pages = registration_pages
        self._booking_actions = booking_actions

    @html_page("GET", "/series/{organizer}/{name}", "seriesPage", Audience.EVERYBODY)
    async def show_series(self, request: HttpRequest) -> HttpResponse:
        series = await self._series_pages.id_in_path(request)
        return await self._series_pages.page(request, request.params["organizer"], series)

    @html_page("GET", "/series/{organizer}/{name}/dates", "datesPageBySlug", Audience.EVERYBODY)
    @html_page("GET", "/e/{organizer}/{slug}/dates", "datesPage", Audience.EVERYBODY)
    async def show(self, request: HttpRequest) -> HttpResponse:
        """Show the selection of occurrences and tickets or, once tickets are chosen, the order form with the
        total."""
        query = lenient_query(request.scope)
        organizer = request.params["organizer"]
        series = await self._series_pages.id_in_path(request)
        if not await self._series_pages.bookable_occurrences(organizer, series):
            # The series page explains why nothing can be booked.
            referral = redirected_referral(request.scope)
            return self._pages.redirect(request, quote(_series_path(request)), referral_query(referral))
        has_tickets = any(name in ("ticket", "step") or name.startswith(QUANTITY_PREFIX) for name in query)
        return await self._render(request, query if has_tickets else query | {_CHANGE_FIELD: "1"}, Feedback())

    @html_page(
        "POST", "/series/{organizer}/{name}/dates", "datesFormBySlug", Audience.EVERYBODY, "dates_refused"
    )
    @html_page("POST", "/e/{organizer}/{slug}/dates", "datesForm", Audience.EVERYBODY, "dates_refused")
    async def book(self, request: HttpRequest) -> HttpResponse:
        """Book the chosen occurrences, and redirect to the first registration."""
        if is_multipart(request):
            bookable, _ = await self._bookable_occurrences(request)
            values = await self._pages.fields_with_files(request, bookable[0].event)
        else:
            values = await self._pages.fields(request)
        if RERENDER_FIELD in values or _CHANGE_FIELD in values:
            return await self._render(request, values, Feedback())
        idempotency_key = values.get("key", "")
        if not is_strong_key(idempotency_key):
            raise Problem("weak_key")
        identity = RequestIdentity(
            ROUTE, PUBLIC_CREDENTIAL, idempotency_key[:256], is_key_generated=False, actor=Actor.REGISTRANT
        )
        # A repeated form is not checked again: its own booking may have taken the last seat.
        is_repeated = await self._operations.has_booking(request.params["organizer"], identity)
        if not is_repeated and (feedback := await self._validate_form(request, values)):
            return await self._render(request, values, feedback)
        try:
            booking = await request.retry_policy.retry(partial(self._submit, request, values, identity))
        except Problem as problem:
            feedback = Feedback(problem=problem)
            if problem.code == "key_reused":  # this notice already warns of a duplicate
                feedback = Feedback(409, notice="sent_before", allows_duplicate=True)
            elif problem.code == "dates_refused" and problem.errors:
                feedback = await self._explain_refusal(request, values, problem)
            if problem.code in ("dates_refused", "key_reused", *UNPAID_REFUSALS):
                # Another attempt may succeed.
                feedback = feedback._replace(key=next_idempotency_key(idempotency_key))
            return await self._render(request, values, feedback)
        return await self._redirect_to_order(request, values, booking)

    async def _explain_refusal(
        self, request: HttpRequest, values: dict[str, str], problem: Problem
    ) -> Feedback:
        """Offer the dates at their new prices if they are still available, or else name the refused ones."""
        self._series_pages.forget(chosen_events(values))
        _, basket, _ = await self._build_basket(request, values)
        if not (basket.obstacle or basket.is_as_shown):
            return Feedback(409, notice="several_changed")
        reasons = (form_error(fault, self._pages.language(request)) for fault in problem.errors)
        return Feedback(409, obstacle=" ".join(reasons))

    async def _validate_form(self, request: HttpRequest, values: dict[str, str]) -> Feedback | None:
        """Return feedback if the visitor must review the form before booking, otherwise None."""
        context, basket, code_check = await self._build_basket(request, values)
        if context.member.is_expired:
            values[RERENDER_FIELD] = "tickets"
            return Feedback(409, "member_expired")
        if code_check.fault or basket.obstacle:
            return Feedback(409)
        if basket.price_errors:
            return Feedback(422)
        if any(lacks_fields(values, index, basket.view.event.spec) for index in range(len(basket.steps))):
            return Feedback(notice="fields_added")
        if basket.slots.faults or not basket.is_as_shown:
            return Feedback(409, SLOTS_NOTICE if basket.slots.faults else "several_changed")
        series = await self._series_pages.id_in_path(request)
        now_ms = self._ports.clock.now_ms()
        last_booked_ms = self._recent_cookie.find(request.headers, series, _email_address(values), now_ms)
        if last_booked_ms is None or values.get("again"):
            return None
        # This browser recently booked with the same address, so ask for confirmation (field `again`).
        return Feedback(409, earlier_order_ms=last_booked_ms)

    async def _submit(
        self, request: HttpRequest, values: dict[str, str], identity: RequestIdentity
    ) -> Booking:
        """Book the form's dates, and wait until all are held. Raises `Problem`."""
        # Without a chosen date, looking up the empty id raises the error for an unknown event.
        events = [(await self._event_cache.find(event)).event for event in chosen_events(values) or [""]]
        await self._pages.load_event_branding(request, events[0])
        request.use_event_languages(events[0].spec)
        _apply_ticket_choice(values, events[0].spec)
        language, locale = self._pages.language(request), self._pages.mail_locale(request, events[0])
        translated = [self._pages.translated(request, event) for event in events]
        body = booking_body(values, translated, language, locale)
        deadline_s = self._ports.clock.monotonic_s() + limits.WAIT_DEFAULT_S
        # Repeating the request with the same identity returns the same booking, so this loop polls it.
        while True:
            booking = (await self._operations.create_booking(request, body, identity)).value
            await self._operations.check_same_request(booking, body)
            if booking.stage is not BookingStage.TAKING:  # every date is decided
                return booking
            if self._ports.clock.monotonic_s() >= deadline_s:
                raise Problem("overloaded").retry_after(1)
            await asyncio.sleep(_POLL_INTERVAL_S)

    async def _redirect_to_order(
        self, request: HttpRequest, values: dict[str, str], booking: Booking
    ) -> HttpResponse:
        """Go to the payment or to the order, and remember in the browser that this address has booked."""
        first_registration = await self._ports.queries.registration(booking.dates[0].registration)
        assert first_registration is not None, "a placed booking has a registration for each date"
        path = f"/r/{self._signer.link(first_registration.id, holder=1)}"
        # If an add-on missed its time slot, the buyer should see that on the order's page before paying.
        if awaits_online_payment(first_registration) and not addons_without_slot(first_registration):
            response = self._pages.redirect(request, f"{path}/checkout", "&form=1")
        else:
            response = self._pages.redirect(request, path, "&done=register")
        cookie = self._recent_cookie.set_cookie_header(
            request.headers,
            await self._series_pages.id_in_path(request),
            _email_address(values),
            first_registration.decided_ms,
            secure=self._settings.current.base_url.startswith("https:"),
        )
        response.headers.append(cookie)
        return response

    @html_page("POST", "/r/{link}/dates/cancel", "datesCancelForm", Audience.CONTACT)
    async def cancel_booking(self, request: HttpRequest) -> HttpResponse:
        """Cancel all occurrences of the booking that can still be cancelled."""
        values, access = await self._pages.read_registration_form(request)
        identity = self._pages.request(access, "dates/cancel", values)
        try:
            await self._booking_actions.cancel(None, access.registration, identity.key)
        except Problem as problem:
            return await self._registration_pages.page(request, access, problem=problem)
        return self._pages.redirect(request, f"/r/{access.link}", "&done=dates")

    @html_page("GET", "/r/{link}/dates/cancel", "datesCancelPage", Audience.EVERYBODY)
    async def redirect_to_registration(self, request: HttpRequest) -> HttpResponse:
        """The form's URL was opened with GET: redirect to the registration."""
        return self._pages.redirect(request, f"/r/{request.params['link']}")

    async def _bookable_occurrences(self, request: HttpRequest) -> tuple[list[EventView], bool]:
        """The bookable occurrences, and whether they are a course. Raises `Problem`."""
        organizer = request.params["organizer"]
        series = await self._series_pages.id_in_path(request)
        bookable = await self._series_pages.bookable_occurrences(organizer, series)
        course = await self._series_pages.course_occurrences(bookable)
        if not bookable:
            raise Problem("unknown_event")
        if course == []:  # a date of the course cannot be booked; None means that it is no course
            raise Problem("only_together")
        return course or bookable, course is not None

    async def _build_basket(
        self, request: HttpRequest, values: dict[str, str]
    ) -> tuple[EventContext, Basket, AccessCodeCheck]:
        """Build the basket and check the access code, which is valid if any chosen date accepts it."""
        bookable, is_course = await self._bookable_occurrences(request)
        context = await self._views.context(request, bookable[0])
        member = await self._members.check(request, [view.event for view in bookable], values)
        context = context._replace(member=member)
        fmt = self._pages.formatter(request)
        offers = []
        first_spec = min((view.event.spec for view in bookable), key=EventSpec.planned_start_ms)
        checks = [await self._codes.check(request, view, values) for view in bookable]
        for view, check in zip(bookable, checks, strict=True):
            page = offered_page(
                context, self._pages.translated(request, view.event), view, values, check.applied, fmt
            )
            if is_course:
                page = _with_course_terms(page, view.event.spec, first_spec, fmt)
            is_chosen = is_course or "all" in values or DATE_PREFIX + page.id in values
            offers.append(DateOffer(view, page, check.applied, is_chosen))
        chosen_checks = [
            check for check, offer in zip(checks, offers, strict=True) if offer.is_chosen
        ] or checks
        # Prefer the check of a date that accepts the code.
        code_check = min(chosen_checks, key=lambda check: check.applied is None)._replace(
            is_new=checks[0].is_new
        )
        view = combined_view(offers, fmt.now_ms)
        _apply_ticket_choice(values, view.event.spec)
        copy_first_ticket(values, values.get(RERENDER_FIELD, ""), view.event.spec.ticket_types)
        series = await self._series_pages.find(
            view.event.organizer, await self._series_pages.id_in_path(request)
        )
        event = self._pages.translated(request, with_series_texts(view.event, series))
        page = offered_page(context, event, view, values, code_check.applied, fmt)
        basket = Basket(
            view,
            page,
            values,
            code_check.applied,
            fmt,
            offers,
            is_new_code=code_check.is_new,
            is_course=is_course,
        )
        return context, basket, code_check

    async def _render(self, request: HttpRequest, values: dict[str, str], feedback: Feedback) -> HttpResponse:
        """Render the details form if the visitor proceeds with a bookable selection, otherwise the date
        selection.
        """
        context, basket, code_check = await self._build_basket(request, values)
        spec = basket.view.event.spec
        seat_map = None
        stays = _stays_in_selection(values) or context.member.stays_on_tickets
        proceeds = not (stays or code_check.is_new or code_check.fault or basket.page.closed)
        obstacle = basket.obstacle if proceeds else ""
        shows_details = proceeds and not obstacle
        # The visitor has asked to choose seats on the seating plan.
        if shows_details and values.get(RERENDER_FIELD) == "spots" and spec.choose_seats:
            occupancy = await self._availability.common_occupancy([date.view.event for date in basket.dates])
            seat_map = checkout_map(spec, occupancy, values, self._pages.language(request), None)
        return render_checkout(
            self._pages,
            request,
            context,
            "details.html" if shows_details else "dates.html",
            basket,
            feedback._replace(obstacle=feedback.obstacle or obstacle, code_fault=code_check.fault),
            spec=spec,
            seat_map=seat_map,
            path=request.scope["path"],
            series=await self._series_pages.id_in_path(request),
            series_path=_series_path(request),
        )


def _with_course_terms(
    page: EventPageView, spec: EventSpec, first_spec: EventSpec, fmt: Formatter
) -> EventPageView:
    """Return the view with a course's refund and bank transfer deadlines, which count from its first date."""
    methods = page.ways_to_pay
    if first_spec.payment and first_spec.payment.transfer:
        day = fmt.day(
            first_spec.payment.transfer.due_ms(
                fmt.now_ms, known_or(first_spec.starts_ms(), limits.CLOCK_MAX_MS)
            ),
            first_spec.time_zone,
        )
        hint = texts(fmt.language, "pages")["several_transfer"].format(day=day)
        methods = [
            way._replace(hint=hint, only=hint) if way.value == PaymentMethod.TRANSFER else way
            for way in methods
        ]
    cancellation_terms = cancellation_policy_text(
        spec, fmt.language, fmt.now_ms, Course.beginning_with(first_spec)
    )
    return page._replace(ways_to_pay=methods, returning=cancellation_terms)


def _apply_ticket_choice(values: dict[str, str], spec: EventSpec) -> None:
    """Expand the chosen quantities into form fields for each ticket.

    For backward compatibility, a field `ticket` with a ticket type key is first converted to a quantity.
    """
    if ticket := values.pop("ticket", ""):
        values[QUANTITY_PREFIX + ticket] = str(
            requested_ticket_count(values, limits.TICKETS_PER_REGISTRATION_MAX)
        )
    apply_quantities(values, spec)


def _email_address(values: Mapping[str, str]) -> str:
    return values.get("email", "").strip().casefold()


def _stays_in_selection(values: Mapping[str, str]) -> bool:
    return values.get(RERENDER_FIELD) == "tickets" or (_CHANGE_FIELD in values and "step" not in values)


def _series_path(request: HttpRequest) -> str:
    return str(request.scope["path"]).removesuffix("/dates")
