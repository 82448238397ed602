"""API operations with which an organizer records money by hand, or decides about a refund.

`recordPayment` has three uses. An amount of 2500 (cents) records a payment, and -2500 a refund that the
organizer has sent. With `mistaken`, -2500 is a reversal: it corrects a wrong entry, and no money moved.

`returnMoney` decides about the money for a cancelled ticket, which is "undecided" until the organizer refunds
it or keeps it as a fee.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from datetime import date
from typing import Annotated, Final, Protocol

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.domain import limits
from veltrix.domain.commands import RecordPayment, RecordRefund, ReturnMoney, ReversePayment
from veltrix.domain.events.event import Event
from veltrix.domain.money.refunds import bought_ms
from veltrix.domain.orders.registration import MoneySource, Registration
from veltrix.domain.outcomes import Refusal
from veltrix.domain.statement import PaymentLine, Statement, statement_of
from veltrix.domain.values import replace
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.features.registrations.actions import RegistrationOperations
from veltrix.formats.formatting.formats import local_day
from veltrix.foundation.commands.event_cache import CachedEvent
from veltrix.foundation.commands.submitter import CommandSubmitter, RequestIdentity, fingerprint_content
from veltrix.foundation.schemas.registration_requests import TicketNumber, check_line
from veltrix.foundation.schemas.registration_responses import Changed
from veltrix.foundation.web.operations import ORGANIZER, REGISTRATION_CHANGE_ERRORS, Idempotency, Operation
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.foundation.web.requests import HttpRequest, JsonResponse
from veltrix.ports.access import Scope
from veltrix.ports.system import Clock

_AMOUNT_MAX: Final = limits.PRICE_MAX_MINOR
_IMPORTED_REFERENCE: Final = re.compile("bank [0-9a-f]{12}")
Amount = Annotated[int, Meta(ge=-_AMOUNT_MAX, le=_AMOUNT_MAX)]


class PaymentBody(msgspec.Struct, forbid_unknown_fields=True):
    """A received payment, or a refund as a negative amount.

    `reference` is the bank's, or the provider's id of the payment. `source` is how it arrived. A refund is
    taken from the payment with its `reference`, else from the refund due. With `accept_less`, the remaining
    amount due is waived; the amount may then be 0. `day` is the transaction date, if that was earlier. With
    `mistaken`, a negative amount reverses the `payment` with this id, else the one with the `reference`, else
    the newest: no money moved. A transfer from a bank statement then needs review again. A refund applies to
    `seat` first, by default to the last seat.
    """

    amount_minor: Amount
    reference: Annotated[str, Meta(max_length=limits.EXTERNAL_REF_MAX_CHARS)] = ""
    source: MoneySource = MoneySource.BY_HAND
    accept_less: bool = False
    day: str | None = None
    mistaken: bool = False
    payment: Annotated[str, Meta(min_length=1, max_length=64)] | UnsetType = UNSET
    ticket_number: TicketNumber | UnsetType = msgspec.field(default=UNSET, name="seat")


class TransferReopener(Protocol):
    """Implemented by `ReversedTransfers` in `features/payments/bank`."""

    async def reopen(self, event: Event, line: PaymentLine, amount_minor: int, command: str) -> None:
        """Put a reversed transfer from a bank statement back among those that the organizer must assign.

        This takes effect once the reversal with the id `command` is accepted. Call it before submitting the
        reversal, so that a crash cannot lose the money.
        """


class ReturnBody(msgspec.Struct, forbid_unknown_fields=True):
    """Refund the undecided amount for cancelled or cheaper seats. With `keep`, retain it as a fee instead.
    With `percent`, refund that part of the price of the seats that are not cancelled, even if the event is
    cancelled."""

    percent: Annotated[int, Meta(ge=1, le=100)] | None = None
    keep: bool = False
    # The key of the first day to refund of a cancelled multi-day event.
    from_day: Annotated[str, Meta(min_length=1, max_length=64)] | UnsetType = UNSET
    # Only record that the organizer has refunded money that was paid outside Veltrix.
    elsewhere: bool | UnsetType = UNSET
    # Refund the unused tickets of a cancelled event.
    unused: bool | UnsetType = UNSET


def validate_payment(body: PaymentBody) -> None:
    """Validate the body, and raise a `Problem` that lists all invalid fields."""
    faults = list(check_line("/reference", body.reference)) if body.reference else []
    if not body.amount_minor and not body.accept_less:
        faults.append(FieldFault("/amount_minor", "zero_amount"))
    if body.day is not None and not _is_day(body.day):
        faults.append(FieldFault("/day", "no_day"))
    if body.mistaken and body.amount_minor >= 0:
        faults.append(FieldFault("/amount_minor", "not_taken_back"))
    if body.payment and not body.mistaken:
        faults.append(FieldFault("/payment", "unknown_field"))
    if body.ticket_number and (body.mistaken or body.amount_minor >= 0):
        faults.append(FieldFault("/seat", "unknown_field"))
    if faults:
        raise invalid_body(*faults)


def check_refunded_ticket(access: RegistrationAccess, number: int) -> None:
    """Raise `Problem` unless a refund can refer to this ticket."""
    if number not in access.registration.item_numbers():
        raise Problem(Refusal.UNKNOWN_TICKET.value)


def imported_reference(key: str) -> str:
    """Return the reference of an imported payment.

    It is a hash, because the bank's text contains the payer's name.
    """
    return f"bank {key[:12]}"


def is_imported_reference(reference: str) -> bool:
    return _IMPORTED_REFERENCE.fullmatch(reference) is not None


def earlier_day(clock: Clock, access: RegistrationAccess, day: str) -> str:
    """Return `day` if it is in the past, or "" if it is today. Raises `Problem` for a future day."""
    today = _day_at(access.cached_event, clock.now_ms())
    if day > today:
        raise invalid_body(FieldFault("/day", "coming_day"))
    return "" if day == today else day


def bank_day(
    clock: Clock, cached_event: CachedEvent, registration: Registration, day: str
) -> str | UnsetType:
    """Return the bank's booking day if it is before today, else `UNSET`.

    A day before the order is ignored, because spreadsheets mix up days and months.
    """
    if not _day_at(cached_event, bought_ms(registration)) <= day < _day_at(cached_event, clock.now_ms()):
        return UNSET
    return day


def _day_at(cached_event: CachedEvent, at_ms: int) -> str:
    return local_day(at_ms, cached_event.event.spec.time_zone).isoformat()


def _is_day(text: str) -> bool:
    try:
        return date.fromisoformat(text).isoformat() == text
    except ValueError:
        return False


def _command_for(
    registration: Registration, body: PaymentBody, day: str
) -> RecordPayment | RecordRefund | ReversePayment:
    target = registration.id, registration.person
    if body.amount_minor >= 0:
        return RecordPayment(
            *target,
            body.amount_minor,
            body.reference,
            body.source,
            body.accept_less or UNSET,
            day=day or UNSET,
        )
    if body.mistaken:
        return ReversePayment(
            *target, -body.amount_minor, body.source, body.reference, accept_less=body.accept_less
        )
    return RecordRefund(
        *target,
        -body.amount_minor,
        body.source,
        body.reference,
        accept_less=body.accept_less,
        day=day,
        ticket_number=body.ticket_number,
    )


def _mistaken_payment(statement: Statement, body: PaymentBody) -> PaymentLine:
    """Return the payment to reverse. Raises `Problem` if the amount cannot be reversed.

    Of the payments that the body's id allows and that still have unrefunded money (`held_minor`), this is the
    newest with the body's reference, or else the newest of all.
    """
    candidates = [line for line in statement.payments if body.payment in (UNSET, line.payment.id)]
    amount_minor = -body.amount_minor
    unrefunded = [line for line in candidates if line.held_minor]
    if not unrefunded:
        raise reversal_problem(candidates[-1:], amount_minor)
    with_reference = [
        line for line in unrefunded if body.reference and line.payment.reference == body.reference
    ]
    newest = (with_reference or unrefunded)[-1]
    if newest.reversible_minor < amount_minor:
        raise reversal_problem([newest], amount_minor)
    return newest


def reversal_problem(lines: Iterable[PaymentLine], amount_minor: int) -> Problem:
    """Return the error that explains why a payment, made up of `lines`, cannot be reversed by this amount."""
    # Online payments can never be reversed. For the others, blame a refund that is being sent or was sent if
    # the payment would have covered the amount without it.
    lines = [line for line in lines if line.payment.source is not MoneySource.PROVIDER]
    is_refund_the_cause = any(line.sending_minor or line.refunded_minor for line in lines) and (
        amount_minor <= sum(line.held_minor + line.refunded_minor for line in lines)
    )
    return Problem((Refusal.REFUND_IN_PROGRESS if is_refund_the_cause else Refusal.PAYMENT_REFUSED).value)


class ManualPaymentOperations:
    def __init__(
        self,
        clock: Clock,
        submitter: CommandSubmitter,
        registrations: RegistrationOperations,
        transfers: TransferReopener,
    ) -> None:
        self._transfers = transfers
        self._clock = clock
        self._submitter = submitter
        self._registrations = registrations

    @Operation(
        "POST",
        "/v1/registrations/{ref}/payments",
        "recordPayment",
        "Record a payment or a refund",
        ORGANIZER,
        "When everything is paid, held tickets are confirmed. Money that arrives too late confirms them if"
        " seats are free; otherwise a refund is owed.",
        scope=Scope.WRITE,
        idempotency=Idempotency.COMMAND,
        awaits_decision=True,
        etag=True,
        if_match=True,
        example={"amount_minor": 2500, "reference": "statement 4, line 17"},
        returns="The registration after the payment",
        problems=(
            *REGISTRATION_CHANGE_ERRORS,
            Refusal.PAYMENT_REFUSED,
            Refusal.REFUND_IN_PROGRESS,
            Refusal.UNKNOWN_TICKET,
            "organizers_only",
            "upgrade_in_progress",
        ),
    )
    async def record(self, request: HttpRequest, body: PaymentBody) -> JsonResponse[Changed]:
        validate_payment(body)
        access = await self._registrations.resolve(request)
        day = "" if body.day is None else earlier_day(self._clock, access, body.day)
        if body.ticket_number:
            check_refunded_ticket(access, body.ticket_number)
        command = _command_for(access.registration, body, day)
        identity = self._registrations.build_request(request, "POST", "payments", access)
        if isinstance(command, ReversePayment):
            command = await self._prepare_reversal(identity, access, command, body)
        return await self._registrations.submit(request, identity, access, command, body)

    async def _prepare_reversal(
        self,
        identity: RequestIdentity,
        access: RegistrationAccess,
        command: ReversePayment,
        body: PaymentBody,
    ) -> ReversePayment:
        """Return the command with the id of the payment to reverse, or unchanged on a retry.

        Raises `Problem`.
        """
        cached_event = access.cached_event
        gateway = self._submitter.gateway
        # A retry would fail the checks below, because its first attempt has already reversed the payment.
        content = fingerprint_content((identity.route, access.registration.id), body)
        envelope = self._submitter.envelope(identity, cached_event, command, content)
        if await gateway.first_decision(envelope.id, envelope.fingerprint) is not None:
            return command
        statement = statement_of(cached_event.event, access.registration)
        line = _mistaken_payment(statement, body)
        if is_imported_reference(line.payment.reference):
            await self._transfers.reopen(cached_event.event, line, command.amount_minor, envelope.id)
        return replace(command, payment=line.payment.id)

    @Operation(
        "POST",
        "/v1/registrations/{ref}/money-returns",
        "returnMoney",
        "Decide about a refund",
        ORGANIZER,
        "Refunds cancelled tickets in full, the difference to a cheaper ticket, and all tickets of a "
        "cancelled event. With `percent`, refunds a part of the price without cancelling tickets. With "
        "`keep`, retains the undecided amount as a fee or, if there is none, the prices at a cancelled "
        "event, except for guaranteed refunds. Online payments are refunded automatically. For the rest, "
        "`due_minor` is negative until you record the refund.",
        scope=Scope.WRITE,
        idempotency=Idempotency.COMMAND,
        awaits_decision=True,
        etag=True,
        if_match=True,
        example={},
        body_required=False,
        returns="The registration after the decision",
        problems=(*REGISTRATION_CHANGE_ERRORS, "organizers_only", "payment_refused", "upgrade_in_progress"),
    )
    async def decide_refund(
        self, request: HttpRequest, body: ReturnBody, access: RegistrationAccess
    ) -> JsonResponse[Changed]:
        chosen_options = [
            name for name in ("percent", "keep", "from_day", "elsewhere", "unused") if getattr(body, name)
        ]
        # Only `percent` and `keep` pass this check together.
        if len(chosen_options) > 1 and (body.from_day or body.elsewhere or body.unused):
            raise invalid_body(
                FieldFault(f"/{chosen_options[-1]}", "one_decision", {"other": chosen_options[0]})
            )
        command = ReturnMoney(
            access.registration.id,
            body.percent or UNSET,
            body.keep or UNSET,
            from_day=body.from_day,
            elsewhere=body.elsewhere or UNSET,
            unused=body.unused or UNSET,
        )
        return await self._registrations.submit_action(request, "money-returns", access, command, body)
