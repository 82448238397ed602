"""A slow, simple reference model of the registration rules, to compare with the real implementation.

The model keeps plain lists and recounts everything each time. It shares only value types with the domain;
every rule is implemented again. Each command handler returns a list of facts or a set of refusals, of which
the first in `Refusal` is reported.

A category is a ticket type, a pool is a capacity that ticket types share, and a hold is a reservation with a
deadline. `holder` is a counter that rises with each transfer, which invalidates older links and tickets.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections import Counter
from dataclasses import dataclass, field
from datetime import datetime
from statistics import median
from typing import Any
from zoneinfo import ZoneInfo

from veltrix.domain import commands
from veltrix.domain.commands import Actor, Envelope
from veltrix.domain.events.event import EventSpec, EventStatus, WaitlistMode
from veltrix.domain.facts import FactKind
from veltrix.domain.orders.registration import RegistrationStatus as Status
from veltrix.domain.outcomes import Outcome, Refusal

PRECEDENCE = list(Refusal)
SEATED = (Status.HELD, Status.CONFIRMED)
ACTIVE = (*SEATED, Status.WAITLISTED)
SEAT_FREEING_FACTS = (  # facts that can free a seat or shorten the waitlist
    FactKind.EVENT_CHANGED,
    FactKind.EVENT_OPENED,
    FactKind.REGISTRATION_CANCELLED,
    FactKind.REGISTRATION_TICKET_CANCELLED,
    FactKind.REGISTRATION_EXPIRED,
    FactKind.REGISTRATION_RELEASED,
    FactKind.REGISTRATION_MOVED,
    FactKind.REGISTRATION_PROMOTED,
)
SKIPPED_SHOWN = 16
"""The maximum number of overtaken registrations that a promotion's fact lists."""


@dataclass
class ModelItem:
    """A ticket or an add-on. An add-on has the `ticket_number` of the ticket that it belongs to."""

    number: int
    ticket_type: str
    price: int
    active: bool = True
    holder: int = 1
    checked_in_ms: int | None = None
    key_id: str | None = None
    person: str | None = None
    code: str | None = None
    transferred: bool = False
    ticket_number: int | None = None
    requested_offset: int = 0
    addon_status: str = ""
    held_until_ms: int | None = None


@dataclass
class ModelRegistration:
    id: str
    arrival: int
    status: Status
    person: str
    items: list[ModelItem]
    code: str | None
    key_id: str
    version: int = 0
    holder: int = 1
    hold_number: int = 0
    changed_ms: int = 0
    deadline: int | None = None
    external_ref: str | None = None
    method: str | None = None
    paid: int = 0
    memberships: dict[str, int] = field(default_factory=dict)

    def active_items(self) -> list[ModelItem]:
        """Return the tickets and add-ons that were not cancelled individually."""
        return [item for item in self.items if item.active]

    def capacity_items(self) -> list[ModelItem]:
        """Return the items that use capacity once the registration is admitted."""
        return [item for item in self.active_items() if item.addon_status != "waiting"]

    def tickets(self) -> list[ModelItem]:
        """Return the active tickets, without add-ons."""
        return [item for item in self.active_items() if item.ticket_number is None]


@dataclass
class ModelEvent:
    """An event with every registration that was ever admitted or waitlisted."""

    id: str
    organizer: str
    spec: EventSpec
    status: EventStatus = EventStatus.DRAFT
    version: int = 1
    registrations: list[ModelRegistration] = field(default_factory=list)
    reminded_ms: int = 0
    skips_queue: bool = False
    """Whether the current command is one by which staff give out the free seats of a closed sale."""

    def pool_demand(self, ticket_types: list[str]) -> Counter[str]:
        """Count the seats that these ticket types take from each pool."""
        return Counter(
            pool
            for key in ticket_types
            for ticket_type in self.spec.ticket_types
            if ticket_type.key == key
            for pool in ticket_type.pools
        )

    def needs(self, registration: ModelRegistration) -> Counter[str]:
        """Count the seats that a registration takes from each pool."""
        return self.pool_demand([item.ticket_type for item in registration.capacity_items()])

    def taken(self, pool: str) -> int:
        """Count the held and confirmed seats of a pool."""
        return sum(
            self.needs(registration)[pool]
            for registration in self.registrations
            if registration.status in SEATED
        )

    def capacity(self, pool: str) -> int:
        return next(spec.capacity for spec in self.spec.pools if spec.key == pool)

    def free(self, pool: str) -> int:
        return max(0, self.capacity(pool) - self.taken(pool))

    def has_room(self, needs: Counter[str]) -> bool:
        """Return whether every pool has the needed number of free seats."""
        return all(self.free(pool) >= count for pool, count in needs.items())

    def waitlist(self) -> list[ModelRegistration]:
        """Return the waitlisted registrations in arrival order."""
        waiting = [
            registration for registration in self.registrations if registration.status is Status.WAITLISTED
        ]
        return sorted(waiting, key=lambda registration: registration.arrival)

    def has_strict_waitlist(self) -> bool:
        """Return whether new orders must queue even if no waitlisted order fits the free seats."""
        return self.spec.waitlist is not None and self.spec.waitlist.mode is WaitlistMode.STRICT

    def of_person(self, person: str) -> list[ModelRegistration]:
        """A person's active registrations."""
        return [
            registration
            for registration in self.registrations
            if registration.person == person and registration.status in ACTIVE
        ]

    def find(self, registration_id: str) -> ModelRegistration | None:
        return next(
            (registration for registration in self.registrations if registration.id == registration_id), None
        )

    def ends_ms(self) -> int:
        local = datetime.fromisoformat(self.spec.ends_local).replace(tzinfo=ZoneInfo(self.spec.time_zone))
        return round(local.timestamp() * 1000)


