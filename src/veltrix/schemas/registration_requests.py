"""Request bodies of registrations, and their validation.

Fields that are `UNSET` by default were added after the first release. Without them a request has the same
fingerprint as before, so that it can be repeated across an upgrade.

Only malformed or oversized bodies are rejected here, and answers that do not fit the form version they name.
All other rules are the decider's.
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
from veltrix.domain.event import Form, Question, QuestionKind, QuestionScope
from veltrix.domain.languages import tag_of
from veltrix.domain.registration import PaymentMethod
from veltrix.encoding.encryption import Answer, Attendee, Consent, Person
from veltrix.formatting.email_addresses import InvalidAddress, accepted_email, cleaned_email, spellings
from veltrix.formatting.sanitizing import is_broken, shows
from veltrix.schemas.vat_ids import example_for, read_vat_id
from veltrix.web.problems import FaultAt, Problem

UNANSWERED: Final = ("no_answer", "answer_yes")
"""The faults of answers that are missing."""
YES_OR_NO: Final = (QuestionKind.BOOLEAN, QuestionKind.CONSENT, QuestionKind.PERMISSION)
_NUMBER: Final = re.compile(r"[-+]?\d{1,15}(?:[.,]\d{1,6})?", re.ASCII)
_PHONE: Final = re.compile(r"\+?[0-9 ()/.-]+", re.ASCII)
_DATE_CHARS: Final = 10
_DIGITS_MIN: Final = 4
_DIGITS_MAX: Final = 15  # ITU-T E.164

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
    Meta(max_length=limits.METADATA_MAX_KEYS, description="Whatever the sender wants to keep with it"),
]
Line = Annotated[str, Meta(max_length=limits.INVOICE_LINE_MAX_CHARS)]
CountryCode = Annotated[str, Meta(max_length=2, examples=["DE"])]
SeatNumber = Annotated[int, Meta(ge=1, le=4_294_967_295)]
FormVersion = Annotated[int, Meta(ge=1, le=1_000_000_000)]


class Contact(msgspec.Struct, forbid_unknown_fields=True):
    """Who registers, and who gets the notices."""

    name: Name
    email: Email
    locale: Locale | None = None


class AttendeeIn(msgspec.Struct, forbid_unknown_fields=True):
    """Who has the seat, if not the contact. With an `email` they get their own ticket and link."""

    name: Name
    email: Email | None = None


class SeatIn(msgspec.Struct, forbid_unknown_fields=True):
    """One requested seat, with its add-ons. `price_minor` is what people pay for a ticket whose price they
    choose; without it, they pay the usual price. `answers_later`: the attendee gives their name and answers
    through the ticket's own link."""

    category: Annotated[str, Meta(min_length=1, max_length=64, examples=["std"])]
    attendee: AttendeeIn | None = None
    answers: Answers | None = None
    addons: Annotated[list[Key], Meta(max_length=limits.ADDONS_PER_TICKET_MAX)] | UnsetType = UNSET
    price_minor: Annotated[int, Meta(ge=0, le=limits.PRICE_MAX_MINOR)] | UnsetType = UNSET
    answers_later: bool | UnsetType = UNSET


class ConsentIn(msgspec.Struct, forbid_unknown_fields=True):
    """What the person consents to, and in which version. Without a time: now."""

    key: Key
    version: Annotated[str, Meta(min_length=1, max_length=64)]
    time: Annotated[str, Meta(max_length=40, examples=["2027-05-01T10:00:00Z"])] | None = None


class Buyer(msgspec.Struct, forbid_unknown_fields=True):
    """Who gets the invoice: a company or a person, with their own order number. Without a name, the contact
    does."""

    name: Line = ""
    street: Line = ""
    postal_code: Line = ""
    city: Line = ""
    country: CountryCode = ""
    vat_id: Line = ""
    order: Annotated[Line, Meta(examples=["PO 7781"])] = ""


BUYER_FIELDS: Final = Buyer.__struct_fields__


class RegisterBody(msgspec.Struct, forbid_unknown_fields=True):
    """A request to register: a contact and one or more seats. All seats are granted, or none. Add-ons are
    decided one by one. `payment` chooses one of the event's ways to pay. With `invoice`, an invoice comes
    with the mail: `{}` is one for the contact."""

    contact: Contact
    seats: Annotated[list[SeatIn], Meta(min_length=1, max_length=limits.SEATS_PER_REGISTRATION_MAX)]
    answers: Answers = {}
    form_version: FormVersion | None = None
    access_code: Annotated[str, Meta(min_length=1, max_length=200)] | None = None
    metadata: Metadata = {}
    consents: Annotated[list[ConsentIn], Meta(max_length=limits.CONSENTS_MAX)] = []
    payment: PaymentMethod | UnsetType | None = UNSET
    invoice: Buyer | UnsetType | None = UNSET


