"""People take another date of a series: they are registered there, and then give up the first date.

It is a background job, so that nobody ends up with two dates or none if a process dies. The new date is held
until what was paid has gone along. Money that a payment provider took stays a part of that payment, so that
it can still go back to the card.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterator, Sequence
from dataclasses import replace
from http import HTTPStatus
from typing import Any, Final

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.commands.event_cache import EventCache
from veltrix.commands.gateway import Settled
from veltrix.commands.submitter import CommandSubmitter, Request
from veltrix.domain import limits
from veltrix.domain.commands import Actor, Cancel, Command, ConfirmHold, IssueInvoice, RecordPayment, Register
from veltrix.domain.credentials import Signer
from veltrix.domain.event import Event, EventSpec, EventStatus
from veltrix.domain.money.refunds import may_return_moved, percent_back
from veltrix.domain.outcomes import Outcome
from veltrix.domain.registration import (
    ACTIVE,
    Money,
    MoneySource,
    PaymentMethod,
    Registration,
    RegistrationStatus,
    Seat,
    Source,
)
from veltrix.domain.rules.bookings import BOOKINGS, is_incomplete
from veltrix.domain.rules.version_8 import VERSION_8
from veltrix.domain.rules.version_10 import VERSION_10
from veltrix.encoding.encryption import DateBefore, EntryBefore, Person
from veltrix.formatting.email_addresses import canonical_email
from veltrix.formatting.formats import local_day
from veltrix.jobs.runner import Job, JobContext, JobKind, Jobs, JobStatus
from veltrix.jobs.system_commands import SystemCommands
from veltrix.ports.queries import EventView, Filter
from veltrix.ports.registration import Ports
from veltrix.records.bookings import (
    BOOKING,
    BookedDate,
    Booking,
    BookingStage,
    TakenDate,
    booking_records,
    taken_dates,
)
from veltrix.records.refund_accounts import RefundAccounts
from veltrix.records.store import Record
from veltrix.registrations.register import RegisterHandler
from veltrix.schemas.personal_data import RegistrationData, decrypt_registrations
from veltrix.schemas.registration_requests import Buyer, RegisterBody
from veltrix.series.occupancy import places_of
from veltrix.series.occurrence_generator import SeriesMaker, coming, key_of
from veltrix.series.records import Series
from veltrix.web.problems import Problem

_LOOKED_AT: Final = 60
_OFFERED: Final = 20
_TRIED: Final = 20
"""How often somebody can choose the same date."""
_ALL: Final = 100
_ROUTE: Final = "another date"

FindBuyer = Callable[[Registration], Awaitable[Buyer | None]]
"""Finds whom the invoice of a registration names, if it has one or was asked for one."""


class RebookingParams(msgspec.Struct):
    """The registration to rebook, and the event of the new occurrence."""

    registration: str
    to: str


class RebookingProgress(msgspec.Struct, omit_defaults=True):
    """The first step saves the `new_registration`, and whether it is to be `confirmed`. The second saves the
    `payments` to move as source, amount and reference, their `days`, and the indexes of those that a previous
    holder made."""

    confirmed: bool | UnsetType = UNSET
    new_registration: str = msgspec.field(default="", name="made")
    payments: list[tuple[MoneySource, int, str]] | UnsetType = msgspec.field(default=UNSET, name="money")
    of_previous_holder: list[int] | UnsetType = msgspec.field(default=UNSET, name="of_giver")
    days: list[str] | UnsetType = UNSET


_Context = JobContext[RebookingParams, RebookingProgress]


class DateChanges:
    """Offers other dates, and moves people there."""

    def __init__(
        self,
        ports: Ports,
        signer: Signer,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        system_commands: SystemCommands,
        refund_accounts: RefundAccounts,
        jobs: Jobs,
        maker: SeriesMaker,
        register: RegisterHandler,
        buyer: FindBuyer,
    ) -> None:
        self._ports = ports
        self._event_cache = event_cache
        self._submitter = submitter
        self._refund_accounts = refund_accounts
        self._jobs = jobs
        self._store = maker.store
        self._register = register
        self._buyer = buyer
        self._commands = system_commands
        self._taken = taken_dates(ports.documents, signer, ports.entropy)
        """Nobody takes two dates instead of one."""
        self._bookings = booking_records(ports.documents, signer, ports.entropy)
        self.job_kind = JobKind("series-date", RebookingParams, RebookingProgress, self.step)

    async def allowed(self, found: Registration, event: Event) -> Series | None:
        """The series, if people with such a registration can change to other dates now. Those of a course
        can only take a date that replaces a cancelled one."""
        if event.spec.series is None or found.status not in ACTIVE:
            return None
        series = await self._store.recent(event.organizer, event.spec.series.id)
        if series is None or series.of_event(event.id) is None:
            return None
        if series.only_together and event.status is not EventStatus.CANCELLED:
            return None
        return series if _may_change(series, found, event, self._ports.clock.now_ms()) else None

    async def offered(self, found: Registration, event: Event) -> list[EventView] | None:
        """The next dates with room for a registration; None if it cannot change to any."""
        now_ms, series = self._ports.clock.now_ms(), await self.allowed(found, event)
        if series is None or found.is_practice or found.visit is not UNSET:
            return None
        if await self._taken.get(event.organizer, found.id) is not None:
            return None
        (opened,) = await decrypt_registrations(self._ports.vault, [found])
        email = "" if opened.person is None else canonical_email(opened.person.email) or ""
        dates = list[EventView]()
        for each in [each for each in coming(series, now_ms) if each.event and each.event != event.id][
            :_LOOKED_AT
        ]:
            view = await self._ports.queries.event(each.event)
            if view is not None and _fits(view, found, now_ms) and not await self._comes(each.event, email):
                dates.append(view)
            if len(dates) == _OFFERED:
                break
        return dates if dates or not series.only_together else None

    async def instead(self, organizer: str, found: Registration) -> Registration | None:
        """The registration that somebody has taken instead of this one."""
        taken = await self._taken.get(organizer, found.id)
        if taken is None or not taken.value.registration:
            return None
        return await self._ports.queries.registration(taken.value.registration)

    async def refunds_from_ms(self, found: Registration, event: Event) -> int | None:
        """From when the times for refunds go on counting if somebody takes a later date, so that it does not
        bring back what they could not have any more. None if they have lost nothing yet. For a course, they
        always count from its first date."""
        if found.payment is UNSET or event.spec.series is None or due_again_minor(found):
            return None
        from_ms = event.spec.starts_ms() - (found.payment.lead_ms or 0)
        series = await self._store.recent(event.organizer, event.spec.series.id)
        if series is not None and series.only_together:
            return from_ms
        if not found.payment.paid_minor or event.status is EventStatus.CANCELLED:
            return None
        percent = percent_back(event.spec, found, self._ports.clock.now_ms())
        return None if percent in (None, _ALL) else from_ms

    async def _comes(self, event: str, email: str) -> bool:
        """Whether the same person has a ticket for a date already."""
        entry = await self._event_cache.find(event)
        wanted = Filter(event, ACTIVE, entry.hashes.person(email))
        return bool(await self._ports.queries.registrations(wanted, -1, 1))

    async def change(self, found: Registration, event: Event, to: str) -> str:
        """Move a registration to another date's event; the id of the new registration. Raises `Problem`."""
        offered = await self.offered(found, event)
        if offered is None or to not in [each.event.id for each in offered]:
            raise Problem("date_taken")
        assert event.spec.series is not None, "dates were offered"
        series, params = event.spec.series.id, RebookingParams(found.id, to)
        key, once = key_of(event.organizer, series), f"{found.id} {to}"
        job = await self._jobs.start(key, self.job_kind, params, event=event.id, once=once)
        for turn in range(1, _TRIED):
            if job.value.status is not JobStatus.FAILED:
                break  # else there was no room, and now there is
            job = await self._jobs.start(key, self.job_kind, params, event=event.id, once=f"{once} {turn}")
        job = await self._jobs.rested(job, limits.WAIT_MAX_S)
        return _made(job)

    async def step(self, context: _Context) -> int | None:
        """Take the new date, and then give up the old one. Each part is saved, and safe to repeat."""
        params, progress = context.params, context.progress
        found = await self._ports.queries.registration(params.registration)
        if found is None:
            raise Problem("unknown_registration")
        if not progress.new_registration:
            progress.confirmed = found.status is RegistrationStatus.CONFIRMED and not due_again_minor(found)
            progress.new_registration = await self._taken_once(context, found)
            return 0
        if progress.payments is UNSET:
            progress.payments = [(each.source, each.amount_minor, each.reference) for each in money_of(found)]
            progress.of_previous_holder = await self._of_giver(found, params.to)
            progress.days = await self._days(found, params.to)
            return 0
        await self._carry(context, found, progress.payments)
        new = await self._new(context)
        await self._refund_accounts.carry(context.organizer, found, new, self._ports.clock.now_ms())
        if progress.confirmed and new.status is RegistrationStatus.HELD:
            await self._tell(context, new, ConfirmHold(new.id), "confirm")
        if (wish := new.invoice_wish) is not UNSET and wish.together:
            await self._tell(
                context, new, IssueInvoice(new.id, wish.prefix, wish.language, wish.box), "invoice"
            )
        event = await self._event_cache.latest(context.event)
        if event.event.status is not EventStatus.CANCELLED and found.status in ACTIVE:
            await self._tell(context, found, Cancel(found.id, moved=True), "cancel")
        return None

    async def _taken_once(self, context: _Context, found: Registration) -> str:
        """The same as `_take`, unless they take yet another date. Raises `Problem`."""
        order, now_ms = context.params.to, self._ports.clock.now_ms()
        record = self._taken.new(context.organizer, found.id, TakenDate(order), now_ms, event=found.event)
        (added,) = await self._taken.add(record)
        if not added:
            record = await self._taken.get(context.organizer, found.id) or record
            if record.value.to != order:
                raise Problem("date_taken")
        try:
            made = await self._take(context, found)
        except Problem as problem:
            if problem.status < HTTPStatus.INTERNAL_SERVER_ERROR:  # else the step is repeated
                await self._taken.remove(context.organizer, found.id)
            raise
        await self._taken.change(record, TakenDate(order, made))
        if found.booking is not UNSET and context.progress.confirmed:
            before = await self._bookings.get(context.organizer, found.booking)
            root = found.booking if before is None else before.value.instead_of or found.booking
            value = Booking([BookedDate(order, "", made)], BookingStage.CONFIRMED, root)
            await self._bookings.add(
                self._bookings.new(context.organizer, booking_of(context.id), value, now_ms)
            )
        return made

    async def _take(self, context: _Context, found: Registration) -> str:
        """Hold the same tickets there for the same people; the id of the registration. Whoever has not paid
        yet learns how to. Raises `Problem`."""
        cache = self._event_cache
        (opened,) = await decrypt_registrations(self._ports.vault, [found])
        if opened.person is None:
            raise Problem("person_erased")
        entry = await cache.find(context.params.to)
        before = (await cache.latest(context.event)).event
        body = body_of(found, opened, opened.person, before.spec)
        if (buyer := await self._buyer(found)) is not None:
            body["invoice"] = msgspec.to_builtins(buyer)
        booked = opened.person.booked_with_others(found)
        request = Request(
            _ROUTE, context.job.by, f"{context.id}-register", made_key=False, actor=Actor.ORGANIZER
        )
        envelope = await self._register.envelope(
            request, entry, msgspec.convert(body, RegisterBody), Source.ORGANIZER, opened.person.locale,
            instead_of=DateBefore(before.spec.starts_local, booked),
            entry_before=await self._entry(found, opened.person),
        )  # fmt: skip
        assert isinstance(envelope.body, Register)
        await self._submitter.rules.require(entry.partition, BOOKINGS)
        from_ms, starts_ms = await self.refunds_from_ms(found, before), entry.event.spec.starts_ms()
        if from_ms is not None and from_ms < starts_ms:
            await self._submitter.rules.require(entry.partition, VERSION_8)
            envelope.body.lead_ms = starts_ms - from_ms
        if context.progress.confirmed:
            envelope.body.booking = booking_of(context.id)
            _invoice_after_money(envelope.body, found)
        outcome = await self._submitter.gateway.append_and_wait(
            envelope, entry.partition, limits.WAIT_DEFAULT_S, ""
        )
        if not isinstance(outcome, Settled):
            raise Problem("overloaded")
        after = None if outcome.own is None else outcome.own.fact.registration
        if after is None or outcome.decision.outcome is not Outcome.ACCEPTED:
            raise Problem("date_taken")
        if after.status is RegistrationStatus.WAITLISTED:
            await self._tell(context, after, Cancel(after.id), "leave")
            raise Problem("date_taken")
        return after.id

    async def _entry(self, found: Registration, person: Person) -> EntryBefore | None:
        """What is in somebody's calendar for a date; None if its cancellation took it away."""
        entry = await self._event_cache.latest(found.event)
        head = await self._ports.queries.head(entry.partition)
        if entry.event.status is EventStatus.CANCELLED or head is None:
            return None
        return EntryBefore(*person.entry_of(found.id, head.next_seq))

    async def _days(self, found: Registration, to: str) -> list[str]:
        """The days on which the money came, which it keeps at the new date. Empty for today, and if it is not
        known or the rules there have no days yet."""
        entry = await self._event_cache.find(to)
        if not await self._submitter.rules.adopted(entry.partition, VERSION_8):
            return []
        zone, now_ms = entry.event.spec.time_zone, self._ports.clock.now_ms()
        today = local_day(now_ms, zone).isoformat()
        days = [each.day or local_day(each.at_ms or now_ms, zone).isoformat() for each in money_of(found)]
        return ["" if each == today else each for each in days]

    async def _of_giver(self, found: Registration, to: str) -> list[int]:
        """Which payments are those of somebody who passed the ticket on, if the rules there can be told."""
        entry = await self._event_cache.find(to)
        if not await self._submitter.rules.adopted(entry.partition, VERSION_10):
            return []
        return [number for number, each in enumerate(money_of(found)) if each.of_giver]

    async def _carry(
        self, context: _Context, found: Registration, money: Sequence[tuple[MoneySource, int, str]]
    ) -> None:
        """Let what was paid belong to the new date. What goes back at this moment does not come along."""
        new, days = await self._new(context), context.progress.days or [""] * len(money)
        for number, (source, amount_minor, reference) in enumerate(money):
            given = RecordPayment(found.id, found.person, -amount_minor, reference, source, moved=True)
            taken = replace(given, registration=new.id, person=new.person, amount_minor=amount_minor)
            of_giver = number in (context.progress.of_previous_holder or ())
            taken = replace(taken, day=days[number] or UNSET, of_giver=of_giver or UNSET)
            if await self._tell(context, found, given, f"money-{number}"):
                await self._tell(context, new, taken, f"money-{number}")

    async def _new(self, context: _Context) -> Registration:
        """The registration of the new date. Raises `Problem` if this process does not see it yet."""
        found = await self._ports.queries.registration(context.progress.new_registration)
        if found is None:
            raise Problem("overloaded")
        return found

    async def _tell(self, context: _Context, about: Registration, command: Command, name: str) -> bool:
        """Send a command of the platform; whether it was accepted. Raises `Problem` if that is not decided
        yet, after which the step is repeated."""
        entry = await self._event_cache.latest(about.event)
        settled = await self._commands.settled(entry, command, "another date", f"{context.id}/{name}")
        if settled is None:
            raise Problem("overloaded")
        return settled.decision.outcome is Outcome.ACCEPTED


