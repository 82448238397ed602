"""Rebooking: moves a registration to another occurrence of its series.

A background job holds seats at the new occurrence, moves the payments there, confirms the hold, and cancels
the old registration, so that a crash leaves nobody with both or neither. Money paid online stays linked to
the provider's payment, so that it can still be refunded to the card.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterator, Sequence
from dataclasses import replace
from http import HTTPStatus
from typing import Any, Final

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.commands.event_cache import EventCache
from veltrix.commands.gateway import DecidedCommand
from veltrix.commands.submitter import CommandSubmitter, RequestIdentity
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
from veltrix.domain.rules.bookings import is_incomplete
from veltrix.domain.rules_versions import BOOKINGS, VERSION_8, VERSION_10
from veltrix.encoding.encryption import DateBefore, EntryBefore, Person
from veltrix.formatting.email_addresses import canonical_email
from veltrix.formatting.formats import local_day
from veltrix.jobs.runner import Job, JobContext, JobKind, JobRunner, JobStatus
from veltrix.jobs.system_commands import SystemCommands
from veltrix.ports.queries import EventView, Filter
from veltrix.ports.registration import Ports
from veltrix.records.bookings import (
    BOOKING,
    Booking,
    BookingEntry,
    BookingStage,
    RebookingRecord,
    booking_records,
    rebooking_records,
)
from veltrix.records.refund_accounts import RefundAccountStore
from veltrix.records.store import Record
from veltrix.registrations.register import RegisterHandler
from veltrix.schemas.personal_data import PersonalData, decrypt_registrations
from veltrix.schemas.registration_requests import Buyer, RegisterBody
from veltrix.series.occupancy import occupancy_of
from veltrix.series.occurrence_generator import OccurrenceGenerator, series_api_key, upcoming_occurrences
from veltrix.series.records import Series
from veltrix.web.problems import Problem

_CANDIDATES_MAX: Final = 60
_OFFERS_MAX: Final = 20
_ATTEMPTS_MAX: Final = 20
"""How often a holder can try to rebook to the same occurrence."""
_FULL_REFUND_PERCENT: Final = 100
_ROUTE: Final = "another date"

FindBuyer = Callable[[Registration], Awaitable[Buyer | None]]
"""Finds the buyer on a registration's invoice, if an invoice was issued or requested."""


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


