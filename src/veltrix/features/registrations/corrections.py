"""Changes names, addresses, answers and metadata of a registration: PATCH /v1/registrations/{ref}.

Personal data is stored as an encrypted `Person`, so a change decrypts it, merges the patch, and submits the
whole result under a new key. Suppose that Ada registers herself and Bob, giving his e-mail address:

- Ada is the contact. Her secret link (`access.link`) lets her change the registration's data.
- Bob is a guest, whose data is encrypted separately. His link covers only his ticket
  (`access.ticket_number`).
- The organizer needs no link, and alone may correct Ada's address. That is submitted as a `Transfer` to the
  right address, which invalidates the links and tickets that went to the wrong one.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from contextlib import AbstractAsyncContextManager
from typing import Annotated, Any, Final, Protocol, TypeVar

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.domain import limits
from veltrix.domain.commands import Actor, ChangeAnswers, Command, DataDifference, RemoveAttendee, Transfer
from veltrix.domain.events.event import Form, QuestionScope
from veltrix.domain.events.questions import is_asked, skipped_questions
from veltrix.domain.languages import tag_of
from veltrix.domain.orders.payloads import payload_of
from veltrix.domain.orders.registration import EncryptedPayload, Registration
from veltrix.domain.outcomes import Refusal
from veltrix.domain.values import replace
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.features.registrations.actions import RegistrationOperations
from veltrix.features.registrations.booked_occurrences import BookedOccurrence
from veltrix.features.registrations.consents import (
    add_unrecorded_consents,
    given_consents,
    record_permissions,
    withdraw_consent,
)
from veltrix.features.registrations.metadata import write_metadata
from veltrix.formats.encoding.encryption import Answer as FormAnswer
from veltrix.formats.encoding.encryption import Attendee, Person, PersonalData
from veltrix.formats.encoding.requested_files import requested_files
from veltrix.formats.encoding.schema_names import published_as
from veltrix.formats.formatting.email_addresses import canonical_email, cleaned_email, mailbox_of, same_email
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.commands.submitter import CommandSubmitter, RequestIdentity
from veltrix.foundation.records.answer_files import AnswerFileStore
from veltrix.foundation.schemas.personal_data import decrypt_payloads, decrypt_registrations
from veltrix.foundation.schemas.registration_requests import (
    NOT_ASKED,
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
    TicketNumber,
    attendee_of,
    check_answers,
    check_attendee,
    check_consents,
    check_email,
    check_limits,
    check_name_and_locale,
    check_texts,
    consents_of,
)
from veltrix.foundation.schemas.registration_responses import Changed, RegistrationOut, format_timestamp
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.operations import (
    PUBLIC,
    REGISTRATION_CHANGE_ERRORS,
    BodySchema,
    Idempotency,
    Operation,
)
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.foundation.web.read_only_fields import without_read_only
from veltrix.foundation.web.requests import HttpRequest, JsonResponse, sanitize_body
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.system import Clock
from veltrix.ports.vault import Vault

V = TypeVar("V")

AnswerChanges = Annotated[
    dict[
        Annotated[str, Meta(max_length=64)],
        AnswerText | bool | int | float | AnswerList | None,
    ],
    Meta(max_length=limits.QUESTIONS_MAX, description="Answers by key; null removes an answer"),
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


@published_as("SeatChange")
class TicketCorrection(msgspec.Struct, forbid_unknown_fields=True):
    """Changes to one seat. `attendee`: null assigns it to the contact again."""

    number: TicketNumber
    attendee: AttendeeIn | UnsetType | None = UNSET
    answers: AnswerChanges = {}


class FormerHolderChange(msgspec.Struct, forbid_unknown_fields=True):
    """The corrected e-mail address of one of the registration's `former_holders`."""

    order: Annotated[str, Meta(min_length=1, max_length=64)]
    email: Email


