"""The table of differences between versions of the business rules.

All state is derived from a log of commands, and replaying the log must reproduce the original decisions. So
every change of behaviour belongs to a rules version, which each partition of the log adopts separately.
Version 11 (the base version) and later ones share the same code, and differ only as listed here.

For example, version 13 added the field `Cancel.returned`. For a partition at version 12, `as_read_by` removes
that field, so the command is decided as the older release decided it. Where behaviour changed without a new
field, the rule asks `Context.has(Fix.…)`. Other code compares a version only with a member of `Since` or
`Fix`.
"""

from __future__ import annotations

from enum import Enum, unique
from typing import Any, Final

from msgspec import UNSET

from veltrix.domain.commands import (
    AddTicket,
    Approve,
    BeginRefund,
    Cancel,
    CancelEvent,
    ChangeAnswers,
    ChangeEvent,
    ChangeSeats,
    ChooseAddOn,
    Command,
    ConfirmPublication,
    CreateEvent,
    EndTicket,
    ErasePerson,
    FixRound,
    FollowEvent,
    IssueInvoice,
    JoinOccurrence,
    Move,
    MoveDay,
    RecordDispute,
    RecordPayment,
    RecordRefund,
    Register,
    RemoveAttendee,
    RestoreVat,
    ReturnMoney,
    ReturnVisit,
    ReversePayment,
    SettleAccount,
    Withdraw,
)
from veltrix.domain.draws.model import Draw
from veltrix.domain.events.event import (
    SETTINGS,
    Day,
    Discount,
    EventSpec,
    FullRefund,
    Question,
    QuestionKind,
    TicketType,
)
from veltrix.domain.events.programme import ProgrammeItem, SlotRow
from veltrix.domain.limits import BASE_RULES
from veltrix.domain.values import fields_of


class Since:
    """The first rules version of each feature that code outside the rules depends on.

    A partition adopts a version only after all processes support it. So a version also shows that no
    process of an older release will read a new kind of stored record.
    """

    REMINDERS: Final = 2
    TIME_CORRECTION: Final = 3  # log time can be corrected, and so move backwards
    VALUE_CHECKS: Final = 3  # a command with an invalid value is refused before it is decided
    HOLDS_END_WITH_EVENT: Final = 3
    GUEST_ENCRYPTION: Final = 4  # each guest's data has its own key
    TRANSFER_SPLITS_ORDER: Final = 4  # a transferred ticket becomes a separate registration
    WAITLIST_BY_POOL: Final = 4  # people wait only for the pools that lack seats
    TRANSFER_SPLITS_HOLD: Final = 6  # a ticket that awaits payment is split off by a transfer too
    TICKET_CLAIMS: Final = 7  # an attendee can enter their own data through a ticket's link
    GUEST_ADDRESSES: Final = 8  # a guest's e-mail address can be corrected
    BOOKING_INVOICES: Final = 9  # the decider no longer corrects an invoice for several occurrences
    REBOOKING: Final = 10  # a registration can move to another date
    JOURNAL: Final = 11  # the accounting journal
    INVITATIONS: Final = 11
    RESTORE_PRECAUTIONS: Final = 11  # a restore begins new ranges of invoice and ticket numbers
    MAIL_ACCOUNTS: Final = 11
    LEGAL_TEXTS: Final = 11
    RECORD_WEBHOOKS: Final = 11
    EXTENDED_RECURRENCE: Final = 11
    BOX_OFFICE: Final = 12  # a payment names its device, and may come from a card terminal
    DISPUTES: Final = 12  # chargebacks
    GUEST_LIST_IMPORTS: Final = 12  # imports map statuses and deduct partial payments
    ERASURE_WITHDRAWS_APPLICATIONS: Final = 12
    MESSAGE_PINS_AND_DATES: Final = 12
    TASK_WEBHOOKS: Final = 12
    SLOT_FILTER: Final = 13  # messages and bulk actions can select people by time slot
    TABLES: Final = 13  # seating plans can have tables
    CODES_SKIP_GROUPS: Final = 14
    TICKET_TYPE_LISTS: Final = 14  # messages and bulk actions can select several ticket types
    REBOOKING_KEEPS_HOLDERS: Final = 14  # a transferred ticket of a group ticket stays transferred
    COMPARED_DATA: Final = 14  # a change of personal data says whether the person would notice it
    NOTE_CHANGES: Final = 14
    STORED_VAT: Final = 15  # no process loses an event's VAT history
    LIST_COLUMNS: Final = 15  # a printed list can have several answers
    PRESENTATIONS: Final = 15  # every process limits who gets the join link and keeps presentation images
    MEMBERSHIPS: Final = 16  # membership lists, and ticket types that require one
    CERTIFICATES: Final = 16  # a print design can release certificates and require a number of days
    CLOSED_PERIODS: Final = 16  # cancelling several dates need not end their series
    FOLLOWERS: Final = 16  # and people who wait for a sale
    NAME_EXPIRY: Final = 16
    IMPORTS_WITHOUT_EMAIL: Final = 16
    NEWS: Final = 16  # messages without an event, and their category of mail
    SERIES_TEXTS: Final = 16  # an update of a series can bring texts that its source event does not get
    CONSENT_WORDINGS: Final = 16  # every process asks each wording of a question in a booking
    REFERRALS: Final = 16  # an order has a referral, and keeps its date of sale
    OVERTAKING: Final = 16  # an organizer can admit a party ahead of the waitlist


