"""The request bodies of registrations, and their validation.

The `check_` functions return or yield faults (errors in single fields) and do not raise. They reject only
malformed or oversized bodies, and answers that do not fit the form. The processing service applies the
business rules later.

A new field defaults to `UNSET`. Omitting it keeps a request's idempotency
fingerprint unchanged, so that it can be retried across an upgrade.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from datetime import date, datetime
from typing import Annotated, Final

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.domain import limits
from veltrix.domain.countries import COUNTRIES
from veltrix.domain.events.event import EventSpec, Form, Question, QuestionKind, QuestionScope
from veltrix.domain.events.questions import CHECKBOXES, YES_OR_NO, is_asked, skipped_questions
from veltrix.domain.languages import tag_of
from veltrix.domain.orders.registration import Arrangement, PaymentMethod
from veltrix.formats.encoding.encryption import Answer, Attendee, Consent, Person
from veltrix.formats.encoding.file_answers import file_name
from veltrix.formats.encoding.schema_names import published_as
from veltrix.formats.formatting.email_addresses import (
    InvalidAddress,
    accepted_email,
    cleaned_email,
    stored_email_forms,
)
from veltrix.formats.formatting.leitweg_ids import parse_leitweg_id
from veltrix.formats.formatting.number_parsing import answer_number
from veltrix.formats.formatting.phone_numbers import parse_phone_number
from veltrix.formats.formatting.sanitizing import has_encoding_error, has_visible_text
from veltrix.formats.formatting.vat_ids import example_vat_id, parse_national_number, parse_vat_id
from veltrix.foundation.web.problems import FieldFault, Problem

UNANSWERED: Final = ("no_answer", "answer_yes")
"""The fault codes of missing answers."""
NOT_ASKED: Final = "not_asked"
_DATE_CHARS: Final = 10

Name = Annotated[str, Meta(max_length=limits.NAME_MAX_CHARS, examples=["Ada Lovelace"])]
Email = Annotated[str, Meta(max_length=limits.EMAIL_MAX_CHARS, examples=["ada@example.org"])]
Locale = Annotated[str, Meta(max_length=35, examples=["en"])]
Key = Annotated[str, Meta(min_length=1, max_length=64)]
AnswerText = Annotated[str, Meta(max_length=limits.ANSWER_MAX_CHARS)]
AnswerList = Annotated[
    list[Annotated[str, Meta(max_length=limits.SLUG_MAX_CHARS)]], Meta(max_length=limits.CHOICES_MAX)
]
Answers = Annotated[
    dict[Annotated[str, Meta(max_length=64)], AnswerText | bool | int | float | AnswerList],
    Meta(max_length=limits.QUESTIONS_MAX, description="Answers to the form's questions, by their keys"),
]
Metadata = Annotated[
    dict[
        Annotated[str, Meta(max_length=limits.METADATA_KEY_MAX_CHARS)],
        Annotated[str, Meta(max_length=limits.METADATA_VALUE_MAX_CHARS)],
    ],
    Meta(max_length=limits.METADATA_MAX_KEYS, description="Custom key-value data"),
]
Line = Annotated[str, Meta(max_length=limits.INVOICE_LINE_MAX_CHARS)]
CountryCode = Annotated[str, Meta(max_length=2, examples=["DE"])]
SeatKey = Annotated[str, Meta(min_length=1, max_length=limits.SEAT_KEY_MAX_CHARS)]
TicketNumber = Annotated[int, Meta(ge=1, le=4_294_967_295)]
FormVersion = Annotated[int, Meta(ge=1, le=1_000_000_000)]


class Contact(msgspec.Struct, forbid_unknown_fields=True):
    """The person who registers and receives the mails."""

    name: Name
    email: Email
    locale: Locale | None = None


class AttendeeIn(msgspec.Struct, forbid_unknown_fields=True):
    """The attendee of a seat, if not the contact. With an `email` they get their own ticket and link."""

    name: Name
    email: Email | None = None


class TimedAddOnIn(msgspec.Struct, forbid_unknown_fields=True):
    """An add-on in a time slot."""

    ticket_type: Key = msgspec.field(name="category")
    slot: Key


@published_as("SeatIn")
class TicketIn(msgspec.Struct, forbid_unknown_fields=True):
    """One requested seat, with its add-ons. `price_minor` is the chosen price, if the category lets buyers
    choose, or the amount paid, if the organizer sends `paid` or `paid_elsewhere`; without it, today's price
    applies. `answers_later`: the attendee gives their name and answers through the ticket's own link."""

    ticket_type: Annotated[str, Meta(min_length=1, max_length=64, examples=["std"])] = msgspec.field(
        name="category"
    )
    attendee: AttendeeIn | None = None
    answers: Answers | None = None
    addons: Annotated[list[Key], Meta(max_length=limits.ADDONS_PER_TICKET_MAX)] | UnsetType = UNSET
    price_minor: Annotated[int, Meta(ge=0, le=limits.PRICE_MAX_MINOR)] | UnsetType = UNSET
    answers_later: bool | UnsetType = UNSET
    slot: Key | UnsetType = UNSET
    timed_addons: (
        Annotated[list[TimedAddOnIn], Meta(max_length=limits.TIMED_ADDONS_PER_TICKET_MAX)] | UnsetType
    ) = UNSET
    seat: SeatKey | UnsetType = msgspec.field(default=UNSET, name="spot")
    # Whether this person takes a vacant place in the preceding group ticket of the same type.
    joins_group: bool | UnsetType = UNSET

    def all_addons(self) -> list[tuple[str, str | None]]:
        """Return the ticket type and the slot of each add-on."""
        timed = ((addon.ticket_type, addon.slot) for addon in self.timed_addons or ())
        return [*((key, None) for key in self.addons or ()), *timed]


