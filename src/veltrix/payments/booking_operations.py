"""API operations on a whole booking (several occurrences of a series booked at once): read it, pay for it,
cancel it, and decide on its refund."""

from __future__ import annotations

from typing import Final

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.commands.booked_occurrences import (
    BookedOccurrence,
    is_active_or_unsettled,
    total_amount_due,
    total_refund_due,
    total_retainable,
)
from veltrix.commands.settings import LiveSettings
from veltrix.commands.submitter import RandomBytes
from veltrix.domain.credentials import Signer
from veltrix.domain.event import Text
from veltrix.domain.money.payers import is_owed_by_organizer
from veltrix.domain.money.refunds import undecided_minor
from veltrix.domain.outcomes import Refusal
from veltrix.domain.registration import RegistrationStatus
from veltrix.payments.operations import PaymentBody, earlier_day, read_payment
from veltrix.ports.access import Scope
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock
from veltrix.registrations.actions import RegistrationAccess, RegistrationOperations
from veltrix.schemas.payment_methods import TextOut
from veltrix.series.bookings.booking_actions import BookingActions, SharedPayment, all_cancelled
from veltrix.web.authorization import Audience
from veltrix.web.operations import (
    BY_REF,
    BY_REF_CHANGING,
    ORGANIZER,
    PUBLIC,
    BodySchema,
    Operation,
)
from veltrix.web.problems import Problem
from veltrix.web.requests import HttpRequest, HttpResponse, json_response


class DateTogetherOut(msgspec.Struct):
    """One of these dates. `due_minor` is negative if a refund is owed. `link` is only for whoever has the
    link of another one."""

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


class DatesRefundOut(msgspec.Struct):
    """What is owed back for several dates that were given back. `undecided`: you have not decided about all
    of it, and can keep `keepable_minor`. `online`: all of it was paid online, and goes back that way."""

    refund_minor: int
    undecided: bool
    keepable_minor: int
    online: bool


class DatesReturnBody(msgspec.Struct, forbid_unknown_fields=True):
    """Give back what is not decided yet. With `keep`, keep it instead, except what was promised."""

    keep: bool = False


class DatesTogetherOut(msgspec.Struct):
    """The dates that somebody booked together, the earliest first, and what they cost. `due_minor` is still
    to be paid for those that they have. `given_up`: there were several, and all were given back."""

    dates: list[DateTogetherOut]
    currency: str
    total_minor: int
    due_minor: int
    given_up: bool | UnsetType = UNSET
    refund: DatesRefundOut | UnsetType = UNSET


_return = msgspec.json.Decoder(DatesReturnBody)
_BODY: Final = BodySchema(DatesTogetherOut, meaning="The dates")


