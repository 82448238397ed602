"""API operations on online payments: start a payment, list an event's payments, refund, and receive the
providers' webhooks."""

from __future__ import annotations

from copy import deepcopy
from typing import Annotated, Final

import msgspec
from msgspec import UNSET, Meta

from veltrix.commands.event_cache import EventCache
from veltrix.commands.settings import LiveSettings
from veltrix.domain import limits
from veltrix.domain.money.refunds import returnable_minor
from veltrix.domain.outcomes import Refusal
from veltrix.domain.registration import MoneySource
from veltrix.events.operations import load_own_event
from veltrix.payments.online.lifecycle import OnlinePayments, ask_again_s
from veltrix.payments.online.payer import payer_of
from veltrix.payments.online.records import PaymentRecord, RefundReason, Stage
from veltrix.payments.online.refunds import left_of
from veltrix.ports.access import Scope
from veltrix.ports.errors import Rejected
from veltrix.ports.payment_provider import RefundState
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock
from veltrix.ports.vault import Vault
from veltrix.records.store import Record
from veltrix.registrations.actions import RegistrationOperations
from veltrix.schemas.registration_responses import format_timestamp
from veltrix.web.authorization import Audience
from veltrix.web.cursors import encode_time_cursor, page_size, parse_time_cursor
from veltrix.web.operations import (
    BY_REF_CHANGING,
    CURSOR,
    LIMIT,
    ORGANIZER,
    PUBLIC,
    BodySchema,
    Operation,
)
from veltrix.web.problems import FieldFault, MoneyParam, Problem, invalid_body
from veltrix.web.requests import HttpRequest, HttpResponse, json_response


class PayBody(msgspec.Struct, forbid_unknown_fields=True):
    """Pay what the registration owes."""


class RefundBody(msgspec.Struct, forbid_unknown_fields=True):
    """Give money back the way it came. Without `amount_minor`, all that is left of the payment. With
    `accept_less`, tickets that stay cost that much less; otherwise the money is owed again."""

    payment: Annotated[str, Meta(max_length=64, examples=["pay_0123456789abcdef0123456789abcdef"])]
    amount_minor: Annotated[int, Meta(ge=1, le=limits.PRICE_MAX_MINOR)] | None = None
    accept_less: bool = False


class DismissBody(msgspec.Struct, forbid_unknown_fields=True):
    """What you did. `returned`: you gave the money of the failed refunds back in another way."""

    returned: bool = False


class Giver(msgspec.Struct):
    """Who paid for a ticket and passed it on. Name and address are null if they are not known."""

    name: str | None
    email: str | None


class RefundOut(msgspec.Struct):
    """A refund of money that `registration` had. `detail` says why it failed, in the provider's words.
    `unsettled`: it failed, and you have not dealt with that. `owed`: it failed, and the money was not sent
    since. `owed_to` says who gets it then, if the ticket was passed on."""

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


class PaymentShown(msgspec.Struct):
    """An online payment. `url` is the provider's page while it can be paid, and null before it is open.
    `fee_minor` is what the provider keeps, if it says so. `problem` says why the provider did not open it, in
    its words."""

    id: str
    registration: str
    state: Stage
    url: str | None
    amount_minor: int
    currency: str
    fee_minor: int | None
    paid_at: str | None
    disputed: bool
    refunds: list[RefundOut]
    problem: str


class PaymentList(msgspec.Struct):
    """A page of payments, the newest first."""

    items: list[PaymentShown]
    next_cursor: str | None


class UnsentRefunds(msgspec.Struct):
    """What is not sent if everybody gets their money back, in minor units, and how many `registrations` get
    nothing because of that."""

    unsent_minor: int = 0
    registrations: int = 0


_TRIES: Final = 5
_pay = msgspec.json.Decoder(PayBody)
_refund = msgspec.json.Decoder(RefundBody)
_dismiss = msgspec.json.Decoder(DismissBody)


