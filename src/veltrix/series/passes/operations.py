"""Operations on cards: book a date with one, withdraw from the contract, and correct what is left."""

from __future__ import annotations

from typing import Annotated, Final

import msgspec
from msgspec import UNSET, Meta

from veltrix.commands.booked_occurrences import is_same_person
from veltrix.commands.event_cache import CachedEvent, EventCache
from veltrix.commands.settings import LiveSettings
from veltrix.commands.submitter import CommandSubmitter, Request
from veltrix.domain import limits
from veltrix.domain.commands import CorrectCard, Withdraw
from veltrix.domain.identifiers import EVENT, is_id
from veltrix.domain.outcomes import Refusal
from veltrix.domain.passes import (
    cards_of,
    may_withdraw,
    state_of,
    valid_until_ms,
    visits_left,
    visits_of,
    withdrawal_ends_ms,
)
from veltrix.domain.registration import Registration, RegistrationStatus
from veltrix.domain.rules.cards import CARDS
from veltrix.domain.rules.version_8 import VERSION_8
from veltrix.ports.access import Scope
from veltrix.ports.registration import Ports
from veltrix.records.store import Record
from veltrix.registrations.actions import Registrations, Subject
from veltrix.schemas.access_codes import Instant
from veltrix.schemas.personal_data import decrypt_registrations
from veltrix.schemas.registration_requests import instant
from veltrix.schemas.registration_responses import Changed, time_of
from veltrix.series.passes.visits import ROUTE, Visit, VisitStage
from veltrix.series.passes.visits import CardVisits as Visits
from veltrix.web.authorization import Who
from veltrix.web.links import Links
from veltrix.web.operations import BY_REF, BY_REF_CHANGING, PUBLIC, Operation, Shape
from veltrix.web.problems import FaultAt, Problem, invalid_body
from veltrix.web.requests import Answer, Call, json_answer

BEGIN: Final = "begin"
"""The question whether somebody wants to use a card before the time to withdraw from it is over."""


class VisitIn(msgspec.Struct, forbid_unknown_fields=True):
    """Book this date of the card's series."""

    event: Annotated[str, Meta(max_length=64, examples=["evt_0123456789abcdef0123456789abcdef"])]


class VisitOut(msgspec.Struct):
    """A visit, with the link of its registration. While it is `taking`, repeat the request."""

    id: str
    event: str
    state: VisitStage
    link: str | None
    url: str | None


class CardOut(msgspec.Struct):
    """What is left of a card. `begins_at`: dates before that cannot be booked, because the buyer can still
    withdraw and did not ask to begin at once. `withdraw_until` is null once it is too late for that."""

    visits: int
    used: int
    left: int
    valid_until: str
    begins_at: str | None
    withdraw_until: str | None
    items: list[VisitOut]


class CardChange(msgspec.Struct, forbid_unknown_fields=True):
    """`more` visits than were bought, or fewer if it is negative. Without `valid_until`, the card is valid as
    long as was promised."""

    more: Annotated[int, Meta(ge=-limits.CARD_VISITS_MAX, le=limits.CARD_VISITS_MAX)] = 0
    valid_until: Instant | None = None


class WithdrawBody(msgspec.Struct, forbid_unknown_fields=True):
    """Withdraw from the contract."""


_use = msgspec.json.Decoder(VisitIn)
_correct = msgspec.json.Decoder(CardChange)
_withdraw = msgspec.json.Decoder(WithdrawBody)


