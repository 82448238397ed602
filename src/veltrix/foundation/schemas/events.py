"""The API bodies of events, and their conversion from `EventSpec`; `event_parsing` converts the other way.
Docstrings of the bodies are published in the OpenAPI description.

A new field of `EventIn` is `UNSET` by default. A request without it then keeps its fingerprint, and can be
retried across an upgrade.
"""

from __future__ import annotations

from typing import Annotated, Any, ClassVar, Final

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.domain import limits
from veltrix.domain.codes import locked_ticket_types
from veltrix.domain.events.change_aspects import ChangeAspect
from veltrix.domain.events.event import (
    SETTINGS,
    Change,
    Event,
    EventSpec,
    QuestionKind,
    QuestionScope,
    TicketType,
    WaitlistMode,
)
from veltrix.formats.encoding.encryption import KeyedHashes
from veltrix.formats.encoding.schema_names import published_as
from veltrix.formats.formatting.formats import format_iso_local
from veltrix.foundation.schemas.access_codes import (
    AccessCodeIn,
    AccessCodeOut,
    CodeBatchIn,
    CodeBatchOut,
    Instant,
    Key,
    access_codes_out,
    code_batches_out,
    format_closes_at,
    format_opens_at,
)
from veltrix.foundation.schemas.days import DayOut, DaysIn, Local, days_out
from veltrix.foundation.schemas.draws import DrawIn, DrawOut, draw_out
from veltrix.foundation.schemas.event_times import EventTimes
from veltrix.foundation.schemas.payment_methods import (
    PaymentIn,
    PaymentOut,
    QuantityDiscountBody,
    QuantityDiscounts,
    RefundStepBody,
    RefundSteps,
    TextOrString,
    TextOut,
    discounts_out,
    payment_out,
    text_out,
)
from veltrix.foundation.schemas.prices import PassTermsBody, PriceIn, TaxPartIn, TaxPartOut
from veltrix.foundation.schemas.registration_requests import Metadata
from veltrix.foundation.schemas.registration_responses import Price, format_timestamp
from veltrix.foundation.schemas.slots import EntryHoursBody
from veltrix.foundation.schemas.unsupported_pairs import unsupported_pairs
from veltrix.foundation.web.problems import Explained, translate_faults
from veltrix.foundation.web.read_only_fields import without_read_only

Count = Annotated[int, Meta(ge=0, le=limits.CAPACITY_MAX)]
Hours = Annotated[int, Meta(ge=1, le=limits.REMINDER_MAX_H)]
DEFAULT_LANGUAGE: Final = "en"


class PoolIn(msgspec.Struct, forbid_unknown_fields=True):
    """A named capacity, in seats."""

    key: Key
    capacity: Count


class RequiredMembership(msgspec.Struct, forbid_unknown_fields=True):
    """Only members of this membership list may order the category. Each may have `per_member` such tickets
    for one event; passes have no limit."""

    list_id: Annotated[str, Meta(min_length=1, max_length=64)] = msgspec.field(name="list")
    per_member: Annotated[int, Meta(ge=1, le=limits.TICKETS_PER_REGISTRATION_MAX)] = 1


