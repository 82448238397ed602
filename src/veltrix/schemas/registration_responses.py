"""Response bodies of registrations and decisions, and how they are made."""

from __future__ import annotations

from collections.abc import Mapping
from functools import lru_cache
from typing import Final

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.domain.credentials import Signer
from veltrix.domain.event import EventSpec, QuestionScope
from veltrix.domain.identifiers import split_arrival
from veltrix.domain.money.payers import going_back
from veltrix.domain.money.payment_reference import payment_reference
from veltrix.domain.money.refunds import sure_minor, undecided_minor
from veltrix.domain.outcomes import Decision
from veltrix.domain.passes import cards_of, valid_until_ms, visits_left, visits_of
from veltrix.domain.registration import AddOnStatus, Registration, RegistrationStatus, Seat
from veltrix.encoding.encryption import Answer, Person
from veltrix.encoding.wire import rfc3339
from veltrix.schemas.personal_data import RegistrationData
from veltrix.schemas.registration_requests import is_asked
from veltrix.web.problems import DecisionRef

time_of = lru_cache(maxsize=4_096)(rfc3339)
"""RFC 3339 text of a time. Cached, because all decisions of a batch have the same time."""


class Price(msgspec.Struct):
    """A price in minor units of an ISO 4217 currency."""

    amount_minor: int
    currency: str


class AttendeeOut(msgspec.Struct):
    """Who has the seat."""

    name: str
    email: str | None


class CheckInsOut(msgspec.Struct):
    """How often a ticket was checked in on a check-in list, and when last."""

    list: str
    times: int
    time: str


class SeatOut(msgspec.Struct):
    """One seat of a registration. A confirmed one has its ticket code if you may see it.

    `addon_to` is the number of the ticket that an add-on belongs to; the ticket's code is valid for both. An
    add-on is `active`, `held` until it is paid, `waiting` in line, or `cancelled`. `waitlist_ahead` is how
    many wait before it for the same category. If its ticket waits too, it is not in line yet. `checked_in_at`
    is its first check-in, and `check_ins` has those on the event's check-in lists. `claim_link` is for the
    attendee, who enters name, address and answers with it.
    """

    number: int
    category: str
    price: Price
    status: str
    addon_to: int | UnsetType = UNSET
    passed_on: bool | UnsetType = UNSET
    waitlist_ahead: int | UnsetType = UNSET
    ticket: str | UnsetType = UNSET
    checked_in_at: str | UnsetType | None = UNSET
    check_ins: list[CheckInsOut] | UnsetType = UNSET
    attendee: AttendeeOut | UnsetType | None = UNSET
    answers: dict[str, Answer] | UnsetType = UNSET
    claim_link: str | UnsetType = UNSET


class ContactOut(msgspec.Struct):
    """The contact of a registration."""

    name: str
    email: str
    locale: str


class ConsentOut(msgspec.Struct):
    """What the person consented to, and when. `withdrawn_at` is when they took it back."""

    key: str
    version: str
    time: str
    withdrawn_at: str | UnsetType = UNSET


class MoneyOut(msgspec.Struct):
    """What is left of one payment. `reference` is the bank's, or the provider's id of it. `time` is when it
    was recorded, if that was noted, and `day` when it came, if that was earlier. `give_back_minor` is its
    part of a refund that is owed. `of_giver`: it came with a ticket that was passed on."""

    source: str
    amount_minor: int
    reference: str
    time: str | UnsetType = UNSET
    day: str | UnsetType = UNSET
    give_back_minor: int | UnsetType = UNSET
    of_giver: bool | UnsetType = UNSET


class BalanceOut(msgspec.Struct):
    """What the registration costs, and what of it is paid. `due_minor` is negative if a refund is owed.

    `reference` is what people write into a bank transfer. `money` says to organizers where it came from, as
    far as that is known. `returned_minor` was paid too, and given back. `undecided_minor` is what organizers
    owe for tickets that are gone, and can decide to keep; `promised_minor` of that goes back all the same.
    """

    method: str
    currency: str
    total_minor: int
    paid_minor: int
    due_minor: int
    reference: str
    money: list[MoneyOut] | UnsetType = UNSET
    returned_minor: int | UnsetType = UNSET
    undecided_minor: int | UnsetType = UNSET
    promised_minor: int | UnsetType = UNSET


class CardLeft(msgspec.Struct):
    """The visits that somebody bought with a card, how many are left, and until when they are valid."""

    visits: int
    left: int
    valid_until: str