def booking_of(job: str) -> str:
    """The booking that a new date belongs to, while it is held until what was paid has gone along."""
    return BOOKING + job.partition("_")[2]


def due_again_minor(found: Registration) -> int:
    """What is to be paid for another date, if the money for this one has gone back, as it does when the date
    is cancelled."""
    if found.payment is UNSET or not found.payment.returned:
        return 0
    return max(0, sum(each.price_minor for each in found.active_seats()) - found.payment.paid_minor)


def _invoice_after_money(made: Register, found: Registration) -> None:
    """Let the invoice wait until what was paid has gone along. For a transfer, it would be written while the
    new date is held, and ask for that money again."""
    wish, costs = made.invoice, any(seat.price_minor for seat in found.active_seats())
    if wish is not UNSET and not wish.receipt and made.payment is PaymentMethod.TRANSFER and costs:
        made.invoice = replace(wish, together=True)


def money_of(found: Registration) -> Iterator[Money]:
    """What was paid for a registration, by where it came from. What was recorded by old rules has no
    source."""
    if found.payment is UNSET:
        return
    money = found.payment.money or ()
    yield from money
    if rest_minor := found.payment.paid_minor - sum(each.amount_minor for each in money):
        yield Money(MoneySource.BY_HAND, rest_minor)


def body_of(found: Registration, opened: RegistrationData, person: Person, spec: EventSpec) -> dict[str, Any]:
    """The request that registers the same people with the same tickets."""
    seats = []
    for index, seat in enumerate(found.seats):
        if not seat.active or seat.addon is not UNSET:
            continue
        guest = opened.seats.get(seat.number)
        attendee = person.attendees[index] if index < len(person.attendees) else None
        answers = person.seat_answers[index] if index < len(person.seat_answers) else None
        body: dict[str, Any] = {"category": seat.category}
        if guest is not None:
            body |= {"attendee": {"name": guest.name, "email": guest.email}, "answers": guest.answers}
        else:
            if attendee is not None:
                body["attendee"] = {"name": attendee.name} | (
                    {"email": attendee.email} if attendee.email else {}
                )
            if answers:
                body["answers"] = answers
        if addons := [each.category for each in _addons(found, seat)]:
            body["addons"] = addons
        seats.append(body)
    made = {
        "contact": {"name": person.name, "email": person.email, "locale": person.locale},
        "seats": seats,
        "answers": person.answers,
        "metadata": person.metadata,
        "consents": [
            {"key": each.key, "version": each.version} | ({"time": each.time} if each.time else {})
            for each in person.consents
            if each.withdrawn is None
        ],
    }
    if found.payment is not UNSET and spec.payment is not None:
        made["payment"] = found.payment.method
    return made


