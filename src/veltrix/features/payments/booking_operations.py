"""API operations that read, pay, cancel and refund a whole booking.

A buyer who books four evenings of a weekly class at once gets four registrations, one per occurrence of the
series. Together they form a booking. The API calls an occurrence a "date", and a booking "dates together".

The request path names any one of these registrations. The caller is either the buyer, with a secret link
(`access.link`), or the organizer, with an API key that may be restricted to certain events.
"""

from __future__ import annotations

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.domain.credentials import Signer
from veltrix.domain.identifiers import command_id
from veltrix.domain.orders.registration import MoneySource, Registration, RegistrationStatus
from veltrix.domain.outcomes import Refusal
from veltrix.features.payments.operations import (
    PaymentBody,
    TransferReopener,
    earlier_day,
    is_imported_reference,
    reversal_problem,
    validate_payment,
)
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.features.registrations.actions import RegistrationOperations
from veltrix.features.registrations.booked_occurrences import (
    BookedOccurrence,
    booking_statement,
    is_active_or_unsettled,
)
from veltrix.features.series.bookings.booking_actions import BookingActions, SharedPayment, all_cancelled
from veltrix.foundation.commands.submitter import CommandSubmitter
from veltrix.foundation.schemas.event_times import LocalStart
from veltrix.foundation.schemas.payment_methods import TextOut, text_out
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.operations import (
    ORGANIZER,
    PUBLIC,
    REGISTRATION_CHANGE_ERRORS,
    REGISTRATION_READ_ERRORS,
    Operation,
)
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.foundation.web.requests import HttpRequest
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock


class DateTogetherOut(msgspec.Struct, LocalStart):
    """One date of a booking. `due_minor` is negative if a refund is owed. `link` is only returned to callers
    who use the link of another date."""

    registration: str
    event: str
    title: TextOut
    starts_at: str
    status: RegistrationStatus
    total_minor: int
    due_minor: int
    called_off: bool
    over: bool
    link: str | UnsetType = UNSET
    undated: bool | UnsetType = UNSET


class DatesRefundOut(msgspec.Struct):
    """The refund for several cancelled dates. `undecided`: you have not decided about all
    of it, and can keep `keepable_minor`. `online`: all of it was paid online, and is refunded that way."""

    refund_minor: int
    undecided: bool
    keepable_minor: int
    online: bool


class DatesReturnBody(msgspec.Struct, forbid_unknown_fields=True):
    """Refund the undecided amount. With `keep`, retain it as a fee, except for guaranteed refunds."""

    keep: bool = False


class DatesTogetherOut(msgspec.Struct):
    """The dates of a booking, earliest first, and their total. `due_minor` is the amount due, including
    transferred dates on the buyer's invoice. `given_up`: the booking had several dates, and all were
    cancelled."""

    dates: list[DateTogetherOut]
    currency: str
    total_minor: int
    due_minor: int
    given_up: bool | UnsetType = UNSET
    refund: DatesRefundOut | UnsetType = UNSET
    idempotency_key: str | UnsetType = UNSET


