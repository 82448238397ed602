"""Records cash that somebody pays at the door: POST /v1/events/{event}/door-payments."""

from __future__ import annotations

from dataclasses import replace
from typing import Annotated, Final

import msgspec
from msgspec import UNSET, Meta

from veltrix.commands.booked_occurrences import cash_to_take_back, owed_together
from veltrix.commands.consistent_reads import ConsistentReads
from veltrix.commands.event_cache import CachedEvent, EventCache
from veltrix.commands.gateway import Queued
from veltrix.commands.settings import LiveSettings
from veltrix.commands.submitter import CommandSubmitter, content_of
from veltrix.domain import limits
from veltrix.domain.commands import RecordPayment
from veltrix.domain.event import EventSpec
from veltrix.domain.identifiers import command_id
from veltrix.domain.outcomes import Outcome, Refusal
from veltrix.domain.registration import MoneySource, Registration, RegistrationStatus
from veltrix.domain.rules.version_6 import MONEY_SOURCES
from veltrix.domain.rules.version_7 import VERSION_7
from veltrix.events.operations import owned
from veltrix.ports.access import Scope
from veltrix.ports.queries import Queries
from veltrix.schemas.registration_requests import check_line
from veltrix.series.bookings.booking_actions import AllDates, SharedPayment
from veltrix.web.operations import ORGANIZER, Operation, Shape
from veltrix.web.problems import Problem, invalid_body
from veltrix.web.requests import Answer, Call, json_answer

_ROUTE: Final = "POST /v1/events/{event}/door-payments"


class DoorPaymentIn(msgspec.Struct, forbid_unknown_fields=True):
    """Cash for a registration. Repeating a request with the same `scan_id` records nothing twice.

    `undo` takes back what was recorded by mistake, as long as no other payment came after it; the person gets
    a mail about it. `offline`: it was taken while the device had no network, so it is recorded even if
    nothing is owed any more; then a refund is. `all_dates`: it is for all dates that were booked together.
    """

    registration: Annotated[str, Meta(max_length=64)]
    amount_minor: Annotated[int, Meta(ge=1, le=limits.PRICE_MAX_MINOR)]
    scan_id: Annotated[str, Meta(min_length=1, max_length=200)]
    undo: bool = False
    offline: bool = False
    all_dates: bool = False


class DoorPaymentOut(msgspec.Struct):
    """What the registration owes after the payment. Tickets that were held are `confirmed` by it."""

    registration: str
    status: RegistrationStatus
    due_minor: int
    currency: str


_decoder = msgspec.json.Decoder(DoorPaymentIn)