class ConsentIn(msgspec.Struct, forbid_unknown_fields=True):
    """What the person consents to, and in which version. Without a time: now."""

    key: Key
    version: Annotated[str, Meta(min_length=1, max_length=64)]
    time: Annotated[str, Meta(max_length=40, examples=["2027-05-01T10:00:00Z"])] | None = None


class Buyer(msgspec.Struct, forbid_unknown_fields=True):
    """The recipient of the invoice: a company or a person, with their own order number. Without a name, it is
    the contact."""

    name: Line = ""
    street: Line = ""
    postal_code: Line = ""
    city: Line = ""
    country: CountryCode = ""
    vat_id: Line = ""
    order: Annotated[Line, Meta(examples=["PO 7781"])] = ""
    leitweg_id: Line | UnsetType = UNSET  # a default would change the fingerprints of requests
    region: Line | UnsetType = UNSET


BUYER_FIELDS: Final = Buyer.__struct_fields__
MembershipProof = Annotated[str, Meta(min_length=1, max_length=2_000)]


class RegisterBody(msgspec.Struct, forbid_unknown_fields=True):
    """A request to register: a contact and one or more seats. All seats are granted, or none. Add-ons are
    decided one by one. `payment` chooses one of the event's payment methods. With `invoice`, an invoice is
    sent with the mail; `{}` addresses it to the contact. Only organizers may send `arrangement`, `paid`
    and `mail`."""

    contact: Contact
    tickets: Annotated[list[TicketIn], Meta(min_length=1, max_length=limits.TICKETS_PER_REGISTRATION_MAX)] = (
        msgspec.field(name="seats")
    )
    answers: Answers = {}
    form_version: FormVersion | None = None
    access_code: Annotated[str, Meta(min_length=1, max_length=200)] | None = None
    metadata: Metadata = {}
    consents: Annotated[list[ConsentIn], Meta(max_length=limits.CONSENTS_MAX)] = []
    payment: PaymentMethod | UnsetType | None = UNSET
    invoice: Buyer | UnsetType | None = UNSET
    arrangement: Arrangement | UnsetType = UNSET
    invitation: Annotated[str, Meta(min_length=1, max_length=100)] | UnsetType = UNSET
    paid: bool | UnsetType = UNSET
    mail: bool | UnsetType = UNSET
    while_closed: bool | UnsetType = UNSET
    referral: str | UnsetType | None = UNSET
    membership_proof: MembershipProof | UnsetType = UNSET
    ahead_of_waitlist: bool | UnsetType = UNSET


def check_register(body: RegisterBody, private_domains: Collection[str] = ()) -> tuple[str, list[FieldFault]]:
    """Return the contact's canonical e-mail address, and all faults that can be found without the event.

    `private_domains` lists the non-public e-mail domains that the deployment accepts.
    """
    contact = body.contact
    faults: list[FieldFault] = []
    if not contact.name.isascii() or not contact.name.isprintable() or not contact.name.strip():
        faults.extend(check_line("/contact/name", contact.name))
    email = ""
    try:
        email = accepted_email(contact.email, private_domains)
    except InvalidAddress as invalid:
        faults.append(email_fault("/contact/email", invalid))
    if contact.locale is not None and tag_of(contact.locale) is None:
        faults.append(FieldFault("/contact/locale", "no_locale"))
    for index, ticket in enumerate(body.tickets):
        if ticket.attendee is not None:
            faults.extend(check_attendee(f"/seats/{index}/attendee", ticket.attendee, private_domains))
        if ticket.answers:
            faults.extend(check_texts(f"/seats/{index}/answers", ticket.answers))
    if body.answers:
        faults.extend(check_texts("/answers", body.answers))
    if body.metadata:
        faults.extend(check_texts("/metadata", body.metadata))
    if body.consents:
        faults.extend(check_consents("/consents", body.consents))
    if body.invoice:
        faults.extend(check_buyer("/invoice", body.invoice))
    return email, faults


