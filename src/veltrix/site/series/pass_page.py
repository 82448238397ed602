"""The page of a card: what is left, dates to choose from, and the button to withdraw from the contract.

The law prescribes that button, its words and its second step (Directive 2011/83/EU, Article 11a).
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

from veltrix.commands.booked_occurrences import is_same_person
from veltrix.commands.event_cache import EventCache
from veltrix.commands.settings import LiveSettings
from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.event import EventStatus
from veltrix.domain.passes import (
    cards_of,
    has_visit,
    may_withdraw,
    set_withdrawn,
    state_of,
    valid_until_ms,
    visits_left,
    visits_of,
    withdrawal_ends_ms,
)
from veltrix.domain.registration import PaymentState, Registration, RegistrationStatus
from veltrix.formatting.email_addresses import canonical_email
from veltrix.formatting.formats import amount, day_and_time, language_of, local_day, long_day, minute
from veltrix.messaging.direct_mail_rendering import DirectMail
from veltrix.messaging.direct_mails import Letters
from veltrix.ports.queries import EventView
from veltrix.ports.registration import Ports
from veltrix.records.store import Record
from veltrix.registrations.actions import Registrations, Subject
from veltrix.schemas.personal_data import decrypt_registrations
from veltrix.schemas.registration_requests import Contact, check_contact
from veltrix.series.occupancy import free_for
from veltrix.series.occurrence_generator import coming, going_on
from veltrix.series.passes.operations import BEGIN, CardOperations
from veltrix.series.passes.visits import Visit, VisitStage
from veltrix.series.records import Series, SeriesStore
from veltrix.site.common.pages import Pages
from veltrix.site.registration.registration_page import RegistrationRenderer
from veltrix.texts import texts
from veltrix.web.authorization import Who
from veltrix.web.links import Links
from veltrix.web.operations import html_page
from veltrix.web.problems import Problem, invalid_body
from veltrix.web.requests import Answer, Call
from veltrix.web.url_repair import parameters

_LOOKED_AT: Final = 60
_OFFERED: Final = 8


class DateOffer(NamedTuple):
    """A date to book: its event, when it begins, and how many places are left."""

    event: str
    when: str
    free: int


class BookedVisit(NamedTuple):
    """A date that was booked: when, and the link to its registration, if the same person still has it."""

    when: str
    link: str


class CardOfVisit(NamedTuple):
    """The link to the card that a date was booked with, and what became of the visit, if anything."""

    link: str
    note: str


@dataclass(slots=True)
class CardView:
    """What the page shows. `begins`: dates before that day cannot be booked. `withdraw`: until when the buyer
    can withdraw from the contract; empty once it is too late. `paid`: whether dates can be booked.

    `ticket` is the kind that each visit takes, if there are several. `later`: there are dates after this
    time. `goes_on`: the series has dates to come that were not booked with the card."""

    left: int
    visits: int
    until: str
    valid: bool
    dates: Sequence[DateOffer]
    booked: Sequence[BookedVisit]
    past: Sequence[BookedVisit]
    begins: str
    withdraw: str
    paid: bool
    ticket: str
    later: str
    goes_on: bool


@dataclass(frozen=True)
class PassWithdrawalMail(DirectMail):
    """Confirms that a withdrawal from the purchase of a pass has arrived."""

    template = "pass_withdrawal"
    title: str
    received_at: str
    url: str


class PassPart:
    """The parts of the registration's page that show a pass, or the pass that a visit was booked with."""

    def __init__(
        self,
        ports: Ports,
        signer: Signer,
        event_cache: EventCache,
        pages: Pages,
        store: SeriesStore,
        cards: CardOperations,
    ) -> None:
        self._ports = ports
        self._signer = signer
        self._event_cache = event_cache
        self._pages = pages
        self._store = store
        self._cards = cards

    async def of_visit(self, call: Call, subject: Subject) -> CardOfVisit | None:
        """What the page of a date says about its card; None unless the same person has both."""
        found, event = subject.registration, subject.entry.event
        visit = found.visit
        if not visit or subject.seat is not None:
            return None
        card = await self._ports.queries.registration(visit.card)
        if card is None or not await is_same_person(self._ports.vault, card, found):
            return None
        words, note = texts(self._pages.language(call), "pages"), ""
        if card.status is RegistrationStatus.CONFIRMED:
            returns = event.status is EventStatus.CANCELLED or not has_visit(found)
            if returns and all(each.id != visit.id for each in state_of(card).uses):
                note = words["card_visit_again"]
            elif returns and self._ports.clock.now_ms() < event.spec.ends_ms():
                note = words["card_visit_back"]
            elif visit.spent:
                note = words["card_visit_spent"]
        return CardOfVisit(self._signer.link(card.id, card.holder), note)

    async def part(self, call: Call, subject: Subject) -> CardView | None:
        """What the page shows; None if the registration has no card."""
        card, event = subject.registration, subject.entry.event
        spec, now_ms, language = event.spec, self._ports.clock.now_ms(), self._pages.language(call)
        if subject.seat is not None or not cards_of(spec, card):
            return None
        (opened,) = await decrypt_registrations(self._ports.vault, [card])
        asked = opened.person is not None and opened.person.answers.get(BEGIN) is True
        begins_ms, until_ms = self._cards.begins_ms(subject, asked=asked), valid_until_ms(spec, card)
        confirmed = card.status is RegistrationStatus.CONFIRMED
        left = visits_left(spec, card) if confirmed else 0
        used = {each.id: each for each in state_of(card).uses}
        found = [
            each for each in await self._cards.visits.of_card(event.organizer, card.id) if each.id in used
        ]
        found.sort(key=lambda each: each.value.starts_ms, reverse=True)
        booked = [each for each in found if each.value.starts_ms > now_ms]
        taken = {each.value.date for each in booked}
        paid = card.payment_state() is not PaymentState.DUE
        bookable = left and paid and now_ms < until_ms and not card.is_practice
        ticket = cards_of(spec, card)[0].ticket
        series = spec.series and await self._store.recent(event.organizer, spec.series.id)
        after = parameters(call.scope).get("after", "")
        offers: list[EventView] = []
        if bookable and series:
            offers = await self._dates(series, ticket, begins_ms, until_ms, taken, after)
        dates = offers[:_OFFERED]
        name = series.ticket_name(ticket) if series else None
        zone = spec.time_zone
        return CardView(
            left,
            visits_of(spec, card),
            _day(until_ms - 1, zone, language),
            now_ms < until_ms,
            [
                DateOffer(
                    each.event.id,
                    day_and_time(each.event.spec.starts_local, language),
                    free_for(each, ticket),
                )
                for each in dates
            ],
            [await self._visit(each, card, language) for each in reversed(booked)],
            [await self._visit(each, card, language) for each in found if each not in booked],
            _day(begins_ms, zone, language) if begins_ms and left else "",
            _day(withdrawal_ends_ms(spec, card) - 1, zone, language)
            if may_withdraw(spec, card, now_ms)
            else "",
            paid,
            "" if name is None else name.best(language),
            dates[-1].event.spec.starts_local if len(offers) > _OFFERED else "",
            bool(series and any(each.event not in taken for each in going_on(series, now_ms))),
        )

    async def _dates(
        self, series: Series, ticket: str, begins_ms: int, until_ms: int, taken: set[str], after: str
    ) -> list[EventView]:
        """The next dates that somebody can book with a card for this kind of ticket, and one more if there
        is. `after`: only those that begin later than this local time."""
        now_ms = self._ports.clock.now_ms()
        found: list[EventView] = []
        left = [each for each in coming(series, now_ms) if each.starts > after]
        for each in left[:_LOOKED_AT]:
            view = await self._ports.queries.event(each.event) if each.event not in taken else None
            if view is None or view.event.status is not EventStatus.OPEN or view.waiting:
                continue
            spec = view.event.spec
            soon = max(now_ms, begins_ms) <= spec.starts_ms() < until_ms
            on_sale = not spec.windows or any(window.contains(now_ms) for window in spec.windows)
            if soon and on_sale and free_for(view, ticket):
                found.append(view)
            if len(found) > _OFFERED:
                break
        return found

    async def _visit(self, record: Record[Visit], card: Registration, language: str) -> BookedVisit:
        value = record.value
        found = await self._ports.queries.registration(value.registration) if value.registration else None
        spec = (await self._event_cache.find(value.date)).event.spec
        own = found is not None and await is_same_person(self._ports.vault, card, found)
        link = self._signer.link(found.id, found.holder) if found is not None and own else ""
        return BookedVisit(day_and_time(spec.starts_local, language), link)