class CardOperations:
    """Handlers of cards."""

    def __init__(
        self,
        ports: Ports,
        settings: LiveSettings,
        links: Links,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        single: Registrations,
        visits: Visits,
    ) -> None:
        self._ports = ports
        self._settings = settings
        self._links = links
        self._event_cache = event_cache
        self._submitter = submitter
        self._single = single
        self.visits = visits

    @Operation(
        "GET",
        "/v1/registrations/{ref}/visits",
        "readCard",
        "See what is left of a card",
        PUBLIC,
        scope=Scope.READ,
        open_to=Who.CONTACT,
        answers={200: Shape(CardOut, meaning="The card and its visits, the newest first")},
        problems=(*BY_REF, "no_card"),
    )
    async def read(self, call: Call) -> Answer:
        """The card of a registration."""
        call.query()
        return json_answer(await self.shown(await self._single.subject(call)))

    @Operation(
        "POST",
        "/v1/registrations/{ref}/visits",
        "useCard",
        "Book a date with a card",
        PUBLIC,
        "The date is a registration of its own. If it is given back in time, the card has the visit again.",
        scope=Scope.WRITE,
        open_to=Who.CONTACT,
        keyed=True,
        body=(Shape(VisitIn, example={"event": EVENT + "1" * 32}),),
        answers={200: Shape(VisitOut, meaning="The visit")},
        problems=(
            *BY_REF_CHANGING,
            "no_card",
            "card_too_early",
            "person_erased",
            "upgrade_in_progress",
            Refusal.UNKNOWN_EVENT,
            Refusal.NOT_CONFIRMED,
            Refusal.PRACTICE_TICKET,
            Refusal.CARD_USED_UP,
            Refusal.NOT_OPEN,
            Refusal.WINDOW_NOT_OPEN_YET,
            Refusal.WINDOW_OVER,
            Refusal.ACCESS_CODE_REQUIRED,
            Refusal.UNKNOWN_CATEGORY,
            Refusal.CATEGORY_NOT_ON_SALE,
            Refusal.ALREADY_REGISTERED,
            Refusal.SEATS_PER_PERSON,
            Refusal.FULL,
        ),
    )
    async def use(self, call: Call) -> Answer:
        """Use one visit."""
        body = await call.json(_use, self._settings.current.body_max_bytes)
        subject = await self._single.subject(call)
        request = self._submitter.request(call, ROUTE, subject.link)
        return json_answer(
            await self._out(await self.used(subject, request, body.event), subject.registration)
        )

    async def used(self, subject: Subject, request: Request, event: str) -> Record[Visit]:
        """Book a date for the holder of a card. Raises `Problem`."""
        card, sale = subject.registration, subject.entry
        _require_card(subject)
        series = sale.event.spec.series
        date = await self._event_cache.find(event) if is_id(EVENT, event) else None
        of_date = None if date is None else date.event.spec.series
        if (
            date is None
            or series is None
            or of_date is None
            or of_date.id != series.id
            or event == card.event
        ):
            raise Problem(Refusal.UNKNOWN_EVENT.value)
        (opened,) = await decrypt_registrations(self._ports.vault, [card])
        if opened.person is None:
            raise Problem("person_erased")
        begins_ms = self.begins_ms(subject, asked=opened.person.answers.get(BEGIN) is True)
        if subject.link is not None and date.event.spec.starts_ms() < begins_ms:
            raise Problem("card_too_early")
        found = await self.visits.use(request, card, sale, date, opened.person)
        if found.value.stage is VisitStage.RETURNED and found.value.refusal:
            raise Problem(found.value.refusal)
        return found

    def begins_ms(self, subject: Subject, *, asked: bool) -> int:
        """From when on the dates can be that somebody books with a card; 0 for any."""
        spec, card = subject.entry.event.spec, subject.registration
        ends_ms = withdrawal_ends_ms(spec, card)
        return 0 if asked or self._ports.clock.now_ms() >= ends_ms else ends_ms

    @Operation(
        "POST",
        "/v1/registrations/{ref}/card",
        "correctCard",
        "Correct a card (organizers only)",
        PUBLIC,
        "Sets how many more or fewer visits the card has than were bought, and until when it is valid. It "
        "replaces an earlier correction, so send both.",
        scope=Scope.WRITE,
        open_to=Who.NOBODY,
        keyed=True,
        waits=True,
        etag=True,
        if_match=True,
        body=(Shape(CardChange, example={"more": 1}),),
        answers={200: Shape(Changed, meaning="The registration after the change")},
        problems=(*BY_REF_CHANGING, "organizers_only", "no_card", "upgrade_in_progress"),
    )
    async def correct(self, call: Call) -> Answer:
        """Change what is left of a card."""
        body = await call.json(_correct, self._settings.current.body_max_bytes)
        subject = await self._single.subject(call)
        _require_card(subject)
        until_ms = None if body.valid_until is None else instant(body.valid_until)
        if body.valid_until is not None and until_ms is None:
            raise invalid_body(FaultAt("/valid_until", "no_time"))
        await self._submitter.rules.require(subject.entry.partition, CARDS)
        command = CorrectCard(subject.registration.id, body.more, until_ms)
        return await self._single.act(call, "card", subject, command, body)

    @Operation(
        "POST",
        "/v1/registrations/{ref}/withdraw",
        "withdraw",
        "Withdraw from the contract about a card",
        PUBLIC,
        "For 14 days after the purchase. What was paid goes back, but for visits that are over. Dates "
        "to come are given back.",
        scope=Scope.WRITE,
        open_to=Who.CONTACT,
        keyed=True,
        waits=True,
        etag=True,
        if_match=True,
        body=(Shape(WithdrawBody, example={}),),
        body_required=False,
        answers={200: Shape(Changed, meaning="The registration after the change")},
        problems=(*BY_REF_CHANGING, "no_card", Refusal.ORGANIZER_MUST_CHANGE, "upgrade_in_progress"),
    )
    async def withdraw(self, call: Call) -> Answer:
        """End the contract."""
        body = await call.json(_withdraw, self._settings.current.body_max_bytes, empty=b"{}")
        subject = await self._single.subject(call)
        _require_card(subject)
        return await self._single.act(call, "withdraw", subject, await self.withdrawal(subject), body)

    async def withdrawal(self, subject: Subject) -> Withdraw:
        """The command that ends the contract about a card. Raises `Problem`."""
        card = subject.registration.id
        admitted = await self.visits.admitted(subject.entry.event.organizer, card)
        await self._submitter.rules.require(subject.entry.partition, VERSION_8 if admitted else CARDS)
        return Withdraw(card, admitted or UNSET)

    async def shown(self, subject: Subject) -> CardOut:
        """What is left of a card, and its visits. Raises `Problem`."""
        _require_card(subject)
        card, entry, now_ms = subject.registration, subject.entry, self._ports.clock.now_ms()
        spec = entry.event.spec
        (opened,) = await decrypt_registrations(self._ports.vault, [card])
        asked = opened.person is not None and opened.person.answers.get(BEGIN) is True
        begins_ms = self.begins_ms(subject, asked=asked)
        used = {each.id for each in state_of(card).uses}
        found = await self.visits.of_card(entry.event.organizer, card.id)
        return CardOut(
            visits_of(spec, card),
            len(used),
            visits_left(spec, card) if card.status is RegistrationStatus.CONFIRMED else 0,
            time_of(valid_until_ms(spec, card)),
            time_of(begins_ms) if begins_ms else None,
            time_of(withdrawal_ends_ms(spec, card)) if may_withdraw(spec, card, now_ms) else None,
            [await self._out(each, card) for each in found if each.id in used],
        )

    async def _out(self, record: Record[Visit], card: Registration) -> VisitOut:
        value = record.value
        queries = self._ports.queries
        found = await queries.registration(value.registration) if value.registration else None
        own = found is not None and await is_same_person(self._ports.vault, card, found)
        link = self._links.signer.link(found.id, found.holder) if found is not None and own else None
        url = None if link is None else self._links.page(link)
        return VisitOut(record.id, value.date, value.stage, link, url)


def _require_card(subject: Subject) -> None:
    """Raise `Problem` if a registration has no card."""
    entry: CachedEvent = subject.entry
    if not cards_of(entry.event.spec, subject.registration):
        raise Problem("no_card")