class RegistrationOut(msgspec.Struct, kw_only=True):
    """A registration. `arrival` is its place in the order of arrival: log generation and offset. A search by
    e-mail address says in `matching_seats` which seats are that person's. `note` and `tags` are the
    organizer's, in lists. `practice`: the tickets were bought to try out the sale, and open no door."""

    id: str
    event: str
    status: str
    arrival: str
    seats: list[SeatOut]
    hold_deadline: str | None
    waitlist_ahead: int | None
    version: int
    decided_at: str
    changed_at: str | UnsetType = UNSET
    source: str | UnsetType = UNSET
    external_ref: str | UnsetType | None = UNSET
    erased: bool | UnsetType = UNSET
    matching_seats: list[int] | UnsetType = UNSET
    contact: ContactOut | UnsetType | None = UNSET
    answers: dict[str, Answer] | UnsetType = UNSET
    form_version: int | UnsetType = UNSET
    metadata: dict[str, str] | UnsetType = UNSET
    consents: list[ConsentOut] | UnsetType = UNSET
    payment: BalanceOut | UnsetType = UNSET
    practice: bool | UnsetType = UNSET
    card: CardLeft | UnsetType = UNSET
    booked_with: str | UnsetType = UNSET
    note: str | UnsetType = UNSET
    tags: list[str] | UnsetType = UNSET


class RegistrationView(msgspec.Struct):
    """A registration with its personal data. `contact` is null if that was erased."""

    registration: RegistrationOut
    contact: ContactOut | None
    erased: bool
    form_version: int
    answers: dict[str, Answer]
    metadata: dict[str, str]
    consents: list[ConsentOut]
    link: str | UnsetType = UNSET
    url: str | UnsetType = UNSET


class Registered(msgspec.Struct):
    """A new registration with its link. Whoever has the link may read and change the registration."""

    registration: RegistrationOut
    link: str
    url: str
    decision: DecisionRef
    idempotency_key: str | UnsetType = UNSET


class Changed(msgspec.Struct):
    """A registration after the change."""

    registration: RegistrationOut
    decision: DecisionRef
    idempotency_key: str | UnsetType = UNSET


class CheckedIn(msgspec.Struct):
    """A seat after a scan; `attendee` is null if the person was erased.

    `addons` are the categories of the ticket's add-ons that have a place. `payment` is that of the whole
    registration, if the event has payments. `check_ins` has the check-ins on the event's lists.
    """

    registration: str
    seat: int
    category: str
    checked_in_at: str | None
    attendee: AttendeeOut | None
    decision: DecisionRef
    addons: list[str] | UnsetType = UNSET
    payment: BalanceOut | UnsetType = UNSET
    check_ins: list[CheckInsOut] | UnsetType = UNSET


class KeptInvoice(msgspec.Struct):
    """An invoice that the law wants to be kept. It is deleted after the day `until`."""

    number: str
    until: str


class NotReturned(msgspec.Struct):
    """Money for a registration that had not gone back to an erased person. Nobody knows any more whose it
    is."""

    registration: str
    amount_minor: int
    currency: str


class Erased(msgspec.Struct):
    """The erasure is decided. The keys are destroyed a moment later; then nobody can read the event's data
    about the person, or about people whom they registered. Only `kept_invoices` stay for their time."""

    erased: bool
    event: str
    decision: DecisionRef
    idempotency_key: str | UnsetType = UNSET
    kept_invoices: list[KeptInvoice] | UnsetType = UNSET
    not_returned: list[NotReturned] | UnsetType = UNSET


class Place(msgspec.Struct):
    """The position of a command in the log."""

    partition: int
    offset: int


class Undecided(msgspec.Struct):
    """The request is stored durably, and not decided yet. `place_in_line` is an upper bound."""

    status: str
    place_in_line: int
    decision: Place
    location: str
    estimated_wait_s: float | None
    idempotency_key: str | UnsetType = UNSET


_ACTIVE: Final = "active"
_CANCELLED: Final = "cancelled"
_ADDON_STATUS: Final = {AddOnStatus.HELD: "held", AddOnStatus.WAITING: "waiting"}


def decision_ref(decision: Decision) -> DecisionRef:
    """The position of a decision in the log."""
    return DecisionRef(
        decision.partition, decision.offset, time_of(decision.log_time_ms), decision.rules_version
    )


def arrival_text(arrival: int) -> str:
    """An arrival number as text: generation and offset."""
    generation, offset = split_arrival(arrival)
    return f"{generation}.{offset}"


