"""The HTTP API for online payments through a provider such as Stripe.

A buyer calls `pay` and is sent to the provider's checkout page. After the payment, the provider calls
`receive_webhook`, which only schedules a poll: background work then reads the result and confirms the
tickets. The other operations let the organizer list payments, refund them, and deal with disputes and failed
refunds.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from copy import deepcopy
from functools import partial
from typing import Annotated, Final

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.domain import limits
from veltrix.domain.events.event import Event
from veltrix.domain.orders.registration import MoneySource
from veltrix.domain.outcomes import Refusal
from veltrix.domain.statement import statement_of
from veltrix.features.organizers.websites import WebsiteOperations, origin_of
from veltrix.features.payments.online.accounts import SecretCheck, StoredProviderAccount
from veltrix.features.payments.online.check.operations import AccountChecks
from veltrix.features.payments.online.check.steps import CHECK_PAYMENT_PREFIX
from veltrix.features.payments.online.failed_refunds import FailedRefund
from veltrix.features.payments.online.lifecycle import OnlinePayments
from veltrix.features.payments.online.payer import payer_of
from veltrix.features.payments.online.purchases import open_checkout_of
from veltrix.features.payments.online.records import (
    OnlineRefund,
    PaymentMode,
    PaymentRecord,
    RefundReason,
    Stage,
)
from veltrix.features.payments.online.shares import payment_share_of
from veltrix.features.payments.online.step_inputs import StepInputs
from veltrix.features.payments.online.throttle import retry_after_s
from veltrix.features.payments.online.webhook_monitor import PAYMENT_ID, WebhookMonitor
from veltrix.features.payments.operations import check_refunded_ticket
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.features.registrations.actions import RegistrationOperations
from veltrix.foundation.records.store import Record
from veltrix.foundation.schemas.registration_requests import TicketNumber
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.cursors import encode_time_cursor, page_size, parse_time_cursor
from veltrix.foundation.web.headers import REPLAYED
from veltrix.foundation.web.operations import (
    CURSOR,
    LIMIT,
    ORGANIZER,
    PUBLIC,
    REGISTRATION_CHANGE_ERRORS,
    Operation,
)
from veltrix.foundation.web.problems import FieldFault, MoneyParam, Problem, invalid_body
from veltrix.foundation.web.requests import HttpRequest, HttpResponse, JsonResponse, json_response
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import Scope
from veltrix.ports.errors import Rejected
from veltrix.ports.payment_provider import DisputeStatus, RefundState
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock
from veltrix.ports.vault import Vault

_ReturnUrl = Annotated[
    str,
    Meta(
        max_length=limits.RETURN_URL_MAX_CHARS,
        pattern=r"^https?://[A-Za-z0-9._~:/?#@!$&'()*+,;=%\[\]-]+$",
        description="The URL to which the payer is redirected after paying or cancelling",
        examples=["https://shop.example.org/orders/4711"],
    ),
]


class PayBody(msgspec.Struct, forbid_unknown_fields=True):
    """Pay the amount due. After paying or cancelling, the payer is redirected to `return_url`, with
    `result=paid`, `unpaid` or `pending` added. Without an API key, it must be on one of the organizer's
    websites."""

    return_url: _ReturnUrl | UnsetType = UNSET


class RefundBody(msgspec.Struct, forbid_unknown_fields=True):
    """Refund to the original payment method. Without `amount_minor`, the remaining amount is refunded. With
    `accept_less`, tickets that stay valid cost that much less; otherwise the amount is due again. The refund
    applies to `seat` first, by default to the last seat."""

    payment: Annotated[str, Meta(max_length=64, examples=["pay_0123456789abcdef0123456789abcdef"])]
    amount_minor: Annotated[int, Meta(ge=1, le=limits.PRICE_MAX_MINOR)] | None = None
    accept_less: bool = False
    ticket_number: TicketNumber | UnsetType = msgspec.field(default=UNSET, name="seat")


class DismissBody(msgspec.Struct, forbid_unknown_fields=True):
    """How the problem was resolved. `returned`: you paid the failed refunds in another way."""

    returned: bool = False


class Giver(msgspec.Struct):
    """The previous holder who paid for a ticket. Name and address are null if they are not known."""

    name: str | None
    email: str | None


class RefundOut(msgspec.Struct):
    """A refund for `registration`. `detail` is the provider's error message. `unsettled`: it failed, and is
    unresolved. `owed`: it failed, and its money is still owed; `amount_minor` is then the outstanding part.
    `owed_to` says who gets it, if the ticket was transferred. `awaits_balance`: it stays `requested` until
    you top up your balance at the provider."""

    id: str
    registration: str
    amount_minor: int
    state: RefundState
    reason: RefundReason
    at: str
    detail: str
    unsettled: bool
    owed: bool
    owed_to: Giver | None
    awaits_balance: bool


class PaymentShown(msgspec.Struct):
    """A payment. `url` is the provider's page while it can be paid, and null before it is open.
    `fee_minor` is the provider's fee, if reported. `problem` is the provider's error message if creating the
    payment failed."""

    id: str
    registration: str
    state: Stage
    url: str | None
    amount_minor: int
    currency: str
    fee_minor: int | None
    paid_at: str | None
    disputed: bool
    dispute_won: bool
    refunds: list[RefundOut]
    problem: str
    idempotency_key: str | UnsetType = UNSET
    dispute_status: DisputeStatus | UnsetType = UNSET
    respond_by: str | UnsetType = UNSET
    withdrawn_minor: int | UnsetType = UNSET
    source: MoneySource = MoneySource.PROVIDER
    mode: PaymentMode | UnsetType = UNSET

    @property
    def is_contested(self) -> bool:
        """Whether the payer's bank has the money, or may take it."""
        return bool(self.withdrawn_minor or (self.dispute_status and self.dispute_status.is_open))


