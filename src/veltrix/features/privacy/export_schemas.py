"""The response body of an export of a person's data, which `data_export.py` builds.

`Kept…` means "stored about the person".
"""

from __future__ import annotations

from enum import StrEnum

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.domain.accounts.account import MoneySource
from veltrix.domain.events.event import EventSpec
from veltrix.features.messaging.message_schemas import MessageWords
from veltrix.formats.encoding.encryption import Answer as FormAnswer
from veltrix.formats.encoding.encryption import Person
from veltrix.formats.encoding.schema_names import published_as
from veltrix.foundation.schemas.registration_requests import Buyer
from veltrix.foundation.schemas.registration_responses import (
    CheckInsOut,
    Price,
    RegistrationOut,
    format_timestamp,
)
from veltrix.ports.notification.settings import Suppression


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

    @classmethod
    def of(cls, suppression: Suppression) -> KeptChoice:
        return cls(suppression.category, suppression.reason.value, format_timestamp(suppression.created_ms))


@published_as("KeptSeat")
class KeptTicket(msgspec.Struct):
    """A seat of the person in somebody else's registration."""

    registration: str
    registration_status: str
    number: int
    ticket_type: str = msgspec.field(name="category")
    price: Price
    status: str
    ticket_code: str | None = msgspec.field(name="ticket")
    checked_in_at: str | None
    name: str
    email: str | None
    answers: dict[str, FormAnswer]
    seat: str | msgspec.UnsetType = msgspec.field(default=msgspec.UNSET, name="spot")
    check_ins: list[CheckInsOut] | UnsetType = UNSET


class KeptNote(msgspec.Struct):
    """An organizer's note and tags, as they were from this time on."""

    registration: str
    changed_at: str
    text: str
    tags: list[str]


class PersonInvoice(msgspec.Struct):
    """An invoice that the person asked for, with the address and the attendees on it. `number` and `date` are
    null before it is issued, and `buyer` after it was deleted."""

    registration: str
    number: str | None
    date: str | None
    cancels: bool
    total_minor: int
    currency: str
    buyer: Buyer | None
    attendees: list[str]
    kept_until: str | None
    buyer_email: str | None


class KeptPayment(msgspec.Struct):
    """A payment of the person, or a refund as a negative amount. It may be for transferred tickets."""

    registration: str
    amount_minor: int
    currency: str
    source: MoneySource
    reference: str
    recorded_at: str | None
    event: str


class AccountOrigin(StrEnum):
    """Why an account is stored: a payment came from it, it was entered for refunds, a refund came back from
    it, or it is in a refund file."""

    PAYMENT = "payment"
    ENTERED = "entered"
    RETURNED = "returned"
    REFUND_FILE = "refund_file"


class KeptBankAccount(msgspec.Struct, frozen=True):
    """A bank account of the person. `text` is that of the bank transfer that came from it."""

    origin: AccountOrigin
    holder: str
    iban: str
    text: str = ""


class KeptUnmatchedPayment(msgspec.Struct):
    """A payment of the person that waits for the organizer's decision, or was dismissed."""

    amount_minor: int
    currency: str
    day: str | None
    name: str
    account: str
    text: str


class KeptWalletDevice(msgspec.Struct):
    """A phone that is notified when one of the person's tickets changes."""

    registration: str
    ticket_number: int = msgspec.field(name="seat")
    device: str
    push_token: str


class KeptMail(msgspec.Struct):
    """A mail that is stored with its text, such as "My tickets". The text is left out, because its links open
    the person's registrations."""

    email: str
    subject: str
    created_at: str


class KeptInvitation(msgspec.Struct):
    """The person's invitation to the event. If they accepted it, they have a registration."""

    name: str
    email: str
    locale: str
    message: str
    companions: int
    invited_at: str
    reminders: int
    declined_at: str | None


class KeptEvent(msgspec.Struct):
    """What one event stores about the person. `person` is the keyed hash of their address there; `seats` are
    theirs in other people's registrations. Only organizers see `notes`."""

    event: str
    title: str
    person: str
    registrations: list[RegistrationOut]
    decisions: list[KeptDecision]
    notices: list[KeptNotice]
    tickets: list[KeptTicket] = msgspec.field(default_factory=list, name="seats")
    notes: list[KeptNote] = []
    invoices: list[PersonInvoice] = []
    invitation: KeptInvitation | UnsetType = UNSET
    starts_at: str | None = None


def start_of(spec: EventSpec) -> str | None:
    """Return when an event starts; None if it is postponed or sells passes."""
    if spec.sells_passes or not spec.has_date():
        return None
    return format_timestamp(spec.planned_start_ms())


class KeptFile(msgspec.Struct):
    """A file that the person sent as an answer."""

    answer: str
    content: bytes | None


class PersonRecord(msgspec.Struct):
    """Something about the person that belongs to no order."""

    kind: str
    id: str
    title: str
    name: str
    created_at: str
    last_day: str | None = None
    details: dict[str, str] = {}


class PersonExport(msgspec.Struct):
    """Everything that is stored about a person. An export by a link has no `mails` and no `records`."""

    organizer: str
    email: str | None
    exported_at: str
    events: list[KeptEvent]
    choices: list[KeptChoice]
    bounced: bool
    payments: list[KeptPayment] = []
    bank_accounts: list[KeptBankAccount] = []
    unmatched_payments: list[KeptUnmatchedPayment] = []
    wallet_devices: list[KeptWalletDevice] = []
    mails: list[KeptMail] = []
    files: list[KeptFile] = []
    records: list[PersonRecord] = []

    @property
    def is_empty(self) -> bool:
        return not any(part for part in msgspec.structs.astuple(self) if isinstance(part, list))

    def of_event(self, event: str) -> KeptEvent:
        return next(kept for kept in self.events if kept.event == event)