def check_contact(
    pointer: str, contact: Contact, private_domains: Collection[str] = ()
) -> Iterator[FieldFault]:
    yield from check_email(f"{pointer}/email", contact.email, private_domains)
    yield from check_name_and_locale(pointer, contact)


def check_email(pointer: str, text: str, private_domains: Collection[str] = ()) -> Iterator[FieldFault]:
    try:
        accepted_email(text, private_domains)
    except InvalidAddress as invalid:
        yield email_fault(pointer, invalid)


def email_fault(pointer: str, invalid: InvalidAddress) -> FieldFault:
    return FieldFault(pointer, invalid.code, {"ending": invalid.ending})


def email_spellings(field: str, text: str) -> tuple[str, ...]:
    """Return every form under which this address may be stored: see `stored_email_forms`.

    Raises `Problem` for an invalid address.
    """
    forms = stored_email_forms(text)
    if not forms:
        code = "invalid_query" if field.startswith("query:") else "invalid_body"
        raise Problem(code, errors=check_email(field, text))
    return forms


def check_name_and_locale(pointer: str, contact: Contact) -> Iterator[FieldFault]:
    yield from check_line(f"{pointer}/name", contact.name)
    if contact.locale is not None and tag_of(contact.locale) is None:
        yield FieldFault(f"{pointer}/locale", "no_locale")


def check_buyer(pointer: str, buyer: Buyer) -> Iterator[FieldFault]:
    """Validate an invoice recipient.

    A German public body (one with a Leitweg-ID) gets an XRechnung invoice, which needs postal code and city.
    """
    yield from check_postal_address(pointer, buyer)
    if buyer.leitweg_id is UNSET or not has_visible_text(buyer.leitweg_id):
        return
    if parse_leitweg_id(buyer.leitweg_id) is None:
        yield FieldFault(f"{pointer}/leitweg_id", "no_leitweg_id")
    for name in ("postal_code", "city"):
        if not getattr(buyer, name):
            yield FieldFault(f"{pointer}/{name}", "leitweg_address")


def check_postal_address(pointer: str, body: msgspec.Struct) -> Iterator[FieldFault]:
    """Check the fields of a postal address, with its country code and VAT ID. Empty fields are valid."""
    for name in body.__struct_fields__:
        value = getattr(body, name)
        # `body` may also be a seller's invoice details, whose free texts `note` and `exempt` are skipped.
        if isinstance(value, str) and value and name not in ("note", "exempt"):
            yield from check_line(f"{pointer}/{name}", value)
    country = getattr(body, "country", "")
    if country and country not in COUNTRIES:
        yield FieldFault(f"{pointer}/country", "no_choice")
    vat_id = getattr(body, "vat_id", "").strip()
    is_national = isinstance(body, Buyer) and parse_national_number(vat_id, country)
    if vat_id and not is_national and parse_vat_id(vat_id, country) is None:
        example = example_vat_id(vat_id, country)
        code = "no_vat_id_like" if example else "no_vat_id"
        yield FieldFault(f"{pointer}/vat_id", code, {"example": example})


def check_line(pointer: str, text: str) -> Iterator[FieldFault]:
    """Check that a line of text is neither blank nor wrongly encoded."""
    if has_encoding_error(text):
        yield FieldFault(pointer, "broken_text")
    elif not has_visible_text(text):
        yield FieldFault(pointer, "blank")


def check_attendee(
    pointer: str, attendee: AttendeeIn, private_domains: Collection[str] = ()
) -> Iterator[FieldFault]:
    yield from check_line(f"{pointer}/name", attendee.name)
    if attendee.email is not None:
        yield from check_email(f"{pointer}/email", attendee.email, private_domains)


def check_texts(pointer: str, texts: Mapping[str, Answer]) -> Iterator[FieldFault]:
    """Check the encoding of the keys and values of answers or metadata."""
    for key, value in texts.items():
        if not key or has_encoding_error(key):
            yield FieldFault(pointer, "no_key")
        elif any(has_encoding_error(text) for text in _strings_in(value)):
            yield FieldFault(f"{pointer}/{escape_pointer(key)}", "broken_text")