class Rebookings:
    """Offers alternative occurrences, and runs the rebooking job."""

    def __init__(
        self,
        ports: Ports,
        signer: Signer,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        system_commands: SystemCommands,
        refund_accounts: RefundAccountStore,
        jobs: JobRunner,
        generator: OccurrenceGenerator,
        register: RegisterHandler,
        buyer: FindBuyer,
    ) -> None:
        self._ports = ports
        self._event_cache = event_cache
        self._submitter = submitter
        self._refund_accounts = refund_accounts
        self._jobs = jobs
        self._store = generator.store
        self._register = register
        self._find_buyer = buyer
        self._commands = system_commands
        self._claims = rebooking_records(ports.documents, signer, ports.entropy)
        """One record for each rebooked registration, so that it cannot be rebooked to two occurrences."""
        self._bookings = booking_records(ports.documents, signer, ports.entropy)
        self.job_kind = JobKind("series-date", RebookingParams, RebookingProgress, self.step)

    async def series_if_allowed(self, registration: Registration, event: Event) -> Series | None:
        """The series, if this registration may be rebooked now. In a course, only a cancelled occurrence can
        be replaced."""
        if event.spec.series is None or registration.status not in ACTIVE:
            return None
        series = await self._store.get_cached(event.organizer, event.spec.series.id)
        if series is None or series.occurrence_of(event.id) is None:
            return None
        if series.only_together and event.status is not EventStatus.CANCELLED:
            return None
        return series if _may_rebook(series, registration, event, self._ports.clock.now_ms()) else None

    async def alternatives(self, registration: Registration, event: Event) -> list[EventView] | None:
        """The next occurrences with room for the registration; None if it cannot be rebooked at all."""
        now_ms, series = self._ports.clock.now_ms(), await self.series_if_allowed(registration, event)
        if series is None or registration.is_practice or registration.visit is not UNSET:
            return None
        if await self._claims.get(event.organizer, registration.id) is not None:
            return None
        (decrypted,) = await decrypt_registrations(self._ports.vault, [registration])
        email = "" if decrypted.person is None else canonical_email(decrypted.person.email) or ""
        views = list[EventView]()
        for occurrence in [
            occurrence
            for occurrence in upcoming_occurrences(series, now_ms)
            if occurrence.event and occurrence.event != event.id
        ][:_CANDIDATES_MAX]:
            view = await self._ports.queries.event(occurrence.event)
            if (
                view is not None
                and _can_take(view, registration, now_ms)
                and not await self._is_registered(occurrence.event, email)
            ):
                views.append(view)
            if len(views) == _OFFERS_MAX:
                break
        return views if views or not series.only_together else None

    async def find_replacement(self, organizer: str, registration: Registration) -> Registration | None:
        """The registration that replaced this one by rebooking."""
        claim = await self._claims.get(organizer, registration.id)
        if claim is None or not claim.value.registration:
            return None
        return await self._ports.queries.registration(claim.value.registration)

    async def refunds_from_ms(self, registration: Registration, event: Event) -> int | None:
        """The start time from which refund deadlines still count after rebooking, so that a later occurrence
        does not restore a refund that has lapsed. None if nothing has lapsed. In a course, they always count
        from the first occurrence."""
        if registration.payment is UNSET or event.spec.series is None or due_again_minor(registration):
            return None
        from_ms = event.spec.starts_ms() - (registration.payment.lead_ms or 0)
        series = await self._store.get_cached(event.organizer, event.spec.series.id)
        if series is not None and series.only_together:
            return from_ms
        if not registration.payment.paid_minor or event.status is EventStatus.CANCELLED:
            return None
        percent = percent_back(event.spec, registration, self._ports.clock.now_ms())
        return None if percent in (None, _FULL_REFUND_PERCENT) else from_ms

    async def _is_registered(self, event: str, email: str) -> bool:
        """Whether this address already has an active registration for the event."""
        entry = await self._event_cache.find(event)
        query = Filter(event, ACTIVE, entry.hashes.person(email))
        return bool(await self._ports.queries.registrations(query, -1, 1))

    async def rebook(self, registration: Registration, event: Event, to: str) -> str:
        """Rebook a registration to the event `to`, and return the new registration's id. Raises `Problem`."""
        offered = await self.alternatives(registration, event)
        if offered is None or to not in [view.event.id for view in offered]:
            raise Problem("date_taken")
        assert event.spec.series is not None, "dates were offered"
        series, params = event.spec.series.id, RebookingParams(registration.id, to)
        key, once = series_api_key(event.organizer, series), f"{registration.id} {to}"
        job = await self._jobs.start(key, self.job_kind, params, event=event.id, once=once)
        for attempt in range(1, _ATTEMPTS_MAX):
            if job.value.status is not JobStatus.FAILED:
                break  # a failed attempt found no room, but now there is some
            job = await self._jobs.start(key, self.job_kind, params, event=event.id, once=f"{once} {attempt}")
        job = await self._jobs.wait_for(job, limits.WAIT_MAX_S)
        return _new_registration_id(job)

    async def step(self, context: _Context) -> int | None:
        """Register at the new occurrence, note the payments, then move them and cancel the old registration.
        Each of these three steps is saved and idempotent."""
        params, progress = context.params, context.progress
        registration = await self._ports.queries.registration(params.registration)
        if registration is None:
            raise Problem("unknown_registration")
        if not progress.new_registration:
            progress.confirmed = registration.status is RegistrationStatus.CONFIRMED and not due_again_minor(
                registration
            )
            progress.new_registration = await self._claim_and_register(context, registration)
            return 0
        if progress.payments is UNSET:
            progress.payments = [
                (payment.source, payment.amount_minor, payment.reference)
                for payment in payments_to_move(registration)
            ]
            progress.of_previous_holder = await self._previous_holder_payments(registration, params.to)
            progress.days = await self._payment_days(registration, params.to)
            return 0
        await self._move_payments(context, registration, progress.payments)
        new = await self._load_new_registration(context)
        await self._refund_accounts.copy_to_rebooking(
            context.organizer, registration, new, self._ports.clock.now_ms()
        )
        if progress.confirmed and new.status is RegistrationStatus.HELD:
            await self._submit(context, new, ConfirmHold(new.id), "confirm")
        if (invoice_request := new.invoice_wish) is not UNSET and invoice_request.together:
            await self._submit(
                context,
                new,
                IssueInvoice(new.id, invoice_request.prefix, invoice_request.language, invoice_request.box),
                "invoice",
            )
        event = await self._event_cache.latest(context.event)
        if event.event.status is not EventStatus.CANCELLED and registration.status in ACTIVE:
            await self._submit(context, registration, Cancel(registration.id, moved=True), "cancel")
        return None

    async def _claim_and_register(self, context: _Context, registration: Registration) -> str:
        """Register at the new occurrence, unless the registration is being rebooked to another one. Returns
        the new registration's id. Raises `Problem`."""
        target_event, now_ms = context.params.to, self._ports.clock.now_ms()
        record = self._claims.new(
            context.organizer,
            registration.id,
            RebookingRecord(target_event),
            now_ms,
            event=registration.event,
        )
        (added,) = await self._claims.add(record)
        if not added:
            record = await self._claims.get(context.organizer, registration.id) or record
            if record.value.to != target_event:
                raise Problem("date_taken")
        try:
            new_id = await self._register_at_target(context, registration)
        except Problem as problem:
            if problem.status < HTTPStatus.INTERNAL_SERVER_ERROR:  # otherwise the step is retried
                await self._claims.remove(context.organizer, registration.id)
            raise
        await self._claims.change(record, RebookingRecord(target_event, new_id))
        if registration.booking is not UNSET and context.progress.confirmed:
            old_booking = await self._bookings.get(context.organizer, registration.booking)
            root = (
                registration.booking
                if old_booking is None
                else old_booking.value.instead_of or registration.booking
            )
            booking = Booking([BookingEntry(target_event, "", new_id)], BookingStage.CONFIRMED, root)
            await self._bookings.add(
                self._bookings.new(context.organizer, rebooking_booking_id(context.id), booking, now_ms)
            )
        return new_id

    async def _register_at_target(self, context: _Context, registration: Registration) -> str:
        """Register the same attendees with the same tickets at the new occurrence, and return the
        registration's id. A holder who has not paid yet gets payment instructions. Raises `Problem`."""
        cache = self._event_cache
        (decrypted,) = await decrypt_registrations(self._ports.vault, [registration])
        if decrypted.person is None:
            raise Problem("person_erased")
        entry = await cache.find(context.params.to)
        old_event = (await cache.latest(context.event)).event
        body = build_rebooking_body(registration, decrypted, decrypted.person, old_event.spec)
        if (buyer := await self._find_buyer(registration)) is not None:
            body["invoice"] = msgspec.to_builtins(buyer)
        booked = decrypted.person.booked_with_others(registration)
        request = RequestIdentity(
            _ROUTE, context.job.by, f"{context.id}-register", generated_key=False, actor=Actor.ORGANIZER
        )
        envelope = await self._register.build_envelope(
            request, entry, msgspec.convert(body, RegisterBody), Source.ORGANIZER, decrypted.person.locale,
            instead_of=DateBefore(old_event.spec.starts_local, booked),
            entry_before=await self._calendar_entry(registration, decrypted.person),
        )  # fmt: skip
        assert isinstance(envelope.body, Register)
        await self._submitter.rules.require(entry.partition, BOOKINGS)
        from_ms, starts_ms = await self.refunds_from_ms(registration, old_event), entry.event.spec.starts_ms()
        if from_ms is not None and from_ms < starts_ms:
            await self._submitter.rules.require(entry.partition, VERSION_8)
            envelope.body.lead_ms = starts_ms - from_ms
        if context.progress.confirmed:
            envelope.body.booking = rebooking_booking_id(context.id)
            _defer_invoice(envelope.body, registration)
        outcome = await self._submitter.gateway.append_and_wait(
            envelope, entry.partition, limits.WAIT_DEFAULT_S, ""
        )
        if not isinstance(outcome, DecidedCommand):
            raise Problem("overloaded")
        new_registration = None if outcome.own is None else outcome.own.fact.registration
        if new_registration is None or outcome.decision.outcome is not Outcome.ACCEPTED:
            raise Problem("date_taken")
        if new_registration.status is RegistrationStatus.WAITLISTED:
            await self._submit(context, new_registration, Cancel(new_registration.id), "leave")
            raise Problem("date_taken")
        return new_registration.id

    async def _calendar_entry(self, registration: Registration, person: Person) -> EntryBefore | None:
        """The holder's calendar entry for the old occurrence; None if the event's cancellation has removed
        it."""
        entry = await self._event_cache.latest(registration.event)
        head = await self._ports.queries.head(entry.partition)
        if entry.event.status is EventStatus.CANCELLED or head is None:
            return None
        return EntryBefore(*person.calendar_uid_and_sequence(registration.id, head.next_seq))

    async def _payment_days(self, registration: Registration, to: str) -> list[str]:
        """The day on which each payment arrived, to be kept when it is moved. A day is empty if it is today
        or unknown; the list is empty if the target's rules version has no payment days."""
        entry = await self._event_cache.find(to)
        if not await self._submitter.rules.adopted(entry.partition, VERSION_8):
            return []
        zone, now_ms = entry.event.spec.time_zone, self._ports.clock.now_ms()
        today = local_day(now_ms, zone).isoformat()
        days = [
            payment.day or local_day(payment.at_ms or now_ms, zone).isoformat()
            for payment in payments_to_move(registration)
        ]
        return ["" if day == today else day for day in days]

    async def _previous_holder_payments(self, registration: Registration, to: str) -> list[int]:
        """The indexes of the payments that a previous holder made; empty if the target's rules version cannot
        record that."""
        entry = await self._event_cache.find(to)
        if not await self._submitter.rules.adopted(entry.partition, VERSION_10):
            return []
        return [number for number, payment in enumerate(payments_to_move(registration)) if payment.of_giver]

    async def _move_payments(
        self, context: _Context, registration: Registration, payments: Sequence[tuple[MoneySource, int, str]]
    ) -> None:
        """Move the payments to the new registration. A payment that is being refunded right now is not
        moved."""
        new, days = await self._load_new_registration(context), context.progress.days or [""] * len(payments)
        for number, (source, amount_minor, reference) in enumerate(payments):
            debit = RecordPayment(
                registration.id, registration.person, -amount_minor, reference, source, moved=True
            )
            credit = replace(debit, registration=new.id, person=new.person, amount_minor=amount_minor)
            of_giver = number in (context.progress.of_previous_holder or ())
            credit = replace(credit, day=days[number] or UNSET, of_giver=of_giver or UNSET)
            if await self._submit(context, registration, debit, f"money-{number}"):
                await self._submit(context, new, credit, f"money-{number}")

    async def _load_new_registration(self, context: _Context) -> Registration:
        """Raises `Problem` if this process does not see the new registration yet."""
        registration = await self._ports.queries.registration(context.progress.new_registration)
        if registration is None:
            raise Problem("overloaded")
        return registration

    async def _submit(
        self, context: _Context, registration: Registration, command: Command, name: str
    ) -> bool:
        """Submit a system command, and return whether it was accepted. Raises `Problem` if it is not decided
        yet, so that the step is retried."""
        entry = await self._event_cache.latest(registration.event)
        settled = await self._commands.submit_named(entry, command, "another date", f"{context.id}/{name}")
        if settled is None:
            raise Problem("overloaded")
        return settled.decision.outcome is Outcome.ACCEPTED