@dataclass(frozen=True)
class ModelFact:
    """The parts of a fact that the model predicts."""

    kind: FactKind
    subject: str
    skipped: tuple[tuple[str, str, int, int], ...] = ()


@dataclass
class Expected:
    """What the model expects of a decision."""

    outcome: Outcome
    refusal: Refusal | None = None
    facts: list[ModelFact] = field(default_factory=list)


FactsOrRefusals = list[ModelFact] | set[Refusal]


class ReferenceModel(ABC):
    """The model of log time, retries and events. `TicketingReferenceModel` adds orders and the waitlist."""

    def __init__(self, promotions_max: int) -> None:
        self.promotions_max = promotions_max
        self.events: dict[str, ModelEvent] = {}
        self.fingerprints: dict[str, str] = {}
        self.promotions_pending = False  # whether the last decision left promotions for the next
        self.now = 0

    def decide(self, envelope: Envelope, offset: int, append_ms: int, new_id: str) -> Expected:
        """Decide a command. `new_id` is the id of anything it creates, which the model cannot compute."""
        previous_now = self.now
        if envelope.stamp_ms is not None and envelope.stamp_ms >= 0:
            # Time follows the log's append time, but runs at most 5 s ahead of the sender's clock.
            self.now = max(self.now, min(append_ms, envelope.stamp_ms + 5_000))
        if envelope.id in self.fingerprints:
            same = self.fingerprints[envelope.id] == envelope.fingerprint
            return Expected(Outcome.DUPLICATE if same else Outcome.KEY_REUSED)
        self.fingerprints[envelope.id] = envelope.fingerprint
        if isinstance(envelope.body, commands.CorrectTime):
            assert envelope.stamp_ms is not None
            # Three clocks vote. Time moves backwards only if it is more than 10 s ahead.
            corrected = median([append_ms, envelope.stamp_ms, envelope.body.ledger_ms])
            self.now = (
                corrected if corrected > previous_now or previous_now - corrected > 10_000 else previous_now
            )
            return Expected(Outcome.ACCEPTED)
        event = self.events.get(envelope.event)
        if event is not None and event.organizer != envelope.organizer:
            event = None
        facts = self._promote(event, self.promotions_max, offering=False)
        result = self._apply_command(event, envelope, offset, new_id)
        refusal = min(result, key=PRECEDENCE.index) if isinstance(result, set) else None
        if not isinstance(result, set):
            own_facts = result
        elif isinstance(envelope.body, commands.Register) and event is not None:
            own_facts = [ModelFact(FactKind.REGISTRATION_REFUSED, new_id)]
        else:
            own_facts = []
        # Seats that are added for a chosen guest are not offered to the waitlist.
        offering = isinstance(envelope.body, commands.ContinuePromotions) or (
            not isinstance(envelope.body, commands.Register)
            and any(fact.kind in SEAT_FREEING_FACTS for fact in own_facts)
        )
        later_promotions = self._promote(event, self.promotions_max - len(facts), offering=offering)
        if event is not None:
            self.promotions_pending = (
                len(facts) + len(later_promotions) == self.promotions_max
                and self._next_to_promote(event, offering) is not None
            )
        outcome = Outcome.ACCEPTED if refusal is None else Outcome.REFUSED
        facts = [*facts, *own_facts, *later_promotions]
        for registration in event.registrations if event is not None else ():
            if any(fact.subject == registration.id for fact in facts):
                registration.changed_ms = self.now
        return Expected(outcome, refusal, facts)

    @abstractmethod
    def _next_to_promote(self, event: ModelEvent, offering: bool) -> ModelRegistration | None:
        """Return the next registration to promote from the waitlist, if any.

        `offering` means that seats may just have been freed, so even a strict waitlist skips orders that do
        not fit.
        """

    @abstractmethod
    def _promote(self, event: ModelEvent | None, limit: int, *, offering: bool) -> list[ModelFact]:
        """Promote up to `limit` waiting orders and add-ons."""

    def _apply_command(
        self, event: ModelEvent | None, envelope: Envelope, offset: int, new_id: str
    ) -> FactsOrRefusals:
        body = envelope.body
        if isinstance(body, commands.CreateEvent):
            if any(
                other.organizer == envelope.organizer and other.spec.slug == body.spec.slug
                for other in self.events.values()
            ):
                return {Refusal.SLUG_TAKEN}
            self.events[new_id] = ModelEvent(new_id, envelope.organizer, body.spec)
            return [ModelFact(FactKind.EVENT_CREATED, new_id)]
        if event is None:
            return {Refusal.UNKNOWN_EVENT}
        handler = self._handlers().get(type(body))
        if handler is None:
            erased = isinstance(body, commands.ErasePerson)
            return [ModelFact(FactKind.PERSON_ERASED, event.id)] if erased else []
        result: FactsOrRefusals = handler(event, envelope, body, offset, new_id)
        return result

    def _handlers(self) -> dict[type[commands.Command], Any]:
        return {
            commands.ChangeEvent: self._change_event,
            commands.OpenEvent: self._open,
            commands.CloseEvent: self._close,
            commands.CancelEvent: self._cancel_event,
            commands.EndEvent: self._end,
            commands.Remind: self._remind,
            commands.ReleaseHold: self._release,
            commands.ExpireHold: self._expire,
            commands.ChangeAnswers: self._change_answers,
            commands.RemoveAttendee: self._remove_attendee,
            commands.AttributeKey: self._attribute_key,
            commands.CheckIn: self._check_in,
        }

    # -- the event -------------------------------------------------------------------------------

    def _change_event(
        self, event: ModelEvent, _: Envelope, body: commands.ChangeEvent, *__: Any
    ) -> FactsOrRefusals:
        refusals = ended_refusals(event)
        if body.if_version != event.version:
            refusals.add(Refusal.VERSION_CONFLICT)
        removed_pools = {pool.key for pool in event.spec.pools} - {pool.key for pool in body.spec.pools}
        if body.spec.slug != event.spec.slug or (removed_pools and event.status is not EventStatus.DRAFT):
            refusals.add(Refusal.INVALID_CHANGE)
        if refusals or body.spec == event.spec:
            return refusals or []
        event.spec = body.spec
        event.version += 1
        return [ModelFact(FactKind.EVENT_CHANGED, event.id)]

    def _set_status(self, event: ModelEvent, status: EventStatus, kind: FactKind) -> FactsOrRefusals:
        if event.status is status:
            return []
        event.status = status
        event.version += 1
        return [ModelFact(kind, event.id)]

    def _open(self, event: ModelEvent, *_: Any) -> FactsOrRefusals:
        return ended_refusals(event) or self._set_status(event, EventStatus.OPEN, FactKind.EVENT_OPENED)

    def _close(self, event: ModelEvent, *_: Any) -> FactsOrRefusals:
        refusals = ended_refusals(event) | (
            {Refusal.NOT_OPEN} if event.status is EventStatus.DRAFT else set()
        )
        return refusals or self._set_status(event, EventStatus.CLOSED, FactKind.EVENT_CLOSED)

    def _cancel_event(self, event: ModelEvent, *_: Any) -> FactsOrRefusals:
        refusals = ended_refusals(event) - {Refusal.EVENT_CANCELLED}
        if self.now < event.ends_ms() + 14 * 86_400_000:  # cancellable for two weeks after the end
            refusals.discard(Refusal.EVENT_ENDED)
        return refusals or self._set_status(event, EventStatus.CANCELLED, FactKind.EVENT_CANCELLED)

    def _end(self, event: ModelEvent, *_: Any) -> FactsOrRefusals:
        if event.status is EventStatus.ENDED:
            return []
        refusals = ended_refusals(event)
        if event.status is EventStatus.DRAFT:
            refusals.add(Refusal.NOT_OPEN)
        if self.now < event.ends_ms():
            refusals.add(Refusal.NOT_ENDED_YET)
        return refusals or self._set_status(event, EventStatus.ENDED, FactKind.EVENT_ENDED)

    def _remind(self, event: ModelEvent, *_: Any) -> FactsOrRefusals:
        if event.status not in (EventStatus.OPEN, EventStatus.CLOSED):
            return []
        hours = (24,) if event.spec.reminders is None else event.spec.reminders
        starts = event.spec.starts_ms()
        due = [
            lead_hours
            for lead_hours in hours
            if event.reminded_ms < starts - lead_hours * 3_600_000 <= self.now
        ]
        if not due or self.now >= starts:
            return []
        event.reminded_ms = self.now
        event.version += 1
        return [ModelFact(FactKind.EVENT_REMINDED, event.id)]

    # -- registering -----------------------------------------------------------------------------

    # -- what becomes of a registration ----------------------------------------------------------

    def _release(
        self, event: ModelEvent, envelope: Envelope, body: commands.ReleaseHold, *_: Any
    ) -> FactsOrRefusals:
        registration, refusals = find_for_change(event, envelope, body.registration)
        if registration is None or refusals:
            return refusals
        if registration.status is not Status.HELD:
            return {Refusal.NOT_HELD}
        registration.status, registration.deadline = Status.CANCELLED, None
        return record_change(registration, FactKind.REGISTRATION_RELEASED)

    def _expire(self, event: ModelEvent, _: Envelope, body: commands.ExpireHold, *__: Any) -> FactsOrRefusals:
        registration = event.find(body.registration)
        if (
            registration is None
            or registration.status is not Status.HELD
            or registration.hold_number != body.hold_number
        ):
            return []
        assert registration.deadline is not None
        if self.now < min(registration.deadline, event.ends_ms()):
            return {Refusal.HOLD_NOT_DUE}
        registration.status, registration.deadline = Status.EXPIRED, None
        return record_change(registration, FactKind.REGISTRATION_EXPIRED)

    def _change_answers(
        self, event: ModelEvent, envelope: Envelope, body: commands.ChangeAnswers, *_: Any
    ) -> FactsOrRefusals:
        registration, refusals = find_for_change(event, envelope, body.registration)
        if registration is None or refusals:
            return refusals
        if registration.status not in ACTIVE:
            refusals.add(Refusal.NOT_ACTIVE)
        refusals |= form_refusals(event.spec, body.form_version)
        if refusals:
            return refusals
        registration.key_id = body.payload.key_id
        return record_change(registration, FactKind.REGISTRATION_CHANGED)

    def _remove_attendee(
        self, event: ModelEvent, envelope: Envelope, body: commands.RemoveAttendee, *_: Any
    ) -> FactsOrRefusals:
        registration = event.find(body.registration)
        if registration is None:
            return {Refusal.UNKNOWN_REGISTRATION}
        if registration.version != envelope.version:
            return {Refusal.VERSION_CONFLICT}
        registration.key_id = body.payload.key_id
        return record_change(registration, FactKind.REGISTRATION_CHANGED)

    def _attribute_key(
        self, event: ModelEvent, _: Envelope, body: commands.AttributeKey, *__: Any
    ) -> FactsOrRefusals:
        registration = event.find(body.registration)
        is_key_in_use = registration is not None and registration.key_id == body.key_id and not body.whole
        return {Refusal.VERSION_CONFLICT} if is_key_in_use else []

    def _check_in(self, event: ModelEvent, _: Envelope, body: commands.CheckIn, *__: Any) -> FactsOrRefusals:
        if event.status is EventStatus.CANCELLED:
            return {Refusal.EVENT_CANCELLED}
        matches = [
            (registration, item)
            for registration in event.registrations
            for item in registration.active_items()
            if item.number == body.ticket_number
        ]
        if not matches:
            return {Refusal.UNKNOWN_TICKET}
        [(registration, item)] = matches
        refusals: set[Refusal] = set()
        if item.holder != body.holder:
            refusals.add(Refusal.TICKET_REPLACED)
        if registration.status is not Status.CONFIRMED:
            refusals.add(Refusal.NOT_CONFIRMED)
        if body.undo and item.checked_in_ms is None:
            refusals.add(Refusal.NOT_CHECKED_IN)
        if not body.undo and item.checked_in_ms is not None:
            refusals.add(Refusal.ALREADY_CHECKED_IN)
        if refusals:
            return refusals
        at_ms = self.now if body.scanned_at_ms is None else min(self.now, body.scanned_at_ms)
        item.checked_in_ms = None if body.undo else at_ms
        return record_change(
            registration, FactKind.TICKET_CHECK_IN_UNDONE if body.undo else FactKind.TICKET_CHECKED_IN
        )


