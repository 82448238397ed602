"""Changes names, answers and metadata of a registration: PATCH /v1/registrations/{ref}."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from contextlib import AbstractAsyncContextManager
from dataclasses import replace
from typing import Annotated, Final, Protocol, TypeVar

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.commands.settings import LiveSettings
from veltrix.commands.submitter import CommandSubmitter, Request
from veltrix.domain import limits
from veltrix.domain.commands import ChangeAnswers, Command, Transfer
from veltrix.domain.event import Form, QuestionScope
from veltrix.domain.languages import tag_of
from veltrix.domain.outcomes import Refusal
from veltrix.domain.registration import Registration
from veltrix.domain.rules.version_7 import VERSION_7
from veltrix.domain.rules.version_8 import VERSION_8
from veltrix.encoding.encryption import NONCE_BYTES, Attendee, Person, seal
from veltrix.encoding.encryption import Answer as FormAnswer
from veltrix.formatting.email_addresses import canonical_email, cleaned_email, same_email
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.registration import Ports
from veltrix.registrations.actions import Registrations, Subject
from veltrix.registrations.consents import note_permissions
from veltrix.schemas.personal_data import decrypt_registrations
from veltrix.schemas.registration_requests import (
    UNANSWERED,
    AnswerList,
    AnswerText,
    AttendeeIn,
    ConsentIn,
    Contact,
    Email,
    FormVersion,
    Locale,
    Name,
    SeatNumber,
    attendee_of,
    check_answers,
    check_attendee,
    check_consents,
    check_email,
    check_named,
    check_texts,
    consents_of,
)
from veltrix.schemas.registration_responses import Changed, time_of, unknown_friends
from veltrix.web.authorization import Who
from veltrix.web.operations import BY_REF_CHANGING, PUBLIC, Operation, Shape
from veltrix.web.problems import FaultAt, Problem, invalid_body
from veltrix.web.requests import Answer, Call, cleaned

V = TypeVar("V")

Changes = Annotated[
    dict[
        Annotated[str, Meta(max_length=64)],
        AnswerText | bool | int | float | AnswerList | None,
    ],
    Meta(max_length=limits.QUESTIONS_MAX, description="Answers by key; null takes one back"),
]
MetadataChanges = Annotated[
    dict[
        Annotated[str, Meta(max_length=limits.METADATA_KEY_MAX_CHARS)],
        Annotated[str, Meta(max_length=limits.METADATA_VALUE_MAX_CHARS)] | None,
    ],
    Meta(max_length=limits.METADATA_MAX_KEYS, description="Entries by key; null removes one"),
]


class ContactChange(msgspec.Struct, forbid_unknown_fields=True):
    """Changes to the contact. Only organizers correct the e-mail address. To give the registration to another
    person, transfer it. By the link of a ticket that nobody has claimed, name and address are required."""

    name: Name | None = None
    email: Email | None = None
    locale: Locale | None = None


class SeatChange(msgspec.Struct, forbid_unknown_fields=True):
    """Changes to one seat. `attendee`: null gives it back to the contact."""

    number: SeatNumber
    attendee: AttendeeIn | UnsetType | None = UNSET
    answers: Changes = {}


class ChangeBody(msgspec.Struct, forbid_unknown_fields=True):
    """Changes to a registration; omitted fields stay."""

    contact: ContactChange | None = None
    seats: Annotated[list[SeatChange], Meta(max_length=limits.SEATS_PER_REGISTRATION_MAX)] = []
    answers: Changes = {}
    form_version: FormVersion | None = None
    metadata: MetadataChanges = {}
    consents: Annotated[list[ConsentIn], Meta(max_length=limits.CONSENTS_MAX)] | None = None


_decoder = msgspec.json.Decoder(ChangeBody)
_EXAMPLE: Final = {"contact": {"name": "Ada King"}}


class Following(Protocol):
    """Gives a corrected address to what was booked with a registration."""

    async def has_others(self, found: Registration) -> bool:
        """Whether there is anything."""

    def after(
        self, key: ApiKey | None, found: Registration, command: Command
    ) -> AbstractAsyncContextManager[None]:
        """The block in which to send a command that may correct an address."""


class Corrections:
    """The handler for changes to personal data."""

    def __init__(
        self,
        ports: Ports,
        settings: LiveSettings,
        submitter: CommandSubmitter,
        registrations: Registrations,
        following: Following,
    ) -> None:
        self._ports = ports
        self._settings = settings
        self._submitter = submitter
        self._registrations = registrations
        self.following = following

    @Operation(
        "PATCH",
        "/v1/registrations/{ref}",
        "changeRegistration",
        "Change names and answers",
        PUBLIC,
        "Omitted fields stay as they are. Organizers can correct the contact's e-mail address: the link and"
        " the tickets that went to the wrong one stop working, and the right one gets new ones. That holds"
        " for all dates that were booked together, and for a card with its visits.",
        scope=Scope.WRITE,
        open_to=Who.HOLDER,
        keyed=True,
        waits=True,
        etag=True,
        if_match=True,
        body=(
            Shape(ChangeBody, example=_EXAMPLE),
            Shape(ChangeBody, "application/merge-patch+json", example=_EXAMPLE),
        ),
        answers={200: Shape(Changed, meaning="The registration after the change")},
        problems=(
            *BY_REF_CHANGING,
            "person_erased",
            Refusal.FORM_VERSION_OUTDATED,
            Refusal.ALREADY_REGISTERED,
            Refusal.SEATS_PER_PERSON,
            "upgrade_in_progress",
        ),
    )
    async def change(self, call: Call) -> Answer:
        """Apply the changes to the decrypted data, and encrypt it again."""
        body = await call.json(_decoder, self._settings.current.body_max_bytes)
        subject = await self._registrations.subject(call)
        request = self._registrations.request(call, "PATCH", "", subject)
        command = await self.command(body, subject, request)
        async with self.following.after(call.key, subject.registration, command):
            return await self._registrations.ask(call, request, subject, command, body)

    async def command(self, body: ChangeBody, subject: Subject, request: Request) -> ChangeAnswers | Transfer:
        """The command for the changes. Raises `Problem`."""
        body = cleaned(body)
        (opened,) = await decrypt_registrations(self._ports.vault, [subject.registration])
        if subject.seat is not None:
            return await self._of_guest(body, subject, request, opened.seats.get(subject.seat))
        if opened.person is None:
            raise Problem("person_erased")
        event = subject.entry.event
        form, version, before = event.spec.form, opened.form_version, opened.person
        answered = body.form_version is not None or body.answers or any(seat.answers for seat in body.seats)
        if answered:
            version = body.form_version or (version if version >= form.min_version else form.version)
            if version == form.version != opened.form_version:
                before = _still_asked(before, form)
        person = self._changed(body, before, subject, version if answered else None)
        command = self._submitter.command_id(request, subject.entry)
        key_id, key = self._submitter.reserve.take_now() or await self._submitter.reserve.take()
        box = seal(
            person, key, self._submitter.random_bytes.token(NONCE_BYTES), event.id, command, key_id, version
        )
        if not same_email(person.email, before.email):
            await self._submitter.rules.require(subject.entry.partition, VERSION_7)
            theirs = subject.entry.hashes.person(canonical_email(person.email) or "")
            friends = unknown_friends(subject.registration, before, event.spec)
            known = friends and await self._submitter.rules.adopted(subject.entry.partition, VERSION_8)
            return Transfer(
                subject.registration.id, theirs, box, corrects=True, friends=friends if known else UNSET
            )
        # Without changed answers, the form version cannot be outdated.
        answers = version if answered else form.version
        return ChangeAnswers(subject.registration.id, subject.registration.person, box, answers)

    async def _of_guest(
        self, body: ChangeBody, subject: Subject, request: Request, before: Person | None
    ) -> ChangeAnswers:
        """The command for changes through the link of a single ticket: only its attendee's data."""
        entry, number = subject.entry, subject.seat or 0
        claims = subject.is_unclaimed
        if before is None and not claims:
            raise Problem("person_erased")
        form, contact = entry.event.spec.form, body.contact or ContactChange()
        faults: list[FaultAt] = []
        if before is None:
            await self._submitter.rules.require(entry.partition, VERSION_7)
            before = Person("", cleaned_email(contact.email or ""), entry.event.spec.title.default)
            faults += check_email(
                "/contact/email", contact.email or "", self._settings.current.private_domains
            )
        elif contact.email is not None and not same_email(contact.email, before.email):
            faults.append(FaultAt("/contact/email", "email_fixed"))
        whole = Contact(contact.name or before.name, before.email, contact.locale or before.locale)
        faults += check_named("/contact", whole)
        after = Person(whole.name.strip(), before.email, tag_of(whole.locale or "") or before.locale)
        after.answers = _merged(before.answers, body.answers)
        after.consents = before.consents
        note_permissions(after, form, form.version, self._now())
        faults += check_texts("/answers", after.answers)
        if body.answers or claims:
            categories = subject.registration.categories_of(number)
            former = form.with_choices(made_choices([before.answers]))
            given = _without_kept(form, QuestionScope.SEAT, after.answers, before.answers)
            checked = check_answers(former, {}, [given], [categories])
            faults += [each._replace(field=each.field.removeprefix("/seats/0")) for each in checked
                       if each.field.startswith("/seats/0")
                       and (claims or each.code not in UNANSWERED or _key(each) in body.answers)]  # fmt: skip
        if faults:
            raise invalid_body(*faults)
        command = self._submitter.command_id(request, entry)
        key_id, key = self._submitter.reserve.take_now() or await self._submitter.reserve.take()
        nonce = self._submitter.random_bytes.token(NONCE_BYTES)
        box = seal(after, key, nonce, entry.event.id, command, key_id, form.version)
        # The key belongs to the attendee, so that erasing the contact does not destroy it.
        theirs = entry.hashes.person(canonical_email(before.email) or "")
        return ChangeAnswers(subject.registration.id, theirs, box, form.version)

    async def of_friend(
        self, subject: Subject, number: int, email: str, request: Request
    ) -> tuple[Subject, ChangeAnswers]:
        """The command with which the contact corrects the address of a ticket's attendee, as if the
        attendee did it. Raises `Problem`."""
        entry = subject.entry
        (opened,) = await decrypt_registrations(self._ports.vault, [subject.registration])
        before = opened.seats.get(number)
        if before is None:
            raise Problem("person_erased")
        if faults := [*check_email("/email", email, self._settings.current.private_domains)]:
            raise invalid_body(*faults)
        if same_email(email, before.email):
            raise invalid_body(FaultAt("/email", "email_same"))
        await self._submitter.rules.require(entry.partition, VERSION_8)
        after = msgspec.structs.replace(before, email=cleaned_email(email))
        command, version = self._submitter.command_id(request, entry), entry.event.spec.form.version
        key_id, key = self._submitter.reserve.take_now() or await self._submitter.reserve.take()
        box = seal(
            after,
            key,
            self._submitter.random_bytes.token(NONCE_BYTES),
            entry.event.id,
            command,
            key_id,
            version,
        )
        seat = next(each for each in subject.registration.seats if each.number == number)
        theirs = entry.hashes.person(canonical_email(after.email) or "")
        change = ChangeAnswers(subject.registration.id, theirs, box, version)
        return replace(subject, holder=seat.holder, seat=number), change

    def _now(self) -> str:
        return time_of(self._ports.clock.now_ms())

    def _changed(self, body: ChangeBody, before: Person, subject: Subject, version: int | None) -> Person:
        """The personal data after the change. `version`: the form version of changed answers. Raises
        `Problem`."""
        registration, form = subject.registration, subject.entry.event.spec.form
        contact = body.contact or ContactChange()
        faults: list[FaultAt] = []
        email = before.email
        if contact.email is not None and not same_email(contact.email, before.email):
            if subject.link is not None:
                faults.append(FaultAt("/contact/email", "email_fixed"))
            else:
                email = cleaned_email(contact.email)
                faults += check_email("/contact/email", contact.email, self._settings.current.private_domains)
        name = before.name if contact.name is None else contact.name
        whole = Contact(name, email, contact.locale or before.locale)
        faults += check_named("/contact", whole)
        faults += check_consents("/consents", body.consents or ())
        after = Person(whole.name.strip(), email, tag_of(whole.locale or "") or before.locale)
        after.entry, after.answers = before.entry, _merged(before.answers, body.answers)
        after.metadata = _merged(before.metadata, body.metadata)
        after.consents = before.consents if body.consents is None else consents_of(body.consents)
        count = len(registration.seats)
        attendees = _padded(before.attendees, count)
        seat_answers = _padded(before.seat_answers, count)
        for index, change in enumerate(body.seats):
            faults += self._change_seat(f"/seats/{index}", change, registration, attendees, seat_answers)
        after.attendees = attendees if any(attendees) else []
        after.seat_answers = seat_answers if any(seat_answers) else []
        note_permissions(after, form, version or form.version, self._now())
        faults += check_texts("/answers", after.answers)
        faults += check_texts("/metadata", after.metadata)
        faults += _check_size(after)
        if version == form.version:
            form = form.with_choices(made_choices([before.answers, *before.seat_answers]))
            found = _check_form(form, registration, before, after.answers, seat_answers)
            changed = {
                key for answers in (body.answers, *(seat.answers for seat in body.seats)) for key in answers
            }
            # Who was registered without an answer can still change others.
            faults += [each for each in found if each.code not in UNANSWERED or _key(each) in changed]
        if faults:
            raise invalid_body(*faults)
        return after

    def _change_seat(
        self,
        pointer: str,
        change: SeatChange,
        registration: Registration,
        attendees: list[Attendee | None],
        answers: list[dict[str, FormAnswer] | None],
    ) -> list[FaultAt]:
        """Change one seat in place. Returns its faults."""
        found = [index for index, seat in enumerate(registration.seats) if seat.number == change.number]
        if not found or registration.seats[found[0]].box is not None:
            return [FaultAt(f"{pointer}/number", "no_id")]
        faults: list[FaultAt] = []
        if change.attendee is not UNSET:
            if change.attendee is not None:
                faults += check_attendee(
                    f"{pointer}/attendee", change.attendee, self._settings.current.private_domains
                )
            attendees[found[0]] = attendee_of(change.attendee)
        if change.answers:
            merged = _merged(answers[found[0]] or {}, change.answers)
            faults += check_texts(f"{pointer}/answers", merged)
            answers[found[0]] = merged or None
        return faults


