"""The pages of a pass, a ticket for several visits to a series, such as ten yoga classes.

The pass is one registration, whose page shows the remaining visits and the occurrences (dates) on offer. Each
booked visit is another registration, which names its pass in `visit.pass_id`.

For some days, the buyer may withdraw from the purchase. The law prescribes the withdrawal button, its wording
and its confirmation step (Directive 2011/83/EU, Article 11a).
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

from veltrix.domain import limits
from veltrix.domain.commands import Withdraw
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event, EventSpec, EventStatus
from veltrix.domain.events.times import known_or
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.orders.registration import PaymentState, Registration, RegistrationStatus
from veltrix.domain.passes import (
    consumes_visit,
    is_gift_pass,
    may_withdraw,
    pass_state,
    pass_terms_of,
    total_visits,
    valid_until_ms,
    visits_left,
    withdrawal_ends_ms,
)
from veltrix.domain.slots.timetable import find_slot
from veltrix.domain.statement import holder_statement, if_withdrawn, order_statement, refunds_previous_holder
from veltrix.features.messaging.direct_mail_rendering import DirectMail
from veltrix.features.messaging.direct_mails import DirectMailer
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.features.registrations.actions import RegistrationOperations
from veltrix.features.registrations.booked_occurrences import is_same_person
from veltrix.features.series.occupancy import free_seats_for
from veltrix.features.series.occurrence_generator import active_occurrences, upcoming_occurrences
from veltrix.features.series.passes.gifts import holds_pass
from veltrix.features.series.passes.operations import BEGIN_EARLY_QUESTION, PassOperations
from veltrix.features.series.passes.visits import Visit
from veltrix.features.series.records import Series, SeriesStore
from veltrix.formats.encoding.encryption import Person
from veltrix.formats.formatting.email_addresses import canonical_email
from veltrix.formats.formatting.formats import (
    format_iso_local,
    format_local_datetime,
)
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.texts import texts
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.commands.mail_limit import Allowance, MailLimit
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.records.store import Record
from veltrix.foundation.schemas.personal_data import decrypt_payloads, decrypt_registrations
from veltrix.foundation.schemas.registration_requests import Contact, check_contact
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.links import Links
from veltrix.foundation.web.operations import html_page
from veltrix.foundation.web.problems import Problem, invalid_body
from veltrix.foundation.web.requests import HttpRequest, HttpResponse
from veltrix.foundation.web.url_repair import lenient_query
from veltrix.pages.site.common.event_summary import with_zone
from veltrix.pages.site.common.pages import Pages
from veltrix.ports.queries import EventView, Queries
from veltrix.ports.system import Clock
from veltrix.ports.vault import Vault

_SEARCHED_MAX: Final = 60
"""How many upcoming occurrences are searched for bookable ones."""
_OFFERED_MAX: Final = 8
"""How many bookable occurrences one page shows."""


class BookableOccurrence(NamedTuple):
    """An occurrence that can be booked with the pass: its event id, start time and free seats."""

    event: str
    when: str
    free: int


class BookedVisit(NamedTuple):
    """A booked visit. `link` leads to its registration, and is empty if the pass holder no longer holds
    the ticket.
    """

    when: str
    link: str


class PassLinkView(NamedTuple):
    """The link to the pass that an occurrence was booked with, and a note if the visit is returned or
    forfeited."""

    link: str
    note: str


@dataclass(slots=True)
class PassSectionView:
    """The pass section of a registration's page."""

    left: int
    """The number of remaining visits, out of `visits`."""
    visits: int
    gift_ticket: int | None
    """The ticket number of a pass that can be given as a present."""
    until: str
    """The last day on which the pass is valid."""
    valid: bool
    dates: Sequence[BookableOccurrence]
    booked: Sequence[BookedVisit]
    past: Sequence[BookedVisit]
    begins: str
    """The first day that can be booked; empty if there is no such limit."""
    withdraw: str
    """The last day of the withdrawal period; empty once it is over."""
    paid: bool
    """Whether nothing is due, so that visits can be booked."""
    visit_ticket_type: str
    """The name of the ticket type that each visit uses, if there are several types."""
    later: str
    """The cursor for the next page of `dates`; empty on the last page."""
    goes_on: bool
    """Whether the series has upcoming occurrences that are not booked with the pass."""


@dataclass(frozen=True)
class PassWithdrawalMail(DirectMail):
    """Confirms that a withdrawal from the purchase of a pass has arrived."""

    kind = NoticeKind.PASS_WITHDRAWAL
    title: str
    received_at: str
    url: str


