"""API operations that read and refund one payment, whatever its method.

Online payments are delegated to `OnlinePaymentOperations`, which has the provider send the refund. For
offline payments, such as cash and bank transfers, the organizer returns the money and the refund is only
recorded. Offline payments are read from the registration's statement, which has a line for each payment.
"""

from __future__ import annotations

from http import HTTPStatus
from typing import Final

from veltrix.domain.accounts.account import MoneySource, Refund, RefundStatus
from veltrix.domain.commands import RecordRefund
from veltrix.domain.outcomes import Refusal
from veltrix.domain.statement import PaymentLine, Statement, statement_of
from veltrix.features.payments.online.operations import (
    OnlinePaymentOperations,
    PaymentList,
    PaymentShown,
    RefundBody,
    RefundOut,
)
from veltrix.features.payments.online.records import RefundReason, Stage
from veltrix.features.payments.operations import check_refunded_ticket
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.features.registrations.actions import RegistrationOperations
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.web.operations import (
    ORGANIZER,
    REGISTRATION_CHANGE_ERRORS,
    REGISTRATION_READ_ERRORS,
    Operation,
)
from veltrix.foundation.web.problems import FieldFault, MoneyParam, Problem, invalid_body
from veltrix.foundation.web.requests import HttpRequest, JsonResponse, json_response
from veltrix.ports.access import Scope
from veltrix.ports.payment_provider import RefundState

_REFUND_STATES: Final = {RefundStatus.SENDING: RefundState.ON_ITS_WAY, RefundStatus.SENT: RefundState.DONE}


