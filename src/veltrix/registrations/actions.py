"""Reads, confirms, cancels, moves and transfers a registration, by its link or for its organizer."""

from __future__ import annotations

from dataclasses import dataclass
from http import HTTPStatus
from typing import Annotated

import msgspec
from msgspec import UNSET, Meta

from veltrix.commands.booked_occurrences import DatesTogether
from veltrix.commands.consistent_reads import ConsistentReads, wait_for_consistency
from veltrix.commands.event_cache import CachedEvent, EventCache
from veltrix.commands.feature_interfaces import SeriesReader
from veltrix.commands.settings import LiveSettings
from veltrix.commands.submitter import CommandSubmitter, Request, content_of
from veltrix.commands.waitlist_positions import WaitlistPositions
from veltrix.domain import limits
from veltrix.domain.commands import (
    AddTicket,
    Cancel,
    ChangeAnswers,
    ChooseAddOn,
    Command,
    ConfirmHold,
    Envelope,
    ExtendHold,
    Move,
    ReleaseHold,
    Transfer,
)
from veltrix.domain.credentials import SEAT_LINK_PREFIX
from veltrix.domain.event import Form, QuestionScope
from veltrix.domain.identifiers import REGISTRATION, is_id
from veltrix.domain.languages import tag_of
from veltrix.domain.money.refunds import may_return_moved
from veltrix.domain.outcomes import Refusal
from veltrix.domain.registration import ACTIVE, Registration, RegistrationStatus
from veltrix.domain.rules.version_6 import MONEY_SOURCES
from veltrix.domain.rules.version_7 import VERSION_7
from veltrix.encoding.encryption import NONCE_BYTES, Person, seal
from veltrix.formatting.email_addresses import canonical_email, cleaned_email
from veltrix.ports.access import Scope
from veltrix.ports.registration import Ports
from veltrix.schemas.personal_data import decrypt_registrations
from veltrix.schemas.registration_requests import (
    Answers,
    Contact,
    Metadata,
    SeatNumber,
    check_contact,
    check_line,
    check_texts,
)
from veltrix.schemas.registration_responses import (
    Changed,
    RegistrationView,
    add_details,
    add_money,
    add_places,
    hide_others,
    is_unknown,
    registration_out,
    show_seat_only,
    show_ticket_only,
    view_out,
)
from veltrix.web.authentication import require_scope
from veltrix.web.authorization import Who
from veltrix.web.headers import etag, preferred_locale
from veltrix.web.links import Links
from veltrix.web.operations import BY_REF, BY_REF_CHANGING, PUBLIC, STRONG, Operation, Shape
from veltrix.web.problems import Problem, invalid_body
from veltrix.web.requests import Answer, Call, T, json_answer


class ConfirmBody(msgspec.Struct, forbid_unknown_fields=True):
    """Confirm a hold. Organizers can add an `external_ref`, such as a payment number."""

    external_ref: Annotated[str, Meta(min_length=1, max_length=limits.EXTERNAL_REF_MAX_CHARS)] | None = None


class CancelBody(msgspec.Struct, forbid_unknown_fields=True):
    """Cancel the registration, or one seat."""

    seat: SeatNumber | None = None


class MoveBody(msgspec.Struct, forbid_unknown_fields=True):
    """Move one seat to another category."""

    seat: SeatNumber
    category: Annotated[str, Meta(min_length=1, max_length=64)]


class AddOnBody(msgspec.Struct, forbid_unknown_fields=True):
    """Add an add-on to a ticket. `seat` is the ticket's number."""

    seat: SeatNumber
    category: Annotated[str, Meta(min_length=1, max_length=64)]


class TicketBody(msgspec.Struct, forbid_unknown_fields=True):
    """Add a ticket of this category."""

    category: Annotated[str, Meta(min_length=1, max_length=64)]


class TransferBody(msgspec.Struct, forbid_unknown_fields=True):
    """Transfer the registration, or one seat, to another person."""

    contact: Contact
    seat: SeatNumber | None = None
    answers: Answers = {}
    metadata: Metadata = {}


class ExtendBody(msgspec.Struct, forbid_unknown_fields=True):
    """Extend a hold to this many seconds from now."""

    ttl_s: Annotated[int, Meta(ge=limits.HOLD_TTL_MIN_S, le=limits.HOLD_TTL_MAX_S)]