@published_as("CategoryIn")
class TicketTypeIn(msgspec.Struct, forbid_unknown_fields=True, omit_defaults=True):
    """A kind of ticket. `pools` is optional if the event has only one pool.

    `addon_to` makes it an add-on, which is chosen with a ticket of one of these categories, or of any if the
    list is empty. An attendee can choose one add-on of each `group`. A `hidden` category is shown only after
    a code for it is entered. `after`: it is offered once that category is sold out or over. `tax_percent` is
    the tax included in the price. With `minimum_minor`, buyers choose their price from that amount up, and
    `price` is the usual price. `needs_code`: it requires an access code. `tax_parts` are parts of the price
    with another tax rate. Any amount paid beyond `worth_minor` is a donation. `card` makes it a pass: a
    ticket for several visits to other events. `needs_approval`: people apply for it.
    """

    key: Key
    title: TextOrString | None = None
    pools: Annotated[list[Key], Meta(max_length=limits.POOLS_PER_TICKET_TYPE_MAX)] = []
    price: PriceIn | None = None
    opens_at: Instant | None = None
    closes_at: Instant | None = None
    summary: TextOrString | None = None
    addon_to: Annotated[list[Key], Meta(max_length=limits.TICKET_TYPES_MAX)] | None = None
    group: Key | None = None
    hidden: bool = False
    after: Key | None = None
    tax_percent: Annotated[float, Meta(ge=0, le=100)] = 0.0
    minimum_minor: Annotated[int, Meta(ge=0, le=limits.PRICE_MAX_MINOR)] | None = None
    needs_code: bool = False
    tax_parts: Annotated[list[TaxPartIn], Meta(max_length=limits.TAX_PARTS_MAX)] = []
    worth_minor: Annotated[int, Meta(ge=0, le=limits.PRICE_MAX_MINOR)] | None = None
    pass_terms: PassTermsBody | None = msgspec.field(default=None, name="card")
    needs_approval: bool = False
    # The event days on which the ticket is valid. None means all, and an empty list only its time slots.
    days: Annotated[list[Key], Meta(max_length=limits.EVENT_DAYS_MAX)] | None = None
    # People per ticket: several for a group ticket, and 0 for a donation.
    admits: Annotated[int, Meta(ge=0, le=limits.TICKETS_PER_REGISTRATION_MAX)] = 1
    membership: RequiredMembership | None = None
    entry_hours: EntryHoursBody | None = None


class WindowIn(msgspec.Struct, forbid_unknown_fields=True, omit_defaults=True):
    """A span of time in which registration is open."""

    opens_at: Instant | None = None
    closes_at: Instant | None = None


class WaitlistIn(msgspec.Struct, forbid_unknown_fields=True):
    """A waitlist. `mode` says how new registrations and waiting ones share free seats."""

    size: Annotated[int, Meta(ge=1, le=limits.WAITLIST_MAX)]
    mode: WaitlistMode = WaitlistMode.STRICT
    promote_after_close: bool = False


class HoldsIn(msgspec.Struct, forbid_unknown_fields=True):
    """Seats are first held for `ttl_s` seconds."""

    ttl_s: Annotated[int, Meta(ge=limits.HOLD_TTL_MIN_S, le=limits.HOLD_TTL_MAX_S)]
    registrant_may_confirm: bool = True


class UnpaidLimitIn(msgspec.Struct, forbid_unknown_fields=True):
    """Limits the unpaid seats of one visitor. An order of the allowed size is always possible."""

    # The share of the event's seats that orders from one IP network may leave unpaid.
    network_percent: Annotated[int, Meta(ge=1, le=100)] = limits.UNPAID_NETWORK_PERCENT
    # The unpaid seats allowed for one e-mail address, including its `+` variants.
    mailbox_tickets: Annotated[int, Meta(ge=1, le=limits.TICKETS_PER_PERSON_MAX)] = msgspec.field(
        default=limits.UNPAID_MAILBOX_TICKETS, name="mailbox_seats"
    )


Age = Annotated[int, Meta(ge=0, le=limits.AGE_MAX_YEARS)]


class AnswerCondition(msgspec.Struct, forbid_unknown_fields=True):
    """The answer on which a question depends."""

    question: Key
    answers: Annotated[list[Key], Meta(min_length=1, max_length=limits.CHOICES_MAX)]


class QuestionIn(msgspec.Struct, forbid_unknown_fields=True, omit_defaults=True):
    """A question of the form. `categories`: it applies only to seats of these categories.

    A choice has a key and a text. Answers keep their choice when its text is corrected, and also when it is
    removed: it then moves to `former_choices`, which need not be sent.
    """

    key: Key
    label: TextOrString
    kind: QuestionKind = QuestionKind.TEXT
    scope: QuestionScope = QuestionScope.REGISTRATION
    required: bool = False
    choices: Annotated[dict[Key, TextOrString], Meta(max_length=limits.CHOICES_MAX)] = {}
    ticket_types: Annotated[list[Key], Meta(max_length=limits.TICKET_TYPES_MAX)] = msgspec.field(
        default_factory=list, name="categories"
    )
    former_choices: Annotated[dict[Key, TextOrString], Meta(max_length=limits.FORMER_CHOICES_MAX)] = {}
    help: TextOrString | None = None
    only_if: AnswerCondition | None = None
    minimum: float | None = None
    maximum: float | None = None
    min_age: Age | None = None
    max_age: Age | None = None
    # Whether a required file may be uploaded after ordering.
    allow_later: bool = False
    # The URL path of a PDF for people to fill in.
    blank_form: (
        Annotated[str, Meta(pattern=r"^/forms/[^/]+/[0-9a-f]{32}$", max_length=limits.TEXT_MAX_CHARS)] | None
    ) = None