class PaymentOperations:
    def __init__(self, online: OnlinePaymentOperations, registrations: RegistrationOperations) -> None:
        self._online = online
        self._registrations = registrations

    @Operation(
        "GET",
        "/v1/registrations/{ref}/payments",
        "listRegistrationPayments",
        "List the payments of a registration",
        ORGANIZER,
        "`listPayments` has those of a whole event.",
        scope=Scope.READ,
        returns="The payments with their refunds",
        problems=(*REGISTRATION_READ_ERRORS, "organizers_only"),
    )
    async def list_payments(self, access: RegistrationAccess) -> PaymentList:
        statement = statement_of(access.cached_event.event, access.registration)
        newest_first = [await self.read(access, line.payment.id) for line in reversed(statement.payments)]
        return PaymentList(newest_first, next_cursor=None)

    @Operation(
        "GET",
        "/v1/registrations/{ref}/payments/{payment}",
        "getPayment",
        "Read a payment",
        ORGANIZER,
        scope=Scope.READ,
        returns="The payment with its refunds",
        problems=(*REGISTRATION_READ_ERRORS, "organizers_only", "unknown_payment"),
    )
    async def read(self, access: RegistrationAccess, payment_id: str) -> PaymentShown:
        if payment := await self._online.find(access, payment_id):
            return payment
        statement = statement_of(access.cached_event.event, access.registration)
        for line in statement.payments:
            if line.payment.id == payment_id:
                return _payment_out(statement, line)
        raise Problem("unknown_payment")

    @Operation(
        "GET",
        "/v1/registrations/{ref}/refunds/{refund}",
        "getRefund",
        "Read a refund",
        ORGANIZER,
        scope=Scope.READ,
        returns="The refund",
        problems=(*REGISTRATION_READ_ERRORS, "organizers_only", "not_found"),
    )
    async def read_refund(self, access: RegistrationAccess, refund_id: str) -> RefundOut:
        statement = statement_of(access.cached_event.event, access.registration)
        refunds = {refund.id: _refund_out(access.registration.id, refund) for refund in statement.refunds}
        for line in statement.payments:
            if payment := await self._online.find(access, line.payment.id):
                # The online version of a refund has the provider's details, so it replaces the statement's.
                refunds |= {refund.id: refund for refund in payment.refunds}
        if refund_id not in refunds:
            raise Problem("not_found")
        return refunds[refund_id]

    @Operation(
        "POST",
        "/v1/registrations/{ref}/refunds",
        "refundOnlinePayment",
        "Refund a payment of any method",
        ORGANIZER,
        "An online payment is refunded to its payer within a few days, even if the ticket was transferred. "
        "Check the refund's `state`, which can be `failed`. Its Idempotency-Key is scoped to the payment, "
        "not to the API key.\n\n"
        "For any other payment, you return the money, and the refund is recorded as `done`.",
        scope=Scope.WRITE,
        replay="_read_refunded",
        example={"payment": "pay_0123456789abcdef0123456789abcdef"},
        returns="The payment with its refunds",
        problems=(
            *REGISTRATION_CHANGE_ERRORS,
            Refusal.UNKNOWN_TICKET,
            Refusal.PAYMENT_REFUSED,
            Refusal.REFUND_IN_PROGRESS,
            "no_payment_account",
            "unknown_payment",
            "upgrade_in_progress",
        ),
    )
    async def refund(
        self, request: HttpRequest, body: RefundBody, access: RegistrationAccess
    ) -> JsonResponse[PaymentShown]:
        # Saved with the idempotency key, so that `_read_refunded` can also answer a retry.
        request.result = body.payment
        registration = access.registration
        statement = statement_of(access.cached_event.event, registration)
        line = next((line for line in statement.payments if line.payment.id == body.payment), None)
        if line is None or line.payment.source is MoneySource.PROVIDER:
            return await self._online.refund(request, body)
        if body.ticket_number:
            check_refunded_ticket(access, body.ticket_number)
        # What has not been refunded yet, less the refunds that are on their way.
        refundable_minor = line.held_minor - line.sending_minor
        amount_minor = body.amount_minor or refundable_minor
        # A resumed request skips this check, because its interrupted attempt may have made the refund.
        # Submitting the same command again then returns the first result.
        if not 0 < amount_minor <= refundable_minor and not request.is_resumed:
            fault = "too_large" if refundable_minor else "nothing_to_refund"
            maximum = MoneyParam(refundable_minor, statement.currency)
            raise invalid_body(FieldFault("/amount_minor", fault, {"most": maximum}))
        command = RecordRefund(
            registration.id,
            registration.person,
            amount_minor,
            line.refund_source,
            payments=(body.payment,),
            accept_less=body.accept_less,
            ticket_number=body.ticket_number,
        )
        response = await self._registrations.submit_action(request, "refunds", access, command, body)
        # 202 means that the command was submitted but is not decided yet.
        if response.status == HTTPStatus.ACCEPTED:
            raise Problem("outcome_unknown").retry_after(1)
        return json_response(await self._read_refunded(request))

    async def _read_refunded(self, request: HttpRequest) -> PaymentShown:
        """Read the refunded payment from a freshly loaded registration."""
        return await self.read(await self._registrations.resolve(request), request.result)


def _payment_out(statement: Statement, line: PaymentLine) -> PaymentShown:
    """Build the API representation of an offline payment."""
    payment = line.payment
    refunds = [_refund_out(line.registration, refund, payment.id) for refund in statement.refunds]
    return PaymentShown(
        payment.id,
        line.registration,
        Stage.PAID,
        url=None,
        amount_minor=line.held_minor + line.refunded_minor,
        currency=statement.currency,
        fee_minor=None,
        paid_at=format_timestamp(payment.at_ms) if payment.at_ms else None,
        disputed=False,
        dispute_won=False,
        refunds=[refund for refund in refunds if refund.amount_minor],
        problem="",
        source=payment.source,
    )


def _refund_out(registration_id: str, refund: Refund, payment_id: str = "") -> RefundOut:
    """Build the API representation of an offline refund, limited to its share of `payment_id` if given."""
    return RefundOut(
        refund.id,
        registration_id,
        sum(part.amount_minor for part in refund.parts if payment_id in ("", part.payment)),
        _REFUND_STATES.get(refund.status, RefundState.FAILED),
        RefundReason.DECIDED,
        format_timestamp(refund.at_ms),
        detail="",
        unsettled=False,
        owed=False,
        owed_to=None,
        awaits_balance=False,
    )