class PassSections:
    """The parts of the registration's page that show a pass, or the pass that a visit was booked with."""

    def __init__(
        self,
        queries: Queries,
        vault: Vault,
        clock: Clock,
        signer: Signer,
        event_cache: EventCache,
        pages: Pages,
        store: SeriesStore,
        passes: PassOperations,
    ) -> None:
        self._queries = queries
        self._vault = vault
        self._clock = clock
        self._signer = signer
        self._event_cache = event_cache
        self._pages = pages
        self._store = store
        self._passes = passes

    async def pass_link_for_visit(
        self, request: HttpRequest, access: RegistrationAccess
    ) -> PassLinkView | None:
        """The link from a visit's page to its pass; None unless the same person holds both."""
        registration = access.registration
        event = access.cached_event.event
        visit = registration.visit
        if not visit or access.ticket_number is not None:
            return None
        visit_pass = await self._queries.registration(visit.pass_id)
        if visit_pass is None or not await is_same_person(self._vault, visit_pass, registration):
            return None
        words = texts(self._pages.language(request), "pages")
        note = ""
        if visit_pass.status is RegistrationStatus.CONFIRMED:
            # A cancelled visit returns to the pass, unless it was cancelled too late (`spent`). Until it
            # has returned, it is still listed in the pass's `uses`.
            is_restored = event.status is EventStatus.CANCELLED or not consumes_visit(registration)
            if is_restored and all(use.id != visit.id for use in pass_state(visit_pass).uses):
                note = words["pass_visit_again"]
            elif is_restored and not event.spec.has_ended(self._clock.now_ms()):
                note = words["pass_visit_back"]
            elif visit.spent:
                note = words["pass_visit_spent"]
        return PassLinkView(self._signer.link(visit_pass.id, visit_pass.holder), note)

    async def pass_section(self, request: HttpRequest, access: RegistrationAccess) -> PassSectionView | None:
        """The pass section; None if the registration is not a pass."""
        visit_pass, event = access.registration, access.cached_event.event
        if access.ticket_number is not None or not pass_terms_of(event.spec, visit_pass):
            return None
        spec, now_ms, language = event.spec, self._clock.now_ms(), self._pages.language(request)
        (personal_data,) = await decrypt_registrations(self._vault, [visit_pass])
        # Visits start after the withdrawal period, unless the buyer asked to begin early.
        holder = personal_data.person
        begin_early = holder is not None and holder.answers.get(BEGIN_EARLY_QUESTION) is True
        begins_ms = self._passes.earliest_start_ms(access, begins_early=begin_early)
        until_ms = valid_until_ms(spec, visit_pass)
        remaining = visits_left(spec, visit_pass) if visit_pass.status is RegistrationStatus.CONFIRMED else 0
        upcoming, past = await self._upcoming_and_past(event.organizer, visit_pass)
        # A visit's `date` is the event id of its occurrence.
        booked = {visit.value.date for visit in upcoming}
        is_paid = visit_pass.payment_state() is not PaymentState.DUE
        bookable = remaining and is_paid and now_ms < until_ms and not visit_pass.is_test_mode
        type_key = pass_terms_of(spec, visit_pass)[0].visit_ticket_type
        series = spec.series and await self._store.get_cached(event.organizer, spec.series.id)
        after = lenient_query(request.scope).get("after", "")
        offers: list[EventView] = []
        if bookable and series:
            offers = await self._bookable_occurrences(series, type_key, begins_ms, until_ms, booked, after)
        shown_offers = offers[:_OFFERED_MAX]
        type_name = series.ticket_name(type_key) if series else None
        zone, fmt = spec.time_zone, self._pages.formatter(request)
        return PassSectionView(
            left=remaining,
            visits=total_visits(spec, visit_pass),
            gift_ticket=_gift_ticket(spec, visit_pass) if bookable else None,
            until=fmt.day(until_ms - 1, zone),  # the end is exclusive
            valid=now_ms < until_ms,
            dates=[_offered_occurrence(offer, type_key, fmt) for offer in shown_offers],
            booked=[await self._booked_visit_view(visit, visit_pass, fmt) for visit in reversed(upcoming)],
            past=[await self._booked_visit_view(visit, visit_pass, fmt) for visit in past],
            begins=fmt.day(begins_ms, zone) if begins_ms and remaining else "",
            withdraw=fmt.day(withdrawal_ends_ms(spec, visit_pass) - 1, zone)
            if _offers_withdrawal(event, visit_pass, now_ms)
            else "",
            paid=is_paid,
            visit_ticket_type="" if type_name is None else type_name.best(language),
            later=shown_offers[-1].event.spec.planned_start if len(offers) > _OFFERED_MAX else "",
            goes_on=bool(
                series
                and any(occurrence.event not in booked for occurrence in active_occurrences(series, now_ms))
            ),
        )

    async def gift_withdrawal(self, request: HttpRequest, access: RegistrationAccess) -> str:
        """Return the last day on which a giver without a pass can withdraw; empty if that is not possible."""
        if holds_pass(access) or not (gifts := await self._passes.gifts.withdrawable(access)):
            return ""
        spec = access.cached_event.event.spec
        return self._pages.formatter(request).day(withdrawal_ends_ms(spec, gifts[0]) - 1, spec.time_zone)

    async def _upcoming_and_past(
        self, organizer: str, visit_pass: Registration
    ) -> tuple[list[Record[Visit]], list[Record[Visit]]]:
        """Return the holder's visits that count against the pass, the latest start first."""
        visits = await self._passes.visits.holder_visits(organizer, visit_pass)
        specs = {visit.id: (await self._event_cache.find(visit.value.date)).event.spec for visit in visits}
        upcoming, past = list[Record[Visit]](), list[Record[Visit]]()
        for visit in sorted(visits, key=lambda visit: specs[visit.id].planned_start_ms(), reverse=True):
            if specs[visit.id].has_begun(self._clock.now_ms()):
                past.append(visit)
            else:
                upcoming.append(visit)
        return upcoming, past

    async def _bookable_occurrences(
        self,
        series: Series,
        type_key: str,
        begins_ms: int,
        until_ms: int,
        booked_events: set[str],
        after: str,
    ) -> list[EventView]:
        """Return the next occurrences that a pass for this ticket type can book, starting after the local
        time `after`.

        `booked_events` holds the ids of the events already booked. At most `_OFFERED_MAX + 1` occurrences are
        returned; the extra occurrence signals another page.
        """
        now_ms = self._clock.now_ms()
        offers: list[EventView] = []
        upcoming = [
            occurrence for occurrence in upcoming_occurrences(series, now_ms) if occurrence.starts > after
        ]
        for occurrence in upcoming[:_SEARCHED_MAX]:
            view = (
                await self._queries.event(occurrence.event) if occurrence.event not in booked_events else None
            )
            if view is None or view.event.status is not EventStatus.OPEN or view.waiting:
                continue
            spec = view.event.spec
            starts_ms = known_or(spec.starts_ms(), until_ms)  # an unknown start counts as too late
            in_validity = max(now_ms, begins_ms) <= starts_ms < until_ms
            on_sale = not spec.windows or any(window.contains(now_ms) for window in spec.windows)
            if in_validity and on_sale and free_seats_for(view, type_key):
                offers.append(view)
            if len(offers) > _OFFERED_MAX:
                break
        return offers

    async def _booked_visit_view(
        self, record: Record[Visit], visit_pass: Registration, fmt: Formatter
    ) -> BookedVisit:
        spec = (await self._event_cache.find(record.value.date)).event.spec
        registration = await self._passes.visits.holder_ticket(record.value, visit_pass)
        link = "" if registration is None else self._signer.link(registration.id, registration.holder)
        entry_slot = find_slot(spec, registration.tickets(with_ended=True)[0].slot) if registration else None
        when = fmt.when(entry_slot.starts_ms if entry_slot else spec.starts_ms(), spec.time_zone)
        return BookedVisit(with_zone(when, spec, fmt), link)