class FormIn(msgspec.Struct, forbid_unknown_fields=True):
    """The questions. Increase `version` when they change."""

    version: Annotated[int, Meta(ge=1, le=1_000_000_000)] = 1
    min_version: Annotated[int, Meta(ge=1, le=1_000_000_000)] = 1
    questions: Annotated[list[QuestionIn], Meta(max_length=limits.QUESTIONS_MAX)] = []


class CheckInListIn(msgspec.Struct, forbid_unknown_fields=True, omit_defaults=True):
    """A list on which tickets are checked in separately, such as a day, a room or a workshop.

    It admits tickets of `categories`, and tickets with one of these add-ons; all tickets if that is empty.
    Each is admitted `times` times (0: unlimited) between `opens_at` and `closes_at`.
    """

    key: Key
    title: TextOrString | None = None
    ticket_types: Annotated[list[Key], Meta(max_length=limits.TICKET_TYPES_MAX)] = msgspec.field(
        default_factory=list, name="categories"
    )
    times: Annotated[int, Meta(ge=0, le=limits.CHECK_INS_PER_TICKET_MAX)] = 1
    opens_at: Instant | None = None
    closes_at: Instant | None = None


CheckInListsIn = Annotated[list[CheckInListIn], Meta(max_length=limits.CHECK_IN_LISTS_MAX)]


class SlotRowIn(msgspec.Struct, forbid_unknown_fields=True, omit_defaults=True):
    """Makes a programme item bookable, as `count` time slots."""

    key: Annotated[str, Meta(min_length=1, max_length=limits.SLOT_ROW_KEY_MAX_CHARS)]
    minutes: Annotated[int, Meta(ge=1, le=limits.SLOT_ROW_MINUTES_MAX)]
    capacity: Annotated[int, Meta(ge=1, le=limits.CAPACITY_MAX)]
    ticket_types: Annotated[list[Key], Meta(min_length=1, max_length=limits.TICKET_TYPES_MAX)] = (
        msgspec.field(name="categories")
    )
    count: Annotated[int, Meta(ge=1, le=limits.SLOT_ROW_MINUTES_MAX)] = 1
    place: TextOrString | None = None
    # Whether a ticket can book at most one slot of this row.
    once: bool = False
    # The weekdays on which the row exists (Monday is 1); empty for all.
    weekdays: Annotated[list[Annotated[int, Meta(ge=1, le=7)]], Meta(max_length=7)] = []
    # The numbers of the cancelled slots.
    closed: Annotated[list[Count], Meta(max_length=limits.SLOT_ROW_MINUTES_MAX)] = []
    day: Key | None = None
    # The numbers of the leading slots in order of time. An inserted slot gets a new, higher number.
    numbering: Annotated[list[Count], Meta(max_length=limits.SLOT_ROW_MINUTES_MAX)] = []
    # The minutes from the item's time to each slot's start; empty if the slots are consecutive.
    offsets: Annotated[
        list[Annotated[int, Meta(ge=0, le=limits.SLOT_ROW_MINUTES_MAX - 1)]],
        Meta(max_length=limits.SLOT_ROW_MINUTES_MAX),
    ] = []
    # Whether an order has its slot to itself. `min_people` is the smallest group for such a slot.
    exclusive: bool = False
    min_people: Annotated[int, Meta(ge=1, le=limits.TICKETS_PER_REGISTRATION_MAX)] = 1
    # The `closed` slots that were left over when the row's times were corrected.
    surplus: Annotated[tuple[int, ...], Meta(max_length=limits.SLOTS_MAX)] = ()


