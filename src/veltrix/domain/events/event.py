"""The event model: texts, dates, capacities, ticket types, registration windows and rules.

`EventSpec` holds the organizer's settings, and `Event` adds the status and history. For example, a conference
has two `Day`s and a pool of 300 seats, which the ticket types "Standard" and "Student" share. A weekly
concert is a series instead: each occurrence is an event of its own.

A field of the type `AddedLater` is not serialized while it has its default, so old events keep their bytes.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from enum import StrEnum
from itertools import pairwise
from typing import Annotated, Final

from msgspec import Struct, field

from veltrix.domain import limits
from veltrix.domain.accounts.account import Rates
from veltrix.domain.draws.model import Draw as Draw
from veltrix.domain.draws.model import DrawPhase as DrawPhase
from veltrix.domain.draws.model import DrawProgress as DrawProgress
from veltrix.domain.events.access_codes import AccessCode as AccessCode
from veltrix.domain.events.access_codes import CodeBatch as CodeBatch
from veltrix.domain.events.access_codes import Discount as Discount
from veltrix.domain.events.access_codes import DiscountKind as DiscountKind
from veltrix.domain.events.change_aspects import ChangeAspect
from veltrix.domain.events.days import Day as Day
from veltrix.domain.events.days import DayRefund as DayRefund
from veltrix.domain.events.days import admission_windows
from veltrix.domain.events.local_times import end_ms, instant_ms
from veltrix.domain.events.programme import EntryHours, SlotNote, SlotRow
from veltrix.domain.events.programme import ProgrammeItem as ProgrammeItem
from veltrix.domain.events.questions import Form as Form
from veltrix.domain.events.questions import Question as Question
from veltrix.domain.events.questions import QuestionKind as QuestionKind
from veltrix.domain.events.questions import QuestionScope as QuestionScope
from veltrix.domain.events.settings import AddedLater, Setting, settings_of
from veltrix.domain.events.terms import BankTransfer as BankTransfer
from veltrix.domain.events.terms import FullRefund as FullRefund
from veltrix.domain.events.terms import OnlinePayment as OnlinePayment
from veltrix.domain.events.terms import PaymentTerms as PaymentTerms
from veltrix.domain.events.terms import QuantityDiscount, RefundCutoff
from veltrix.domain.events.terms import RefundStep as RefundStep
from veltrix.domain.events.terms import UnpaidLimit as UnpaidLimit
from veltrix.domain.events.text import Text as Text
from veltrix.domain.events.times import Abandonment, EventTime, PlannedPeriod, UnknownTime, is_reached
from veltrix.domain.events.window import Window as Window
from veltrix.domain.values import replace

_HOUR_MS = 3_600_000


class EventStatus(StrEnum):
    """draft → open → closed → ended; cancelled from any of the first three. Closed may open again.

    Deleted events remain in the ledger and the log, but queries never return them.
    """

    DRAFT = "draft"
    """Visible to the organizer only. Nobody can register."""
    OPEN = "open"
    """Takes registrations, within its windows."""
    CLOSED = "closed"
    """Takes no registrations. It may open again."""
    ENDED = "ended"
    """Its end has passed. For a while it can be rescheduled or cancelled. Names and answers can change."""
    CANCELLED = "cancelled"
    """Was cancelled permanently."""
    DELETED = "deleted"
    """Was a draft or cancelled, and nobody had registered. The API never shows it."""


class WaitlistMode(StrEnum):
    """How newcomers and the waitlist share free seats.

    `strict`: newcomers queue behind everybody who is waiting for the same pool, even if a seat is free that
    nobody on the waitlist can use. That seat is offered in order when more seats become free. `skip`: a
    newcomer gets a seat if no party on the waitlist fits.
    """

    STRICT = "strict"
    SKIP = "skip"


class PoolSpec(Struct, frozen=True):
    """A named capacity: a number of seats."""

    key: str
    capacity: int


class TaxPart(Struct, frozen=True):
    """A part of a ticket's usual price with a tax rate of its own, such as the food at a dinner."""

    title: Text
    price_minor: int
    rate_bp: int = 0