def record_change(registration: ModelRegistration, kind: FactKind) -> list[ModelFact]:
    """Increment the registration's version and return the fact."""
    registration.version += 1
    return [ModelFact(kind, registration.id)]


def allows_promotions(event: ModelEvent) -> bool:
    """Return whether the event's status allows promotions from the waitlist."""
    waitlist = event.spec.waitlist
    if event.status is EventStatus.CLOSED:
        return waitlist is not None and waitlist.promote_after_close
    return event.status is EventStatus.OPEN


def ended_refusals(event: ModelEvent) -> set[Refusal]:
    """Return the refusals that apply to a cancelled or ended event."""
    if event.status is EventStatus.CANCELLED:
        return {Refusal.EVENT_CANCELLED}
    return {Refusal.EVENT_ENDED} if event.status is EventStatus.ENDED else set()


def window_refusals(spec: EventSpec, now: int) -> set[Refusal]:
    """Return the refusals that apply outside the sales windows."""
    spans = [(window.opens_ms or 0, window.closes_ms or 10**15) for window in spec.windows]
    if not spans or any(opens <= now < closes for opens, closes in spans):
        return set()
    return {Refusal.WINDOW_NOT_OPEN_YET if any(now < opens for opens, _ in spans) else Refusal.WINDOW_OVER}


