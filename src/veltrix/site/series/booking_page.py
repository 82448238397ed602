"""The pages for a booking: several occurrences of a series that are ordered and paid together. The visitor
first chooses occurrences and tickets, then sees the total and orders. A course is a series that is sold only
as a whole.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from functools import partial
from itertools import compress
from typing import Any, Final, NamedTuple
from urllib.parse import quote

from msgspec import UNSET, structs

from veltrix.commands.event_cache import PUBLIC, EventCache
from veltrix.commands.settings import LiveSettings
from veltrix.commands.submitter import RequestIdentity
from veltrix.domain import limits
from veltrix.domain.commands import Actor
from veltrix.domain.credentials import Signer
from veltrix.domain.event import Event, EventSpec
from veltrix.domain.money.pricing import Quote, TicketChoice, price_steps, seats_across_steps
from veltrix.domain.money.refunds import Course
from veltrix.domain.outcomes import UNPAID_REFUSALS
from veltrix.domain.registration import PaymentMethod
from veltrix.formatting.formatter import Formatter
from veltrix.invoices.issuer import InvoiceDetailsOperations
from veltrix.payments.online.accounts import AccountStore
from veltrix.ports.queries import EventView
from veltrix.ports.registration import Ports
from veltrix.records.bookings import Booking, BookingStage
from veltrix.schemas.registration_requests import SeatIn
from veltrix.series.bookings.booking_actions import BookingActions
from veltrix.series.bookings.operations import ROUTE, BookingBody, BookingOperations, DateIn
from veltrix.series.occupancy import occupancy_of
from veltrix.site.common.event_view import EventPageView, PaymentOption, cancellation_policy_text, event_view
from veltrix.site.common.forms import (
    QUANTITY_PREFIX,
    apply_quantities,
    chosen_prices,
    copy_first_seat,
    register_body_from_form,
    requested_seat_count,
    whole_number,
)
from veltrix.site.common.pages import RERENDER_FIELD, Pages, awaits_online_payment
from veltrix.site.common.seat_forms import SeatForm, seat_form
from veltrix.site.common.slot_picker import SlotGroup, SlotPicker
from veltrix.site.common.ticket_types import CategoryView, free_by_pool
from veltrix.site.event.checkout_view import DETAILS_FIELD, SummaryLine
from veltrix.site.event.recent_registrations import RecentRegistrationCookie
from veltrix.site.event.reservations import next_idempotency_key
from veltrix.site.event.series_page import (
    SeriesPages,
    allows_booking,
    booking_prices,
    common_value,
    quote_occurrence,
    titles_differ,
    with_series_title,
)
from veltrix.site.registration.registration_page import RegistrationRenderer
from veltrix.site.series.booking_section import format_start
from veltrix.texts import texts
from veltrix.web.authorization import Audience
from veltrix.web.headers import is_strong_key
from veltrix.web.multipart import is_multipart
from veltrix.web.operations import html_page
from veltrix.web.problems import Problem
from veltrix.web.requests import HttpRequest, HttpResponse
from veltrix.web.url_repair import lenient_query

_OCCURRENCE_PREFIX: Final = "d."
"""The name prefix of the form fields that select occurrences."""
_SEATS_MARK: Final = "|"
"""In the value of such a field, the price step of each seat follows this mark."""
_CHANGE_FIELD: Final = "change"
"""Sent by the selection: show it again, unless its button `step` was pressed."""
_POLL_INTERVAL_S: Final = 1.0


class OccurrenceChoice(NamedTuple):
    """A bookable occurrence. `title` is empty if all have the same. `price` has the ticket prices that differ
    from the usual ones, and `returning` the cancellation policy. The form sends `seen` back, to detect
    changes."""

    event: str
    when: str
    title: str
    free: int
    chosen: bool
    price: str
    returning: str
    seen: str


class BookingSummary(NamedTuple):
    """`currency` is empty if the tickets cannot cost anything."""

    lines: list[SummaryLine]
    total_minor: int
    currency: str
    includes_tax: bool


def _payment_options(
    event: EventPageView, first_spec: EventSpec, language: str, now_ms: int, *, whole: bool
) -> list[PaymentOption]:
    """The payment options for a booking. Only a course can be paid by bank transfer; its hint then names the
    due date instead of a hold."""
    bank_transfer = None if first_spec.payment is None or not whole else first_spec.payment.transfer
    if bank_transfer is None:
        return [option for option in event.ways_to_pay if option.value != PaymentMethod.TRANSFER]
    due_ms = bank_transfer.due_ms(now_ms, first_spec.starts_ms())
    day = Formatter(language, now_ms).day(due_ms, first_spec.time_zone)
    hint = texts(language, "pages")["several_transfer"].format(day=day)
    return [
        option._replace(hint=hint, only=hint) if option.value == PaymentMethod.TRANSFER else option
        for option in event.ways_to_pay
    ]


def _starts_ms(occurrence: EventView) -> int:
    return occurrence.event.spec.starts_ms()


def _differing_prices(
    occurrence: EventView, tickets: Sequence[CategoryView], language: str, now_ms: int
) -> str:
    """The usual prices of these tickets for an occurrence, where they differ from the page's."""
    several = len({ticket.key for ticket in tickets}) > 1
    lines = quote_occurrence(occurrence, [TicketChoice(ticket.key) for ticket in tickets], now_ms).lines
    prices = [
        (f"{tickets[line.ticket].title} " if several else "")
        + Formatter(language, now_ms).price(line.price_minor, line.category.currency)
        for line in lines
    ]
    if not several and len(set(prices)) > 1:  # the party gets several price steps
        return ", ".join(f"{count} × {price}" for price, count in Counter(prices).items())
    differing = [line.price_minor != tickets[line.ticket].price_minor for line in lines]
    return ", ".join(dict.fromkeys(compress(prices, differing)))