class ChangeBody(msgspec.Struct, forbid_unknown_fields=True):
    """Changes to a registration; omitted fields stay. `former_holder` is for organizers, and cannot be
    combined with other fields."""

    contact: ContactChange | None = None
    tickets: Annotated[list[TicketCorrection], Meta(max_length=limits.TICKETS_PER_REGISTRATION_MAX)] = (
        msgspec.field(default_factory=list, name="seats")
    )
    answers: AnswerChanges = {}
    form_version: FormVersion | None = None
    metadata: MetadataChanges = {}
    consents: Annotated[list[ConsentIn], Meta(max_length=limits.CONSENTS_MAX)] | None = None
    former_holder: FormerHolderChange | UnsetType = UNSET
    id: Annotated[str, Meta(max_length=64)] | UnsetType = UNSET


_EXAMPLE: Final = {"contact": {"name": "Ada King"}}


class AddressPropagation(Protocol):
    """Applies a corrected e-mail address to related registrations: the rest of a booking, rebookings, or a
    pass and its visits. Implemented by `EmailSync` in `features/series/bookings`."""

    async def has_related(self, registration: Registration) -> bool:
        """Return whether the registration has related registrations."""

    def propagating(
        self, key: ApiKey | None, registration: Registration, command: Command
    ) -> AbstractAsyncContextManager[None]:
        """Return a context manager in which to submit `command`.

        It applies an address correction to the related registrations too.
        """