def code_refusals(event: ModelEvent, body: commands.Register) -> set[Refusal]:
    codes = {code.hash: code for code in event.spec.access_codes}
    if not codes:
        return set()
    if body.access_code is None:
        return {Refusal.ACCESS_CODE_REQUIRED}
    code = codes.get(body.access_code)
    if code is None:
        return {Refusal.ACCESS_CODE_INVALID}
    refusals: set[Refusal] = set()
    if code.ticket_types and any(key not in code.ticket_types for key in body.ticket_types):
        refusals.add(Refusal.ACCESS_CODE_INVALID)
    used = sum(
        registration.code == code.hash and registration.status in ACTIVE
        for registration in event.registrations
    )
    if code.uses is not None and used >= code.uses:
        refusals.add(Refusal.ACCESS_CODE_USED_UP)
    return refusals


def form_refusals(spec: EventSpec, version: int) -> set[Refusal]:
    known = range(spec.form.min_version, spec.form.version + 1)
    return set() if version in known else {Refusal.FORM_VERSION_OUTDATED}


def ticket_type_refusals(spec: EventSpec, key: str, is_buyer: bool, now: int) -> set[Refusal]:
    matches = [ticket_type for ticket_type in spec.ticket_types if ticket_type.key == key]
    if not matches:
        return {Refusal.UNKNOWN_TICKET_TYPE}
    window = matches[0].window
    if not is_buyer or window is None:
        return set()
    on_sale = (window.opens_ms or 0) <= now < (window.closes_ms or 10**15)
    return set() if on_sale else {Refusal.TICKET_TYPE_NOT_ON_SALE}