NEW_COMMANDS: Final[dict[type[Command], int]] = {
    FixRound: 12,
    FollowEvent: 13,
    ChangeSeats: 12,
    ConfirmPublication: 12,
    RecordDispute: Since.DISPUTES,
    RestoreVat: Since.STORED_VAT,
    EndTicket: 16,
}
"""The first version of each command that the base version lacks."""

NEW_FIELDS: Final[dict[type, dict[str, int]]] = {
    AddTicket: {"allowance": 12, "slot": 12},
    Approve: {"declined_person": 12, "ahead_of_waitlist": Since.OVERTAKING, "contact": Since.OVERTAKING},
    Cancel: {"returned": 13, "together": 15},
    CancelEvent: {"postponed_ms": 15},
    ErasePerson: {"applications": 12},
    RecordPayment: {"device": 12, "test": 13, "recovered": 14},
    IssueInvoice: {"others_paid_by_ticket": 14},
    ChangeAnswers: {"difference": Since.COMPARED_DATA},
    RemoveAttendee: {"withdraws_consent": 14},
    SettleAccount: {"test_payment": 13, "rates": Since.STORED_VAT, "address_lost": 15},
    ReversePayment: {"device": 12},
    RecordRefund: {"device": 12, "only_tickets": 12},
    BeginRefund: {"external": 12},
    ReturnVisit: {"usable_until_ms": 15},
    Withdraw: {"upcoming": 15, "by_giver": 15},
    ReturnMoney: {"from_day": 12, "elsewhere": 12, "unused": 13},
    Register: {
        "covered_minor": 12,
        "slots": 12,
        "seats": 12,
        "while_closed": 12,
        "paid_by": 12,
        "transferred": Since.REBOOKING_KEEPS_HOLDERS,
        "device": 12,
        "referral": Since.REFERRALS,
        "first_sold_ms": Since.REFERRALS,
        "member": Since.MEMBERSHIPS,
        "ahead_of_waitlist": Since.OVERTAKING,
    },
    TicketType: {
        "valid_days": 12,
        "withdrawn": 13,
        "admits": 13,
        "membership": Since.MEMBERSHIPS,
        "entry_hours": 16,
    },
    Discount: {"skips_groups": Since.CODES_SKIP_GROUPS},
    JoinOccurrence: {
        "discounts": 13,
        "terms": 13,
        "test_payments": 13,
        "shared_deadline_ms": 14,
        "ticket_terms": 15,
        "others_reversed_minor": 16,
    },
    ChooseAddOn: {"slot": 12},
    Move: {"slot": 12, "together": 12, "whole_type": 15, "member": Since.MEMBERSHIPS},
    MoveDay: {"unattended_before_seq": 16},
    ProgrammeItem: {"slots": 12, "next_date": 13},
    SlotRow: {"numbering": 13, "offsets": 14, "exclusive": 14, "min_people": 14, "surplus": 15},
    ChangeEvent: {
        "note": 12,
        "silent": 12,
        "rescheduling": 13,
        "keep_sold_vat": 14,
        "slot_note": 15,
        "unordered_before_seq": 15,
    },
    Draw: {"proves_winners": 12, "publishes_removals": 13},
    EventSpec: {
        setting.attribute: setting.since for setting in SETTINGS.values() if setting.since > BASE_RULES
    }
    | {"quantity_discounts": 12, "hall": 12, "postponed_ms": 14, "refund_cutoffs": 14, "abandoned": 15},
    Day: {"took_place": 15, "moved_minutes": 16},
    FullRefund: {"firm_until_ms": 15},
    Question: dict.fromkeys(
        ("help", "only_if", "minimum", "maximum", "min_age", "max_age", "allow_later"), 12
    )
    | {"blank_form": 13},
}
"""The first version of each field that was added to a command, to `EventSpec`, or to a part of that."""

