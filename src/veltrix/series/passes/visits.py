"""Uses a visit of a card for a date.

Two processes may decide that: the card's event counts the visits, and the date gives the place. So a visit is
taken from the card first, then a place is asked for, and without one the visit goes back. Its record is due
until it is known what became of it. Whatever is done for it may be repeated.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from contextlib import suppress
from copy import deepcopy
from dataclasses import replace
from enum import StrEnum
from typing import Final

import msgspec
from msgspec import UNSET

from veltrix.commands.booked_occurrences import is_same_person
from veltrix.commands.event_cache import CachedEvent, EventCache
from veltrix.commands.submitter import CommandSubmitter, Request
from veltrix.domain import limits
from veltrix.domain.commands import Actor, Cancel, Envelope, Register, ReleaseHold, ReturnVisit, UseCard
from veltrix.domain.credentials import Signer
from veltrix.domain.event import EventStatus
from veltrix.domain.facts import FactKind, NumberedFact
from veltrix.domain.identifiers import REGISTRATION, command_id
from veltrix.domain.outcomes import Decision, Outcome, Refusal
from veltrix.domain.passes import cards_of, has_visit, state_of
from veltrix.domain.registration import ACTIVE, CardVisit, Registration, RegistrationStatus, Source
from veltrix.domain.rules.cards import CARDS
from veltrix.encoding.encryption import Answer, Person
from veltrix.jobs.system_commands import SystemCommands
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import PortError
from veltrix.ports.registration import Ports
from veltrix.records.store import Record, Records
from veltrix.registrations.register import RegisterHandler
from veltrix.schemas.registration_requests import Contact, RegisterBody, SeatIn
from veltrix.web.problems import Problem

_log = get_logger("registration")

ROUTE: Final = "POST /v1/registrations/{ref}/visits"
VISIT: Final = "vis_"
_SOON_MS: Final = 2_000
_LEASE_MS: Final = 30_000
_LOOK_MS: Final = 3 * 3_600_000
"""How often somebody looks what became of a visit, in case that no fact told."""
_SURELY_MS: Final = 60_000
_WORKED_AT_ONCE: Final = 20
_PAGE: Final = 200
_RESTS_S: Final = _LEASE_MS / 1000 + 5.0
"""How long a process leaves visits to others after a failure: perhaps it alone cannot reach a store."""
_RESTS_MAX_S: Final = 600.0


class VisitStage(StrEnum):
    """What became of a visit. `taking`: it is not decided yet. `booked`: somebody has a place for it, or had.
    `returned`: the card has it again, or never lost it."""

    TAKING = "taking"
    BOOKED = "booked"
    RETURNED = "returned"


class Visit(msgspec.Struct):
    """A visit of the registration `card`, which the event `sale` sold, to the event `date`.

    `command` asks for a place there, and `registration` is that place once it is known. `refusal` is why
    there is none.
    """

    card: str
    sale: str
    date: str
    starts_ms: int
    command: str
    registration: str = ""
    refusal: str = ""
    stage: VisitStage = VisitStage.TAKING


class VisitStore:
    """The stored visits, and when each is checked next."""

    def __init__(self, ports: Ports, signer: Signer) -> None:
        self.records = Records(ports.documents, signer, ports.entropy, "card_visit", Visit)
        self._clock = ports.clock

    async def expect(self, organizer: str, registration: Registration) -> None:
        """Look at the visit of a date, or at those of a card, in a minute, in case the command's fact is
        lost."""
        try:
            about = registration.visit.id if registration.visit else registration.id
            await self.look_at(organizer, about, self._clock.now_ms() + _SURELY_MS)
        except PortError as error:  # a look every few hours finds it, too
            _log.warning("visit_not_expected", registration=registration.id, error=str(error))

    async def look_at(self, organizer: str, about: str, due_ms: int) -> None:
        """Make the visits due by then that have this id, or belong to this date or card."""
        if about.startswith(VISIT):
            one = await self.records.get(organizer, about)
            found = [] if one is None else [one]
        else:
            field = "about" if about.startswith(REGISTRATION) else "event"
            found = await self.matching(organizer, {field: about})
        for each in found:
            if (
                each.value.stage is VisitStage.BOOKED and each.document.due_ms > due_ms
            ):  # else somebody is at it
                await self.records.change(each, each.value, due_ms=due_ms)

    async def matching(self, organizer: str, selected: Mapping[str, str]) -> list[Record[Visit]]:
        """All visits whose documents have these fields."""
        found: list[Record[Visit]] = []
        before = None
        while page := await self.records.page(organizer, _PAGE, before=before, **selected):
            found += page
            before = page[-1].document.created_ms, page[-1].id
        return found


class CardVisits:
    """Takes visits, and follows them until their dates are over."""

    def __init__(
        self,
        ports: Ports,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        system_commands: SystemCommands,
        store: VisitStore,
        register: RegisterHandler,
    ) -> None:
        self._ports = ports
        self._event_cache = event_cache
        self._submitter = submitter
        self._register = register
        self._commands = system_commands
        self._store = store
        self.records = store.records
        self._told = dict[tuple[str, str], None]()
        """The visits, dates and cards of which a fact told something, each with its organizer."""
        self._wake = asyncio.Event()

    async def use(
        self, request: Request, card: Registration, sale: CachedEvent, date: CachedEvent, person: Person
    ) -> Record[Visit]:
        """Book a date for whoever has the card. A repeated request books nothing again. Raises `Problem`."""
        organizer, now_ms = sale.event.organizer, self._ports.clock.now_ms()
        identity = command_id((organizer, ROUTE, card.id, date.event.id, request.credential, request.key))
        visit = VISIT + identity.partition("_")[2]
        known = await self.records.get(organizer, visit)
        if known is not None:
            return await self.advance(known) if known.value.stage is VisitStage.TAKING else known
        for entry in (sale, date):
            await self._submitter.rules.require(entry.partition, CARDS)
        envelope = await self._envelope(request, card, sale, date, person, visit)
        value = Visit(card.id, sale.event.id, date.event.id, date.event.spec.starts_ms(), envelope.id)
        record = self.records.new(
            organizer,
            visit,
            value,
            now_ms,
            event=date.event.id,
            about=card.id,
            due_ms=now_ms + _LEASE_MS,
        )
        (added,) = await self.records.add(record)
        if not added:
            return await self.records.get(organizer, visit) or record
        taken = await self._taken(record)
        if taken is not None and taken.outcome is Outcome.ACCEPTED:
            await self._ask(envelope, date.partition)
        return await self.advance(record, taken)

    async def of_card(self, organizer: str, card: str) -> list[Record[Visit]]:
        """The latest visits of a card, the newest first."""
        return await self.records.page(organizer, _PAGE, about=card)

    async def places_of(self, organizer: str, card: str) -> list[str]:
        """The ids of all registrations that were made with a card."""
        found = await self._store.matching(organizer, {"about": card})
        return [each.value.registration for each in found if each.value.registration]

    async def admitted(self, organizer: str, card: str) -> tuple[str, ...]:
        """The visits of a card for which somebody has come in, although their dates have not begun."""
        now_ms, found = self._ports.clock.now_ms(), []
        for each in await self.of_card(organizer, card):
            if each.value.stage is VisitStage.BOOKED and each.value.starts_ms > now_ms:
                ticket = await self._ports.queries.registration(each.value.registration)
                if ticket is not None and _has_come(ticket):
                    found.append(each.id)
        return tuple(found)

    async def advance(self, record: Record[Visit], taken: Decision | None = None) -> Record[Visit]:
        """Do what can be done now, and return the visit as it is then. `taken`: how its card was decided."""
        value = deepcopy(record.value)
        due_ms = 0
        if value.stage is VisitStage.TAKING:
            due_ms = await self._settle(record, value, taken)
        elif value.stage is VisitStage.BOOKED:
            due_ms = await self._follow(record, value)
        changed = await self.records.change(record, value, due_ms=due_ms)
        return changed or await self.records.get(record.document.organizer, record.id) or record

    def learn(self, numbered: NumberedFact) -> None:
        """See from a fact whether a visit may have to go back to its card."""
        fact = numbered.fact
        found = fact.registration
        if fact.kind is FactKind.EVENT_CANCELLED:
            self._told[fact.organizer, fact.event] = None
        elif found is not None and found.status not in ACTIVE:
            if found.visit:
                self._told[fact.organizer, found.visit.id] = None
            if found.card:
                self._told[fact.organizer, found.id] = None
        if self._told:
            self._wake.set()

    async def run(self) -> None:
        """Work on visits that are due, until cancelled."""
        rests_s = _RESTS_S
        while True:
            self._wake.clear()
            try:
                while self._told:
                    organizer, about = next(iter(self._told))
                    now_ms = self._ports.clock.now_ms()
                    await self._store.look_at(organizer, about, now_ms)  # if this fails, it is repeated
                    del self._told[organizer, about]
                worked = await self._work()
                rests_s = _RESTS_S
            except (PortError, Problem) as error:  # the lease runs out, and the step is repeated
                _log.warning("visit_interrupted", error=str(error))
                await asyncio.sleep(rests_s)
                rests_s = min(2 * rests_s, _RESTS_MAX_S)
                continue
            if not worked:
                with suppress(TimeoutError):
                    async with asyncio.timeout(limits.JOB_POLL_S):
                        await self._wake.wait()

    async def _work(self) -> int:
        now_ms = self._ports.clock.now_ms()
        due = await self.records.due(now_ms, _WORKED_AT_ONCE)
        for each in due:
            claimed = await self.records.change(each, each.value, due_ms=now_ms + _LEASE_MS)
            if claimed is not None:
                await self.advance(claimed)
        return len(due)

    async def _settle(self, record: Record[Visit], value: Visit, taken: Decision | None) -> int:
        """Find out whether somebody has a place now. Without one, the visit goes back."""
        soon_ms = self._ports.clock.now_ms() + _SOON_MS
        taken = taken or await self._taken(record)
        if taken is None:
            return soon_ms
        if taken.outcome is not Outcome.ACCEPTED:
            value.refusal = (taken.refusal or Refusal.QUARANTINED).value
            value.stage = VisitStage.RETURNED
            return 0
        date = await self._date(value)
        decision = None if date is None else await self._asked(record, date)
        if date is not None and decision is None:
            return soon_ms
        if decision is None:
            value.refusal = Refusal.UNKNOWN_EVENT.value
            return await self._give_back(record, value)
        if decision.outcome is Outcome.ACCEPTED:
            value.registration, value.stage = decision.subject, VisitStage.BOOKED
            # Somebody may have withdrawn from the card meanwhile.
            return self._ports.clock.now_ms() + _SURELY_MS
        value.refusal = (decision.refusal or Refusal.QUARANTINED).value
        return await self._give_back(record, value)

    async def _follow(self, record: Record[Visit], value: Visit) -> int:
        """See whether a place was lost or given back in time, until its date is over. Without its card,
        nobody keeps a place at a date to come, unless they are in already."""
        now_ms = self._ports.clock.now_ms()
        queries = self._ports.queries
        await queries.barrier()  # the next look is hours away
        found = await queries.registration(value.registration)
        date = await self._date(value)
        if found is None or not has_visit(found) or date is None:
            return await self._give_back(record, value)
        spec, status = date.event.spec, date.event.status
        if status is EventStatus.CANCELLED:
            return await self._give_back(record, value)
        if status is EventStatus.ENDED or now_ms >= spec.starts_ms():
            return 0 if now_ms >= spec.ends_ms() else spec.ends_ms()
        card = await queries.registration(value.card)
        gone = card is None or card.status is RegistrationStatus.CANCELLED
        counted = card is not None and any(each.id == record.id for each in state_of(card).uses)
        if gone and found.status in ACTIVE and not (counted and _has_come(found)):
            # The mail about the end of the card says it, unless somebody else has the date by now.
            told = card is not None and await is_same_person(self._ports.vault, card, found)
            command = Cancel(found.id, moved=told or UNSET)
            if await self._commands.settled(date, command, "card", f"{record.id}/cancel") is None:
                return now_ms + _SOON_MS
            return await self._give_back(record, value)
        return min(now_ms + _LOOK_MS, spec.ends_ms())

    async def _give_back(self, record: Record[Visit], value: Visit) -> int:
        sale = await self._event_cache.latest(value.sale)
        command = ReturnVisit(value.card, record.id)
        if await self._commands.settled(sale, command, "card", f"{record.id}/return") is None:
            return self._ports.clock.now_ms() + _SOON_MS
        value.stage = VisitStage.RETURNED
        return 0

    async def _taken(self, record: Record[Visit]) -> Decision | None:
        """How the card decided; None if it has not yet."""
        value = record.value
        sale = await self._event_cache.latest(value.sale)
        command = UseCard(value.card, record.id, value.date, value.starts_ms)
        settled = await self._commands.settled(sale, command, "card", f"{record.id}/use")
        return None if settled is None else settled.decision

    async def _date(self, value: Visit) -> CachedEvent | None:
        """The event of the date; None if it was deleted."""
        try:
            return await self._event_cache.latest(value.date)
        except Problem as problem:
            if problem.code != Refusal.UNKNOWN_EVENT:
                raise
            return None

    async def _asked(self, record: Record[Visit], date: CachedEvent) -> Decision | None:
        """How the date decided; None if it has not yet. If nobody knows of a request for it, another command
        takes its id, so that it cannot come later."""
        value = record.value
        found = await self._ports.queries.decision(value.command)
        if found is None:
            nobody = REGISTRATION + value.date.partition("_")[2]
            envelope = Envelope(
                value.command,
                date.event.organizer,
                value.date,
                ReleaseHold(nobody),
                Actor.SYSTEM,
                self._ports.clock.now_ms(),
                "",
            )
            try:
                await self._submitter.gateway.append_and_wait(
                    envelope, date.partition, limits.WAIT_DEFAULT_S, ""
                )
            except Problem as problem:
                if problem.code != "key_reused":
                    raise
            found = await self._ports.queries.decision(value.command)
        return None if found is None else found[0]

    async def _ask(self, envelope: Envelope, partition: int) -> None:
        """Ask for a place. If its outcome is not known, the ledger tells it later."""
        wait_s = self._submitter.gateway.wait_default_s
        try:
            await self._submitter.gateway.append_and_wait(envelope, partition, wait_s, "")
        except Problem as problem:
            _log.warning("visit_not_asked_for", event=envelope.event, reason=problem.code)

    async def _envelope(
        self,
        request: Request,
        card: Registration,
        sale: CachedEvent,
        date: CachedEvent,
        person: Person,
        visit: str,
    ) -> Envelope:
        """The command for a place at the date. What the person has answered before is known there, too."""
        ticket = cards_of(sale.event.spec, card)[0].ticket
        asked = {each.key for each in date.event.spec.form.questions}
        answers: dict[str, Answer] = {key: each for key, each in person.answers.items() if key in asked}
        given = (person.seat_answers[0] if person.seat_answers else None) or {}
        seat = SeatIn(ticket, answers={key: each for key, each in given.items() if key in asked})
        body = RegisterBody(Contact(person.name, person.email, person.locale or None), [seat], answers)
        of_date = replace(request, route=ROUTE, key=f"{card.id}/{request.key}")
        source = Source.ORGANIZER if request.actor is Actor.ORGANIZER else Source.PUBLIC
        make = self._register.envelope
        try:
            made = await make(of_date, date, body, source, person.locale, incomplete=True)
        except Problem:  # the questions have changed
            body = RegisterBody(body.contact, [SeatIn(ticket)])
            made = await make(of_date, date, body, source, person.locale, incomplete=True)
        assert isinstance(made.body, Register)
        made.body.visit = CardVisit(visit, card.id)
        made.fingerprint = date.hashes.request(visit.encode())
        return made


def _has_come(found: Registration) -> bool:
    return any(seat.checked_in_ms is not None for seat in found.active_seats())