class CorrectionOperations:
    def __init__(
        self,
        vault: Vault,
        clock: Clock,
        settings: LiveSettings,
        submitter: CommandSubmitter,
        registrations: RegistrationOperations,
        address_propagation: AddressPropagation,
        files: AnswerFileStore,
    ) -> None:
        self._vault = vault
        self._clock = clock
        self._settings = settings
        self._submitter = submitter
        self._registrations = registrations
        self.address_propagation = address_propagation
        self._files = files

    @Operation(
        "PATCH",
        "/v1/registrations/{ref}",
        "changeRegistration",
        "Change names and answers",
        PUBLIC,
        "Omitted fields stay as they are. Organizers can correct the contact's e-mail address: the link and"
        " the tickets sent to the old address stop working, and the new address gets new ones. This applies"
        " to all dates of the order, and to a pass with its visits. It is possible in any status, and for a"
        " `former_holder`.",
        scope=Scope.WRITE,
        open_to=Audience.HOLDER,
        idempotency=Idempotency.COMMAND,
        awaits_decision=True,
        etag=True,
        if_match=True,
        body=(
            BodySchema(ChangeBody, example=_EXAMPLE),
            BodySchema(ChangeBody, "application/merge-patch+json", example=_EXAMPLE),
        ),
        accepts=RegistrationOut,
        returns="The registration after the change",
        problems=(
            *REGISTRATION_CHANGE_ERRORS,
            "person_erased",
            Refusal.ORGANIZER_MUST_CHANGE,
            Refusal.FORM_VERSION_OUTDATED,
            Refusal.ALREADY_ENTERED,
            Refusal.ALREADY_REGISTERED,
            Refusal.TICKETS_PER_PERSON,
            "organizers_only",
            "not_found",
        ),
    )
    async def change(
        self, request: HttpRequest, body: ChangeBody, access: RegistrationAccess
    ) -> JsonResponse[Changed]:
        """Apply the changes to the decrypted data, and encrypt it again."""
        request_identity = self._registrations.build_request(request, "PATCH", "", access)
        # A body with an `id` is a whole registration that the client read, edited and sent back.
        changes = body
        if body.id:
            shown = (await self._registrations.view(access)).registration
            changes = _differences(body, shown)
            # The client's copy is outdated, and must not restore a consent that was withdrawn since.
            if request.sent_version not in (None, shown.version):
                _keep_withdrawals(changes, shown)
        command = await self.build_command(changes, access, request_identity)
        async with self.address_propagation.propagating(request.key, access.registration, command):
            return await self._registrations.submit(request, request_identity, access, command, body)

    async def build_command(
        self, body: ChangeBody, access: RegistrationAccess, request: RequestIdentity
    ) -> ChangeAnswers | RemoveAttendee | Transfer:
        """Build the command for the changes, which is usually `ChangeAnswers`. Raises `Problem`."""
        body = sanitize_body(body)
        if body.former_holder is not UNSET:
            return await self._build_former_holder_command(body, body.former_holder, access, request)
        (decrypted,) = await decrypt_registrations(self._vault, [access.registration])
        add_unrecorded_consents(decrypted, access.cached_event.event.spec.form)
        if withdrawal := await self._build_late_withdrawal(body, access, request, decrypted):
            return withdrawal
        if (
            access.link is not None
            # The organizer approved these particular people, so only the organizer may replace them.
            and access.registration.approved
            and _replaces_a_name(body, access, decrypted)
        ):
            raise Problem(Refusal.ORGANIZER_MUST_CHANGE.value)
        body = await self._accept_answers(body, access, request, decrypted)
        if access.ticket_number is not None:
            return await self._build_guest_command(
                body, access, request, decrypted.tickets.get(access.ticket_number)
            )
        if decrypted.person is None:
            raise Problem("person_erased")
        form = access.cached_event.event.spec.form
        form_version = decrypted.form_version
        old_person = decrypted.person
        answers_changed = (
            body.form_version is not None or body.answers or any(change.answers for change in body.tickets)
        )
        # Answers stay with the form version that they were given for, unless the client names another or the
        # event no longer accepts it.
        if answers_changed:
            if body.form_version:
                form_version = body.form_version
            elif form_version < form.min_version:
                form_version = form.version
            if form_version == form.version and form_version != decrypted.form_version:
                old_person = _drop_obsolete_answers(old_person, form)
        person = self._apply_changes(body, old_person, access, form_version if answers_changed else None)
        if not same_email(person.email, old_person.email):
            return await self._build_correction(person, form_version, access, request)
        payload, difference = await self._compare_and_encrypt(
            decrypted.person, person, form_version, access, request
        )
        # Without changed answers, the form version cannot be outdated.
        checked_version = form_version if answers_changed else form.version
        return ChangeAnswers(
            access.registration.id, access.registration.person, payload, checked_version, difference
        )

    async def _build_late_withdrawal(
        self, body: ChangeBody, access: RegistrationAccess, request: RequestIdentity, data: PersonalData
    ) -> RemoveAttendee | None:
        """Build the command if the changes only withdraw consents in an order that is no longer active."""
        order, event, number = access.registration, access.cached_event.event, access.ticket_number
        person = data.person if number is None else data.tickets.get(number)
        if person is None or BookedOccurrence(order, event).is_active:
            return None
        keys = _unticked_keys(body, order)
        if not keys or not keys <= given_consents(person, event.spec.form):
            return None
        for key in keys:
            withdraw_consent(person, key, self._now())
        replaced, owner = payload_of(order, number)
        payload = await self._encrypt(person, replaced.form_version, access, request)
        return RemoveAttendee(order.id, owner or "", payload, number or UNSET, withdraws_consent=True)

    async def _accept_answers(
        self, body: ChangeBody, access: RegistrationAccess, request: RequestIdentity, data: PersonalData
    ) -> ChangeBody:
        """Check the limits of the new answers, and attach their files. Raises `Problem`."""
        event = access.cached_event.event
        ticket_answers = (change.answers for change in body.tickets)
        if faults := [*check_limits(event.spec.form, event.spec.planned_start, body.answers, ticket_answers)]:
            raise invalid_body(*faults)
        files = requested_files(event.spec.form, access.registration, data)
        readable_files = {file.answer for file in files if access.may_read(file)}
        command_id = self._submitter.command_id(request, access.cached_event)
        return await self._files.attach(event, command_id, body, readable_files)

    async def _build_correction(
        self, person: Person, form_version: int, access: RegistrationAccess, request: RequestIdentity
    ) -> Transfer:
        """Build the command that corrects the contact's address.

        Organizers may do so in any status, because money can arrive at any time, and whoever has the link can
        name the refund account.
        """
        occurrence = BookedOccurrence(access.registration, access.cached_event.event)
        in_any_status = request.actor is Actor.ORGANIZER and not occurrence.is_active
        person.listed = occurrence.is_event_cancelled  # mail the new link without a confirmation
        # An entry in a draw also stores a keyed hash of the normalized address.
        mailbox = access.cached_event.hashes.origin(mailbox_of(person.email))
        return Transfer(
            access.registration.id,
            access.cached_event.hashes.person(canonical_email(person.email) or ""),
            await self._encrypt(person, form_version, access, request),
            corrects=True,
            follows=in_any_status or UNSET,
            mailbox=mailbox if access.registration.entry else UNSET,
        )

    async def _build_former_holder_command(
        self,
        body: ChangeBody,
        change: FormerHolderChange,
        access: RegistrationAccess,
        request: RequestIdentity,
    ) -> Transfer:
        registration = access.registration
        if access.link is not None:
            raise Problem("organizers_only")
        former = next(
            (former for former in registration.former_holders or () if former.order == change.order), None
        )
        if former is None:
            raise Problem("not_found")
        (person,) = await decrypt_payloads(self._vault, registration.event, [former.payload])
        if person is None:
            raise Problem("person_erased")
        faults = list(
            check_email("/former_holder/email", change.email, self._settings.current.private_domains)
        )
        if body != ChangeBody(former_holder=change):
            faults.append(FieldFault("/former_holder", "unknown_field"))
        if faults:
            raise invalid_body(*faults)
        person.email = cleaned_email(change.email)
        return Transfer(
            registration.id,
            access.cached_event.hashes.person(canonical_email(person.email) or ""),
            await self._encrypt(person, former.payload.form_version, access, request),
            corrects=True,
            order=former.order,
        )

    async def _compare_and_encrypt(
        self,
        old: Person,
        new: Person,
        form_version: int,
        access: RegistrationAccess,
        request: RequestIdentity,
    ) -> tuple[EncryptedPayload, DataDifference | UnsetType]:
        """Return the `payload` and `difference` of a `ChangeAnswers` command.

        Unchanged data needs a command too, so that a late retry cannot undo somebody else's change.
        """
        has_other_form = (
            access.ticket_number is None and form_version != access.registration.payload.form_version
        )
        difference: DataDifference | UnsetType = UNSET
        # If the person's own details are unchanged, the change is private (only metadata or the form
        # version), or there is no change at all.
        if _own_details(old) == _own_details(new):
            new = msgspec.structs.replace(old, metadata=new.metadata, metadata_authors=new.metadata_authors)
            if old != new or has_other_form:
                difference = DataDifference.PRIVATE
            else:  # an unused copy of the data could escape a concurrent erasure
                new, difference = Person("", ""), DataDifference.NONE
        return await self._encrypt(new, form_version, access, request), difference

    async def _encrypt(
        self, person: Person, form_version: int, access: RegistrationAccess, request: RequestIdentity
    ) -> EncryptedPayload:
        command_id = self._submitter.command_id(request, access.cached_event)
        return await self._submitter.encrypt(person, access.cached_event.event.id, command_id, form_version)

    async def _build_guest_command(
        self,
        body: ChangeBody,
        access: RegistrationAccess,
        request: RequestIdentity,
        old_person: Person | None,
    ) -> ChangeAnswers:
        """Build the command with which a guest changes their data, or claims a ticket (no `old_person`)."""
        cached_event = access.cached_event
        ticket_number = access.ticket_number or 0
        is_claiming = access.is_unclaimed
        if old_person is None and not is_claiming:
            raise Problem("person_erased")
        form = cached_event.event.spec.form
        contact = body.contact or ContactChange()
        faults: list[FieldFault] = []
        if old_person is None:
            old_person = Person("", cleaned_email(contact.email or ""), cached_event.event.spec.title.default)
            faults += check_email(
                "/contact/email", contact.email or "", self._settings.current.private_domains
            )
        elif contact.email is not None and not same_email(contact.email, old_person.email):
            faults.append(FieldFault("/contact/email", "email_fixed"))
        merged_contact = Contact(
            contact.name or old_person.name, old_person.email, contact.locale or old_person.locale
        )
        faults += check_name_and_locale("/contact", merged_contact)
        new_person = Person(
            merged_contact.name.strip(),
            old_person.email,
            tag_of(merged_contact.locale or "") or old_person.locale,
        )
        new_person.answers = _merge_answers(form, old_person.answers, body.answers)
        new_person.consents, new_person.combined = old_person.consents, old_person.combined
        record_permissions(new_person, form, form.version, self._now())
        faults += check_texts("/answers", new_person.answers)
        if body.answers or is_claiming:
            ticket_types = access.registration.ticket_types_of(ticket_number)
            form_with_old_choices = form.with_former_choices(chosen_keys([old_person.answers]))
            answers = _answers_to_validate(
                form, QuestionScope.TICKET, new_person.answers, old_person.answers, ticket_types
            )
            # Validate as an order with one ticket, and keep only that ticket's faults.
            form_faults = check_answers(form_with_old_choices, {}, [answers], [ticket_types])
            faults += [
                fault._replace(field=fault.field.removeprefix("/seats/0"))
                for fault in form_faults
                if fault.field.startswith("/seats/0")
                and (is_claiming or _blocks_change(fault, form, body.answers))
            ]
        if faults:
            raise invalid_body(*faults)
        payload, difference = await self._compare_and_encrypt(
            old_person, new_person, form.version, access, request
        )
        # The key belongs to the attendee, so that erasing the contact does not destroy it.
        person_hash = cached_event.hashes.person(canonical_email(old_person.email) or "")
        return ChangeAnswers(access.registration.id, person_hash, payload, form.version, difference)

    async def build_guest_email_command(
        self, access: RegistrationAccess, number: int, email: str, request: RequestIdentity
    ) -> tuple[RegistrationAccess, ChangeAnswers]:
        """Build the command with which the contact corrects a guest's e-mail address, and the access with
        which to submit it on the guest's behalf. Raises `Problem`."""
        cached_event = access.cached_event
        (decrypted,) = await decrypt_registrations(self._vault, [access.registration])
        old_person = decrypted.tickets.get(number)
        if old_person is None:
            raise Problem("person_erased")
        if faults := [*check_email("/email", email, self._settings.current.private_domains)]:
            raise invalid_body(*faults)
        if same_email(email, old_person.email):
            raise invalid_body(FieldFault("/email", "email_same"))
        new_person = msgspec.structs.replace(old_person, email=cleaned_email(email))
        form_version = cached_event.event.spec.form.version
        payload = await self._encrypt(new_person, form_version, access, request)
        ticket = access.registration.item(number)
        person_hash = cached_event.hashes.person(canonical_email(new_person.email) or "")
        change = ChangeAnswers(access.registration.id, person_hash, payload, form_version)
        return replace(access, holder=ticket.holder, ticket_number=number), change

    def _now(self) -> str:
        return format_timestamp(self._clock.now_ms())

    def _apply_changes(
        self, body: ChangeBody, old_person: Person, access: RegistrationAccess, form_version: int | None
    ) -> Person:
        """Return the validated personal data after the change, or raise `Problem`.

        `form_version` is None if no answer changed. Only the current form is available for validation.
        """
        registration = access.registration
        form = access.cached_event.event.spec.form
        contact = body.contact or ContactChange()
        faults: list[FieldFault] = []
        email = old_person.email
        if contact.email is not None and not same_email(contact.email, old_person.email):
            if access.link is not None:
                faults.append(FieldFault("/contact/email", "email_fixed"))
            else:
                email = cleaned_email(contact.email)
                faults += check_email("/contact/email", contact.email, self._settings.current.private_domains)
        name = old_person.name if contact.name is None else contact.name
        merged_contact = Contact(name, email, contact.locale or old_person.locale)
        faults += check_name_and_locale("/contact", merged_contact)
        faults += check_consents("/consents", body.consents or ())
        new_person = Person(
            merged_contact.name.strip(), email, tag_of(merged_contact.locale or "") or old_person.locale
        )
        new_person.entry = old_person.entry
        new_person.answers = _merge_answers(form, old_person.answers, body.answers)
        new_person.decline_note, new_person.combined = old_person.decline_note, old_person.combined
        new_person.metadata, new_person.metadata_authors = old_person.metadata, old_person.metadata_authors
        author = Actor.ORGANIZER if access.link is None else Actor.REGISTRANT
        metadata_faults = write_metadata(new_person, body.metadata, author)
        # The decider refuses every change by a buyer to an inactive registration. That refusal should be
        # reported instead of these faults.
        if BookedOccurrence(registration, access.cached_event.event).is_active:
            faults += metadata_faults
        new_person.consents = old_person.consents if body.consents is None else consents_of(body.consents)
        ticket_count = len(registration.item_numbers())
        attendees = _pad_with_none(old_person.attendees, ticket_count)
        ticket_answers = _pad_with_none(old_person.ticket_answers, ticket_count)
        for index, change in enumerate(body.tickets):
            faults += self._change_ticket(f"/seats/{index}", change, access, attendees, ticket_answers)
        new_person.attendees = attendees if any(attendees) else []
        new_person.ticket_answers = ticket_answers if any(ticket_answers) else []
        record_permissions(new_person, form, form_version or form.version, self._now())
        faults += check_texts("/answers", new_person.answers)
        faults += check_texts("/metadata", new_person.metadata)
        faults += _check_size(new_person)
        if form_version == form.version:
            form = form.with_former_choices(chosen_keys([old_person.answers, *old_person.ticket_answers]))
            faults += _check_form(form, registration, body, old_person, new_person.answers, ticket_answers)
        if faults:
            raise invalid_body(*faults)
        return new_person

    def _change_ticket(
        self,
        pointer: str,
        change: TicketCorrection,
        access: RegistrationAccess,
        attendees: list[Attendee | None],
        answers: list[dict[str, FormAnswer] | None],
    ) -> list[FieldFault]:
        """Apply one ticket's change to `attendees` and `answers` in place, and return its faults."""
        registration = access.registration
        form = access.cached_event.event.spec.form
        indexes = [
            index for index, number in enumerate(registration.item_numbers()) if number == change.number
        ]
        # A ticket with its own payload belongs to a guest, and is changed through the guest's link.
        if not indexes or registration.item(change.number).payload is not None:
            return [FieldFault(f"{pointer}/number", "no_id")]
        position = indexes[0]
        faults: list[FieldFault] = []
        if change.attendee is not UNSET:
            if change.attendee is not None:
                faults += check_attendee(
                    f"{pointer}/attendee", change.attendee, self._settings.current.private_domains
                )
            attendees[position] = attendee_of(change.attendee)
        if change.answers:
            merged = _merge_answers(form, answers[position] or {}, change.answers)
            faults += check_texts(f"{pointer}/answers", merged)
            answers[position] = merged or None
        return faults