def _occurrence_choices(
    bookable: Sequence[EventView],
    quotes: Mapping[str, Quote],
    tickets: Sequence[CategoryView],
    language: str,
    now_ms: int,
    course: Course | None,
) -> list[OccurrenceChoice]:
    """`quotes` has the chosen occurrences."""
    shows_titles = titles_differ(bookable, language)
    return [
        OccurrenceChoice(
            occurrence.event.id,
            format_start(occurrence.event, Formatter(language, now_ms)),
            occurrence.event.spec.title.best(language) if shows_titles else "",
            occupancy_of(occurrence).free,
            occurrence.event.id in quotes,
            _differing_prices(occurrence, tickets, language, now_ms),
            cancellation_policy_text(occurrence.event.spec, language, now_ms, course),
            _SEATS_MARK.join(
                (_terms_snapshot(occurrence), *quotes.get(occurrence.event.id, Quote([])).seats)
            ),
        )
        for occurrence in bookable
    ]


def _summary(quotes: Collection[Quote], page_view: EventPageView, language: str) -> BookingSummary:
    """Each attendee's ticket counts once, with its price for all occurrences."""
    titles = {ticket.key: ticket.title for ticket in page_view.tickets}
    lines = [line for quoted in quotes for line in quoted.lines]
    tickets = Counter[tuple[str, int, int]]()
    for index in sorted({line.ticket for line in lines}):
        own = [line for line in lines if line.ticket == index]
        steps = dict.fromkeys(
            titles.get(line.category.key) or line.category.title.best(language) for line in own
        )
        title = texts(language, "pages")["several_line"].format(title=" / ".join(steps), count=len(own))
        tickets[title, sum(line.price_minor for line in own), sum(line.full_minor for line in own)] += 1
    return BookingSummary(
        [
            SummaryLine(
                title, count, count * price_minor, count * full_minor, False, price_minor < full_minor
            )
            for (title, price_minor, full_minor), count in tickets.items()
        ],
        sum(quoted.total_minor for quoted in quotes),
        next((line.category.currency for line in lines if line.category.may_cost), ""),
        any(ticket.taxed for ticket in page_view.on_sale),
    )


def _seats_as_shown(seats: list[SeatIn], seen: str, spec: EventSpec) -> list[SeatIn]:
    """The seats of one occurrence, at the price steps that the order form showed for it."""
    steps = seen.split(_SEATS_MARK)[1:]
    if len(steps) != len(seats):
        return seats
    choosable = {category.key for category in spec.categories if category.minimum_minor is not None}
    return [
        structs.replace(seat, category=step, price_minor=seat.price_minor if step in choosable else UNSET)
        for seat, step in zip(seats, steps, strict=True)
    ]