class BookingPaymentOperations:
    """Handlers of these operations."""

    def __init__(
        self,
        queries: Queries,
        clock: Clock,
        settings: LiveSettings,
        signer: Signer,
        random_bytes: RandomBytes,
        registrations: RegistrationOperations,
        all_dates: BookingActions,
    ) -> None:
        self._queries = queries
        self._clock = clock
        self._settings = settings
        self._signer = signer
        self._random_bytes = random_bytes
        self._registrations = registrations
        self._all = all_dates

    @Operation(
        "GET",
        "/v1/registrations/{ref}/dates",
        "listDatesTogether",
        "List the dates that were booked together",
        PUBLIC,
        "With a registration for a single date, only this one.",
        scope=Scope.READ,
        open_to=Audience.CONTACT,
        problems=BY_REF,
        answers={200: _BODY},
    )
    async def read(self, request: HttpRequest) -> HttpResponse:
        """The dates that belong to a registration."""
        request.query()
        return json_response(await self._shown(request, await self._registrations.resolve(request)))

    @Operation(
        "POST",
        "/v1/registrations/{ref}/dates/payments",
        "recordDatesPayment",
        "Record one payment for all dates that were booked together",
        ORGANIZER,
        "Each date gets what it owes, the earliest first, and the one in the path what is left. Of a refund,"
        " each gives what it owes, and then the last dates what was paid for them.",
        scope=Scope.WRITE,
        keyed=True,
        body=(BodySchema(PaymentBody, example={"amount_minor": 28000, "reference": "statement 4, line 17"}),),
        answers={200: BodySchema(DatesTogetherOut, meaning="The dates after the payment")},
        problems=(*BY_REF, Refusal.PAYMENT_REFUSED, "organizers_only", "upgrade_in_progress", "overloaded"),
    )
    async def pay(self, request: HttpRequest) -> HttpResponse:
        """Record a payment, or a refund."""
        body = await read_payment(request, self._settings.current.body_max_bytes)
        subject = await self._registrations.resolve(request)
        await self._check_sees_all(request, subject)
        day = earlier_day(self._clock, subject, body.day) if body.day else ""
        payment = SharedPayment(
            "recordPayment", body.amount_minor, body.reference, body.source, body.accept_less, day=day
        )
        await self._all.pay(request.organizer_key, subject.registration, payment, self._once(request))
        return json_response(await self._shown(request, subject))

    @Operation(
        "POST",
        "/v1/registrations/{ref}/dates/cancel",
        "cancelDatesTogether",
        "Cancel all dates that were booked together",
        PUBLIC,
        "Those that have taken place stay, and others that their event does not let people give back.",
        scope=Scope.WRITE,
        open_to=Audience.CONTACT,
        keyed=True,
        answers={200: BodySchema(DatesTogetherOut, meaning="The dates after that")},
        problems=(
            *BY_REF_CHANGING,
            Refusal.EVENT_ENDED,
            Refusal.ORGANIZER_MUST_CHANGE,
            "upgrade_in_progress",
            "overloaded",
        ),
    )
    async def cancel(self, request: HttpRequest) -> HttpResponse:
        """Give everything back."""
        subject = await self._registrations.resolve(request)
        await self._check_sees_all(request, subject)
        key = None if subject.link is not None else request.organizer_key
        await self._all.cancel(key, subject.registration, self._once(request))
        return json_response(await self._shown(request, subject))

    @Operation(
        "POST",
        "/v1/registrations/{ref}/dates/money-returns",
        "returnDatesMoney",
        "Decide about the money of all dates that were cancelled together",
        ORGANIZER,
        "As `returnMoney` does for one. People get one mail about all.",
        scope=Scope.WRITE,
        keyed=True,
        body=(BodySchema(DatesReturnBody, example={"keep": True}),),
        body_required=False,
        answers={200: BodySchema(DatesTogetherOut, meaning="The dates after the decision")},
        problems=(*BY_REF, "organizers_only", "upgrade_in_progress", "overloaded"),
    )
    async def decide(self, request: HttpRequest) -> HttpResponse:
        """Keep the money, or let it go back."""
        body = await request.json(_return, self._settings.current.body_max_bytes, empty=b"{}")
        subject = await self._registrations.resolve(request)
        await self._check_sees_all(request, subject)
        await self._all.decide_refund(
            request.organizer_key, subject.registration, self._once(request), keep=body.keep
        )
        return json_response(await self._shown(request, subject))

    def _once(self, request: HttpRequest) -> str:
        return request.idempotency_key() or self._random_bytes.token(16).hex()

    async def _check_sees_all(self, request: HttpRequest, subject: RegistrationAccess) -> None:
        """Raise `Problem` if a key is only for some of the dates."""
        if subject.link is None and request.key is not None:
            dates = await self._all.dates.occurrences_of(subject.registration)
            if not all(request.key.sees(each.event.id) for each in dates):
                raise Problem("forbidden", params={"scope": Scope.WRITE.value})

    async def _shown(self, request: HttpRequest, subject: RegistrationAccess) -> DatesTogetherOut:
        """The dates that whoever asks may see, as they are now."""
        signer, queries = self._signer, self._queries
        own = await queries.registration(subject.registration.id) or subject.registration
        found = theirs = await self._all.dates.occurrences_of(own)
        if subject.link is None and request.key is not None:
            found = [each for each in found if request.key.sees(each.event.id)]
        dates = []
        for each in found:
            registration, spec = each.registration, each.event.spec
            if not is_active_or_unsettled(each) and registration.id != own.id:
                continue
            shown = DateTogetherOut(
                registration.id,
                registration.event,
                _text(spec.title),
                spec.starts_local,
                registration.status,
                registration.total_minor(),
                each.due_minor,
                each.is_event_cancelled,
                spec.ends_ms() <= self._clock.now_ms(),
            )
            if subject.link is not None:
                shown.link = signer.link(registration.id, registration.holder)
            dates.append(shown)
        total_minor = sum(each.registration.total_minor() for each in found if each.is_active)
        currency = own.seats[0].currency
        made = DatesTogetherOut(dates, currency, total_minor, total_amount_due(found))
        if len(found) == len(theirs) > 1:
            made.given_up = all_cancelled(found) or UNSET
            made.refund = _refund_out(await self._all.dates.cancelled_with(own))
        return made


def _refund_out(dates: list[BookedOccurrence]) -> DatesRefundOut | UnsetType:
    if len(dates) == 1 or not total_refund_due(dates):
        return UNSET
    return DatesRefundOut(
        total_refund_due(dates),
        any(undecided_minor(each.registration) for each in dates),
        total_retainable(dates),
        not any(is_owed_by_organizer(each.registration) for each in dates),
    )


def _text(text: Text) -> TextOut:
    return TextOut(text.default, dict(text.values))