class PassTerms(Struct, frozen=True):
    """The terms of a pass: `visits` to occurrences of the series within `months` of purchase.

    Each visit takes a ticket of the type `visit_ticket_type` at its occurrence.
    """

    visits: int
    months: int
    visit_ticket_type: str = field(name="ticket")


class MembershipTerms(Struct, frozen=True):
    """Restricts a ticket type to the members of a list, each of whom may have `per_member` such tickets."""

    list_id: str = field(name="list")
    per_member: int = 1


class TicketType(Struct, frozen=True):
    """What can be bought, at which price (in minor units, such as cents) and from which capacity pools."""

    key: str
    title: Text
    pools: tuple[str, ...]
    price_minor: int = 0
    currency: str = "EUR"
    window: Window | None = None
    summary: AddedLater[Text | None] = None
    addon_to: AddedLater[tuple[str, ...] | None] = None
    """For an add-on, the keys of the ticket types that it can be added to (empty for all); otherwise None."""
    group: AddedLater[str | None] = None
    """The name of a group of alternative add-ons, of which an attendee can have only one."""
    hidden: AddedLater[bool] = False
    """Whether the type is shown only to people with an access code for it. `needs_code` restricts buying."""
    after: AddedLater[str | None] = None
    """The key of the previous price step, which must be sold out or over before this type is sold."""
    # Price steps are ticket types that succeed each other, such as "early bird" and then "regular".
    tax_bp: AddedLater[int] = 0
    """The included tax rate in hundredths of a percent. `tax_parts` have their own rates."""
    minimum_minor: AddedLater[int | None] = None
    """The minimum price, if buyers choose what to pay. `price_minor` is then the default."""
    needs_code: AddedLater[bool] = False
    tax_parts: AddedLater[tuple[TaxPart, ...]] = ()
    worth_minor: AddedLater[int | None] = None
    """The ticket's value; any amount paid above it is a donation."""
    pass_terms: AddedLater[PassTerms | None] = field(default=None, name="card")
    """The terms of the pass, if this type is a multi-visit pass."""
    needs_approval: AddedLater[bool] = False

    valid_days: AddedLater[tuple[str, ...] | None] = None
    """The keys of the days on which a ticket is valid.

    None means all days; empty means only its time slots.
    """
    withdrawn: AddedLater[bool] = False
    """Whether the organizer ended the sale at once, instead of scheduling its end. Set only by the rules."""
    admits: AddedLater[int] = 1
    """People per ticket: several for a group (`orders/groups.py`), 0 for a donation, which has no pools."""
    membership: AddedLater[MembershipTerms | None] = None
    entry_hours: AddedLater[EntryHours | None] = None

    @property
    def is_donation(self) -> bool:
        return not self.admits

    @property
    def is_for_people(self) -> bool:
        """Whether the type is neither an add-on nor a donation."""
        return self.addon_to is None and self.admits > 0

    @property
    def item_count(self) -> int:
        """How many items one purchase of this type adds to an order: one per person, or one donation."""
        return self.admits or 1

    @property
    def may_cost(self) -> bool:
        """Whether the type has a price or lets buyers choose an amount."""
        return bool(self.price_minor) or self.minimum_minor is not None

    @property
    def tax_rates_bp(self) -> list[int]:
        """The tax rates in its price, the highest first."""
        return sorted({self.tax_bp, *(part.rate_bp for part in self.tax_parts)} - {0}, reverse=True)

    def adds_to(self, ticket_type: str) -> bool:
        """Whether this is an add-on that can be chosen with the given ticket type."""
        return self.addon_to is not None and (not self.addon_to or ticket_type in self.addon_to)


class Waitlist(Struct, frozen=True):
    """A waitlist for at most `size` registrations."""

    size: int
    mode: WaitlistMode = WaitlistMode.STRICT
    promote_after_close: bool = False


class Holds(Struct, frozen=True):
    """Seats are first held for `ttl_s` seconds. A hold ends when it is confirmed, released or expires."""

    ttl_s: int
    registrant_may_confirm: bool = True