def registration_out(
    registration: Registration, signer: Signer | None, waitlist_ahead: int | None = None
) -> RegistrationOut:
    """A registration without personal data; with `signer`, it has its ticket codes."""
    confirmed = registration.status is RegistrationStatus.CONFIRMED
    deadline = registration.hold_deadline_ms
    return RegistrationOut(
        id=registration.id,
        event=registration.event,
        status=registration.status,
        arrival=arrival_text(registration.arrival),
        seats=[
            _seat_out(registration.event, seat, signer if confirmed else None) for seat in registration.seats
        ],
        hold_deadline=None if deadline is None else time_of(deadline),
        waitlist_ahead=waitlist_ahead,
        version=registration.version,
        decided_at=time_of(registration.decided_ms),
        payment=balance(registration),
        practice=registration.is_practice or UNSET,
    )


def _seat_out(event: str, seat: Seat, signer: Signer | None) -> SeatOut:
    made = SeatOut(
        seat.number,
        seat.category,
        Price(seat.price_minor, seat.currency),
        _ACTIVE if seat.active else _CANCELLED,
    )
    if seat.passed_on is not UNSET:
        made.passed_on = True
    if seat.addon is not UNSET:
        made.addon_to = seat.addon.ticket
        if seat.active:
            made.status = _ADDON_STATUS.get(seat.addon.status, _ACTIVE)
    elif signer is not None and seat.active and not seat.is_transferred:
        made.ticket = signer.ticket(event, seat.number, seat.holder)
    return made


def check_ins_out(seat: Seat) -> list[CheckInsOut] | UnsetType:
    """The check-ins of a ticket on the event's lists; unset if there are none."""
    made = [CheckInsOut(each.list_key, each.times, time_of(each.at_ms)) for each in seat.visits or ()]
    return [each for each in made if each.list] or UNSET


def attendee_of(registration: Registration, index: int, opened: RegistrationData) -> AttendeeOut | None:
    """Who has the seat at this index: its own holder, whom the contact named, or else the contact."""
    number, person = registration.seats[index].number, opened.person
    if number in opened.seats:
        holder = opened.seats[number]
        return None if holder is None else AttendeeOut(holder.name, holder.email)
    if person is None:
        return None
    named = person.attendees[index] if index < len(person.attendees) else None
    return AttendeeOut(named.name, named.email) if named else AttendeeOut(person.name, person.email)


def balance(registration: Registration) -> BalanceOut | UnsetType:
    """What is owed and paid; unset if the event had no payment terms when it was registered."""
    payment = registration.payment
    if payment is UNSET or not registration.seats:
        return UNSET
    total_minor, first = registration.total_minor(), registration.seats[0]
    return BalanceOut(
        payment.method.value,
        first.currency,
        total_minor,
        payment.paid_minor,
        total_minor - payment.paid_minor,
        payment_reference(registration),
        returned_minor=sum(each.amount_minor for each in payment.returned or ()) or UNSET,
    )


def add_money(made: RegistrationOut, registration: Registration) -> None:
    """Add where the money came from, for organizers."""
    if made.payment is not UNSET and registration.payment is not UNSET:
        made.payment.undecided_minor = undecided_minor(registration) or UNSET
        back = {
            (each.source, each.reference, each.at_ms): each.amount_minor for each in going_back(registration)
        }
        made.payment.money = [
            MoneyOut(
                each.source.value,
                each.amount_minor,
                each.reference,
                time_of(each.at_ms) if each.at_ms else UNSET,
                each.day,
                back.pop((each.source, each.reference, each.at_ms), UNSET),
                each.of_giver,
            )
            for each in registration.payment.money or ()
        ]


def add_places(made: RegistrationOut, addons_ahead: Mapping[int, int]) -> None:
    """Add how many wait before each waiting add-on, by seat number."""
    for seat in made.seats if addons_ahead else ():
        seat.waitlist_ahead = addons_ahead.get(seat.number, UNSET)


def add_details(
    made: RegistrationOut, registration: Registration, spec: EventSpec | None = None
) -> RegistrationOut:
    """Add what a full view shows in addition to the decision.

    `spec` is the event's present one: a hold ends with the event, and the end may have moved.
    """
    if spec is not None and registration.hold_deadline_ms is not None:
        made.hold_deadline = time_of(min(registration.hold_deadline_ms, spec.ends_ms()))
    if spec is not None and cards_of(spec, registration):
        until = time_of(valid_until_ms(spec, registration))
        made.card = CardLeft(visits_of(spec, registration), visits_left(spec, registration), until)
    if spec is not None and made.payment is not UNSET:
        made.payment.promised_minor = sure_minor(spec, registration) or UNSET
    if registration.visit is not UNSET:
        made.booked_with = registration.visit.card
    made.changed_at = time_of(registration.changed_ms)
    made.source = registration.source.value
    made.external_ref = registration.external_ref
    for shown, seat in zip(made.seats, registration.seats, strict=True):
        shown.checked_in_at = None if seat.checked_in_ms is None else time_of(seat.checked_in_ms)
        shown.check_ins = check_ins_out(seat)
    return made


