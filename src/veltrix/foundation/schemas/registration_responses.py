"""The API's response bodies for registrations (orders), and the functions that build them.

`registration_out` builds a body without personal data or money. The `add_` functions extend it in place, and
the `restrict_` and `hide_` functions remove what the caller may not see. The docstrings of the bodies are
published in the OpenAPI description.

A decision is the recorded outcome of a command. The holder is the person who has the tickets now, and changes
when tickets are transferred.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import lru_cache
from typing import Final

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.domain.commands import Actor
from veltrix.domain.credentials import Signer
from veltrix.domain.draws.protocol import entry_id
from veltrix.domain.events.event import Event, EventSpec, QuestionScope
from veltrix.domain.events.questions import is_asked, skipped_questions
from veltrix.domain.identifiers import split_arrival
from veltrix.domain.money.orders import order_of
from veltrix.domain.money.payment_reference import payment_reference
from veltrix.domain.money.unpaid import needs_mail_code
from veltrix.domain.orders.registration import (
    AddOnStatus,
    Arrangement,
    Registration,
    RegistrationStatus,
    Ticket,
)
from veltrix.domain.outcomes import Decision
from veltrix.domain.passes import pass_terms_of, total_visits, valid_until_ms, visits_left
from veltrix.domain.seats.hall import hall_of
from veltrix.domain.statement import (
    PaymentLine,
    Statement,
    holder_statement,
    recorded_amounts,
    statement_of,
)
from veltrix.formats.encoding.encryption import Answer, Person, PersonalData
from veltrix.formats.encoding.file_answers import shown_answers
from veltrix.formats.encoding.schema_names import published_as
from veltrix.formats.encoding.wire import rfc3339
from veltrix.foundation.web.problems import DecisionRef

format_timestamp = lru_cache(maxsize=4_096)(rfc3339)
"""RFC 3339 text of a time. Cached, because all decisions of a batch have the same time."""


class Price(msgspec.Struct):
    """A price in minor units of an ISO 4217 currency."""

    amount_minor: int
    currency: str


class AttendeeOut(msgspec.Struct):
    """The attendee of a seat."""

    name: str
    email: str | None


class CheckInsOut(msgspec.Struct):
    """How often a ticket was checked in on a check-in list, and when last."""

    list: str
    times: int
    time: str


@published_as("SeatOut")
class TicketOut(msgspec.Struct):
    """One seat of a registration. A confirmed one has its ticket code if you may see it.

    `addon_to` is the number of the ticket that an add-on belongs to; the ticket's code is valid for both. An
    add-on is `active`, `held` until it is paid, `waiting` on the waitlist, or `cancelled`. `waitlist_ahead`
    is how many wait before it for the same category. If its ticket waits too, it is not queued yet.
    `checked_in_at` is its first check-in, and `check_ins` has those on the event's check-in lists.
    `claim_link` is for the attendee, who enters name, address and answers with it.
    """

    number: int
    ticket_type: str = msgspec.field(name="category")
    price: Price
    status: str
    addon_to: int | UnsetType = UNSET
    # Whether the ticket was transferred to a new holder's own registration.
    passed_on: bool | UnsetType = UNSET
    waitlist_ahead: int | UnsetType = UNSET
    ticket_code: str | UnsetType = msgspec.field(default=UNSET, name="ticket")
    checked_in_at: str | UnsetType | None = UNSET
    check_ins: list[CheckInsOut] | UnsetType = UNSET
    attendee: AttendeeOut | UnsetType | None = UNSET
    answers: dict[str, Answer] | UnsetType = UNSET
    claim_link: str | UnsetType = UNSET
    # The organizer's exception to the payment terms: free, paid elsewhere, or to be paid later.
    arrangement: Arrangement | UnsetType = UNSET
    # The key of the ticket's time slot.
    slot: str | UnsetType = UNSET
    # The reserved seat, such as "Stalls/A/3".
    seat: str | UnsetType = msgspec.field(default=UNSET, name="spot")
    # The requested seat, if the ticket got another one.
    wished_seat: str | UnsetType = msgspec.field(default=UNSET, name="wished_spot")
    # For an additional member of a group ticket, the number of the group's first ticket.
    part_of: int | UnsetType = UNSET
    donation: bool | UnsetType = UNSET
    kept_days: tuple[str, ...] | UnsetType = UNSET

    @property
    def admits(self) -> bool:
        return not (self.addon_to or self.donation)


class ContactOut(msgspec.Struct):
    """The contact of a registration."""

    name: str
    email: str
    locale: str


class ConsentOut(msgspec.Struct):
    """What the person consented to, and when. `withdrawn_at` is when the consent was withdrawn."""

    key: str
    version: str
    time: str
    withdrawn_at: str | UnsetType = UNSET
    text: str | UnsetType = UNSET


class MoneyOut(msgspec.Struct):
    """The unrefunded part of one payment. `reference` is the bank's or the provider's id for it. `time` is
    when it was recorded, if known, and `day` when it arrived, if that was earlier. `give_back_minor` is its
    share of the refund due. `of_giver`: a previous holder paid it before transferring the ticket; `paid_by`
    is that person, if known. The `id` stays the same wherever the money goes. `reversible`: it can be
    reversed as `mistaken`."""

    source: str
    amount_minor: int
    reference: str
    time: str | UnsetType = UNSET
    day: str | UnsetType = UNSET
    give_back_minor: int | UnsetType = UNSET
    of_giver: bool | UnsetType = UNSET
    id: str | UnsetType = UNSET
    paid_by: AttendeeOut | UnsetType = UNSET
    reversible: bool | UnsetType = UNSET


class BalanceOut(msgspec.Struct):
    """The registration's total and the amount paid. `due_minor` is negative if a refund is due.

    `reference` is the payment reference for a bank transfer. `money` shows organizers the individual
    payments, as far as they are known. `returned_minor` was paid too, and has been refunded.
    `undecided_minor` is the refund for cancelled or cheaper tickets that the organizer can still decide to
    retain as a fee, except for `promised_minor` of it, which is refunded in any case. `fee_minor` is the part
    of the total that was retained.

    `refund_minor` is the whole refund due, also while an amount is due. Of it, `sending_minor` is with the
    bank or the provider, and `previous_holders_minor` belongs to previous holders. `reversible_minor` of the
    newest payment can be reversed as `mistaken`. A link shows no fees or refunds of previous holders.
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
    fee_minor: int | UnsetType = UNSET
    refund_minor: int | UnsetType = UNSET
    sending_minor: int | UnsetType = UNSET
    previous_holders_minor: int | UnsetType = UNSET
    reversible_minor: int | UnsetType = UNSET
    charged_back_minor: int | UnsetType = UNSET
    test_minor: int | UnsetType = UNSET
    previous_holders_due_minor: int | UnsetType = UNSET