def _still_asked(person: Person, form: Form) -> Person:
    """The personal data without answers to questions that the form no longer has."""

    def kept(answers: dict[str, FormAnswer], scope: QuestionScope) -> dict[str, FormAnswer]:
        asked = {question.key for question in form.questions if question.scope is scope}
        return {key: answer for key, answer in answers.items() if key in asked}

    return msgspec.structs.replace(
        person,
        answers=kept(person.answers, QuestionScope.REGISTRATION),
        seat_answers=[each and kept(each, QuestionScope.SEAT) for each in person.seat_answers],
    )


def _key(fault: FaultAt) -> str:
    """The key of the question that a fault is about."""
    return fault.field.rpartition("/")[2]


def _check_form(
    form: Form,
    registration: Registration,
    before: Person,
    answers: dict[str, FormAnswer],
    seat_answers: list[dict[str, FormAnswer] | None],
) -> list[FaultAt]:
    """What does not fit the present form."""
    known = _padded(before.seat_answers, len(registration.seats))
    of_seats, categories = [], []
    for index, seat in enumerate(registration.seats):
        if seat.active and seat.box is None and seat.addon is UNSET:
            theirs = (seat_answers[index] or {}, known[index] or {})
            of_seats.append(_without_kept(form, QuestionScope.SEAT, *theirs))
            categories.append(registration.categories_of(seat.number))
    of_all = _without_kept(form, QuestionScope.REGISTRATION, answers, before.answers)
    return check_answers(form, of_all, of_seats, categories)


