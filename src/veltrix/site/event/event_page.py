"""The public page of an event, with the registration form."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Sequence
from html import escape
from typing import Any, Final, NamedTuple

from markupsafe import Markup

from veltrix.commands.code_lookup import TypedCodes
from veltrix.commands.event_cache import PUBLIC, REGISTER, CachedEvent, EventCache
from veltrix.commands.feature_interfaces import SeriesReader
from veltrix.commands.gateway import CommandGateway, Settled
from veltrix.commands.settings import LiveSettings
from veltrix.commands.submitter import Request
from veltrix.domain import limits
from veltrix.domain.codes import times_used
from veltrix.domain.commands import Actor, Envelope, Register
from veltrix.domain.currencies import MINOR_DIGITS
from veltrix.domain.event import Event, EventSpec, EventStatus, QuestionScope
from veltrix.domain.identifiers import EVENT, SERIES, is_id
from veltrix.domain.money.refunds import Course
from veltrix.domain.outcomes import Outcome, Refusal
from veltrix.domain.registration import PaymentMethod, Source
from veltrix.formatting.formats import amount, clock_time, whole
from veltrix.invoices.issuer import DetailsOperations
from veltrix.payments.online.accounts import NOT_SET_UP, AccountStore
from veltrix.ports.queries import EventView, Queries
from veltrix.ports.registration import Ports
from veltrix.registrations.register import RegisterHandler
from veltrix.site.common.cover_images import cover
from veltrix.site.common.event_summary import event_facts, programme
from veltrix.site.common.event_view import (
    EventPageView,
    changes,
    event_view,
    returning_terms,
    terms_of,
)
from veltrix.site.common.forms import (
    COUNT,
    addons_chosen,
    body_of,
    chosen_prices,
    copy_first,
    faults_by_field,
    is_decided,
    lacks_fields,
    read_form,
    seat_questions,
    seats_asked,
    take_counts,
)
from veltrix.site.common.page_cache import PageCache, content_of, mark
from veltrix.site.common.pages import FORM, REDRAW, Pages, is_framed, is_light
from veltrix.site.common.ticket_types import (
    AppliedCode,
    CategoryView,
    Offer,
    least,
    total_minor,
    would_wait,
)
from veltrix.site.event.event_list import EventLists
from veltrix.site.event.page_metadata import event_head
from veltrix.site.event.recent_registrations import RecentRegistrations
from veltrix.texts import texts
from veltrix.web.authorization import Who
from veltrix.web.headers import is_strong
from veltrix.web.links import Links
from veltrix.web.operations import html_page
from veltrix.web.problem_codes import STATUS, problem_words
from veltrix.web.problems import Problem, explain
from veltrix.web.requests import Answer, Call, require_type
from veltrix.web.url_repair import parameters

_REFUSALS_PASSED: Final = 10
_TIMES: Final = "\N{MULTIPLICATION SIGN}"
_CODE_MAX_CHARS: Final = 200
_OPENS: Final = "opens "
_FREE: Final = "free "
_NAMED: Final = re.compile(r"s[0-9]+\.(attendee|email)")
_PREVIEW: Final = "preview"
"""The notice of a page that shows a draft."""


class SeatForm(NamedTuple):
    """One ticket in the form. `chosen`: its category and add-ons; `offered`: the add-ons that go with it.

    `asks`: there is something to choose or to answer. `named`: the fields of its attendee are in use;
    `filled`: any field is. `later`: the attendee answers.
    """

    category: str
    title: str
    chosen: tuple[str, ...]
    offered: frozenset[str]
    asks: bool
    named: bool = False
    filled: bool = False
    later: bool = False


class CodeState(NamedTuple):
    """The code that was entered, if it is good for something, or the problem with it. `stops`: nobody can
    register with it."""

    applied: AppliedCode | None = None
    fault: str = ""
    stops: bool = False


NO_CODE: Final = CodeState()


class EventViews:
    """Loads the event of a page, and notes on the request what else the page shows about it."""

    def __init__(
        self,
        queries: Queries,
        series_reader: SeriesReader,
        pages: Pages,
        lists: EventLists,
        details: DetailsOperations,
        accounts: AccountStore,
    ) -> None:
        self._queries = queries
        self._series_reader = series_reader
        self._pages = pages
        self._lists = lists
        self._details = details
        self._accounts = accounts

    async def view(self, call: Call) -> EventView:
        """The event in the path, by id or by slug. Raises `Problem` unknown_event, also for drafts."""
        queries = self._queries
        if "slug" in call.params:
            view = await queries.event_by_slug(call.params["organizer"], call.params["slug"])
        else:
            event = call.params["event"]
            view = await queries.event(event) if is_id(EVENT, event) else None
        if view is None or view.event.status is EventStatus.DRAFT:
            raise Problem("unknown_event")
        call.speak(view.event.spec)
        await self._pages.brand(call, view.event.organizer, view.event.id)
        details = await self._details.offered(view.event.organizer)
        call.invoices = None if details is None else (details.country, details.receipts)
        first = await self._series_reader.first_of_course(view.event)
        call.course = None if first is None else Course.beginning_with(first.spec)
        call.few_dates = await self._lists.series.few_dates(view.event)
        terms = view.event.spec.payment
        if terms is not None and terms.online is not None:
            call.caution = await self._accounts.caution(view.event.organizer)
        if is_framed(call):
            call.sites = tuple(await self._lists.sites(view.event.organizer))
        return view


class EventPages:
    """Handlers for the page and its form."""

    def __init__(
        self,
        ports: Ports,
        settings: LiveSettings,
        links: Links,
        event_cache: EventCache,
        gateway: CommandGateway,
        typed_codes: TypedCodes,
        intake: RegisterHandler,
        pages: Pages,
        lists: EventLists,
        views: EventViews,
    ) -> None:
        self._ports = ports
        self._settings = settings
        self._links = links
        self._event_cache = event_cache
        self._gateway = gateway
        self._typed_codes = typed_codes
        self._lists = lists
        self._intake = intake
        self._pages = pages
        self._views = views
        self._recent = RecentRegistrations(links.signer)
        self._cache = PageCache()

    @html_page("GET", "/e/{event}", "eventPage", Who.EVERYBODY)
    @html_page("GET", "/e/{organizer}/{slug}", "eventPageBySlug", Who.EVERYBODY)
    async def show(self, call: Call) -> Answer:
        """Show the event with the registration form, or the events of an organizer."""
        named = call.params.get("event", "")
        if "slug" not in call.params and not named.startswith(EVENT):
            return await self._lists.page(call, named)
        if call.params.get("slug", "").startswith(SERIES):
            return await self._lists.series.page(call, call.params["organizer"], call.params["slug"])
        return await self.event(call)

    async def event(self, call: Call) -> Answer:
        """An event with the registration form."""
        view, given = await self._views.view(call), parameters(call.scope)
        values = {name: value for name, value in given.items() if name in ("seats", "code")}
        if not values:
            return self._cached(call, view)
        code = await self._code(call, view, values)
        return self._page(call, view, values | {"key": self._pages.new_key()}, code=code)

    def preview(self, call: Call, view: EventView) -> Answer:
        """The page of an event that is not public. Nobody can register on it."""
        return self._page(call, view, {}, notice=_PREVIEW)

    @html_page("POST", "/e/{event}", "eventForm", Who.EVERYBODY)
    async def register(self, call: Call) -> Answer:
        """Register from the submitted form. Submitting the same form again does not register twice."""
        require_type(call.headers.get(b"content-type"), FORM)
        values = read_form(await call.body(self._settings.current.body_max_bytes))
        view = await self._views.view(call)
        if call.few_dates == 0:
            return self._page(call, view, values, status=409)
        added = take_counts(values, view.event.spec)
        code = await self._code(call, view, values)
        if REDRAW in values:
            copy_first(values, values[REDRAW], view.event.spec.categories)
            return self._page(call, view, values, code=code)
        if code.stops:
            return self._page(call, view, values, status=STATUS[code.fault], code=code)
        if values.get("s0.category") == "" and any(name.startswith(COUNT) for name in values):
            return self._page(call, view, values, notice="no_ticket", code=code)
        if _lacks_seats(values, view.event.spec) or _must_answer(values, added, view.event.spec):
            return self._page(call, view, values, notice="seats_added", code=code)
        seats = range(seats_asked(values, limits.SEATS_PER_REGISTRATION_MAX))
        if any(lacks_fields(values, seat, view.event.spec) for seat in seats):
            return self._page(call, view, values, notice="fields_added", code=code)
        tickets = [values.get(f"s{seat}.category", "") for seat in seats]
        waits = values.get("gets") == "seat" and self._waits(call, view, code, tickets)
        try:
            path = await self._ask(call, values, view, waits=waits)
        except Problem as problem:
            if is_decided(problem):
                values["key"] = next_key(values["key"])
                view = await self._views.view(call)  # free seats may have changed
                code = await self._code(call, view, values)
            if problem.code == Refusal.ACCESS_CODE_USED_UP and code.applied is not None:
                return self._page(call, view, values, status=problem.status, notice="code_too_few", code=code)
            if problem.code == "key_reused":
                values["again"] = "yes"  # the page asks already
                return self._page(call, view, values, status=409, notice="sent_before", code=code)
            return self._page(call, view, values, problem, code=code)
        if path is None:
            notice = "waits_now" if waits and not values.get("registered") else ""
            return self._page(
                call, await self._views.view(call), values, status=409, notice=notice, code=code
            )
        return self._pages.redirect(call, path, "&done=register" if path.startswith("/r/") else "")

    def _cached(self, call: Call, view: EventView) -> Answer:
        """The page as everybody sees it who has not typed anything yet."""
        pages, spec, now_ms = self._pages, view.event.spec, self._ports.clock.now_ms()
        looks = (
            call.branding,
            call.sites,
            call.caution,
            call.course,
            call.few_dates,
            is_framed(call),
            is_light(call),
            _shows_seats_only(call),
            call.invoices,
        )
        key = (content_of(view), pages.language(call), pages.preferred_languages(call), looks)
        free, language = {pool.key: pool.free for pool in view.pools}, pages.language(call)

        def fill(name: str) -> str:
            if name == "key":
                return pages.new_key()
            if name == "waiting":
                return escape(_waiting_text(view, language))
            if name.startswith(_OPENS):
                return str(max(0, int(name.removeprefix(_OPENS)) - now_ms))
            category = spec.category(name.removeprefix(_FREE))
            if category is None:
                return ""
            count = whole(least(free, category.pools), language)
            return escape(texts(language, "pages")["offer_free"].format(free=count))

        found = self._cache.find(key, now_ms, fill)
        if found is None:
            self._cache.keep(key, spec, now_ms, self._page(call, view, {}, everybody=True))
            found = self._cache.find(key, now_ms, fill)
        assert found is not None, "it was kept for now"
        return found

    async def _code(self, call: Call, view: EventView, values: dict[str, str]) -> CodeState:
        """What the code in the form is good for. Counts wrong ones."""
        spec, text = view.event.spec, values.get("code", "").strip()[:_CODE_MAX_CHARS]
        if not text or not (spec.access_codes or spec.code_batches):
            return CodeState()
        entry = await self._event_cache.find(view.event.id)
        try:
            code = self._typed_codes.find(call, entry, text)
        except Problem as problem:
            return CodeState(fault=problem.code, stops=True)
        if code is None or (code.valid is not None and not code.valid.contains(self._ports.clock.now_ms())):
            return CodeState(fault=Refusal.ACCESS_CODE_INVALID.value, stops=code is None)
        left = None if code.uses is None else code.uses - times_used(view.code_uses or {}, code.hash)
        if left is not None and left <= 0:
            # Not a reason to stop: the form may be the one that used it, sent once more.
            return CodeState(fault=Refusal.ACCESS_CODE_USED_UP.value)
        return CodeState(AppliedCode(code, left))

    def _waits(self, call: Call, view: EventView, code: CodeState, tickets: Sequence[str]) -> bool:
        """Whether whoever asks for tickets of these categories now joins the waitlist."""
        language, now_ms = self._pages.language(call), self._ports.clock.now_ms()
        shown = event_view(view.event, language, now_ms, view.pools, view.waiting, code.applied)
        offered = {each.key for each in shown.on_sale if each.offer is not Offer.FULL}
        return shown.waits or (offered.issuperset(tickets) and would_wait(view, tickets))

    async def _ask(
        self, call: Call, values: dict[str, str], view: EventView, *, waits: bool = False
    ) -> str | None:
        """Register. Returns the path to redirect to, or None if the event's terms have changed since, if it
        `waits` by surprise, or if this browser registered the address shortly before: then `registered` in
        the form says when.

        Raises `Problem`: key_reused if the form's key was used for another accepted request. If that request
        was refused, the visitor has corrected the form, and it is sent with the next key.
        """
        entry = await self._event_cache.find(view.event.id)
        event = max(view.event, entry.event, key=lambda each: each.version)
        for _ in range(_REFUSALS_PASSED):
            envelope = await self._envelope(call, values, event, entry)
            earlier_ms = self._registered_before(call, values, envelope)
            changed = waits or bool(self._changes(call, values, event))
            if earlier_ms is not None or changed:
                known = await self._ports.queries.decision(envelope.id)
                if known is None and earlier_ms is not None:
                    values["registered"] = str(earlier_ms)
                    return None
                if changed and (known is None or known[0].fingerprint != envelope.fingerprint):
                    return None
            try:
                outcome = await self._gateway.append_and_wait(
                    envelope, entry.partition, self._settings.current.line_shown_after_s, call.trace
                )
            except Problem as problem:
                if problem.code != "key_reused":
                    raise
                known = await self._ports.queries.decision(envelope.id)
                if known is None or known[0].outcome is Outcome.ACCEPTED:
                    raise
                values["key"] = next_key(values["key"])
                continue
            if isinstance(outcome, Settled):
                return self._pages.registration_path(call, outcome)
            place = outcome.partition, outcome.offset
            return f"/d/{self._links.receipt(envelope.id, *place, envelope.fingerprint)}"
        raise Problem("key_reused")

    def _registered_before(self, call: Call, values: dict[str, str], envelope: Envelope) -> int | None:
        """When this browser registered the same address, unless the form says that it is meant so."""
        if values.get("again") or not isinstance(envelope.body, Register):
            return None
        now_ms = self._ports.clock.now_ms()
        return self._recent.find(call.headers, envelope.event, envelope.body.person, now_ms)

    async def _envelope(
        self, call: Call, values: dict[str, str], event: Event, entry: CachedEvent
    ) -> Envelope:
        """The command for the form. Raises `Problem`."""
        key, form = values.get("key", ""), event.spec.form
        if not is_strong(key):
            raise Problem("weak_key")
        if values.get("form_version", "") not in ("", str(form.version)):
            raise Problem("form_version_outdated")  # a checkbox that was not shown would count as no
        locale = self._pages.mail_locale(call, event)
        body = body_of(values, event.spec, locale)
        request = Request(REGISTER, PUBLIC, key[:256], False, Actor.REGISTRANT)
        return await self._intake.envelope(request, entry, body, Source.PUBLIC, locale)

    def _page(
        self, call: Call, view: EventView, values: dict[str, str], problem: Problem | None = None,
        status: int = 200, notice: str = "", code: CodeState = NO_CODE, *, everybody: bool = False,
    ) -> Answer:  # fmt: skip
        """The page with the values in the form. `everybody`: numbers are left to be filled in."""
        event, language = self._pages.translated(call, view.event), self._pages.language(call)
        now_ms = self._ports.clock.now_ms()
        shown = event_view(event, language, now_ms, view.pools, view.waiting, code.applied)
        shown = _for_reader(call, shown, values, language, event.spec, now_ms)
        opens, waiting = str(shown.opens_in_ms), _waiting_text(view, language)
        if everybody:
            shown = _with_marks(shown)
            waiting = mark("waiting")
            opens = mark(f"{_OPENS}{now_ms + shown.opens_in_ms}") if shown.opens_in_ms else opens
        seats = seats_asked(values, shown.seats_most)
        chosen = _chosen(values, shown, seats, code.applied)
        errors = {} if problem is None else faults_by_field(explain(problem.errors, language), language)
        if code.fault:
            errors["code"] = problem_words(code.fault, language).title
        drawn = [seat_form(values, index, errors, category, shown) for index, category in enumerate(chosen)]
        prices, offered = chosen_prices(values, chosen, event.spec), [*shown.on_sale, *shown.addons]
        total = total_minor([each.chosen for each in drawn], offered, code.applied, prices)
        earlier = values.get("registered", "")
        if REDRAW in values and re.fullmatch("[0-9]{1,15}", values.get("again", "")):
            earlier = values["again"]  # in another language, the question is the same
        answer = self._pages.page(
            call,
            "event.html",
            event=shown,
            **self._at_a_glance(call, event, shown),
            terms=terms_of(view.event.spec),
            locale=self._pages.mail_locale(call, view.event),
            key=mark("key") if everybody else self._key(values),
            opens=opens,
            seats_only=_shows_seats_only(call),
            waiting=waiting if view.waiting else "",
            seats=drawn,
            counts=Counter(chosen),
            another=seat_form({}, 0, {}, next((each.key for each in shown.on_sale), ""), shown),
            redraws="" if shown.closed or notice == _PREVIEW or is_framed(call) else f"/e/{view.event.id}",
            total=amount(total, currency, language) if (currency := _currency(shown)) else "",
            owes=total > 0,
            order=_order([each.chosen for each in drawn], offered),
            currency=currency,
            decimals=MINOR_DIGITS.get(currency, 2),
            applied=code.applied,
            values=values,
            errors=errors,
            changes=self._changes(call, values, view.event),
            notice=notice,
            earlier=clock_time(int(earlier), event.spec.time_zone, language) if earlier else "",
            again=earlier or values.get("again", ""),
            problem=None if problem is None else problem.body(language, call.trace_id),
        )
        answer.status = status if problem is None else problem.status
        # Cached by the browser, so that the back button shows the form as it was submitted.
        answer.private = False
        answer.headers.append((b"cache-control", b"private, no-cache"))
        return answer

    def _at_a_glance(self, call: Call, event: Event, shown: EventPageView) -> dict[str, Any]:
        """What the page begins with, and what others show of it."""
        language, look = self._pages.language(call), call.branding
        series = event.spec.series
        return {
            "caution": ""
            if shown.closed or (call.caution == NOT_SET_UP and shown.ways_to_pay)
            else call.caution,
            "sells_cards": event.spec.sells_cards,
            "few_dates": call.few_dates,
            "of_course": call.course is not None,
            "others": "" if series is None else f"/e/{event.organizer}/{series.id}",
            "facts": event_facts(event.spec, language),
            "programme": programme(event.spec, language),
            "head": event_head(event, shown, language, look, self._links),
            "invoices": call.invoices,
            "address_above": limits.INVOICE_ADDRESS_ABOVE_MINOR,
            "words": texts(language, "invoices")["page"],
            "cover": Markup(cover(event.id, look.colour)),  # noqa: S704 - it has no text of people
        }

    def _key(self, values: dict[str, str]) -> str:
        key = values.get("key", "")
        return key if is_strong(key) else self._pages.new_key()

    def _changes(self, call: Call, values: dict[str, str], event: Event) -> list[str]:
        """One sentence for each change of the event since the form was shown."""
        seen, terms = values.get("terms", ""), terms_of(event.spec)
        if seen in ("", terms):
            return []
        chosen = {value for name, value in values.items() if re.fullmatch(r"s[0-9]+\.category", name)}
        read = self._pages.translated(call, event).spec
        return changes(seen, terms, read, chosen, self._pages.language(call))


def _for_reader(
    call: Call, shown: EventPageView, values: dict[str, str], language: str, spec: EventSpec, now_ms: int
) -> EventPageView:
    """The event for this reader."""
    if call.course is not None:
        closed = shown.closed or texts(language, "pages")["several_whole_only"]
        returning = returning_terms(spec, language, now_ms, call.course)
        full = texts(language, "pages")["offer_full"]  # nobody waits for a part of a course
        tickets = [
            each._replace(note=full) if each.offer is Offer.WAITLIST and each.note else each
            for each in shown.tickets
        ]
        shown = shown._replace(closed=closed, returning=returning, tickets=tickets)
    if call.few_dates == 0:
        shown = shown._replace(closed=texts(language, "pages")["card_no_more"])
    if call.caution == NOT_SET_UP:
        ways = [each for each in shown.ways_to_pay if each.value != PaymentMethod.ONLINE]
        shown = shown._replace(ways_to_pay=ways)
    if spec.payment is not None and not (shown.ways_to_pay or shown.closed):
        why = call.caution or ("transfers_ended" if spec.payment.transfer else "")
        if why and not any(not each.price_minor or each.choice for each in shown.on_sale):
            shown = shown._replace(closed=texts(language, "pages")[why])
    if any(_NAMED.fullmatch(name) and text for name, text in values.items()):
        shown = shown._replace(names=True)  # typed before the organizer stopped asking
    return shown


def _shows_seats_only(call: Call) -> bool:
    """Whether a website shows what is left, without the form."""
    return is_framed(call) and call.scope["path"].endswith("/seats")


def _waiting_text(view: EventView, language: str) -> str:
    return str(texts(language, "pages")["waiting"].format(count=whole(view.waiting, language)))


def _with_marks(shown: EventPageView) -> EventPageView:
    """The page's content without the texts about free seats, whose wording can depend on the number."""
    tickets = [
        each._replace(note=mark(_FREE + each.key)) if each.note and each.offer is Offer.FREE else each
        for each in shown.tickets
    ]
    return shown._replace(tickets=tickets)