class OnlinePaymentOperations:
    """Handlers of online payments."""

    def __init__(
        self,
        queries: Queries,
        vault: Vault,
        clock: Clock,
        settings: LiveSettings,
        event_cache: EventCache,
        registrations: RegistrationOperations,
        payments: OnlinePayments,
    ) -> None:
        self._queries = queries
        self._vault = vault
        self._clock = clock
        self._settings = settings
        self._event_cache = event_cache
        self._registrations = registrations
        self._payments = payments

    @Operation(
        "POST",
        "/v1/registrations/{ref}/online-payments",
        "payOnline",
        "Pay online",
        PUBLIC,
        "Lead the person to the `url`. Their places stay held while they can pay there. If many people pay,"
        " it is null at first: ask again after `Retry-After`.",
        scope=Scope.WRITE,
        open_to=Audience.CONTACT,
        keyed=True,
        body=(BodySchema(PayBody, example={}),),
        answers={200: BodySchema(PaymentShown, meaning="The payment")},
        problems=(
            *BY_REF_CHANGING,
            Refusal.PAYMENT_REFUSED,
            Refusal.NOT_HELD,
            "no_payment_account",
            "upgrade_in_progress",
        ),
    )
    async def pay(self, request: HttpRequest) -> HttpResponse:
        """Begin a payment, or return the open one."""
        body = await request.json(_pay, self._settings.current.body_max_bytes, empty=b"{}")
        subject = await self._registrations.resolve(request)
        record = await self._payments.begin(
            subject.entry.event.organizer,
            subject.registration,
            subject.entry.event.spec.title.default,
            lambda command: self._registrations.submit_action(
                request, "online-payments", subject, command, body
            ),
        )
        answer = json_response(payment_out(record))
        if record.value.stage is Stage.WAITING:
            answer.headers.append((b"retry-after", b"%d" % ask_again_s(self._payments.wait_s(record))))
        return answer

    @Operation(
        "GET",
        "/v1/events/{event}/online-payments",
        "listOnlinePayments",
        "List an event's online payments",
        ORGANIZER,
        scope=Scope.READ,
        query=(CURSOR, LIMIT),
        answers={200: BodySchema(PaymentList, meaning="A page of payments")},
        problems=("unknown_event", "bad_cursor"),
    )
    async def list(self, request: HttpRequest) -> HttpResponse:
        """The payments of an event, the newest first."""
        event = (await load_own_event(self._event_cache, request)).event
        query = request.query("cursor", "limit")
        limit, before = page_size(query), parse_time_cursor(query, "online-payments", event.id)
        found = await self._payments.records.page(event.organizer, limit + 1, event=event.id, before=before)
        following = None
        if len(found) > limit:
            last = found[limit - 1]
            following = encode_time_cursor("online-payments", event.id, last.document.created_ms, last.id)
        return json_response(PaymentList([await self._out(each) for each in found[:limit]], following))

    @Operation(
        "GET",
        "/v1/registrations/{ref}/online-payments",
        "getOnlinePayments",
        "List a registration's online payments",
        ORGANIZER,
        "Those that can still be made, or of which something is left.",
        scope=Scope.READ,
        answers={200: BodySchema(PaymentList, meaning="The payments")},
        problems=("unknown_registration",),
    )
    async def of_registration(self, request: HttpRequest) -> HttpResponse:
        """The payments of a registration."""
        request.query()
        subject = await self._registrations.resolve(request)
        paid = subject.registration.payment
        wanted: list[str] = []
        if paid is not UNSET:
            wanted += [each.reference for each in paid.money or () if each.source is MoneySource.PROVIDER]
            wanted += [paid.opened.id] if paid.opened is not UNSET else []
        organizer = subject.entry.event.organizer
        found = [await self._payments.records.get(organizer, each) for each in dict.fromkeys(wanted)]
        return json_response(PaymentList([await self._out(each) for each in found if each is not None], None))

    @Operation(
        "POST",
        "/v1/registrations/{ref}/refunds",
        "refundOnlinePayment",
        "Refund an online payment",
        ORGANIZER,
        "The money goes back to whoever paid, within some days, also if the ticket was passed on.",
        scope=Scope.WRITE,
        keyed=True,
        body=(BodySchema(RefundBody, example={"payment": "pay_0123456789abcdef0123456789abcdef"}),),
        answers={200: BodySchema(PaymentShown, meaning="The payment with its refunds")},
        problems=(*BY_REF_CHANGING, "no_payment_account", "unknown_payment"),
    )
    async def refund(self, request: HttpRequest) -> HttpResponse:
        """Ask for a refund. Whoever works on the payment at the same moment does not stop that."""
        body = await request.json(_refund, self._settings.current.body_max_bytes)
        for _ in range(_TRIES):
            if (record := await self._with_refund(request, body)) is not None:
                return json_response(await self._out(await self._payments.advance(record)))
        raise Problem("unavailable").retry_after(1)

    async def _with_refund(self, request: HttpRequest, body: RefundBody) -> Record[PaymentRecord] | None:
        """The payment with the refund that is asked for. None if it changed meanwhile. Raises `Problem`."""
        subject = await self._registrations.resolve(request)
        organizer, registration = subject.entry.event.organizer, subject.registration
        record = await self._payments.records.get(organizer, body.payment)
        if record is None or not (
            left_of(registration, record.id)
            or registration.id in {record.value.registration, *record.value.versions}
        ):
            raise Problem("unknown_payment")
        key = request.idempotency_key() or ""
        if key and any(each.key == key for each in record.value.refunds):
            return record
        left_minor = min(left_of(registration, record.id), record.value.returnable_minor)
        amount_minor = left_minor if body.amount_minor is None else body.amount_minor
        if not 0 < amount_minor <= left_minor:
            most = MoneyParam(left_minor, record.value.currency)
            raise invalid_body(FieldFault("/amount_minor", "too_large", {"most": most}))
        value = deepcopy(record.value)
        for earlier in value.refunds:
            earlier.seen = earlier.seen or earlier.state is RefundState.FAILED
        refund = self._payments.refunds.add(
            value, record.id, amount_minor, RefundReason.DECIDED, registration
        )
        refund.key, refund.accept_less = key, body.accept_less
        return await self._payments.records.change(record, value, due_ms=self._clock.now_ms())

    @Operation(
        "GET",
        "/v1/events/{event}/online-payment-problems",
        "listOnlinePaymentProblems",
        "List the online payments that need you",
        ORGANIZER,
        "Those that somebody disputes at their bank, and those whose refund failed.",
        scope=Scope.READ,
        answers={200: BodySchema(PaymentList, meaning="The payments")},
        problems=("unknown_event",),
    )
    async def problems(self, request: HttpRequest) -> HttpResponse:
        """The payments of an event that need somebody."""
        request.query()
        event = (await load_own_event(self._event_cache, request)).event
        found = await self._payments.problems.of(event.organizer, event.id)
        return json_response(PaymentList([await self._out(each) for each in found], None))

    @Operation(
        "GET",
        "/v1/events/{event}/unsent-refunds",
        "getUnsentRefunds",
        "Read what would not go back if the event were cancelled",
        ORGANIZER,
        "The part of the summary's `returnable_minor` that banks have taken back, or whose refund failed.",
        scope=Scope.READ,
        answers={200: BodySchema(UnsentRefunds, meaning="The sum")},
        problems=("unknown_event",),
    )
    async def unsent(self, request: HttpRequest) -> HttpResponse:
        """The money of an event that does not go back by itself."""
        request.query()
        event, sums = (await load_own_event(self._event_cache, request)).event, UnsentRefunds()
        unsent = await self._payments.problems.unsent(event.organizer)
        for registration in unsent.registrations():
            found = await self._queries.registration(registration)
            if found is not None and found.event == event.id:
                back_minor = returnable_minor(found, cancelled=True)
                unsent_minor = unsent.minor(found, cancelled=True)
                sums.unsent_minor += unsent_minor
                sums.registrations += 0 < back_minor == unsent_minor
        return json_response(sums)

    @Operation(
        "POST",
        "/v1/events/{event}/online-payment-problems/{payment}/dismiss",
        "dismissOnlinePaymentProblem",
        "Say that you have dealt with an online payment",
        ORGANIZER,
        "It is listed again if something else happens to it.",
        scope=Scope.WRITE,
        body=(BodySchema(DismissBody, example={"returned": True}),),
        body_required=False,
        answers={200: BodySchema(PaymentShown, meaning="The payment")},
        problems=("unknown_event", "unknown_payment"),
    )
    async def dismiss(self, request: HttpRequest) -> HttpResponse:
        """Take a payment off the list. Money that was returned in another way is recorded first."""
        body = await request.json(_dismiss, self._settings.current.body_max_bytes, empty=b"{}")
        event = (await load_own_event(self._event_cache, request)).event
        record = await self._payments.records.get(event.organizer, request.params["payment"])
        if record is None or record.document.event != event.id:
            raise Problem("unknown_payment")
        changed = await self._payments.problems.dismiss(record, returned=body.returned)
        if changed is None:
            raise Problem("unavailable").retry_after(1)
        return json_response(await self._out(changed))

    async def _out(self, record: Record[PaymentRecord]) -> PaymentShown:
        """A payment as its organizer sees it: with whom to send what the provider could not return."""
        shown = payment_out(await self._payments.problems.with_recorded(record))
        for refund in shown.refunds:
            holder = await self._queries.registration(refund.registration) if refund.owed else None
            money = holder.payment.money or () if holder and holder.payment else ()
            if any(each.of_giver and each.reference == record.id for each in money):
                payer = await payer_of(self._queries, self._vault, record.value)
                refund.owed_to = Giver(payer.name, payer.email) if payer else Giver(None, None)
        return shown

    @Operation(
        "POST",
        "/payment-notices/{provider}/{organizer}",
        "paymentNotice",
        "A notice of a payment provider",
        documented=False,
        open_to=Audience.EVERYBODY,
    )
    async def notice(self, request: HttpRequest) -> HttpResponse:
        """See to a payment that the provider names. What happened to it is looked up there."""
        body = await request.body(limits.PROVIDER_NOTICE_MAX_BYTES)
        organizer, account = (
            request.params["organizer"],
            await self._payments.accounts.of(request.params["organizer"]),
        )
        if account is None or request.params["provider"] not in (account.provider, *account.former):
            raise Problem("not_found")
        account = account.at(request.params["provider"])
        provider, now_ms = (
            self._payments.accounts.providers[account.provider],
            self._clock.now_ms(),
        )
        try:
            payment = await provider.noticed(account.opened, request.headers, body, now_ms)
        except Rejected:
            raise Problem("not_found") from None
        if payment is not None:
            await self._payments.due_now(organizer, payment)
        return HttpResponse(200)


def payment_out(record: Record[PaymentRecord]) -> PaymentShown:
    """A payment as people see it."""
    value = record.value
    return PaymentShown(
        record.id,
        value.registration,
        value.stage,
        value.url or None,
        value.amount_minor,
        value.currency,
        value.fee_minor,
        format_timestamp(value.paid_ms) if value.paid_ms else None,
        value.disputed,
        [
            RefundOut(
                each.id,
                each.registration,
                each.amount_minor,
                each.state,
                each.reason,
                format_timestamp(each.at_ms),
                each.detail,
                value.waits(each),
                each.is_owed,
                None,
            )
            for each in value.refunds
        ],
        value.problem,
    )