class ProgrammeItemIn(msgspec.Struct, forbid_unknown_fields=True, omit_defaults=True):
    """An item of the programme: on the event's first `day` or a later one, at a `time` of day. `details` name
    the speaker or the room."""

    time: Annotated[str, Meta(max_length=5, examples=["09:30"])]
    title: TextOrString
    details: TextOrString | None = None
    day: Annotated[int, Meta(ge=1, le=limits.PROGRAMME_DAYS_MAX)] = 1
    slots: SlotRowIn | None = None
    # Whether `time` is after the midnight that ends the day. None infers that from the time.
    next_date: bool | None = None


ProgrammeIn = Annotated[list[ProgrammeItemIn], Meta(max_length=limits.PROGRAMME_MAX)]


def _range_of(setting: str) -> Meta:
    return Meta(ge=SETTINGS[setting].least, le=SETTINGS[setting].most)


class EventIn(msgspec.Struct, forbid_unknown_fields=True, kw_only=True):
    """The settings of an event. Local times are in `time_zone`.

    It needs either `starts_at` and `ends_at`, or `days`, from which these follow. One ticket is valid on all
    days, and each day has its own check-in list, reminder and calendar entry.

    `reminders`: how many hours before the start attendees are reminded. Default: 24. Empty: never.
    `passing_on` and `returning`: whether attendees may transfer and cancel their tickets. Without
    `check_in_lists`, each ticket is checked in once for the whole event. Answers and notes are deleted
    `answers_kept_days` after the end. Default: never. `archived` events are listed separately in the console;
    this can also change after the event. With `returning_until`, tickets can be cancelled up to that many
    hours before the start. `refund_steps` set the refund, the earliest first; buyers keep the terms that
    applied at their purchase. Without steps, you decide each refund. Until `full_refund_until`, all who have
    registered so far can get a full refund; it is set for two weeks when the time or venue of a paid event
    changes. `languages`: those of its pages and mails. Default: all available. With `attendee_names`, the
    event's page asks for the attendee of each ticket. Only you see `metadata`.
    """

    REQUIRED_UNLESS: ClassVar[dict[str, str]] = {"starts_at": "days", "ends_at": "days", "pools": "hall"}

    slug: Annotated[str, Meta(min_length=1, max_length=limits.SLUG_MAX_CHARS, examples=["summer-party"])]
    title: TextOrString
    time_zone: Annotated[str, Meta(min_length=1, max_length=64, examples=["Europe/Berlin"])]
    starts_at: Local | UnsetType = UNSET
    ends_at: Local | UnsetType = UNSET
    pools: Annotated[list[PoolIn], Meta(min_length=1, max_length=limits.POOLS_MAX)] = []
    ticket_types: Annotated[list[TicketTypeIn], Meta(min_length=1, max_length=limits.TICKET_TYPES_MAX)] = (
        msgspec.field(name="categories")
    )
    description: TextOrString | None = None
    venue: TextOrString | None = None
    windows: Annotated[list[WindowIn], Meta(max_length=limits.WINDOWS_MAX)] = []
    tickets_per_registration: Annotated[int, _range_of("seats_per_registration")] = msgspec.field(
        default=limits.TICKETS_PER_REGISTRATION, name="seats_per_registration"
    )
    tickets_per_person: Annotated[int, _range_of("seats_per_person")] | None = msgspec.field(
        default=None, name="seats_per_person"
    )
    one_per_email: bool = False
    waitlist: WaitlistIn | None = None
    holds: HoldsIn | None = None
    form: FormIn = msgspec.field(default_factory=FormIn)
    access_codes: Annotated[list[AccessCodeIn], Meta(max_length=limits.ACCESS_CODES_MAX)] = []
    reminders: Annotated[list[Hours], Meta(max_length=limits.REMINDERS_MAX)] | None = None
    code_batches: Annotated[list[CodeBatchIn], Meta(max_length=limits.CODE_BATCHES_MAX)] | UnsetType = UNSET
    payment: PaymentIn | UnsetType | None = UNSET
    passing_on: bool | UnsetType = UNSET
    returning: bool | UnsetType = UNSET
    check_in_lists: CheckInListsIn | UnsetType = UNSET
    answers_kept_days: Annotated[int, _range_of("answers_kept_days")] | None = None
    unpaid_limit: UnpaidLimitIn | UnsetType | None = UNSET
    # Whether bank transfers are due before the start, and are not offered in the last days.
    transfers_in_time: bool | UnsetType = UNSET
    # Whether an addition to a paid invoice gets an invoice of its own.
    separate_invoices: bool | UnsetType = UNSET
    transfer_grace_days: Annotated[int, _range_of("transfer_grace_days")] | UnsetType = UNSET
    # Whether late joiners pay only for the remaining days.
    prorated: bool | UnsetType = UNSET
    hall: str | UnsetType | None = UNSET
    choose_seats: bool | UnsetType = msgspec.field(default=UNSET, name="choose_spots")
    quantity_discounts: QuantityDiscounts | UnsetType = UNSET
    programme: ProgrammeIn | UnsetType = UNSET
    archived: bool = False
    returning_until: Annotated[int, _range_of("returning_until")] | None = None
    refund_steps: RefundSteps | UnsetType = UNSET
    full_refund_until: str | UnsetType | None = UNSET
    languages: Annotated[list[str], Meta(max_length=limits.LANGUAGES_MAX)] | UnsetType = UNSET
    attendee_names: bool = False
    invited_only: bool | UnsetType = UNSET
    # With `invited_only`: whether strangers see no venue, description or programme.
    hides_details: bool | UnsetType = UNSET
    # Whether an address that has applied or registered cannot apply again.
    one_application: bool | UnsetType = UNSET
    needs_approval: bool | UnsetType = UNSET
    approval_days: Annotated[int, _range_of("approval_days")] | UnsetType = UNSET
    metadata: Metadata | UnsetType = UNSET
    days: DaysIn | UnsetType = UNSET
    join_url: Annotated[str, Meta(max_length=limits.JOIN_URL_MAX_CHARS)] | UnsetType | None = UNSET
    draw: DrawIn | UnsetType | None = UNSET
    # For a change of time or venue: a public note, and whether to `notify` the attendees.
    change_note: Annotated[str, Meta(max_length=limits.CHANGE_NOTE_MAX_CHARS)] | UnsetType = UNSET
    notify: bool | UnsetType = UNSET
    # For a change: whether new VAT rates apply only to later sales.
    keep_sold_vat: bool | UnsetType = UNSET