def _lacks_seats(values: dict[str, str], spec: EventSpec) -> bool:
    """Whether the form must be shown again, because it requests more seats than it had fields for.

    Without JavaScript, visitors can change the number and submit at once. If the new seats need no input,
    they are added here.
    """
    count = seats_asked(values, spec.seats_per_registration)
    missing = [f"s{index}.category" for index in range(1, count) if f"s{index}.category" not in values]
    first = values.get("s0.category")
    if not missing or first is None:
        return False
    asked = any(each.required and each.scope is QuestionScope.SEAT for each in spec.form.questions)
    if asked or len(spec.categories) > 1:
        return True
    values.update(dict.fromkeys(missing, first))
    return False


def _must_answer(values: dict[str, str], added: Sequence[int], spec: EventSpec) -> bool:
    """Whether something must be known about tickets that were just added. Without JavaScript, their fields
    are shown first."""
    if not added:
        return False
    categories = [values[f"s{index}.category"] for index in added]
    return spec.attendee_names or any(
        question.required for each in categories for question in seat_questions(spec.form, (each,))
    )


def next_key(key: str) -> str:
    """The Idempotency-Key for another attempt after a refusal.

    It is computed from the previous key, so that repeating both attempts registers only once.
    """
    first, _, number = key[:200].partition("~")
    return f"{first}~{int(number) + 1 if re.fullmatch('[0-9]{1,6}', number) else 2}"


