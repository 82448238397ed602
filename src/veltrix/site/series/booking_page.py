"""Several dates of a series at once: the page where people choose them, and the one that says what they cost.

On the page of a registration, the dates that were booked with it are listed.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Sequence
from typing import Final, NamedTuple
from urllib.parse import quote

from msgspec import UNSET

from veltrix.commands.booked_occurrences import (
    DatesTogether,
    DateTogether,
    back_together,
    may_give_back,
    owed_together,
    refund_together,
    was_paid,
)
from veltrix.commands.event_cache import PUBLIC, EventCache
from veltrix.commands.feature_interfaces import SeriesReader
from veltrix.commands.submitter import Request
from veltrix.domain import limits
from veltrix.domain.commands import Actor
from veltrix.domain.credentials import Signer
from veltrix.domain.event import Event, EventSpec
from veltrix.domain.identifiers import SERIES
from veltrix.domain.money.refunds import Course, may_return_moved, undecided_minor
from veltrix.domain.registration import ACTIVE, PaymentMethod, Registration, RegistrationStatus
from veltrix.domain.rules.bookings import awaits_payment, is_incomplete
from veltrix.formatting.formats import amount, day_and_time, money
from veltrix.invoices.issuer import DetailsOperations
from veltrix.payments.online.accounts import AccountStore
from veltrix.payments.online.purchases import Purchases
from veltrix.ports.queries import EventView
from veltrix.ports.registration import Ports
from veltrix.ports.system import Clock
from veltrix.records.bookings import BookingStage
from veltrix.registrations.actions import Subject
from veltrix.series.bookings.bank_transfer import TransferView, day_of, transfer_view
from veltrix.series.bookings.booking_actions import AllDates
from veltrix.series.bookings.operations import ROUTE, BookingBody, BookingOperations, DateIn
from veltrix.series.bookings.refund_terms import BookedSpec, date_terms
from veltrix.series.occupancy import places_of
from veltrix.site.common.event_view import EventPageView, WayToPay, event_view, returning_terms
from veltrix.site.common.forms import (
    COUNT,
    body_of,
    copy_first,
    faults_by_field,
    seats_asked,
    take_counts,
)
from veltrix.site.common.pages import REDRAW, Pages
from veltrix.site.common.ticket_types import CategoryView
from veltrix.site.event.event_page import next_key, seat_form
from veltrix.site.event.series_page import (
    SeriesPages,
    prices_together,
    takes_several,
    ticket_price_minor,
)
from veltrix.site.registration.registration_page import RegistrationRenderer
from veltrix.texts import texts
from veltrix.web.authorization import Who
from veltrix.web.headers import is_strong
from veltrix.web.operations import html_page
from veltrix.web.problems import Problem, explain
from veltrix.web.requests import Answer, Call
from veltrix.web.url_repair import parameters

_DATE: Final = "d."
"""What the names of the fields for dates begin with."""
_WAITS: Final = 10
_WAIT_S: Final = 1.0


class DateChoice(NamedTuple):
    """A date that can be booked. `note` is how many places are left, `price` what a ticket costs if that is
    not what others cost, and `returning` says what comes back for it. The form sends back what was `seen`."""

    event: str
    when: str
    note: str
    chosen: bool
    price: str
    returning: str
    seen: str


class OtherDate(NamedTuple):
    """Another date of the same booking, with the link to its registration."""

    when: str
    link: str
    called_off: bool


class GoneView(NamedTuple):
    """Dates of the same booking that were cancelled or given back, and the sums of their money, each with the
    key of its text."""

    dates: list[OtherDate]
    sums: list[tuple[str, str]]


class TogetherView(NamedTuple):
    """The other dates of the same booking, and what all cost together. `due` is still to be paid, and
    `online` is the button for one payment, if there is one. `returns` are the dates that can be given back
    together, `back` is what comes back for them, and `kept` what does not. `whole`: none can be given back
    alone, and `terms` say until when all can be. `transfer` says where one transfer for all goes, if that is
    how they are paid. `others_stay`: no other date has ended. `pays_by` is the link with which the payment
    begins, and `expired` are the dates whose hold ran out with this one. `gone` is shown beside a date that
    stays."""

    dates: list[OtherDate]
    total: str
    due: str
    online: str
    returns: list[str]
    back: str
    kept: str
    whole: bool
    terms: str
    transfer: TransferView | None
    others_stay: bool
    pays_by: str
    expired: list[str]
    gone: GoneView | None


def _ways(
    event: EventPageView, first: EventSpec, language: str, now_ms: int, *, whole: bool
) -> list[WayToPay]:
    """How the dates can be paid together, as the event's page names it. Only a course is paid by transfer,
    and is not just reserved until then."""
    account = None if first.payment is None or not whole else first.payment.transfer
    if account is None:
        return [each for each in event.ways_to_pay if each.value != PaymentMethod.TRANSFER]
    words, day = texts(language, "pages"), day_of(account.due_ms(now_ms, first.starts_ms()), first, language)
    hint = words["several_transfer"].format(day=day)
    return [
        each._replace(hint=hint, only=hint) if each.value == PaymentMethod.TRANSFER else each
        for each in event.ways_to_pay
    ]


def _expired(own: Registration, dates: Sequence[DateTogether], language: str) -> list[str]:
    """When the dates are whose hold ran out, if that of `own` and of others did."""
    found = [each for each in dates if each.registration.status is own.status is RegistrationStatus.EXPIRED]
    return [day_and_time(each.event.spec.starts_local, language) for each in found if len(found) > 1]


def _starts_ms(date: EventView) -> int:
    return date.event.spec.starts_ms()


def _other_prices(date: EventView, tickets: Sequence[CategoryView], language: str) -> str:
    """What these tickets cost on a date, as far as that differs from what the page says."""
    found = [(each, ticket_price_minor(date, each)) for each in tickets]
    return ", ".join(
        (f"{each.title} " if len(tickets) > 1 else "") + money(price_minor, each.currency, language)
        for each, price_minor in found
        if price_minor != each.price_minor
    )


def _choices(
    free: Sequence[EventView],
    chosen: Sequence[EventView],
    tickets: Sequence[CategoryView],
    language: str,
    now_ms: int,
    course: Course | None,
) -> list[DateChoice]:
    """The dates as the page shows them, with these tickets."""
    return [
        DateChoice(
            each.event.id,
            day_and_time(each.event.spec.starts_local, language),
            str(places_of(each).free),
            each in chosen,
            _other_prices(each, tickets, language),
            returning_terms(each.event.spec, language, now_ms, course),
            _seen(each),
        )
        for each in free
    ]


def _lines(dates: Sequence[EventView], tickets: Sequence[CategoryView], language: str) -> list[str]:
    """What is ordered, as on a receipt: a line for each kind of ticket and price."""
    prices = Counter(
        (ticket.title, ticket_price_minor(each, ticket), ticket.currency)
        for ticket in tickets
        for each in dates
    )
    return [
        f"{number} × {title}, {money(price_minor, currency, language)}"
        for (title, price_minor, currency), number in prices.items()
    ]


def _take_tickets(values: dict[str, str], spec: EventSpec) -> list[str]:
    """Give the form its seats, and return the kind of each. Where people have one ticket at most, they choose
    a `ticket`, and otherwise how many of each kind."""
    most = limits.SEATS_PER_REGISTRATION_MAX
    if "ticket" in values:
        values[COUNT + values["ticket"][:64]] = str(seats_asked(values, most))
    take_counts(values, spec)
    return [key for index in range(seats_asked(values, most)) if (key := values.get(f"s{index}.category"))]


def _offer(date: EventView, event: Event, language: str, now_ms: int, room: EventView) -> EventPageView:
    """A date as the model for all, with as many tickets at most as another one has `room` for."""
    shown = event_view(event, language, now_ms, date.pools, 0)
    return shown._replace(
        addons=[],
        on_sale=[each._replace(choice=None) for each in shown.on_sale],
        seats_most=event_view(room.event, language, now_ms, room.pools, 0).seats_most,
    )


def _missing(
    dates: Sequence[EventView], tickets: Sequence[CategoryView], most: int, language: str
) -> list[str]:
    """Why this choice cannot be ordered."""
    words = texts(language, "pages")
    found = [words[name] for name, chosen in (("several_none", dates), ("no_ticket", tickets)) if not chosen]
    found += [
        words["several_room"].format(date=day_and_time(each.event.spec.starts_local, language), free=free)
        for each in dates
        if (free := places_of(each).free) < len(tickets)
    ]
    return found or ([words["several_most"].format(most=most)] if len(tickets) > most else [])


def _seen(date: EventView) -> str:
    """When a date is and what it costs. Whoever orders has seen this."""
    spec = date.event.spec
    prices = [f"{each.key}={each.price_minor}" for each in spec.categories if not each.hidden]
    return " ".join((spec.starts_local, *prices))


def _is_as_seen(values: dict[str, str], free: Sequence[EventView], *, whole: bool) -> bool:
    """Whether the form orders what its page showed: these dates at these prices."""
    present = {_DATE + each.event.id: _seen(each) for each in free}
    sent = {name: value for name, value in values.items() if name.startswith(_DATE)}
    if whole and set(sent) != set(present):
        return False
    return all(value in ("1", present.get(name, value)) for name, value in sent.items())


class BookingPart:
    """The part of the registration's page that lists the other occurrences of its booking."""

    def __init__(
        self,
        clock: Clock,
        signer: Signer,
        series_reader: SeriesReader,
        booked_occurrences: DatesTogether,
        pages: Pages,
        purchases: Purchases,
    ) -> None:
        self._clock = clock
        self._signer = signer
        self._series_reader = series_reader
        self._pages = pages
        self._purchases = purchases
        self._dates = booked_occurrences

    async def together(self, call: Call, subject: Subject) -> TogetherView | None:
        """The other dates of a booking that the same person still has, or that were called off."""
        registration, language = subject.registration, self._pages.language(call)
        if subject.seat is not None:
            return None
        found = await self._dates.of(registration)
        if len(found) == 1:
            return None
        signer, yours = self._signer, [each for each in found if each.stands]
        now_ms = self._clock.now_ms()
        returned = [each for each in yours if may_give_back(each, now_ms)]
        dates = [
            self._other(each, language)
            for each in found
            if each.registration.status in ACTIVE and each.registration.id != registration.id
        ]
        sums = (
            sum(each.registration.total_minor() for each in yours),
            owed_together(found),
            *back_together(returned, await self._dates.fees(returned, now_ms), now_ms),
        )
        currency = registration.seats[0].currency
        total, due, back, kept = (amount(each, currency, language) if each else "" for each in sums)
        whole = len(yours) > 1 and not await self._series_reader.is_alone(subject.entry.event)
        if whole and yours[0] not in returned:  # the course has begun
            returned, back = [], ""
        returns = [day_and_time(each.event.spec.starts_local, language) for each in returned]
        own, terms = DateTogether(registration, subject.entry.event), ""
        if whole and own.stands:
            this, first = (BookedSpec(each.registration, each.event.spec) for each in (own, yours[0]))
            terms = date_terms(this, first, now_ms, language)
        returns = returns if len(returns) > 1 else []
        payer = registration if own.stands or not yours else yours[0].registration
        online = await self._pay_button(payer, found, language)
        transfer = transfer_view(found, language, now_ms)
        moved = may_return_moved(own.event.spec, registration, now_ms)  # it can be given back alone
        stay = all(each.stands for each in found if each.registration.id != registration.id)
        return TogetherView(
            dates, total, due, online, returns, back, kept, whole and not moved, terms, transfer, stay,
            signer.link(payer.id, payer.holder), _expired(registration, found, language),
            self._gone(found, language) if registration.status in ACTIVE else None,
        )  # fmt: skip

    def _other(self, date: DateTogether, language: str) -> OtherDate:
        link = self._signer.link(date.registration.id, date.registration.holder)
        return OtherDate(day_and_time(date.event.spec.starts_local, language), link, date.is_called_off)

    def _gone(self, dates: Sequence[DateTogether], language: str) -> GoneView | None:
        """Those that somebody does not have any more; None unless money came for them."""
        gone = [each for each in dates if each.registration.status is RegistrationStatus.CANCELLED]
        paid = [each.registration for each in gone if was_paid(each.registration)]
        if not paid:
            return None
        returned = [back for each in paid if each.payment for back in each.payment.returned or ()]
        sums = {
            "kept": sum(each.kept_minor() for each in paid),
            "sent_back": sum(each.amount_minor for each in returned),
            "undecided" if any(map(undecided_minor, paid)) else "refund": refund_together(gone),
        }
        currency = paid[0].seats[0].currency
        return GoneView(
            [self._other(each, language) for each in gone],
            [(name, amount(minor, currency, language)) for name, minor in sums.items() if minor],
        )

    async def _pay_button(self, own: Registration, dates: Sequence[DateTogether], language: str) -> str:
        """What one online payment pays now, and for how many dates; empty if there is none."""
        paid = [each for each in dates if each.stands and awaits_payment(each.registration)]
        if not is_incomplete(own):
            unpaid = await self._purchases.unpaid(own, dates)
            paid = [each for each in dates if each.registration in unpaid]
        if not paid:
            return ""
        owed = amount(sum(each.due_minor for each in paid), own.seats[0].currency, language)
        words = texts(language, "pages")
        return str(
            words["several_pay_now" if len(paid) > 1 else "pay_now"].format(amount=owed, count=len(paid))
        )