class DoorPayments:
    """The handler for cash at the door."""

    def __init__(
        self,
        queries: Queries,
        settings: LiveSettings,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        reads: ConsistentReads,
        all_dates: AllDates,
    ) -> None:
        self._queries = queries
        self._settings = settings
        self._event_cache = event_cache
        self._submitter = submitter
        self._reads = reads
        self._all_dates = all_dates

    @Operation(
        "POST",
        "/v1/events/{event}/door-payments",
        "recordDoorPayment",
        "Record cash at the door",
        ORGANIZER,
        "Refused if the event's `payment` has `cash_at_door` off, or if less is owed. `undo` is refused"
        " if there is no such cash.",
        scope=Scope.DOOR,
        body=(
            Shape(
                DoorPaymentIn,
                example={"registration": "reg_" + "0" * 32, "amount_minor": 2500, "scan_id": "door-1-0003"},
            ),
        ),
        answers={200: Shape(DoorPaymentOut, meaning="What is owed now")},
        problems=(
            "unknown_event",
            "unknown_registration",
            "scan_reused",
            "upgrade_in_progress",
            Refusal.PAYMENT_REFUSED,
        ),
    )
    async def record(self, call: Call) -> Answer:
        """Record cash, or take that back."""
        body = await call.json(_decoder, self._settings.current.body_max_bytes)
        faults = list(check_line("/scan_id", body.scan_id))
        if faults:
            raise invalid_body(*faults)
        entry = await owned(self._event_cache, call)
        event = entry.event
        await self._submitter.rules.require(entry.partition, MONEY_SOURCES)
        found = await self._reads.find(lambda: self._queries.registration(body.registration))
        if found is None or found.event != event.id:
            raise Problem("unknown_registration")
        if body.all_dates:
            return json_answer(await self._for_all(call, entry, found, body))
        command = command_id((event.organizer, _ROUTE, event.id, "scan", body.scan_id))
        if not (body.offline or _fits(event.spec, found, body)) and (
            await self._queries.decision(command) is None
        ):
            raise Problem(Refusal.PAYMENT_REFUSED.value)
        amount_minor = -body.amount_minor if body.undo else body.amount_minor
        made = RecordPayment(found.id, found.person, amount_minor, source=MoneySource.AT_DOOR)
        if body.undo:
            await self._submitter.rules.require(entry.partition, VERSION_7)
            made = replace(made, mistaken=True)
        await self._submitter.announcer.announce(event.organizer, found, made)
        request = self._submitter.request(call, _ROUTE)
        # Without a network, the phone repeats it as `offline`: that is the same payment.
        content = content_of((_ROUTE, found.id, str(amount_minor)))
        envelope = self._submitter.envelope(request, entry, made, content, command)
        try:
            settled = await self._submitter.gateway.append_and_wait(
                envelope, entry.partition, self._submitter.gateway.wait_default_s, call.trace
            )
        except Problem as problem:
            if problem.code == "key_reused":
                raise Problem("scan_reused") from None
            raise
        if isinstance(settled, Queued):
            raise Problem("overloaded").retry_after(5)
        if settled.decision.outcome is not Outcome.ACCEPTED:
            raise self._submitter.refused(call, settled)
        own = settled.own
        after = found if own is None or own.fact.registration is None else own.fact.registration
        return json_answer(_out(after))

    async def _for_all(
        self, call: Call, entry: CachedEvent, found: Registration, body: DoorPaymentIn
    ) -> DoorPaymentOut:
        """Record cash for all dates that were booked with this one."""
        terms, once = entry.event.spec.payment, f"scan {body.scan_id}"
        amount_minor = -body.amount_minor if body.undo else body.amount_minor
        payment = SharedPayment("recordDoorPayment", amount_minor, source=MoneySource.AT_DOOR, undo=body.undo)
        if not body.offline and not await self._all_dates.is_known(call.organizer_key, found, once):
            dates = await self._all_dates.dates.of(found)
            most_minor = cash_to_take_back(dates) if body.undo else owed_together(dates)
            offered = body.undo or (terms is not None and terms.cash_at_door)
            if not offered or most_minor < body.amount_minor:
                raise Problem(Refusal.PAYMENT_REFUSED.value)
        try:
            await self._all_dates.pay(call.organizer_key, found, payment, once)
        except Problem as problem:
            raise Problem("scan_reused") if problem.code == "key_reused" else problem from None
        return _out(await self._queries.registration(found.id) or found)


def _out(after: Registration) -> DoorPaymentOut:
    return DoorPaymentOut(after.id, after.status, due_minor(after), after.seats[0].currency)


def _fits(spec: EventSpec, found: Registration, body: DoorPaymentIn) -> bool:
    """Whether so much cash can be taken now, or taken back."""
    if body.undo:
        return found.payment is not UNSET and found.payment.last_cash_minor() >= body.amount_minor
    terms = spec.payment
    return terms is not None and terms.cash_at_door and due_minor(found) >= body.amount_minor


def due_minor(registration: Registration) -> int:
    """What a registration still owes, in minor units."""
    if registration.payment is UNSET:
        return 0
    return max(0, registration.total_minor() - registration.payment.paid_minor)