class BookingPaymentOperations:
    def __init__(
        self,
        queries: Queries,
        clock: Clock,
        signer: Signer,
        submitter: CommandSubmitter,
        registrations: RegistrationOperations,
        actions: BookingActions,
        transfers: TransferReopener,
    ) -> None:
        self._queries = queries
        self._clock = clock
        self._signer = signer
        self._submitter = submitter
        self._transfers = transfers
        self._registrations = registrations
        self._actions = actions

    @Operation(
        "GET",
        "/v1/registrations/{ref}/dates",
        "listDatesTogether",
        "List the dates of a booking",
        PUBLIC,
        "A registration that was booked alone returns one date.",
        scope=Scope.READ,
        open_to=Audience.CONTACT,
        problems=REGISTRATION_READ_ERRORS,
        returns="The dates",
    )
    async def read(self, request: HttpRequest, access: RegistrationAccess) -> DatesTogetherOut:
        return await self._booking_out(request, access)

    @Operation(
        "POST",
        "/v1/registrations/{ref}/dates/payments",
        "recordDatesPayment",
        "Record a payment for a booking",
        ORGANIZER,
        "The payment is allocated to the amounts due, earliest date first, then to transferred dates on the"
        " invoice. Any remainder goes to the registration in the path. A refund is taken from the refunds "
        "due, then from the payments for the last dates. With `mistaken`, the given `payment` is reversed "
        "on all dates.",
        scope=Scope.WRITE,
        replay="read",
        example={"amount_minor": 28000, "reference": "statement 4, line 17"},
        returns="The dates after the payment",
        problems=(
            *REGISTRATION_READ_ERRORS,
            Refusal.PAYMENT_REFUSED,
            Refusal.REFUND_IN_PROGRESS,
            "payment_being_recorded",
            "organizers_only",
            "upgrade_in_progress",
            "overloaded",
        ),
    )
    async def pay(self, request: HttpRequest, key: ApiKey, body: PaymentBody) -> DatesTogetherOut:
        validate_payment(body)
        if body.ticket_number:  # a ticket number applies only to a single registration
            raise invalid_body(FieldFault("/seat", "unknown_field"))
        access = await self._registrations.resolve(request)
        await self._require_access_to_all_dates(request, access)
        day = earlier_day(self._clock, access, body.day) if body.day else ""
        idempotency_key = request.recorded_key
        await self._refuse_double_entry(key, access.registration, body.amount_minor, idempotency_key)
        payment = SharedPayment(
            "recordPayment", body.amount_minor, body.reference, body.source, body.accept_less, day=day
        )
        if body.mistaken:
            payment = await self._prepare_reversal(key, access, body, idempotency_key)
        await self._actions.pay(key, access.registration, payment, idempotency_key)
        return await self._booking_out(request, access)

    @Operation(
        "POST",
        "/v1/registrations/{ref}/dates/cancel",
        "cancelDatesTogether",
        "Cancel all dates of a booking",
        PUBLIC,
        "Skips past dates, and dates whose event does not allow cancellation.",
        scope=Scope.WRITE,
        replay="read",
        open_to=Audience.CONTACT,
        returns="The dates after the cancellation",
        problems=(
            *REGISTRATION_CHANGE_ERRORS,
            Refusal.EVENT_ENDED,
            Refusal.ORGANIZER_MUST_CHANGE,
            "upgrade_in_progress",
            "overloaded",
        ),
    )
    async def cancel(self, request: HttpRequest, access: RegistrationAccess) -> DatesTogetherOut:
        await self._require_access_to_all_dates(request, access)
        key = None if access.link is not None else request.organizer_key
        await self._actions.cancel(key, access.registration, request.recorded_key)
        return await self._booking_out(request, access)

    @Operation(
        "POST",
        "/v1/registrations/{ref}/dates/money-returns",
        "returnDatesMoney",
        "Decide about the refund of a cancelled booking",
        ORGANIZER,
        "Like `returnMoney`, for all dates. The buyer gets a single mail.",
        scope=Scope.WRITE,
        replay="read",
        example={"keep": True},
        body_required=False,
        returns="The dates after the decision",
        problems=(*REGISTRATION_READ_ERRORS, "organizers_only", "upgrade_in_progress", "overloaded"),
    )
    async def decide_refund(
        self, request: HttpRequest, key: ApiKey, body: DatesReturnBody, access: RegistrationAccess
    ) -> DatesTogetherOut:
        await self._require_access_to_all_dates(request, access)
        await self._actions.decide_refund(key, access.registration, request.recorded_key, keep=body.keep)
        return await self._booking_out(request, access)

    async def _refuse_double_entry(
        self, key: ApiKey, registration: Registration, amount_minor: int, idempotency_key: str
    ) -> None:
        """Reject a payment while an equal one is being recorded: after a 503, users retry with a new key."""
        is_pending = await self._actions.is_being_recorded(key.organizer, registration, amount_minor)
        if is_pending and not await self._actions.was_requested(key, registration, idempotency_key):
            raise Problem("payment_being_recorded")

    async def _prepare_reversal(
        self, key: ApiKey, access: RegistrationAccess, body: PaymentBody, idempotency_key: str
    ) -> SharedPayment:
        """Build the reversal of a payment that was recorded by mistake. `body.amount_minor` is negative.

        Raises `Problem` if it is invalid. A retry is not validated, since the money may already be reversed.
        """
        if body.payment is UNSET:
            raise invalid_body(FieldFault("/payment", "missing"))
        registration = access.registration
        reversal_id = command_id((key.organizer, "reverse payment", key.id, registration.id, idempotency_key))
        reversal = SharedPayment(
            "recordPayment", body.amount_minor, undo=True, identity=reversal_id, payment=body.payment
        )
        if await self._actions.was_requested(key, registration, idempotency_key):
            return reversal
        # The payment may be split among dates that the buyer still holds and dates that they transferred.
        _, held, transferred = await self._actions.booking_lookup.order_occurrences(registration)
        shares = [
            share
            for booked in (*held, *transferred)
            for share in booked.statement.payments
            if share.payment.id == body.payment
        ]
        reversible_shares = {share.registration: share for share in shares if share.reversible_minor}
        reversible_minor = sum(share.reversible_minor for share in reversible_shares.values())
        if registration.id not in reversible_shares or reversible_minor < -body.amount_minor:
            raise reversal_problem(shares, -body.amount_minor)
        share = reversible_shares[registration.id]
        # A reversed transfer from a bank statement returns to the review queue, to be assigned again.
        if is_imported_reference(share.payment.reference):
            await self._transfers.reopen(access.cached_event.event, share, -body.amount_minor, reversal_id)
        return reversal

    async def _require_access_to_all_dates(self, request: HttpRequest, access: RegistrationAccess) -> None:
        """Raise `Problem` if the key is limited to some of the occurrences."""
        if access.link is None and request.key is not None:
            _, held, transferred = await self._actions.booking_lookup.order_occurrences(access.registration)
            if not all(request.key.can_access_event(booked.event.id) for booked in (*held, *transferred)):
                raise Problem("forbidden", params={"scope": Scope.WRITE.value})

    async def _booking_out(self, request: HttpRequest, access: RegistrationAccess) -> DatesTogetherOut:
        """Build the response from the current state of the occurrences that the caller may see."""
        registration = await self._queries.registration(access.registration.id) or access.registration
        booking = await self._actions.booking_lookup.order_occurrences(registration)
        all_held = booking.held
        visible = all_held
        if access.link is None and request.key is not None:
            visible = [booked for booked in all_held if request.key.can_access_event(booked.event.id)]
            transferred = [
                booked for booked in booking.transferred if request.key.can_access_event(booked.event.id)
            ]
            booking = booking._replace(held=visible, transferred=transferred)
        body = DatesTogetherOut(
            dates=[
                self._occurrence_out(booked, with_link=access.link is not None)
                for booked in visible
                if is_active_or_unsettled(booked) or booked.registration.id == registration.id
            ],
            currency=registration.currency,
            total_minor=booking.total_minor,
            due_minor=booking.due_minor,
        )
        # These fields describe the whole booking, so the caller must be allowed to see all of it.
        if len(all_held) > 1 and len(visible) == len(all_held):
            body.given_up = all_cancelled(visible) or UNSET
            body.refund = _refund_out(await self._actions.booking_lookup.refund_group(registration))
        return body

    def _occurrence_out(self, booked: BookedOccurrence, *, with_link: bool) -> DateTogetherOut:
        registration = booked.registration
        spec = booked.event.spec
        return DateTogetherOut(
            registration=registration.id,
            event=registration.event,
            title=text_out(spec.title),
            starts_at=spec.planned_start,
            status=registration.status,
            total_minor=booked.statement.total_minor,
            due_minor=booked.due_minor,
            called_off=booked.is_event_cancelled,
            undated=not spec.has_date() or UNSET,
            over=spec.has_ended(self._clock.now_ms()),
            link=self._signer.link(registration.id, registration.holder) if with_link else UNSET,
        )


def _refund_out(cancelled: list[BookedOccurrence]) -> DatesRefundOut | UnsetType:
    """Summarize the joint refund of several cancelled occurrences; UNSET if there is none."""
    statement = booking_statement(cancelled)
    if len(cancelled) == 1 or not statement.refundable_minor:
        return UNSET
    is_online = all(
        line.payment.source is MoneySource.PROVIDER and not line.failed_minor
        for line in statement.payments
        if line.refundable_minor
    )
    return DatesRefundOut(
        refund_minor=statement.refundable_minor,
        undecided=bool(statement.undecided_minor),
        keepable_minor=statement.undecided_minor,
        online=is_online,
    )
