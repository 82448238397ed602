"""Events as JSON: the bodies that organizers send and read, and their conversion from and to `EventSpec`.

Fields of `EventIn` that are `UNSET` by default were added after the first release. Without them a request has
the same fingerprint as before, so that it can be repeated across an upgrade.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Annotated, Any, Final

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.domain import limits
from veltrix.domain.codes import locked_categories
from veltrix.domain.event import (
    CardTerms,
    Category,
    CheckInList,
    Event,
    EventSpec,
    Form,
    Holds,
    PoolSpec,
    ProgrammeItem,
    Question,
    QuestionKind,
    QuestionScope,
    RefundStep,
    TaxPart,
    Text,
    Waitlist,
    WaitlistMode,
    Window,
)
from veltrix.domain.event_validation import Fault
from veltrix.domain.languages import best_tag, tag_of
from veltrix.encoding.encryption import KeyedHashes
from veltrix.formatting.formats import local_time
from veltrix.formatting.time_zones import time_zone_of
from veltrix.ports.queries import EventView
from veltrix.schemas.access_codes import (
    AccessCodeIn,
    AccessCodeOut,
    CodeBatchIn,
    CodeBatchOut,
    Instant,
    Key,
    access_codes_of,
    access_codes_out,
    closes,
    code_batches_of,
    code_batches_out,
    opens,
    window_of,
)
from veltrix.schemas.payment_methods import (
    PaymentIn,
    PaymentOut,
    RefundStepBody,
    RefundSteps,
    TextIn,
    TextOut,
    Words,
    full_refund_of,
    payment_of,
    payment_out,
)
from veltrix.schemas.prices import CardBody, PriceIn, TaxPartIn, TaxPartOut
from veltrix.schemas.registration_requests import Metadata, check_texts, escaped
from veltrix.schemas.registration_responses import Price, time_of
from veltrix.web.problems import FaultAt

Count = Annotated[int, Meta(ge=0, le=limits.CAPACITY_MAX)]
Local = Annotated[str, Meta(max_length=40, examples=["2027-05-01T10:00"])]
Limit = Annotated[int, Meta(ge=1, le=1_000_000)]
Hours = Annotated[int, Meta(ge=1, le=limits.REMINDER_MAX_H)]
DEFAULT_LANGUAGE: Final = "en"


class PoolIn(msgspec.Struct, forbid_unknown_fields=True):
    """A named capacity, in seats."""

    key: Key
    capacity: Count


class CategoryIn(msgspec.Struct, forbid_unknown_fields=True, omit_defaults=True):
    """A kind of ticket. `pools` is optional if the event has only one pool.

    `addon_to` makes it an add-on, which is chosen with a ticket of one of these categories, or of any if the
    list is empty. An attendee can choose one add-on of each `group`. A `hidden` category is shown to people
    who enter a code for it. `after`: it is offered once that category is sold out or over. `tax_percent` is
    the tax contained in the price. With `minimum_minor`, people choose what they pay, from that amount on,
    and `price` is the usual price. `needs_code`: only people with a code for it can have it. `tax_parts` of
    the price have another tax. What somebody pays beyond `worth_minor` is a donation. `card` makes it
    a ticket for several visits to other events.
    """

    key: Key
    title: Words | None = None
    pools: Annotated[list[Key], Meta(max_length=limits.POOLS_PER_CATEGORY_MAX)] = []
    price: PriceIn | None = None
    opens_at: Instant | None = None
    closes_at: Instant | None = None
    summary: Words | None = None
    addon_to: Annotated[list[Key], Meta(max_length=limits.CATEGORIES_MAX)] | None = None
    group: Key | None = None
    hidden: bool = False
    after: Key | None = None
    tax_percent: Annotated[float, Meta(ge=0, le=100)] = 0.0
    minimum_minor: Annotated[int, Meta(ge=0, le=limits.PRICE_MAX_MINOR)] | None = None
    needs_code: bool = False
    tax_parts: Annotated[list[TaxPartIn], Meta(max_length=limits.TAX_PARTS_MAX)] = []
    worth_minor: Annotated[int, Meta(ge=0, le=limits.PRICE_MAX_MINOR)] | None = None
    card: CardBody | None = None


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


class QuestionIn(msgspec.Struct, forbid_unknown_fields=True, omit_defaults=True):
    """A question of the form. `categories`: only people with one of these seats are asked.

    A choice has a key and a text. Whoever made it keeps it when its text is corrected, and also when it is
    removed: then it belongs to the `former_choices`, which need not be sent.
    """

    key: Key
    label: Words
    kind: QuestionKind = QuestionKind.TEXT
    scope: QuestionScope = QuestionScope.REGISTRATION
    required: bool = False
    choices: Annotated[dict[Key, Words], Meta(max_length=limits.CHOICES_MAX)] = {}
    categories: Annotated[list[Key], Meta(max_length=limits.CATEGORIES_MAX)] = []
    former_choices: Annotated[dict[Key, Words], Meta(max_length=limits.FORMER_CHOICES_MAX)] = {}


class FormIn(msgspec.Struct, forbid_unknown_fields=True):
    """The questions. Increase `version` when they change."""

    version: Annotated[int, Meta(ge=1, le=1_000_000_000)] = 1
    min_version: Annotated[int, Meta(ge=1, le=1_000_000_000)] = 1
    questions: Annotated[list[QuestionIn], Meta(max_length=limits.QUESTIONS_MAX)] = []


class CheckInListIn(msgspec.Struct, forbid_unknown_fields=True, omit_defaults=True):
    """A place where tickets are checked in on their own, such as a day, a room or a workshop.

    It admits tickets of `categories`, and tickets with one of these add-ons; all, if there are none. Each is
    admitted `times` times, 0 being any number, between `opens_at` and `closes_at`.
    """

    key: Key
    title: Words | None = None
    categories: Annotated[list[Key], Meta(max_length=limits.CATEGORIES_MAX)] = []
    times: Annotated[int, Meta(ge=0, le=limits.CHECK_INS_PER_TICKET_MAX)] = 1
    opens_at: Instant | None = None
    closes_at: Instant | None = None


CheckInListsIn = Annotated[list[CheckInListIn], Meta(max_length=limits.CHECK_IN_LISTS_MAX)]


class ProgrammeItemIn(msgspec.Struct, forbid_unknown_fields=True, omit_defaults=True):
    """Something on the programme: on the event's first `day` or a later one, at a `time` of day. `details`
    name the speaker or the room."""

    time: Annotated[str, Meta(max_length=5, examples=["09:30"])]
    title: Words
    details: Words | None = None
    day: Annotated[int, Meta(ge=1, le=limits.PROGRAMME_DAYS_MAX)] = 1


ProgrammeIn = Annotated[list[ProgrammeItemIn], Meta(max_length=limits.PROGRAMME_MAX)]


class EventIn(msgspec.Struct, forbid_unknown_fields=True):
    """An event as its organizer describes it. Local times are in `time_zone`.

    `reminders`: how many hours before the start people are reminded. Default: 24. Empty: never. `passing_on`
    and `returning`: whether attendees may give their tickets to others, and give them back. Without
    `check_in_lists`, each ticket is checked in once for the whole event. Answers and notes are deleted
    `answers_kept_days` after the end. Default: never. `archived` events are apart in the console's list; this
    can also change after the event. With `returning_until`, tickets can be given back up to so many
    hours before the start. `refund_steps` say what then comes back, the earliest first; whoever bought keeps
    what they were promised. Without any, you decide. Until `full_refund_until`, whoever has registered by now
    gets the full price back; it is set for two weeks when the time or place of a paid event changes.
    `languages`: those of its pages and mails. Default: all that there are.
    With `attendee_names`, the event's page asks who comes with each ticket. Only you see `metadata`.
    """

    slug: Annotated[str, Meta(min_length=1, max_length=limits.SLUG_MAX_CHARS, examples=["summer-party"])]
    title: Words
    time_zone: Annotated[str, Meta(min_length=1, max_length=64, examples=["Europe/Berlin"])]
    starts_at: Local
    ends_at: Local
    pools: Annotated[list[PoolIn], Meta(min_length=1, max_length=limits.POOLS_MAX)]
    categories: Annotated[list[CategoryIn], Meta(min_length=1, max_length=limits.CATEGORIES_MAX)]
    description: Words | None = None
    venue: Words | None = None
    windows: Annotated[list[WindowIn], Meta(max_length=limits.WINDOWS_MAX)] = []
    seats_per_registration: Annotated[int, Meta(ge=1, le=limits.SEATS_PER_REGISTRATION_MAX)] = 10
    seats_per_person: Limit | None = None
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
    answers_kept_days: Annotated[int, Meta(ge=1, le=limits.ANSWERS_KEPT_DAYS_MAX)] | None = None
    programme: ProgrammeIn | UnsetType = UNSET
    archived: bool = False
    returning_until: Annotated[int, Meta(ge=0, le=limits.RETURNING_UNTIL_MAX_H)] | None = None
    refund_steps: RefundSteps | UnsetType = UNSET
    full_refund_until: str | UnsetType | None = UNSET
    languages: Annotated[list[str], Meta(max_length=limits.LANGUAGES_MAX)] | UnsetType = UNSET
    attendee_names: bool = False
    metadata: Metadata | UnsetType = UNSET


class PoolOut(msgspec.Struct):
    """A named capacity, in seats."""

    key: str
    capacity: int


class CategoryOut(msgspec.Struct):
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
    card: CardBody | None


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


class QuestionOut(msgspec.Struct):
    """A question of the form."""

    key: str
    label: TextOut
    kind: QuestionKind
    scope: QuestionScope
    required: bool
    choices: dict[str, TextOut]
    categories: list[str]
    former_choices: dict[str, TextOut]


class FormOut(msgspec.Struct):
    """The questions, with their version."""

    version: int
    min_version: int
    questions: list[QuestionOut]


class CheckInListOut(msgspec.Struct):
    """A place where tickets are checked in on their own."""

    key: str
    title: TextOut
    categories: list[str]
    times: int
    opens_at: str | None
    closes_at: str | None


class ProgrammeItemOut(msgspec.Struct):
    """Something on the programme."""

    time: str
    title: TextOut
    details: TextOut | None
    day: int


class EventOut(msgspec.Struct, kw_only=True):
    """An event. Only its organizer sees access codes.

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
    time_zone: str
    starts_at: str
    ends_at: str
    start_time: str
    end_time: str
    pools: list[PoolOut]
    categories: list[CategoryOut]
    windows: list[WindowOut]
    seats_per_registration: int
    seats_per_person: int | None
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
    programme: list[ProgrammeItemOut]
    series: str | None
    access_codes: list[AccessCodeOut] | UnsetType = UNSET
    code_batches: list[CodeBatchOut] | UnsetType = UNSET
    metadata: dict[str, str] | UnsetType = UNSET


