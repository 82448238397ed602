"""Makes a booking (several occurrences of a series, bought together) succeed or fail as a whole.

Each occurrence is a separate event, and no transaction spans events. So a booking goes through stages:

1. `TAKING`: seats are held (temporarily reserved) in one event after another. All bookings use the same
   order, so two bookings cannot block each other.
2. `HELD`: all holds were granted, and the booking waits for its payment.
3. `CONFIRMING`, then `CONFIRMED`. After a refused or expired hold, `RELEASING`, then `RELEASED`.

A background worker calls `advance` until the booking is finished. Every step is idempotent, so any process
can continue after a crash. The stage changes only on decisions recorded in the ledger (the database of
command outcomes), never on a timeout, so all processes reach the same result.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Iterable, Mapping, Sequence
from copy import deepcopy
from typing import Final, Protocol

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.commands import Cancel, ConfirmHold, Envelope, ReleaseHold, ReturnMoney
from veltrix.domain.credentials import Signer
from veltrix.domain.identifiers import partition_of
from veltrix.domain.money.bookings import (
    awaits_payment,
    is_held_until_paid,
    is_incomplete,
    shared_deadline_ms,
)
from veltrix.domain.notices import payment_request_ms
from veltrix.domain.orders.registration import ACTIVE, PaymentMethod, Registration, RegistrationStatus, Source
from veltrix.domain.outcomes import Outcome, Refusal
from veltrix.domain.rules.billing import order_awaiting_invoice
from veltrix.features.registrations.booked_occurrences import booking_member, without_cancelled_events
from veltrix.features.series.bookings.mails import BookingMails
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.commands.feature_interfaces import SeriesReader
from veltrix.foundation.commands.gateway import CommandGateway, DecidedCommand
from veltrix.foundation.jobs.due_work import DueWork, Retries
from veltrix.foundation.jobs.stalls import WorkKind
from veltrix.foundation.jobs.system_commands import SystemCommands, named_command_id
from veltrix.foundation.records.bookings import Booking, BookingEntry, BookingStage, booking_records
from veltrix.foundation.records.store import Record
from veltrix.foundation.web.problems import Problem
from veltrix.observability.logging import get_logger
from veltrix.ports.registration import Ports

_log = get_logger("registration")

_TOPIC: Final = "booking"
_RETRY_MS: Final = 2_000
_ABANDONED_MS: Final = 60_000
"""A booking that gains no new hold for this long is treated as abandoned by its HTTP request."""
_DEADLINE_GRACE_MS: Final = 30_000
"""How long after the payment deadline a held booking is checked. A payment triggers the check immediately."""
_TRANSFER_CHECK_MS: Final = 3_600_000
"""How often a booking that waits for a bank transfer is checked for single payments and new deadlines."""

_Command = ConfirmHold | ReleaseHold | Cancel | ReturnMoney


class BookingInvoicer(Protocol):
    """Implemented by `invoices.reconciler.InvoiceReconciler`."""

    async def issue_requested_invoice(self, registration_id: str, /) -> None:
        """Issue the invoice that was asked for with this first registration of a booking, if it is due."""


class BookingCoordinator:
    """Starts bookings, and advances them through their stages."""

    def __init__(
        self,
        ports: Ports,
        signer: Signer,
        event_cache: EventCache,
        gateway: CommandGateway,
        system_commands: SystemCommands,
        invoices: BookingInvoicer,
        mails: BookingMails,
        retries: Retries,
        series_reader: SeriesReader,
    ) -> None:
        self._series_reader = series_reader
        self._ports = ports
        self._event_cache = event_cache
        self._gateway = gateway
        self._commands = system_commands
        self.records = booking_records(ports.documents, signer, ports.entropy)
        self._invoices = invoices
        self._mails = mails
        self.work = DueWork(WorkKind.BOOKING, self.records, self.advance, retries)

    async def create(
        self, organizer: str, booking_id: str, request_hash: str, envelopes: Sequence[Envelope]
    ) -> Record[Booking]:
        """Store a booking, unless it exists."""
        now_ms = self._ports.clock.now_ms()
        occurrences = [BookingEntry(envelope.event, envelope.id) for envelope in envelopes]
        booking = Booking(occurrences, request=request_hash, progress_ms=now_ms)
        record = self.records.new(organizer, booking_id, booking, now_ms, due_ms=now_ms + _RETRY_MS)
        (added,) = await self.records.add(record)
        return record if added else await self.records.reload(record)

    async def take_holds(self, record: Record[Booking], envelopes: Sequence[Envelope]) -> Record[Booking]:
        """Request the missing holds until one is refused or not decided in time, and advance the booking."""
        now_s = self._ports.clock.monotonic_s
        by_command = {envelope.id: envelope for envelope in envelopes}
        until_s = now_s() + limits.WAIT_MAX_S
        for occurrence in _undecided(record.value):
            if now_s() >= until_s or not await self._request_hold(by_command[occurrence.command]):
                break
        return await self.advance(await self.records.reload(record))

    async def recover(self, organizer: str, booking_id: str, registrations: Mapping[str, str]) -> None:
        """Update or rebuild a booking's record from the ledger after a backup was restored.

        `registrations` maps event ids to registration ids. If the record was lost, only a started checkout, a
        payment or a confirmation proves that all holds were granted. Without such proof the holds are
        released, unless a bank transfer may be on its way. A booking with a single registration needs no
        record.
        """
        now_ms = self._ports.clock.now_ms()
        record = await self.records.get(organizer, booking_id)
        if record is not None and record.value.stage is BookingStage.TAKING:
            booking = deepcopy(record.value)
            await self._load_decisions(booking)
            await self.records.change(record, booking, due_ms=now_ms)
        elif record is None and len(registrations) > 1:
            booking = Booking(
                [BookingEntry(event, "", registration_id) for event, registration_id in registrations.items()]
            )
            # The registration with the invoice must come first.
            originals = await asyncio.gather(*map(self._ports.queries.registration, registrations.values()))
            invoiced_ids = {original.id for original in originals if original and _is_invoiced(original)}
            booking.dates.sort(key=lambda occurrence: occurrence.registration not in invoiced_ids)
            loaded = await self._load_registrations(booking)
            booking.stage = _recovered_stage(loaded)
            if booking.stage is BookingStage.RELEASING and await self._awaits_bank_transfer(booking, loaded):
                booking.stage = BookingStage.HELD
            await self.records.add(self.records.new(organizer, booking_id, booking, now_ms, due_ms=now_ms))

    async def advance(self, record: Record[Booking]) -> Record[Booking]:
        """Advance a booking through as many stages as possible now, and return it.

        The steps modify the copy `booking`, while `record` keeps the stored state for comparison.
        """
        booking = deepcopy(record.value)
        while True:
            stage = booking.stage
            due_ms = await self._step(record, booking)
            if booking.stage is stage:
                break
        needs_confirmation_mail = (
            booking.stage is BookingStage.CONFIRMED and booking.stage is not record.value.stage
        )
        # With bank transfers, `announced` lists the confirmed registrations. Mail again if it grew.
        if booking.announced:
            booking.announced = sorted({*booking.announced, *booking.paid})
            needs_confirmation_mail = booking.announced != record.value.announced
        # The payment is requested once, and again after a rebooking or if its deadline has moved earlier.
        needs_payment_request = (
            booking.payment_requested != record.value.payment_requested
            or booking.replacements != record.value.replacements
            or booking.pay_by_ms < record.value.pay_by_ms
        )
        if needs_payment_request:  # before saving, so that a crash cannot lose the mails
            await self._mails.request_payment(
                record.document.organizer, record.id, booking, is_update=record.value.payment_requested
            )
        if needs_confirmation_mail:
            await self._mails.notify_confirmed(record.document.organizer, record.id, booking)
        saved = await self.records.change(record, booking, due_ms=due_ms)
        if needs_payment_request or needs_confirmation_mail:
            await self._invoices.issue_requested_invoice(booking.dates[0].registration)
        return saved or await self.records.reload(record)

    async def _step(self, record: Record[Booking], booking: Booking) -> int:
        """Do the work of the current stage. Returns the next due time, or 0 if nothing is left to do."""
        now_ms = self._ports.clock.now_ms()
        if booking.stage is BookingStage.TAKING:
            return await self._check_holds(record, booking, now_ms)
        if booking.stage is BookingStage.HELD:
            return await self._check_payment(record, booking, now_ms)
        if booking.stage is BookingStage.CONFIRMING:
            await self._confirm(record, booking)
        elif booking.stage is BookingStage.RELEASING:
            await self._release(record, booking)
        else:
            return 0
        return self._ports.clock.now_ms() + _RETRY_MS

    async def _check_holds(self, record: Record[Booking], booking: Booking, now_ms: int) -> int:
        """Move on to `HELD` if all holds were granted, or to `RELEASING` after a refusal."""
        await self._load_decisions(booking)
        # Force a decision on the next hold of an abandoned booking. Blocking it counts as a refusal.
        if now_ms >= (booking.progress_ms or record.document.created_ms) + _ABANDONED_MS:
            await self._block_hold_requests(record, booking, _undecided(booking)[:1])
        if any(occurrence.refusal for occurrence in booking.dates):
            booking.stage = BookingStage.RELEASING
        elif all(occurrence.registration for occurrence in booking.dates):
            booking.stage = BookingStage.HELD
        return now_ms + _RETRY_MS

    async def _load_decisions(self, booking: Booking) -> None:
        """Copy the outcomes of pending hold requests from the ledger into `booking`."""
        for occurrence in _undecided(booking):
            if decided := await self._ports.queries.decision(occurrence.command):
                decision, _ = decided
                if decision.outcome is Outcome.ACCEPTED:
                    occurrence.registration = decision.subject
                    booking.progress_ms = self._ports.clock.now_ms()
                else:
                    occurrence.refusal = (decision.refusal or Refusal.QUARANTINED).value
            # Holds are requested one at a time, so later ones cannot have been decided yet. A stored booking
            # without a `request` hash has requested all holds at once.
            if booking.request and not occurrence.registration:
                return

    async def _block_hold_requests(
        self, record: Record[Booking], booking: Booking, occurrences: Sequence[BookingEntry]
    ) -> None:
        """Use up the command ids of these hold requests, so that a delayed request cannot take a seat."""
        organizer = record.document.organizer
        await asyncio.gather(
            *(
                self._commands.fence(organizer, occurrence.event, occurrence.command)
                for occurrence in occurrences
            )
        )
        await self._load_decisions(booking)

    async def _check_payment(self, record: Record[Booking], booking: Booking, now_ms: int) -> int:
        """Confirm the booking once it is paid, or release it if a hold has expired.

        Return the time of the next check. Occurrences that are cancelled or transferred are ignored, unless
        all are. The mail that requests the payment is sent only after some minutes.
        """
        registrations = await self._load_registrations(booking)
        untransferred = [registration for registration in registrations if not registration.is_passed_on]
        registrations = await without_cancelled_events(self._event_cache, untransferred) or registrations
        if await self._awaits_bank_transfer(booking, registrations):
            return await self._check_bank_transfer(record, booking, registrations, now_ms)
        unpaid = [registration for registration in registrations if awaits_payment(registration)]
        if any(registration.status is RegistrationStatus.EXPIRED for registration in registrations):
            booking.stage = BookingStage.RELEASING
        elif not unpaid:
            booking.stage = BookingStage.CONFIRMING
        elif not booking.payment_requested:
            request_ms = min(payment_request_ms(held, held.decided_ms) for held in unpaid)
            if now_ms < request_ms:
                return request_ms
            booking.payment_requested = True
        deadlines_ms = [registration.hold_deadline_ms or 0 for registration in unpaid]
        return max([now_ms, *deadlines_ms]) + _DEADLINE_GRACE_MS

    async def _awaits_bank_transfer(self, booking: Booking, registrations: Sequence[Registration]) -> bool:
        """Return whether the booking must wait for a bank transfer and its first occurrence has not expired.

        Courses (series sold only as a whole) and bookings made by the organizer do not wait: they are
        confirmed before the transfer arrives. After a rebooking, another occurrence may be the first to be
        paid.
        """
        replacements = _replacements(booking, registrations)
        is_partly_paid = bool(replacements and booking.paid)
        for registration in registrations:
            by_transfer = registration.payment and registration.payment.method is PaymentMethod.TRANSFER
            if by_transfer and (registration.source is Source.PUBLIC or replacements):
                event = (await self._event_cache.find(registration.event)).event
                if await self._series_reader.is_sold_individually(event):
                    return is_partly_paid or registration.status is not RegistrationStatus.EXPIRED
        return False

    async def _check_bank_transfer(
        self, record: Record[Booking], booking: Booking, registrations: Sequence[Registration], now_ms: int
    ) -> int:
        """Check a booking that is paid by bank transfer.

        Return the time of the next check, or 0 when done.

        The booking is done once every occurrence is paid or has expired. If the transfer covers only some
        occurrences, the paid ones stay valid, because they may take place before the unpaid ones expire.
        """
        # Wait until the payment has reached all its registrations, so that one mail confirms them all.
        if _is_payment_partly_recorded(registrations):
            return now_ms + _RETRY_MS
        replacements = _replacements(booking, registrations)
        # Wait until each rebooking has moved its prices to the new registration.
        if not all(new.account and new.account.origin for new in replacements):
            return now_ms + _RETRY_MS
        booking.replacements = sorted({*booking.replacements, *(new.id for new in replacements)})
        deadlines_ms, expired = [], []
        for registration in registrations:
            if is_held_until_paid(registration):
                deadlines_ms.append(max(now_ms, registration.hold_deadline_ms or 0) + _DEADLINE_GRACE_MS)
            elif registration.status is RegistrationStatus.EXPIRED:
                expired.append(registration)
            else:
                if is_incomplete(registration):  # it is still held, although it needs no further payment
                    is_decided = await self._submit(record, registration, ConfirmHold(registration.id))
                    if not is_decided:
                        return now_ms + _RETRY_MS
                if registration.status in ACTIVE:
                    booking.announced.append(registration.id)
        if deadlines_ms:
            booking.pay_by_ms = shared_deadline_ms(filter(is_held_until_paid, registrations)) or 0
            booking.payment_requested = True
            return min(now_ms + _TRANSFER_CHECK_MS, *deadlines_ms)
        await self._mails.notify_released(record.document.organizer, record.id, expired)
        booking.stage = BookingStage.CONFIRMED
        return 0

    async def _confirm(self, record: Record[Booking], booking: Booking) -> None:
        """Confirm all holds.

        If a hold has already ended, for example during an outage, release the booking.
        """
        if await self._submit_for_all(record, booking, ConfirmHold):
            is_intact = await self._is_intact(record, booking)
            booking.stage = BookingStage.CONFIRMED if is_intact else BookingStage.RELEASING

    async def _is_intact(self, record: Record[Booking], booking: Booking) -> bool:
        """Whether none of the buyer's occurrences has expired or was given up by this booking."""
        untransferred = [
            registration
            for registration in await self._load_registrations(booking)
            if not registration.is_passed_on
        ]
        for registration in await without_cancelled_events(self._event_cache, untransferred):
            if registration.status is RegistrationStatus.EXPIRED or (
                registration.status is RegistrationStatus.CANCELLED
                and await self._was_submitted(record, registration, ReleaseHold, Cancel)
            ):
                return False
        return True

    async def _release(self, record: Record[Booking], booking: Booking) -> None:
        """Release all holds, block pending hold requests, and cancel registrations that were confirmed
        meanwhile.

        If a late payment has reinstated all occurrences, the booking is confirmed instead.
        """
        await self._block_hold_requests(record, booking, _undecided(booking))
        if not await self._submit_for_all(record, booking, ReleaseHold) or _undecided(booking):
            return
        # `booking.paid` lists the registrations that a payment has confirmed.
        is_reinstated = booking.paid and all(occurrence.registration for occurrence in booking.dates)
        if is_reinstated and await self._is_intact(record, booking):
            booking.stage = BookingStage.CONFIRMED
            return
        for registration in await self._load_registrations(booking):
            if not await self._undo_confirmation(record, booking, registration):
                return
        if booking.paid:
            await self._mails.notify_released(
                record.document.organizer, record.id, await self._load_registrations(booking)
            )
        booking.stage = BookingStage.RELEASED

    async def _undo_confirmation(
        self, record: Record[Booking], booking: Booking, registration: Registration
    ) -> bool:
        """Cancel and refund a registration that a payment or `_confirm` has confirmed.

        Return False if a command is still awaiting its decision.
        """
        needs_refund = bool(booking.paid) and not registration.is_passed_on
        confirmed_by_booking = registration.id in booking.paid or await self._was_submitted(
            record, registration, ConfirmHold
        )
        if confirmed_by_booking and registration.status is RegistrationStatus.CONFIRMED:
            # `moved` and `told` suppress this registration's mails, because one mail covers the booking.
            cancel = Cancel(registration.id, moved=needs_refund or UNSET)
            if not await self._submit(record, registration, cancel):
                return False
        return not needs_refund or await self._submit(
            record, registration, ReturnMoney(registration.id, told=True)
        )

    async def _was_submitted(
        self, record: Record[Booking], registration: Registration, *commands: type[_Command]
    ) -> bool:
        event = (await self._event_cache.find(registration.event)).event
        ids = [named_command_id(event, _TOPIC, _command_name(record, command)) for command in commands]
        return any([await self._ports.queries.decision(command_id) for command_id in ids])

    async def _submit_for_all(
        self, record: Record[Booking], booking: Booking, command: type[ConfirmHold | ReleaseHold]
    ) -> bool:
        """Submit this command for every registration that is still held. Returns whether all are decided."""
        held = [
            registration
            for registration in await self._load_registrations(booking)
            if registration.status is RegistrationStatus.HELD
            and not (registration.is_passed_on and awaits_payment(registration))  # its new holder pays it
        ]
        return all(await asyncio.gather(*(self._submit(record, hold, command(hold.id)) for hold in held)))

    async def _submit(
        self,
        record: Record[Booking],
        registration: Registration,
        command: _Command,
    ) -> bool:
        """Submit an idempotent command for the registration, and return whether it has been decided."""
        cached_event = await self._event_cache.find(registration.event)
        name = _command_name(record, type(command))
        return await self._commands.submit_named(cached_event, command, _TOPIC, name) is not None

    async def _load_registrations(self, booking: Booking) -> list[Registration]:
        """The booking's registrations, with every change that has been decided."""
        queries = self._ports.queries
        occurrences = booking.registrations()
        if occurrences:
            # Make sure that the following reads are not stale.
            await queries.sync_reads()
        loaded = await asyncio.gather(
            *(booking_member(queries, occurrence.registration) for occurrence in occurrences)
        )
        return [registration for registration in loaded if registration is not None]

    async def _request_hold(self, envelope: Envelope) -> bool:
        """Whether the hold was granted. Errors are only logged: the outcome is read from the ledger later."""
        partition = partition_of(envelope.event)
        wait_s = self._gateway.wait_default_s
        try:
            outcome = await self._gateway.append_and_wait(envelope, partition, wait_s, "")
        except Problem as problem:
            _log.warning("date_not_asked_for", event=envelope.event, reason=problem.code)
            return False
        return isinstance(outcome, DecidedCommand) and outcome.is_accepted