@published_as("CardLeft")
class PassBalance(msgspec.Struct):
    """The visits of a pass, how many are left, and until when they are valid."""

    visits: int
    left: int
    valid_until: str


class EntryOut(msgspec.Struct):
    """A registration's entry in its event's draw."""

    id: str
    listed: bool
    place: int | None
    withdrawn: bool | UnsetType = UNSET


class RegistrationOut(msgspec.Struct, kw_only=True):
    """A registration. `arrival` is its position in the order of arrival: log generation and offset. In a
    search by e-mail address, `matching_seats` are that person's seats. Only organizers see `note` and
    `tags`. `practice`: the tickets were bought in test mode and are not valid at the door.
    Organizers see the id of the current holder's `order`."""

    id: str
    event: str
    status: str
    arrival: str
    items: list[TicketOut] = msgspec.field(name="seats")
    hold_deadline: str | None
    waitlist_ahead: int | None
    version: int
    decided_at: str
    changed_at: str | UnsetType = UNSET
    source: str | UnsetType = UNSET
    external_ref: str | UnsetType | None = UNSET
    erased: bool | UnsetType = UNSET
    matching_tickets: list[int] | UnsetType = msgspec.field(default=UNSET, name="matching_seats")
    contact: ContactOut | UnsetType | None = UNSET
    answers: dict[str, Answer] | UnsetType = UNSET
    form_version: int | UnsetType = UNSET
    metadata: dict[str, str] | UnsetType = UNSET
    metadata_authors: dict[str, Actor] | UnsetType = UNSET
    consents: list[ConsentOut] | UnsetType = UNSET
    order: str | UnsetType = UNSET
    payment: BalanceOut | UnsetType = UNSET
    test_mode: bool | UnsetType = msgspec.field(default=UNSET, name="practice")
    pass_state: PassBalance | UnsetType = msgspec.field(default=UNSET, name="card")
    booked_with: str | UnsetType = UNSET
    note: str | UnsetType = UNSET
    tags: list[str] | UnsetType = UNSET
    decline_note: str | UnsetType = UNSET
    seated_apart: bool | UnsetType = UNSET
    needs_mail_code: bool | UnsetType = UNSET
    entry: EntryOut | UnsetType = UNSET
    overdue_since: str | UnsetType = UNSET
    referral: str | UnsetType = UNSET