class AnnouncedChange(msgspec.Struct):
    """An announced change of time or place, with the previous values."""

    aspect: ChangeAspect
    changed_at: str
    note: str
    day: str | None
    starts_at: str
    ends_at: str
    venue: TextOut | None


class PoolOut(msgspec.Struct):
    """A named capacity, in seats."""

    key: str
    capacity: int


@published_as("CategoryOut")
class TicketTypeOut(msgspec.Struct, omit_defaults=True):
    """A kind of ticket."""

    key: str
    title: TextOut
    pools: list[str]
    price: Price
    opens_at: str | None
    closes_at: str | None
    summary: TextOut | None
    addon_to: list[str] | None
    group: str | None
    hidden: bool
    after: str | None
    tax_percent: float
    minimum_minor: int | None
    needs_code: bool
    tax_parts: list[TaxPartOut]
    worth_minor: int | None
    pass_terms: PassTermsBody | None = msgspec.field(name="card")
    needs_approval: bool
    days: list[str] | UnsetType = UNSET
    admits: int = 1
    membership: RequiredMembership | None = None
    entry_hours: EntryHoursBody | None = None

    @property
    def is_donation(self) -> bool:
        return not self.admits

    @property
    def is_for_people(self) -> bool:
        """Whether it is neither an add-on nor a donation."""
        return self.addon_to is None and self.admits > 0


class WindowOut(msgspec.Struct):
    """A span of time in which registration is open."""

    opens_at: str | None
    closes_at: str | None


class WaitlistOut(msgspec.Struct):
    """A waitlist."""

    size: int
    mode: WaitlistMode
    promote_after_close: bool