class EventPage(msgspec.Struct):
    """A page of events."""

    items: list[EventOut]
    next_cursor: str | None


class PoolSeats(msgspec.Struct):
    """The free seats of a pool."""

    key: str
    capacity: int
    taken: int
    free: int


class AsOf(msgspec.Struct):
    """A position in the log: all commands of the partition before `offset` are counted."""

    partition: int
    offset: int


class Seats(msgspec.Struct):
    """The free seats of an event. `waiting` is the number of registrations on the waitlist.

    `waiting_addons` has the number of add-ons that wait although their ticket has a seat, by category. It is
    omitted if there are none. `in_line`, only for the organizer: requests that are not decided yet.
    """

    event: str
    as_of: AsOf
    pools: list[PoolSeats]
    waiting: int
    waiting_addons: dict[str, int] | UnsetType = UNSET
    in_line: int | UnsetType = UNSET


def _text(text: Text) -> TextOut:
    return TextOut(text.default, dict(text.values))


def event_out(event: Event, url: str, codes: dict[str, int] | None = None, *, full: bool = False) -> EventOut:
    """An event as JSON. `full` adds what only its organizer sees: codes, hidden categories and metadata."""
    spec = event.spec
    made = EventOut(
        id=event.id,
        organizer=event.organizer,
        slug=spec.slug,
        status=event.status.value,
        version=event.version,
        title=_text(spec.title),
        description=None if spec.description is None else _text(spec.description),
        venue=None if spec.venue is None else _text(spec.venue),
        time_zone=spec.time_zone,
        starts_at=spec.starts_local,
        ends_at=spec.ends_local,
        start_time=local_time(spec.starts_ms(), spec.time_zone),
        end_time=local_time(spec.ends_ms(), spec.time_zone),
        pools=[PoolOut(pool.key, pool.capacity) for pool in spec.pools],
        categories=[_category_out(each) for each in spec.categories if full or not each.hidden],
        windows=[WindowOut(opens(window), closes(window)) for window in spec.windows],
        seats_per_registration=spec.seats_per_registration,
        seats_per_person=spec.seats_per_person,
        one_per_email=spec.one_per_email,
        waitlist=_waitlist(spec),
        holds=None if spec.holds is None else HoldsOut(spec.holds.ttl_s, spec.holds.registrant_may_confirm),
        form=_form(spec),
        needs_access_code="" in locked_categories(spec),
        reminders=None if spec.reminders is None else list(spec.reminders),
        payment=payment_out(spec.payment),
        passing_on=spec.passing_on,
        returning=spec.returning,
        check_in_lists=_check_in_lists(spec),
        answers_kept_days=spec.answers_kept_days,
        archived=spec.archived,
        languages=list(spec.languages),
        returning_until=spec.returning_until,
        refund_steps=[RefundStepBody(each.hours, each.percent) for each in spec.refund_steps],
        full_refund_until=None if spec.full_refund is None else time_of(spec.full_refund.until_ms),
        attendee_names=spec.attendee_names,
        programme=_programme(spec),
        series=None if spec.series is None else spec.series.id,
        created_at=time_of(event.created_ms),
        changed_at=time_of(event.changed_ms),
        url=url,
    )
    if full:
        made.access_codes = access_codes_out(spec, codes)
        made.code_batches = code_batches_out(spec, codes)
        made.metadata = dict(spec.metadata)
    return made