def _strings_in(value: Answer) -> list[str]:
    if isinstance(value, list):
        return value
    return [value] if isinstance(value, str) else []


def check_consents(pointer: str, consents: Iterable[ConsentIn]) -> Iterator[FieldFault]:
    for index, consent in enumerate(consents):
        for name, text in (("key", consent.key), ("version", consent.version)):
            yield from check_line(f"{pointer}/{index}/{name}", text)
        if consent.time is not None and parse_instant(consent.time) is None:
            yield FieldFault(f"{pointer}/{index}/time", "no_time")


def check_answers(
    form: Form,
    answers: Mapping[str, Answer],
    answers_by_ticket: Sequence[Mapping[str, Answer]],
    ticket_types: Sequence[Collection[str]] = (),
) -> list[FieldFault]:
    """Validate the answers of the registration and of each ticket against the form.

    `ticket_types` has the ticket type keys of each ticket and its add-ons, and none for a donation.
    """
    if ticket_types and not any(ticket_types):
        form = form.for_donors()
    questions = [question for question in form.questions if question.scope is QuestionScope.REGISTRATION]
    faults = list(_check_scope("/answers", questions, answers))
    questions = [question for question in form.questions if question.scope is QuestionScope.TICKET]
    for index, ticket_answers in enumerate(answers_by_ticket):
        ticket_questions = questions
        if index < len(ticket_types):
            ticket_questions = [question for question in questions if is_asked(question, ticket_types[index])]
        faults.extend(_check_scope(f"/seats/{index}/answers", ticket_questions, ticket_answers))
    return faults


def check_limits(
    form: Form,
    starts_local: str,
    answers: Mapping[str, Answer | None],
    answers_by_ticket: Iterable[Mapping[str, Answer | None]] = (),
) -> Iterator[FieldFault]:
    """Check numbers and ages. Unlike the other checks, limits apply whichever form version is answered."""
    by_pointer = {"": answers} | {
        f"/seats/{index}": scope_answers for index, scope_answers in enumerate(answers_by_ticket)
    }
    for question in form.questions:
        is_age = question.kind is QuestionKind.DATE
        minimum, maximum = (
            (question.min_age, question.max_age) if is_age else (question.minimum, question.maximum)
        )
        if minimum is None and maximum is None:
            continue
        for prefix, scope_answers in by_pointer.items():
            pointer = f"{prefix}/answers/{question.key}"
            answer = scope_answers.get(question.key)
            text = str(answer).strip()
            if answer is None or _answer_fault(question, answer):
                continue
            value: float
            if is_age:
                value = _age(text, starts_local)
            else:
                number = answer_number(text)
                value = float(text if number is None else number)
            if is_age and value < 0:
                yield FieldFault(pointer, "born_later")
            elif minimum is not None and value < minimum:
                yield FieldFault(
                    pointer, "too_young" if is_age else "answer_low", {"limit": f"{minimum:.15g}"}
                )
            elif maximum is not None and value > maximum:
                yield FieldFault(
                    pointer, "too_old" if is_age else "answer_high", {"limit": f"{maximum:.15g}"}
                )


def check_transferred_answers(spec: EventSpec, answers: Mapping[str, Answer]) -> Iterator[FieldFault]:
    """Validate a new holder's answers, which may be incomplete. Files can only be sent after the transfer."""
    yield from check_texts("/answers", answers)
    yield from check_limits(spec.form, spec.starts_local, answers)
    yield from (FieldFault(f"/answers/{key}", "file_later") for key in spec.form.file_keys if key in answers)


def _age(birthday: str, local_time: str) -> int:
    born, day = date.fromisoformat(birthday), datetime.fromisoformat(local_time)
    return day.year - born.year - ((day.month, day.day) < (born.month, born.day))


def _check_scope(
    pointer: str, questions: list[Question], answers: Mapping[str, Answer]
) -> Iterator[FieldFault]:
    question_keys = {question.key for question in questions}
    for key in answers:
        if key not in question_keys:
            yield FieldFault(f"{pointer}/{escape_pointer(key)}", "unknown_question")
    skipped = skipped_questions(questions, answers)
    for question in questions:
        answer_pointer = f"{pointer}/{question.key}"
        answer = answers.get(question.key)
        if answer is None or (isinstance(answer, str) and not answer.strip()):
            if question.required and not question.allow_later and question.key not in skipped:
                yield FieldFault(answer_pointer, "no_answer")
        elif question.key in skipped:
            yield FieldFault(answer_pointer, NOT_ASKED)
        else:
            code = _answer_fault(question, answer)
            if code == "answer_choice":
                yield FieldFault(answer_pointer, code, {"expected": ", ".join(question.choices)})
            elif code:
                yield FieldFault(answer_pointer, code)


