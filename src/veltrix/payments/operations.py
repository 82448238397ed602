"""API operations with which an organizer manually records a payment or refund, or decides to refund cancelled
seats."""

from __future__ import annotations

from dataclasses import replace
from datetime import date
from typing import Annotated, Final

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.commands.event_cache import CachedEvent
from veltrix.commands.rules_versions import RulesVersions
from veltrix.commands.settings import LiveSettings
from veltrix.commands.submitter import CommandSubmitter, fingerprint_content
from veltrix.domain import limits
from veltrix.domain.commands import RecordPayment, ReturnMoney
from veltrix.domain.money.refunds import bought_ms
from veltrix.domain.outcomes import Refusal
from veltrix.domain.registration import MoneySource, Registration
from veltrix.domain.rules_versions import MONEY_SOURCES, VERSION_7, VERSION_8
from veltrix.formatting.formats import local_day
from veltrix.ports.access import Scope
from veltrix.ports.system import Clock
from veltrix.registrations.actions import RegistrationAccess, RegistrationOperations
from veltrix.schemas.registration_requests import check_line
from veltrix.schemas.registration_responses import Changed
from veltrix.web.operations import BY_REF_CHANGING, ORGANIZER, BodySchema, Operation
from veltrix.web.problems import FieldFault, Problem, invalid_body
from veltrix.web.requests import HttpRequest, HttpResponse

_AMOUNT_MAX: Final = limits.PRICE_MAX_MINOR
Amount = Annotated[int, Meta(ge=-_AMOUNT_MAX, le=_AMOUNT_MAX)]


class PaymentBody(msgspec.Struct, forbid_unknown_fields=True):
    """Money that arrived, or a refund as a negative amount.

    `reference` is the bank's, or the provider's id of the payment. `source` is how it arrived. A refund is
    taken from the payment with its `reference`, else from the newest. With `accept_less`, what is still
    missing is let off; the amount may then be 0. `day` is when the money moved, if that was earlier. With
    `mistaken`, a negative amount takes back what was recorded last by hand: no money moved.
    """

    amount_minor: Amount
    reference: Annotated[str, Meta(max_length=limits.EXTERNAL_REF_MAX_CHARS)] = ""
    source: MoneySource = MoneySource.BY_HAND
    accept_less: bool = False
    day: str | None = None
    mistaken: bool = False


class ReturnBody(msgspec.Struct, forbid_unknown_fields=True):
    """Give back what was paid for places that the registration does not have. With `percent`, give back that
    part of the price of those that it has. With `keep`, keep what is left instead."""

    percent: Annotated[int, Meta(ge=1, le=100)] | None = None
    keep: bool = False


_payment = msgspec.json.Decoder(PaymentBody)
_return = msgspec.json.Decoder(ReturnBody)


async def read_payment(request: HttpRequest, max_bytes: int) -> PaymentBody:
    """The payment in a request. Raises `Problem`."""
    body = await request.json(_payment, max_bytes)
    faults = list(check_line("/reference", body.reference)) if body.reference else []
    if not body.amount_minor and not body.accept_less:
        faults.append(FieldFault("/amount_minor", "zero_amount"))
    if body.day is not None and not _is_day(body.day):
        faults.append(FieldFault("/day", "no_day"))
    if body.mistaken and body.amount_minor >= 0:
        faults.append(FieldFault("/amount_minor", "not_taken_back"))
    if faults:
        raise invalid_body(*faults)
    return body


def earlier_day(clock: Clock, subject: RegistrationAccess, day: str) -> str:
    """The day on which money moved; empty for today. Raises `Problem` if it is still to come."""
    today = _day_at(subject.entry, clock.now_ms())
    if day > today:
        raise invalid_body(FieldFault("/day", "coming_day"))
    return "" if day == today else day


async def bank_day(
    clock: Clock, rules: RulesVersions, entry: CachedEvent, found: Registration, day: str
) -> str | UnsetType:
    """The day on which a bank booked a payment, if that was before today. One before the order is not
    believed, because spreadsheets mix up days and months. Raises `Problem` upgrade_in_progress."""
    if not _day_at(entry, bought_ms(found)) <= day < _day_at(entry, clock.now_ms()):
        return UNSET
    await rules.require(entry.partition, VERSION_8)
    return day