def _unticked_keys(body: ChangeBody, order: Registration) -> set[str]:
    """Return the consent keys of the answers that are set to false, or none if anything else is changed."""
    if body != ChangeBody(answers=body.answers, tickets=body.tickets):
        return set()
    answers = dict(body.answers)
    positions = {number: position for position, number in enumerate(order.item_numbers(), start=1)}
    for change in body.tickets:
        if change.attendee is not UNSET or change.number not in positions:
            return set()
        answers |= {f"{key}.{positions[change.number]}": answer for key, answer in change.answers.items()}
    return set(answers) if all(answer is False for answer in answers.values()) else set()


def _own_details(person: Person) -> tuple[object, ...]:
    """Return the editable data about whose changes the person is notified, in a comparable form.

    Empty and missing entries compare as equal.
    """
    by_ticket = [
        {index: entry for index, entry in enumerate(entries) if entry}
        for entries in (person.attendees, person.ticket_answers)
    ]
    return person.name, person.locale, person.answers, person.consents, by_ticket


def _differences(body: ChangeBody, shown: RegistrationOut) -> ChangeBody:
    """Return only the edits in a full registration that a client sent back.

    The unchanged fields may not be writable, such as a guest's ticket, an uploaded file or a withdrawn
    consent.
    """
    if body.id != shown.id:
        raise invalid_body(FieldFault("/id", "wrong_value", {"expected": shown.id}))
    current = without_read_only(msgspec.to_builtins(shown), ChangeBody, RegistrationOut)
    edited = _changed_fields(msgspec.to_builtins(body), current)
    current_tickets = {ticket["number"]: ticket for ticket in current["seats"]}
    edited["seats"] = [
        change | {"number": ticket["number"]}
        for ticket in edited.get("seats", ())
        if (change := _changed_fields(ticket, current_tickets.get(ticket["number"], {})))
    ]
    return msgspec.convert(edited, ChangeBody)