def _apply_ticket_choice(values: dict[str, str], spec: EventSpec) -> list[str]:
    """Create the seat fields in `values`, and return each seat's category. If only one ticket per person is
    allowed, the form has the field `ticket`; otherwise it has a quantity for each category."""
    max_seats = limits.SEATS_PER_REGISTRATION_MAX
    if "ticket" in values:
        values[QUANTITY_PREFIX + values["ticket"][:64]] = str(requested_seat_count(values, max_seats))
    apply_quantities(values, spec)
    return [
        key
        for index in range(requested_seat_count(values, max_seats))
        if (key := values.get(f"s{index}.category"))
    ]


def _booking_event_view(
    bookable: Sequence[EventView], event: Event, language: str, now_ms: int, *, is_course: bool
) -> EventPageView:
    """The event view that stands for all occurrences, without add-ons."""
    limiting_occurrence = _limiting_occurrence(bookable, is_course=is_course)
    page_view = event_view(event, language, now_ms, bookable[0].pools, 0)
    return page_view._replace(
        addons=[],
        seats_most=event_view(
            limiting_occurrence.event, language, now_ms, limiting_occurrence.pools, 0
        ).seats_most,
    )


def _selection_errors(
    occurrences: Sequence[EventView], tickets: Sequence[CategoryView], max_seats: int, fmt: Formatter
) -> list[str]:
    """Error messages that say why this selection cannot be ordered."""
    words = texts(fmt.language, "pages")
    errors = [
        words[name] for name, chosen in (("several_none", occurrences), ("no_ticket", tickets)) if not chosen
    ]
    errors += [
        words["several_room"].format(date=format_start(occurrence.event, fmt), free=free)
        for occurrence in occurrences
        if (free := occupancy_of(occurrence).free) < len(tickets)
    ]
    return errors or ([words["several_most"].format(most=max_seats)] if len(tickets) > max_seats else [])


def _terms_snapshot(occurrence: EventView) -> str:
    """The start time and prices of an occurrence, as a string that the form sends back to detect changes."""
    spec = occurrence.event.spec
    prices = [f"{category.key}={category.price_minor}" for category in spec.categories if not category.hidden]
    return " ".join((spec.starts_local, *prices))


def _terms_unchanged(
    values: dict[str, str], bookable: Sequence[EventView], now_ms: int, *, whole: bool
) -> bool:
    """Whether times, prices and price steps, and for a course the set of occurrences, are still as the page
    showed them."""
    current = {_OCCURRENCE_PREFIX + occurrence.event.id: occurrence for occurrence in bookable}
    submitted = {name: value for name, value in values.items() if name.startswith(_OCCURRENCE_PREFIX)}
    if whole and set(submitted) != set(current):
        return False
    return all(
        _is_as_shown(current[name], seen, now_ms) for name, seen in submitted.items() if name in current
    )


def _exceeds_shown_total(
    values: dict[str, str], bookable: Sequence[EventView], language: str, now_ms: int
) -> bool:
    """Whether the order costs more than its form said, as it does once a higher price is chosen."""
    shown_minor, spec = whole_number(values.get("total", "")), bookable[0].event.spec
    if shown_minor is None:
        return False
    selection = _selection(values, _apply_ticket_choice(values, spec), spec, language)
    occurrences = _selected_occurrences(values, bookable)
    return sum(quote_occurrence(view, selection, now_ms).total_minor for view in occurrences) > shown_minor


def _selection(
    values: dict[str, str], tickets: Sequence[str], spec: EventSpec, language: str
) -> list[TicketChoice]:
    """The tickets for every occurrence, each with the price that was chosen for it."""
    return [
        TicketChoice(key, chosen_minor=chosen_minor)
        for key, chosen_minor in zip(
            tickets, chosen_prices(values, _asking_steps(tickets, spec), spec, language), strict=True
        )
    ]


def _asking_steps(tickets: Sequence[str], spec: EventSpec) -> list[str]:
    """The step of each ticket whose fields the order form has: the one with a price to choose, if any."""
    return [
        next((step.key for step in price_steps(spec, key) if step.minimum_minor is not None), key)
        for key in tickets
    ]