def person_refusals(event: ModelEvent, person: str, tickets: int) -> set[Refusal]:
    """Return the per-person limits that so many more tickets would violate."""
    refusals: set[Refusal] = set()
    existing = event.of_person(person)
    if event.spec.one_per_email and existing:
        refusals.add(Refusal.ALREADY_REGISTERED)
    limit = event.spec.tickets_per_person
    if limit is not None and tickets + sum(len(registration.tickets()) for registration in existing) > limit:
        refusals.add(Refusal.TICKETS_PER_PERSON)
    return refusals


def find_for_change(
    event: ModelEvent, envelope: Envelope, registration_id: str
) -> tuple[ModelRegistration | None, set[Refusal]]:
    """Return the registration, and any reasons why the sender may not change it."""
    refusals: set[Refusal] = set()
    if event.status is EventStatus.CANCELLED and envelope.actor is not Actor.SYSTEM:
        refusals.add(Refusal.EVENT_CANCELLED)
    registration = event.find(registration_id)
    if registration is None:
        return None, refusals | {Refusal.UNKNOWN_REGISTRATION}
    uses_link = envelope.actor is Actor.REGISTRANT or envelope.holder is not None
    if uses_link and envelope.holder != registration.holder:
        refusals.add(Refusal.LINK_REPLACED)
    return registration, refusals