def _keep_withdrawals(changes: ChangeBody, shown: RegistrationOut) -> None:
    """Remove the answers with which an outdated copy would renew a withdrawn consent."""
    withdrawn = {consent.key for consent in shown.consents or () if consent.withdrawn_at}
    positions = {ticket.number: position for position, ticket in enumerate(shown.items, start=1)}
    changes.answers = {key: answer for key, answer in changes.answers.items() if key not in withdrawn}
    for ticket in changes.tickets:
        position = positions.get(ticket.number)
        ticket.answers = {
            key: answer for key, answer in ticket.answers.items() if f"{key}.{position}" not in withdrawn
        }


def _changed_fields(sent: dict[str, Any], current: dict[str, Any]) -> dict[str, Any]:
    """Return the fields of `sent` that differ from `current`. Answers and metadata are compared by key."""
    changed = {}
    for name, value in sent.items():
        if value == current.get(name):
            continue
        if name in ("answers", "metadata") and isinstance(value, dict):
            changed[name] = _changed_fields(value, current.get(name, {}))
        else:
            changed[name] = value
    return changed


def _replaces_a_name(body: ChangeBody, access: RegistrationAccess, data: PersonalData) -> bool:
    """Return whether the change replaces an existing name. Naming an unnamed companion does not count."""
    contact = data.person
    numbers = access.registration.item_numbers()
    attendees = dict(zip(numbers, contact.attendees if contact else (), strict=False))
    # Names are keyed by ticket number, and the contact's by None. The first ticket defaults to the contact.
    old_names: dict[int | None, str] = {
        number: person.name
        for people in (attendees, data.tickets)
        for number, person in people.items()
        if person
    }
    if contact is not None:
        old_names = {None: contact.name, numbers[0]: contact.name} | old_names
    new_names = {}
    if body.contact is not None and body.contact.name is not None:
        new_names[access.ticket_number] = body.contact.name
    for change in body.tickets:
        if change.attendee is not UNSET:
            new_names[change.number] = change.attendee.name if change.attendee else old_names.get(None, "")
    return any(name.strip() != old_names[number] for number, name in new_names.items() if number in old_names)


