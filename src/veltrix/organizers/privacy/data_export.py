"""Reports all stored data about a person: registrations, requests, notices and mail preferences.

Organizers search by e-mail address. People use the link of a registration or of a single ticket, and see only
what it opens: the link does not prove that the address is theirs.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Iterable, Iterator
from typing import Final

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.commands.consistent_reads import wait_for_consistency
from veltrix.commands.event_cache import CachedEvent, EventCache
from veltrix.domain.commands import KIND_OF, AttributeKey
from veltrix.domain.credentials import Signer
from veltrix.domain.facts import NumberedFact
from veltrix.domain.outcomes import Decision, split_keys
from veltrix.domain.registration import EncryptedPayload, Registration, RegistrationStatus
from veltrix.encoding.encryption import AddressHashes, Person
from veltrix.encoding.encryption import Answer as FormAnswer
from veltrix.formatting.email_addresses import canonical_email, spellings
from veltrix.messaging.message_schemas import MessageWords
from veltrix.messaging.message_sending import read_message
from veltrix.messaging.suppressions import address_hashes, suppressions_of
from veltrix.ports.access import Scope
from veltrix.ports.notification.notice_partitions import MESSAGE_PARTITION
from veltrix.ports.notification.notices import Notice, Wanted
from veltrix.ports.queries import Filter
from veltrix.ports.registration import NotificationPorts, Ports
from veltrix.records.notes import Notes
from veltrix.registrations.actions import Registrations, Subject
from veltrix.registrations.attendee_lookup import find_registrations, match
from veltrix.schemas.personal_data import (
    RegistrationData,
    decrypt_payloads,
    decrypt_registrations,
)
from veltrix.schemas.registration_requests import Buyer, email_spellings
from veltrix.schemas.registration_responses import (
    Price,
    RegistrationOut,
    add_details,
    add_seats,
    hide_others,
    registration_out,
    row_out,
    time_of,
)
from veltrix.web.authorization import Who
from veltrix.web.operations import BY_REF, ORGANIZER, PUBLIC, STRONG, Operation, Param, Shape
from veltrix.web.problems import Problem, invalid_query
from veltrix.web.requests import Answer, Call, json_answer

_PAGE: Final = 200
_ATTRIBUTE: Final = KIND_OF[AttributeKey]


class KeptDecision(msgspec.Struct):
    """A request by or about the person, its decision, and the personal data in it.

    `data` is null if there was none, or if it was `erased`.
    """

    request: str
    outcome: str
    refusal: str | None
    registration: str | None
    decided_at: str
    partition: int
    offset: int
    data: Person | None
    erased: bool


class KeptAttempt(msgspec.Struct):
    """One attempt at delivering a notice."""

    number: int
    at: str
    outcome: str
    code: int | None


class KeptNotice(msgspec.Struct):
    """A notice to the person and its delivery: `status` is as in a registration's history.

    Only the texts of messages that organizers wrote are stored: `message` has them by language.
    """

    id: str
    kind: str
    channel: str
    registration: str
    status: str
    created_at: str
    attempts: list[KeptAttempt]
    message: dict[str, MessageWords] | UnsetType = UNSET


class KeptChoice(msgspec.Struct):
    """A category of mail that is not sent to the person."""

    category: str
    reason: str
    since: str


class KeptSeat(msgspec.Struct):
    """A seat of the person in somebody else's registration."""

    registration: str
    registration_status: str
    number: int
    category: str
    price: Price
    status: str
    ticket: str | None
    checked_in_at: str | None
    name: str
    email: str | None
    answers: dict[str, FormAnswer]


class KeptNote(msgspec.Struct):
    """An organizer's note and tags, as they were from this time on."""

    registration: str
    changed_at: str
    text: str
    tags: list[str]


class PersonInvoice(msgspec.Struct):
    """An invoice that the person asked for, with the address and the attendees on it. `number` and `date` are
    null before it is written, and `buyer` after it was deleted."""

    registration: str
    number: str | None
    date: str | None
    cancels: bool
    total_minor: int
    currency: str
    buyer: Buyer | None
    attendees: list[str]
    kept_until: str | None


InvoicesOf = Callable[[Registration, Collection[int]], Awaitable[list[PersonInvoice]]]
"""Reads the invoices of a registration that are of these holder versions."""


class KeptEvent(msgspec.Struct):
    """What one event stores about the person. `person` is the keyed hash of their address there; `seats` are
    theirs in other people's registrations. Only organizers see `notes`."""

    event: str
    title: str
    person: str
    registrations: list[RegistrationOut]
    decisions: list[KeptDecision]
    notices: list[KeptNotice]
    seats: list[KeptSeat] = []
    notes: list[KeptNote] = []
    invoices: list[PersonInvoice] = []