class ReleaseBody(msgspec.Struct, forbid_unknown_fields=True):
    """Release a hold."""


_confirm = msgspec.json.Decoder(ConfirmBody)
_cancel = msgspec.json.Decoder(CancelBody)
_move = msgspec.json.Decoder(MoveBody)
_addon = msgspec.json.Decoder(AddOnBody)
_ticket = msgspec.json.Decoder(TicketBody)
_transfer = msgspec.json.Decoder(TransferBody)
_extend = msgspec.json.Decoder(ExtendBody)
_release = msgspec.json.Decoder(ReleaseBody)


@dataclass(slots=True)
class Subject:
    """The registration of a request. For requests by link, also the link and its holder version.

    `seat` is set for the link of a single ticket, which gives access to this ticket only. `location`: where
    its holder looks while a request is undecided, if the decision will show more than they may see.
    `as_contact`: the contact asks, and not the attendee of a ticket who offered it to others.
    """

    registration: Registration
    entry: CachedEvent
    holder: int | None = None
    link: str | None = None
    seat: int | None = None
    location: str = ""
    as_contact: bool = True

    @property
    def person(self) -> str:
        """The keyed hash of the address of the link's holder: the contact, or a single ticket's attendee.

        Empty for somebody who got a single ticket before rules version 4, which did not store it.
        """
        if self.seat is None:
            return self.registration.person
        (seat,) = (each for each in self.registration.seats if each.number == self.seat)
        return "" if seat.person is UNSET else seat.person

    @property
    def is_unclaimed(self) -> bool:
        """Whether the link is for a single ticket whose attendee has not entered their name yet."""
        return any(
            seat.number == self.seat and seat.box is None and seat.active for seat in self.registration.seats
        )

    def prove(self, envelope: Envelope) -> None:
        """Add the link's holder version to a command. For a change of personal data, also the registration's
        version, because that replaces all of it."""
        envelope.holder, envelope.seat = self.holder, self.seat
        body = envelope.body
        if isinstance(body, ChangeAnswers) or (isinstance(body, Transfer) and body.corrects):
            envelope.version = self.registration.version


def _check_access(subject: Subject, category: str) -> None:
    """Raise `Problem` if a move by link needs an access code that the registration does not have.

    This is checked here and not by the decider, because old logs have such moves, and must replay to the same
    result.
    """
    spec = subject.entry.event.spec
    if spec.codes_by_category:
        return  # then the decider checks it
    code = spec.access_code(subject.registration.access_code)
    if spec.access_codes and (code is None or not code.opens([category])):
        raise Problem(Refusal.ACCESS_CODE_INVALID.value)


def _answer_for_seat(person: Person, form: Form) -> None:
    """Store answers about a ticket with the ticket: it is the first of a registration of its own."""
    keys = {each.key for each in form.questions if each.scope is QuestionScope.SEAT}
    theirs = {key: answer for key, answer in person.answers.items() if key in keys}
    if theirs:
        person.seat_answers = [theirs]
        person.answers = {key: answer for key, answer in person.answers.items() if key not in keys}


def _let_in(call: Call, subject: Subject) -> Subject:
    """The registration of a link, if the operation is open to its holder. Raises `Problem`."""
    open_to = call.operation.open_to
    if not open_to:
        raise Problem("organizers_only")
    if subject.seat is not None and Who.GUEST not in open_to:
        raise Problem(Refusal.ORGANIZER_MUST_CHANGE.value)
    return subject


def _for_attendee(answer: Answer, subject: Subject) -> Answer:
    """The answer to a request by the link of a single ticket, without other people's tickets."""
    if answer.status == HTTPStatus.ACCEPTED:
        return answer
    changed = msgspec.json.decode(answer.body, type=Changed)
    show_ticket_only(changed.registration, subject.seat or 0)
    return json_answer(changed, answer.status, answer.headers)


def _change_operation(
    name: str,
    summary: str,
    description: str,
    open_to: Who,
    body: Shape,
    *problems: str,
    body_required: bool = True,
) -> Operation:
    return Operation(
        "POST",
        f"/v1/registrations/{{ref}}/{name}",
        f"{name}Registration",
        summary,
        PUBLIC,
        description,
        scope=Scope.WRITE,
        open_to=open_to,
        keyed=True,
        waits=True,
        etag=True,
        if_match=True,
        body=(body,),
        body_required=body_required,
        problems=(*BY_REF_CHANGING, *problems),
        answers={200: Shape(Changed, meaning="The registration after the change")},
    )