def check_register(body: RegisterBody, private: Collection[str] = ()) -> tuple[str, list[FaultAt]]:
    """The canonical e-mail address, and everything that is invalid in the body itself.

    `private`: as for `accepted_email`.
    """
    contact = body.contact
    faults: list[FaultAt] = []
    if not contact.name.isascii() or not contact.name.isprintable() or not contact.name.strip():
        faults.extend(check_line("/contact/name", contact.name))
    email = ""
    try:
        email = accepted_email(contact.email, private)
    except InvalidAddress as invalid:
        faults.append(email_fault("/contact/email", invalid))
    if contact.locale is not None and tag_of(contact.locale) is None:
        faults.append(FaultAt("/contact/locale", "no_locale"))
    for index, seat in enumerate(body.seats):
        if seat.attendee is not None:
            faults.extend(check_attendee(f"/seats/{index}/attendee", seat.attendee, private))
        if seat.answers:
            faults.extend(check_texts(f"/seats/{index}/answers", seat.answers))
    if body.answers:
        faults.extend(check_texts("/answers", body.answers))
    if body.metadata:
        faults.extend(check_texts("/metadata", body.metadata))
    if body.consents:
        faults.extend(check_consents("/consents", body.consents))
    if body.invoice:
        faults.extend(check_lines("/invoice", body.invoice))
    return email, faults


def check_contact(pointer: str, contact: Contact, private: Collection[str] = ()) -> Iterator[FaultAt]:
    """What is invalid in a contact."""
    yield from check_email(f"{pointer}/email", contact.email, private)
    yield from check_named(pointer, contact)


def check_email(pointer: str, text: str, private: Collection[str] = ()) -> Iterator[FaultAt]:
    """What is invalid in an e-mail address."""
    try:
        accepted_email(text, private)
    except InvalidAddress as invalid:
        yield email_fault(pointer, invalid)


def email_fault(pointer: str, invalid: InvalidAddress) -> FaultAt:
    """The fault of a field with an invalid address."""
    return FaultAt(pointer, invalid.code, {"ending": invalid.ending})


def email_spellings(field: str, text: str) -> tuple[str, ...]:
    """Every form under which the address in a search or request may be stored: see `spellings`.

    Raises `Problem` for an invalid address.
    """
    found = spellings(text)
    if not found:
        kind = "invalid_query" if field.startswith("query:") else "invalid_body"
        raise Problem(kind, errors=check_email(field, text))
    return found


def check_named(pointer: str, contact: Contact) -> Iterator[FaultAt]:
    """What is invalid in a contact's name and language."""
    yield from check_line(f"{pointer}/name", contact.name)
    if contact.locale is not None and tag_of(contact.locale) is None:
        yield FaultAt(f"{pointer}/locale", "no_locale")


def check_lines(pointer: str, body: msgspec.Struct) -> Iterator[FaultAt]:
    """Check the lines of an address. A country is a code, or empty."""
    for name in body.__struct_fields__:
        value = getattr(body, name)
        if isinstance(value, str) and value and name not in ("note", "exempt"):
            yield from check_line(f"{pointer}/{name}", value)
    country = getattr(body, "country", "")
    if country and country not in COUNTRIES:
        yield FaultAt(f"{pointer}/country", "no_choice")
    vat_id = getattr(body, "vat_id", "").strip()
    if vat_id and read_vat_id(vat_id, country) is None:
        example = example_for(vat_id, country)
        code = "no_vat_id_like" if example else "no_vat_id"
        yield FaultAt(f"{pointer}/vat_id", code, {"example": example})


def check_line(pointer: str, text: str) -> Iterator[FaultAt]:
    """What is invalid in a single line of text."""
    if is_broken(text):
        yield FaultAt(pointer, "broken_text")
    elif not shows(text):
        yield FaultAt(pointer, "blank")


def check_attendee(pointer: str, attendee: AttendeeIn, private: Collection[str] = ()) -> Iterator[FaultAt]:
    """What is invalid in an attendee."""
    yield from check_line(f"{pointer}/name", attendee.name)
    if attendee.email is not None:
        yield from check_email(f"{pointer}/email", attendee.email, private)


def check_texts(pointer: str, texts: Mapping[str, Answer]) -> Iterator[FaultAt]:
    """What is invalid in answers or metadata by themselves."""
    for key, value in texts.items():
        if not key or is_broken(key):
            yield FaultAt(pointer, "no_key")
        elif any(is_broken(each) for each in _texts_of(value)):
            yield FaultAt(f"{pointer}/{escaped(key)}", "broken_text")


def _texts_of(value: Answer) -> list[str]:
    if isinstance(value, list):
        return value
    return [value] if isinstance(value, str) else []


def check_consents(pointer: str, consents: Iterable[ConsentIn]) -> Iterator[FaultAt]:
    """What is invalid in consents."""
    for index, consent in enumerate(consents):
        for name, text in (("key", consent.key), ("version", consent.version)):
            yield from check_line(f"{pointer}/{index}/{name}", text)
        if consent.time is not None and instant(consent.time) is None:
            yield FaultAt(f"{pointer}/{index}/time", "no_time")