class HoldsOut(msgspec.Struct):
    """Seats are first held for `ttl_s` seconds."""

    ttl_s: int
    registrant_may_confirm: bool


class UnpaidLimitOut(msgspec.Struct):
    """The limit on the unpaid seats of one visitor."""

    network_percent: int
    mailbox_tickets: int = msgspec.field(name="mailbox_seats")


class QuestionOut(msgspec.Struct, omit_defaults=True):
    """A question of the form."""

    key: str
    label: TextOut
    kind: QuestionKind
    scope: QuestionScope
    required: bool
    choices: dict[str, TextOut]
    ticket_types: list[str] = msgspec.field(name="categories")
    former_choices: dict[str, TextOut]
    help: TextOut | None = None
    only_if: AnswerCondition | None = None
    minimum: float | None = None
    maximum: float | None = None
    min_age: Age | None = None
    max_age: Age | None = None
    allow_later: bool = False
    blank_form: str | None = None


class FormOut(msgspec.Struct):
    """The questions, with their version."""

    version: int
    min_version: int
    questions: list[QuestionOut]


class CheckInListOut(msgspec.Struct):
    """A list on which tickets are checked in separately."""

    key: str
    title: TextOut
    ticket_types: list[str] = msgspec.field(name="categories")
    times: int
    opens_at: str | None
    closes_at: str | None


class SlotRowOut(msgspec.Struct, omit_defaults=True):
    """The time slots of a programme item."""

    key: str
    minutes: int
    capacity: int
    ticket_types: list[str] = msgspec.field(name="categories")
    count: int
    place: TextOut | None
    once: bool
    weekdays: list[int]
    closed: list[int]
    day: str | None
    numbering: list[int] = []
    offsets: list[int] = []
    exclusive: bool = False
    min_people: int = 1
    surplus: tuple[int, ...] = ()


class ProgrammeItemOut(msgspec.Struct):
    """An item of the programme."""

    time: str
    title: TextOut
    details: TextOut | None
    day: int
    slots: SlotRowOut | UnsetType = UNSET
    next_date: bool | UnsetType = UNSET


class EventOut(msgspec.Struct, EventTimes, kw_only=True):
    """An event. Only its organizer sees access codes and `join_url`.

    `start_time` and `end_time` are `starts_at` and `ends_at` with their UTC offsets.
    """

    id: str
    organizer: str
    slug: str
    status: str
    version: int
    title: TextOut
    description: TextOut | None
    venue: TextOut | None
    online: bool
    time_zone: str
    starts_at: str
    ends_at: str
    start_time: str
    end_time: str
    pools: list[PoolOut]
    ticket_types: list[TicketTypeOut] = msgspec.field(name="categories")
    windows: list[WindowOut]
    tickets_per_registration: int = msgspec.field(name="seats_per_registration")
    tickets_per_person: int | None = msgspec.field(name="seats_per_person")
    one_per_email: bool
    waitlist: WaitlistOut | None
    holds: HoldsOut | None
    form: FormOut
    needs_access_code: bool
    reminders: list[int] | None
    created_at: str
    changed_at: str
    url: str
    payment: PaymentOut | None
    passing_on: bool
    returning: bool
    check_in_lists: list[CheckInListOut]
    answers_kept_days: int | None
    archived: bool
    returning_until: int | None
    refund_steps: list[RefundStepBody]
    full_refund_until: str | None
    languages: list[str]
    attendee_names: bool
    invited_only: bool
    hides_details: bool
    one_application: bool
    needs_approval: bool
    approval_days: int
    programme: list[ProgrammeItemOut]
    series: str | None
    transfers_in_time: bool
    separate_invoices: bool
    transfer_grace_days: int
    prorated: bool
    choose_seats: bool = msgspec.field(name="choose_spots")
    quantity_discounts: list[QuantityDiscountBody] = []
    days: list[DayOut] = []
    draw: DrawOut | None = None
    postponed_at: str | UnsetType = UNSET
    undated: bool | UnsetType = UNSET
    held_days: list[str] | UnsetType = UNSET
    access_codes: list[AccessCodeOut] | UnsetType = UNSET
    code_batches: list[CodeBatchOut] | UnsetType = UNSET
    metadata: dict[str, str] | UnsetType = UNSET
    join_url: str | UnsetType | None = UNSET
    hall: str | UnsetType = UNSET
    unpaid_limit: UnpaidLimitOut | UnsetType | None = UNSET
    changes: list[AnnouncedChange] | UnsetType = UNSET
    warnings: list[Explained] | UnsetType = UNSET