class Registrations:
    """Handlers for single registrations."""

    def __init__(
        self,
        ports: Ports,
        settings: LiveSettings,
        links: Links,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        reads: ConsistentReads,
        waitlists: WaitlistPositions,
        series_reader: SeriesReader,
        booked_occurrences: DatesTogether,
    ) -> None:
        self._ports = ports
        self._settings = settings
        self._links = links
        self._event_cache = event_cache
        self._submitter = submitter
        self._reads = reads
        self._waitlists = waitlists
        self._series_reader = series_reader
        self._booked_occurrences = booked_occurrences

    @Operation(
        "GET",
        "/v1/registrations/{ref}",
        "getRegistration",
        "Read a registration",
        PUBLIC,
        "By its link, or by its id with an organizer's key.",
        scope=Scope.READ,
        open_to=Who.HOLDER,
        etag=True,
        query=(STRONG,),
        problems=BY_REF,
        answers={200: Shape(RegistrationView, meaning="The registration")},
    )
    async def read(self, call: Call) -> Answer:
        """The registration, as its holder or organizer may see it."""
        await wait_for_consistency(self._ports.queries, call.query("consistency"))
        subject = await self.subject(call)
        return json_answer(await self.view(subject), headers=[(b"etag", etag(subject.registration.version))])

    @_change_operation(
        "confirm",
        "Confirm a hold",
        "Turns held seats into confirmed ones.",
        Who.CONTACT,
        Shape(ConfirmBody, example={}),
        Refusal.NOT_HELD,
        Refusal.ORGANIZER_MUST_CONFIRM,
        "organizers_only",
        body_required=False,
    )
    async def confirm(self, call: Call) -> Answer:
        """Confirm a hold."""
        body = await self._body(call, _confirm)
        subject = await self.subject(call)
        if body.external_ref is not None:
            if subject.link is not None:
                raise Problem("organizers_only")
            faults = list(check_line("/external_ref", body.external_ref))
            if faults:
                raise invalid_body(*faults)
        command = ConfirmHold(subject.registration.id, body.external_ref)
        return await self.act(call, "confirm", subject, command, body)

    @_change_operation(
        "cancel",
        "Cancel a registration or one seat",
        "Its seats go to the waitlist, or back on sale.",
        Who.HOLDER,
        Shape(CancelBody, example={}),
        Refusal.UNKNOWN_SEAT,
        Refusal.SEAT_CHECKED_IN,
        Refusal.ORGANIZER_MUST_CHANGE,
        "only_together",
        body_required=False,
    )
    async def cancel(self, call: Call) -> Answer:
        """Cancel the registration, or one seat."""
        body = await self._body(call, _cancel)
        subject = await self.subject(call)
        await self.check_alone(subject)
        return await self.act(call, "cancel", subject, Cancel(subject.registration.id, body.seat), body)

    @_change_operation(
        "move",
        "Move a seat to another category",
        "If the other category is full, the seat stays as it is.",
        Who.CONTACT,
        Shape(MoveBody, example={"seat": 1, "category": "regular"}),
        Refusal.UNKNOWN_SEAT,
        Refusal.SEAT_CHECKED_IN,
        Refusal.UNKNOWN_CATEGORY,
        Refusal.CATEGORY_NOT_ON_SALE,
        Refusal.FULL,
        Refusal.ACCESS_CODE_REQUIRED,
        Refusal.ADDON_NOT_ALLOWED,
        Refusal.ORGANIZER_MUST_CHANGE,
        Refusal.ACCESS_CODE_INVALID,
    )
    async def move(self, call: Call) -> Answer:
        """Move one seat to another category."""
        body = await call.json(_move, self._settings.current.body_max_bytes)
        subject = await self.subject(call)
        if subject.link is not None:
            _check_access(subject, body.category)
        command = Move(subject.registration.id, body.seat, body.category)
        return await self.act(call, "move", subject, command, body)

    @_change_operation(
        "addons",
        "Add an add-on to a ticket",
        "It gets a place at once, or waits for one. To give it back, cancel its seat.",
        Who.CONTACT,
        Shape(AddOnBody, example={"seat": 1, "category": "workshop"}),
        Refusal.UNKNOWN_SEAT,
        Refusal.UNKNOWN_CATEGORY,
        Refusal.CATEGORY_NOT_ON_SALE,
        Refusal.ACCESS_CODE_REQUIRED,
        Refusal.ADDON_NOT_ALLOWED,
        Refusal.ORGANIZER_MUST_CHANGE,
        Refusal.FULL,
        "upgrade_in_progress",
    )
    async def choose_addon(self, call: Call) -> Answer:
        """Add an add-on to a ticket."""
        body = await call.json(_addon, self._settings.current.body_max_bytes)
        subject = await self.subject(call)
        await self._submitter.rules.require_ticketing(subject.entry.partition)
        command = ChooseAddOn(subject.registration.id, body.seat, body.category)
        return await self.act(call, "addons", subject, command, body)

    @_change_operation(
        "seats",
        "Add a ticket (organizers only)",
        "At its price, if a place is free that nobody waits for. The contact gets all tickets again.",
        Who.NOBODY,
        Shape(TicketBody, example={"category": "regular"}),
        Refusal.UNKNOWN_CATEGORY,
        Refusal.SEATS_PER_PERSON,
        Refusal.FULL,
        "organizers_only",
        "upgrade_in_progress",
    )
    async def add_ticket(self, call: Call) -> Answer:
        """Add a ticket to a registration; for organizers only."""
        body = await call.json(_ticket, self._settings.current.body_max_bytes)
        subject = await self.subject(call)
        await self._submitter.rules.require(subject.entry.partition, VERSION_7)
        command = AddTicket(subject.registration.id, body.category)
        return await self.act(call, "seats", subject, command, body)

    @_change_operation(
        "transfer",
        "Transfer a registration or one seat to another person",
        "The new holder gets a new link and new tickets. The old ones stop working.",
        Who.HOLDER,
        Shape(TransferBody, example={"contact": {"name": "Mary Somerville", "email": "mary@example.org"}}),
        Refusal.UNKNOWN_SEAT,
        Refusal.SEAT_CHECKED_IN,
        Refusal.ALREADY_REGISTERED,
        Refusal.ORGANIZER_MUST_CHANGE,
        Refusal.SEATS_PER_PERSON,
    )
    async def transfer(self, call: Call) -> Answer:
        """Transfer the registration, or one seat, to another person."""
        body = await call.json(_transfer, self._settings.current.body_max_bytes)
        return await self.transfer_to(call, await self.subject(call, former=True), body)

    async def transfer_to(self, call: Call, subject: Subject, body: TransferBody) -> Answer:
        """Append a transfer to this person, and answer. Raises `Problem` if their data is invalid."""
        request = self.request(call, "POST", "transfer", subject)
        command = await self.transfer_command(subject, body, request, self._locale(call, subject))
        return await self.ask(call, request, subject, command, body)

    async def transfer_command(
        self, subject: Subject, body: TransferBody, request: Request, locale: str
    ) -> Transfer:
        """The command for a transfer to this person. Raises `Problem` if their data is invalid."""
        contact = body.contact
        faults = [
            *check_contact("/contact", contact, self._settings.current.private_domains),
            *check_texts("/answers", body.answers),
            *check_texts("/metadata", body.metadata),
        ]
        if faults:
            raise invalid_body(*faults)
        person = Person(
            contact.name.strip(),
            cleaned_email(contact.email),
            tag_of(contact.locale or "") or locale,
            answers=body.answers,
            metadata=body.metadata,
            of_contact=subject.link is not None and subject.seat is None and subject.as_contact,
        )
        event, registration = subject.entry.event, subject.registration
        if body.seat is not None and await self.splits(registration, subject.entry.partition):
            _answer_for_seat(person, event.spec.form)
        command = self._submitter.command_id(request, subject.entry)
        version = event.spec.form.version
        key_id, key = self._submitter.reserve.take_now() or await self._submitter.reserve.take()
        box = seal(
            person, key, self._submitter.random_bytes.token(NONCE_BYTES), event.id, command, key_id, version
        )
        hashed = subject.entry.hashes.person(canonical_email(contact.email) or "")
        return Transfer(registration.id, hashed, box, body.seat)

    async def splits(self, registration: Registration, partition: int) -> bool:
        """Whether a ticket of it becomes a registration of its own when it is passed on."""
        if registration.status is RegistrationStatus.HELD:
            return await self._submitter.rules.adopted(partition, MONEY_SOURCES)
        confirmed = registration.status is RegistrationStatus.CONFIRMED
        return confirmed and await self._submitter.rules.ticketing(partition)

    @_change_operation(
        "extend",
        "Extend a hold (organizers only)",
        "The hold then expires `ttl_s` seconds from now.",
        Who.NOBODY,
        Shape(ExtendBody, example={"ttl_s": 900}),
        Refusal.NOT_HELD,
        "organizers_only",
    )
    async def extend(self, call: Call) -> Answer:
        """Extend a hold; for organizers only."""
        body = await call.json(_extend, self._settings.current.body_max_bytes)
        subject = await self.subject(call)
        return await self.act(call, "extend", subject, ExtendHold(subject.registration.id, body.ttl_s), body)

    @_change_operation(
        "release",
        "Release a hold",
        "Its seats go to the waitlist, or back on sale.",
        Who.CONTACT,
        Shape(ReleaseBody, example={}),
        Refusal.NOT_HELD,
        body_required=False,
    )
    async def release(self, call: Call) -> Answer:
        """Release a hold."""
        body = await self._body(call, _release)
        subject = await self.subject(call)
        return await self.act(call, "release", subject, ReleaseHold(subject.registration.id), body)

    async def view(self, subject: Subject) -> RegistrationView:
        """The registration with its personal data."""
        registration = subject.registration
        ahead = None
        if registration.status is RegistrationStatus.WAITLISTED:
            ahead = await self._ports.queries.waiting_ahead(registration)
        tickets = self._links.signer if subject.link is not None else None
        made = add_details(
            registration_out(registration, tickets, ahead), registration, subject.entry.event.spec
        )
        add_places(made, await self._waitlists.addons_ahead(registration, subject.entry.partition))
        (opened,) = await decrypt_registrations(self._ports.vault, [registration])
        if subject.link is None:
            add_money(made, registration)
        view = view_out(made, opened)
        if subject.seat is not None:
            show_seat_only(view, subject.seat, opened)
            view.link, view.url = subject.link or "", self._links.page(subject.link or "")
        elif subject.link is not None:
            hide_others(made, opened, registration)
            for index, seat in enumerate(registration.seats):
                if opened.person and is_unknown(registration, index, opened.person, subject.entry.event.spec):
                    made.seats[index].claim_link = self._links.signer.seat_link(
                        registration.id, seat.number, seat.holder
                    )
            view.link, view.url = subject.link, self._links.page(subject.link)
        return view

    async def subject(self, call: Call, *, former: bool = False) -> Subject:
        """The registration in the path, by id or by link, for those whom the operation lets in. Raises
        `Problem`. `former`: see `by_link`.

        With a link, an API key is ignored. Registrations of other organizers are unknown. Former holders get
        link_replaced.
        """
        ref, scope = call.params["ref"], call.operation.scope
        if ref.startswith(REGISTRATION):
            assert scope is not None, "organizers may do whatever people may do with their own registration"
            key = require_scope(call.key, scope)
            found = await self._find(ref) if is_id(REGISTRATION, ref) else None
            if found is None:
                raise Problem("unknown_registration")
            entry = await self._event_cache.find(found.event)
            if entry.event.organizer != key.organizer or not key.sees(entry.event.id):
                raise Problem("unknown_registration")
            return Subject(found, entry)
        call.key = None
        return _let_in(call, await self.by_link(ref, former=former))

    async def check_alone(self, subject: Subject) -> None:
        """Raise `Problem` if whoever has the link gives everything back only with other dates."""
        if (
            subject.link is None
            or subject.seat is not None
            or await self._series_reader.is_alone(subject.entry.event)
        ):
            return
        if may_return_moved(subject.entry.event.spec, subject.registration, self._ports.clock.now_ms()):
            return
        theirs = await self._booked_occurrences.of(subject.registration)
        if sum(each.registration.status in ACTIVE for each in theirs) > 1:
            raise Problem("only_together")

    async def of_page(self, call: Call) -> Subject:
        """The registration behind the link in the path of a page, which is then in the languages of its
        event. Raises `Problem`."""
        subject = _let_in(call, await self.by_link(call.params["link"]))
        call.speak(subject.entry.event.spec)
        return subject

    async def _by_seat_link(self, text: str) -> Subject:
        """The registration behind the link of a single ticket. Raises `Problem` as `by_link` does."""
        link = self._links.signer.read_seat_link(text)
        found = None if link is None else await self._find(link.registration)
        seat = (
            None
            if link is None or found is None
            else next((each for each in found.seats if each.number == link.seat), None)
        )
        if link is None or found is None or seat is None:
            raise Problem("unknown_registration")
        if not any(self._links.signer.seat_link_holds(link, each) for each in seat.link_holders()):
            former = any(self._links.signer.seat_link_holds(link, each) for each in range(1, seat.holder))
            raise Problem("link_replaced" if former else "unknown_registration")
        if seat.passed_on is not UNSET:
            raise Problem("link_replaced")
        entry = await self._event_cache.find(found.event)
        own = text.lower()
        return Subject(found, entry, seat.holder, own, seat.number, f"/v1/registrations/{own}")

    async def _find(self, registration: str, *, deleted: bool = False) -> Registration | None:
        """The registration; None if the primary does not have it either."""
        return await self._reads.find(lambda: self._ports.queries.registration(registration, deleted=deleted))

    async def by_link(self, text: str, *, former: bool = False) -> Subject:
        """The registration behind a link. Raises `Problem` unknown_registration or link_replaced.

        `former` accepts a former holder's link too. Somebody who transferred a registration and got no
        response repeats the request, and must get the original answer; the decider refuses anything else.

        If the link is genuine but the ledger has no such registration, a failover lost the commit. The log
        still has the command and it will be decided again, so the answer is 503 and not 404. It is 404 if the
        registration was deleted, as those from practice are.
        """
        if text[: len(SEAT_LINK_PREFIX)].lower() == SEAT_LINK_PREFIX:
            return await self._by_seat_link(text)
        link = self._links.signer.read_link(text)
        found = None if link is None else await self._find(link.registration)
        genuine = link is not None and found is None and self._links.prove(link) is not None
        if link and genuine and await self._find(link.registration, deleted=True) is None:
            raise Problem("unavailable").retry_after(1)
        if link is None or found is None:
            raise Problem("unknown_registration")
        holder = found.holder
        if not self._links.signer.link_holds(link, holder):
            proof = self._links.prove(link, holder - 1)
            if proof is None or not former:
                raise Problem("unknown_registration" if proof is None else "link_replaced")
            holder = proof.holder
        return Subject(found, await self._event_cache.find(found.event), holder, text.lower())

    async def act(self, call: Call, name: str, subject: Subject, command: Command, body: object) -> Answer:
        """Append a command about the registration and answer."""
        return await self.ask(call, self.request(call, "POST", name, subject), subject, command, body)

    def request(self, call: Call, method: str, name: str, subject: Subject) -> Request:
        """The identity of a request about this registration."""
        path = "/v1/registrations/{ref}" + (f"/{name}" if name else "")
        return self._submitter.request(call, f"{method} {path}", subject.link)

    async def ask(
        self, call: Call, request: Request, subject: Subject, command: Command, body: object
    ) -> Answer:
        """Append the command and answer. If-Match is compared with the version that was read."""
        registration = subject.registration
        content = content_of((request.route, registration.id), body)
        envelope = self._submitter.envelope(request, subject.entry, command, content)
        subject.prove(envelope)
        await self._match(call, subject, envelope)
        await self._submitter.announcer.announce(envelope.organizer, registration, command)
        answer = await self._submitter.submit(
            call, request, envelope, subject.entry.partition, subject.location
        )
        return answer if subject.seat is None else _for_attendee(answer, subject)

    async def _match(self, call: Call, subject: Subject, envelope: Envelope) -> None:
        """Raise `Problem` if If-Match does not match, unless this request was already decided."""
        accepted = call.if_match()
        if accepted is None or subject.holder not in (None, subject.registration.holder):
            return  # the decider refuses former holders, who must not learn the version
        if subject.registration.version in accepted:
            envelope.version = subject.registration.version  # it must still match when decided
            return
        if await self._submitter.gateway.first_decision(envelope.id, envelope.fingerprint) is None:
            raise Problem("precondition_failed")

    async def _body(self, call: Call, decoder: msgspec.json.Decoder[T]) -> T:
        return await call.json(decoder, self._settings.current.body_max_bytes, empty=b"{}")

    def _locale(self, call: Call, subject: Subject) -> str:
        return preferred_locale(call.headers.get(b"accept-language"), subject.entry.event.spec.title)