def _day_at(entry: CachedEvent, at_ms: int) -> str:
    return local_day(at_ms, entry.event.spec.time_zone).isoformat()


def _is_day(text: str) -> bool:
    try:
        return date.fromisoformat(text).isoformat() == text
    except ValueError:
        return False


class ManualPaymentOperations:
    """Handlers of payments."""

    def __init__(
        self,
        clock: Clock,
        settings: LiveSettings,
        submitter: CommandSubmitter,
        registrations: RegistrationOperations,
    ) -> None:
        self._clock = clock
        self._settings = settings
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
        keyed=True,
        waits=True,
        etag=True,
        if_match=True,
        body=(BodySchema(PaymentBody, example={"amount_minor": 2500, "reference": "statement 4, line 17"}),),
        answers={200: BodySchema(Changed, meaning="The registration after the payment")},
        problems=(*BY_REF_CHANGING, Refusal.PAYMENT_REFUSED, "organizers_only", "upgrade_in_progress"),
    )
    async def record(self, request: HttpRequest) -> HttpResponse:
        """Record one payment."""
        body = await read_payment(request, self._settings.current.body_max_bytes)
        subject = await self._registrations.resolve(request)
        if body.accept_less:
            await self._submitter.rules.require(subject.entry.partition, MONEY_SOURCES)
        await self._submitter.rules.require_ticketing(subject.entry.partition)
        registration = subject.registration
        command = RecordPayment(
            registration.id, registration.person, body.amount_minor, body.reference, body.source,
            body.accept_less or UNSET, mistaken=body.mistaken or UNSET,
        )  # fmt: skip
        if body.day is not None:
            command = replace(command, day=earlier_day(self._clock, subject, body.day) or UNSET)
            await self._submitter.rules.require(subject.entry.partition, VERSION_8)
        if body.mistaken:
            await self._submitter.rules.require(subject.entry.partition, VERSION_7)
            await self._check_mistake(request, subject, command, body)
        return await self._registrations.submit_action(request, "payments", subject, command, body)

    async def _check_mistake(
        self, request: HttpRequest, subject: RegistrationAccess, command: RecordPayment, body: PaymentBody
    ) -> None:
        """Raise `Problem` if so much was not recorded last, unless this request took it back already."""
        payment = subject.registration.payment
        if payment is not UNSET and payment.last_typed_minor() >= -body.amount_minor:
            return
        request_identity = self._registrations.build_request(request, "POST", "payments", subject)
        content = fingerprint_content((request_identity.route, subject.registration.id), body)
        envelope = self._submitter.envelope(request_identity, subject.entry, command, content)
        if await self._submitter.gateway.first_decision(envelope.id, envelope.fingerprint) is None:
            raise Problem(Refusal.PAYMENT_REFUSED.value)

    @Operation(
        "POST",
        "/v1/registrations/{ref}/money-returns",
        "returnMoney",
        "Give back what was paid for tickets",
        ORGANIZER,
        "All of it for tickets that are gone, and of a cancelled event for all. With `percent`, a part of the"
        " price of valid tickets, which stay valid. With `keep`, nothing more goes back of tickets that are"
        " gone, except what was promised. What was paid online goes back by itself, and the rest is"
        " owed: `due_minor` is negative until you record that you returned it.",
        scope=Scope.WRITE,
        keyed=True,
        waits=True,
        etag=True,
        if_match=True,
        body=(BodySchema(ReturnBody, example={}),),
        body_required=False,
        answers={200: BodySchema(Changed, meaning="The registration after the decision")},
        problems=(*BY_REF_CHANGING, "organizers_only", "upgrade_in_progress"),
    )
    async def give_back(self, request: HttpRequest) -> HttpResponse:
        """Decide that nothing is kept."""
        body = await request.json(_return, self._settings.current.body_max_bytes, empty=b"{}")
        subject = await self._registrations.resolve(request)
        await self._submitter.rules.require(subject.entry.partition, VERSION_7)
        command = ReturnMoney(subject.registration.id, body.percent or UNSET, body.keep or UNSET)
        return await self._registrations.submit_action(request, "money-returns", subject, command, body)