def _drop_obsolete_answers(person: Person, form: Form) -> Person:
    """Return the personal data without answers to questions that the form no longer has."""

    def only_current(answers: dict[str, FormAnswer], scope: QuestionScope) -> dict[str, FormAnswer]:
        current_keys = {question.key for question in form.questions if question.scope is scope}
        return {key: answer for key, answer in answers.items() if key in current_keys}

    return msgspec.structs.replace(
        person,
        answers=only_current(person.answers, QuestionScope.REGISTRATION),
        ticket_answers=[
            answers and only_current(answers, QuestionScope.TICKET) for answers in person.ticket_answers
        ],
    )


def _blocks_change(fault: FieldFault, form: Form, changed: Collection[str]) -> bool:
    """Return whether a fault blocks the change.

    An answer that was already missing or superfluous does not block unrelated changes.
    """
    key = fault.field.rpartition("/")[2]
    is_missing_or_superfluous = fault.code in (*UNANSWERED, NOT_ASKED)
    if not is_missing_or_superfluous or key in changed:
        return True
    # The change also causes the fault if the question depends on a changed answer.
    return any(
        question.key == key and question.only_if and question.only_if.question in changed
        for question in form.questions
    )


def _merge_answers(
    form: Form, original: Mapping[str, FormAnswer], changes: Mapping[str, FormAnswer | None]
) -> dict[str, FormAnswer]:
    """Merge the changes into the answers, and drop answers to conditional questions that no longer apply."""
    merged = _merge_patch(original, changes)
    obsolete = skipped_questions(form.questions, merged) - skipped_questions(form.questions, original)
    return {key: answer for key, answer in merged.items() if key in changes or key not in obsolete}