class CheckInList(Struct, frozen=True):
    """A separate check-in point, such as a day, a room or a workshop.

    It admits tickets whose type or add-on is in `ticket_types`, or all tickets if that is empty. Each ticket
    is admitted `times` times (0 is unlimited) within `window`.
    """

    key: str
    title: Text
    ticket_types: tuple[str, ...] = field(default=(), name="categories")
    times: int = 1
    window: Window | None = None

    def admits(self, ticket_types: Iterable[str]) -> bool:
        """Whether the list admits a ticket with these ticket type and add-on keys."""
        return not self.ticket_types or not set(self.ticket_types).isdisjoint(ticket_types)


class SeriesAnnouncement(StrEnum):
    """News that a series announces once for all its occurrences: the last change, or a cancellation."""

    CHANGE = "change"
    CANCELLATION = "cancellation"
    REFUNDS = "refunds"
    """The cancellation together with its refunds."""


class SeriesMembership(Struct, frozen=True):
    """An occurrence's link to its series."""

    id: str
    told: SeriesAnnouncement | None = None
    """What the series has already announced, so that attendees are not notified again."""
    moved_from: str | None = None
    """The local start before this occurrence was last moved on its own."""


class EventSpec(PlannedPeriod, Struct, frozen=True):
    """All settings of an event. Local times are ISO 8601 without offset, in `time_zone`."""

    slug: str
    title: Text
    time_zone: str
    starts_local: str
    ends_local: str
    pools: tuple[PoolSpec, ...]
    ticket_types: tuple[TicketType, ...] = field(name="categories")
    description: Text | None = None
    venue: Text | None = None
    windows: tuple[Window, ...] = ()
    tickets_per_registration: Annotated[
        int, Setting(least=1, most=limits.TICKETS_PER_REGISTRATION_MAX, added_later=False)
    ] = field(default=limits.TICKETS_PER_REGISTRATION, name="seats_per_registration")
    tickets_per_person: Annotated[
        int | None, Setting(least=1, most=limits.TICKETS_PER_PERSON_MAX, added_later=False)
    ] = field(default=None, name="seats_per_person")
    one_per_email: Annotated[bool, Setting(added_later=False)] = False
    waitlist: Waitlist | None = None
    holds: Holds | None = None
    form: Form = field(default_factory=Form)
    access_codes: tuple[AccessCode, ...] = ()
    reminders: AddedLater[tuple[int, ...] | None] = None
    """When to send reminders, in hours before the start; None means one day before."""
    codes_by_ticket_type: AddedLater[bool] = field(default=False, name="codes_by_category")
    """Whether a code locks only its ticket types. Otherwise it locks the whole event."""
    code_batches: AddedLater[tuple[CodeBatch, ...]] = ()
    payment: AddedLater[PaymentTerms | None] = None
    passing_on: Annotated[bool, Setting()] = True
    """Whether tickets can be transferred to another person."""
    returning: Annotated[bool, Setting()] = True
    """Whether attendees may cancel. `returning_until` is the deadline in hours before the start."""
    check_in_lists: AddedLater[tuple[CheckInList, ...]] = ()
    """Separate check-in points. Without any, each ticket is checked in once."""
    answers_kept_days: Annotated[int | None, Setting(least=1, most=limits.ANSWERS_KEPT_DAYS_MAX)] = None
    """The number of days after the end until form answers are deleted; None keeps them."""
    programme: AddedLater[tuple[ProgrammeItem, ...]] = ()
    archived: Annotated[bool, Setting()] = False
    """Whether the event is listed separately, in the archive."""
    returning_until: Annotated[int | None, Setting(most=limits.RETURNING_UNTIL_MAX_H)] = None
    refund_steps: AddedLater[tuple[RefundStep, ...]] = ()
    """The refund policy. If it is empty, the organizer decides on each refund."""
    full_refund: AddedLater[FullRefund | None] = None
    languages: AddedLater[tuple[str, ...]] = ()
    """The offered languages; empty means all."""
    attendee_names: Annotated[bool, Setting()] = False
    """Whether to ask for a name for each ticket."""
    metadata: AddedLater[tuple[tuple[str, str], ...]] = ()
    """The organizer's own key-value pairs."""
    needs_approval: Annotated[bool, Setting()] = False
    """Whether all ticket types need the organizer's approval, regardless of their own setting."""
    approval_days: Annotated[int, Setting(least=1, most=limits.APPROVAL_DAYS_MAX)] = limits.APPROVAL_DAYS
    series: AddedLater[SeriesMembership | None] = None
    days: AddedLater[tuple[Day, ...]] = ()
    """The days of a multi-day event, which lasts from the first to the last day that is not cancelled."""
    invited_only: Annotated[bool, Setting()] = False
    """Only invited people can register, and no public list has the event."""
    join_url: AddedLater[str | None] = None
    """The link to join online. Only holders of a valid ticket may see it."""
    unpaid_limit: AddedLater[UnpaidLimit | None] = None
    draw: AddedLater[Draw | None] = None
    """The draw that allocates the tickets, if any."""
    one_application: Annotated[bool, Setting()] = False
    """Whether an e-mail address with an active registration is barred from applying again."""
    hides_details: Annotated[bool, Setting()] = False
    """Whether an `invited_only` event hides its venue, description and programme from the uninvited."""
    transfers_in_time: Annotated[bool, Setting()] = False
    """Whether bank transfer is offered only while the money can still arrive in time."""
    transfer_grace_days: Annotated[int, Setting(most=limits.PAYMENT_DAYS_MAX)] = 0
    """For how many days after its due date an unpaid bank transfer keeps its seats."""
    prorated: Annotated[bool, Setting()] = False
    """Whether people who join late pay only for the remaining days."""
    quantity_discounts: AddedLater[tuple[QuantityDiscount, ...]] = ()
    hall: AddedLater[str | None] = None
    """The text of the event's seating plan (`seats/hall.py`)."""
    choose_seats: Annotated[bool, Setting()] = field(default=False, name="choose_spots")
    """Whether buyers may choose and change their seats."""
    postponed_ms: AddedLater[int | None] = None
    """When the event was postponed without a new date. The old times stay stored until it has one."""
    separate_invoices: Annotated[bool, Setting()] = False
    """Whether an addition to a paid invoice gets an invoice of its own."""
    refund_cutoffs: AddedLater[tuple[RefundCutoff, ...]] = ()
    """Set only by the rules."""
    abandoned: AddedLater[Abandonment | None] = None
    """Replaces `postponed_ms` when a postponed event is cancelled. Set only by the rules."""

    @property
    def has_unique_contacts(self) -> bool:
        """Whether no address can have two active orders. A donor may also have an order with tickets."""
        return self.one_per_email and not any(ticket_type.is_donation for ticket_type in self.ticket_types)

    @property
    def has_per_person_limit(self) -> bool:
        """Whether a person's existing registrations limit what they can get."""
        return (
            self.one_per_email
            or self.tickets_per_person is not None
            or (self.one_application and self.takes_applications)
        )

    @property
    def sells_passes(self) -> bool:
        """Whether this is the event that sells the passes of a series."""
        return any(ticket_type.pass_terms is not None for ticket_type in self.ticket_types)

    @property
    def sells_only_vouchers(self) -> bool:
        """Whether the event sells passes, and each has one visit."""
        all_terms = [ticket_type.pass_terms for ticket_type in self.ticket_types if ticket_type.pass_terms]
        return bool(all_terms) and all(terms.visits == 1 for terms in all_terms)

    @property
    def is_date(self) -> bool:
        """Whether this is an occurrence of a series, rather than the event that sells its passes."""
        return self.series is not None and not self.sells_passes

    @property
    def slot_rows(self) -> list[SlotRow]:
        """The programme's sequences ("rows") of bookable time slots, such as a tour every 30 minutes."""
        return [item.slots for item in self.programme if item.slots]

    @property
    def timed_ticket_types(self) -> set[str]:
        """The keys of the ticket types that require a time slot."""
        return {key for row in self.slot_rows for key in row.ticket_types}

    def is_addon_row(self, row: SlotRow) -> bool:
        """Whether the row's time slots are booked with an add-on."""
        return any(
            ticket_type and ticket_type.addon_to is not None
            for ticket_type in map(self.ticket_type, row.ticket_types)
        )

    @property
    def has_day_tickets(self) -> bool:
        """Whether some tickets may be valid on only some of its days."""
        return bool(self.days) and (
            bool(self.check_in_lists) or any(ticket_type.valid_days for ticket_type in self.ticket_types)
        )

    @property
    def has_own_schedules(self) -> bool:
        """Whether a ticket's times can differ from the event's, because of day tickets or time slots."""
        return self.has_day_tickets or bool(self.slot_rows)

    @property
    def takes_applications(self) -> bool:
        return self.needs_approval or any(ticket_type.needs_approval for ticket_type in self.ticket_types)

    def needs_approval_for(self, tickets: Collection[str]) -> bool:
        """Whether an order with these ticket types needs approval."""
        for ticket_type in self.ticket_types:
            if ticket_type.needs_approval and ticket_type.key in tickets:
                return True
        return self.needs_approval and not self.are_donations(tickets)

    def membership_terms(self, type_key: str) -> MembershipTerms | None:
        """Return the list that a ticket type requires; None if it requires none or does not exist."""
        ticket_type = self.ticket_type(type_key)
        return None if ticket_type is None else ticket_type.membership

    @property
    def membership_lists(self) -> set[str]:
        """The ids of the lists that the ticket types require."""
        return {ticket_type.membership.list_id for ticket_type in self.ticket_types if ticket_type.membership}

    def without_code_texts(self) -> EventSpec:
        return replace(self, access_codes=tuple(replace(code, encrypted=None) for code in self.access_codes))

    def access_code(self, hashed: str | None) -> AccessCode | None:
        """The access code with that hash, if there is one."""
        return next((code for code in self.access_codes if code.hash == hashed), None)

    def ticket_type(self, key: str) -> TicketType | None:
        """Return the ticket type with this key, if any."""
        for ticket_type in self.ticket_types:
            if ticket_type.key == key:
                return ticket_type
        return None

    def is_donation(self, key: str) -> bool:
        """Whether the ticket type with this key admits nobody."""
        ticket_type = self.ticket_type(key)
        return ticket_type is not None and ticket_type.is_donation

    def are_donations(self, keys: Iterable[str]) -> bool:
        """Whether a request for these ticket types has nothing but donations."""
        return set(map(self.is_donation, keys)) == {True}

    def without_donations(self, keys: Iterable[str]) -> list[str]:
        """Return one ticket type key per person, given one key per item of a request."""
        return [key for key in keys if not self.is_donation(key)]

    def check_in_list(self, key: str) -> CheckInList | None:
        """The check-in list with that key, if there is one."""
        return next(
            (check_in_list for check_in_list in self.all_check_in_lists() if check_in_list.key == key), None
        )

    def all_check_in_lists(self) -> tuple[CheckInList, ...]:
        """Return the check-in lists: one per scheduled day, the custom lists, and one per row of add-on
        slots.

        A custom list with a day's key supplies that day's title, ticket types and number of admissions.
        """
        slot_lists = tuple(
            CheckInList(item.slots.key, item.title, item.slots.ticket_types)
            for item in self.programme
            if item.slots and self.is_addon_row(item.slots)
        )
        if not self.days:
            return self.check_in_lists + slot_lists
        custom_lists = {check_in_list.key: check_in_list for check_in_list in self.check_in_lists}
        days = self.scheduled_days()
        day_lists = [
            replace(custom_lists.get(day.key) or CheckInList(day.key, _date_as_text(day)), window=window)
            for day, window in zip(days, admission_windows(days, self.time_zone), strict=True)
        ]
        return (
            *day_lists,
            *(check_in_list for check_in_list in self.check_in_lists if self.day(check_in_list.key) is None),
            *slot_lists,
        )

    def day(self, key: str | None) -> Day | None:
        return next((day for day in self.days if day.key == key), None)

    def scheduled_days(self) -> tuple[Day, ...]:
        """The days that are not cancelled."""
        return tuple(day for day in self.days if not day.cancelled)

    def coming_days(self, now_ms: int) -> tuple[Day, ...]:
        """The days that are neither cancelled nor over."""
        return tuple(day for day in self.scheduled_days() if not is_reached(self.ends_ms(day), now_ms))

    def held_days(self) -> tuple[Day, ...]:
        """The days that took place before a postponement."""
        return tuple(day for day in self.scheduled_days() if day.took_place)

    def remainder(self) -> EventSpec:
        """Return the event without the days that took place before a postponement."""
        return self.with_days(day for day in self.days if not day.took_place) if self.held_days() else self

    @property
    def price_currency(self) -> str:
        """The currency of the prices, or the euro if everything is free."""
        return next(
            (ticket_type.currency for ticket_type in self.ticket_types if ticket_type.price_minor), "EUR"
        )

    def day_admits(self, key: str, ticket_types: Collection[str]) -> bool:
        """Whether a ticket with these ticket type and add-on keys is valid on the day `key`.

        Both the types' `valid_days` and a custom check-in list with the day's key can exclude the ticket.
        """
        for ticket_type in map(self.ticket_type, ticket_types):
            if ticket_type and ticket_type.valid_days is not None and key not in ticket_type.valid_days:
                return False
        return all(
            check_in_list.admits(ticket_types)
            for check_in_list in self.check_in_lists
            if check_in_list.key == key
        )

    def on_day(self, day: Day) -> EventSpec:
        """The event as if it had only this day, for mails and calendars."""
        spec = self.as_planned() if day.took_place else self
        return replace(spec, starts_local=day.starts_local, ends_local=day.ends_local, days=())

    def current_day(self, now_ms: int) -> Day | None:
        """Return the day whose check-in is open, else the next day, else the last; None without days."""
        days = self.scheduled_days()
        for day, window in zip(days, admission_windows(days, self.time_zone), strict=True):
            if not self.has_date(day) or now_ms < (window.closes_ms or 0):
                return day
        return days[-1] if days else None

    def with_days(self, days: Iterable[Day]) -> EventSpec:
        """A copy with these days, and the start and end that follow from them."""
        spec = replace(self, days=tuple(days))
        if scheduled := spec.scheduled_days():
            return replace(spec, starts_local=scheduled[0].starts_local, ends_local=scheduled[-1].ends_local)
        return spec

    def localized(self, languages: Sequence[str]) -> EventSpec:
        """A copy in which each text has only the language that suits a reader of these languages best."""
        questions = tuple(
            replace(
                question,
                label=question.label.only(languages),
                help=None if question.help is None else question.help.only(languages),
                choices={key: label.only(languages) for key, label in question.choices.items()},
                former=question.former
                and {key: label.only(languages) for key, label in question.former.items()},
            )
            for question in self.form.questions
        )
        return replace(
            self,
            title=self.title.only(languages),
            description=None if self.description is None else self.description.only(languages),
            venue=None if self.venue is None else self.venue.only(languages),
            ticket_types=tuple(
                replace(
                    ticket_type,
                    title=ticket_type.title.only(languages),
                    summary=None if ticket_type.summary is None else ticket_type.summary.only(languages),
                )
                for ticket_type in self.ticket_types
            ),
            form=replace(self.form, questions=questions),
            programme=tuple(
                replace(
                    item,
                    title=item.title.only(languages),
                    details=None if item.details is None else item.details.only(languages),
                )
                for item in self.programme
            ),
        )

    def cancellation_deadline_ms(self) -> int | None:
        """Return the cancellation deadline, if any, to be compared with `schedule_time_ms`."""
        hours = self.returning_until
        return None if hours is None else self.planned_start_ms() - hours * _HOUR_MS

    def may_return(self, now_ms: int, delay_ms: int = 0) -> bool:
        """Whether attendees who enter `delay_ms` after the start may give their tickets back now."""
        ends_ms = self.cancellation_deadline_ms()
        return self.returning and (ends_ms is None or self.schedule_time_ms(now_ms) < ends_ms + delay_ms)

    @property
    def undated_since_ms(self) -> int | None:
        """When the event lost its date, even if it was cancelled since."""
        return self.abandoned.postponed_ms if self.abandoned else self.postponed_ms

    def has_date(self, day: Day | None = None) -> bool:
        """Whether it is known when the whole event, or this day, takes place."""
        return not self.undated_since_ms or (day is not None and day.took_place)

    def as_planned(self) -> EventSpec:
        """The event as if it had not been postponed."""
        return self if self.has_date() else replace(self, postponed_ms=None, abandoned=None)

    def starts_ms(self, day: Day | None = None) -> EventTime:
        """The start of the event or of a day. A postponed event starts with any day that took place."""
        if day is None and not self.has_date():
            day = next(iter(self.held_days()), None)
        at_ms = day.planned_start_ms(self.time_zone) if day else self.planned_start_ms()
        return at_ms if self.has_date(day) else UnknownTime(at_ms)

    def ends_ms(self, day: Day | None = None) -> EventTime:
        """The end of the event or of a day."""
        at_ms = day.planned_end_ms(self.time_zone) if day else self.planned_end_ms()
        return at_ms if self.has_date(day) else UnknownTime(at_ms)

    def planned_start_ms(self) -> int:
        """The stored start, even if the event was postponed since (see `times.py`)."""
        return instant_ms(self.starts_local, self.time_zone)

    def planned_end_ms(self) -> int:
        """The stored end, even if the event was postponed since."""
        days = self.scheduled_days() if self.days else ()
        starts_local = days[-1].starts_local if days else self.starts_local
        return end_ms(starts_local, self.ends_local, self.time_zone)

    def schedule_time_ms(self, now_ms: int) -> int:
        """Return the time to compare with deadlines that count from the planned start.

        This time stands still from a postponement on. It then stays before the planned start, unless one of
        the event's days has taken place.
        """
        start = self.starts_ms()
        now_ms = min(now_ms, self.undated_since_ms or now_ms)
        return min(now_ms, start.abandoned_ms - 1) if isinstance(start, UnknownTime) else now_ms

    def has_begun(self, now_ms: int) -> bool:
        return is_reached(self.starts_ms(), now_ms)

    def has_ended(self, now_ms: int) -> bool:
        return is_reached(self.ends_ms(), now_ms)

    def effective_end_ms(self) -> int:
        """Return the end that limits deadlines, and from which retention counts.

        A postponed event has no such end until it is cancelled, and then ends with its cancellation.
        """
        if self.abandoned:
            return self.abandoned.cancelled_ms
        return limits.CLOCK_MAX_MS if self.postponed_ms else self.planned_end_ms()

    def last_start_ms(self) -> int:
        """The start of the last day, or of an event without days. Nobody is reminded after it."""
        days = self.scheduled_days()
        return days[-1].planned_start_ms(self.time_zone) if days else self.planned_start_ms()

    def reminders_ms(self) -> list[int]:
        """When reminders are sent, sorted, ms since the epoch. Each day after the first gets only the last
        reminder, and not before the previous day is over."""
        if not self.has_date():
            return []
        hours = limits.REMINDERS_DEFAULT_H if self.reminders is None else self.reminders
        starts_ms = self.planned_start_ms()
        zone = self.time_zone
        times = sorted(starts_ms - lead_h * _HOUR_MS for lead_h in hours)
        if not hours:
            return times
        for previous, day in pairwise(self.scheduled_days()):
            due_ms = max(day.planned_start_ms(zone) - min(hours) * _HOUR_MS, previous.planned_end_ms(zone))
            if due_ms < day.planned_start_ms(zone):
                times.append(due_ms)
        return times