def _chosen(
    values: dict[str, str], shown: EventPageView, seats: int, applied: AppliedCode | None
) -> list[str]:
    """The ticket category of each seat. A new seat starts with that of the previous one, the first one with
    that of the code. A code that was just entered changes the tickets that it is good for."""
    if values.get("s0.category") == "":
        return [""]
    known, changed = [each.key for each in shown.on_sale], 0
    if applied is not None:
        of_code = applied.code.categories
        known.sort(key=lambda key: key not in of_code)
        if values.get(REDRAW) == "code" and any(key in of_code for key in known):
            changed = seats if applied.left is None else applied.left
    chosen: list[str] = []
    for index in range(seats):
        wanted = values.get(f"s{index}.category", "")
        if index < changed and applied is not None and wanted not in applied.code.categories:
            wanted = known[0]
        usual = chosen[-1] if chosen else next(iter(known), "")
        chosen.append(wanted if wanted in known else usual)
    return chosen


def seat_form(
    values: dict[str, str], index: int, errors: dict[str, str], category: str, shown: EventPageView
) -> SeatForm:
    """The fields of one ticket of this category."""
    ticket = next((each for each in shown.on_sale if each.key == category), None)
    if ticket is None:
        return SeatForm("", "", (), frozenset(), asks=False)
    offered = frozenset(each.key for each in shown.addons if each.fits(category))
    chosen = (category, *(key for key in addons_chosen(values, index, shown.addons) if key in offered))
    own, choice = f"s{index}.", ("category", "drawn", "a.", "g.", "price.")
    used = {name.removeprefix(own) for name in (*values, *errors) if name.startswith(own)}
    used = {name for name in used if (values.get(own + name) or own + name in errors)}
    return SeatForm(
        category,
        ticket.title,
        chosen,
        offered,
        asks=bool(ticket.choice or offered or shown.names)
        or any(each.is_asked(chosen) for each in shown.seat_questions),
        named=not used.isdisjoint(("attendee", "email")),
        filled=any(not name.startswith(choice) for name in used),
        later=bool(values.get(f"{own}later")),
    )


def _order(seats: Sequence[Collection[str]], offered: Sequence[CategoryView]) -> str:
    """What is chosen, in one line, such as `2 x Regular, 1 x Dinner`."""
    titles = {each.key: each.title for each in offered}
    counts = Counter(titles[key] for keys in seats for key in keys if key in titles)
    return ", ".join(f"{count} {_TIMES} {title}" for title, count in counts.items())


def _currency(shown: EventPageView) -> str:
    """The currency of the total; empty if everything is free, or with several currencies."""
    on_sale = [*shown.on_sale, *shown.addons]
    currencies = {each.currency for each in on_sale if each.full_minor or each.choice}
    return currencies.pop() if len(currencies) == 1 else ""