class PersonExport(msgspec.Struct):
    """Everything that is stored about a person."""

    organizer: str
    email: str | None
    exported_at: str
    events: list[KeptEvent]
    choices: list[KeptChoice]
    bounced: bool


_EXPORT: Final = {200: Shape(PersonExport, meaning="The data")}


class PersonalDataReports:
    """Handlers for reports about a person."""

    def __init__(
        self,
        ports: Ports,
        signer: Signer,
        event_cache: EventCache,
        note_store: Notes,
        notification_ports: NotificationPorts,
        hashes: AddressHashes,
        single: Registrations,
        invoices_of: InvoicesOf,
    ) -> None:
        self._ports = ports
        self._signer = signer
        self._event_cache = event_cache
        self._note_store = note_store
        self._notification_ports = notification_ports
        self._hashes = hashes
        self._single = single
        self._invoices_of = invoices_of

    @Operation(
        "GET",
        "/v1/people/export",
        "exportPerson",
        "Export a person's data",
        ORGANIZER,
        "Everything that your events store about an e-mail address: registrations, the data of each "
        "request, notices with their attempts, mail preferences, invoices, and seats that others registered "
        "for them.",
        scope=Scope.READ,
        answers=_EXPORT,
        problems=("unknown_event",),
        query=(
            Param("email", "The person's address.", {"type": "string", "format": "email"}, required=True),
            Param("event", "Only this event.", {"type": "string", "pattern": "^evt_[0-9a-f]{32}$"}),
            STRONG,
        ),
    )
    async def by_email(self, call: Call) -> Answer:
        """Everything that the organizer's events store about an e-mail address."""
        query = call.query("email", "event", "consistency")
        if "email" not in query:
            raise invalid_query("email", "missing")
        email = email_spellings("query:email", query["email"])[0]
        await wait_for_consistency(self._ports.queries, query)
        organizer = call.organizer_key.organizer
        kept = [
            found
            async for entry in self._entries(organizer, query.get("event"))
            if (found := await self._of_address(entry, email)) is not None
        ]
        return await self._answer(organizer, email, kept)

    @Operation(
        "GET",
        "/v1/registrations/{ref}/export",
        "exportRegistration",
        "Export a registration holder's data",
        PUBLIC,
        "By its link, or by its id with an organizer's key. A link only shows this registration, and that of"
        " a single ticket only this ticket, because it does not prove who owns the e-mail address.",
        scope=Scope.READ,
        open_to=Who.HOLDER,
        query=(STRONG,),
        answers=_EXPORT,
        problems=BY_REF,
    )
    async def by_link(self, call: Call) -> Answer:
        """Everything that is stored about a registration and its holder."""
        await wait_for_consistency(self._ports.queries, call.query("consistency"))
        subject = await self._single.subject(call)
        registration, entry = subject.registration, subject.entry
        (opened,) = await decrypt_registrations(self._ports.vault, [registration])
        kept: KeptEvent | None
        if subject.seat is not None:
            kept, person = await self._of_ticket(subject, opened), opened.seats.get(subject.seat)
        else:
            kept, person = await self._of_event(entry, registration.person, registration), opened.person
            if kept is not None and subject.link is not None:
                kept.notes = []
        email = None if person is None else canonical_email(person.email)
        return await self._answer(entry.event.organizer, email, [] if kept is None else [kept])

    async def _answer(self, organizer: str, email: str | None, kept: list[KeptEvent]) -> Answer:
        choices: list[KeptChoice] = []
        bounced = False
        if email is not None:
            addresses = address_hashes(self._hashes, organizer, spellings(email))
            choices = [
                KeptChoice(each.category, each.reason.value, time_of(each.created_ms))
                for each in await suppressions_of(self._notification_ports, organizer, addresses)
            ]
            bounced = bool(await self._notification_ports.deliveries.bounced([(organizer, addresses[0])]))
        now = time_of(self._ports.clock.now_ms())
        return json_answer(
            PersonExport(organizer, email, now, kept, choices, bounced),
            headers=[(b"content-disposition", b'attachment; filename="person.json"')],
        )

    async def _entries(self, organizer: str, event: str | None) -> AsyncIterator[CachedEvent]:
        """All events of the organizer, or only the given one."""
        if event is not None:
            entry = await self._event_cache.find(event)
            if entry.event.organizer != organizer:
                raise Problem("unknown_event")
            yield entry
            return
        after = ""
        while page := await self._ports.queries.events(organizer, after, _PAGE):
            for view in page:
                try:
                    yield await self._event_cache.find(view.event.id)
                except Problem:
                    continue  # the event's hash key is destroyed, so nobody can be found in it
            after = page[-1].event.id

    async def _of_address(self, entry: CachedEvent, email: str) -> KeptEvent | None:
        """What an event stores about an address, of a contact or of an attendee."""
        same, person = match(email), entry.hashes.person(email)
        kept = await self._of_event(entry, person, None)
        if kept is None:
            kept = KeptEvent(entry.event.id, entry.event.spec.title.best(""), person, [], [], [])
        _leave_out_others(kept, email)
        known = {each.id for each in kept.registrations}
        async for found, opened, numbers in find_registrations(self._ports, Filter(entry.event.id), same):
            if found.id in known:
                continue
            if opened.person is not None and same(opened.person.email):  # under an older release's hash
                older = await self._of_event(entry, found.person, found)
                assert older is not None, "there is the registration"
                kept.registrations += older.registrations
                kept.decisions += older.decisions
                kept.notices += older.notices
                kept.notes += older.notes
                kept.invoices += older.invoices
            else:
                kept.seats += self._seats(found, opened, numbers)
                kept.notices += await self._notices(found.id, person, ())
        return kept if kept.registrations or kept.decisions or kept.seats else None

    async def _of_ticket(self, subject: Subject, opened: RegistrationData) -> KeptEvent:
        """What is stored about the attendee whom the link of a single ticket belongs to."""
        entry, registration = subject.entry, subject.registration
        holder, person = opened.seats.get(subject.seat or 0), subject.person
        if holder is not None:  # before rules version 4, only this data named them
            person = entry.hashes.person(canonical_email(holder.email) or "")
        decisions = [
            (decision, fact)
            async for decision, fact in self._history(entry.event.id, person)
            if fact is not None
            and _registration_of(decision, fact) == registration.id
            and fact.fact.seat == subject.seat
        ]
        theirs = [
            seat.number
            for seat in registration.seats
            if subject.seat == (seat.number if seat.addon is UNSET else seat.addon.ticket)
        ]
        return KeptEvent(
            entry.event.id,
            entry.event.spec.title.best(""),
            person,
            [],
            await self._decisions(entry.event.id, decisions),
            await self._notices(registration.id, person, decisions),
            list(self._seats(registration, opened, theirs)),
        )

    def _seats(
        self, registration: Registration, opened: RegistrationData, numbers: list[int]
    ) -> Iterator[KeptSeat]:
        """These seats, without data of the contact or of others."""
        confirmed = registration.status is RegistrationStatus.CONFIRMED
        signer = self._signer
        shown = add_details(registration_out(registration, None), registration)
        add_seats(shown, opened)
        for seat, out in zip(registration.seats, shown.seats, strict=True):
            if seat.number in numbers and out.attendee:
                ticket = signer.ticket(registration.event, seat.number, seat.holder)
                yield KeptSeat(
                    registration.id,
                    registration.status.value,
                    seat.number,
                    seat.category,
                    out.price,
                    out.status,
                    ticket if confirmed and seat.active and seat.addon is UNSET else None,
                    out.checked_in_at or None,
                    out.attendee.name,
                    out.attendee.email,
                    out.answers or {},
                )

    async def _of_event(self, entry: CachedEvent, person: str, only: Registration | None) -> KeptEvent | None:
        """What an event stores about a person; with `only`, about that registration alone."""
        decisions = [
            (decision, fact)
            async for decision, fact in self._history(entry.event.id, person)
            if only is None or _registration_of(decision, fact) == only.id
        ]
        registrations = [only] if only is not None else [each async for each in self._held(entry, person)]
        if not decisions and not registrations:
            return None
        opened = await decrypt_registrations(self._ports.vault, registrations)
        rows = [
            row_out(add_details(registration_out(each, None), each, entry.event.spec), data)
            for each, data in zip(registrations, opened, strict=True)
        ]
        if only is not None:  # by its link
            hide_others(rows[0], opened[0], only)
        about = {each.id for each in registrations} | {
            found for each in decisions if (found := _registration_of(*each)) is not None
        }
        return KeptEvent(
            entry.event.id,
            entry.event.spec.title.best(""),
            person,
            rows,
            await self._decisions(entry.event.id, decisions),
            [each for one in sorted(about) for each in await self._notices(one, person, decisions)],
            notes=[each for one in sorted(about) for each in await self._notes(entry, one, decisions)],
            invoices=await self._invoices(person, registrations, decisions),
        )

    async def _invoices(
        self,
        person: str,
        held: Iterable[Registration],
        found: Iterable[tuple[Decision, NumberedFact | None]],
    ) -> list[PersonInvoice]:
        """The invoices from the time when this person was the contact. The next one did not get them."""
        present = {each.id: each for each in held}
        holders = {each.id: {each.holder} for each in held if each.person == person}
        for _, numbered in found:
            then = None if numbered is None else numbered.fact.registration
            if then is not None and then.person == person:
                holders.setdefault(then.id, set()).add(then.holder)
        invoices: list[PersonInvoice] = []
        for identity, versions in holders.items():
            now = present.get(identity) or await self._ports.queries.registration(identity)
            if now is not None:
                invoices += await self._invoices_of(now, versions)
        return invoices

    async def _notes(
        self, entry: CachedEvent, registration: str, found: Iterable[tuple[Decision, NumberedFact | None]]
    ) -> list[KeptNote]:
        """The notes about a registration that are this person's: those under their keys."""
        keys = {key for decision, _ in found for key in split_keys(decision.key_id)}
        return [
            KeptNote(registration, time_of(each.at_ms), each.note.text, each.note.tags)
            for each in await self._note_store.changes(entry.event.organizer, registration)
            if each.key_id in keys and not each.erased
        ]

    async def _held(self, entry: CachedEvent, person: str) -> AsyncIterator[Registration]:
        after = -1
        wanted = Filter(entry.event.id, person=person)
        while page := await self._ports.queries.registrations(wanted, after, _PAGE):
            for each in page:
                yield each
            after = page[-1].arrival

    async def _history(self, event: str, person: str) -> AsyncIterator[tuple[Decision, NumberedFact | None]]:
        after = -1
        while page := await self._ports.queries.history(event, person, after, _PAGE):
            for each in page:
                if each[0].kind != _ATTRIBUTE:  # part of an erasure, without data
                    yield each
            after = page[-1][0].offset

    async def _decisions(
        self, event: str, found: Iterable[tuple[Decision, NumberedFact | None]]
    ) -> list[KeptDecision]:
        found = list(found)
        boxes = [await self._box_of(decision, fact) for decision, fact in found]
        data = await decrypt_payloads(self._ports.vault, event, boxes)
        return [
            KeptDecision(
                decision.kind,
                decision.outcome.value,
                None if decision.refusal is None else decision.refusal.value,
                _registration_of(decision, fact),
                time_of(decision.log_time_ms),
                decision.partition,
                decision.offset,
                person,
                box is not None and person is None,
            )
            for (decision, fact), box, person in zip(found, boxes, data, strict=True)
        ]

    async def _box_of(self, decision: Decision, fact: NumberedFact | None) -> EncryptedPayload | None:
        """The encrypted payload of a decision, from its facts."""
        registration = None if fact is None else fact.fact.registration
        if fact is None or registration is None or not decision.key_id:
            return None
        if registration.id != decision.subject:  # the next fact has the registration that a ticket became
            (fact,) = await self._ports.queries.facts(decision.partition, fact.seq, 1)
            registration = fact.fact.registration
            assert registration is not None, "somebody received a ticket"
        key_id = split_keys(decision.key_id)[0]
        boxes = [registration.box, *(seat.box for seat in registration.seats)]
        return next((box for box in boxes if box is not None and box.key_id == key_id), None)

    async def _notices(
        self, registration: str, person: str, found: Iterable[tuple[Decision, NumberedFact | None]]
    ) -> list[KeptNotice]:
        """Notices to this person about a registration, found by their hash or by their keys."""
        keys = {key for decision, _ in found for key in split_keys(decision.key_id)}
        kept: list[KeptNotice] = []
        before: int | None = None
        while page := await self._notification_ports.deliveries.search(
            Wanted(registration=registration), before, _PAGE
        ):
            for each in page:
                notice = each.notice
                theirs = notice.recipient == person or notice.key_id in keys
                if notice.to_endpoint or not theirs:
                    continue
                attempts = await self._notification_ports.deliveries.attempts(notice.id)
                kept.append(
                    KeptNotice(
                        notice.id,
                        notice.kind,
                        notice.channel,
                        registration,
                        each.told,
                        time_of(notice.created_ms),
                        [
                            KeptAttempt(one.number, time_of(one.started_ms), one.outcome, one.code)
                            for one in attempts
                        ],
                        await self._message(notice),
                    )
                )
            before = page[-1].place
        return kept

    async def _message(self, notice: Notice) -> dict[str, MessageWords] | UnsetType:
        """The texts of a message."""
        if notice.partition != MESSAGE_PARTITION:
            return UNSET
        content = await read_message(self._notification_ports, notice.organizer, notice.seq)
        if content is None:
            return {}
        return {each.locale: MessageWords(each.subject, each.text) for each in content.texts}


def _leave_out_others(kept: KeptEvent, email: str) -> None:
    """Remove data of another person to whose address release 0.1 gave the same hash."""

    def is_other(text: str) -> bool:
        return email in spellings(text)[1:]

    theirs = {each.id for each in kept.registrations if each.contact and is_other(each.contact.email)}
    kept.registrations = [each for each in kept.registrations if each.id not in theirs]
    kept.notices = [each for each in kept.notices if each.registration not in theirs]
    kept.decisions = [each for each in kept.decisions if each.data is None or not is_other(each.data.email)]


def _registration_of(decision: Decision, fact: NumberedFact | None) -> str | None:
    return None if fact is None or fact.fact.registration is None else decision.subject