def _without_kept(
    form: Form, scope: QuestionScope, after: Mapping[str, FormAnswer], before: Mapping[str, FormAnswer]
) -> dict[str, FormAnswer]:
    """The answers without those that stay from questions that the form no longer has."""
    asked = {question.key for question in form.questions if question.scope is scope}
    return {key: answer for key, answer in after.items() if key in asked or before.get(key) != answer}


def made_choices(given: Iterable[Mapping[str, FormAnswer] | None]) -> set[str]:
    """The keys that somebody may have chosen."""
    found: set[str] = set()
    for answer in (answer for answers in given for answer in (answers or {}).values()):
        found.update(answer if isinstance(answer, list) else [str(answer)])
    return found


def _merged(before: Mapping[str, V], changes: Mapping[str, V | None]) -> dict[str, V]:
    after: dict[str, V | None] = {**before, **changes}
    return {key: value for key, value in after.items() if value is not None}


def _padded(known: list[V | None], count: int) -> list[V | None]:
    return [*known[:count], *([None] * (count - len(known)))]


def _check_size(person: Person) -> list[FaultAt]:
    """Check the limits again, because merging could exceed them."""
    faults = []
    if len(person.answers) > limits.QUESTIONS_MAX:
        faults.append(FaultAt("/answers", "too_many", {"most": limits.QUESTIONS_MAX}))
    if len(person.metadata) > limits.METADATA_MAX_KEYS:
        faults.append(FaultAt("/metadata", "too_many", {"most": limits.METADATA_MAX_KEYS}))
    return faults