def add_seats(made: RegistrationOut, opened: RegistrationData) -> None:
    """Add attendees and their answers."""
    person = opened.person
    attendees: dict[int, AttendeeOut | None] = {}
    for index, shown in enumerate(made.seats):
        if shown.addon_to is not UNSET:
            shown.attendee, shown.answers = attendees.get(shown.addon_to), {}
            continue
        if shown.number in opened.seats:
            holder = opened.seats[shown.number]
            shown.attendee = None if holder is None else AttendeeOut(holder.name, holder.email)
            shown.answers = {} if holder is None else holder.answers
            attendees[shown.number] = shown.attendee
            continue
        attendee = person.attendees[index] if person is not None and index < len(person.attendees) else None
        shown.attendee = None if attendee is None else AttendeeOut(attendee.name, attendee.email)
        given = person.seat_answers if person is not None else []
        shown.answers = (given[index] if index < len(given) else None) or {}
        attendees[shown.number] = shown.attendee


def show_ticket_only(made: RegistrationOut, number: int) -> None:
    """Leave only this ticket and its add-ons. Payments are between the contact and the organizer."""
    made.seats = [seat for seat in made.seats if number in (seat.number, seat.addon_to)]
    made.payment = UNSET
    if made.external_ref is not UNSET:
        made.external_ref = None


def show_seat_only(view: RegistrationView, number: int, opened: RegistrationData) -> None:
    """For the link of a single ticket: show only this ticket, its add-ons and its attendee's data."""
    show_ticket_only(view.registration, number)
    holder = opened.seats.get(number)
    view.contact = contact_out(holder)
    view.erased = holder is None
    view.answers = {} if holder is None else holder.answers
    view.metadata = {}
    view.consents = []


def unknown_friends(registration: Registration, person: Person, spec: EventSpec) -> tuple[int, ...]:
    """The numbers of the tickets for which `is_unknown` holds."""
    seats = enumerate(registration.seats)
    return tuple(seat.number for index, seat in seats if is_unknown(registration, index, person, spec))


def is_unknown(registration: Registration, index: int, person: Person, spec: EventSpec) -> bool:
    """Whether a friend's name or answers are missing that the organizer needs."""
    seat, tickets = registration.seats[index], registration.tickets()
    if seat.box is not None or not seat.active or seat.addon is not UNSET or seat is registration.seats[0]:
        return False
    named = index < len(person.attendees) and person.attendees[index] is not None
    if spec.attendee_names and not named and len(tickets) > 1:
        return True
    given = (person.seat_answers[index] if index < len(person.seat_answers) else None) or {}
    categories = registration.categories_of(seat.number)
    return any(
        each.required and each.key not in given and each.scope is QuestionScope.SEAT
        for each in spec.form.questions
        if is_asked(each, categories)
    )


def hide_others(made: RegistrationOut, opened: RegistrationData, registration: Registration) -> None:
    """For requests by the contact's link. Of attendees with an own address it shows name and address, which
    the contact entered; of somebody who got a single seat later, only the name."""
    transferred = {seat.number for seat in registration.seats if seat.is_transferred}
    for shown in made.seats:
        if shown.number in opened.seats:
            shown.answers = {}
            if isinstance(shown.attendee, AttendeeOut) and shown.number in transferred:
                shown.attendee.email = None


def contact_out(person: Person | None) -> ContactOut | None:
    """The contact; None if it was erased."""
    return None if person is None else ContactOut(person.name, person.email, person.locale)


def consents_out(person: Person | None, decided_at: str) -> list[ConsentOut]:
    """The person's consents. One without a time has the time of the decision."""
    given = () if person is None else person.consents
    return [
        ConsentOut(consent.key, consent.version, consent.time or decided_at, consent.withdrawn or UNSET)
        for consent in given
    ]


def view_out(made: RegistrationOut, opened: RegistrationData) -> RegistrationView:
    """A registration and its personal data, for a single registration."""
    add_seats(made, opened)
    person = opened.person
    return RegistrationView(
        made,
        contact_out(person),
        person is None,
        opened.form_version,
        {} if person is None else person.answers,
        {} if person is None else person.metadata,
        consents_out(person, made.decided_at),
    )


def row_out(made: RegistrationOut, opened: RegistrationData) -> RegistrationOut:
    """A registration that contains its personal data, for lists and exports."""
    add_seats(made, opened)
    person = opened.person
    made.erased = person is None
    made.contact = contact_out(person)
    made.form_version = opened.form_version
    made.answers = {} if person is None else person.answers
    made.metadata = {} if person is None else person.metadata
    made.consents = consents_out(person, made.decided_at)
    return made