class EventPage(msgspec.Struct):
    """A page of events."""

    items: list[EventOut]
    next_cursor: str | None


def event_out(
    event: Event,
    url: str,
    code_uses: dict[str, int] | None = None,
    *,
    full: bool = False,
    hashes: KeyedHashes | None = None,
) -> EventOut:
    """Build an event's API body.

    `full` adds what only the organizer sees: access codes (their texts need `hashes`), hidden ticket types
    and metadata.
    """
    spec = event.spec
    hidden = set() if full else hidden_pools(spec)
    body = EventOut(
        id=event.id,
        organizer=event.organizer,
        slug=spec.slug,
        status=event.status.value,
        version=event.version,
        title=text_out(spec.title),
        description=None if spec.description is None else text_out(spec.description),
        venue=None if spec.venue is None else text_out(spec.venue),
        online=spec.join_url is not None,
        time_zone=spec.time_zone,
        starts_at=spec.starts_local,
        ends_at=spec.ends_local,
        start_time=format_iso_local(spec.planned_start_ms(), spec.time_zone),
        end_time=format_iso_local(spec.planned_end_ms(), spec.time_zone),
        pools=[PoolOut(pool.key, pool.capacity) for pool in spec.pools if pool.key not in hidden],
        ticket_types=[_ticket_type_out(kind) for kind in spec.ticket_types if full or not kind.hidden],
        windows=[WindowOut(format_opens_at(window), format_closes_at(window)) for window in spec.windows],
        waitlist=_waitlist_out(spec),
        holds=None if spec.holds is None else HoldsOut(spec.holds.ttl_s, spec.holds.registrant_may_confirm),
        form=_form_out(spec),
        # The empty key stands for the whole event.
        needs_access_code="" in locked_ticket_types(spec),
        reminders=None if spec.reminders is None else list(spec.reminders),
        payment=payment_out(spec.payment),
        check_in_lists=_check_in_lists_out(spec),
        languages=list(spec.languages),
        refund_steps=[RefundStepBody(step.hours, step.percent) for step in spec.refund_steps],
        full_refund_until=None if spec.full_refund is None else format_timestamp(spec.full_refund.until_ms),
        programme=_programme_out(spec),
        days=days_out(spec.days),
        draw=draw_out(spec.draw),
        postponed_at=format_timestamp(spec.postponed_ms) if spec.postponed_ms else UNSET,
        undated=not spec.has_date() or UNSET,
        held_days=[day.key for day in spec.held_days()] or UNSET,
        series=None if spec.series is None else spec.series.id,
        created_at=format_timestamp(event.created_ms),
        changed_at=format_timestamp(event.changed_ms),
        url=url,
        **{setting.attribute: getattr(spec, setting.attribute) for setting in SETTINGS.values()},
    )
    body.quantity_discounts = discounts_out(spec, {ticket_type.key for ticket_type in body.ticket_types})
    if full and event.changes:
        body.changes = [_change_out(change) for change in event.changes]
    return _with_private_fields(body, spec, code_uses, hashes) if full else body


def hidden_pools(spec: EventSpec) -> set[str]:
    """Return the keys of the pools that only hidden ticket types use."""
    shown = {
        pool for ticket_type in spec.ticket_types if not ticket_type.hidden for pool in ticket_type.pools
    }
    return {pool for ticket_type in spec.ticket_types for pool in ticket_type.pools} - shown


def _change_out(change: Change) -> AnnouncedChange:
    at = format_timestamp(change.at_ms)
    venue = text_out(change.venue) if change.venue else None
    return AnnouncedChange(
        change.aspect, at, change.note, change.day, change.starts_local, change.ends_local, venue
    )