def rebooking_booking_id(job: str) -> str:
    """The id of the booking that keeps the new registration on hold until the payments have been moved."""
    return BOOKING + job.partition("_")[2]


def due_again_minor(registration: Registration) -> int:
    """The amount due at another occurrence if this one was already refunded, as after its cancellation."""
    if registration.payment is UNSET or not registration.payment.returned:
        return 0
    return max(
        0, sum(seat.price_minor for seat in registration.active_seats()) - registration.payment.paid_minor
    )


def _defer_invoice(command: Register, registration: Registration) -> None:
    """Defer the invoice until the payments have been moved. For a bank transfer it would otherwise be issued
    during the hold, and demand the money again."""
    invoice_request, has_price = (
        command.invoice,
        any(seat.price_minor for seat in registration.active_seats()),
    )
    if (
        invoice_request is not UNSET
        and not invoice_request.receipt
        and command.payment is PaymentMethod.TRANSFER
        and has_price
    ):
        command.invoice = replace(invoice_request, together=True)


def payments_to_move(registration: Registration) -> Iterator[Money]:
    """A registration's payments by source. An amount that older rules recorded without a source counts as
    manual."""
    if registration.payment is UNSET:
        return
    payments = registration.payment.money or ()
    yield from payments
    if rest_minor := registration.payment.paid_minor - sum(payment.amount_minor for payment in payments):
        yield Money(MoneySource.BY_HAND, rest_minor)