def check_answers(
    form: Form,
    answers: Mapping[str, Answer],
    seats: Sequence[Mapping[str, Answer]],
    categories: Sequence[Collection[str]] = (),
) -> list[FaultAt]:
    """What does not fit the questions of this form. `categories`: those of each seat and its add-ons."""
    asked = [question for question in form.questions if question.scope is QuestionScope.REGISTRATION]
    faults = list(_check_scope("/answers", asked, answers))
    asked = [question for question in form.questions if question.scope is QuestionScope.SEAT]
    for index, given in enumerate(seats):
        theirs = asked
        if index < len(categories):
            theirs = [each for each in asked if is_asked(each, categories[index])]
        faults.extend(_check_scope(f"/seats/{index}/answers", theirs, given))
    return faults


def is_asked(question: Question, categories: Collection[str]) -> bool:
    """Whether somebody with a seat of these categories, add-ons included, is asked."""
    return not question.asked_with or any(key in categories for key in question.asked_with)


def _check_scope(pointer: str, asked: list[Question], given: Mapping[str, Answer]) -> Iterator[FaultAt]:
    known = {question.key for question in asked}
    for key in given:
        if key not in known:
            yield FaultAt(f"{pointer}/{escaped(key)}", "unknown_question")
    for question in asked:
        at = f"{pointer}/{question.key}"
        answer = given.get(question.key)
        if answer is None or (isinstance(answer, str) and not answer.strip()):
            if question.required:
                yield FaultAt(at, "no_answer")
        else:
            code = _fault_of(question, answer)
            if code == "answer_choice":
                yield FaultAt(at, code, {"expected": ", ".join(question.choices)})
            elif code:
                yield FaultAt(at, code)


def _fault_of(question: Question, answer: Answer) -> str:
    """What is wrong with an answer that is not blank; empty if nothing is."""
    kind = question.kind
    if kind in YES_OR_NO:
        if not isinstance(answer, bool):
            return "answer_boolean"
        return "answer_yes" if question.required and not answer else ""  # "I accept the house rules"
    if kind is QuestionKind.MULTIPLE:
        if not isinstance(answer, list):
            return "answer_list"
        if question.required and not answer:
            return "no_answer"
        return "" if set(answer) <= question.choices.keys() else "answer_choice"
    if kind is QuestionKind.NUMBER:
        written = isinstance(answer, str) and _NUMBER.fullmatch(answer.strip())
        return "" if written or type(answer) in (int, float) else "answer_number"
    if not isinstance(answer, str):
        return "answer_text"
    if kind is QuestionKind.CHOICE:
        return "" if answer in question.choices else "answer_choice"
    return _fault_of_text(kind, answer.strip())


def _fault_of_text(kind: QuestionKind, answer: str) -> str:
    if kind is QuestionKind.DATE:
        try:
            date.fromisoformat(answer)
        except ValueError:
            return "answer_date"
        return "" if len(answer) == _DATE_CHARS else "answer_date"
    if kind is QuestionKind.COUNTRY:
        return "" if answer.upper() in COUNTRIES else "answer_country"
    if kind is QuestionKind.PHONE:
        digits = sum(each.isdigit() for each in answer)
        enough = _DIGITS_MIN <= digits <= _DIGITS_MAX
        return "" if enough and _PHONE.fullmatch(answer) else "answer_phone"
    if kind is QuestionKind.EMAIL:
        try:
            accepted_email(answer)
        except InvalidAddress as invalid:
            return invalid.code if invalid.code != "email_private" else "no_email"
    return ""


def person_of(body: RegisterBody, locale: str) -> Person:
    """The personal data of a registration, ready to be encrypted."""
    contact, seats = body.contact, body.seats
    person = Person(
        contact.name.strip(), cleaned_email(contact.email), tag_of(contact.locale or "") or locale
    )
    for seat in seats:
        if seat.attendee is not None and not person.attendees:
            person.attendees = [attendee_of(each.attendee) for each in seats]
        if seat.answers and not person.seat_answers:
            person.seat_answers = [each.answers or None for each in seats]
    person.answers = body.answers
    person.metadata = body.metadata
    if body.consents:
        person.consents = consents_of(body.consents)
    return person


def attendee_of(attendee: AttendeeIn | None) -> Attendee | None:
    """An attendee, ready to be encrypted."""
    if attendee is None:
        return None
    return Attendee(attendee.name.strip(), cleaned_email(attendee.email) if attendee.email else None)


def consents_of(consents: Iterable[ConsentIn]) -> list[Consent]:
    """Consents, ready to be encrypted."""
    return [Consent(consent.key, consent.version, consent.time) for consent in consents]


def instant(text: str) -> int | None:
    """An RFC 3339 time with an offset as ms since the epoch; None when it is invalid."""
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


def escaped(key: str) -> str:
    """A key escaped for a JSON pointer (RFC 6901)."""
    return key.replace("~", "~0").replace("/", "~1")