def _category_out(each: Category) -> CategoryOut:
    return CategoryOut(
        each.key,
        _text(each.title),
        list(each.pools),
        Price(each.price_minor, each.currency),
        opens(each.window),
        closes(each.window),
        None if each.summary is None else _text(each.summary),
        None if each.addon_to is None else list(each.addon_to),
        each.group,
        each.hidden,
        each.after,
        each.tax_bp / 100,
        each.minimum_minor,
        each.needs_code,
        [TaxPartOut(_text(part.title), part.price_minor, part.rate_bp / 100) for part in each.tax_parts],
        each.worth_minor,
        None if each.card is None else CardBody(each.card.visits, each.card.months, each.card.ticket),
    )


def _waitlist(spec: EventSpec) -> WaitlistOut | None:
    waitlist = spec.waitlist
    if waitlist is None:
        return None
    return WaitlistOut(waitlist.size, waitlist.mode, waitlist.promote_after_close)


def _check_in_lists(spec: EventSpec) -> list[CheckInListOut]:
    return [
        CheckInListOut(
            each.key,
            _text(each.title),
            list(each.categories),
            each.times,
            opens(each.window),
            closes(each.window),
        )
        for each in spec.check_in_lists
    ]


def _programme(spec: EventSpec) -> list[ProgrammeItemOut]:
    return [
        ProgrammeItemOut(
            each.time, _text(each.title), None if each.details is None else _text(each.details), each.day
        )
        for each in spec.programme
    ]