def build_rebooking_body(
    registration: Registration, decrypted: PersonalData, person: Person, spec: EventSpec
) -> dict[str, Any]:
    """Build the request body that registers the same attendees with the same tickets."""
    seats = []
    for index, seat in enumerate(registration.seats):
        if not seat.active or seat.addon is not UNSET:
            continue
        guest = decrypted.seats.get(seat.number)
        attendee = person.attendees[index] if index < len(person.attendees) else None
        answers = person.seat_answers[index] if index < len(person.seat_answers) else None
        seat_body: dict[str, Any] = {"category": seat.category}
        if guest is not None:
            seat_body |= {"attendee": {"name": guest.name, "email": guest.email}, "answers": guest.answers}
        else:
            if attendee is not None:
                seat_body["attendee"] = {"name": attendee.name} | (
                    {"email": attendee.email} if attendee.email else {}
                )
            if answers:
                seat_body["answers"] = answers
        if addons := [addon.category for addon in _addons(registration, seat)]:
            seat_body["addons"] = addons
        seats.append(seat_body)
    request_body = {
        "contact": {"name": person.name, "email": person.email, "locale": person.locale},
        "seats": seats,
        "answers": person.answers,
        "metadata": person.metadata,
        "consents": [
            {"key": consent.key, "version": consent.version}
            | ({"time": consent.time} if consent.time else {})
            for consent in person.consents
            if consent.withdrawn is None
        ],
    }
    if registration.payment is not UNSET and spec.payment is not None:
        request_body["payment"] = registration.payment.method
    return request_body