SETTINGS: Final = settings_of(EventSpec)


def _date_as_text(day: Day) -> Text:
    return Text("en", {"en": day.starts_local[:10]})


class Change(Struct, frozen=True):
    """An announced change of time or place, which led to this `version` of the event at `at_ms` (log time).

    The times and the venue are the previous ones. If a single `day` moved, the times are that day's.
    """

    aspect: ChangeAspect
    version: int
    at_ms: int
    had_registrations: bool
    note: str
    time_zone: str
    starts_local: str
    ends_local: str
    venue: Text | None
    day: str | None
    ends_postponement: AddedLater[bool] = False


class PreviousTime(Struct, frozen=True):
    """The time that a day, or slot 1 of a row of time slots, had before the event reached `version`."""

    key: str
    version: int
    starts_ms: int
    ends_ms: int
    offsets_ms: AddedLater[tuple[int, ...]] = ()
    """How long after slot 1 the slots 2, 3 and so on began; empty for consecutive slots."""


@dataclass(frozen=True, slots=True)
class Moves:
    """An event's rescheduling history."""

    rescheduled_ms: int = 0
    """When the event was last rescheduled; 0 if never."""
    revalidated_ms: int = 0
    """Check-ins before this time no longer count."""
    previous: tuple[PreviousTime, ...] = ()
    """The time of each day and row of slots before its last move."""
    extended_from_ms: int = 0
    """The event's end before it was extended to cover later slots. Existing door helper links refer to it."""
    shift_minutes: AddedLater[int] = 0
    """The sum of all reschedulings in wall-clock time, which scheduled messages follow."""
    unextended: AddedLater[tuple[Day, ...]] = ()
    """The times that the organizer entered for days that slots have extended. An empty key is the event."""