class BookingPages:
    """Handlers of these pages."""

    def __init__(
        self,
        ports: Ports,
        signer: Signer,
        event_cache: EventCache,
        pages: Pages,
        own_page: RegistrationRenderer,
        series: SeriesPages,
        operations: BookingOperations,
        details: DetailsOperations,
        all_dates: AllDates,
        accounts: AccountStore,
    ) -> None:
        self._accounts = accounts
        self._ports = ports
        self._signer = signer
        self._event_cache = event_cache
        self._pages = pages
        self._series = series
        self._operations = operations
        self._details = details
        self._own_page = own_page
        self._all = all_dates

    @html_page("GET", "/e/{organizer}/{slug}/dates", "datesPage", Who.EVERYBODY)
    async def show(self, call: Call) -> Answer:
        """Choose dates and tickets; then see what they cost together, and order."""
        given, organizer, series = parameters(call.scope), call.params["organizer"], call.params["slug"]
        if series.startswith(SERIES) and not await self._series.free(organizer, series):
            return self._pages.redirect(call, f"/e/{quote(organizer)}/{quote(series)}")  # it says why
        return await self._page(
            call, given, orders=any(name == "ticket" or name.startswith(COUNT) for name in given)
        )

    @html_page("POST", "/e/{organizer}/{slug}/dates", "datesForm", Who.EVERYBODY, "dates_refused")
    async def book(self, call: Call) -> Answer:
        """Book them, and lead to the first one."""
        values = await self._pages.fields(call)
        if REDRAW in values:
            copy_first(values, values[REDRAW], ())
            return await self._page(call, values, orders=True)
        free, whole = await self._free(call)
        if not _is_as_seen(values, free, whole=whole):
            answer = await self._page(call, values, orders=True, changed=True)
            answer.status = 409
            return answer
        key = values.get("key", "")
        if not is_strong(key):
            raise Problem("weak_key")
        request = Request(ROUTE, PUBLIC, key[:256], False, Actor.REGISTRANT)
        try:
            body = await self._body(call, values)
            booking = await self._operations.booked(call, body, request)
            for _ in range(_WAITS):
                if booking.value.stage is not BookingStage.TAKING:
                    break
                await asyncio.sleep(_WAIT_S)
                booking = await self._operations.booked(call, body, request)
            else:
                raise Problem("overloaded").retry_after(1)
        except Problem as problem:
            if problem.code == "dates_refused":  # perhaps there is room when they press the button again
                values["key"] = next_key(key)
            return await self._page(call, values, orders=True, problem=problem)
        first = await self._ports.queries.registration(booking.value.dates[0].registration)
        assert first is not None, "its date was taken"
        return self._pages.redirect(call, f"/r/{self._signer.link(first.id, 1)}", "&done=register")

    async def _body(self, call: Call, values: dict[str, str]) -> BookingBody:
        """What the form asks for: the same tickets and answers for every date. Raises `Problem`."""
        events = [name.removeprefix(_DATE) for name in values if name.startswith(_DATE)]
        spec = (await self._event_cache.find(events[0] if events else "")).event.spec
        _take_tickets(values, spec)
        each = body_of(values, spec, self._pages.language(call))
        dates = [DateIn(event, each.seats, each.answers) for event in events]
        return BookingBody(each.contact, dates, each.payment or UNSET, each.invoice or UNSET)

    @html_page("POST", "/r/{link}/dates/cancel", "datesCancelForm", Who.CONTACT)
    async def give_back(self, call: Call) -> Answer:
        """Give all dates back that can be given back."""
        values, subject = await self._pages.submitted(call)
        request = self._pages.request(subject, "dates/cancel", values)
        try:
            await self._all.give_back(None, subject.registration, request.key)
        except Problem as problem:
            return await self._own_page.page(call, subject, problem=problem)
        return self._pages.redirect(call, f"/r/{subject.link}", "&done=dates")

    @html_page("GET", "/r/{link}/dates/cancel", "datesCancelPage", Who.EVERYBODY)
    async def back(self, call: Call) -> Answer:
        """The form's address was opened: lead to the registration."""
        return self._pages.redirect(call, f"/r/{call.params['link']}")

    async def _free(self, call: Call) -> tuple[list[EventView], bool]:
        """The dates that can be booked, and whether only all of them can. Raises `Problem`."""
        organizer, series = call.params["organizer"], call.params["slug"]
        free = await self._series.free(organizer, series) if series.startswith(SERIES) else []
        whole, now_ms = await self._series.whole(free), self._ports.clock.now_ms()
        if not free or not takes_several(free[0].event.spec, now_ms, whole=whole is not None):
            raise Problem("unknown_event")
        if whole == []:
            raise Problem("only_together")
        return whole or free, whole is not None

    async def _page(
        self,
        call: Call,
        values: dict[str, str],
        *,
        orders: bool,
        problem: Problem | None = None,
        changed: bool = False,
    ) -> Answer:
        """The page. `changed`: the dates are not those that somebody has seen."""
        organizer, series = call.params["organizer"], call.params["slug"]
        free, whole = await self._free(call)
        values = values | {"all": "1"} if whole else values
        await self._pages.brand(call, organizer, free[0].event.id)
        event, language = self._pages.translated(call, free[0].event), self._pages.language(call)
        now_ms, terms = self._ports.clock.now_ms(), event.spec.payment
        room = (min if whole else max)(free, key=lambda each: places_of(each).free)
        shown = _offer(free[0], event, language, now_ms, room)
        on_sale = {each.key: each for each in shown.on_sale}
        keys = _take_tickets(values, event.spec)
        tickets = [on_sale[key] for key in keys] if on_sale.keys() >= set(keys) else []
        ours = [each for each in free if "all" in values or _DATE + each.event.id in values]
        course = Course.beginning_with(min(free, key=_starts_ms).event.spec) if whole else None
        missing = _missing(ours, tickets, shown.seats_most, language) if orders else []
        # Whoever has filled in the form keeps it, and reads there which date was refused.
        orders = orders and bool(ours and tickets) and (call.method == "POST" or not missing)
        priced = [each for each in shown.on_sale if not orders or each in tickets]
        dates = _choices(free, ours, priced, language, now_ms, course)
        errors = {} if problem is None else faults_by_field(explain(problem.errors, language), language)
        total = sum(ticket_price_minor(each, ticket) for each in ours for ticket in tickets)
        details = await self._details.offered(organizer)
        return self._pages.refilled(
            call,
            "dates.html",
            values,
            problem,
            event=shown,
            here=f"/e/{organizer}/{series}",
            dates=dates,
            chosen=[each for each in dates if each.chosen],
            counts=Counter(each.key for each in tickets or shown.on_sale[:1]),
            seats=[seat_form(values, index, errors, each.key, shown) for index, each in enumerate(tickets)],
            missing=missing,
            whole=whole,
            prices=prices_together(shown, free if whole else free[:1], language),
            changed=changed,
            lines=_lines(ours, tickets, language),
            orders=orders,
            total=amount(total, tickets[0].currency, language) if tickets else "",
            owes=total > 0,
            ways=_ways(shown, event.spec, language, now_ms, whole=whole),
            caution=await self._accounts.caution(organizer) if terms and terms.online else "",
            key=values.get("key") or self._pages.new_key(),
            currency=tickets[0].currency if total else "",
            invoices=None if details is None else (details.country, details.receipts),
            address_above=limits.INVOICE_ADDRESS_ABOVE_MINOR,
            words=texts(language, "invoices")["page"],
        )