def _check_form(
    form: Form,
    registration: Registration,
    body: ChangeBody,
    old_person: Person,
    answers: dict[str, FormAnswer],
    answers_by_ticket: list[dict[str, FormAnswer] | None],
) -> list[FieldFault]:
    """Validate the answers against the current form. One ticket's missing answer does not block another's."""
    old_ticket_answers = _pad_with_none(old_person.ticket_answers, len(registration.item_numbers()))
    ticket_answers: list[dict[str, FormAnswer]] = []
    ticket_types = []
    # The keys of the changed answers, by the JSON path of their ticket; "" is the registration itself.
    changed_keys = {"": [*body.answers]}
    for index, ticket in registration.indexed(registration.tickets_and_donations()):
        # Skip guests, whose answers are in their own encrypted data.
        if ticket.payload is None:
            changed_keys[f"/seats/{len(ticket_answers)}"] = [
                key for change in body.tickets if change.number == ticket.number for key in change.answers
            ]
            new_and_old = (answers_by_ticket[index] or {}, old_ticket_answers[index] or {})
            ticket_types.append(registration.ticket_types_of(ticket.number))
            ticket_answers.append(
                _answers_to_validate(form, QuestionScope.TICKET, *new_and_old, ticket_types[-1])
            )
    registration_answers = _answers_to_validate(form, QuestionScope.REGISTRATION, answers, old_person.answers)
    faults = check_answers(form, registration_answers, ticket_answers, ticket_types)
    return [
        fault
        for fault in faults
        if _blocks_change(fault, form, changed_keys[fault.field.partition("/answers/")[0]])
    ]