NEW_QUESTION_KINDS: Final = {QuestionKind.YES_NO: 12, QuestionKind.FILE: 12}
"""The first version of each kind that the base version cannot read."""


@unique
class Fix(Enum):
    """A change in how existing commands are decided, from version `since`.

    Each member is a pair of `since` and `summary`, the label under which `veltrix doctor` lists the change.
    """

    # A ticket that was booked with a multi-visit pass stays linked to that pass after a transfer.
    TRANSFER_KEEPS_VISIT = 12, "transferred tickets that name their pass"
    DRAW_PROVES_WINNERS = 12, "draws that prove their winners"
    DRAW_PUBLISHES_REMOVALS = 13, "draws that publish every removed entry"
    DAY_TICKETS = 12, "day tickets with daily limits, whose sale ends with their days"
    # A changed order records the cancelled days that its new price already excludes as deducted.
    DEDUCTED_DAYS = 12, "notices of a cancelled day for free tickets that are upgraded"
    SWAP_KEEPS_INVOICE = 12, "swaps of add-ons without a new invoice"
    ANNOUNCED_CHANGES = 12, "announcements that say which time or place changed"
    FEES_ELSEWHERE = 12, "refund terms for tickets that were paid elsewhere"
    EXACT_PARTIAL_REFUND = 12, "exact partial refunds for cancelled events"
    COUNT_MAILBOX_REFUSALS = 12, "counting all orders refused for unpaid seats"
    UNIFORM_SALE_CHECKS = 13, "the same checks and prices for every way to a ticket"
    WITHDRAWN_TICKET_TYPES = 13, "taking a ticket type off sale at the box office too"
    RESCHEDULING = 13, "rescheduling, cancelling after the end, and events that span their slots"
    DOOR_KEEPS_FEES = 13, "refund terms at the box office"
    # Undoing a sale issues only a credit note, and no new invoice with a total of zero.
    REVERSAL_ONLY_CREDITS = 13, "undone sales without an invoice for nothing"
    BOOKING_BY_TRANSFER = 13, "one bank transfer for several dates"
    REBOOKING_KEEPS_TERMS = 13, "changes of date that keep codes, discounts and refund terms"
    DAY_REFUND_FOLLOWS_SLOTS = 13, "no refund of a day for entry times on other days"
    ANY_PRICE_STEP = 13, "passes and changes of date at any price step"
    REFUND_RELEASES_BUYER = 13, "no new charge for a refunded buyer when the new holder changes the date"
    CHECKOUT_PAYS_TICKETS_FIRST = 14, "online payments that cover transferred tickets before later add-ons"
    DONATION_IS_NO_TICKET = 14, "donations that use up no limit and need no draw or approval"
    SHARED_TRANSFER = 14, "one deadline for a booking's bank transfer, and changes of date before it arrives"
    GIFT_PASSES = 14, "passes with one visit, which holders can give away"
    VAT_CORRECTIONS = 14, "corrected VAT rates in the journal and on invoices"
    REAL_REFUNDS = 14, "no refunds of real money to test cards"
    POSTPONEMENT = 14, "postponing without a date, and moving an unattended event for 90 days"
    INVOICES_NAME_SLOTS = 14, "invoices that name each workshop and its day"
    UNIFORM_RETURNS = 14, "refunds that leave used group tickets and donations alone"
    SLOTS_OF_REFUNDED_DAYS = 14, "refunds of the remaining days that include their time slots"
    REFUNDS_STAY_LAPSED = 14, "lapsed refunds that stay lapsed when an event moves"
    MESSAGES_FOLLOW_EVENT = 14, "scheduled messages that move with their event"
    OCCURRENCE_SPANS_SLOTS = 14, "dates of a series that start with their first slot"
    UNKNOWN_TIMES = 15, "postponed events whose old date counts for nothing, and courses that pause"
    TICKET_REFUND_RIGHTS = 15, "the published refund terms for tickets that are granted after a move"
    SERVICE_FROM_JOINING = 15, "invoices whose period begins when a waiting buyer joins a course"
    OFFER_ENDS_AT_START = 15, "automatic refund offers that end at the event's new start"
    DONATION_IS_NO_FEE = 15, "kept donations that stay donations"
    DONOR_FREES_INVITATION = 15, "invitations that are free again once only a donation is left"
    EXTENSION_FOLLOWS_SLOTS = 15, "events that get their own times back when outer slots are gone"
    PRIVATE_GROUPS = 15, "groups that keep a private slot's smallest size, and move together"
    ONE_NOTICE = 15, "one mail when several tickets of an order are cancelled or moved"
    PASSES_OUTLAST_BREAKS = 15, "sales of passes that resume with new dates"
    VAT_KEEPS_SPLIT = 15, "VAT corrections that keep the split of earlier sales"
    CANCELLED_EVENT_MONEY_KEPT = 16, "keeping the money of a cancelled event"
    ATTENDANCE_BEFORE_PAUSE = 16, "entering attendance for the days before a course's pause"
    TRANSFER_KEEPS_SALE_DATE = 16, "transferred tickets that keep their date of sale"
    STAFF_GIVE_IDLE_SEATS = 16, "free seats that staff give out while the waitlist is paused"
    LOWERED_PRICES = 16, "lowered prices for tickets that have waited"
    DEADLINES_FROM_ENTRY = 16, "refund deadlines that count from each ticket's entry slot"
    TICKET_IS_HOLDERS = 16, "transferred tickets that the giver cannot take back"
    MONEY_STAYS_WITH_PAYER = 16, "donations and debts that stay with the payer after a transfer"
    RETURNS_AFTER_TRANSFER = 16, "returns of groups in which a seat was transferred"
    WAIVER_LOWERS_DONATIONS = 16, "waivers that lower donations first"
    DONATION_PAYS_NO_FEE = 16, "cancellations in which tickets and donations retain only their own money"
    POSTPONEMENT_IN_XML = 16, "electronic invoices that name a postponed event's planned date"
    DAYS_KEEP_PLAN = 16, "moved days that remember their planned start"
    LATE_WITHDRAWALS = 16, "withdrawing a consent after its event was cancelled"
    PAUSED_SLOTS = 16, "paused waitlists whose parties keep their claim to a time slot"

    def __init__(self, since: int, summary: str) -> None:
        self.since = since
        self.summary = summary


def as_read_by(version: int, command: Command) -> Command:
    """Return the command without the fields that were introduced after this rules version."""
    # Most commands set no field that was added after the base version, and need not be rebuilt.
    has_new_field = any(getattr(command, name) is not UNSET for name in NEW_FIELDS.get(type(command), ()))
    # These two commands contain an event's settings, in which newer fields may be nested.
    if has_new_field or isinstance(command, CreateEvent | ChangeEvent):
        command = _without_newer_fields(version, command)
    return command


def _without_newer_fields(version: int, value: Any) -> Any:
    """Rebuild the value recursively, so that the fields which this version lacks get their defaults."""
    if isinstance(value, tuple):
        return tuple(_without_newer_fields(version, item) for item in value)
    if not (fields := fields_of(type(value))):
        return value
    first_versions = NEW_FIELDS.get(type(value), {})
    known_fields = {
        field.name: _without_newer_fields(version, getattr(value, field.name))
        for field in fields
        if first_versions.get(field.name, 0) <= version
    }
    return type(value)(**known_fields)