def _is_as_shown(occurrence: EventView, seen: str, now_ms: int) -> bool:
    terms, *seats = seen.split(_SEATS_MARK, limits.SEATS_PER_REGISTRATION_MAX)
    steps = seats_across_steps(occurrence.event.spec, seats, now_ms, free_by_pool(occurrence))
    return terms in ("1", _terms_snapshot(occurrence)) and steps == seats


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
        details: InvoiceDetailsOperations,
        booking_actions: BookingActions,
        accounts: AccountStore,
    ) -> None:
        self._accounts = accounts
        self._ports = ports
        self._settings = settings
        self._signer = signer
        self._recent_cookie = RecentRegistrationCookie(signer, "/")  # a series has two addresses
        self._event_cache = event_cache
        self._pages = pages
        self._series_pages = series
        self._operations = operations
        self._issuer_details = details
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
        query, organizer = lenient_query(request.scope), request.params["organizer"]
        series = await self._series_pages.id_in_path(request)
        if not await self._series_pages.bookable_occurrences(organizer, series):
            # That page explains why.
            return self._pages.redirect(request, quote(_series_path(request)))
        has_tickets = any(name == "ticket" or name.startswith(QUANTITY_PREFIX) for name in query)
        return await self._render(request, query, orders=has_tickets and not _stays_in_selection(query))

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
            copy_first_seat(values, values.get(RERENDER_FIELD, ""), ())
            return await self._render(request, values, orders=not _stays_in_selection(values))
        key = values.get("key", "")
        identity = RequestIdentity(ROUTE, PUBLIC, key[:256], False, Actor.REGISTRANT)
        if (earlier_ms := await self._booked_before(request, values, identity)) is not None:
            response = await self._render(request, values, orders=True, earlier_ms=earlier_ms)
            response.status = 409
            return response
        if not await self._may_book(request, values, identity):
            response = await self._render(request, values, orders=True, changed=True)
            response.status = 409
            return response
        if not is_strong_key(key):
            raise Problem("weak_key")
        now_s = self._ports.clock.monotonic_s
        until_s = now_s() + limits.WAIT_DEFAULT_S
        try:
            body = await self._body(request, values)
            booking = await self._operations.create_booking(request, body, identity)
            while booking.value.stage is BookingStage.TAKING:
                if now_s() >= until_s:
                    raise Problem("overloaded").retry_after(1)
                await asyncio.sleep(_POLL_INTERVAL_S)
                booking = await self._operations.create_booking(request, body, identity)
            await self._operations.check_same_request(booking.value, body)
        except Problem as problem:
            if problem.code in (
                "dates_refused",
                "key_reused",
                *UNPAID_REFUSALS,
            ):
                values["key"] = next_idempotency_key(key)  # another attempt may succeed
            if problem.code == "key_reused":
                values["again"] = "yes"  # this notice already asks for confirmation
            return await self._render(request, values, orders=True, problem=problem)
        return await self._redirect_to_order(request, values, booking.value)

    async def _redirect_to_order(
        self, request: HttpRequest, values: dict[str, str], booking: Booking
    ) -> HttpResponse:
        """Go to the payment or to the order, and remember in the browser that this address has booked."""
        first_registration = await self._ports.queries.registration(booking.dates[0].registration)
        assert first_registration is not None, "its date was taken"
        path = f"/r/{self._signer.link(first_registration.id, 1)}"
        if awaits_online_payment(first_registration):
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

    async def _booked_before(
        self, request: HttpRequest, values: dict[str, str], identity: RequestIdentity
    ) -> int | None:
        """When this browser recently booked in this series with the same address. None if it did not, if the
        visitor has confirmed a second order, or if the form is only sent again."""
        series, now_ms = await self._series_pages.id_in_path(request), self._ports.clock.now_ms()
        earlier_ms = self._recent_cookie.find(request.headers, series, _email_address(values), now_ms)
        if earlier_ms is None or values.get("again"):
            return None
        is_repeated = await self._operations.has_booking(request.params["organizer"], identity)
        return None if is_repeated else earlier_ms

    async def _may_book(
        self, request: HttpRequest, values: dict[str, str], identity: RequestIdentity
    ) -> bool:
        """Whether the offer is still as the form showed it. A repeated form passes, although its own booking
        may have taken the last seat. Raises `Problem`."""
        has_booking = partial(self._operations.has_booking, request.params["organizer"], identity)
        try:
            bookable, is_course = await self._bookable_occurrences(request)
        except Problem:
            if await has_booking():
                return True
            raise
        now_ms, language = self._ports.clock.now_ms(), self._pages.language(request)
        is_as_shown = _terms_unchanged(values, bookable, now_ms, whole=is_course)
        return (
            is_as_shown and not _exceeds_shown_total(values, bookable, language, now_ms)
        ) or await has_booking()

    async def _body(self, request: HttpRequest, values: dict[str, str]) -> BookingBody:
        """Build the API request body, with the same tickets and answers for every occurrence. Raises
        `Problem`."""
        events = [
            name.removeprefix(_OCCURRENCE_PREFIX) for name in values if name.startswith(_OCCURRENCE_PREFIX)
        ]
        spec = (await self._event_cache.find(events[0] if events else "")).event.spec
        steps = _asking_steps(_apply_ticket_choice(values, spec), spec)
        fields = values | {f"s{index}.category": step for index, step in enumerate(steps)}
        language = self._pages.language(request)
        registration_body = register_body_from_form(fields, spec, language, language)
        occurrences = [
            DateIn(
                event,
                _seats_as_shown(
                    registration_body.seats,
                    values[_OCCURRENCE_PREFIX + event],
                    (await self._event_cache.find(event)).event.spec,
                ),
                registration_body.answers,
            )
            for event in events[: limits.BOOKED_DATES_MAX + 1]
        ]
        return BookingBody(
            registration_body.contact,
            occurrences,
            registration_body.payment or UNSET,
            registration_body.invoice or UNSET,
        )

    @html_page("POST", "/r/{link}/dates/cancel", "datesCancelForm", Audience.CONTACT)
    async def cancel_booking(self, request: HttpRequest) -> HttpResponse:
        """Cancel all occurrences of the booking that can still be cancelled."""
        values, subject = await self._pages.read_registration_form(request)
        identity = self._pages.request(subject, "dates/cancel", values)
        try:
            await self._booking_actions.cancel(None, subject.registration, identity.key)
        except Problem as problem:
            return await self._registration_pages.page(request, subject, problem=problem)
        return self._pages.redirect(request, f"/r/{subject.link}", "&done=dates")

    @html_page("GET", "/r/{link}/dates/cancel", "datesCancelPage", Audience.EVERYBODY)
    async def redirect_to_registration(self, request: HttpRequest) -> HttpResponse:
        """The form's URL was opened with GET: redirect to the registration."""
        return self._pages.redirect(request, f"/r/{request.params['link']}")

    async def _bookable_occurrences(self, request: HttpRequest) -> tuple[list[EventView], bool]:
        """The bookable occurrences, and whether they are a course. Raises `Problem`."""
        organizer, series = request.params["organizer"], await self._series_pages.id_in_path(request)
        bookable = await self._series_pages.bookable_occurrences(organizer, series)
        course, now_ms = await self._series_pages.course_occurrences(bookable), self._ports.clock.now_ms()
        if not bookable or not allows_booking(bookable[0].event.spec, now_ms, whole=course is not None):
            raise Problem("unknown_event")
        if course == []:
            raise Problem("only_together")
        return course or bookable, course is not None

    async def _render(
        self,
        request: HttpRequest,
        values: dict[str, str],
        *,
        orders: bool,
        problem: Problem | None = None,
        changed: bool = False,
        earlier_ms: int | None = None,
    ) -> HttpResponse:
        """Render the selection or, with `orders`, the order form. `changed`: the occurrences differ from
        those that the visitor saw. `earlier_ms`: see `_booked_before`."""
        organizer, series_id = request.params["organizer"], await self._series_pages.id_in_path(request)
        bookable, is_course = await self._bookable_occurrences(request)
        values = values | {"all": "1"} if is_course else values
        await self._pages.load_branding(request, organizer, bookable[0].event.id)
        event, language = self._pages.translated(request, bookable[0].event), self._pages.language(request)
        fmt, now_ms, terms = self._pages.formatter(request), self._ports.clock.now_ms(), event.spec.payment
        page_view = _booking_event_view(bookable, event, language, now_ms, is_course=is_course)
        tickets = _selected_tickets(values, event.spec, page_view)
        selected = _selected_occurrences(values, bookable)
        course = Course.beginning_with(min(bookable, key=_starts_ms).event.spec) if is_course else None
        selection_errors = _selection_errors(selected, tickets, page_view.seats_most, fmt) if orders else []
        # After a POST, keep the filled-in order form; it shows which occurrence was refused.
        is_filled_in = request.method == "POST" and _CHANGE_FIELD not in values
        orders = orders and bool(selected and tickets) and (is_filled_in or not selection_errors)
        sent_before = problem is not None and problem.code == "key_reused"
        selection = _selection(values, [ticket.key for ticket in tickets], event.spec, language)
        quotes = {view.event.id: quote_occurrence(view, selection, now_ms) for view in selected}
        preselected = page_view.on_sale if len(page_view.on_sale) == 1 else []
        priced = tickets if orders else page_view.on_sale
        choices = _occurrence_choices(bookable, quotes, priced, language, now_ms, course)
        series = await self._series_pages.find(organizer, series_id)
        details = await self._issuer_details.offered(organizer)
        return self._pages.render_form(
            request,
            "booking_details.html" if orders else "dates.html",
            values,
            None if sent_before else problem,
            sent_before=sent_before,
            earlier="" if earlier_ms is None else fmt.time(earlier_ms, event.spec.time_zone),
            series=series_id,
            is_posted=request.method == "POST",
            event=with_series_title(page_view, series, bookable, language),
            here=_series_path(request),
            dates=choices,
            **_choice_context(values, choices, tickets or preselected),
            seats=_seat_forms(values, tickets, event.spec, page_view),
            missing=selection_errors,
            entry_groups=_entry_groups((selected or bookable)[0], tickets, values, fmt),
            whole=is_course,
            prices=booking_prices(page_view, bookable if is_course else bookable[:1], language, now_ms),
            changed=changed,
            summary=_summary(quotes.values(), page_view, language),
            orders=orders,
            ways=_payment_options(page_view, event.spec, language, now_ms, whole=is_course),
            caution=await self._accounts.caution(organizer) if terms and terms.online else "",
            key=values.get("key") or self._pages.new_idempotency_key(),
            invoices=None if details is None else details.buyer_form,
        )