def _addons(found: Registration, ticket: Seat) -> list[Seat]:
    return [
        each
        for each in found.seats
        if each.addon is not UNSET and each.addon.ticket == ticket.number and each.active
    ]


def _may_change(series: Series, found: Registration, event: Event, now_ms: int) -> bool:
    """Whether the organizer lets people change, and it is early enough; always if the date was cancelled or
    moved.
    """
    if is_incomplete(found):  # it is paid with the dates that it was booked with
        return False
    if any(seat.checked_in_ms is not None or seat.passed_on is not UNSET for seat in found.seats):
        return False
    if event.status is EventStatus.CANCELLED or may_return_moved(event.spec, found, now_ms):
        return True
    if event.status is EventStatus.ENDED or series.changeable_until is None:
        return False
    return now_ms < event.spec.starts_ms() - series.changeable_until * 3_600_000


def _fits(view: EventView, found: Registration, now_ms: int) -> bool:
    """Whether a date takes registrations, has room for all tickets, and costs the same."""
    spec, seats = view.event.spec, [seat for seat in found.seats if seat.active]
    if view.event.status is not EventStatus.OPEN or spec.starts_ms() <= now_ms or view.waiting:
        return False
    if spec.windows and not any(each.contains(now_ms) for each in spec.windows):
        return False
    free = {pool.key: pool.free for pool in view.pools}
    for seat in seats:
        category = spec.category(seat.category)
        if category is None or category.price_minor != seat.price_minor or category.currency != seat.currency:
            return False
        for pool in category.pools:
            free[pool] = free.get(pool, 0) - 1
    return bool(seats) and min(free.values(), default=0) >= 0 and places_of(view).free > 0


def _made(job: Record[Job]) -> str:
    """The new registration of a job that has ended. Raises `Problem`."""
    value = job.value
    if value.status is JobStatus.DONE:
        return msgspec.convert(value.state, RebookingProgress).new_registration
    if value.status in (JobStatus.FAILED, JobStatus.STOPPED):
        raise Problem(value.problem or "date_taken")
    raise Problem("overloaded").retry_after(5)