class FormerHolderOut(msgspec.Struct):
    """A previous holder, who transferred the whole registration and keeps their order."""

    order: str
    name: str
    email: str


class MissingAnswer(msgspec.Struct):
    """A required question without an answer."""

    question: str
    ticket_number: int | None = msgspec.field(name="seat")


class RegistrationView(msgspec.Struct):
    """A registration with its personal data. `contact` is null if that was erased. Only organizers see
    `former_holders`. The fields from `contact` to `consents` repeat those of `registration`."""

    registration: RegistrationOut
    contact: ContactOut | None
    erased: bool
    form_version: int
    answers: dict[str, Answer]
    metadata: dict[str, str]
    consents: list[ConsentOut]
    link: str | UnsetType = UNSET
    url: str | UnsetType = UNSET
    former_holders: list[FormerHolderOut] | UnsetType = UNSET
    join_url: str | UnsetType = UNSET
    decline_note: str | UnsetType = UNSET
    missing_answers: list[MissingAnswer] | UnsetType = UNSET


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
    payment: str | UnsetType = UNSET


class CheckedIn(msgspec.Struct):
    """A seat after a scan; `attendee` is null if the person was erased.

    `addons` are the categories of the ticket's add-ons that have a seat. `payment` is that of the whole
    registration, if the event has payments. `check_ins` has the check-ins on the event's lists.
    """

    registration: str
    ticket_number: int = msgspec.field(name="seat")
    ticket_type: str = msgspec.field(name="category")
    checked_in_at: str | None
    attendee: AttendeeOut | None
    decision: DecisionRef
    addons: list[str] | UnsetType = UNSET
    payment: BalanceOut | UnsetType = UNSET
    check_ins: list[CheckInsOut] | UnsetType = UNSET
    slots: list[str] | UnsetType = UNSET
    seat: str | UnsetType = msgspec.field(default=UNSET, name="spot")
    unanswered: list[str] | UnsetType = UNSET


class KeptInvoice(msgspec.Struct):
    """An invoice that must be retained by law. It is deleted after the day `until`."""

    number: str
    until: str


class NotReturned(msgspec.Struct):
    """An amount that has not been refunded. After an erasure, its payer can no longer be identified."""

    registration: str
    amount_minor: int
    currency: str


class KeptReference(msgspec.Struct, frozen=True):
    """A `reference` of a payment or an `external_ref` that an organizer sent. It is part of the log, and
    cannot be erased."""

    registration: str
    reference: str