class PaymentList(msgspec.Struct):
    """A page of payments, the newest first."""

    items: list[PaymentShown]
    next_cursor: str | None


class UnsentRefunds(msgspec.Struct):
    """The amount that cannot be sent if everybody is refunded, in minor units, and how many `registrations`
    get nothing because of that. `disputed_minor` and `disputed_registrations` are 0, because the summary no
    longer counts chargebacks as refunds that are due."""

    unsent_minor: int = 0
    registrations: int = 0
    disputed_minor: int = 0
    disputed_registrations: int = 0


_WRITE_ATTEMPTS: Final = 5


class OnlinePaymentOperations:
    def __init__(
        self,
        queries: Queries,
        vault: Vault,
        clock: Clock,
        registrations: RegistrationOperations,
        payments: OnlinePayments,
        webhooks: WebhookMonitor,
        websites: WebsiteOperations,
        checks: AccountChecks,
    ) -> None:
        self._checks = checks
        self._queries = queries
        self._vault = vault
        self._clock = clock
        self._registrations = registrations
        self._payments = payments
        self._webhooks = webhooks
        self._websites = websites

    @Operation(
        "POST",
        "/v1/registrations/{ref}/online-payments",
        "payOnline",
        "Pay online",
        PUBLIC,
        "Redirect the buyer to `url`. The seats stay held while the payment is open. Under load, `url` is "
        "null at first: retry after `Retry-After`.",
        scope=Scope.WRITE,
        replay="_replay_checkout",
        open_to=Audience.CONTACT,
        example={},
        returns="The payment",
        problems=(
            *REGISTRATION_CHANGE_ERRORS,
            Refusal.PAYMENT_REFUSED,
            Refusal.NOT_HELD,
            "no_payment_account",
            "upgrade_in_progress",
        ),
    )
    async def pay(
        self, request: HttpRequest, body: PayBody, access: RegistrationAccess
    ) -> JsonResponse[PaymentShown]:
        """Begin a payment, or return the open one."""
        if body.return_url:
            await self._validate_return_url(access, body.return_url)
        record = await self._payments.begin(
            access.cached_event.event.organizer,
            access.registration,
            access.cached_event.event.spec.title.default,
            lambda command: self._registrations.submit_action(
                request, "online-payments", access, command, body
            ),
        )
        if body.return_url:
            record = await self._payments.set_return_url(record, body.return_url)
        # A retry with the same idempotency key passes this id to `_replay_checkout`.
        request.result = record.id
        return self._checkout_response(record)

    async def _replay_checkout(
        self, request: HttpRequest, access: RegistrationAccess
    ) -> JsonResponse[PaymentShown]:
        record = await self._payments.records.get(access.cached_event.event.organizer, request.result)
        if record is None:  # the checkout was given up before the provider had opened it
            raise Problem(Refusal.PAYMENT_REFUSED.value)
        return self._checkout_response(record)

    def _checkout_response(self, record: Record[PaymentRecord]) -> JsonResponse[PaymentShown]:
        response = json_response(payment_out(record))
        if record.value.stage is Stage.WAITING:
            response.headers.append((b"retry-after", b"%d" % retry_after_s(self._payments.wait_s(record))))
        return response

    async def _validate_return_url(self, access: RegistrationAccess, url: str) -> None:
        """Prevent open redirects.

        Anybody can register and get a registration's link, so a caller with a link instead of an API key may
        return only to the organizer's websites.
        """
        origin = origin_of(url)
        if not origin:
            raise invalid_body(FieldFault("/return_url", "no_web_address"))
        if access.link is not None:
            website = await self._websites.find(access.cached_event.event.organizer)
            if origin not in website.sites:
                raise invalid_body(FieldFault("/return_url", "foreign_website"))

    @Operation(
        "GET",
        "/v1/events/{event}/online-payments",
        "listOnlinePayments",
        "List an event's online payments",
        ORGANIZER,
        scope=Scope.READ,
        query=(CURSOR, LIMIT),
        returns="A page of payments",
        problems=("unknown_event", "bad_cursor"),
    )
    async def list(self, event: Event, query: Query) -> PaymentList:
        limit = page_size(query)
        before = parse_time_cursor(query, "online-payments", event.id)
        records = await self._payments.records.page(event.organizer, limit + 1, event=event.id, before=before)
        next_cursor = None
        if len(records) > limit:
            last = records[limit - 1]
            next_cursor = encode_time_cursor("online-payments", event.id, last.document.created_ms, last.id)
        return PaymentList([await self._organizer_view(record) for record in records[:limit]], next_cursor)

    @Operation(
        "GET",
        "/v1/registrations/{ref}/online-payments",
        "getOnlinePayments",
        "List a registration's online payments",
        ORGANIZER,
        "Payments that are still open, disputed, or not fully refunded.",
        scope=Scope.READ,
        returns="The payments",
        problems=("unknown_registration",),
    )
    async def list_for_registration(self, access: RegistrationAccess) -> PaymentList:
        event = access.cached_event.event
        registration = access.registration
        payment_ids = [
            line.payment.id
            for line in statement_of(event, registration).payments
            if line.held_minor and line.payment.source is MoneySource.PROVIDER
        ]
        disputes = registration.account.disputes if registration.account else ()
        payment_ids += [dispute.payment for dispute in disputes if dispute.payment not in payment_ids]
        if (checkout := open_checkout_of(registration)) is not None and checkout.id not in payment_ids:
            payment_ids.append(checkout.id)
        records = [
            await self._payments.records.get(event.organizer, payment_id) for payment_id in payment_ids
        ]
        return PaymentList(
            [await self._organizer_view(record) for record in records if record], next_cursor=None
        )

    async def refund(self, request: HttpRequest, body: RefundBody) -> JsonResponse[PaymentShown]:
        """Request a refund, retrying if a worker changes the payment concurrently."""
        for _ in range(_WRITE_ATTEMPTS):
            record, is_repeated = await self._add_refund(request, body)
            if record is not None:
                payment = await self._organizer_view(await self._payments.advance(record))
                return json_response(payment, headers=[REPLAYED] if is_repeated else [])
        raise Problem("unavailable").retry_after(1)

    async def find(self, access: RegistrationAccess, payment_id: str) -> PaymentShown | None:
        """Return the payment if it was begun for the registration or paid money into it, or else None."""
        event = access.cached_event.event
        registration = access.registration
        record = await self._payments.records.get(event.organizer, payment_id)
        # `versions` is keyed by the registrations in which this payment's money has changed.
        is_related = record is not None and (
            registration.id in {record.value.registration, *record.value.versions}
            or any(line.payment.id == payment_id for line in statement_of(event, registration).payments)
        )
        return await self._organizer_view(record) if record and is_related else None

    async def _add_refund(
        self, request: HttpRequest, body: RefundBody
    ) -> tuple[Record[PaymentRecord] | None, bool]:
        """Add the requested refund, and return (record, whether the request is a repeat).

        The record is None after a concurrent change. Raises `Problem`.
        """
        access = await self._registrations.resolve(request)
        organizer = access.cached_event.event.organizer
        registration = access.registration
        record = await self._payments.records.get(organizer, body.payment)
        share = payment_share_of(access.cached_event.event, registration, body.payment)
        # The registration must have money of this payment, have begun the payment, or be one in which its
        # money has changed (the keys of `versions`).
        if record is None or not (
            share.line.held_minor or registration.id in {record.value.registration, *record.value.versions}
        ):
            raise Problem("unknown_payment")
        idempotency_key = request.recorded_key
        for existing_refund in record.value.refunds:  # a refund keeps its key for as long as it exists
            if existing_refund.key == idempotency_key:
                is_same_request = (
                    body.accept_less == existing_refund.accept_less
                    and body.ticket_number == existing_refund.ticket_number
                    and body.amount_minor in (None, existing_refund.amount_minor)
                )
                if not is_same_request:
                    raise Problem("key_reused")
                return record, True
        if body.ticket_number:
            check_refunded_ticket(access, body.ticket_number)
        # Refund no more than this registration still has of the payment, or than the provider can return.
        refundable_minor = min(share.unsent_minor, record.value.returnable_minor)
        amount_minor = refundable_minor if body.amount_minor is None else body.amount_minor
        if not 0 < amount_minor <= refundable_minor:
            maximum = MoneyParam(refundable_minor, record.value.currency)
            fault = "too_large" if refundable_minor else "nothing_to_refund"
            if record.value.withdrawn_minor:
                fault = "payment_disputed"
            raise invalid_body(FieldFault("/amount_minor", fault, {"most": maximum}))
        payment = deepcopy(record.value)
        failures = await self._payments.failures.for_payment(
            Record(payment, record.document), {registration.id: share}
        )
        _settle_retried([failure for failure in failures if failure.share is share], amount_minor)
        refund = self._payments.refunds.add(
            payment, record.id, amount_minor, RefundReason.DECIDED, registration
        )
        refund.key = idempotency_key
        refund.accept_less = body.accept_less
        refund.ticket_number = body.ticket_number
        # This request sends the refund. If a worker claimed the payment meanwhile, the result would be lost.
        lease_end_ms = self._clock.now_ms() + round(limits.WORK_LEASE_S * 1000)
        return await self._payments.records.change(record, payment, due_ms=lease_end_ms), False

    @Operation(
        "GET",
        "/v1/events/{event}/online-payment-problems",
        "listOnlinePaymentProblems",
        "List problems with online payments",
        ORGANIZER,
        "Payments with an open dispute, a lost dispute that left tickets unpaid, or a failed refund.",
        scope=Scope.READ,
        returns="The payments",
        problems=("unknown_event",),
    )
    async def list_problems(self, event: Event) -> PaymentList:
        """List the event's payments that need the organizer's attention."""
        records = await self._payments.problems.list_unresolved(event.organizer, event.id)
        return PaymentList([await self._organizer_view(record) for record in records], next_cursor=None)

    @Operation(
        "GET",
        "/v1/events/{event}/unsent-refunds",
        "getUnsentRefunds",
        "Read the amount that cancelling the event would not refund",
        ORGANIZER,
        "The part of the summary's `returnable_minor` that was charged back, or whose refund failed.",
        scope=Scope.READ,
        returns="The sum",
        problems=("unknown_event",),
    )
    async def read_unsendable(self, event: Event) -> UnsentRefunds:
        """Return the event's money that cannot be refunded automatically."""
        sums = UnsentRefunds()
        unsendable = await self._payments.problems.find_unsendable(event.organizer)
        for registration_id, stuck_payments in unsendable.by_registration.items():
            if stuck_payments[0].event.id != event.id:
                continue
            registration = await self._queries.registration(registration_id)
            if registration is None:
                continue
            refund_minor, unsent_minor = unsendable.preview(registration, cancelled=True)
            sums.unsent_minor += unsent_minor
            gets_nothing = refund_minor > 0 and unsent_minor == refund_minor
            if gets_nothing:
                sums.registrations += 1
        return sums

    @Operation(
        "POST",
        "/v1/events/{event}/online-payment-problems/{payment}/dismiss",
        "dismissOnlinePaymentProblem",
        "Dismiss a problem with an online payment",
        ORGANIZER,
        "The payment is listed again if a new problem occurs.",
        scope=Scope.WRITE,
        replay="_replay_payment",
        example={"returned": True},
        body_required=False,
        returns="The payment",
        problems=("unknown_event", "unknown_payment"),
    )
    async def dismiss(self, payment_id: str, body: DismissBody, event: Event) -> PaymentShown:
        """Dismiss a payment's problems, first recording any money that was refunded in another way."""
        record = await self._payments.records.get(event.organizer, payment_id)
        if record is None or record.document.event != event.id:
            raise Problem("unknown_payment")
        changed = await self._payments.problems.dismiss(record, returned=body.returned)
        if changed is None:
            raise Problem("unavailable").retry_after(1)
        return await self._organizer_view(changed)

    @Operation(
        "POST",
        "/v1/events/{event}/online-payments/{payment}/mark-as-test",
        "markTestPayment",
        "Mark an earlier payment as a test",
        ORGANIZER,
        "For a paid payment whose `mode` is `unknown`. It is reversed in the open month, and its invoice "
        "gets a credit note. The tickets stay valid. This cannot be undone.",
        scope=Scope.ADMIN,
        replay="_replay_payment",
        returns="The payment",
        problems=("unknown_event", "unknown_payment", "real_payment"),
    )
    async def mark_as_test(self, payment_id: str, event: Event) -> PaymentShown:
        """Mark a payment as a test, unless the provider reports it as live."""
        record = await self._load(event.organizer, payment_id)
        payment = deepcopy(record.value)
        accounts = self._payments.accounts
        if record.document.event != event.id or payment.stage is not Stage.PAID:
            raise Problem("unknown_payment")
        if payment.mode is PaymentMode.UNKNOWN:
            if account := await accounts.current_account(event.organizer):
                with suppress(Rejected):
                    credentials = account.resolve(payment.account_id).credentials
                    status = await accounts.providers[payment.provider].look(credentials, payment.provider_id)
                    payment.set_mode(is_test=status.is_test)
            # This has no effect if the provider has just reported the mode.
            payment.set_mode(is_test=True)
        changed = await self._payments.records.change(record, payment, due_ms=self._clock.now_ms())
        if changed is None:
            raise Problem("unavailable").retry_after(1)
        if payment.mode is PaymentMode.LIVE:
            raise Problem("real_payment")
        return await self._organizer_view(await self._payments.advance(changed))

    async def _replay_payment(self, organizer: str, payment_id: str) -> PaymentShown:
        record = await self._load(organizer, payment_id)
        return await self._organizer_view(record)

    async def _load(self, organizer: str, payment_id: str) -> Record[PaymentRecord]:
        record = await self._payments.records.get(organizer, payment_id)
        if record is None:
            raise Problem("unknown_payment")
        return record

    async def _organizer_view(self, record: Record[PaymentRecord]) -> PaymentShown:
        """Build the organizer's view of a payment, which includes the state of its failed refunds."""
        response = payment_out(record)
        if await self._payments.is_outdated(record):
            response.url = None
        refunds = {refund.id: refund for refund in response.refunds}
        for failure in await self._payments.failures.for_payment(record):
            refund = refunds[failure.refund.id]
            refund.unsettled = failure.is_open and refund.id not in record.value.dismissed
            if not failure.owed_minor:
                continue
            refund.owed, refund.amount_minor = True, failure.owed_minor
            refund.registration = failure.share.registration.id
            if failure.share.line.by_previous_holder:
                payer = await payer_of(self._queries, self._vault, record.value, failure.share)
                refund.owed_to = Giver(payer.name, payer.email) if payer else Giver(name=None, email=None)
        return response

    @Operation(
        "POST",
        "/payment-notices/{provider}/{organizer}",
        "paymentNotice",
        "A notice of a payment provider",
        documented=False,
        open_to=Audience.EVERYBODY,
    )
    async def receive_webhook(self, request: HttpRequest) -> HttpResponse:
        """Receive a provider's webhook, and schedule a poll of the payment that it is about."""
        body = await request.body(limits.PROVIDER_NOTICE_MAX_BYTES)
        organizer = request.params["organizer"]
        current_account = await self._payments.accounts.current_account(organizer)
        accounts = current_account.accounts_at(request.params["provider"]) if current_account else []
        if not accounts:
            self._webhooks.count_junk()
            raise Problem("not_found")
        account = accounts[0]
        try:
            account, payment_id = await self._verify(request, body, accounts)
        except Rejected as error:
            # Anybody can post here. A bad signature points to a wrong signing secret only if the request
            # names a paid payment whose webhook is missing.
            lacks_webhook = partial(self._payments.lacks_webhook, account)
            if await self._webhooks.count_rejected(organizer, body, str(error), lacks_webhook):
                await self._payments.accounts.record_check(organizer, account, SecretCheck.REFUSED)
            raise Problem("not_found") from None
        self._webhooks.count_accepted()
        if payment_id is not None:
            if payment_id.startswith(CHECK_PAYMENT_PREFIX):  # a test payment of the account check
                await self._checks.record_webhook(organizer, payment_id)
            else:
                await self._payments.note_webhook(organizer, payment_id, StepInputs(current_account))
            if account.notice_secret and account.notice_secret_check is SecretCheck.NOT_CHECKED:
                await self._webhooks.forget_refusals(organizer)  # they concerned the previous secret
            await self._payments.accounts.record_check(organizer, account, SecretCheck.ACCEPTED)
        return HttpResponse(200)

    async def _verify(
        self, request: HttpRequest, body: bytes, accounts: Sequence[StoredProviderAccount]
    ) -> tuple[StoredProviderAccount, str | None]:
        """Return the account that sent a webhook and the id of its payment. Raises `Rejected`.

        Each account is tried in turn, because a replaced account still sends webhooks about its payments.
        """
        account, *remaining_accounts = accounts
        provider = self._payments.accounts.providers[account.provider]
        if not provider.traits.signs_webhooks and (payment_id := await self._payment_in_url(request, body)):
            return account, payment_id
        try:
            return account, await provider.noticed(
                account.credentials, request.headers, body, self._clock.now_ms()
            )
        except Rejected:
            if not remaining_accounts:
                raise
        return await self._verify(request, body, remaining_accounts)

    async def _payment_in_url(self, request: HttpRequest, body: bytes) -> str | None:
        """Return the payment id in an unsigned webhook's URL, if the body has the provider's id for it.

        This saves a request to the provider. The URL of a stored checkout may lack the payment id.
        """
        match = PAYMENT_ID.search(request.scope["query_string"])
        if match is None:
            return None
        record = await self._payments.records.get(request.params["organizer"], match[0].decode())
        return record.id if record and body == f"id={record.value.provider_id}".encode() else None


