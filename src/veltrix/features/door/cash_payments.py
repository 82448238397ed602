"""Records a cash or card payment at the door, or reverses one: POST /v1/events/{event}/door-payments.

A guest arrives with an unpaid registration, and a helper takes the money and records it on a phone. A guest
who booked several occurrences of a series has one registration for each. With `all_dates`, one cash payment
is split among the registrations of that booking.

The phone gives each payment a `scan_id`, from which the command's id is derived. It can therefore send a
payment again after losing its network: if a decision is stored under that id, the request is a retry.

Reversing a payment leaves the ticket valid: the buyer has seen the confirmation, and the mistake was a
helper's.
"""

from __future__ import annotations

from typing import Annotated, Final

import msgspec
from msgspec import UNSET, Meta

from veltrix.domain import limits
from veltrix.domain.accounts.journal import EntryKind
from veltrix.domain.commands import RecordPayment, ReversePayment
from veltrix.domain.events.event import Event
from veltrix.domain.orders.registration import MoneySource, Registration, RegistrationStatus
from veltrix.domain.outcomes import Refusal
from veltrix.domain.statement import statement_of
from veltrix.features.door.access import DoorAccess
from veltrix.features.door.commands import DoorCommands
from veltrix.features.door.sales import offered_sources
from veltrix.features.events.operations import load_own_event
from veltrix.features.registrations.booked_occurrences import total_amount_due, total_reversible_cash
from veltrix.features.series.bookings.booking_actions import BookingActions, SharedPayment
from veltrix.foundation.commands.consistent_reads import ConsistentReads
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.commands.submitter import CommandSubmitter, fingerprint_content
from veltrix.foundation.schemas.registration_requests import check_line
from veltrix.foundation.web.headers import REPLAYED
from veltrix.foundation.web.operations import ORGANIZER, Idempotency, Operation
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.foundation.web.requests import HttpRequest, JsonResponse, json_response
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.paging import history_of
from veltrix.ports.queries import Queries

_ROUTE: Final = "POST /v1/events/{event}/door-payments"


class DoorPaymentIn(msgspec.Struct, forbid_unknown_fields=True):
    """Cash for a registration. Repeating a request with the same `scan_id` records nothing twice.

    `undo` reverses a payment that was recorded by mistake, as long as no other payment came after it; the
    payer is notified by mail. `offline`: the cash was taken while the device had no network, so it is
    recorded even if nothing is due any more; a refund is then due. `all_dates`: the payment is for the whole
    booking.
    """

    registration: Annotated[str, Meta(max_length=64)]
    amount_minor: Annotated[int, Meta(ge=1, le=limits.PRICE_MAX_MINOR)]
    scan_id: Annotated[str, Meta(min_length=1, max_length=200)]
    undo: bool = False
    offline: bool = False
    all_dates: bool = False
    terminal: bool = False  # paid at a card terminal instead of in cash

    @property
    def source(self) -> MoneySource:
        return MoneySource.TERMINAL if self.terminal else MoneySource.AT_DOOR


class DoorPaymentOut(msgspec.Struct):
    """The amount due after the payment. Tickets that were held are `confirmed` by it."""

    registration: str
    status: RegistrationStatus
    due_minor: int
    currency: str