class Erased(msgspec.Struct):
    """The erasure was accepted. The keys are destroyed a moment later; then the event's data about the
    person, and about those whom they registered, is unreadable. Only `kept_invoices` remain, for their
    retention period, and `kept_references`."""

    erased: bool
    event: str
    decision: DecisionRef
    idempotency_key: str | UnsetType = UNSET
    kept_invoices: list[KeptInvoice] | UnsetType = UNSET
    not_returned: list[NotReturned] | UnsetType = UNSET
    kept_references: list[KeptReference] | UnsetType = UNSET
    other_events: list[str] | UnsetType = UNSET
    inaccessible_events: int | UnsetType = UNSET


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
    return DecisionRef(
        decision.partition, decision.offset, format_timestamp(decision.log_time_ms), decision.rules_version
    )


def arrival_text(arrival: int) -> str:
    """An arrival number as text: generation and offset."""
    generation, offset = split_arrival(arrival)
    return f"{generation}.{offset}"


def registration_out(
    registration: Registration, signer: Signer | None, waitlist_ahead: int | None = None
) -> RegistrationOut:
    """Build the body of a registration without personal data or money.

    Ticket codes are included if a `signer` is given and the registration is confirmed.
    """
    confirmed = registration.status is RegistrationStatus.CONFIRMED
    deadline, entry = registration.hold_deadline_ms, registration.entry
    overdue_since_ms = registration.overdue_since_ms
    entry_body: EntryOut | UnsetType = UNSET
    if entry is not UNSET:
        entry_body = EntryOut(entry_id(registration.id), entry.listed, entry.place, entry.withdrew_late)
    return RegistrationOut(
        id=registration.id,
        event=registration.event,
        status=registration.status,
        arrival=arrival_text(registration.arrival),
        items=[
            _ticket_out(registration, ticket, signer if confirmed else None) for ticket in registration.items
        ],
        hold_deadline=None if deadline is None else format_timestamp(deadline),
        overdue_since=format_timestamp(overdue_since_ms) if overdue_since_ms else UNSET,
        waitlist_ahead=waitlist_ahead,
        version=registration.version,
        decided_at=format_timestamp(registration.decided_ms),
        test_mode=registration.is_test_mode or UNSET,
        needs_mail_code=needs_mail_code(registration) or UNSET,
        entry=entry_body,
    )


def _ticket_out(registration: Registration, ticket: Ticket, signer: Signer | None) -> TicketOut:
    body = TicketOut(
        ticket.number,
        ticket.ticket_type,
        Price(ticket.price_minor, ticket.currency),
        _ACTIVE if ticket.active else _CANCELLED,
        slot=ticket.slot,
        part_of=ticket.part_of,
        donation=ticket.donation,
        kept_days=ticket.kept_days,
    )
    if ticket.seat is not UNSET and registration.seat_of(ticket):
        body.seat, body.wished_seat = ticket.seat, ticket.wished_seat
    if ticket.arranged is not UNSET:
        body.arrangement = ticket.arranged.kind
    if ticket.passed_on is not UNSET:
        body.passed_on = True
    if ticket.addon is not UNSET:
        body.addon_to = ticket.addon.ticket
        if ticket.active:
            body.status = _ADDON_STATUS.get(ticket.addon.status, _ACTIVE)
    elif signer is not None and ticket.active and ticket.admits and not ticket.is_transferred:
        # The signed QR code covers the holder version, so a transfer invalidates it.
        body.ticket_code = signer.ticket_code(registration.event, ticket.number, ticket.holder)
    return body


def check_ins_out(ticket: Ticket) -> list[CheckInsOut] | UnsetType:
    """The check-ins of a ticket on the event's lists; unset if there are none."""
    check_ins = [
        CheckInsOut(check_in.list_key, check_in.times, format_timestamp(check_in.at_ms))
        for check_in in ticket.visits or ()
    ]
    return [check_in for check_in in check_ins if check_in.list] or UNSET