def _entry_groups(
    first: EventView, tickets: Sequence[CategoryView], values: Mapping[str, str], fmt: Formatter
) -> list[SlotGroup]:
    """All occurrences get the entry time that is chosen for the first."""
    picker = SlotPicker(first, fmt, may_wait=False)
    return picker.entry_groups([ticket.key for ticket in tickets], set(values.values()))


def _choice_context(
    values: Mapping[str, str], choices: Sequence[OccurrenceChoice], tickets: Sequence[CategoryView]
) -> dict[str, Any]:
    """Template variables for what was chosen. `policy` is the refund policy, if all occurrences share it."""
    chosen, counts = (
        [choice for choice in choices if choice.chosen],
        Counter(ticket.key for ticket in tickets),
    )
    selection = {QUANTITY_PREFIX + key: str(count) for key, count in counts.items()}
    selection |= {_OCCURRENCE_PREFIX + choice.event: choice.seen for choice in chosen}
    return {
        "chosen": chosen,
        "counts": counts,
        "selection": selection,
        "policy": common_value([choice.returning for choice in chosen]),
        "carried": {name: text for name, text in values.items() if DETAILS_FIELD.fullmatch(name)},
    }


def _email_address(values: Mapping[str, str]) -> str:
    return values.get("email", "").strip().casefold()