class CardPages:
    """Handlers of these pages. Without `letters`, only the mail about the cancellation goes out."""

    def __init__(
        self,
        ports: Ports,
        settings: LiveSettings,
        links: Links,
        pages: Pages,
        single: Registrations,
        own_page: RegistrationRenderer,
        cards: CardOperations,
        letters: Letters | None,
    ) -> None:
        self._ports = ports
        self._settings = settings
        self._links = links
        self._pages = pages
        self._single = single
        self._own_page = own_page
        self._cards = cards
        self._letters = letters

    @html_page("POST", "/r/{link}/visits", "visitForm", Who.CONTACT, "card_too_early")
    async def book(self, call: Call) -> Answer:
        """Book a date, and show the card again."""
        values, subject = await self._pages.submitted(call)
        try:
            request = self._pages.request(subject, "visits", values)
            found = await self._cards.used(subject, request, values.get("event", ""))
        except Problem as problem:
            return await self._own_page.page(call, await self._single.of_page(call), problem=problem)
        done = "visit" if found.value.stage is VisitStage.BOOKED else "pending"
        return self._pages.redirect(call, f"/r/{subject.link}", f"&done={done}")

    @html_page("GET", "/r/{link}/visits", "visitPage", Who.EVERYBODY)
    async def back(self, call: Call) -> Answer:
        """The form's address was opened: lead to the card."""
        return self._pages.redirect(call, f"/r/{call.params['link']}")

    @html_page("GET", "/r/{link}/withdraw", "withdrawPage", Who.CONTACT)
    async def ask(self, call: Call) -> Answer:
        """The second step: who withdraws, and where to confirm it."""
        return await self._ask(call, await self._single.of_page(call))

    @html_page("POST", "/r/{link}/withdraw", "withdrawForm", Who.CONTACT, "no_card")
    async def withdraw(self, call: Call) -> Answer:
        """End the contract, and confirm that by mail."""
        values, subject = await self._pages.submitted(call)
        name, email = values.get("name", ""), values.get("email", "")
        try:
            contact = Contact(name[: limits.NAME_MAX_CHARS], email[: limits.EMAIL_MAX_CHARS])
            if faults := list(check_contact("", contact, self._settings.current.private_domains)):
                raise invalid_body(*faults)
            request = self._pages.request(subject, "withdraw", values)
            command = await self._cards.withdrawal(subject)
            answer = await self._pages.decide(call, subject, request, command, "")
        except Problem as problem:
            return await self._ask(call, subject, values, problem)
        await self._confirm(call, subject, contact)
        return answer

    async def _ask(
        self,
        call: Call,
        subject: Subject,
        values: dict[str, str] | None = None,
        problem: Problem | None = None,
    ) -> Answer:
        card, event = subject.registration, self._pages.translated(call, subject.entry.event)
        spec, now_ms, language = event.spec, self._ports.clock.now_ms(), self._pages.language(call)
        if not may_withdraw(spec, card, now_ms):
            return self._pages.redirect(call, f"/r/{subject.link}")
        await self._pages.brand(call, event.organizer, event.id)
        (opened,) = await decrypt_registrations(self._ports.vault, [card])
        person = opened.person
        known = {} if person is None else {"name": person.name, "email": person.email}
        after = card.following(now_ms)
        set_withdrawn(spec, after, now_ms, await self._cards.visits.admitted(event.organizer, card.id))
        kept_minor, currency = after.kept_minor(), card.seats[0].currency
        paid_minor = card.payment.paid_minor if card.payment else 0
        return self._pages.refilled(
            call,
            "withdraw.html",
            values or known,
            problem,
            title=spec.title.best(language),
            link=subject.link,
            back=amount(paid_minor - kept_minor, currency, language) if paid_minor else "",
            kept=amount(kept_minor, currency, language) if kept_minor else "",
            key=(values or {}).get("key") or self._pages.new_key(),
        )

    async def _confirm(self, call: Call, subject: Subject, contact: Contact) -> None:
        """Mail whoever withdrew that it has arrived, and when, also if they gave another address."""
        if self._letters is None:
            return
        event, language = subject.entry.event, language_of(self._pages.language(call))
        (opened,) = await decrypt_registrations(self._ports.vault, [subject.registration])
        own = opened.person is not None and canonical_email(opened.person.email) == canonical_email(
            contact.email
        )
        if own:  # the mail about the cancellation says it
            return
        mail = PassWithdrawalMail(
            language,
            title=event.spec.title.best(language),
            received_at=minute(self._ports.clock.now_ms(), event.spec.time_zone, language),
            url=self._links.page(subject.link or ""),
        )
        once = f"{subject.registration.id} withdrawn"
        await self._letters.send(event.organizer, contact.email, contact.name, mail, once=once)


def _day(at_ms: int, zone: str, language: str) -> str:
    return long_day(local_day(at_ms, zone), language)