def _with_private_fields(
    body: EventOut, spec: EventSpec, code_uses: dict[str, int] | None, hashes: KeyedHashes | None
) -> EventOut:
    body.access_codes = access_codes_out(spec, code_uses, hashes)
    body.code_batches = code_batches_out(spec, code_uses)
    body.metadata = dict(spec.metadata)
    body.join_url = spec.join_url
    body.hall = spec.hall or UNSET
    body.warnings = translate_faults(unsupported_pairs(spec), "en") or UNSET
    limit = spec.unpaid_limit
    body.unpaid_limit = (
        None if limit is None else UnpaidLimitOut(limit.network_percent, limit.mailbox_tickets)
    )
    return body


def _ticket_type_out(ticket_type: TicketType) -> TicketTypeOut:
    terms, hours = ticket_type.membership, ticket_type.entry_hours
    return TicketTypeOut(
        ticket_type.key,
        text_out(ticket_type.title),
        list(ticket_type.pools),
        Price(ticket_type.price_minor, ticket_type.currency),
        format_opens_at(ticket_type.window),
        format_closes_at(ticket_type.window),
        None if ticket_type.summary is None else text_out(ticket_type.summary),
        None if ticket_type.addon_to is None else list(ticket_type.addon_to),
        ticket_type.group,
        ticket_type.hidden,
        ticket_type.after,
        ticket_type.tax_bp / 100,
        ticket_type.minimum_minor,
        ticket_type.needs_code,
        [
            TaxPartOut(text_out(part.title), part.price_minor, part.rate_bp / 100)
            for part in ticket_type.tax_parts
        ],
        ticket_type.worth_minor,
        None
        if ticket_type.pass_terms is None
        else PassTermsBody(
            ticket_type.pass_terms.visits,
            ticket_type.pass_terms.months,
            ticket_type.pass_terms.visit_ticket_type,
        ),
        ticket_type.needs_approval,
        days=UNSET if ticket_type.valid_days is None else list(ticket_type.valid_days),
        admits=ticket_type.admits,
        membership=None if terms is None else RequiredMembership(terms.list_id, terms.per_member),
        entry_hours=None if hours is None else EntryHoursBody(hours.starts, hours.ends),
    )


def _waitlist_out(spec: EventSpec) -> WaitlistOut | None:
    waitlist = spec.waitlist
    if waitlist is None:
        return None
    return WaitlistOut(waitlist.size, waitlist.mode, waitlist.promote_after_close)


def _check_in_lists_out(spec: EventSpec) -> list[CheckInListOut]:
    return [
        CheckInListOut(
            check_in_list.key,
            text_out(check_in_list.title),
            list(check_in_list.ticket_types),
            check_in_list.times,
            format_opens_at(check_in_list.window),
            format_closes_at(check_in_list.window),
        )
        for check_in_list in spec.check_in_lists
    ]


def _programme_out(spec: EventSpec) -> list[ProgrammeItemOut]:
    return [
        ProgrammeItemOut(
            item.time,
            text_out(item.title),
            None if item.details is None else text_out(item.details),
            item.day,
            UNSET if item.slots is None else msgspec.convert(msgspec.to_builtins(item.slots), SlotRowOut),
            UNSET if item.next_date is None else item.next_date,
        )
        for item in spec.programme
    ]


def _form_out(spec: EventSpec) -> FormOut:
    questions = [
        QuestionOut(
            question.key,
            text_out(question.label),
            question.kind,
            question.scope,
            question.required,
            {key: text_out(text) for key, text in question.choices.items()},
            list(question.asked_with),
            {key: text_out(text) for key, text in (question.former or {}).items()},
            None if question.help is None else text_out(question.help),
            msgspec.convert(question.only_if, AnswerCondition | None, from_attributes=True),
            question.minimum,
            question.maximum,
            question.min_age,
            question.max_age,
            question.allow_later,
            question.blank_form,
        )
        for question in spec.form.questions
    ]
    return FormOut(spec.form.version, spec.form.min_version, questions)


def editable_fields(event: Event) -> dict[str, Any]:
    """Return the event as its organizer would send it, as the base of a merge patch."""
    shown = msgspec.to_builtins(event_out(event, "", full=True))
    return dict(without_read_only(shown, EventIn, EventOut))