class PassPages:
    """The pages on which a buyer withdraws from the purchase of a pass."""

    def __init__(
        self,
        vault: Vault,
        clock: Clock,
        settings: LiveSettings,
        links: Links,
        pages: Pages,
        registrations: RegistrationOperations,
        passes: PassOperations,
        mailer: DirectMailer,
        mail_limit: MailLimit,
    ) -> None:
        self._vault = vault
        self._clock = clock
        self._settings = settings
        self._links = links
        self._pages = pages
        self._registrations = registrations
        self._passes = passes
        self._mailer = mailer
        self._mail_limit = mail_limit

    @html_page("GET", "/r/{link}/withdraw", "withdrawPage", Audience.CONTACT | Audience.FORMER_HOLDER)
    async def withdrawal_form(self, request: HttpRequest) -> HttpResponse:
        """Show the confirmation step of a withdrawal, which asks for a name and an address for the
        confirmation mail."""
        return await self._render_withdrawal_form(
            request, await self._registrations.resolve_for_page(request)
        )

    @html_page(
        "POST", "/r/{link}/withdraw", "withdrawForm", Audience.CONTACT | Audience.FORMER_HOLDER, "no_card"
    )
    async def withdraw(self, request: HttpRequest) -> HttpResponse:
        """Withdraw from the purchase, and confirm that by mail."""
        values, access = await self._pages.read_registration_form(request)
        name, email = values.get("name", ""), values.get("email", "")
        try:
            contact = Contact(name[: limits.NAME_MAX_CHARS], email[: limits.EMAIL_MAX_CHARS])
            if faults := list(check_contact("", contact, self._settings.current.private_domains)):
                raise invalid_body(*faults)
            identity = self._pages.request(access, "withdraw", values)
            # Gifts are passes that the buyer has given away. The withdrawal covers them too.
            has_gifts = await self._passes.gifts.withdrawable(access)
            await self._passes.gifts.withdraw(access)
            if access.former_holder is None:
                command = await self._passes.visits.build_withdrawal(access.cached_event, access.registration)
                response = await self._pages.submit_and_redirect(request, access, identity, command, "")
            elif has_gifts:
                response = self._pages.redirect(request, f"/r/{access.link}", "&done=withdraw")
            else:
                return self._pages.redirect(request, f"/r/{access.link}")
        except Problem as problem:
            return await self._render_withdrawal_form(request, access, values, problem)
        # The mail about the cancellation of the caller's own pass confirms the withdrawal too.
        buyer = await self._buyer(access)
        if has_gifts or buyer is None or canonical_email(buyer.email) != canonical_email(contact.email):
            await self._send_withdrawal_confirmation(request, access, contact)
        return response

    async def _buyer(self, access: RegistrationAccess) -> Person | None:
        encrypted = (access.former_holder or access.registration).payload
        (person,) = await decrypt_payloads(self._vault, access.registration.event, [encrypted])
        return person

    async def _render_withdrawal_form(
        self,
        request: HttpRequest,
        access: RegistrationAccess,
        values: dict[str, str] | None = None,
        problem: Problem | None = None,
    ) -> HttpResponse:
        visit_pass = access.registration
        event = self._pages.translated(request, access.cached_event.event)
        spec = event.spec
        now_ms = self._clock.now_ms()
        language = self._pages.language(request)
        gifts = await self._passes.gifts.withdrawable(access)
        own = [visit_pass] if holds_pass(access) and may_withdraw(spec, visit_pass, now_ms) else []
        if not (own or gifts):
            return self._pages.redirect(request, f"/r/{access.link}")
        await self._pages.load_event_branding(request, event)
        person = await self._buyer(access)
        defaults = {} if person is None else {"name": person.name, "email": person.email}
        # Simulate the withdrawal to show the refund, and what is kept for visits already made.
        withdrawn = []
        for registration in own + gifts:
            command = await self._passes.visits.build_withdrawal(access.cached_event, registration)
            withdrawn.append((event, if_withdrawn(event, registration, now_ms, command)))
        statement = order_statement(access.order, withdrawn) if gifts else holder_statement(withdrawn)
        fmt = self._pages.formatter(request)
        return self._pages.render_form(
            request,
            "withdraw.html",
            values or defaults,
            problem,
            title=spec.title.best(language),
            link=access.link,
            refund=fmt.money(statement.refundable_minor, statement.currency) if statement.paid_minor else "",
            kept=fmt.money(statement.fee_minor, statement.currency) if statement.fee_minor else "",
            refunds_others=own and refunds_previous_holder(*withdrawn[0]),
            has_gifts=bool(gifts),
            key=(values or {}).get("key") or self._pages.new_idempotency_key(),
        )

    async def _send_withdrawal_confirmation(
        self, request: HttpRequest, access: RegistrationAccess, contact: Contact
    ) -> None:
        """Mail the confirmation of a withdrawal, with its time."""
        event = access.cached_event.event
        language = self._pages.language(request)
        received_at = format_iso_local(self._clock.now_ms(), event.spec.time_zone)[:16]
        mail = PassWithdrawalMail(
            language,
            title=event.spec.title.best(language),
            received_at=format_local_datetime(received_at, language),  # in full: it is a legal record
            url=self._links.page(access.link or ""),
        )
        deduplication_key = f"{access.registration.id} withdrawn"
        if await self._mail_limit.admit(Allowance.ADDRESSES, contact.email, deduplication_key):
            await self._mailer.send(event.organizer, contact.email, "", mail, dedup_key=deduplication_key)


def _offered_occurrence(view: EventView, type_key: str, fmt: Formatter) -> BookableOccurrence:
    """Format a bookable occurrence. `when` omits the time if the holder chooses a slot afterwards."""
    spec = view.event.spec
    start = spec.starts_ms(), spec.time_zone
    when = fmt.day(*start, weekday=True) if type_key in spec.timed_ticket_types else fmt.when(*start)
    return BookableOccurrence(
        view.event.id, with_zone(when, spec, fmt), min(free_seats_for(view, type_key), view.places.bookable)
    )


def _offers_withdrawal(event: Event, visit_pass: Registration, now_ms: int) -> bool:
    """Whether to show the withdrawal button. It is hidden if the refund would go to a previous holder."""
    return may_withdraw(event.spec, visit_pass, now_ms) and not refunds_previous_holder(
        event, if_withdrawn(event, visit_pass, now_ms, Withdraw(visit_pass.id))
    )


def _gift_ticket(spec: EventSpec, visit_pass: Registration) -> int | None:
    return visit_pass.tickets()[0].number if is_gift_pass(spec, visit_pass) else None