def _form(spec: EventSpec) -> FormOut:
    questions = [
        QuestionOut(
            each.key,
            _text(each.label),
            each.kind,
            each.scope,
            each.required,
            {key: _text(text) for key, text in each.choices.items()},
            list(each.asked_with),
            {key: _text(text) for key, text in (each.former or {}).items()},
        )
        for each in spec.form.questions
    ]
    return FormOut(spec.form.version, spec.form.min_version, questions)


def seats_of(view: EventView) -> Seats:
    """The free seats of an event."""
    return Seats(
        view.event.id,
        AsOf(view.partition, view.next_offset),
        [PoolSeats(pool.key, pool.capacity, pool.taken, pool.free) for pool in view.pools],
        view.waiting,
        dict(view.waiting_addons) or UNSET,
    )


_WRITABLE: Final = frozenset(EventIn.__struct_fields__)


def editable(event: Event) -> dict[str, Any]:
    """The event as its organizer would send it, as the base of a merge patch."""
    full: dict[str, Any] = msgspec.to_builtins(event_out(event, "", full=True))
    for code in (*full["access_codes"], *full["code_batches"]):
        del code["used"]
    return {name: value for name, value in full.items() if name in _WRITABLE}


def spec_of(
    body: EventIn, hashes: KeyedHashes, before: EventSpec | None = None
) -> tuple[EventSpec, list[FaultAt]]:
    """The specification in a body, and what is invalid in it.

    `before`: the event's present one, which has its access codes. They keep the rules of the first release
    until they change.
    """
    faults: list[FaultAt] = []
    codes = tuple(access_codes_of(body.access_codes, hashes, before.access_codes if before else (), faults))
    kept = before is not None and not before.codes_by_category and codes == before.access_codes
    payment, batches = body.payment or None, body.code_batches or []
    spec = EventSpec(
        slug=body.slug,
        title=_text_of("/title", body.title, faults),
        time_zone=time_zone_of(body.time_zone),
        starts_local=body.starts_at,
        ends_local=body.ends_at,
        pools=tuple(PoolSpec(pool.key, pool.capacity) for pool in body.pools),
        categories=tuple(
            _category(f"/categories/{index}", category, body, faults)
            for index, category in enumerate(body.categories)
        ),
        description=None if body.description is None else _text_of("/description", body.description, faults),
        venue=None if body.venue is None else _text_of("/venue", body.venue, faults),
        windows=tuple(
            window_of(f"/windows/{index}", window.opens_at, window.closes_at, faults) or Window()
            for index, window in enumerate(body.windows)
        ),
        seats_per_registration=body.seats_per_registration,
        seats_per_person=body.seats_per_person,
        one_per_email=body.one_per_email,
        waitlist=_waitlist_of(body.waitlist),
        holds=None if body.holds is None else Holds(body.holds.ttl_s, body.holds.registrant_may_confirm),
        form=_form_of(body.form, faults, before),
        access_codes=codes,
        reminders=None if body.reminders is None else tuple(body.reminders),
        codes_by_category=(bool(codes or batches) and not kept) or any(c.needs_code for c in body.categories),
        code_batches=tuple(code_batches_of(batches, faults)),
        payment=payment_of(payment, _instructions_of(body, faults), faults),
        passing_on=body.passing_on is not False,
        returning=body.returning is not False,
        check_in_lists=_check_in_lists_of(body, faults),
        answers_kept_days=body.answers_kept_days,
        archived=body.archived,
        languages=tuple(body.languages or ()),
        returning_until=body.returning_until,
        refund_steps=tuple(RefundStep(each.hours, each.percent) for each in body.refund_steps or ()),
        full_refund=full_refund_of(body.full_refund_until or None, before, faults),
        attendee_names=body.attendee_names,
        programme=_programme_of(body, faults),
        metadata=tuple((body.metadata or {}).items()),
    )
    faults += check_texts("/metadata", body.metadata or {})
    return spec, faults