def attendee_out(registration: Registration, index: int, personal_data: PersonalData) -> AttendeeOut | None:
    """Return the attendee of the ticket at this index: its own holder, else the person whom the contact
    named, else the contact.

    Return None if that person was erased.
    """
    number = registration.items[index].number
    person = personal_data.person
    if number in personal_data.tickets:
        holder = personal_data.tickets[number]
        return None if holder is None else AttendeeOut(holder.name, holder.email)
    if person is None:
        return None
    attendee = person.attendees[index] if index < len(person.attendees) else None
    return AttendeeOut(attendee.name, attendee.email) if attendee else AttendeeOut(person.name, person.email)


def opening_balance_out(registration: Registration) -> BalanceOut | UnsetType:
    """The balance of a new registration."""
    if registration.payment is UNSET or not registration.items:
        return UNSET
    total_minor, paid_minor = recorded_amounts(registration)
    due_minor = total_minor - paid_minor
    method = registration.payment.method.value
    currency = registration.items[0].currency
    return BalanceOut(method, currency, total_minor, paid_minor, due_minor, payment_reference(registration))


def balance_out(registration: Registration, statement: Statement) -> BalanceOut | UnsetType:
    """Return the registration's balance, or `UNSET` if the event had no payment terms when it was made."""
    if registration.payment is UNSET or not registration.items:
        return UNSET
    balance = BalanceOut(
        registration.payment.method.value,
        statement.currency,
        statement.total_minor,
        statement.paid_minor,
        statement.balance_minor,
        payment_reference(registration),
        returned_minor=statement.refunded_minor or UNSET,
        fee_minor=statement.fee_minor or UNSET,
        charged_back_minor=statement.charged_back_minor or UNSET,
    )
    if registration.account and (test_payment_ids := registration.account.test_payments):
        balance.test_minor = (
            sum(line.held_minor for line in statement.payments if line.payment.id in test_payment_ids)
            or UNSET
        )
    if refund_minor := statement.refundable_minor:
        balance.refund_minor = refund_minor
        balance.undecided_minor = statement.undecided_minor + statement.promised_minor or UNSET
        balance.promised_minor = statement.promised_minor or UNSET
        balance.sending_minor = statement.sending_minor or UNSET
        balance.previous_holders_minor = (
            sum(line.refundable_minor for line in statement.payments if line.by_previous_holder) or UNSET
        )
    return balance


def add_organizer_balance(body: RegistrationOut, event: Event, registration: Registration) -> Statement:
    """Add the order id and the balance over all holders to `body`, and return the underlying statement."""
    statement = statement_of(event, registration)
    body.order, body.payment = order_of(registration), balance_out(registration, statement)
    if body.payment is not UNSET:
        others_minor = min(statement.due_minor, registration.others_debt_minor())
        body.payment.previous_holders_due_minor = others_minor or UNSET
    return statement


def add_holder_balance(body: RegistrationOut, event: Event, registration: Registration) -> None:
    """Add the money of the present holder. Call this after `add_details`: it hides an `external_ref` that
    may be from a previous holder's payment or refund."""
    statement = holder_statement([(event, registration)])
    body.payment = balance_out(registration, statement)
    if body.external_ref and registration.is_passed_on:
        holder_references = {
            line.payment.reference for line in statement.payments if not line.by_previous_holder
        }
        if body.external_ref not in holder_references:
            body.external_ref = None


def add_payments(body: RegistrationOut, statement: Statement, payers: Mapping[str, Person]) -> None:
    """Add the individual payments, which only organizers see. `payers` maps order ids to previous holders."""
    if body.payment is not UNSET:
        body.payment.money = [_money_out(line, payers) for line in statement.payments if line.held_minor]
        body.payment.reversible_minor = statement.reversible_minor or UNSET