class DoorPaymentOperations:
    def __init__(
        self,
        queries: Queries,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        reads: ConsistentReads,
        all_dates: BookingActions,
        access: DoorAccess,
    ) -> None:
        self._access = access
        self._queries = queries
        self._event_cache = event_cache
        self._submitter = submitter
        self._reads = reads
        self._booking_actions = all_dates

    @Operation(
        "POST",
        "/v1/events/{event}/door-payments",
        "recordDoorPayment",
        "Record a payment at the door",
        ORGANIZER,
        "Refused if the amount exceeds the amount due, or for cash if the event's `payment` has "
        "`cash_at_door` off. `undo` is refused if there is no matching payment.",
        scope=Scope.DOOR,
        idempotency=Idempotency.SCAN,
        example={"registration": "reg_" + "0" * 32, "amount_minor": 2500, "scan_id": "door-1-0003"},
        returns="The remaining amount due",
        problems=(
            "unknown_event",
            "unknown_registration",
            "scan_reused",
            Refusal.PAYMENT_REFUSED,
        ),
    )
    async def record(self, request: HttpRequest, body: DoorPaymentIn) -> JsonResponse[DoorPaymentOut]:
        faults = list(check_line("/scan_id", body.scan_id))
        if faults:
            raise invalid_body(*faults)
        cached_event = await load_own_event(self._event_cache, request)
        event = cached_event.event
        registration = await self._reads.registration(body.registration)
        if registration is None or registration.event != event.id:
            raise Problem("unknown_registration")
        if body.undo and not await self._may_reverse(request.organizer_key, event, registration):
            raise Problem(Refusal.PAYMENT_REFUSED.value)
        commands = DoorCommands(self._submitter, request, cached_event, _ROUTE, body.scan_id)
        if body.all_dates:
            return await self._record_for_booking(commands, registration, body)
        # Two cases skip the amount check: an offline phone has already taken the money, and a retry's first
        # attempt has already changed the balance.
        if not body.offline and not _is_amount_allowed(event, registration, body):
            is_retry = await self._queries.decision(commands.command_id("scan")) is not None
            if not is_retry:
                raise Problem(Refusal.PAYMENT_REFUSED.value)
        signed_minor = -body.amount_minor if body.undo else body.amount_minor
        command_type = ReversePayment if body.undo else RecordPayment
        command = command_type(
            registration.id,
            registration.person,
            body.amount_minor,
            source=body.source,
            device=commands.device,
        )
        # A retry must match its first attempt in these values. `offline` is left out, because a phone that
        # lost its network retries the same payment with that flag set.
        retry_content = fingerprint_content(
            (_ROUTE, registration.id, str(signed_minor)), body.terminal or None
        )
        decided = await commands.submit("scan", command, retry_content)
        updated = decided.registration or registration
        return json_response(_payment_out(event, updated), headers=[REPLAYED] if decided.replayed else [])

    async def _may_reverse(self, key: ApiKey, event: Event, registration: Registration) -> bool:
        """Whether the caller may reverse the last payment. Reversing another device's needs refund rights."""
        rights = await self._access.rights(key)
        if rights.may_refund and rights.covers_sold_tickets(
            event.spec, registration, registration.tickets_and_donations()
        ):
            return True
        # Find the devices that recorded this registration's payments, oldest first. Each change in the
        # history lists its movements of money as `entries`.
        cashiers = [
            change.fact.device
            async for decision, change in history_of(self._queries, event.id, registration.person)
            if change and decision.subject == registration.id
            if any(entry.kind is EntryKind.PAYMENT for entry in change.fact.entries)
        ]
        return not cashiers or cashiers[-1] in (key.id, None)  # rules before version 12 store no device

    async def _record_for_booking(
        self, commands: DoorCommands, registration: Registration, body: DoorPaymentIn
    ) -> JsonResponse[DoorPaymentOut]:
        """Record cash for all occurrences of the registration's booking."""
        if body.terminal:
            raise invalid_body(FieldFault("/terminal", "wrong_value", {"expected": "false"}))
        request, cached_event = commands.request, commands.cached_event
        terms = cached_event.event.spec.payment
        idempotency_key = f"scan {body.scan_id}"
        signed_minor = -body.amount_minor if body.undo else body.amount_minor
        payment = SharedPayment(
            "recordDoorPayment",
            signed_minor,
            source=MoneySource.AT_DOOR,
            undo=body.undo,
            device=commands.device,
        )
        is_retry = await self._booking_actions.was_requested(
            request.organizer_key, registration, idempotency_key
        )
        if not body.offline and not is_retry:
            occurrences = await self._booking_actions.booking_lookup.occurrences_of(registration)
            max_minor = total_reversible_cash(occurrences) if body.undo else total_amount_due(occurrences)
            is_allowed = body.undo or (terms is not None and terms.cash_at_door)
            if not is_allowed or max_minor < body.amount_minor:
                raise Problem(Refusal.PAYMENT_REFUSED.value)
        try:
            await self._booking_actions.pay(request.organizer_key, registration, payment, idempotency_key)
        except Problem as problem:
            raise Problem("scan_reused") if problem.code == "key_reused" else problem from None
        updated = await self._queries.registration(registration.id) or registration
        return json_response(
            _payment_out(cached_event.event, updated), headers=[REPLAYED] if is_retry else []
        )


def _payment_out(event: Event, registration: Registration) -> DoorPaymentOut:
    statement = statement_of(event, registration)
    return DoorPaymentOut(registration.id, registration.status, statement.due_minor, statement.currency)


def _is_amount_allowed(event: Event, registration: Registration, body: DoorPaymentIn) -> bool:
    """Whether this amount can be accepted now or, with `undo`, reversed."""
    statement = statement_of(event, registration)
    if body.undo:
        # Only the newest payment can be reversed, up to the part that has not been refunded (`held_minor`).
        last_payment = statement.reversible
        return (
            last_payment is not None
            and last_payment.payment.source is body.source
            and last_payment.held_minor >= body.amount_minor
        )
    is_offered = body.source in offered_sources(event.spec) and registration.payment is not UNSET
    return is_offered and statement.due_minor >= body.amount_minor