def _stays_in_selection(values: Mapping[str, str]) -> bool:
    return values.get(RERENDER_FIELD) == "tickets" or (_CHANGE_FIELD in values and "step" not in values)


def _series_path(request: HttpRequest) -> str:
    return str(request.scope["path"]).removesuffix("/dates")


def _limiting_occurrence(bookable: Sequence[EventView], *, is_course: bool) -> EventView:
    """The occurrence that limits the number of seats: the fullest of a course, otherwise the emptiest."""
    return (min if is_course else max)(bookable, key=lambda occurrence: occupancy_of(occurrence).free)


def _selected_tickets(
    values: dict[str, str], spec: EventSpec, page_view: EventPageView
) -> list[CategoryView]:
    """The category of each seat; empty if any is not on sale. See `_apply_ticket_choice`."""
    on_sale = {category.key: category for category in page_view.on_sale}
    steps = (
        [key, *(step.key for step in price_steps(spec, key))] for key in _apply_ticket_choice(values, spec)
    )
    keys = [next(filter(None, map(page_view.ticket_of, own)), "") for own in steps]
    return [on_sale[key] for key in keys] if on_sale.keys() >= set(keys) else []


def _selected_occurrences(values: dict[str, str], bookable: Sequence[EventView]) -> list[EventView]:
    return [
        occurrence
        for occurrence in bookable
        if "all" in values or _OCCURRENCE_PREFIX + occurrence.event.id in values
    ]


def _seat_forms(
    values: dict[str, str], tickets: Sequence[CategoryView], spec: EventSpec, page_view: EventPageView
) -> list[SeatForm]:
    steps = _asking_steps([ticket.key for ticket in tickets], spec)
    return [seat_form(values, index, key, page_view) for index, key in enumerate(steps)]