@dataclass(frozen=True, slots=True)
class VatHistory:
    """How changes of VAT apply to sold tickets (`money/vat.py`)."""

    kept: tuple[TicketType, ...] = ()
    """Earlier versions of ticket types whose sales keep their VAT, the oldest first."""
    corrected: tuple[str, ...] = ()
    """The keys of the ticket types whose VAT was also changed for sold tickets."""
    changed_ms: int = 0
    last_change_kept: bool = False
    splits: AddedLater[tuple[tuple[Rates, TicketType], ...]] = ()
    """For corrected sales with a split of their own: the charged rates, and the version that applies now."""


@dataclass(frozen=True, slots=True)
class Event:
    """An event as a draft or published; `version` counts its changes, from 1.

    `hash_key` names the key in the vault for keyed hashes (e-mail, access code, fingerprint) of this event.
    Reminders that were due by `reminded_ms` (log time) are done, whether they were sent or not.
    """

    id: str
    organizer: str
    spec: EventSpec
    hash_key: str
    created_ms: int
    changed_ms: int
    status: EventStatus = EventStatus.DRAFT
    version: int = 1
    reminded_ms: AddedLater[int | None] = None
    draw: AddedLater[DrawProgress | None] = None
    changes: AddedLater[tuple[Change, ...]] = ()
    """The last announced change of the time, of the place and of each day, the oldest first."""
    moves: AddedLater[Moves] = Moves()
    vat: AddedLater[VatHistory] = VatHistory()
    slot_notes: AddedLater[tuple[SlotNote, ...]] = ()

    def public_view(self) -> Event:
        """Return the event without the details reserved for invitees.

        `changes` is cleared too, because it would reveal earlier venues.
        """
        if not (self.spec.invited_only and self.spec.hides_details):
            return self
        return replace(self, spec=replace(self.spec, venue=None, description=None, programme=()), changes=())

    def draw_phase(self, now_ms: int) -> DrawPhase | None:
        """Return the draw's phase, or None without a draw.

        Cancelling or ending the event does not change it.
        """
        if self.spec.draw is None:
            return None
        if self.draw is None:
            return DrawPhase.OPEN if now_ms < self.spec.draw.closes_ms else DrawPhase.CLOSED
        if self.draw.revealed_ms is None:
            return DrawPhase.CLOSED
        return DrawPhase.DRAWING if self.draw.finished_ms is None else DrawPhase.DONE

    def is_beacon_overdue(self, now_ms: int) -> bool:
        """Whether the public source of randomness is so late that the organizer may draw without it."""
        from_ms = self.draw.give_up_from_ms if self.draw and self.has_pending_draw else None
        return from_ms is not None and from_ms <= now_ms

    @property
    def has_pending_draw(self) -> bool:
        """Whether the event has an unfinished draw. Closing registration does not stop a draw."""
        if self.spec.draw is None or self.status not in (EventStatus.OPEN, EventStatus.CLOSED):
            return False
        return self.draw is None or self.draw.finished_ms is None

    def remind_ms(self) -> int | None:
        """When the next reminder is due, ms since the epoch; None if there is none.

        It may be in the past. Reminders move with the start of the event, so some may become due again.
        """
        if self.status not in (EventStatus.OPEN, EventStatus.CLOSED):
            return None
        done_ms = -1 if self.reminded_ms is None else self.reminded_ms
        return next((due_ms for due_ms in self.spec.reminders_ms() if due_ms > done_ms), None)