def _money_out(line: PaymentLine, payers: Mapping[str, Person]) -> MoneyOut:
    payment = line.payment
    payer = payers.get(line.payment.payer)
    return MoneyOut(
        payment.source.value,
        line.held_minor,
        payment.reference,
        format_timestamp(payment.at_ms) if payment.at_ms else UNSET,
        payment.day or UNSET,
        line.refundable_minor or UNSET,
        line.by_previous_holder or UNSET,
        payment.id,
        UNSET if payer is None else AttendeeOut(payer.name, payer.email),
        bool(line.reversible_minor) or UNSET,
    )


def add_addon_positions(body: RegistrationOut, addons_ahead: Mapping[int, int]) -> None:
    """Add the waitlist position of each waiting add-on; `addons_ahead` is by ticket number."""
    if not addons_ahead:
        return
    for ticket in body.items:
        ticket.waitlist_ahead = addons_ahead.get(ticket.number, UNSET)


def add_details(
    body: RegistrationOut, registration: Registration, spec: EventSpec | None = None
) -> RegistrationOut:
    """Add check-ins, the source and the time of the last change.

    `spec` is the event's current one: a hold ends with the event, and the end may have moved.
    """
    if spec is not None and registration.hold_deadline_ms is not None:
        body.hold_deadline = format_timestamp(min(registration.hold_deadline_ms, spec.effective_end_ms()))
    if spec is not None and pass_terms_of(spec, registration):
        until = format_timestamp(valid_until_ms(spec, registration))
        body.pass_state = PassBalance(
            total_visits(spec, registration), visits_left(spec, registration), until
        )
    if spec is not None and (hall := hall_of(spec)):
        body.seated_apart = len(hall.groups(registration.reserved_seats().values())) > 1
    if registration.visit is not UNSET:
        body.booked_with = registration.visit.pass_id
    body.changed_at = format_timestamp(registration.changed_ms)
    body.source = registration.source.value
    body.referral = registration.referral
    body.external_ref = registration.external_ref
    for ticket_body, ticket in zip(body.items, registration.items, strict=True):
        ticket_body.checked_in_at = (
            None if ticket.checked_in_ms is None else format_timestamp(ticket.checked_in_ms)
        )
        ticket_body.check_ins = check_ins_out(ticket)
    return body


def add_attendees(body: RegistrationOut, personal_data: PersonalData) -> None:
    """Add attendees and their answers."""
    person = personal_data.person
    attendees: dict[int, AttendeeOut | None] = {}
    for index, ticket_body in enumerate(body.items):
        if ticket_body.addon_to is not UNSET:
            ticket_body.attendee, ticket_body.answers = attendees.get(ticket_body.addon_to), {}
            continue
        if ticket_body.number in personal_data.tickets:
            holder = personal_data.tickets[ticket_body.number]
            ticket_body.attendee = None if holder is None else AttendeeOut(holder.name, holder.email)
            ticket_body.answers = {} if holder is None else shown_answers(holder.answers)
            attendees[ticket_body.number] = ticket_body.attendee
            continue
        attendee = person.attendees[index] if person is not None and index < len(person.attendees) else None
        ticket_body.attendee = None if attendee is None else AttendeeOut(attendee.name, attendee.email)
        ticket_answers = person.ticket_answers if person is not None else []
        ticket_body.answers = shown_answers(ticket_answers[index] if index < len(ticket_answers) else None)
        attendees[ticket_body.number] = ticket_body.attendee


def restrict_to_ticket(body: RegistrationOut, number: int) -> None:
    """Leave only this ticket and its add-ons. Payments are between the contact and the organizer."""
    body.items = [ticket for ticket in body.items if number in (ticket.number, ticket.addon_to)]
    body.payment = UNSET
    if body.external_ref is not UNSET:
        body.external_ref = None