def _answer_fault(question: Question, answer: Answer) -> str:
    """Return the fault code of an answer that is not blank; empty if it is valid."""
    kind = question.kind
    if kind in YES_OR_NO:
        if not isinstance(answer, bool):
            return "answer_boolean"
        return "answer_yes" if question.required and kind in CHECKBOXES and not answer else ""
    if kind is QuestionKind.MULTIPLE:
        if not isinstance(answer, list):
            return "answer_list"
        if question.required and not answer:
            return "no_answer"
        return "" if set(answer) <= question.choices.keys() else "answer_choice"
    if kind is QuestionKind.NUMBER:
        is_numeric_text = isinstance(answer, str) and answer_number(answer) is not None
        return "" if is_numeric_text or type(answer) in (int, float) else "answer_number"
    if not isinstance(answer, str):
        return "answer_text"
    if kind is QuestionKind.CHOICE:
        return "" if answer in question.choices else "answer_choice"
    return _text_answer_fault(kind, answer.strip())


def _text_answer_fault(kind: QuestionKind, answer: str) -> str:
    if kind is QuestionKind.DATE:
        try:
            date.fromisoformat(answer)
        except ValueError:
            return "answer_date"
        return "" if len(answer) == _DATE_CHARS else "answer_date"
    if kind is QuestionKind.FILE:
        return "" if file_name(answer) else "answer_file"
    if kind is QuestionKind.COUNTRY:
        return "" if answer.upper() in COUNTRIES else "answer_country"
    if kind is QuestionKind.PHONE:
        return "" if parse_phone_number(answer) else "answer_phone"
    if kind is QuestionKind.EMAIL:
        try:
            accepted_email(answer)
        except InvalidAddress as invalid:
            return invalid.code if invalid.code != "email_private" else "no_email"
    return ""


def person_of(body: RegisterBody, locale: str) -> Person:
    """Return the personal data of a registration, except its metadata."""
    contact, tickets = body.contact, body.tickets
    person = Person(
        contact.name.strip(), cleaned_email(contact.email), tag_of(contact.locale or "") or locale
    )
    for ticket in tickets:
        if ticket.attendee is not None and not person.attendees:
            person.attendees = [attendee_of(requested.attendee) for requested in tickets]
        if ticket.answers and not person.ticket_answers:
            person.ticket_answers = [requested.answers or None for requested in tickets]
    person.answers = body.answers
    if body.consents:
        person.consents = consents_of(body.consents)
    return person


def attendee_of(attendee: AttendeeIn | None) -> Attendee | None:
    """Return an attendee, ready to be encrypted."""
    if attendee is None:
        return None
    return Attendee(attendee.name.strip(), cleaned_email(attendee.email) if attendee.email else None)


def consents_of(consents: Iterable[ConsentIn]) -> list[Consent]:
    """Consents, ready to be encrypted."""
    return [Consent(consent.key, consent.version, consent.time) for consent in consents]


def parse_instant(text: str) -> int | None:
    """Return an RFC 3339 time with an offset as ms since the epoch; None when it is invalid."""
    if not re.fullmatch(
        r"\d{4}-\d\d-\d\d[Tt ]\d\d:\d\d:\d\d(?:\.\d{1,9})?(?:[Zz]|[+-]\d\d:\d\d)", text, re.ASCII
    ):
        return None
    # Python reads at most microseconds.
    text = re.sub(r"(\.\d{6})\d+", r"\1", text)
    try:
        ms = round(datetime.fromisoformat(text).timestamp() * 1000)
    except (ValueError, OverflowError):
        return None
    return ms if ms >= 0 else None


def escape_pointer(key: str) -> str:
    """Return a key escaped for a JSON pointer (RFC 6901)."""
    return key.replace("~", "~0").replace("/", "~1")


def move_answers_to_ticket(person: Person, form: Form) -> None:
    """Move the answers to per-ticket questions to the first ticket, because a transferred ticket becomes
    the first of a new registration.
    """
    ticket_keys = {question.key for question in form.questions if question.scope is QuestionScope.TICKET}
    ticket_answers = {key: answer for key, answer in person.answers.items() if key in ticket_keys}
    if ticket_answers:
        person.ticket_answers = [ticket_answers]
        person.answers = {key: answer for key, answer in person.answers.items() if key not in ticket_keys}