def _answers_to_validate(
    form: Form,
    scope: QuestionScope,
    new_answers: Mapping[str, FormAnswer],
    old_answers: Mapping[str, FormAnswer],
    ticket_types: Collection[str] = (),
) -> dict[str, FormAnswer]:
    """Return the answers that need validation.

    An unchanged answer is skipped if its question was removed or is no longer asked for these ticket types.
    """
    current_keys = {
        question.key
        for question in form.questions
        if question.scope is scope and (not ticket_types or is_asked(question, ticket_types))
    }
    return {
        key: answer
        for key, answer in new_answers.items()
        if key in current_keys or old_answers.get(key) != answer
    }


def chosen_keys(answer_sets: Iterable[Mapping[str, FormAnswer] | None]) -> set[str]:
    """Return all answer values that may be keys of choices, so that a choice stays valid after it was removed
    from the form."""
    keys: set[str] = set()
    for answers in answer_sets:
        for answer in (answers or {}).values():
            keys.update(answer if isinstance(answer, list) else [str(answer)])
    return keys


def _merge_patch(original: Mapping[str, V], changes: Mapping[str, V | None]) -> dict[str, V]:
    merged: dict[str, V | None] = {**original, **changes}
    return {key: value for key, value in merged.items() if value is not None}


def _pad_with_none(items: list[V | None], count: int) -> list[V | None]:
    return [*items[:count], *([None] * (count - len(items)))]


def _check_size(person: Person) -> list[FieldFault]:
    """Check the limits again, because merging could exceed them."""
    faults = []
    if len(person.answers) > limits.QUESTIONS_MAX:
        faults.append(FieldFault("/answers", "too_many", {"most": limits.QUESTIONS_MAX}))
    if len(person.metadata) > limits.METADATA_MAX_KEYS:
        faults.append(FieldFault("/metadata", "too_many", {"most": limits.METADATA_MAX_KEYS}))
    return faults