def _instructions_of(body: EventIn, faults: list[FaultAt]) -> Text | None:
    """What else people should know who pay by bank transfer."""
    transfer = body.payment.transfer if body.payment else None
    if transfer is None or transfer.instructions is None:
        return None
    return _text_of("/payment/transfer/instructions", transfer.instructions, faults)


def _form_of(body: FormIn, faults: list[FaultAt], before: EventSpec | None) -> Form:
    """The form, whose questions know the choices that they had before."""
    asked = {} if before is None else {each.key: each for each in before.form.questions}
    questions = [
        _question(f"/form/questions/{index}", question, faults, asked.get(question.key))
        for index, question in enumerate(body.questions)
    ]
    return Form(body.version, body.min_version, tuple(questions))


def faults_in_body(faults: Iterable[Fault], body: EventIn) -> list[FaultAt]:
    """The domain's faults, with JSON pointers into the body."""
    found = []
    batches = [batch.key for batch in body.code_batches or []]
    for fault in faults:
        parts = fault.field.split(".")
        depth, keys = 1, [pool.key for pool in body.pools] if parts[0] == "pools" else []
        if parts[0] == "categories":
            keys = [category.key for category in body.categories]
        elif parts[0] == "code_batches":
            keys = batches
        elif parts[0] == "check_in_lists":
            keys = [each.key for each in body.check_in_lists or []]
        elif parts[:2] == ["form", "questions"]:
            depth, keys = 2, [question.key for question in body.form.questions]
        if len(parts) > depth and parts[depth] in keys:
            parts[depth] = str(keys.index(parts[depth]))
        pointer = "/" + "/".join(_RENAMED.get(part) or escaped(part) for part in _existing_parts(parts, body))
        found.append(FaultAt(pointer, fault.code, fault.params))
    return found