def _undecided(booking: Booking) -> list[BookingEntry]:
    """The occurrences whose holds may still be granted, in the order in which all bookings request them: by
    event id, which unlike a start time never changes. Nothing is requested after a refusal."""
    # A stored booking without a `request` hash has requested all holds at once, so other holds may
    # still be granted after a refusal.
    if booking.request and any(occurrence.refusal for occurrence in booking.dates):
        return []
    undecided = [occurrence for occurrence in booking.dates if not occurrence.is_decided]
    return sorted(undecided, key=lambda occurrence: occurrence.event)


def _replacements(booking: Booking, registrations: Iterable[Registration]) -> list[Registration]:
    """The registrations that a rebooking has put in place of the booked ones."""
    booked_ids = {occurrence.registration for occurrence in booking.dates}
    return [registration for registration in registrations if registration.id not in booked_ids]


def _is_invoiced(registration: Registration) -> bool:
    return bool(registration.invoices or order_awaiting_invoice(registration))


def _recovered_stage(registrations: Collection[Registration]) -> BookingStage:
    """Infer the stage of a lost booking. Paying starts (`opened`) only once all holds are granted."""
    had_all_holds = any(
        registration.status is RegistrationStatus.CONFIRMED
        or (registration.payment is not UNSET and registration.payment.opened is not UNSET)
        or (registration.account is not UNSET and registration.account.payments)
        for registration in registrations
    )
    if not had_all_holds:
        return BookingStage.RELEASING
    is_held = any(registration.status is RegistrationStatus.HELD for registration in registrations)
    return BookingStage.HELD if is_held else BookingStage.CONFIRMED


def _command_name(record: Record[Booking], command: type[_Command]) -> str:
    return f"{record.id}/{command.__name__}"


def _is_payment_partly_recorded(registrations: Sequence[Registration]) -> bool:
    """Whether an online payment has reached some of these registrations, while others still await it."""
    recorded = {
        paid.id
        for registration in registrations
        if registration.account
        for paid in registration.account.payments
    }
    return any(
        registration.payment and registration.payment.opened and registration.payment.opened.id in recorded
        for registration in registrations
    )