def _settle_retried(failures: Sequence[FailedRefund], amount_minor: int) -> None:
    """Mark as resolved (`seen`) the failed refunds that a new refund of `amount_minor` covers in full.

    If refunds of 10 and 20 EUR have failed, a new refund of 25 EUR resolves only the first.
    """
    remaining_minor = amount_minor
    for failure in failures:
        remaining_minor -= failure.owed_minor
        if remaining_minor >= 0:
            failure.refund.seen = True


def payment_out(record: Record[PaymentRecord]) -> PaymentShown:
    """Build the payer's view of a payment."""
    payment = record.value
    return PaymentShown(
        id=record.id,
        registration=payment.registration,
        state=payment.stage,
        url=payment.url or None,
        amount_minor=payment.amount_minor,
        currency=payment.currency,
        fee_minor=payment.fee_minor,
        paid_at=format_timestamp(payment.paid_ms) if payment.paid_ms else None,
        disputed=payment.disputed,
        dispute_won=payment.dispute_status is DisputeStatus.WON,
        refunds=[_refund_out(refund) for refund in payment.refunds],
        problem=payment.problem,
        dispute_status=payment.dispute_status or UNSET,
        respond_by=format_timestamp(payment.respond_by_ms) if payment.respond_by_ms else UNSET,
        withdrawn_minor=payment.withdrawn_minor or UNSET,
        mode=payment.mode,
    )


def _refund_out(refund: OnlineRefund) -> RefundOut:
    return RefundOut(
        id=refund.id,
        registration=refund.registration,
        amount_minor=refund.amount_minor,
        state=refund.shown_state,
        reason=refund.reason,
        at=format_timestamp(refund.at_ms),
        detail=refund.detail,
        unsettled=False,
        owed=False,
        owed_to=None,
        awaits_balance=refund.awaits_balance,
    )