def _existing_parts(parts: list[str], body: EventIn) -> list[str]:
    """The parts that exist in the body, which may have a plain string instead of a text in several
    languages."""
    value: object = body
    for depth, part in enumerate(parts):
        if isinstance(value, str):
            return parts[:depth]
        value = value[int(part)] if isinstance(value, list) and part.isdigit() else getattr(value, part, None)
    return parts


_RENAMED = {
    "starts_local": "starts_at",
    "ends_local": "ends_at",
    "price_minor": "price/amount_minor",
    "currency": "price/currency",
    "window": "closes_at",
    "valid": "closes_at",
    "tax_bp": "tax_percent",
    "rate_bp": "tax_percent",
    "asked_with": "categories",
}


def _text_of(pointer: str, words: Words, faults: list[FaultAt]) -> Text:
    if isinstance(words, TextIn):
        faults.extend(check_texts(f"{pointer}/values", words.values))
        values = {tag_of(tag) or tag: value for tag, value in words.values.items()}
        default = words.default
        return Text(default if default in values else best_tag((default,), values) or default, values)
    faults.extend(FaultAt(pointer, fault.code) for fault in check_texts(pointer, {DEFAULT_LANGUAGE: words}))
    return Text(DEFAULT_LANGUAGE, {DEFAULT_LANGUAGE: words})


def _category(pointer: str, body: CategoryIn, event: EventIn, faults: list[FaultAt]) -> Category:
    pools = tuple(body.pools)
    if not pools and len(event.pools) == 1:
        pools = (event.pools[0].key,)
    price = body.price or PriceIn()
    title = body.title if body.title is not None else body.key
    return Category(
        body.key,
        _text_of(f"{pointer}/title", title, faults),
        pools,
        price.amount_minor,
        price.currency,
        window_of(pointer, body.opens_at, body.closes_at, faults),
        None if body.summary is None else _text_of(f"{pointer}/summary", body.summary, faults),
        None if body.addon_to is None else tuple(body.addon_to),
        body.group,
        body.hidden,
        body.after,
        round(body.tax_percent * 100),
        body.minimum_minor,
        body.needs_code,
        tuple(
            TaxPart(
                _text_of(f"{pointer}/tax_parts/{index}/title", part.title, faults),
                part.amount_minor,
                round(part.tax_percent * 100),
            )
            for index, part in enumerate(body.tax_parts)
        ),
        body.worth_minor,
        None if body.card is None else CardTerms(body.card.visits, body.card.months, body.card.ticket),
    )


def _waitlist_of(body: WaitlistIn | None) -> Waitlist | None:
    return None if body is None else Waitlist(body.size, body.mode, body.promote_after_close)


def _check_in_lists_of(body: EventIn, faults: list[FaultAt]) -> tuple[CheckInList, ...]:
    made = []
    for index, each in enumerate(body.check_in_lists or []):
        pointer = f"/check_in_lists/{index}"
        title = _text_of(f"{pointer}/title", each.key if each.title is None else each.title, faults)
        window = window_of(pointer, each.opens_at, each.closes_at, faults)
        made.append(CheckInList(each.key, title, tuple(each.categories), each.times, window))
    return tuple(made)


def _programme_of(body: EventIn, faults: list[FaultAt]) -> tuple[ProgrammeItem, ...]:
    made = []
    for index, each in enumerate(body.programme or []):
        pointer = f"/programme/{index}"
        title = _text_of(f"{pointer}/title", each.title, faults)
        details = None if each.details is None else _text_of(f"{pointer}/details", each.details, faults)
        made.append(ProgrammeItem(each.time, title, details, each.day))
    return tuple(made)


def _question(pointer: str, body: QuestionIn, faults: list[FaultAt], before: Question | None) -> Question:
    choices = {}
    for key, label in body.choices.items():
        if not re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9_-]*", key):
            faults.append(FaultAt(f"{pointer}/choices/{escaped(key)}", "no_key"))
        choices[key] = _text_of(f"{pointer}/choices/{escaped(key)}", label, faults)
    former = {} if before is None else dict(before.known_choices)
    for key, label in body.former_choices.items():
        former[key] = _text_of(f"{pointer}/former_choices/{escaped(key)}", label, faults)
    left = [(key, text) for key, text in former.items() if key not in choices]
    return Question(
        body.key,
        _text_of(f"{pointer}/label", body.label, faults),
        body.kind,
        body.scope,
        body.required,
        choices,
        tuple(body.categories),
        dict(left[-limits.FORMER_CHOICES_MAX :]) or None,
    )
