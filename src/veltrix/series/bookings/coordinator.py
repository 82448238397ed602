"""Takes all dates of a booking, or none of them.

Other processes may decide some of the dates, and any process may die. So a booking is a record that is due
until all its dates are confirmed or released. Whatever is done for it may be repeated.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from copy import deepcopy
from typing import Final, Protocol

from msgspec import UNSET

from veltrix.commands.booked_occurrences import not_called_off
from veltrix.commands.event_cache import EventCache
from veltrix.commands.gateway import CommandGateway
from veltrix.domain import limits
from veltrix.domain.commands import ConfirmHold, Envelope, ReleaseHold
from veltrix.domain.credentials import Signer
from veltrix.domain.facts import FactKind, NumberedFact
from veltrix.domain.outcomes import Outcome, Refusal
from veltrix.domain.registration import RegistrationStatus
from veltrix.domain.rules.bookings import awaits_payment
from veltrix.jobs.system_commands import SystemCommands
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import PortError
from veltrix.ports.queries import Filter
from veltrix.ports.registration import Ports
from veltrix.records.bookings import BookedDate, Booking, BookingStage, booking_records
from veltrix.records.store import Record
from veltrix.series.bookings.mails import BookingMails
from veltrix.web.problems import Problem

_log = get_logger("registration")

_SOON_MS: Final = 2_000
_LEASE_MS: Final = 30_000
_UNDECIDED_MS: Final = 60_000
"""After this time, a date that nobody decided is given up."""
_LATE_MS: Final = 5 * 60_000
"""When it is looked for once more: its command may have been on its way."""
_AFTER_MS: Final = 30_000
"""How long after the time to pay somebody looks what became of the dates. A payment tells at once."""
_WORKED_AT_ONCE: Final = 20
_OVER: Final = frozenset({BookingStage.CONFIRMED, BookingStage.RELEASED})
_RESTS_S: Final = _LEASE_MS / 1000 + 5.0
"""How long a process leaves bookings to others after a failure: perhaps it alone cannot reach a store."""
_RESTS_MAX_S: Final = 600.0


class BookingInvoicer(Protocol):
    """Implemented by `invoices.booking_invoices`."""

    async def bill(self, booking: Booking, /) -> int:
        """Issue or correct the invoice for all occurrences. Returns until when it may need corrections, or 0
        if there is no invoice. Raises `Problem`."""


class Bookings:
    """Takes bookings, and follows them until they are over."""

    def __init__(
        self,
        ports: Ports,
        signer: Signer,
        event_cache: EventCache,
        gateway: CommandGateway,
        system_commands: SystemCommands,
        invoices: BookingInvoicer,
        mails: BookingMails | None,
    ) -> None:
        self._ports = ports
        self._event_cache = event_cache
        self._gateway = gateway
        self._commands = system_commands
        self.records = booking_records(ports.documents, signer, ports.entropy)
        self._invoices = invoices
        self._mails = mails
        self.sends_mail = mails is not None
        self._changed = dict[tuple[str, str], None]()
        """The bookings of which a fact told something, each with its organizer, in that order."""
        self._cancelled = dict[tuple[str, str], int]()
        """Cancelled events with their organizers, and up to which arrival their bookings are known."""

    async def take(self, organizer: str, booking: str, envelopes: Sequence[Envelope]) -> Record[Booking]:
        """Ask for every date at the same time. A repeated request asks for nothing again."""
        now_ms = self._ports.clock.now_ms()
        value = Booking([BookedDate(each.event, each.id) for each in envelopes])
        record = self.records.new(organizer, booking, value, now_ms, due_ms=now_ms + _SOON_MS)
        (added,) = await self.records.add(record)
        if added:
            await asyncio.gather(*(self._ask(each) for each in envelopes))
        return await self.advance(await self.records.get(organizer, booking) or record)

    def learn(self, numbered: NumberedFact) -> None:
        """See from a fact whether the invoice for several dates may have to be corrected."""
        fact = numbered.fact
        found = fact.registration
        if found is not None and (booking := found.booking or found.from_booking):
            self._changed[fact.organizer, booking] = None
        elif fact.kind is FactKind.EVENT_CANCELLED:
            self._cancelled[fact.organizer, fact.event] = -1

    async def run(self) -> None:
        """Work on bookings that are due, until cancelled."""
        clock, rests_s = self._ports.clock, _RESTS_S
        while True:
            try:
                if self._cancelled:
                    await self._find_cancelled()
                while self._changed:
                    booking = next(iter(self._changed))
                    await self._look_at(*booking)  # if this fails, it is repeated
                    del self._changed[booking]
                due = await self.records.due(clock.now_ms(), _WORKED_AT_ONCE)
                lease_ms = clock.now_ms() + _LEASE_MS
                claimed = [await self.records.change(each, each.value, due_ms=lease_ms) for each in due]
                for each in claimed:
                    if each is not None:
                        await self.advance(each)
                rests_s = _RESTS_S
                await asyncio.sleep(0 if due or self._cancelled else limits.JOB_POLL_S)
            except (PortError, Problem) as error:  # the lease runs out, and the step is repeated
                _log.warning("booking_interrupted", error=str(error))
                await asyncio.sleep(rests_s)
                rests_s = min(2 * rests_s, _RESTS_MAX_S)

    async def _find_cancelled(self) -> None:
        """Find the bookings of a cancelled event, one page of them: its registrations have no facts then."""
        (organizer, event), arrival = next(iter(self._cancelled.items()))
        page = await self._ports.queries.registrations(Filter(event), arrival, limits.PAGE_MAX_ROWS)
        self._changed |= {(organizer, each.booking): None for each in page if each.booking is not UNSET}
        if page:
            self._cancelled[organizer, event] = page[-1].arrival
        else:
            del self._cancelled[organizer, event]

    async def _look_at(self, organizer: str, booking: str) -> None:
        """Have the invoice of a booking that is over corrected, once nothing more has changed for a while.
        Dates change one after the other, and each step would get an invoice of its own."""
        record = await self.records.get(organizer, booking)
        if record is None or record.value.stage not in _OVER or len(record.value.dates) == 1:
            return
        first = await self._ports.queries.registration(record.value.dates[0].registration)
        if first is None or (first.invoices is UNSET and first.invoice_wish is UNSET):
            return
        waits_ms = round(limits.INVOICE_QUIET_S * 1000) if first.invoices else 0
        while record is not None:
            if await self.records.change(record, record.value, due_ms=self._ports.clock.now_ms() + waits_ms):
                return
            record = await self.records.get(organizer, booking)

    async def _billed(self, value: Booking, now_ms: int) -> int:
        """Let the invoice say what all dates cost. Returns when to look again, until some months after the
        last date: facts tell of most changes, but not if a process dies."""
        try:
            until_ms = await self._invoices.bill(value)
        except Problem as problem:
            _log.warning("invoice_not_decided", reason=problem.code)
            return now_ms + _SOON_MS
        return 0 if now_ms > until_ms else now_ms + limits.DAY_MS

    async def advance(self, record: Record[Booking]) -> Record[Booking]:
        """Do what can be done now, and return the booking as it is then."""
        value = deepcopy(record.value)
        while True:
            stage = value.stage
            due_ms = await self._step(record, value)
            if value.stage is stage:
                break
        told = (
            value.stage in (BookingStage.HELD, BookingStage.CONFIRMED)
            and value.stage is not record.value.stage
        )
        if told and self._mails is not None:  # before the booking is over, so that no crash loses the mail
            await self._mails.tell(record.document.organizer, record.id, value)
        changed = await self.records.change(record, value, due_ms=due_ms)
        return changed or await self.records.get(record.document.organizer, record.id) or record

    async def _step(self, record: Record[Booking], value: Booking) -> int:
        """Go as far as the present stage goes; returns when to look again, or 0 if it is over."""
        now_ms = self._ports.clock.now_ms()
        if value.stage is BookingStage.TAKING:
            return await self._taken(record, value, now_ms)
        if value.stage is BookingStage.HELD:
            return await self._followed(value, now_ms)
        if value.stage is BookingStage.CONFIRMING:
            return await self._all(record, value, ConfirmHold, BookingStage.CONFIRMED)
        if value.stage is BookingStage.RELEASING:
            await self._learn(value)
            missing = any(not each.registration and not each.refusal for each in value.dates)
            late_ms = record.document.created_ms + _LATE_MS
            if missing and now_ms < late_ms:
                await self._all(record, value, ReleaseHold, value.stage)
                return late_ms
            return await self._all(record, value, ReleaseHold, BookingStage.RELEASED)
        return await self._billed(value, now_ms) if value.stage in _OVER else 0

    async def _taken(self, record: Record[Booking], value: Booking, now_ms: int) -> int:
        """See how the dates were decided."""
        await self._learn(value)
        if any(each.refusal for each in value.dates):
            value.stage = BookingStage.RELEASING
        elif all(each.registration for each in value.dates):
            value.stage = BookingStage.HELD
        elif now_ms >= record.document.created_ms + _UNDECIDED_MS:
            value.stage = BookingStage.RELEASING
        return now_ms + _SOON_MS

    async def _learn(self, value: Booking) -> None:
        """Read the decisions that are not known yet."""
        for date in value.dates:
            found = None
            if not date.registration and not date.refusal:
                found = await self._ports.queries.decision(date.command)
            if found is None:
                continue
            decision, _ = found
            if decision.outcome is Outcome.ACCEPTED:
                date.registration = decision.subject
            else:
                date.refusal = (decision.refusal or Refusal.QUARANTINED).value

    async def _followed(self, value: Booking, now_ms: int) -> int:
        """See whether the dates are paid, or lost because they were not. A cancelled one counts only if all
        are."""
        found = [await self._ports.queries.registration(each.registration) for each in value.dates]
        dates = [each for each in found if each is not None]
        dates = await not_called_off(self._event_cache, dates) or dates
        unpaid = [each for each in dates if awaits_payment(each)]
        if any(each.status is RegistrationStatus.EXPIRED for each in dates):
            value.stage = BookingStage.RELEASING
        elif not unpaid:
            value.stage = BookingStage.CONFIRMING
        return max([now_ms, *(each.hold_deadline_ms or 0 for each in unpaid)]) + _AFTER_MS

    async def _all(
        self,
        record: Record[Booking],
        value: Booking,
        command: type[ConfirmHold | ReleaseHold],
        after: BookingStage,
    ) -> int:
        """Send this command for every date that is still held. The next stage begins when all are decided."""
        dates = [each for each in value.dates if each.registration]
        decided = await asyncio.gather(*(self._tell(record, each, command) for each in dates))
        if all(decided):
            value.stage = after
        return self._ports.clock.now_ms() + _SOON_MS

    async def _tell(
        self, record: Record[Booking], date: BookedDate, command: type[ConfirmHold | ReleaseHold]
    ) -> bool:
        found = await self._ports.queries.registration(date.registration)
        if found is None or found.status is not RegistrationStatus.HELD:
            return True
        entry = await self._event_cache.latest(date.event)
        name = f"{record.id}/{command.__name__}"
        settled = await self._commands.settled(entry, command(date.registration), "booking", name)
        return settled is not None

    async def _ask(self, envelope: Envelope) -> None:
        """Ask for one date. If its outcome is not known, the ledger tells it later."""
        entry = await self._event_cache.find(envelope.event)
        wait_s = self._gateway.wait_default_s
        try:
            await self._gateway.append_and_wait(envelope, entry.partition, wait_s, "")
        except Problem as problem:
            _log.warning("date_not_asked_for", event=envelope.event, reason=problem.code)