def _addons(registration: Registration, ticket: Seat) -> list[Seat]:
    return [
        seat
        for seat in registration.seats
        if seat.addon is not UNSET and seat.addon.ticket == ticket.number and seat.active
    ]


def _may_rebook(series: Series, registration: Registration, event: Event, now_ms: int) -> bool:
    """Whether the series allows rebooking and its deadline has not passed. Neither matters if the occurrence
    was cancelled or moved. Tickets that were checked in or transferred are never rebooked."""
    if is_incomplete(registration):  # it is paid together with the rest of its booking
        return False
    if any(seat.checked_in_ms is not None or seat.passed_on is not UNSET for seat in registration.seats):
        return False
    if event.status is EventStatus.CANCELLED or may_return_moved(event.spec, registration, now_ms):
        return True
    if event.status is EventStatus.ENDED or series.changeable_until is None:
        return False
    return now_ms < event.spec.starts_ms() - series.changeable_until * 3_600_000


def _can_take(view: EventView, registration: Registration, now_ms: int) -> bool:
    """Whether an occurrence takes registrations, has room for all seats, and has the same prices."""
    spec, seats = view.event.spec, [seat for seat in registration.seats if seat.active]
    if view.event.status is not EventStatus.OPEN or spec.starts_ms() <= now_ms or view.waiting:
        return False
    if spec.windows and not any(window.contains(now_ms) for window in spec.windows):
        return False
    free = {pool.key: pool.free for pool in view.pools}
    for seat in seats:
        category = spec.category(seat.category)
        if category is None or category.price_minor != seat.price_minor or category.currency != seat.currency:
            return False
        for pool in category.pools:
            free[pool] = free.get(pool, 0) - 1
    return bool(seats) and min(free.values(), default=0) >= 0 and occupancy_of(view).free > 0


def _new_registration_id(job: Record[Job]) -> str:
    """The result of a rebooking job. Raises `Problem` if the job failed or has not finished."""
    value = job.value
    if value.status is JobStatus.DONE:
        return msgspec.convert(value.state, RebookingProgress).new_registration
    if value.status in (JobStatus.FAILED, JobStatus.STOPPED):
        raise Problem(value.problem or "date_taken")
    raise Problem("overloaded").retry_after(5)