def restrict_to_attendee(body: RegistrationOut, number: int, personal_data: PersonalData) -> None:
    """For the link of a single ticket: show only this ticket, its add-ons and its attendee's data."""
    restrict_to_ticket(body, number)
    holder = personal_data.tickets.get(number)
    body.contact = contact_out(holder)
    body.erased = holder is None
    body.answers = {} if holder is None else shown_answers(holder.answers)
    body.metadata, body.metadata_authors = {}, UNSET
    body.consents = []
    body.decline_note = UNSET


def is_missing_details(registration: Registration, index: int, person: Person, spec: EventSpec) -> bool:
    """Return whether the ticket at `index` lacks a required attendee name or answer.

    The registration's first ticket and tickets with their own encrypted personal data are exempt.
    """
    ticket = registration.items[index]
    tickets = registration.tickets()
    if ticket.payload is not None or ticket not in tickets or registration.place_of(ticket.number) == 1:
        return False
    has_name = index < len(person.attendees) and person.attendees[index] is not None
    if (spec.attendee_names or registration.invitation) and not has_name and len(tickets) > 1:
        return True
    answers = (person.ticket_answers[index] if index < len(person.ticket_answers) else None) or {}
    ticket_types = registration.ticket_types_of(ticket.number)
    skipped = skipped_questions(spec.form.questions, answers)
    return any(
        question.required and question.key not in answers and question.scope is QuestionScope.TICKET
        for question in spec.form.questions
        if is_asked(question, ticket_types) and question.key not in skipped and not question.allow_later
    )


def hide_other_attendees(
    body: RegistrationOut, personal_data: PersonalData, registration: Registration
) -> None:
    """For requests with the contact's link: hide the answers of attendees who have their own link, and also
    the e-mail address of the new holder of a transferred ticket."""
    transferred = {ticket.number for ticket in registration.items if ticket.is_transferred}
    for ticket_body in body.items:
        if ticket_body.number in personal_data.tickets:
            ticket_body.answers = {}
            if isinstance(ticket_body.attendee, AttendeeOut) and ticket_body.number in transferred:
                ticket_body.attendee.email = None


def hide_former_tickets(body: RegistrationOut, registration: Registration) -> None:
    """Remove the tickets that had ended before the present holder received the registration."""
    former = {ticket.number for ticket in registration.items if ticket.is_of_former_holder}
    body.items = [ticket for ticket in body.items if ticket.number not in former]


def contact_out(person: Person | None) -> ContactOut | None:
    """The contact; None if it was erased."""
    return None if person is None else ContactOut(person.name, person.email, person.locale)


def consents_out(person: Person | None, decided_at: str) -> list[ConsentOut]:
    """Return the person's consents, using `decided_at` for any consent without a stored time."""
    consents = () if person is None else person.consents
    return [
        ConsentOut(
            consent.key,
            consent.version,
            consent.time or decided_at,
            consent.withdrawn or UNSET,
            consent.text or UNSET,
        )
        for consent in consents
    ]


def view_out(row: RegistrationOut) -> RegistrationView:
    """Wrap the result of `row_out`, and repeat its personal data beside it."""
    names = ("contact", "erased", "form_version", "answers", "metadata", "consents", "decline_note")
    return RegistrationView(row, **{name: getattr(row, name) for name in names})


def _decline_note(body: RegistrationOut, person: Person | None) -> str | UnsetType:
    """Return the organizer's note only while the registration is declined; a later approval voids it."""
    return (person.decline_note or UNSET) if person and body.status == "declined" else UNSET


def row_out(body: RegistrationOut, personal_data: PersonalData) -> RegistrationOut:
    """Add the contact, attendees, answers and consents to `body`, and return it."""
    add_attendees(body, personal_data)
    person = personal_data.person
    body.erased = person is None
    body.contact = contact_out(person)
    body.form_version = personal_data.form_version
    body.answers = {} if person is None else shown_answers(person.answers)
    body.metadata = {} if person is None else person.metadata
    body.metadata_authors = (person and person.metadata_authors) or UNSET
    body.consents = consents_out(person, body.decided_at)
    body.decline_note = _decline_note(body, person)
    return body
